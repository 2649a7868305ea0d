//! The client's background task. It resumes the session across connections, and starts a new session when the old one
//! is permanently lost.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use tokio::sync::{mpsc, watch};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use vesta_xmpp::client_state::ClientState;
use vesta_xmpp::payload::muc::join::Join;
use vesta_xmpp::stream_error::StreamCondition;
use vesta_xmpp::{Envelope, FullJid};

use crate::client::SessionInfo;
use crate::config::{Config, Endpoint};
use crate::event::Event;
use crate::incoming::redirection;
use crate::pending::{PendingRequests, ResponseSender};
use crate::rooms::Reply;
use crate::session::{ConnectionEnd, Session};
use crate::stream::{SessionStart, Stream};
use crate::stream_management::{Input, StreamManagement};
use crate::{Error, random};

/// A command from a client handle to the connection task.
pub(crate) enum Command {
    /// Send a stanza.
    Send(Envelope),
    /// Send an IQ and return its response.
    Request(Request),
    /// Join a room.
    Join(JoinRequest),
    /// Take this occupant JID in a joined room.
    ChangeNick(FullJid, Reply),
    /// Fetch the live roster.
    LoadContacts(Reply),
    /// Tell the server whether the client is active.
    SetState(ClientState),
}

/// A request to join a room.
pub(crate) struct JoinRequest {
    /// The requested occupant JID.
    pub address: FullJid,
    /// The join element to send to the room.
    pub join: Join,
    /// Completed when the join succeeds or is refused.
    pub reply: Reply,
}

/// An IQ that expects a response.
pub(crate) struct Request {
    /// The stanza, with an id.
    pub iq: Envelope,
    /// The maximum number of archive results that may precede the response.
    pub results_max: usize,
    /// Receives the response.
    pub reply: ResponseSender,
}

/// Capacity of the command queue. Senders wait while it is full.
pub(crate) const QUEUED_COMMANDS_MAX: usize = 64;
/// Capacity of the event channel. The task buffers this many more events itself, then stops reading from the
/// connection.
pub(crate) const QUEUED_EVENTS_MAX: usize = 256;
/// The maximum number of unanswered incoming requests. Further ones are refused with `resource-constraint`.
pub(crate) const UNANSWERED_REQUESTS_MAX: usize = 256;

/// The client's state that is kept across reconnections.
pub(crate) struct Connection {
    pub config: Config,
    pub registry: Arc<crate::extension::Registry>,
    pub commands: mpsc::Receiver<Box<Command>>,
    /// The channel for responses to incoming requests.
    pub answers_tx: mpsc::Sender<Box<Envelope>>,
    pub answers_rx: mpsc::Receiver<Box<Envelope>>,
    pub events: mpsc::Sender<Box<Event>>,
    /// Events that do not fit into the channel yet.
    pub buffered_events: VecDeque<Event>,
    pub session: watch::Sender<Option<Arc<SessionInfo>>>,
    /// Stream management state, including the unacknowledged stanzas.
    pub stream_management: StreamManagement,
    /// The session's outgoing requests that await a response.
    pub pending_requests: PendingRequests,
    /// The last available presence that was broadcast. A new session broadcasts it again.
    pub presence: Option<Box<Envelope>>,
    /// The state that each stream indicates (XEP-0352).
    pub client_state: ClientState,
    /// The number of messages dropped as forgeries.
    pub forged_stanza_count: Arc<AtomicU64>,
    /// Whether this is the client's first session.
    pub is_first_session: bool,
    pub closing: CancellationToken,
}

impl Connection {
    /// Runs until the client is closed or gives up reconnecting.
    pub(crate) async fn run(mut self, mut stream: Stream, mut session_start: SessionStart, mut own_jid: FullJid) {
        let end = loop {
            if let SessionStart::Bound(established, _) = &session_start {
                own_jid = established.jid.clone();
            }
            let endpoint = stream.endpoint().cloned();
            let error = match Session::new(&mut self, stream, own_jid.clone()).run(session_start).await {
                ConnectionEnd::ClosedByApplication => break ConnectionEnd::ClosedByApplication,
                ConnectionEnd::Lost(error) => error,
            };
            tracing::info!(account = %self.config.account, reason = %error, "the connection is lost");
            if matches!(&error, Error::Stream(error) if error.condition == StreamCondition::PolicyViolation) {
                self.stream_management.handle(Input::PolicyViolated);
            }
            self.stream_management.handle(Input::ConnectionLost);
            let can_resume = self.stream_management.resumption().is_some();
            if !can_resume {
                self.end_session();
            }
            let unresponsive = if matches!(error, Error::TimedOut(_)) { endpoint } else { None };
            match self.reconnect(error, unresponsive).await {
                Ok(reconnected) => (stream, session_start) = reconnected,
                Err(end) => break end,
            }
        };
        self.end_session();
        self.registry.end_subscriptions();
        self.report_end(end).await;
    }

    /// Tells the client's handles that there is no session, and fails the requests that still await a response.
    fn end_session(&mut self) {
        self.session.send_replace(None);
        self.pending_requests = PendingRequests::default();
    }

    /// Retries until a connection succeeds. The `unresponsive` endpoint, which just timed out, is used only if all
    /// others fail.
    async fn reconnect(
        &mut self,
        mut error: Error,
        unresponsive: Option<Endpoint>,
    ) -> Result<(Stream, SessionStart), ConnectionEnd> {
        if self.config.reconnect.is_some() && error.is_transient() {
            self.buffered_events.push_back(Event::Disconnected(error.clone()));
        }
        let mut attempt = 0;
        loop {
            let backoff = if error.is_transient() { self.config.reconnect.as_ref() } else { None };
            let Some(pause) = backoff.and_then(|backoff| backoff.delay_for_attempt(attempt, random::next_u64())) else {
                return Err(ConnectionEnd::Lost(error));
            };
            let config = self.config.clone();
            let unresponsive = unresponsive.clone();
            let resumption = self.stream_management.resumption();
            let location = redirection(&error).or(self.stream_management.location()).map(str::to_owned);
            let connecting = async move {
                sleep(pause).await;
                Box::pin(Stream::resume(&config, resumption, location.as_deref(), unresponsive)).await
            };
            match self.wait_while_disconnected(connecting).await {
                Some(Ok(reconnected)) => return Ok(reconnected),
                Some(Err(failure)) => {
                    tracing::debug!(account = %self.config.account, attempt, reason = %failure, "no connection yet");
                    error = failure;
                    attempt += 1;
                }
                None => return Err(ConnectionEnd::ClosedByApplication),
            }
        }
    }

    /// Waits for `connecting` and leaves commands queued meanwhile. Returns `None` if the client was closed.
    async fn wait_while_disconnected<T>(&mut self, connecting: impl Future<Output = T>) -> Option<T> {
        tokio::pin!(connecting);
        loop {
            tokio::select! {
                outcome = &mut connecting => return Some(outcome),
                () = Self::wait_for_event_capacity(&self.events), if !self.buffered_events.is_empty() => self.flush_events(),
                () = self.events.closed() => return None,
                () = self.closing.cancelled() => return None,
            }
        }
    }

    /// Waits until the event channel has capacity or is closed.
    pub(crate) async fn wait_for_event_capacity(events: &mpsc::Sender<Box<Event>>) {
        let _ = events.reserve().await;
    }

    /// Moves buffered events into the channel until it is full.
    pub(crate) fn flush_events(&mut self) {
        while let Ok(permit) = self.events.try_reserve() {
            match self.buffered_events.pop_front() {
                Some(event) => permit.send(Box::new(event)),
                None => return,
            }
        }
    }

    /// Reports why the client has ended, with the unacknowledged stanzas, unless the application has dropped its
    /// `Events` receiver.
    async fn report_end(mut self, end: ConnectionEnd) {
        self.commands.close();
        let mut unacknowledged = self.stream_management.take_unacked();
        while let Ok(command) = self.commands.try_recv() {
            if let Command::Send(stanza) = *command {
                unacknowledged.push(stanza);
            }
        }
        match end {
            ConnectionEnd::Lost(reason) => self.buffered_events.push_back(Event::Ended { reason, unacknowledged }),
            ConnectionEnd::ClosedByApplication if unacknowledged.is_empty() => {}
            ConnectionEnd::ClosedByApplication => {
                self.buffered_events.push_back(Event::Ended { reason: Error::Closed, unacknowledged })
            }
        }
        self.flush_events();
        while let Some(event) = self.buffered_events.pop_front() {
            tokio::select! {
                outcome = self.events.send(Box::new(event)) => if outcome.is_err() { return },
                () = self.closing.cancelled() => return,
            }
        }
    }
}
