//! Tests both sides of stream negotiation. Transcripts drive [`Server`], and [`pair`] runs a client against a server.
//!
//! Both use the real scanner and act as the driver, on bytes in memory.

mod initiating;
mod pair;
mod receiving;

use std::sync::Arc;

use bytes::Bytes;

use super::receiving::{Action, Event, Offer, Receiving, Resumed};
use crate::sasl::ChannelBindings;
use crate::sasl::tests::stub_answer;
use crate::scan::{Limits, Scanner};
use crate::stanza_error::Condition;
use crate::stream_management::{HandledCountTooHigh, Refusal};
use crate::{Envelope, IqType, StanzaError};

/// The token that is generated from the bytes of [`fake_random`].
const FAKE_RANDOM_TOKEN: &str = "QUFBQUFBQUFBQUFBQUFBQUFB";

/// A deterministic source of randomness for tests.
fn fake_random(bytes: &mut [u8]) {
    bytes.fill(b'A');
}

fn test_channel_bindings() -> ChannelBindings {
    ChannelBindings { tls_exporter: Some(vec![7; 32]), tls_server_end_point: Some(vec![9; 32]) }
}

fn test_offer() -> Offer {
    Offer {
        hosts: vec!["im.example.com".into(), "example.org".into()],
        starttls: true,
        require_tls: true,
        registration: false,
        stanza_bytes: (10_000, 262_144),
        idle_seconds: Some(600),
        attempts_max: 3,
        features: Bytes::from_static(b"<ver xmlns='urn:xmpp:features:rosterver'/>"),
    }
}

/// A test driver for the receiving entity. Its output is the XML that it sends, with its requests to the driver in
/// square brackets.
struct Server {
    negotiation: Receiving,
    scanner: Scanner,
    /// If set, the error that answers the next bind request.
    bind_error: Option<StanzaError>,
    bound_jid: Option<String>,
}

impl Server {
    fn new(offer: Offer) -> Self {
        let negotiation = Receiving::new(Arc::new(offer));
        Self { negotiation, scanner: scanner(), bind_error: None, bound_jid: None }
    }

    /// Creates a server whose connection uses direct TLS.
    fn with_direct_tls(offer: Offer, bindings: ChannelBindings) -> Self {
        let mut server = Self::new(offer);
        assert_eq!(server.handle_event(Event::TlsEstablished(bindings)), "");
        server
    }

    /// Feeds the client's XML to the server, and returns the server's output.
    fn feed_xml(&mut self, xml: &str) -> String {
        let mut input = xml.as_bytes();
        let mut out = String::new();
        loop {
            let event = match self.scanner.next(&mut input) {
                Ok(Some(item)) => Event::Item(item),
                Ok(None) => return out,
                Err(error) => return out + &self.handle_event(Event::Failed(error.into())),
            };
            out += &self.handle_event(event);
        }
    }

    #[expect(deprecated, reason = "these tests cover the released adapter together with `step`")]
    fn handle_event(&mut self, event: Event) -> String {
        let actions = self.negotiation.handle(event, &mut fake_random);
        actions.into_iter().map(|action| self.perform_action(action)).collect()
    }

    fn perform_action(&mut self, action: Action) -> String {
        match action {
            Action::Send(bytes) => bytes_to_string(&bytes),
            Action::StartTls => {
                self.scanner = scanner();
                "[tls]".into()
            }
            Action::Restart => {
                self.scanner = scanner();
                "[restart]".into()
            }
            Action::Ask(question) => self.handle_event(Event::Answered(stub_answer(&question))),
            Action::Bind { account, resource } => {
                let outcome = match self.bind_error.take() {
                    Some(error) => Err(error),
                    None => Ok(account.with_resource(resource.as_deref().unwrap_or("made-here")).expect("prepared")),
                };
                self.handle_event(Event::Bound(outcome))
            }
            Action::Resume { account, previous, handled } => {
                let jid = account.with_resource("balcony").expect("prepared");
                let outcome = match previous.as_str() {
                    "known" if handled <= 3 => Ok(Resumed { jid, handled: 7 }),
                    "known" => Err(Refusal::TooMany(HandledCountTooHigh { handled, sent: 3 })),
                    "over" => Err(Refusal::Failed { condition: Condition::ItemNotFound, handled: Some(5) }),
                    _ => Err(Refusal::Failed { condition: Condition::ItemNotFound, handled: None }),
                };
                self.handle_event(Event::Resumed(outcome))
            }
            Action::Register(stanza) => {
                let id = stanza.id.unwrap_or_default();
                "[register]".to_owned() + &self.handle_event(Event::Registered(Envelope::iq(IqType::Result, &id, None)))
            }
            Action::Established(jid) => {
                self.bound_jid = Some(jid.to_string());
                format!("[established {jid}]")
            }
            Action::Fail(error) => {
                let mut out = Vec::new();
                error.write(&mut out);
                bytes_to_string(&out) + "</stream:stream>[close]"
            }
            Action::Close => "</stream:stream>[close]".into(),
        }
    }
}

fn scanner() -> Scanner {
    Scanner::new(Limits::BEFORE_AUTHENTICATION)
}

fn bytes_to_string(bytes: &[u8]) -> String {
    String::from_utf8(bytes.to_vec()).expect("UTF-8")
}
