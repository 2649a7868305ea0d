//! Tests the client's and the server's negotiation against each other.

use super::{Server, bytes_to_string, fake_random, scanner, test_channel_bindings, test_offer};
use crate::Secret;
use crate::negotiation::initiating::{Action, Config, Event, Failure, Initiating, Resumption};
use crate::negotiation::receiving::{self, Offer};
use crate::sasl::client::ClientError;
use crate::sasl::{ChannelBindings, Mechanism};
use crate::scan::Scanner;
use crate::stream_management::Failed;
use crate::{BareJid, StreamError};

pub(super) fn config() -> Config {
    let account = BareJid::parse("juliet@im.example.com").expect("a bare JID");
    Config { resource: Some("balcony".into()), ..Config::new(account, Secret::from("r0m30myr0m30")) }
}

/// A test driver for the initiating entity.
pub(super) struct Client {
    negotiation: Initiating,
    scanner: Scanner,
    pub(super) outcome: Option<Result<String, Failure>>,
    pub(super) wants_tls: bool,
    /// The reason why resumption failed.
    pub(super) resume_failure: Option<Failed>,
}

impl Client {
    pub(super) fn new(config: Config) -> Self {
        Self::resuming(config, None)
    }

    pub(super) fn resuming(config: Config, resumption: Option<Resumption>) -> Self {
        let negotiation = Initiating::new(config).with_resumption(resumption);
        Self { negotiation, scanner: scanner(), outcome: None, wants_tls: false, resume_failure: None }
    }

    /// Feeds the server's XML to the client, and returns the client's output.
    pub(super) fn feed_xml(&mut self, xml: &str) -> String {
        let mut input = xml.as_bytes();
        let mut out = String::new();
        while let Some(item) = self.scanner.next(&mut input).expect("the server writes XML") {
            out += &self.handle_event(Event::Item(item));
        }
        out
    }

    pub(super) fn handle_event(&mut self, event: Event) -> String {
        let mut out = String::new();
        for action in self.negotiation.handle(event, &mut fake_random) {
            match action {
                Action::Send(bytes) => out += &bytes_to_string(&bytes),
                Action::StartTls => {
                    self.scanner = scanner();
                    self.wants_tls = true;
                }
                Action::Restart => self.scanner = scanner(),
                Action::Established { jid, .. } => self.outcome = Some(Ok(jid.to_string())),
                Action::Resumed { handled, .. } => self.outcome = Some(Ok(format!("resumed {handled}"))),
                Action::NotResumed(failed) => self.resume_failure = Some(failed),
                Action::Fail(failure) => self.outcome = Some(Err(failure)),
            }
        }
        out
    }
}

/// A client, a server and the connection between them.
struct ClientServerPair {
    server: Server,
    client: Client,
    /// Each side's channel binding data.
    bindings: (ChannelBindings, ChannelBindings),
    /// A man in the middle who rewrites the server's output.
    tamper: Box<dyn Fn(String) -> String>,
    direct_tls: bool,
    /// Everything that either side sent.
    transcript: String,
}

impl ClientServerPair {
    fn new(offer: Offer, config: Config) -> Self {
        Self {
            server: Server::new(offer),
            client: Client::new(config),
            bindings: (test_channel_bindings(), test_channel_bindings()),
            tamper: Box::new(|text| text),
            direct_tls: false,
            transcript: String::new(),
        }
    }

    /// Runs until one side has an outcome. A dozen rounds are more than any negotiation needs.
    fn run(&mut self) -> Result<String, Failure> {
        let mut client_output =
            if self.direct_tls { self.establish_tls() } else { self.client.handle_event(Event::Connected) };
        for _ in 0..12 {
            let answer = (self.tamper)(self.server.feed_xml(&client_output));
            self.transcript += &client_output;
            self.transcript += &answer;
            // Square brackets mark the test server's requests to its driver, such as to start TLS. Remove them from the
            // client's input.
            let client_input = answer.split(['[', ']']).step_by(2).collect::<String>();
            client_output = self.client.feed_xml(&client_input);
            if std::mem::take(&mut self.client.wants_tls) {
                client_output = self.establish_tls();
            }
            if let Some(outcome) = self.client.outcome.take() {
                return outcome;
            }
        }
        panic!("the negotiation did not finish: {}", self.transcript);
    }

    fn establish_tls(&mut self) -> String {
        self.server.handle_event(receiving::Event::TlsEstablished(self.bindings.0.clone()));
        self.client.handle_event(Event::TlsEstablished(self.bindings.1.clone()))
    }
}

const BOUND_JID: &str = "juliet@im.example.com/balcony";

#[test]
fn negotiation_succeeds_over_starttls_and_direct_tls() {
    for direct_tls in [false, true] {
        let mut pair = ClientServerPair::new(test_offer(), config());
        pair.direct_tls = direct_tls;
        assert_eq!(pair.run(), Ok(BOUND_JID.into()));
        assert_eq!(pair.server.bound_jid.as_deref(), Some(BOUND_JID));
    }
}

#[test]
fn negotiation_succeeds_with_every_sasl_mechanism() {
    for mechanism in Mechanism::ALL {
        for direct_tls in [false, true] {
            let mut pair = ClientServerPair::new(test_offer(), Config { mechanisms: vec![*mechanism], ..config() });
            if !mechanism.is_plus() {
                pair.bindings = Default::default();
            }
            pair.direct_tls = direct_tls;
            assert_eq!(pair.run(), Ok(BOUND_JID.into()), "{mechanism:?}");
            assert!(pair.transcript.contains(&format!(" mechanism='{}'>", mechanism.name())), "{}", pair.transcript);
        }
    }
}

#[test]
fn plaintext_requires_both_sides_to_allow_it() {
    let plaintext = || Offer { starttls: false, require_tls: false, ..test_offer() };
    assert_eq!(
        ClientServerPair::new(plaintext(), Config { require_tls: false, ..config() }).run(),
        Ok(BOUND_JID.into())
    );
    assert_eq!(ClientServerPair::new(plaintext(), config()).run(), Err(Failure::TlsNotOffered));
}

#[test]
fn client_aborts_when_starttls_is_stripped() {
    // T7: a man in the middle strips the STARTTLS feature.
    let mut pair = ClientServerPair::new(test_offer(), config());
    pair.tamper = Box::new(|text| {
        text.replace("<starttls xmlns='urn:ietf:params:xml:ns:xmpp-tls'><required/></starttls>", "").replace(
            "<stream:features>",
            "<stream:features><mechanisms xmlns='urn:ietf:params:xml:ns:xmpp-sasl'>\
                      <mechanism>PLAIN</mechanism></mechanisms>",
        )
    });
    assert_eq!(pair.run(), Err(Failure::TlsNotOffered));
    // Even a client that does not require TLS never sends a password in plaintext.
    let mut pair = ClientServerPair {
        client: Client::new(Config { require_tls: false, mechanisms: Mechanism::ALL.to_vec(), ..config() }),
        ..pair
    };
    pair.server = Server::new(test_offer());
    assert_eq!(pair.run(), Err(Failure::NoMechanism("PLAIN".into())));
}

#[test]
fn sasl_mechanism_and_channel_binding_downgrades_are_detected() {
    // T13: a man in the middle hides the channel-binding mechanisms.
    let mut pair = ClientServerPair::new(test_offer(), config());
    pair.tamper = Box::new(|text| text.replace("-PLUS", "-OTHER"));
    let Err(Failure::Authentication(failure)) = pair.run() else { panic!("it must fail") };
    assert_eq!(failure.condition.name(), "not-authorized");

    // XEP-0474: a man in the middle edits the offered mechanisms to leave only weaker ones.
    let mut pair = ClientServerPair::new(test_offer(), config());
    pair.tamper = Box::new(|text| text.replace("SCRAM-SHA-512-PLUS", "X-OTHER"));
    assert_eq!(pair.run(), Err(Failure::Challenge(ClientError::Downgrade)));

    // A man in the middle relays between two TLS connections.
    let mut pair = ClientServerPair::new(test_offer(), config());
    pair.bindings.1.tls_exporter = Some(vec![8; 32]);
    let Err(Failure::Authentication(failure)) = pair.run() else { panic!("it must fail") };
    assert_eq!(failure.condition.name(), "not-authorized");
}

#[test]
fn a_wrong_password_fails() {
    let pair = ClientServerPair::new(test_offer(), Config { password: Secret::from("wrong"), ..config() }).run();
    assert!(matches!(pair, Err(Failure::Authentication(_))));
    let pair = ClientServerPair::new(test_offer(), Config { password: Secret::from("\t"), ..config() }).run();
    assert_eq!(pair, Err(Failure::Password));
}

#[test]
fn a_domain_that_is_not_served_fails() {
    let account = BareJid::parse("juliet@im.example.net").expect("a bare JID");
    let outcome = ClientServerPair::new(
        Offer { hosts: vec!["im.example.com".into()], ..test_offer() },
        Config { account, ..config() },
    )
    .run();
    assert_eq!(outcome, Err(Failure::Protocol("the stream is from a different domain")));
}

#[test]
fn refused_resource_binding_fails_negotiation() {
    let mut pair = ClientServerPair::new(test_offer(), config());
    pair.server.bind_error = Some(crate::stanza_error::Condition::ResourceConstraint.into());
    assert!(matches!(pair.run(), Err(Failure::Bind(_))));
}

#[test]
fn a_stream_error_reaches_the_client() {
    let mut pair = ClientServerPair::new(test_offer(), config());
    pair.tamper = Box::new(|text| {
        text.replace(
            "<stream:features>",
            "<stream:error><reset xmlns='urn:ietf:params:xml:ns:xmpp-streams'/></stream:error><stream:features>",
        )
    });
    let expected: StreamError = crate::stream_error::StreamCondition::Reset.into();
    assert_eq!(pair.run(), Err(Failure::Stream(expected)));
}
