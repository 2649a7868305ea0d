//! Runs one connection of a session: dispatches incoming stanzas and writes outgoing ones until the connection ends.

mod dispatch;
mod messages;

use std::time::Duration;

use futures_util::FutureExt;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at, timeout};
use vesta_xmpp::client_state::ClientState;
use vesta_xmpp::payload::ping::Ping;
use vesta_xmpp::scan::Item;
use vesta_xmpp::stream_management::ServerElement;
use vesta_xmpp::{Element, Envelope, FullJid, IqType, PresenceType, StanzaType, StreamError, ns};

use crate::client::SessionInfo;
use crate::config::Keepalive;
use crate::connection::{Command, Connection, JoinRequest, QUEUED_EVENTS_MAX, Request};
use crate::contacts::LiveRoster;
use crate::event::Event;
use crate::extension::{UNREAD_ITEMS_MAX, UNREAD_WHILE_AWAITING_IQ_MAX};
use crate::incoming::{Consequence, Incoming, read_stream_error};
use crate::pending::PendingRequests;
use crate::rooms::{RoomPolicy, Rooms};
use crate::stream::{Reader, SessionStart, Stream, Writer};
use crate::stream_management::{Input, Output};
use crate::tls::TlsInfo;
use crate::{Error, random};

/// A response or receipt repeats an id. With a much longer one, a stranger could make it exceed the server's limit,
/// which ends the session.
const ECHOED_ID_BYTES_MAX: usize = 1_024;

/// The limit on buffered events while a response or an ack is awaited. It is higher than usual to avoid deadlock: the
/// response may arrive after these events, and the task that awaits it may be the one that reads the events.
const EVENTS_WHILE_AWAITING_SERVER_MAX: usize = 16 * 1024;

/// How a connection ended.
pub(crate) enum ConnectionEnd {
    /// The application closed the client.
    ClosedByApplication,
    /// The server or the network ended the connection.
    Lost(Error),
}

/// What a session does after one step.
enum Next {
    Continue,
    /// The application has closed the client or dropped its events.
    Close,
}

/// A session with an established stream.
pub(crate) struct Session<'a> {
    connection: &'a mut Connection,
    own_jid: FullJid,
    reader: Reader,
    writer: Writer,
    tls: Option<TlsInfo>,
    liveness: Liveness,
    /// When the rooms' timer is due.
    room_deadline: Option<Instant>,
    /// Whether the client has stopped reading since the rooms' timer last ran, so that responses may be waiting.
    has_paused_reading: bool,
    /// A new session becomes inactive only after the server's first answer. If Prosody reads `<inactive/>` together
    /// with the rejoins, it holds back its answers to them.
    must_restore_client_state: bool,
    /// Whether the server has sent its closing stream tag, rather than only closing the connection.
    has_server_closed_stream: bool,
}

/// Detects that the server has stopped responding.
#[derive(Default)]
struct Liveness {
    /// Whether the server has sent anything since the last keepalive tick.
    has_received_since_tick: bool,
    /// Whether a ping is unanswered.
    is_ping_pending: bool,
}

impl<'a> Session<'a> {
    pub(crate) fn new(connection: &'a mut Connection, stream: Stream, own_jid: FullJid) -> Self {
        let tls = stream.tls().cloned();
        let (reader, writer) = stream.split();
        Self {
            connection,
            own_jid,
            reader,
            writer,
            tls,
            liveness: Liveness::default(),
            room_deadline: None,
            has_paused_reading: false,
            must_restore_client_state: false,
            has_server_closed_stream: false,
        }
    }

    /// Runs until the connection ends.
    pub(crate) async fn run(mut self, start: SessionStart) -> ConnectionEnd {
        let mut ticks = keepalive_interval(self.connection.config.keepalive);
        let mut outcome = self.begin(start).map(|()| Next::Continue);
        loop {
            match outcome {
                Ok(Next::Continue) => outcome = self.step(&mut ticks).await,
                Ok(Next::Close) => {
                    self.close_gracefully().await;
                    return ConnectionEnd::ClosedByApplication;
                }
                Err(error) => {
                    self.close_after_error(&error).await;
                    return ConnectionEnd::Lost(error);
                }
            }
        }
    }

    /// Publishes the session's state and sends the stream's initial stanzas.
    fn begin(&mut self, start: SessionStart) -> Result<(), Error> {
        match start {
            SessionStart::Resumed { handled_count, features } => {
                // A resumption through SASL2 brings no stream features, so keep those of the previous stream.
                let previous_features = if features.nodes().is_empty() {
                    self.connection.session.borrow().as_ref().map(|it| it.features.clone())
                } else {
                    None
                };
                self.publish_session_info(previous_features.unwrap_or(features));
                self.emit(Event::Resumed);
                self.step_stream_management(Input::Resumed(handled_count))?;
                self.update_rooms(Rooms::postpone)?;
                self.restore_client_state();
            }
            SessionStart::Bound(established, refusal) => {
                // Discard the previous session's outstanding requests and unsent responses.
                self.connection.pending_requests = PendingRequests::default();
                while self.connection.answers_rx.try_recv().is_ok() {}
                if let Some(failed) = refusal {
                    tracing::info!(reason = ?failed.condition, "the session could not be resumed");
                    self.step_stream_management(Input::NotResumed(failed))?;
                }
                let offers_stream_management = established.offers_stream_management();
                self.publish_session_info(established.features);
                self.step_stream_management(Input::Bound { offers_stream_management })?;
                self.must_restore_client_state = true;
            }
        }
        Ok(())
    }

    /// Each stream begins in the active state (XEP-0352 §4).
    fn restore_client_state(&mut self) {
        if self.connection.client_state == ClientState::Inactive {
            self.send_client_state();
        }
    }

    /// Tells the server whether the client is active, if the server supports that.
    fn send_client_state(&mut self) {
        let session = self.connection.session.borrow();
        if session.as_ref().is_some_and(|it| it.features.child(ns::CLIENT_STATE, "csi").is_some()) {
            let name = if self.connection.client_state == ClientState::Active { "active" } else { "inactive" };
            self.writer.push(&Element::new(ns::CLIENT_STATE, name).to_bytes(ns::CLIENT));
        }
    }

    fn publish_session_info(&mut self, features: Element) {
        let info = SessionInfo { jid: self.own_jid.clone(), features, tls: self.tls.take() };
        self.connection.session.send_replace(Some(info.into()));
    }

    /// Waits for the next event and handles it.
    async fn step(&mut self, ticks: &mut Option<Interval>) -> Result<Next, Error> {
        let may_read = self.may_read();
        self.has_paused_reading |= !may_read;
        let has_capacity = self.writer.has_capacity() && self.connection.stream_management.has_capacity();
        let has_undelivered = !self.connection.buffered_events.is_empty();
        // Before the session waits, stream management requests an ack for the stanzas that were sent.
        let has_nothing_to_send = !has_capacity || self.connection.commands.is_empty();
        if has_nothing_to_send {
            self.step_stream_management(Input::SendQueueEmpty)?;
        }
        tokio::select! {
            item = self.reader.next(), if may_read => {
                self.handle_item(item?)?;
                // Handle the items that are already buffered without another `select!`.
                while self.may_read() && let Some(item) = self.reader.next_buffered()? {
                    self.handle_item(item)?;
                }
                self.connection.flush_events();
            }
            outcome = self.writer.write(), if !self.writer.is_flushed() => outcome?,
            Some(command) = self.connection.commands.recv(), if has_capacity => self.handle_command(*command)?,
            Some(answer) = self.connection.answers_rx.recv(), if has_capacity => self.send(*answer)?,
            () = Connection::wait_for_event_capacity(&self.connection.events), if has_undelivered => self.connection.flush_events(),
            () = self.connection.registry.subscription_drained.notified(), if !may_read => {}
            () = wait_until(self.room_deadline), if may_read => self.run_room_timer()?,
            () = next_tick(ticks) => {
                // If this process was paused, both a tick and data from the server may be ready. Read first, or the
                // server would seem silent.
                if may_read && let Some(item) = self.reader.next().now_or_never() {
                    self.handle_item(item?)?;
                }
                self.keep_alive(may_read)?;
            }
            () = self.connection.events.closed() => return Ok(Next::Close),
            () = self.connection.closing.cancelled() => return Ok(Next::Close),
        }
        Ok(Next::Continue)
    }

    fn run_room_timer(&mut self) -> Result<(), Error> {
        if std::mem::take(&mut self.has_paused_reading) {
            self.update_rooms(Rooms::postpone)?;
        }
        self.update_rooms(Rooms::on_timer)
    }

    /// Whether the event and subscription queues have capacity for more incoming stanzas (guarantee P7).
    fn may_read(&mut self) -> bool {
        let events = self.connection.buffered_events.len();
        let items = self.connection.registry.max_unread_count();
        if events < QUEUED_EVENTS_MAX && items < UNREAD_ITEMS_MAX {
            return true;
        }
        // Higher limits apply while a caller waits for a response or an ack, which only further reading can bring.
        let is_below_higher_limits = events < EVENTS_WHILE_AWAITING_SERVER_MAX && items < UNREAD_WHILE_AWAITING_IQ_MAX;
        is_below_higher_limits
            && (self.connection.pending_requests.has_waiters() || !self.connection.stream_management.has_capacity())
    }

    fn handle_command(&mut self, command: Command) -> Result<(), Error> {
        match command {
            Command::Send(mut stanza) => {
                if matches!(stanza.kind, StanzaType::Presence(_)) {
                    self.prepare_outgoing_presence(&mut stanza)?;
                }
                self.send(stanza)
            }
            Command::Join(JoinRequest { address, join, reply }) => {
                let policy = RoomPolicy::from_config(&self.connection.config);
                self.update_rooms(|rooms, now| rooms.join(address, join, reply, policy, now))
            }
            Command::ChangeNick(address, reply) => self.update_rooms(|rooms, _| rooms.change_nick(address, reply)),
            Command::LoadContacts(reply) => self.update_contacts(|roster| roster.load(reply)).map(drop),
            Command::SetState(state) => {
                self.connection.client_state = state;
                self.send_client_state();
                Ok(())
            }
            // The caller has stopped waiting.
            Command::Request(request) if request.reply.is_closed() => Ok(()),
            Command::Request(Request { iq, results_max, reply }) => {
                // If too many requests are pending, `add` has already sent the caller an error.
                let is_registered = self.connection.pending_requests.add(&iq, results_max, reply);
                if is_registered { self.send(iq) } else { Ok(()) }
            }
        }
    }

    /// Remembers a broadcast presence for the next session, and shows any presence to the rooms.
    fn prepare_outgoing_presence(&mut self, presence: &mut Envelope) -> Result<(), Error> {
        match (presence.kind, &presence.to) {
            (StanzaType::Presence(PresenceType::Available), None) => {
                self.connection.presence = Some(Box::new(presence.clone()));
            }
            (StanzaType::Presence(PresenceType::Unavailable), None) => self.connection.presence = None,
            _ => {}
        }
        self.update_rooms(|rooms, _| rooms.on_outgoing_presence(presence))
    }

    /// Sends a stanza. Every stanza must pass through here, or the stream management counts would be wrong.
    fn send(&mut self, mut stanza: Envelope) -> Result<(), Error> {
        let is_response = stanza.kind.is_error() || stanza.kind == StanzaType::Iq(IqType::Result);
        if is_response && stanza.id.as_ref().is_some_and(|id| id.len() > ECHOED_ID_BYTES_MAX) {
            tracing::warn!(to = ?stanza.to, "not answering a stanza whose id is too long");
            return Ok(());
        }
        if stanza.kind == StanzaType::Presence(PresenceType::Available) {
            crate::extension::lock(&self.connection.registry.discovery).add_caps(&mut stanza);
        }
        self.step_stream_management(Input::Send(stanza))
    }

    /// Gives one input to the stream management state machine, and carries out its outputs.
    fn step_stream_management(&mut self, input: Input) -> Result<(), Error> {
        let is_first = self.connection.is_first_session;
        for output in self.connection.stream_management.handle(input) {
            match output {
                Output::Write(element) => self.writer.push(&element.to_bytes(ns::CLIENT)),
                Output::Send(stanza) => self.writer.push_stanza(&stanza),
                // The application learns the outcome of an IQ from its response instead.
                Output::Acknowledged(stanza) if matches!(stanza.kind, StanzaType::Iq(_)) => {}
                Output::Acknowledged(stanza) => self.emit(Event::Acknowledged(stanza)),
                // The first session replaces no earlier one, so there is nothing to report or restore.
                Output::NewSession { .. } if is_first => self.connection.is_first_session = false,
                Output::NewSession { unacknowledged, resent } => {
                    self.emit(Event::NewSession { jid: self.own_jid.clone(), unacknowledged, resent: resent.clone() });
                    self.restore_lost_session(resent)?;
                }
                Output::Fail(error) => {
                    let mut out = Vec::new();
                    StreamError::from(error).write(&mut out);
                    self.writer.push(&out);
                    return Err(error.into());
                }
            }
        }
        Ok(())
    }

    /// Restores the lost session's roster, presence and rooms, and sends the messages in `resent` again.
    fn restore_lost_session(&mut self, resent: Vec<Envelope>) -> Result<(), Error> {
        self.update_contacts(LiveRoster::on_new_session)?;
        if let Some(presence) = self.connection.presence.clone() {
            self.send(*presence)?;
        }
        self.update_rooms(Rooms::on_new_session)?;
        for stanza in resent {
            self.send(stanza)?;
        }
        Ok(())
    }

    /// Handles one item from the server. An error ends the connection.
    fn handle_item(&mut self, incoming: Incoming) -> Result<(), Error> {
        self.liveness = Liveness { has_received_since_tick: true, is_ping_pending: false };
        if std::mem::take(&mut self.must_restore_client_state) {
            self.restore_client_state();
        }
        match incoming {
            Incoming::Item(item) => self.handle_scanned_item(item)?,
            Incoming::Skipped(skipped) => {
                self.step_stream_management(Input::StanzaReceived)?;
                match skipped.into_consequence() {
                    Consequence::Refuse(error) => self.send(error)?,
                    Consequence::FailRequest(error) => self.dispatch(error)?,
                    Consequence::None => {}
                }
            }
        }
        if self.connection.stream_management.exceeds_hard_limit() { Err(Error::Unacknowledged) } else { Ok(()) }
    }

    fn handle_scanned_item(&mut self, item: Item) -> Result<(), Error> {
        match item {
            Item::Stanza(stanza) => {
                self.step_stream_management(Input::StanzaReceived)?;
                self.dispatch(stanza)?;
            }
            Item::Rejected(rejected) => {
                self.step_stream_management(Input::StanzaReceived)?;
                tracing::warn!(reason = %rejected.error, "skipping a stanza");
            }
            Item::Element(element) if element.is(ns::STREAM, "error") => {
                return Err(read_stream_error(&element).into());
            }
            Item::Element(element) => match ServerElement::read(&element) {
                Ok(Some(notice)) => self.step_stream_management(Input::ServerNotice(notice))?,
                Ok(None) => {}
                Err(condition) => tracing::debug!(?condition, "ignoring a malformed stream management element"),
            },
            Item::Close => {
                self.has_server_closed_stream = true;
                return Err(Error::Closed);
            }
            Item::Open(_) => {}
        }
        Ok(())
    }

    /// Handles a keepalive tick. Silence indicates a dead server only while the client is reading (`is_reading`).
    fn keep_alive(&mut self, is_reading: bool) -> Result<(), Error> {
        if matches!(self.connection.config.keepalive, Keepalive::Whitespace(_)) {
            self.writer.push(b" ");
            return Ok(());
        }
        if !is_reading {
            return Ok(());
        }
        if self.liveness.has_received_since_tick {
            self.liveness.has_received_since_tick = false;
            return Ok(());
        }
        if self.liveness.is_ping_pending {
            return Err(Error::TimedOut("the server's answer to a ping"));
        }
        self.liveness.is_ping_pending = true;
        if self.connection.stream_management.is_managed() {
            self.step_stream_management(Input::KeepaliveDue)
        } else {
            self.send(Envelope::iq(IqType::Get, &random::id(), Some(&Ping.to_element())))
        }
    }

    /// Sends the queued stanzas and waits for their acknowledgement, then closes the stream and waits for the server to
    /// close its own (RFC 6120 §4.4).
    async fn close_gracefully(&mut self) {
        let limit = self.connection.config.timeouts.close;
        // Errors and timeouts are ignored, because the connection is closing anyway.
        let _ = timeout(limit, self.flush_and_await_acks()).await;
        let _ = self.step_stream_management(Input::Closing);
        self.writer.push_closing_tag();
        let _ = timeout(limit, self.run_until_closed()).await;
        self.writer.shutdown().await;
    }

    async fn flush_and_await_acks(&mut self) -> Result<(), Error> {
        self.connection.commands.close();
        while let Ok(command) = self.connection.commands.try_recv() {
            self.handle_command(*command)?;
        }
        while !self.connection.stream_management.is_fully_acked() {
            self.step_stream_management(Input::SendQueueEmpty)?;
            self.read_or_write().await?;
        }
        Ok(())
    }

    /// Keeps writing and reading until the stream has ended.
    async fn run_until_closed(&mut self) -> Result<(), Error> {
        loop {
            self.read_or_write().await?;
        }
    }

    /// Writes some buffered output or handles one incoming item, ignoring the limit on buffered events.
    async fn read_or_write(&mut self) -> Result<(), Error> {
        tokio::select! {
            outcome = self.writer.write(), if !self.writer.is_flushed() => outcome?,
            item = self.reader.next() => self.handle_item(item?)?,
        }
        self.connection.flush_events();
        Ok(())
    }

    /// Closes the client's side of a stream that the server has ended or that has failed. A lost stream gets no closing
    /// tag: if the tag got through, it would end the session that the client wants to resume (XEP-0198 §5).
    async fn close_after_error(&mut self, error: &Error) {
        let is_lost = match error {
            Error::Io(_) | Error::TimedOut(_) => true,
            Error::Closed => !self.has_server_closed_stream,
            _ => false,
        };
        if is_lost {
            return;
        }
        let limit = self.connection.config.timeouts.close;
        self.writer.push_closing_tag();
        let write_all = async {
            while !self.writer.is_flushed() {
                self.writer.write().await?;
            }
            Ok::<_, Error>(())
        };
        if let Ok(Ok(())) = timeout(limit, write_all).await {
            self.writer.shutdown().await;
        }
    }
}

fn keepalive_interval(keepalive: Keepalive) -> Option<Interval> {
    let period = match keepalive {
        Keepalive::Off => return None,
        Keepalive::Whitespace(period) | Keepalive::Ping(period) => period.max(Duration::from_millis(1)),
    };
    let mut ticks = interval_at(Instant::now() + period, period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    Some(ticks)
}

/// Waits for the deadline, or forever if there is none.
async fn wait_until(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => tokio::time::sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}

/// Waits for the next keepalive tick, or forever if keepalives are off.
async fn next_tick(ticks: &mut Option<Interval>) {
    match ticks {
        Some(ticks) => drop(ticks.tick().await),
        None => std::future::pending().await,
    }
}
