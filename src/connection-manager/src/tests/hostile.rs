//! Tests of hostile input. Each threat gets the RFC's error exactly once, and other clients are unaffected.

use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use vesta_wire::attach::InboundEvent;

use super::client::{STARTTLS, stream_header_xml};
use super::{Client, Fixture, HOSTS, run};
use crate::metrics::LimitLabel;

/// Input that RFC 6120 §11.1 or XML itself forbids. `@` stands for a valid stream header.
const FORBIDDEN_XML: [(&[u8], &str); 34] = [
    (b"<!DOCTYPE stream [<!ENTITY lol 'lol'>]><stream:stream>", "restricted-xml"),
    (b"<?xml version='1.0'?><!DOCTYPE s SYSTEM 'file:///etc/passwd'>", "restricted-xml"),
    (b"@<!DOCTYPE a>", "restricted-xml"),
    (b"@<!-- a comment -->", "restricted-xml"),
    (b"@<?xml-stylesheet href='a'?>", "restricted-xml"),
    (b"@<?xml version='1.0'?>", "restricted-xml"),
    (b"@<message>&lol;</message>", "restricted-xml"),
    (b"@<message b='&lol;'/>", "restricted-xml"),
    (b"@<message><!-- a comment --></message>", "restricted-xml"),
    (b"@<message><?php exit ?></message>", "restricted-xml"),
    (b"@<message><!ENTITY b 'c'></message>", "restricted-xml"),
    (b"@<message></b>", "not-well-formed"),
    (b"@</a>", "not-well-formed"),
    (b"@<message b=c/>", "not-well-formed"),
    (b"@<message b/>", "not-well-formed"),
    (b"@<message b='1'c='2'/>", "not-well-formed"),
    (b"@<message b='1' b='2'/>", "not-well-formed"),
    (b"@<message b='<'/>", "not-well-formed"),
    (b"@<message>&</message>", "not-well-formed"),
    (b"@<message>&#0;</message>", "not-well-formed"),
    (b"@<message>&#xFFFE;</message>", "not-well-formed"),
    (b"@<message>&#xD800;</message>", "not-well-formed"),
    (b"@<message>]]></message>", "not-well-formed"),
    (b"@<message>\x01</message>", "not-well-formed"),
    (b"@<message>\x00</message>", "not-well-formed"),
    (b"@<message><1a/></message>", "not-well-formed"),
    (b"@<message><a:b:c/></message>", "not-well-formed"),
    (b"@<message><nobody:a/></message>", "not-well-formed"),
    (b"@<message>< a/></message>", "not-well-formed"),
    (b"@<message xmlns:b=''/>", "not-well-formed"),
    (b"@<message xmlns:xml='urn:x'/>", "not-well-formed"),
    (b"@words between stanzas", "not-well-formed"),
    (b"@<message>\xff\xfe</message>", "unsupported-encoding"),
    (b"<?xml version='1.0' encoding='UTF-16'?>", "unsupported-encoding"),
];

fn expand_header(input: &[u8]) -> Vec<u8> {
    match input.split_first() {
        Some((b'@', rest)) => [stream_header_xml(HOSTS[0]).as_bytes(), rest].concat(),
        _ => input.to_vec(),
    }
}

/// Whether the stream ended with exactly one error, of this condition or an acceptable alternative.
fn ended_with_error(output: &str, condition: &str) -> bool {
    let alternatives: &[&str] = match condition {
        "not-well-formed" => &["not-well-formed", "bad-format", "bad-namespace-prefix"],
        "restricted-xml" => &["restricted-xml", "not-well-formed"],
        _ => &["unsupported-encoding", "not-well-formed"],
    };
    let has_condition =
        |condition: &&str| output.contains(&format!("<{condition} xmlns='urn:ietf:params:xml:ns:xmpp-streams'/>"));
    alternatives.iter().any(has_condition)
        && output.matches("<stream:error>").count() == 1
        && output.ends_with("</stream:stream>")
}

#[test]
fn t1_hostile_xml_ends_one_stream_with_one_error() {
    run(async {
        let world = Fixture::start();
        for (input, condition) in FORBIDDEN_XML {
            let mut client = Client::connect_tcp(world.starttls_address()).await;
            client.try_send(&expand_header(input)).await;
            let output = client.read_to_end().await;
            assert!(ended_with_error(&output, condition), "{}: {output}", String::from_utf8_lossy(input));
        }
    });
}

#[test]
fn t1_hostile_xml_gets_the_same_error_when_sent_byte_by_byte() {
    run(async {
        let world = Fixture::start();
        for (input, condition) in FORBIDDEN_XML.into_iter().step_by(7) {
            let mut client = Client::connect_tcp(world.starttls_address()).await;
            for byte in expand_header(input) {
                client.try_send(&[byte]).await;
            }
            let output = client.read_to_end().await;
            assert!(ended_with_error(&output, condition), "{}: {output}", String::from_utf8_lossy(input));
        }
    });
}

#[test]
fn t2_depth_attributes_names_and_declarations_are_bounded_before_login() {
    run(async {
        let world = Fixture::start();
        let attributes: String = (0..100).map(|n| format!(" a{n}=''")).collect();
        let declarations: String = (0..50).map(|n| format!(" xmlns:p{n}='urn:{n}'")).collect();
        let name = "n".repeat(300);
        let inputs =
            ["<a>".repeat(100), format!("<a{attributes}/>"), format!("<a{declarations}/>"), format!("<{name}/>")];
        for input in inputs {
            let mut client = Client::connect_tcp(world.starttls_address()).await;
            client.try_send((stream_header_xml(HOSTS[0]) + "<message>" + &input).as_bytes()).await;
            let output = client.read_to_end().await;
            assert!(output.contains("<policy-violation "), "{output}");
        }
    });
}

#[test]
fn t2_total_bytes_before_login_are_limited() {
    run(async {
        let world = Fixture::start();
        let mut client = world.open_tls_stream().await;
        client.try_send(" ".repeat(50_000).as_bytes()).await;
        assert!(client.read_to_end().await.contains("<policy-violation "));
        assert_eq!(world.limit_hits(LimitLabel::Authentication), 1);
    });
}

#[test]
fn t5_an_oversized_stanza_ends_the_stream_before_and_after_login() {
    run(async {
        let (world, mut router) = Fixture::with_router().await;
        let mut before = world.open_tls_stream().await;
        before.try_send(format!("<message><body>{}", "a".repeat(10_000)).as_bytes()).await;
        assert!(before.read_to_end().await.contains("<policy-violation "));

        let mut after = world.connect_juliet(&mut router).await;
        after.send(&format!("<message><body>{}</body></message>", "a".repeat(200_000))).await;
        assert_eq!(router.expect_stanza(7).await.1.content.len(), 200_000 + "<body></body>".len());
        after.try_send(format!("<message><body>{}", "a".repeat(256 * 1024)).as_bytes()).await;
        assert!(after.read_to_end().await.contains("<policy-violation "));
        assert!(matches!(router.expect_inbound(7).await, (2, vesta_wire::attach::InboundEvent::Ended(_))));
    });
}

#[test]
fn a_stanza_nested_5000_deep_ends_its_stream_and_no_other() {
    run(async {
        let (world, mut router) = Fixture::with_router().await;
        let mut juliet = world.bound_client(&mut router, 7, "balcony").await;
        let mut nurse = world.bound_client(&mut router, 8, "chamber").await;
        nurse.try_send(format!("<message>{}{}</message>", "<a>".repeat(5000), "</a>".repeat(5000)).as_bytes()).await;
        assert!(nurse.read_to_end().await.contains("<policy-violation "));
        assert!(matches!(router.expect_inbound(8).await, (1, vesta_wire::attach::InboundEvent::Ended(_))));
        juliet.send("<presence/>").await;
        assert_eq!(router.expect_stanza(7).await.0, 1);
    });
}

/// A man in the middle can inject data after `<starttls/>` in the same TCP segment.
#[test]
fn t6_plaintext_after_starttls_closes_the_connection() {
    run(async {
        let world = Fixture::start();
        let header = stream_header_xml(HOSTS[0]);
        let half = "<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mech";
        let after_long_whitespace = format!("{}<", "\n".repeat(5_000));
        for injected in
            [super::client::PLAIN_AUTH_XML, &header, half, "\nx", "\0", "\u{c}", "\u{a0}", &after_long_whitespace]
        {
            let mut plaintext = world.open_plaintext_stream().await;
            plaintext.send(&format!("{STARTTLS}{injected}")).await;
            let output = plaintext.read_to_end().await;
            assert!(output.contains("<policy-violation "), "{injected}: {output}");
            assert!(!output.contains("<proceed"), "{injected}: {output}");
        }
    });
}

/// Opens 40 connections that send the first bytes of a ClientHello, and never the rest.
async fn stall_handshakes(world: &Fixture) -> Vec<TcpStream> {
    let mut stalled = Vec::new();
    for _ in 0..40 {
        let mut tcp = TcpStream::connect(world.direct_tls_address()).await.expect("a connection");
        tcp.write_all(&[22, 3, 1, 2, 0, 1, 0]).await.expect("sent");
        stalled.push(tcp);
    }
    stalled
}

#[test]
fn t8_stalled_handshakes_are_bounded_and_time_out() {
    run(async {
        let world = Fixture::start_with_limits(|limits| {
            limits.concurrent_logins_max = 4;
            limits.handshake_timeout = Duration::from_millis(300);
        });
        let mut stalled = stall_handshakes(&world).await;
        for tcp in &mut stalled {
            // Either a close or a reset is acceptable.
            let _ = tcp.read_to_end(&mut Vec::new()).await;
        }
        // The metric counts each connection just after it is closed.
        while world.limit_hits(LimitLabel::Handshake) < 40 {
            tokio::task::yield_now().await;
        }
        Client::connect_direct_tls(&world, HOSTS[0]).await.open_stream(HOSTS[0]).await;
    });
}

#[test]
fn t8_stalled_handshake_does_not_block_other_logins() {
    run(async {
        let world = Fixture::start_with_limits(|limits| {
            limits.concurrent_logins_max = 4;
            limits.handshake_timeout = Duration::from_secs(50);
        });
        let mut stalled = stall_handshakes(&world).await;
        for _ in 0..4 {
            let mut plaintext = world.open_plaintext_stream().await;
            plaintext.send(STARTTLS).await;
            stalled.push(plaintext.into_inner());
        }
        Client::connect_direct_tls(&world, HOSTS[0]).await.open_stream(HOSTS[0]).await;
        assert_eq!(world.limit_hits(LimitLabel::Handshake), 0, "the stalled handshakes have not timed out yet");
    });
}

#[test]
fn t10_trickled_bytes_do_not_extend_the_authentication_timeout() {
    run(async {
        let world = Fixture::start_with_limits(|limits| limits.authentication_timeout = Duration::from_millis(300));
        let mut silent = Client::connect_tcp(world.starttls_address()).await;
        let mut trickling = Client::connect_tcp(world.starttls_address()).await;
        trickling.open_stream(HOSTS[0]).await;
        let trickle = async {
            for _ in 0..10_000 {
                trickling.try_send(b" ").await;
                tokio::task::yield_now().await;
            }
            trickling.read_to_end().await
        };
        let (trickling_output, silent_output) = tokio::join!(trickle, silent.read_to_end());
        assert!(silent_output.contains("<connection-timeout "), "{silent_output}");
        assert!(trickling_output.contains("<connection-timeout "), "{trickling_output}");
    });
}

#[test]
fn t10_connection_churn_does_not_leak_resources() {
    run(async {
        let world = Fixture::start_with_limits(|limits| {
            limits.connections_per_address = 8;
            limits.connection_rate = crate::config::Rate { per_second: 1e6, burst: 1e6 };
        });
        for _ in 0..500 {
            let mut client = Client::connect_tcp(world.starttls_address()).await;
            client.send("</stream:stream>").await;
            client.read_to_end().await;
        }
        while world.manager.connection_count() > 0 {
            tokio::task::yield_now().await;
        }
        let labels = crate::metrics::TransportLabelSet { transport: crate::metrics::TransportLabel::Starttls };
        assert_eq!(world.metrics.connections.get_or_create(&labels).get(), 0);
    });
}

#[test]
fn connection_over_the_per_address_limit_is_closed_silently() {
    run(async {
        let world = Fixture::start_with_limits(|limits| limits.connections_per_address = 1);
        let mut first = Client::connect_tcp(world.starttls_address()).await;
        first.open_stream(HOSTS[0]).await;
        assert_eq!(Client::connect_tcp(world.starttls_address()).await.read_to_end().await, "");
        assert_eq!(world.limit_hits(LimitLabel::ConnectionsPerAddress), 1);
        first.send("</stream:stream>").await;
        assert_eq!(first.read_to_end().await, "</stream:stream>");
    });
}

/// RFC 6120 §8.1.2.1: a stanza gets exactly one `from`, the session's JID, regardless of what the client wrote.
#[test]
fn t21_from_attribute_is_overwritten_with_the_session_jid() {
    run(async {
        let (_world, mut router, mut juliet) = Fixture::with_juliet().await;
        let forged = [
            "<message to='nurse@capulet.example'/>",
            "<message from='romeo@montague.example' to='nurse@capulet.example'/>",
            "<message from=\"romeo@montague.example/orchard\" to='nurse@capulet.example'/>",
            "<message\n\tfrom = 'capulet.example'\r\nto='nurse@capulet.example'/>",
            "<message from='&#114;omeo@montague.example' to='nurse@capulet.example'/>",
            "<message xmlns:x='urn:x' x:from='romeo@montague.example' to='nurse@capulet.example'/>",
        ];
        for (at, stanza) in forged.iter().enumerate() {
            juliet.send(stanza).await;
            let (sequence, stanza) = router.expect_stanza(7).await;
            assert_eq!(sequence, at as u64 + 1);
            let mut xml = Vec::new();
            stanza.write(&mut xml, None);
            let xml = String::from_utf8(xml).expect("UTF-8");
            assert!(xml.starts_with("<message from='juliet@capulet.example/balcony'"), "{xml}");
            assert_eq!(xml.matches(" from=").count(), 1, "{xml}");
        }
    });
}

#[test]
fn t25_server_only_elements_are_stripped_from_client_stanzas() {
    run(async {
        let (_world, mut router, mut juliet) = Fixture::with_juliet().await;
        juliet
            .send(
                "<message to='nurse@capulet.example'><body>Hie</body>\
                 <stanza-id xmlns='urn:xmpp:sid:0' id='1' by='juliet@capulet.example'/>\
                 <s:stanza-id xmlns:s='urn:xmpp:sid:0' id='2' by='rooms.capulet.example'/></message>",
            )
            .await;
        assert_eq!(router.expect_stanza(7).await.1.content, "<body>Hie</body>");
    });
}

/// XEP-0045 §7.9: a client may add a delay in its own name, to continue a chat's history in a room, but not in anyone
/// else's name.
#[test]
fn t25_client_may_add_a_delay_element_only_from_its_own_jid() {
    run(async {
        let (_world, mut router, mut juliet) = Fixture::with_juliet().await;
        let delay = |from: &str| format!("<delay xmlns='urn:xmpp:delay' from='{from}' stamp='2004-09-29T01:54:37Z'/>");
        let own = delay("juliet@capulet.example/balcony");
        let others = ["capulet.example", "juliet@capulet.example"];
        let others = others.map(delay).concat();
        juliet.send(&format!("<message to='coven@rooms.capulet.example'>{own}{others}</message>")).await;
        assert_eq!(router.expect_stanza(7).await.1.content, own);
    });
}

/// RFC 6120 §8.3.3.8: the error reply passes through the router in sequence, and the stream stays open.
#[test]
fn stanza_to_a_malformed_jid_gets_an_error_and_the_stream_stays_open() {
    run(async {
        let (_world, mut router, mut juliet) = Fixture::with_juliet().await;
        juliet.send("<message id='m1' to='@@'><body>Hist</body></message><presence id='p'/>").await;
        let (1, InboundEvent::Rejected(Some(answer))) = router.expect_inbound(7).await else {
            panic!("no rejected stanza")
        };
        router.deliver(7, 1, 1, answer).await;
        let error = juliet.expect("</message>").await;
        assert!(error.contains("<jid-malformed ") && error.contains("id='m1'"), "{error}");
        let (2, InboundEvent::Stanza(presence, _)) = router.expect_inbound(7).await else { panic!("no presence") };
        assert_eq!(presence.id.as_deref(), Some("p"));
    });
}

#[test]
fn rfc6120_4_9_3_24_unknown_first_level_element_ends_the_stream() {
    run(async {
        let (_world, _router, mut juliet) = Fixture::with_juliet().await;
        juliet.send("<enable xmlns='urn:xmpp:sm:2'/>").await;
        let output = juliet.read_to_end().await;
        assert!(output.contains("<unsupported-stanza-type "), "{output}");
    });
}

/// RFC 6120 §4.9.1.1, §4.4: the receiver of a stream error closes the stream without sending an error of its own.
#[test]
fn client_stream_error_is_answered_with_only_the_end_tag() {
    run(async {
        let (_world, _router, mut juliet) = Fixture::with_juliet().await;
        let error = "<not-well-formed xmlns='urn:ietf:params:xml:ns:xmpp-streams'/>";
        juliet.send(&format!("<stream:error>{error}</stream:error></stream:stream>")).await;
        assert_eq!(juliet.read_to_end().await, "</stream:stream>");
    });
}

/// T61: the manager stops reading from a client that does not read the manager's own responses. No response is lost.
#[test]
fn t61_unread_responses_apply_backpressure_to_the_client() {
    const REQUEST_COUNT: usize = 50_000;
    const OUTGOING_BYTES_MAX: usize = 64 * 1024;
    run(async {
        let world = Fixture::start_with_limits(|limits| {
            limits.outgoing_bytes_max = OUTGOING_BYTES_MAX;
            limits.stanza_rate = crate::config::Rate { per_second: 1e9, burst: 1e9 };
        });
        let mut router = world.connect_router().await;
        let juliet = world.connect_juliet(&mut router).await;
        let (mut reader, mut writer) = juliet.split();
        let send = async move {
            let requests = "<r xmlns='urn:xmpp:sm:3'/>".repeat(REQUEST_COUNT);
            let output = format!("<enable xmlns='urn:xmpp:sm:3'/>{requests}</stream:stream>");
            writer.write_all(output.as_bytes()).await.expect("the manager eventually reads all requests");
            writer
        };
        let mut peak = 0;
        let receive = async {
            let mut answers = 0;
            let mut bytes = vec![0; 16 * 1024];
            loop {
                let count = reader.read(&mut bytes).await.expect("answers");
                if count == 0 {
                    return answers;
                }
                answers += bytes[..count].iter().filter(|byte| **byte == b'0').count();
                world.manager.for_each_session(|session| peak = peak.max(session.queue_sizes().outgoing_bytes));
            }
        };
        let (_writer, answers) = tokio::join!(send, receive);
        // The extra `<a/>` is the one that the manager sends before it closes the stream.
        assert_eq!(answers, REQUEST_COUNT + 1);
        assert!(peak <= OUTGOING_BYTES_MAX + 1024, "{peak}");
    });
}
