//! The client, a cheap handle to a connection that a background task maintains.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use vesta_xmpp::client_state::ClientState;
use vesta_xmpp::payload::ping::Ping;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, Envelope, FullJid, IqType, Jid, StanzaError, StanzaType, ns};

use crate::config::{Config, Timeouts};
use crate::connection::{
    Command, Connection, QUEUED_COMMANDS_MAX, QUEUED_EVENTS_MAX, Request, UNANSWERED_REQUESTS_MAX,
};
use crate::event::Events;
use crate::extension::Registry;
use crate::message::AUTOMATIC_REPLY_NAMESPACE;
use crate::pending::{IqResponse, PendingRequests};
use crate::stream::{Established, SessionStart, Stream};
use crate::stream_management::StreamManagement;
use crate::tls::TlsInfo;
use crate::{Error, random, stanza};

/// Servers must accept 10,000 bytes (RFC 6120 §13.12). The rest is a margin, because the size is estimated.
const STANZA_BYTES_ALWAYS_ACCEPTED: usize = 8_000;

/// The default limit of Prosody and ejabberd, which do not announce it.
const USUAL_STANZA_BYTES_MAX: usize = 256 * 1024;

/// How often the client checks that a silent peer of a transfer or call is still online.
const PEER_CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// A connected client. Clones are handles to the same connection. It lives until [`Client::close`], or until its
/// [`Events`] are dropped.
#[derive(Clone)]
pub struct Client {
    commands: mpsc::Sender<Box<Command>>,
    session: watch::Receiver<Option<Arc<SessionInfo>>>,
    pub(crate) forged_stanza_count: Arc<AtomicU64>,
    pub(crate) registry: Arc<Registry>,
    /// Network settings for HTTP and bytestreams.
    #[cfg(feature = "files")]
    pub(crate) network: Arc<crate::transport::Connector>,
    timeouts: Timeouts,
    close_token: CancellationToken,
    tasks: TaskTracker,
}

// These auto traits are part of the released API. They are implemented by hand, because the client's callbacks are
// trait objects, which lack them.
impl std::panic::UnwindSafe for Client {}
impl std::panic::RefUnwindSafe for Client {}

/// Describes a client's current session.
#[derive(Clone, Debug)]
pub struct SessionInfo {
    /// The address that the server has bound.
    pub jid: FullJid,
    /// The features of the authenticated stream.
    pub features: Element,
    /// The negotiated TLS parameters; `None` on a plaintext connection.
    pub tls: Option<TlsInfo>,
}

impl SessionInfo {
    /// The largest stanza that the server accepts, if it says so (XEP-0478).
    fn stanza_bytes_max(&self) -> Option<usize> {
        let limits = self.features.child(ns::STREAM_LIMITS, "limits")?;
        limits.child(ns::STREAM_LIMITS, "max-bytes")?.text().trim().parse().ok()
    }
}

/// Others decide the size of these: the author of the message that is answered, and the owners of the devices.
fn is_automatic_or_encrypted(stanza: &Envelope) -> bool {
    let namespaces = [AUTOMATIC_REPLY_NAMESPACE, ns::OMEMO, ns::OMEMO_LEGACY];
    stanza.to_element().is_ok_and(|it| it.children().any(|child| namespaces.contains(&child.namespace())))
}

impl Client {
    /// Connects, negotiates TLS, authenticates and binds a resource. The caller must read the events: when too many are
    /// queued, the client stops reading from the connection.
    ///
    /// # Errors
    /// The server cannot be found or reached, or refuses the login. The first connection is not retried. Automatic
    /// reconnection starts only after it has succeeded.
    pub async fn connect(config: Config) -> Result<(Self, Events), Error> {
        let (stream, established) = Box::pin(Stream::connect(&config)).await?;
        Ok(Self::from_stream(stream, established, config))
    }

    /// Creates a client from an established stream.
    pub fn from_stream(stream: Stream, established: Established, config: Config) -> (Self, Events) {
        // The items are boxed, because even an empty channel allocates space for 32 of them.
        let (commands, commands_rx) = mpsc::channel(QUEUED_COMMANDS_MAX);
        let (answers_tx, answers_rx) = mpsc::channel(UNANSWERED_REQUESTS_MAX);
        let (events, events_rx) = mpsc::channel(QUEUED_EVENTS_MAX);
        let jid = established.jid.clone();
        let features = established.features.clone();
        let info = SessionInfo { jid: jid.clone(), features, tls: stream.tls().cloned() };
        let (session, session_rx) = watch::channel(Some(Arc::new(info)));
        let close_token = CancellationToken::new();
        let tasks = TaskTracker::new();
        let timeouts = config.timeouts;
        let forged_stanza_count = Arc::new(AtomicU64::new(0));
        let registry = Arc::<Registry>::default();
        #[cfg(feature = "files")]
        let network = Arc::new(crate::transport::Connector::from_config(&config));
        let connection = Connection {
            registry: registry.clone(),
            stream_management: StreamManagement::new(config.management.clone()),
            pending_requests: PendingRequests::default(),
            presence: None,
            client_state: ClientState::Active,
            forged_stanza_count: forged_stanza_count.clone(),
            is_first_session: true,
            config,
            commands: commands_rx,
            answers_tx,
            answers_rx,
            events,
            buffered_events: VecDeque::new(),
            session,
            closing: close_token.clone(),
        };
        tasks.spawn(connection.run(stream, SessionStart::Bound(established, None), jid));
        // `TaskTracker::wait`, which `Client::close` calls, returns only if the tracker is closed.
        tasks.close();
        let client = Self {
            commands,
            session: session_rx,
            forged_stanza_count,
            registry,
            #[cfg(feature = "files")]
            network,
            timeouts,
            close_token,
            tasks,
        };
        (client, Events(events_rx))
    }

    /// Returns the current session, or `None` if there is none. A disconnected session counts as current while it can
    /// be resumed.
    pub fn session(&self) -> Option<Arc<SessionInfo>> {
        self.session.borrow().clone()
    }

    /// The session's address; `None` while there is no session.
    pub fn jid(&self) -> Option<FullJid> {
        self.session().map(|session| session.jid.clone())
    }

    /// Sends a stanza. A message without an origin-id (XEP-0359) gets one, and also a random id if it has none.
    ///
    /// Waits while the send queue is full. That happens when the server does not acknowledge stanzas
    /// ([`config::StreamManagementConfig`](crate::Management)), or when a resumable session has lost its connection. An
    /// accepted stanza is eventually acknowledged ([`Event::Acknowledged`](crate::Event::Acknowledged)), or returned to
    /// the application when the next session starts or the client ends. Without stream management, the last stanzas
    /// sent may be lost with the connection.
    ///
    /// # Errors
    /// There is currently no session, the client is closed, or the stanza is larger than the limit that the server has
    /// announced (XEP-0478). Without one, the limit for automatic replies and encrypted messages is 256 KiB.
    pub async fn send(&self, stanza: Envelope) -> Result<(), Error> {
        let stanza = stanza::with_origin_id(stanza);
        self.check_size(&stanza)?;
        self.send_command(Command::Send(stanza)).await
    }

    /// Refuses a stanza for which the server would end the session.
    fn check_size(&self, stanza: &Envelope) -> Result<(), Error> {
        if stanza.estimated_size() < STANZA_BYTES_ALWAYS_ACCEPTED {
            return Ok(());
        }
        let limit = match self.session().and_then(|session| session.stanza_bytes_max()) {
            Some(announced) => announced,
            None if is_automatic_or_encrypted(stanza) => USUAL_STANZA_BYTES_MAX,
            None => return Ok(()),
        };
        let mut bytes = Vec::new();
        stanza.write(&mut bytes, None);
        if bytes.len() <= limit {
            return Ok(());
        }
        let text = format!("The stanza has {} bytes, and the server accepts {limit}.", bytes.len());
        Err(StanzaError::new(Condition::PolicyViolation).with_text(text).into())
    }

    /// Tells the server whether a user is looking at the client (XEP-0352), also on later connections. While the client
    /// is inactive, the server may delay or drop presence and chat states. Does nothing if the server lacks the
    /// feature.
    ///
    /// # Errors
    /// As [`Client::send`].
    pub async fn set_active(&self, is_active: bool) -> Result<(), Error> {
        self.send_command(Command::SetState(if is_active { ClientState::Active } else { ClientState::Inactive })).await
    }

    /// Sends a chat message with a random id.
    ///
    /// # Errors
    /// As [`Client::send`].
    pub async fn chat(&self, to: impl Into<Jid>, body: &str) -> Result<(), Error> {
        self.send(stanza::chat(to, body)).await
    }

    /// Sends an IQ of type `get` or `set` and waits for the response. Only a response from the IQ's recipient is
    /// accepted. An IQ without an id gets a random one.
    ///
    /// # Errors
    /// The response is an error ([`Error::Refused`]) or times out, there is currently no session, or the session is
    /// lost.
    pub async fn request(&self, iq: Envelope, time_limit: Duration) -> Result<Envelope, Error> {
        let archive_results_max = 0;
        Ok(self.round_trip(iq, archive_results_max, time_limit).await?.iq)
    }

    /// Like [`Client::request`], but also collects up to `results_max` archive results whose query id is the IQ's id.
    pub(crate) async fn request_with_archive_results(
        &self,
        iq: Envelope,
        results_max: usize,
    ) -> Result<IqResponse, Error> {
        self.round_trip(iq, results_max, self.timeouts.request).await
    }

    /// Hands an IQ to the connection task and waits for the response. An error response becomes an `Err`.
    async fn round_trip(
        &self,
        mut iq: Envelope,
        results_max: usize,
        time_limit: Duration,
    ) -> Result<IqResponse, Error> {
        if iq.id.is_none() {
            iq.id = Some(random::id().into());
        }
        self.check_size(&iq)?;
        let (reply, answer) = oneshot::channel();
        let exchange = async {
            self.send_command(Command::Request(Request { iq, results_max, reply })).await?;
            answer.await.map_err(|_| Error::NotConnected)?
        };
        let answer = timeout(time_limit, exchange).await.map_err(|_| Error::TimedOut("the answer to a request"))??;
        if answer.iq.kind != StanzaType::Iq(IqType::Error) {
            return Ok(answer);
        }
        match stanza::error(&answer.iq) {
            Some(error) => Err(Error::Refused(error)),
            None => Err(Error::Malformed("an error without a condition".into())),
        }
    }

    /// Sends an IQ of type `get` to `to` (`None`: the client's own account) and returns the response's payload.
    ///
    /// # Errors
    /// As [`Client::request`], with the timeout [`Timeouts::request`].
    pub async fn get(&self, to: Option<Jid>, payload: &Element) -> Result<Option<Element>, Error> {
        self.send_iq(IqType::Get, to, payload).await
    }

    /// As [`Client::get`], with an IQ of type `set`.
    ///
    /// # Errors
    /// As [`Client::get`].
    pub async fn set(&self, to: Option<Jid>, payload: &Element) -> Result<Option<Element>, Error> {
        self.send_iq(IqType::Set, to, payload).await
    }

    pub(crate) async fn send_iq(
        &self,
        kind: IqType,
        to: Option<Jid>,
        payload: &Element,
    ) -> Result<Option<Element>, Error> {
        let mut iq = Envelope::iq(kind, &random::id(), Some(payload));
        iq.to = to;
        Ok(self.request(iq, self.timeouts.request).await?.payload_element()?)
    }

    /// Pings `to` (`None`: the client's own server) with XEP-0199. An entity without ping support replies with an
    /// error, which still shows that it is reachable.
    ///
    /// # Errors
    /// As [`Client::request`].
    pub async fn ping(&self, to: Option<Jid>) -> Result<(), Error> {
        self.get(to, &Ping.to_element()).await.map(drop)
    }

    /// Returns once a device has gone offline, which a peer that waits for it is not told unless it is a contact.
    pub(crate) async fn wait_until_gone(&self, device: &Jid) {
        let is_absent = |outcome: Result<_, Error>| {
            use Condition::{RecipientUnavailable, RemoteServerNotFound, ServiceUnavailable};
            matches!(outcome, Err(Error::Refused(error)) if matches!(error.condition, RecipientUnavailable | RemoteServerNotFound | ServiceUnavailable))
        };
        loop {
            tokio::time::sleep(PEER_CHECK_INTERVAL).await;
            // A device may lack one of the two features, and then answers as its server would for a missing one.
            if is_absent(self.ping(Some(device.clone())).await)
                && is_absent(self.info(device.clone(), None).await.map(drop))
            {
                return;
            }
        }
    }

    /// Closes the stream and ends the client. It first sends the queued stanzas and waits for their acknowledgement,
    /// then waits for the server to close its stream. Each wait lasts at most [`Timeouts::close`].
    pub async fn close(&self) {
        self.close_token.cancel();
        self.tasks.wait().await;
    }

    /// Queues a stanza without waiting, for use in destructors. The stanza is dropped if the queue is full.
    pub(crate) fn try_send(&self, stanza: Envelope) {
        if self.commands.try_send(Box::new(Command::Send(stanza))).is_err() {
            tracing::debug!("cannot notify the peer that a session has ended");
        }
    }

    pub(crate) fn own_jid(&self) -> Result<FullJid, Error> {
        self.jid().ok_or(Error::NotConnected)
    }

    pub(crate) fn timeouts(&self) -> &Timeouts {
        &self.timeouts
    }

    /// Queues a command for the connection task, and waits while the queue is full. Fails if there is no session.
    pub(crate) async fn send_command(&self, command: Command) -> Result<(), Error> {
        if self.commands.is_closed() {
            return Err(Error::Closed);
        }
        if self.session.borrow().is_none() {
            return Err(Error::NotConnected);
        }
        self.commands.send(Box::new(command)).await.map_err(|_| Error::Closed)
    }
}
