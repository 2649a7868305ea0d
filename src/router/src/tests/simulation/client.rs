//! A client that logs in, counts stanzas and resumes its session (XEP-0198). It has no task and never waits: it does what it is told, and reads
//! when it is asked for news.

use std::collections::VecDeque;

use bytes::{Buf, BytesMut};
use futures_util::FutureExt;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::task::unconstrained;
use vesta_engine::store::{Credentials, Verifier};
use vesta_xmpp::management::{Command, Notice};
use vesta_xmpp::negotiation::initiating::{Action, Config, Event, Initiating, Resumption};
use vesta_xmpp::sasl::scram::Keys;
use vesta_xmpp::sasl::{Hash, Mechanism};
use vesta_xmpp::scan::{Item, Limits, Scanner};
use vesta_xmpp::{BareJid, Envelope, Secret, ns};

/// Everybody's.
pub(super) const RESOURCE: &str = "phone";
const PASSWORD: &str = "pencil";

/// What lets a client in.
pub(super) fn credentials() -> Credentials {
    let (salt, iterations) = (b"a pinch of salt.".to_vec(), 4_096);
    let Keys { stored_key, server_key } = Keys::derive(Hash::Sha256, &Secret::from(PASSWORD), &salt, iterations);
    Credentials {
        verifiers: [(Hash::Sha256, Verifier { salt, iterations, stored_key, server_key, alternatives: Vec::new() })]
            .into(),
    }
}

/// What has happened to a client.
#[derive(Debug)]
pub(super) enum News {
    /// A resource is bound: the session before, if there was one, does not go on.
    Bound,
    /// The new session can be used. These stanzas were not counted in the one before.
    Begun(Vec<Envelope>),
    /// The session goes on. What was not counted is on its way again.
    Resumed,
    /// This has come.
    Came(Envelope),
    /// The server answers for this.
    Counted(Envelope),
    /// The connection is lost.
    Disconnected,
}

/// See the module's documentation.
pub(super) struct Client {
    account: BareJid,
    connection: Option<Connection>,
    /// An earlier connection, of whose loss the manager knows nothing.
    forsaken: Option<Connection>,
    /// The session's id, and how many stanzas have come in it.
    resumption: Option<Resumption>,
    /// How many stanzas the server has counted in this session.
    counted: u32,
    /// Those behind them, oldest first.
    uncounted: VecDeque<Envelope>,
    news: VecDeque<News>,
}

struct Connection {
    /// The number of the manager at its other end.
    manager: usize,
    stream: DuplexStream,
    input: BytesMut,
    scanner: Scanner,
    /// Until a session is bound or resumed.
    negotiation: Option<Initiating>,
}

impl Connection {
    /// The next item, if it has come. The end of the connection is as good as that of the stream.
    fn read(&mut self) -> Option<Item> {
        loop {
            let mut rest = &self.input[..];
            let item = self.scanner.next(&mut rest).expect("the manager writes XMPP");
            self.input.advance(self.input.len() - rest.len());
            if item.is_some() {
                return item;
            }
            self.input.reserve(4_096);
            if !matches!(unconstrained(self.stream.read_buf(&mut self.input)).now_or_never()?, Ok(1..)) {
                return Some(Item::Close);
            }
        }
    }
}

/// What it does.
impl Client {
    /// Not connected yet.
    pub(super) fn new(account: BareJid) -> Self {
        let (uncounted, news) = (VecDeque::new(), VecDeque::new());
        Self { account, connection: None, forsaken: None, resumption: None, counted: 0, uncounted, news }
    }

    /// The manager that it is connected to.
    pub(super) fn manager(&self) -> Option<usize> {
        self.connection.as_ref().map(|connection| connection.manager)
    }

    /// Whether it can send stanzas.
    pub(super) fn is_up(&self) -> bool {
        self.resumption.is_some() && self.connection.as_ref().is_some_and(|it| it.negotiation.is_none())
    }

    /// Whether, moreover, all that it has sent is counted.
    pub(super) fn is_done(&self) -> bool {
        self.is_up() && self.uncounted.is_empty()
    }

    /// Begins to log in over a new connection.
    pub(super) fn connects(&mut self, manager: usize, stream: DuplexStream) {
        let config = Config {
            resource: Some(RESOURCE.to_owned()),
            require_tls: false,
            mechanisms: Mechanism::from_name("SCRAM-SHA-256").into_iter().collect(),
            ..Config::new(self.account.clone(), Secret::from(PASSWORD))
        };
        let negotiation = Some(Initiating::new(config).resuming(self.resumption.clone()));
        let (input, scanner) = (BytesMut::new(), Scanner::new(Limits::PASSED_ON));
        self.connection = Some(Connection { manager, stream, input, scanner, negotiation });
        self.negotiates(Event::Connected);
    }

    /// Sends a stanza, and asks to be told when it is counted. Without a session, with the next one.
    pub(super) fn sends(&mut self, stanza: Envelope) {
        if self.is_up() {
            let mut xml = Vec::new();
            stanza.write(&mut xml, None);
            self.writes(&xml);
            self.commands(&Command::Request);
        }
        self.uncounted.push_back(stanza);
    }

    /// The same with a stanza that is written without its namespace.
    pub(super) fn says(&mut self, xml: &str) {
        let (name, rest) = xml.split_at(xml.find([' ', '/', '>']).expect("a start tag"));
        let xml = format!("{name} xmlns='{}'{rest}", ns::CLIENT);
        self.sends(Envelope::read_alone(xml.as_bytes()).expect("a stanza"));
    }

    /// Tells the server how much has come.
    pub(super) fn acknowledges(&mut self) {
        if let Some(&Resumption { handled, .. }) = self.resumption.as_ref().filter(|_| self.is_up()) {
            self.commands(&Command::Answer { handled });
        }
    }

    /// Ends its session.
    pub(super) fn logs_out(&mut self) {
        self.writes(b"</stream:stream>");
        self.resumption = None;
        self.loses_connection();
    }

    /// Its connection breaks, and its manager notices.
    pub(super) fn loses_connection(&mut self) {
        self.changes_network();
        self.is_missed();
    }

    /// The same, and its manager notices nothing until [`Client::is_missed`].
    pub(super) fn changes_network(&mut self) {
        self.forsaken = self.connection.take();
        self.news.push_back(News::Disconnected);
    }

    /// The manager of its last connection notices that nobody is there.
    pub(super) fn is_missed(&mut self) {
        self.forsaken = None;
    }

    fn commands(&mut self, command: &Command) {
        self.writes(&command.to_element().to_bytes(ns::CLIENT));
    }

    fn writes(&mut self, bytes: &[u8]) {
        let stream = &mut self.connection.as_mut().expect("it is connected").stream;
        // That the manager has closed the connection is found out by reading.
        let _written = unconstrained(stream.write_all(bytes)).now_or_never().expect("the connection has room");
    }
}

/// What it hears.
impl Client {
    /// The next thing that has happened.
    pub(super) fn news(&mut self) -> Option<News> {
        while self.news.is_empty() {
            let connection = self.connection.as_mut()?;
            match connection.read()? {
                Item::Close => self.loses_connection(),
                item if connection.negotiation.is_some() => self.negotiates(Event::Item(item)),
                Item::Stanza(stanza) => {
                    self.resumption.iter_mut().for_each(|resumption| resumption.handled += 1);
                    self.news.push_back(News::Came(stanza));
                }
                Item::Element(element) => match Notice::read(&element).expect("the manager keeps to XEP-0198") {
                    Some(notice) => self.notices(notice),
                    None => tracing::debug!(account = %self.account, ?element, "the stream ends"),
                },
                item => panic!("{} has read {item:?}", self.account),
            }
        }
        self.news.pop_front()
    }

    fn negotiates(&mut self, event: Event) {
        let negotiation = self.connection().negotiation.as_mut().expect("it is logging in");
        for action in negotiation.handle(event, &mut |bytes| bytes.fill(7)) {
            match action {
                Action::Send(bytes) => self.writes(&bytes),
                Action::StartTls => panic!("the simulation has no TLS"),
                Action::Restart => self.connection().scanner = Scanner::new(Limits::PASSED_ON),
                Action::NotResumed(failed) => {
                    self.resumption = None;
                    self.count_up_to(failed.handled.unwrap_or(self.counted));
                }
                Action::Established { .. } => {
                    self.connection().negotiation = None;
                    self.news.push_back(News::Bound);
                    self.commands(&Command::Enable { resume: true, max: None });
                }
                Action::Resumed { handled, .. } => {
                    self.connection().negotiation = None;
                    self.news.push_back(News::Resumed);
                    self.count_up_to(handled);
                    std::mem::take(&mut self.uncounted).into_iter().for_each(|stanza| self.sends(stanza));
                }
                Action::Fail(failure) => {
                    tracing::debug!(account = %self.account, %failure, "no login");
                    return self.loses_connection();
                }
            }
        }
    }

    fn notices(&mut self, notice: Notice) {
        match notice {
            Notice::Enabled { id: Some(previous), .. } => {
                (self.resumption, self.counted) = (Some(Resumption { previous, handled: 0 }), 0);
                self.news.push_back(News::Begun(self.uncounted.drain(..).collect()));
            }
            Notice::Answer { handled } if self.is_up() => self.count_up_to(handled),
            // It acknowledges when it is told to; and a stream that ends tells its count, also before `<enabled/>`.
            Notice::Request | Notice::Answer { .. } => {}
            notice => panic!("{} was told {notice:?}", self.account),
        }
    }

    fn count_up_to(&mut self, handled: u32) {
        assert!(handled >= self.counted, "the count of {} goes back to {handled}", self.account);
        for _ in std::mem::replace(&mut self.counted, handled)..handled {
            let stanza = self.uncounted.pop_front().expect("no more is counted than was sent");
            self.news.push_back(News::Counted(stanza));
        }
    }

    fn connection(&mut self) -> &mut Connection {
        self.connection.as_mut().expect("it is connected")
    }
}

impl std::fmt::Debug for Client {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (manager, is_up, first) = (self.manager(), self.is_up(), self.uncounted.front());
        write!(formatter, "{} at {manager:?}, up: {is_up}, not counted from {first:?}", self.account)
    }
}
