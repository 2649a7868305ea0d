//! Tests the receiving entity with transcripts based on RFC 6120 §9.1.

use proptest::prelude::*;

use super::{FAKE_RANDOM_TOKEN, Server, test_channel_bindings, test_offer};
use crate::negotiation::receiving::{Event, Offer};
use crate::sasl::{ChannelBindings, encode_base64};
use crate::stanza_error::Condition;
use crate::stream_error::StreamCondition;

const STREAM_HEADER: &str = "<?xml version='1.0'?><stream:stream to='im.example.com' version='1.0' xml:lang='en' \
                    xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams'>";
const STARTTLS: &str = "<starttls xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>";
const SASL_XMLNS: &str = "xmlns='urn:ietf:params:xml:ns:xmpp-sasl'";
const STREAM_ERRORS_NS: &str = "urn:ietf:params:xml:ns:xmpp-streams";

fn response_header(from: &str) -> String {
    format!(
        "<?xml version='1.0'?><stream:stream xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams' \
         from='{from}' id='{FAKE_RANDOM_TOKEN}' version='1.0' xml:lang='en'>"
    )
}

fn stream_error(condition: &str) -> String {
    format!("<stream:error><{condition} xmlns='{STREAM_ERRORS_NS}'/></stream:error></stream:stream>[close]")
}

fn stream_management_failed_xml(attributes: &str, condition: &str) -> String {
    format!(
        "<failed xmlns='urn:xmpp:sm:3'{attributes}><{condition} xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></failed>"
    )
}

fn plain_auth(message: &str) -> String {
    format!("<auth {SASL_XMLNS} mechanism='PLAIN'>{}</auth>", encode_base64(message.as_bytes()))
}

fn sasl_failure(condition: &str) -> String {
    format!("<failure {SASL_XMLNS}><{condition}/></failure>")
}

/// A server whose client has authenticated over direct TLS and restarted the stream.
fn authenticated_server(offer: Offer) -> Server {
    let mut server = Server::with_direct_tls(offer, ChannelBindings::default());
    server.feed_xml(STREAM_HEADER);
    assert_eq!(
        server.feed_xml(&plain_auth("\0juliet\0r0m30myr0m30")),
        format!("<success {SASL_XMLNS}></success>[restart]")
    );
    server.feed_xml(STREAM_HEADER);
    server
}

fn stream_header_with(attributes: &str) -> String {
    format!("<stream:stream {attributes} xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams'>")
}

/// RFC 6120 §4.9.1.1, §4.4: the recipient of a stream error closes the stream without sending an error of its own.
#[test]
fn client_stream_error_is_answered_by_closing() {
    let error = format!("<stream:error><not-well-formed xmlns='{STREAM_ERRORS_NS}'/></stream:error>");
    let mut fresh = Server::new(test_offer());
    fresh.feed_xml(STREAM_HEADER);
    for mut server in [fresh, authenticated_server(test_offer())] {
        assert_eq!(server.feed_xml(&error), "</stream:stream>[close]");
    }
}

#[test]
fn login_matches_rfc_6120_section_9_1() {
    let mut server = Server::new(test_offer());
    assert_eq!(
        server.feed_xml(STREAM_HEADER),
        response_header("im.example.com")
            + "<stream:features><starttls xmlns='urn:ietf:params:xml:ns:xmpp-tls'><required/></starttls>\
               <limits xmlns='urn:xmpp:stream-limits:0'><max-bytes>10000</max-bytes></limits></stream:features>"
    );
    assert_eq!(server.feed_xml(STARTTLS), "<proceed xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>[tls]");
    assert_eq!(server.handle_event(Event::TlsEstablished(test_channel_bindings())), "");
    assert_eq!(
        server.feed_xml(STREAM_HEADER),
        response_header("im.example.com")
            + "<stream:features><mechanisms xmlns='urn:ietf:params:xml:ns:xmpp-sasl'>\
               <mechanism>SCRAM-SHA-512-PLUS</mechanism><mechanism>SCRAM-SHA-256-PLUS</mechanism>\
               <mechanism>SCRAM-SHA-1-PLUS</mechanism><mechanism>SCRAM-SHA-512</mechanism>\
               <mechanism>SCRAM-SHA-256</mechanism><mechanism>SCRAM-SHA-1</mechanism><mechanism>PLAIN</mechanism>\
               </mechanisms><sasl-channel-binding xmlns='urn:xmpp:sasl-cb:0'>\
               <channel-binding type='tls-exporter'/><channel-binding type='tls-server-end-point'/>\
               </sasl-channel-binding>\
               <limits xmlns='urn:xmpp:stream-limits:0'><max-bytes>10000</max-bytes></limits></stream:features>"
    );
    assert_eq!(
        server.feed_xml(&plain_auth("\0juliet\0r0m30myr0m30")),
        "<success xmlns='urn:ietf:params:xml:ns:xmpp-sasl'></success>[restart]"
    );
    assert_eq!(
        server.feed_xml(STREAM_HEADER),
        response_header("im.example.com")
            + "<stream:features><bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'/>\
               <session xmlns='urn:ietf:params:xml:ns:xmpp-session'><optional/></session>\
               <limits xmlns='urn:xmpp:stream-limits:0'><max-bytes>262144</max-bytes>\
               <idle-seconds>600</idle-seconds></limits><sm xmlns='urn:xmpp:sm:3'/><csi xmlns='urn:xmpp:csi:0'/>\
               <ver xmlns='urn:xmpp:features:rosterver'/></stream:features>"
    );
    assert_eq!(
        server.feed_xml(
            "<iq id='yhc13a95' type='set'><bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'>\
             <resource>balcony</resource></bind></iq>"
        ),
        "<iq type='result' id='yhc13a95'><bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'>\
         <jid>juliet@im.example.com/balcony</jid></bind></iq>[established juliet@im.example.com/balcony]"
    );
    assert_eq!(server.feed_xml("<presence/>"), "", "negotiation is finished");
}

#[test]
fn invalid_stream_header_gets_a_response_header_and_stream_error() {
    // RFC 6120 §4.7.2, §4.7.5, §4.9.1.2, §4.9.3.6
    for (attributes, condition) in [
        ("version='1.0'", "host-unknown"),
        ("to='other.example' version='1.0'", "host-unknown"),
        ("to='juliet@im.example.com' version='1.0'", "host-unknown"),
        ("to='im.example.com'", "unsupported-version"),
        ("to='im.example.com' version='0.9'", "unsupported-version"),
        ("to='im.example.com' version='x'", "unsupported-version"),
    ] {
        let mut server = Server::new(test_offer());
        assert_eq!(
            server.feed_xml(&stream_header_with(attributes)),
            response_header("im.example.com") + &stream_error(condition),
            "{attributes}"
        );
        assert_eq!(server.feed_xml(STARTTLS), "");
    }
    let between_servers =
        stream_header_with("to='im.example.com' version='1.0'").replace("jabber:client", "jabber:server");
    assert_eq!(
        Server::new(test_offer()).feed_xml(&between_servers),
        response_header("im.example.com") + &stream_error("invalid-namespace")
    );
}

#[test]
fn higher_version_and_unnormalized_domain_are_accepted() {
    for attributes in ["to='IM.Example.com.' version='1.0'", "to='im.example.com' version='2.7'"] {
        assert!(
            Server::new(test_offer()).feed_xml(&stream_header_with(attributes)).contains("<starttls"),
            "{attributes}"
        );
    }
}

#[test]
fn response_header_is_addressed_to_the_clients_from() {
    let answer = Server::new(test_offer())
        .feed_xml(&stream_header_with("from='juliet@im.example.com' to='im.example.com' version='1.0'"));
    assert!(answer.contains(" from='im.example.com' to='juliet@im.example.com' "), "{answer}");
}

#[test]
fn non_xmpp_input_gets_a_response_header_and_stream_error() {
    let answer = Server::new(test_offer()).feed_xml("GET / HTTP/1.1\r\n");
    assert!(answer.starts_with(&response_header("im.example.com")), "{answer}");
    assert!(answer.contains("<stream:error>") && answer.ends_with("</stream:stream>[close]"), "{answer}");
}

#[test]
fn a_restarted_stream_must_address_the_same_domain() {
    // T22: the client switches to another virtual host after STARTTLS, or after SASL.
    let mut server = Server::new(test_offer());
    server.feed_xml(STREAM_HEADER);
    server.feed_xml(STARTTLS);
    server.handle_event(Event::TlsEstablished(test_channel_bindings()));
    let answer = server.feed_xml(&stream_header_with("to='example.org' version='1.0'"));
    assert!(answer.contains("<policy-violation "), "{answer}");

    let mut server = Server::with_direct_tls(test_offer(), ChannelBindings::default());
    server.feed_xml(STREAM_HEADER);
    server.feed_xml(&plain_auth("\0juliet\0r0m30myr0m30"));
    let answer = server.feed_xml(&stream_header_with("to='example.org' version='1.0'"));
    assert!(answer.contains("<policy-violation "), "{answer}");
}

#[test]
fn from_of_a_header_is_only_a_hint() {
    for from in ["juliet@im.example.com", "romeo@im.example.com", "localhost", "@"] {
        let header = stream_header_with(&format!("from='{from}' to='im.example.com' version='1.0'"));
        let mut server = Server::with_direct_tls(test_offer(), ChannelBindings::default());
        server.feed_xml(&header);
        server.feed_xml(&plain_auth("\0juliet\0r0m30myr0m30"));
        server.feed_xml(&header);
        server.feed_xml("<iq type='set' id='1'><bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'/></iq>");
        assert_eq!(server.bound_jid.as_deref(), Some("juliet@im.example.com/made-here"), "{from}");
    }
}

#[test]
fn failures_that_test_no_password_have_their_own_limit() {
    let unknown = format!("<auth {SASL_XMLNS} mechanism='X-OTHER'/>");
    let wrong = plain_auth("\0juliet\0wrong");
    for (last, condition) in [(&unknown, "invalid-mechanism"), (&wrong, "not-authorized")] {
        let mut server = Server::with_direct_tls(test_offer(), ChannelBindings::default());
        server.feed_xml(STREAM_HEADER);
        let answers = server.feed_xml(&(unknown.repeat(15) + &wrong.repeat(2)));
        assert!(!answers.contains("[close]"), "{answers}");
        let answer = server.feed_xml(last);
        assert!(answer.starts_with(&sasl_failure(condition)) && answer.contains("<policy-violation "), "{answer}");
    }
}

#[test]
fn ping_and_obsolete_login_are_refused_without_ending_the_stream() {
    let mut server = Server::with_direct_tls(test_offer(), ChannelBindings::default());
    server.feed_xml(STREAM_HEADER);
    for payload in
        ["<ping xmlns='urn:xmpp:ping'/>", "<query xmlns='jabber:iq:auth'><password>secret</password></query>"]
    {
        let answer = server.feed_xml(&format!("<iq type='get' id='1'>{payload}</iq>"));
        assert!(answer.contains("<service-unavailable ") && !answer.contains("secret"), "{answer}");
    }
    assert!(server.feed_xml(&plain_auth("\0juliet\0r0m30myr0m30")).ends_with("[restart]"));
}

#[test]
fn plaintext_authentication_is_refused_when_tls_is_required() {
    // T7: no mechanism is offered or accepted before TLS.
    let mut server = Server::new(test_offer());
    assert!(!server.feed_xml(STREAM_HEADER).contains("mechanism"));
    assert_eq!(server.feed_xml(&plain_auth("\0juliet\0r0m30myr0m30")), sasl_failure("encryption-required"));
    let scram = format!("<auth {SASL_XMLNS} mechanism='SCRAM-SHA-1'>biwsbj1qdWxpZXQscj1hYmM=</auth>");
    assert_eq!(server.feed_xml(&scram), sasl_failure("encryption-required"));
}

#[test]
fn plaintext_stream_offers_scram_but_not_plain_when_tls_is_optional() {
    let mut server = Server::new(Offer { require_tls: false, ..test_offer() });
    let features = server.feed_xml(STREAM_HEADER);
    assert!(features.contains("<starttls xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>"), "{features}");
    assert!(features.contains("<mechanism>SCRAM-SHA-1</mechanism>"), "{features}");
    assert!(!features.contains("PLAIN") && !features.contains("PLUS") && !features.contains("sasl-cb"), "{features}");
    assert_eq!(server.feed_xml(&plain_auth("\0juliet\0r0m30myr0m30")), sasl_failure("encryption-required"));
}

#[test]
fn scram_plus_is_not_offered_without_channel_bindings() {
    let features = Server::with_direct_tls(test_offer(), ChannelBindings::default()).feed_xml(STREAM_HEADER);
    assert!(features.contains("PLAIN") && !features.contains("PLUS") && !features.contains("sasl-cb"), "{features}");
}

#[test]
fn stream_is_refused_when_tls_is_required_but_starttls_is_off() {
    let answer = Server::new(Offer { starttls: false, ..test_offer() }).feed_xml(STREAM_HEADER);
    assert!(answer.contains("<policy-violation "), "{answer}");
}

#[test]
fn starttls_where_it_is_not_offered_fails() {
    // RFC 6120 §5.4.2.2
    let refused = "<failure xmlns='urn:ietf:params:xml:ns:xmpp-tls'/></stream:stream>[close]";
    let mut server = Server::with_direct_tls(test_offer(), test_channel_bindings());
    server.feed_xml(STREAM_HEADER);
    assert_eq!(server.feed_xml(STARTTLS), refused);

    let mut server = Server::new(Offer { starttls: false, require_tls: false, ..test_offer() });
    server.feed_xml(STREAM_HEADER);
    assert_eq!(server.feed_xml(STARTTLS), refused);
}

#[test]
fn no_stream_error_is_sent_between_proceed_and_tls_handshake() {
    let mut server = Server::new(test_offer());
    server.feed_xml(STREAM_HEADER);
    server.feed_xml(STARTTLS);
    assert_eq!(server.handle_event(Event::Failed(StreamCondition::PolicyViolation.into())), "");
}

#[test]
fn unexpected_element_before_authentication_closes_the_stream() {
    // Elements out of order end the stream (RFC 6120 §4.9.3.12). So does a request for compression, which is never
    // offered (threat T4).
    for xml in [
        "<message to='romeo@example.net'><body>hi</body></message>",
        "<presence/>",
        "<iq type='get' id='1'><query xmlns='jabber:iq:roster'/></iq>",
        "<iq type='set' id='1'><bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'/></iq>",
        "<iq type='get' id='1' to='@'><ping xmlns='urn:xmpp:ping'/></iq>",
        "<response xmlns='urn:ietf:params:xml:ns:xmpp-sasl'/>",
        "<abort xmlns='urn:ietf:params:xml:ns:xmpp-sasl'/>",
        "<compress xmlns='http://jabber.org/protocol/compress'><method>zlib</method></compress>",
    ] {
        let mut server = Server::with_direct_tls(test_offer(), ChannelBindings::default());
        server.feed_xml(STREAM_HEADER);
        assert_eq!(server.feed_xml(xml), stream_error("not-authorized"), "{xml}");
        assert_eq!(server.feed_xml("<presence/>"), "");
    }
}

/// XEP-0198 §3: a premature request gets `<failed/>`, and the stream stays open.
#[test]
fn stream_management_is_refused_before_authentication() {
    let mut server = Server::with_direct_tls(test_offer(), ChannelBindings::default());
    server.feed_xml(STREAM_HEADER);
    for xml in ["<enable xmlns='urn:xmpp:sm:3'/>", "<resume xmlns='urn:xmpp:sm:3' previd='known' h='0'/>"] {
        assert_eq!(server.feed_xml(xml), stream_management_failed_xml("", "unexpected-request"), "{xml}");
    }
    assert_eq!(
        server.feed_xml(&plain_auth("\0juliet\0r0m30myr0m30")),
        format!("<success {SASL_XMLNS}></success>[restart]")
    );
}

#[test]
fn only_a_bind_request_is_accepted_before_binding() {
    for xml in [
        "<message to='romeo@example.net'><body>hi</body></message>",
        "<presence/>",
        "<iq type='get' id='1'><query xmlns='jabber:iq:roster'/></iq>",
        "<iq type='get' id='1'><bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'/></iq>",
        "<iq type='set' id='1'><session xmlns='urn:ietf:params:xml:ns:xmpp-session'/></iq>",
        "<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='PLAIN'/>",
    ] {
        assert_eq!(authenticated_server(test_offer()).feed_xml(xml), stream_error("not-authorized"), "{xml}");
    }
}

/// XEP-0198 §5: `<resume/>` takes the place of binding, and a client whose resumption fails may still bind.
#[test]
fn resume_replaces_binding_and_failed_resume_still_allows_binding() {
    let resume =
        |previous: &str, handled: u32| format!("<resume xmlns='urn:xmpp:sm:3' previd='{previous}' h='{handled}'/>");
    assert_eq!(
        authenticated_server(test_offer()).feed_xml(&resume("known", 3)),
        "<resumed xmlns='urn:xmpp:sm:3' previd='known' h='7'/>[established juliet@im.example.com/balcony]"
    );
    let mut server = authenticated_server(test_offer());
    assert_eq!(
        server.feed_xml("<enable xmlns='urn:xmpp:sm:3'/>"),
        stream_management_failed_xml("", "unexpected-request")
    );
    assert_eq!(server.feed_xml(&resume("never heard of", 0)), stream_management_failed_xml("", "item-not-found"));
    assert_eq!(server.feed_xml(&resume("over", 0)), stream_management_failed_xml(" h='5'", "item-not-found"));
    for incomplete in ["previd='known'", "h='0'"] {
        let resume = format!("<resume xmlns='urn:xmpp:sm:3' {incomplete}/>");
        assert_eq!(server.feed_xml(&resume), stream_management_failed_xml("", "bad-request"));
    }
    assert!(
        server
            .feed_xml("<iq type='set' id='1'><bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'/></iq>")
            .contains("[established")
    );
    let ended = authenticated_server(test_offer()).feed_xml(&resume("known", 4));
    assert!(ended.contains("<handled-count-too-high xmlns='urn:xmpp:sm:3' h='4' send-count='3'/>"), "{ended}");
}

#[test]
fn server_closes_the_stream_after_the_clients_end_tag() {
    let mut server = Server::new(test_offer());
    server.feed_xml(STREAM_HEADER);
    assert_eq!(server.feed_xml("</stream:stream>"), "</stream:stream>[close]");
    assert_eq!(authenticated_server(test_offer()).feed_xml("</stream:stream>"), "</stream:stream>[close]");
}

#[test]
fn failed_authentications_are_answered_and_counted() {
    // RFC 6120 §6.4.5: the third failure closes the stream.
    let mut server = Server::with_direct_tls(test_offer(), ChannelBindings::default());
    server.feed_xml(STREAM_HEADER);
    assert_eq!(server.feed_xml(&plain_auth("\0juliet\0wrong")), sasl_failure("not-authorized"));
    assert_eq!(server.feed_xml(&plain_auth("\0nobody\0wrong")), sasl_failure("not-authorized"));
    let last = server.feed_xml(&plain_auth("\0juliet\0wrong"));
    assert!(last.starts_with(&sasl_failure("not-authorized")) && last.contains("<policy-violation "), "{last}");
    assert_eq!(server.feed_xml(&plain_auth("\0juliet\0r0m30myr0m30")), "");
}

#[test]
fn client_may_retry_after_failed_authentication() {
    let mut server = Server::with_direct_tls(test_offer(), ChannelBindings::default());
    server.feed_xml(STREAM_HEADER);
    server.feed_xml(&plain_auth("\0juliet\0wrong"));
    assert!(server.feed_xml(&plain_auth("\0juliet\0r0m30myr0m30")).ends_with("[restart]"));
}

#[test]
fn sasl_failure_conditions_match_rfc_6120_section_6_5() {
    for (xml, condition) in [
        (format!("<auth {SASL_XMLNS} mechanism='X-OTHER'>=</auth>"), "invalid-mechanism"),
        (format!("<auth {SASL_XMLNS}>=</auth>"), "invalid-mechanism"),
        (format!("<auth {SASL_XMLNS} mechanism='SCRAM-SHA-1-PLUS'>=</auth>"), "invalid-mechanism"),
        (format!("<auth {SASL_XMLNS} mechanism='PLAIN'>A B</auth>"), "incorrect-encoding"),
        (plain_auth("romeo\0juliet\0r0m30myr0m30"), "invalid-authzid"),
    ] {
        let mut server = Server::with_direct_tls(test_offer(), ChannelBindings::default());
        server.feed_xml(STREAM_HEADER);
        assert_eq!(server.feed_xml(&xml), sasl_failure(condition), "{xml}");
    }
    let mut server = Server::with_direct_tls(test_offer(), ChannelBindings::default());
    server.feed_xml(STREAM_HEADER);
    assert!(
        server.feed_xml(&format!("<auth {SASL_XMLNS} mechanism='PLAIN'>=</auth>")).contains("<malformed-request/>")
    );
}

#[test]
fn sasl_exchange_may_omit_initial_response_and_may_be_aborted() {
    // RFC 6120 §6.4.2, §6.4.4
    let mut server = Server::with_direct_tls(test_offer(), ChannelBindings::default());
    server.feed_xml(STREAM_HEADER);
    assert_eq!(
        server.feed_xml(&format!("<auth {SASL_XMLNS} mechanism='PLAIN'/>")),
        format!("<challenge {SASL_XMLNS}></challenge>")
    );
    assert_eq!(server.feed_xml(&format!("<abort {SASL_XMLNS}/>")), sasl_failure("aborted"));
    server.feed_xml(&format!("<auth {SASL_XMLNS} mechanism='PLAIN'/>"));
    let message = encode_base64(b"\0juliet\0r0m30myr0m30");
    assert!(server.feed_xml(&format!("<response {SASL_XMLNS}>{message}</response>")).ends_with("[restart]"));
}

#[test]
fn server_generates_a_resource_if_none_is_requested() {
    for bind in [
        "<bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'/>",
        "<bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'><resource/></bind>",
    ] {
        let mut server = authenticated_server(test_offer());
        server.feed_xml(&format!("<iq type='set' id='1'>{bind}</iq>"));
        assert_eq!(server.bound_jid.as_deref(), Some("juliet@im.example.com/made-here"));
    }
}

#[test]
fn bind_normalizes_the_resource_and_allows_retry_after_an_invalid_one() {
    let bind = |resource: &str| {
        format!(
            "<iq type='set' id='1'><bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'><resource>{resource}</resource></bind></iq>"
        )
    };
    let mut server = authenticated_server(test_offer());
    let answer = server.feed_xml(&bind("tab&#9;bed"));
    assert!(answer.starts_with("<iq type='error' id='1'>"), "{answer}");
    assert!(answer.contains("<error type='modify'><bad-request "), "{answer}");

    server.bind_error = Some(Condition::ResourceConstraint.into());
    assert!(server.feed_xml(&bind("balcony")).contains("<error type='wait'><resource-constraint "));

    server.feed_xml(&bind("the\u{A0}balcony"));
    assert_eq!(server.bound_jid.as_deref(), Some("juliet@im.example.com/the balcony"));
}

#[test]
fn registration_is_served_where_it_is_offered() {
    let registering = || Offer { registration: true, ..test_offer() };
    let query = "<iq type='get' id='r1'><query xmlns='jabber:iq:register'/></iq>";

    let mut server = Server::with_direct_tls(registering(), ChannelBindings::default());
    assert!(server.feed_xml(STREAM_HEADER).contains("<register xmlns='http://jabber.org/features/iq-register'/>"));
    assert_eq!(server.feed_xml(query), "[register]<iq type='result' id='r1'/>");
    assert!(server.feed_xml(&plain_auth("\0juliet\0r0m30myr0m30")).ends_with("[restart]"));

    let mut server = Server::new(registering());
    assert!(!server.feed_xml(STREAM_HEADER).contains("iq-register"));
    assert!(server.feed_xml(query).starts_with("<iq type='error' id='r1'>"));

    let mut server = Server::with_direct_tls(registering(), ChannelBindings::default());
    server.feed_xml(STREAM_HEADER);
    let query_to_other_domain = "<iq type='get' id='r1' to='example.org'><query xmlns='jabber:iq:register'/></iq>";
    assert!(server.feed_xml(query_to_other_domain).starts_with("<iq from='example.org' type='error' id='r1'>"));
}

#[test]
fn caller_can_end_the_stream_with_an_error_in_any_phase() {
    let shutdown = || Event::Failed(StreamCondition::SystemShutdown.into());
    assert_eq!(
        Server::new(test_offer()).handle_event(shutdown()),
        response_header("im.example.com") + &stream_error("system-shutdown")
    );
    assert_eq!(authenticated_server(test_offer()).handle_event(shutdown()), stream_error("system-shutdown"));
}

proptest! {
    #[test]
    fn arbitrary_element_order_never_panics_or_bypasses_authentication(
        client_fragments in prop::collection::vec(prop::sample::select(negotiation_fragments()), 0..12),
        is_tls in any::<bool>(),
    ) {
        let offer = Offer { registration: true, require_tls: is_tls, ..test_offer() };
        let mut server = if is_tls { Server::with_direct_tls(offer, test_channel_bindings()) } else { Server::new(offer) };
        let sent: String = client_fragments.iter().map(|xml| server.feed_xml(xml)).collect();
        prop_assert_eq!(&server.bound_jid, &None);
        prop_assert!(sent.matches("[close]").count() <= 1, "{}", sent);
    }
}

/// Fragments of a negotiation. None contains a correct password.
fn negotiation_fragments() -> Vec<String> {
    let bind = "<iq type='set' id='1'><bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'/></iq>";
    let register = "<iq type='get' id='1'><query xmlns='jabber:iq:register'/></iq>";
    let scram = encode_base64(b"n,,n=juliet,r=abc");
    [
        STREAM_HEADER,
        STREAM_HEADER,
        STARTTLS,
        bind,
        register,
        "</stream:stream>",
        "<presence/>",
        " ",
        "<!-- -->",
        "<a",
        "/>",
    ]
    .into_iter()
    .map(str::to_owned)
    .chain([
        plain_auth("\0juliet\0wrong"),
        format!("<auth {SASL_XMLNS} mechanism='SCRAM-SHA-1'>{scram}</auth>"),
        format!("<auth {SASL_XMLNS} mechanism='SCRAM-SHA-1'/>"),
        format!("<response {SASL_XMLNS}>{scram}</response>"),
        format!("<response {SASL_XMLNS}>Yz1iaXdzLHI9YWJjLHA9QUFBQQ==</response>"),
        format!("<abort {SASL_XMLNS}/>"),
    ])
    .collect()
}
