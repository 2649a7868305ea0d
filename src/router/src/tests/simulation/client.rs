//! A simulated client that logs in, counts stanzas and resumes its session (XEP-0198). It has no task and never blocks:
//! it acts when it is called, and reads when it is polled for events.

use std::collections::VecDeque;

use tokio::io::DuplexStream;
use vesta_engine::store::{Credentials, Verifier};
use vesta_xmpp::negotiation::initiating::{Action, Config, Event, Initiating, Resumption};
use vesta_xmpp::sasl::scram::Keys;
use vesta_xmpp::sasl::{Hash, Mechanism};
use vesta_xmpp::scan::Item;
use vesta_xmpp::stream_management::{Command, ServerElement};
use vesta_xmpp::{BareJid, Envelope, Secret, ns};

use super::pipe::XmlPipe;

/// The resource that every client binds.
pub(super) const RESOURCE: &str = "phone";
const PASSWORD: &str = "pencil";

/// The stored credentials for the password that all clients use.
pub(super) fn credentials() -> Credentials {
    let salt = b"a pinch of salt.".to_vec();
    let iterations = 4_096;
    let Keys { stored_key, server_key } = Keys::derive(Hash::Sha256, &Secret::from(PASSWORD), &salt, iterations);
    Credentials {
        verifiers: [(Hash::Sha256, Verifier { salt, iterations, stored_key, server_key, alternatives: Vec::new() })]
            .into(),
    }
}

/// An event at a client.
#[derive(Debug)]
pub(super) enum ClientEvent {
    /// A resource was bound. Any previous session has ended.
    Bound,
    /// The new session is ready. The server did not ack these stanzas in the previous one.
    SessionStarted(Vec<Envelope>),
    /// The session was resumed, and the unacked stanzas were retransmitted.
    Resumed,
    /// The client received this stanza.
    Received(Envelope),
    /// The server acked this stanza and is now responsible for it.
    Acked(Envelope),
    /// The connection is lost.
    Disconnected,
}

/// A simulated client's connection and stream management state.
pub(super) struct Client {
    account: BareJid,
    connection: Option<Connection>,
    /// An abandoned connection that the manager still considers open.
    abandoned_connection: Option<Connection>,
    /// The session's resumption id and its count of received stanzas.
    resumption: Option<Resumption>,
    /// The number of stanzas that the server has acked in this session.
    acked_count: u32,
    /// The unacked stanzas, oldest first.
    unacked: VecDeque<Envelope>,
    events: VecDeque<ClientEvent>,
    /// Whether the client answers ack requests, and sends none itself.
    acks_passively: bool,
    /// The longest resumption time that the client asks for.
    pub(super) resume_seconds_max: Option<u32>,
}

struct Connection {
    /// The index of the manager at the other end.
    manager_index: usize,
    pipe: XmlPipe,
    /// The stream negotiation, until a session is bound or resumed.
    negotiation: Option<Initiating>,
}

/// The client's actions.
impl Client {
    /// Creates a disconnected client.
    pub(super) fn new(account: BareJid) -> Self {
        let unacked = VecDeque::new();
        let events = VecDeque::new();
        Self {
            account,
            connection: None,
            abandoned_connection: None,
            resumption: None,
            acked_count: 0,
            unacked,
            events,
            acks_passively: false,
            resume_seconds_max: None,
        }
    }

    /// Creates a disconnected client that answers ack requests, and sends none itself.
    pub(super) fn with_passive_acks(account: BareJid) -> Self {
        Self { acks_passively: true, ..Self::new(account) }
    }

    /// The number of the manager that the client is connected to.
    pub(super) fn manager_index(&self) -> Option<usize> {
        self.connection.as_ref().map(|connection| connection.manager_index)
    }

    /// Whether the client has a session and can send stanzas.
    pub(super) fn is_ready(&self) -> bool {
        self.resumption.is_some() && self.connection.as_ref().is_some_and(|it| it.negotiation.is_none())
    }

    /// Whether the client can send stanzas and the server has acked all that it sent.
    pub(super) fn is_fully_acked(&self) -> bool {
        self.is_ready() && self.unacked.is_empty()
    }

    /// The number of stanzas that the server has yet to ack.
    pub(super) fn unacked_count(&self) -> usize {
        self.unacked.len()
    }

    /// Begins to log in over a new connection.
    pub(super) fn connect(&mut self, manager_index: usize, stream: DuplexStream) {
        let config = Config {
            resource: Some(RESOURCE.to_owned()),
            require_tls: false,
            mechanisms: Mechanism::from_name("SCRAM-SHA-256").into_iter().collect(),
            ..Config::new(self.account.clone(), Secret::from(PASSWORD))
        };
        let negotiation = Some(Initiating::new(config).with_resumption(self.resumption.clone()));
        self.connection = Some(Connection { manager_index, pipe: XmlPipe::new(stream), negotiation });
        self.negotiate(Event::Connected);
    }

    /// Sends a stanza and, unless acks are passive, requests one. Without a session, queues the stanza for the next
    /// one.
    pub(super) fn send(&mut self, stanza: Envelope) {
        if self.is_ready() {
            let mut xml = Vec::new();
            stanza.write(&mut xml, None);
            self.write(&xml);
            if !self.acks_passively {
                self.send_command(&Command::Request);
            }
        }
        self.unacked.push_back(stanza);
    }

    /// Sends a stanza given as XML without its namespace.
    pub(super) fn send_xml(&mut self, xml: &str) {
        let (name, rest) = xml.split_at(xml.find([' ', '/', '>']).expect("a start tag"));
        let xml = format!("{name} xmlns='{}'{rest}", ns::CLIENT);
        self.send(Envelope::read_standalone(xml.as_bytes()).expect("a stanza"));
    }

    /// Acks the stanzas received so far.
    pub(super) fn send_ack(&mut self) {
        if let Some(&Resumption { handled, .. }) = self.resumption.as_ref()
            && self.is_ready()
        {
            self.send_command(&Command::Answer { handled });
        }
    }

    /// Closes the stream, which ends the session.
    pub(super) fn log_out(&mut self) {
        self.write(b"</stream:stream>");
        self.resumption = None;
        self.drop_connection();
    }

    /// Drops the connection. The manager notices immediately.
    pub(super) fn drop_connection(&mut self) {
        self.abandon_connection();
        self.close_abandoned_connection();
    }

    /// Abandons the connection, as on a network change. The manager does not notice until
    /// [`Client::close_abandoned_connection`].
    pub(super) fn abandon_connection(&mut self) {
        self.abandoned_connection = self.connection.take();
        self.events.push_back(ClientEvent::Disconnected);
    }

    /// Closes the abandoned connection, so that its manager notices the loss.
    pub(super) fn close_abandoned_connection(&mut self) {
        self.abandoned_connection = None;
    }

    fn send_command(&mut self, command: &Command) {
        self.write(&command.to_element().to_bytes(ns::CLIENT));
    }

    fn write(&mut self, bytes: &[u8]) {
        self.connection().pipe.write(bytes);
    }
}

/// The client's handling of input.
impl Client {
    /// Polls for the next event.
    pub(super) fn poll_event(&mut self) -> Option<ClientEvent> {
        while self.events.is_empty() {
            let connection = self.connection.as_mut()?;
            match connection.pipe.read()? {
                Item::Close => self.drop_connection(),
                item if connection.negotiation.is_some() => self.negotiate(Event::Item(item)),
                Item::Stanza(stanza) => {
                    self.resumption.iter_mut().for_each(|resumption| resumption.handled += 1);
                    self.events.push_back(ClientEvent::Received(stanza));
                }
                Item::Element(element) => match ServerElement::read(&element).expect("the manager follows XEP-0198") {
                    Some(notice) => self.handle_notice(notice),
                    None => tracing::debug!(account = %self.account, ?element, "the stream ends"),
                },
                item => panic!("{} received an unexpected item: {item:?}", self.account),
            }
        }
        self.events.pop_front()
    }

    fn negotiate(&mut self, event: Event) {
        let negotiation = self.connection().negotiation.as_mut().expect("the client is logging in");
        for action in negotiation.handle(event, &mut |bytes| bytes.fill(7)) {
            match action {
                Action::Send(bytes) => self.write(&bytes),
                Action::StartTls => panic!("the simulation has no TLS"),
                Action::Restart => self.connection().pipe.restart(),
                Action::NotResumed(failed) => {
                    self.resumption = None;
                    self.ack_up_to(failed.handled.unwrap_or(self.acked_count));
                }
                Action::Established { .. } => {
                    self.connection().negotiation = None;
                    self.events.push_back(ClientEvent::Bound);
                    self.send_command(&Command::Enable { resume: true, max: self.resume_seconds_max });
                }
                Action::Resumed { handled, .. } => {
                    self.connection().negotiation = None;
                    self.events.push_back(ClientEvent::Resumed);
                    self.ack_up_to(handled);
                    std::mem::take(&mut self.unacked).into_iter().for_each(|stanza| self.send(stanza));
                }
                Action::Fail(failure) => {
                    tracing::debug!(account = %self.account, %failure, "login failed");
                    return self.drop_connection();
                }
            }
        }
    }

    fn handle_notice(&mut self, notice: ServerElement) {
        match notice {
            ServerElement::Enabled { id: Some(previous), .. } => {
                self.resumption = Some(Resumption { previous, handled: 0 });
                self.acked_count = 0;
                self.events.push_back(ClientEvent::SessionStarted(self.unacked.drain(..).collect()));
            }
            ServerElement::Answer { handled } if self.is_ready() => self.ack_up_to(handled),
            ServerElement::Request if self.acks_passively => self.send_ack(),
            // Other clients ack only when the test tells them to. A closing stream reports its count, even before
            // `<enabled/>`.
            ServerElement::Request | ServerElement::Answer { .. } => {}
            notice => panic!("{} received an unexpected notice: {notice:?}", self.account),
        }
    }

    fn ack_up_to(&mut self, handled: u32) {
        assert!(handled >= self.acked_count, "the ack count of {} decreased to {handled}", self.account);
        for _ in std::mem::replace(&mut self.acked_count, handled)..handled {
            let stanza = self.unacked.pop_front().expect("the server acks only stanzas that were sent");
            self.events.push_back(ClientEvent::Acked(stanza));
        }
    }

    fn connection(&mut self) -> &mut Connection {
        self.connection.as_mut().expect("the client is connected")
    }
}

impl std::fmt::Debug for Client {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let manager = self.manager_index();
        let is_ready = self.is_ready();
        let first = self.unacked.front();
        write!(formatter, "{} at {manager:?}, ready: {is_ready}, first unacked stanza: {first:?}", self.account)
    }
}
