//! Tests the initiating entity against misbehaving servers.

use super::pair::{Client, config};
use super::test_channel_bindings;
use crate::negotiation::initiating::{Config, Event, Failure, Resumption};
use crate::sasl::Mechanism;
use crate::sasl::client::ClientError;
use crate::stanza_error::Condition;
use crate::stream_management::Failed;

const STREAM_HEADER: &str = "<stream:stream from='im.example.com' id='1' version='1.0' xmlns='jabber:client' \
                    xmlns:stream='http://etherx.jabber.org/streams'>";

/// Feeds these server messages in order to a client over TLS, and returns its outcome.
fn client_outcome_after(server_messages: &[&str]) -> Option<Result<String, Failure>> {
    let mut client = Client::new(config());
    client.handle_event(Event::TlsEstablished(test_channel_bindings()));
    for xml in server_messages {
        client.feed_xml(xml);
    }
    client.outcome
}

fn features_xml(mechanisms: &[&str]) -> String {
    let list: String = mechanisms.iter().map(|name| format!("<mechanism>{name}</mechanism>")).collect();
    format!(
        "<stream:features><mechanisms xmlns='urn:ietf:params:xml:ns:xmpp-sasl'>{list}</mechanisms></stream:features>"
    )
}

#[test]
fn stream_header_includes_from_only_after_tls() {
    // RFC 6120 §4.7.1
    assert!(!Client::new(config()).handle_event(Event::Connected).contains(" from="));
    let secured = Client::new(config()).handle_event(Event::TlsEstablished(test_channel_bindings()));
    assert!(secured.contains(" from='juliet@im.example.com' to='im.example.com' version='1.0'"), "{secured}");
}

#[test]
fn client_aborts_on_starttls_failure() {
    let mut client = Client::new(config());
    client.handle_event(Event::Connected);
    let starttls = "<stream:features><starttls xmlns='urn:ietf:params:xml:ns:xmpp-tls'/></stream:features>";
    assert_eq!(
        client.feed_xml(&format!("{STREAM_HEADER}{starttls}")),
        "<starttls xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>"
    );
    client.feed_xml("<failure xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>");
    assert_eq!(client.outcome, Some(Err(Failure::TlsRefused)));
    assert!(!client.wants_tls);
}

#[test]
fn tls_is_used_wherever_it_is_offered() {
    let mut client = Client::new(Config { require_tls: false, ..config() });
    client.handle_event(Event::Connected);
    let both = features_xml(&["SCRAM-SHA-1"])
        .replace("</stream:features>", "<starttls xmlns='urn:ietf:params:xml:ns:xmpp-tls'/></stream:features>");
    assert_eq!(
        client.feed_xml(&format!("{STREAM_HEADER}{both}")),
        "<starttls xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>"
    );
}

#[test]
fn client_aborts_on_server_protocol_violation() {
    let is_protocol_failure =
        |outcome: Option<Result<String, Failure>>| matches!(outcome, Some(Err(Failure::Protocol(_))));
    assert!(is_protocol_failure(client_outcome_after(&[&STREAM_HEADER.replace(" version='1.0'", "")])));
    assert!(is_protocol_failure(client_outcome_after(&[&STREAM_HEADER.replace("im.example.com", "evil.example")])));
    assert!(is_protocol_failure(client_outcome_after(&[
        STREAM_HEADER,
        "<proceed xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>"
    ])));
    assert!(is_protocol_failure(client_outcome_after(&[
        STREAM_HEADER,
        "<success xmlns='urn:ietf:params:xml:ns:xmpp-sasl'/>"
    ])));
    assert!(is_protocol_failure(client_outcome_after(&[STREAM_HEADER, "<message><body>hi</body></message>"])));
    assert_eq!(client_outcome_after(&[STREAM_HEADER, "</stream:stream>"]), Some(Err(Failure::Closed)));
}

#[test]
fn client_aborts_if_no_offered_mechanism_is_usable() {
    let no_mechanism = |names: &str| Some(Err(Failure::NoMechanism(names.into())));
    assert_eq!(
        client_outcome_after(&[STREAM_HEADER, &features_xml(&["X-OTHER", "EXTERNAL"])]),
        no_mechanism("X-OTHER EXTERNAL")
    );
    assert_eq!(client_outcome_after(&[STREAM_HEADER, "<stream:features/>"]), no_mechanism(""));
}

#[test]
fn client_rejects_scram_success_without_server_signature() {
    let scram = features_xml(&["SCRAM-SHA-256"]);
    let success = "<success xmlns='urn:ietf:params:xml:ns:xmpp-sasl'>=</success>";
    assert_eq!(client_outcome_after(&[STREAM_HEADER, &scram, success]), Some(Err(Failure::ServerNotAuthentic)));
    let garbled = "<challenge xmlns='urn:ietf:params:xml:ns:xmpp-sasl'>A B</challenge>";
    let expected = Failure::Challenge(ClientError::Malformed("it is not base64"));
    assert_eq!(client_outcome_after(&[STREAM_HEADER, &scram, garbled]), Some(Err(expected)));
}

/// Returns an authenticated client that has a stream to resume, and its reply to these features.
fn resuming_client(features: &str) -> (Client, String) {
    let config = Config { mechanisms: vec![Mechanism::Plain], ..config() };
    let resumption = Resumption { previous: "some-long-id".into(), handled: 7 };
    let mut client = Client::resuming(config, Some(resumption));
    client.handle_event(Event::TlsEstablished(test_channel_bindings()));
    client.feed_xml(&format!("{STREAM_HEADER}{}", self::features_xml(&["PLAIN"])));
    client.feed_xml("<success xmlns='urn:ietf:params:xml:ns:xmpp-sasl'/>");
    let sent = client.feed_xml(&format!("{STREAM_HEADER}<stream:features>{features}</stream:features>"));
    (client, sent)
}

const BIND_FEATURE: &str = "<bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'/>";
const BIND_AND_SM_FEATURES: &str = "<bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'/><sm xmlns='urn:xmpp:sm:3'/>";

/// XEP-0198 §5: resumption replaces resource binding.
#[test]
fn stream_resumption_replaces_resource_binding() {
    let (mut client, sent) = resuming_client(BIND_AND_SM_FEATURES);
    assert_eq!(sent, "<resume xmlns='urn:xmpp:sm:3' h='7' previd='some-long-id'/>");
    assert_eq!(client.feed_xml("<resumed xmlns='urn:xmpp:sm:3' h='3' previd='some-long-id'/>"), "");
    assert_eq!(client.outcome, Some(Ok("resumed 3".into())));
}

#[test]
fn failed_resumption_falls_back_to_binding_on_the_same_stream() {
    let (mut client, _) = resuming_client(BIND_AND_SM_FEATURES);
    let refusal =
        "<failed xmlns='urn:xmpp:sm:3' h='5'><item-not-found xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></failed>";
    assert!(client.feed_xml(refusal).contains("<resource>balcony</resource>"));
    assert_eq!(client.resume_failure, Some(Failed { condition: Some(Condition::ItemNotFound), handled: Some(5) }));
    assert_eq!(client.outcome, None);
}

#[test]
fn client_binds_immediately_if_stream_management_is_not_offered() {
    let (client, sent) = resuming_client(BIND_FEATURE);
    assert!(sent.contains("<resource>balcony</resource>"), "{sent}");
    assert_eq!(client.resume_failure, Some(Failed { condition: None, handled: None }));
}

#[test]
fn client_aborts_on_invalid_response_to_resume() {
    for answer in ["<resumed xmlns='urn:xmpp:sm:3'/>", "<enabled xmlns='urn:xmpp:sm:3'/>", "<message/>"] {
        let (mut client, _) = resuming_client(BIND_AND_SM_FEATURES);
        client.feed_xml(answer);
        assert!(matches!(client.outcome, Some(Err(Failure::Protocol(_)))), "{answer}");
    }
}
