//! Runs one connection of a session: dispatches incoming stanzas and writes outgoing ones until the connection ends.

mod dispatch;
mod messages;

use std::time::Duration;

use futures_util::FutureExt;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at, timeout};
use vesta_xmpp::management::Notice;
use vesta_xmpp::payload::ping::Ping;
use vesta_xmpp::scan::Item;
use vesta_xmpp::{Element, Envelope, FullJid, IqType, PresenceType, StanzaType, StreamError, ns};

use crate::client::SessionInfo;
use crate::config::Keepalive;
use crate::connection::{Command, Connection, EVENTS_MAX, Request};
use crate::event::Event;
use crate::extension::{QUEUED_AWAITING_MAX, QUEUED_MAX};
use crate::management::{Input, Output};
use crate::pending::Pending;
use crate::stream::{Beginning, Reader, Stream, Writer};
use crate::tls::TlsInfo;
use crate::{Error, random};

/// The limit on buffered events while a response or an ack is awaited. It is higher than usual to avoid deadlock: the response may arrive
/// after these events, and the waiting task may be the one that reads them.
const AWAITING_EVENTS_MAX: usize = 16 * 1024;

/// How a connection ended.
pub(crate) enum End {
    /// The application closed the client.
    Asked,
    /// The server or the network ended the connection.
    Lost(Error),
}

/// A session with an established stream.
pub(crate) struct Session<'a> {
    connection: &'a mut Connection,
    own: FullJid,
    reader: Reader,
    writer: Writer,
    tls: Option<TlsInfo>,
    watch: Watch,
    /// Whether the server has ended the stream, other than by closing the connection.
    has_server_ended: bool,
}

/// Detects that the server has stopped responding.
#[derive(Default)]
struct Watch {
    /// Whether anything arrived since the last tick.
    heard: bool,
    /// Whether a ping is unanswered.
    asked: bool,
}

impl<'a> Session<'a> {
    pub(crate) fn new(connection: &'a mut Connection, stream: Stream, own: FullJid) -> Self {
        let tls = stream.tls().cloned();
        let (reader, writer) = stream.split();
        Self { connection, own, reader, writer, tls, watch: Watch::default(), has_server_ended: false }
    }

    /// Runs until the connection ends.
    pub(crate) async fn run(mut self, beginning: Beginning) -> End {
        let mut ticks = ticks(self.connection.config.keepalive);
        let mut outcome = self.begin(beginning).map(|()| true);
        loop {
            match outcome {
                Ok(true) => outcome = self.step(&mut ticks).await,
                Ok(false) => {
                    self.farewell().await;
                    return End::Asked;
                }
                Err(error) => {
                    self.part(&error).await;
                    return End::Lost(error);
                }
            }
        }
    }

    /// Publishes the session's state and sends the stream's initial stanzas.
    fn begin(&mut self, beginning: Beginning) -> Result<(), Error> {
        match beginning {
            Beginning::Resumed { handled, features } => {
                // SASL2 sends no features with a resumption.
                let earlier = self
                    .connection
                    .session
                    .borrow()
                    .as_ref()
                    .filter(|_| features.nodes().is_empty())
                    .map(|it| it.features.clone());
                self.know(earlier.unwrap_or(features));
                self.tell(Event::Resumed);
                self.step_management(Input::Resumed(handled))
            }
            Beginning::Bound(established, refusal) => {
                // Discard the previous session's outstanding requests and unsent responses.
                self.connection.pending = Pending::default();
                while self.connection.answered.try_recv().is_ok() {}
                if let Some(failed) = refusal {
                    tracing::info!(reason = ?failed.condition, "the session could not be resumed");
                    self.step_management(Input::NotResumed(failed))?;
                }
                let offered = established.offers_management();
                self.know(established.features);
                self.step_management(Input::Bound { offered })
            }
        }
    }

    fn know(&mut self, features: Element) {
        let info = SessionInfo { jid: self.own.clone(), features, tls: self.tls.take() };
        self.connection.session.send_replace(Some(info.into()));
    }

    /// Waits for the next event and handles it. Returns `Ok(false)` if the client must close.
    async fn step(&mut self, ticks: &mut Option<Interval>) -> Result<bool, Error> {
        let may_read = self.may_read();
        let has_room = self.writer.has_room() && self.connection.management.has_room();
        let undelivered = !self.connection.undelivered.is_empty();
        if !has_room || self.connection.commands.is_empty() {
            self.step_management(Input::Paused)?;
        }
        tokio::select! {
            item = self.reader.next(), if may_read => {
                self.take(item?)?;
                // Handle the items that are already buffered without another `select!`.
                while self.may_read() && let Some(item) = self.reader.buffered()? {
                    self.take(item)?;
                }
                self.connection.deliver();
            }
            outcome = self.writer.write(), if !self.writer.is_done() => outcome?,
            Some(command) = self.connection.commands.recv(), if has_room => self.obey(*command)?,
            Some(answer) = self.connection.answered.recv(), if has_room => self.send(*answer)?,
            () = Connection::room(&self.connection.events), if undelivered => self.connection.deliver(),
            () = self.connection.registry.drained.notified(), if !may_read => {}
            () = tick(ticks) => {
                // If this process was paused, both a tick and data from the server may be ready. Read first, or the server would seem
                // silent.
                if may_read && let Some(item) = self.reader.next().now_or_never() {
                    self.take(item?)?;
                }
                self.keep_alive(may_read)?;
            }
            () = self.connection.events.closed() => return Ok(false),
            () = self.connection.closing.cancelled() => return Ok(false),
        }
        Ok(true)
    }

    /// Whether the queues have capacity for more incoming stanzas (guarantee P7).
    fn may_read(&mut self) -> bool {
        let (events, items) = (self.connection.undelivered.len(), self.connection.registry.unread());
        (events < EVENTS_MAX && items < QUEUED_MAX)
            || (events < AWAITING_EVENTS_MAX
                && items < QUEUED_AWAITING_MAX
                && (self.connection.pending.is_awaited() || !self.connection.management.has_room()))
    }

    fn obey(&mut self, command: Command) -> Result<(), Error> {
        match command {
            Command::Send(stanza) => {
                match (stanza.kind, &stanza.to) {
                    (StanzaType::Presence(PresenceType::Available), None) => {
                        self.connection.presence = Some(Box::new(stanza.clone()))
                    }
                    (StanzaType::Presence(PresenceType::Unavailable), None) => self.connection.presence = None,
                    _ => {}
                }
                self.send(stanza)
            }
            Command::Enter(entering) => {
                let presence = self.connection.rooms.enter(entering);
                self.send(presence)
            }
            // The caller has stopped waiting.
            Command::Request(request) if request.reply.is_closed() => Ok(()),
            Command::Request(Request { iq, results_max, reply }) => {
                match self.connection.pending.add(&iq, results_max, reply) {
                    true => self.send(iq),
                    false => Ok(()),
                }
            }
        }
    }

    /// Sends a stanza. Every stanza must pass through here, or the stream management counts would be wrong.
    fn send(&mut self, mut stanza: Envelope) -> Result<(), Error> {
        if stanza.kind == StanzaType::Presence(PresenceType::Available) {
            crate::extension::lock(&self.connection.registry.discovery).add_caps(&mut stanza);
        }
        self.step_management(Input::Send(stanza))
    }

    fn step_management(&mut self, input: Input) -> Result<(), Error> {
        let is_first = self.connection.is_first;
        for output in self.connection.management.handle(input) {
            match output {
                Output::Write(element) => self.writer.push(&element.to_bytes(ns::CLIENT)),
                Output::Send(stanza) => self.writer.push_stanza(&stanza),
                Output::Acknowledged(stanza) if matches!(stanza.kind, StanzaType::Iq(_)) => {}
                Output::Acknowledged(stanza) => self.tell(Event::Acknowledged(stanza)),
                Output::NewSession { .. } if is_first => self.connection.is_first = false,
                Output::NewSession { unacknowledged, resent } => {
                    self.tell(Event::NewSession { jid: self.own.clone(), unacknowledged, resent: resent.clone() });
                    self.connection.presence.clone().map_or(Ok(()), |presence| self.send(*presence))?;
                    self.enter_rooms_again()?;
                    resent.into_iter().try_for_each(|stanza| self.send(stanza))?;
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

    /// Rejoins the rooms of the lost session.
    fn enter_rooms_again(&mut self) -> Result<(), Error> {
        let (told, presences) = self.connection.rooms.enter_again();
        self.tell_of_rooms(told);
        presences.into_iter().try_for_each(|presence| self.send(presence))
    }

    fn take(&mut self, item: Item) -> Result<(), Error> {
        self.watch = Watch { heard: true, asked: false };
        match item {
            Item::Stanza(stanza) => {
                self.step_management(Input::Received)?;
                self.dispatch(stanza)?;
            }
            Item::Rejected(rejected) => {
                self.step_management(Input::Received)?;
                tracing::debug!(error = ?rejected.error, "ignoring a malformed stanza");
            }
            Item::Element(element) if element.is(ns::STREAM, "error") => {
                return Err(StreamError::from_element(&element).into());
            }
            Item::Element(element) => match Notice::read(&element) {
                Ok(Some(notice)) => self.step_management(Input::Heard(notice))?,
                Ok(None) => {}
                Err(condition) => tracing::debug!(?condition, "ignoring a malformed stream management element"),
            },
            Item::Close => {
                self.has_server_ended = true;
                return Err(Error::Closed);
            }
            Item::Open(_) => {}
        }
        match self.connection.management.is_overrun() {
            true => Err(Error::Unacknowledged),
            false => Ok(()),
        }
    }

    /// Handles a keepalive tick. Silence indicates a dead server only while the client is reading (`is_reading`).
    fn keep_alive(&mut self, listening: bool) -> Result<(), Error> {
        if matches!(self.connection.config.keepalive, Keepalive::Whitespace(_)) {
            self.writer.push(b" ");
            return Ok(());
        }
        if !listening || std::mem::take(&mut self.watch.heard) {
            return Ok(());
        }
        if self.watch.asked {
            return Err(Error::TimedOut("the server's answer to a ping"));
        }
        self.watch.asked = true;
        match self.connection.management.is_managed() {
            true => self.step_management(Input::Silence),
            false => self.send(Envelope::iq(IqType::Get, &random::id(), Some(&Ping.to_element()))),
        }
    }

    /// Sends the queued stanzas and waits for their acknowledgement, then closes the stream and waits for the server to close its own (RFC
    /// 6120 §4.4).
    async fn farewell(&mut self) {
        let limit = self.connection.config.timeouts.close;
        // Errors and timeouts are ignored, because the connection is closing anyway.
        let _ = timeout(limit, self.settle()).await;
        let _ = self.step_management(Input::Closing);
        self.writer.push_end();
        let _ = timeout(limit, self.until_the_end()).await;
        self.writer.shutdown().await;
    }

    async fn settle(&mut self) -> Result<(), Error> {
        self.connection.commands.close();
        while let Ok(command) = self.connection.commands.try_recv() {
            self.obey(*command)?;
        }
        while !self.connection.management.is_settled() {
            self.step_management(Input::Paused)?;
            self.exchange().await?;
        }
        Ok(())
    }

    /// Keeps writing and reading until the stream has ended.
    async fn until_the_end(&mut self) -> Result<(), Error> {
        loop {
            self.exchange().await?;
        }
    }

    /// Writes some buffered output or handles one incoming item, ignoring the limit on buffered events.
    async fn exchange(&mut self) -> Result<(), Error> {
        tokio::select! {
            outcome = self.writer.write(), if !self.writer.is_done() => outcome?,
            item = self.reader.next() => self.take(item?)?,
        }
        self.connection.deliver();
        Ok(())
    }

    /// Closes the client's side of a stream that the server has ended or that has failed. A lost stream gets no closing tag: if the tag
    /// got through, it would end the session that the client wants to resume (XEP-0198 §5).
    async fn part(&mut self, error: &Error) {
        let is_lost = match error {
            Error::Io(_) | Error::TimedOut(_) => true,
            Error::Closed => !self.has_server_ended,
            _ => false,
        };
        if is_lost {
            return;
        }
        let limit = self.connection.config.timeouts.close;
        self.writer.push_end();
        let write_all = async {
            while !self.writer.is_done() {
                self.writer.write().await?;
            }
            Ok::<_, Error>(())
        };
        if let Ok(Ok(())) = timeout(limit, write_all).await {
            self.writer.shutdown().await;
        }
    }
}

fn ticks(keepalive: Keepalive) -> Option<Interval> {
    let period = match keepalive {
        Keepalive::Off => return None,
        Keepalive::Whitespace(period) | Keepalive::Ping(period) => period.max(Duration::from_millis(1)),
    };
    let mut ticks = interval_at(Instant::now() + period, period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    Some(ticks)
}

async fn tick(ticks: &mut Option<Interval>) {
    match ticks {
        Some(ticks) => drop(ticks.tick().await),
        None => std::future::pending().await,
    }
}
