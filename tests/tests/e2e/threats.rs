//! Tests real processes against hostile clients: the server survives, other clients notice nothing, and memory stays
//! bounded. Each test's name begins with its threat's number. Cases that unit tests cover are not repeated.

use rustls::version::{TLS12, TLS13};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use vesta_client::xmpp::Element;
use vesta_client::xmpp::sasl::Mechanism;
use vesta_tests::deployment::{Cluster, DOMAIN, Options, SingleServer};
use vesta_tests::player::{Incoming, TestClient, stream_header};
use vesta_tests::raw::{RawConnection, TlsOffer, connect_direct_tls};
use vesta_tests::with_timeout;

use crate::fixtures::{account_jid, add_users, open_tls_stream, start_server};

/// The memory growth that these tests allow in a process that no longer holds any of their data: buffers, caches and
/// the allocator's reserve. Without limits, the data sent would take many times as much.
const MEMORY_GROWTH_BYTES_MAX: u64 = 96 * 1024 * 1024;

async fn log_in(single: &SingleServer, name: &str, resource: &str) -> TestClient {
    TestClient::new_logged_in(name, single.endpoints.client_config(&format!("{}/{resource}", account_jid(name)), 0))
        .await
}

/// Starts a server with Juliet online, as a client who must stay unaffected.
async fn start_with_bystander() -> (SingleServer, TestClient) {
    let single = SingleServer::start().await;
    add_users(&single.endpoints, &["juliet", "romeo", "tybalt"]).await;
    let mut juliet = log_in(&single, "juliet", "balcony").await;
    juliet.become_available().await;
    (single, juliet)
}

fn error_condition(element: &Element) -> Option<&str> {
    let error =
        if element.name() == "error" { Some(element) } else { element.children().find(|it| it.name() == "error") };
    error?.children().next().map(Element::name)
}

#[tokio::test]
async fn t2_a_stanza_nested_5000_deep_ends_one_stream() {
    let (mut single, mut juliet) = start_with_bystander().await;
    for depth in [65, 5_000, 60_000] {
        let mut tybalt = log_in(&single, "tybalt", "street").await;
        let nested = "<a>".repeat(depth);
        tybalt.try_send(&format!("<message to='{}'>{nested}", juliet.address())).await;
        let rest = tybalt.receive_until_closed().await;
        assert_eq!(rest.last().and_then(error_condition), Some("policy-violation"), "{rest:?}");
    }
    juliet.ping().await;
    assert!(single.process.is_running());
}

#[tokio::test]
async fn t1_t3_hostile_xml_ends_its_stream_and_no_other() {
    let (mut single, mut juliet) = start_with_bystander().await;
    let inputs = [
        "<message><!DOCTYPE a [<!ENTITY b 'c'>]></message>",
        "<message><!-- --></message>",
        "<message><?pi?></message>",
        "<message>&undeclared;</message>",
        "<message>&#0;</message>",
        "<message><a xmlns:x='urn:1' xmlns:y='urn:1' x:b='' y:b=''/></message>",
        "<message><unbound:a/></message>",
        "<message></presence>",
        "</message>",
    ];
    for input in inputs {
        let mut tybalt = log_in(&single, "tybalt", "street").await;
        tybalt.try_send(input).await;
        let rest = tybalt.receive_until_closed().await;
        assert!(rest.last().is_some_and(|it| error_condition(it).is_some()), "{input}: {rest:?}");
    }
    juliet.ping().await;
    assert!(single.process.is_running());
}

#[tokio::test]
async fn t5_oversized_stanzas_are_bounded_in_memory_and_others_are_served() {
    let (single, mut juliet) = start_with_bystander().await;
    // The first round warms up the long-lived allocations.
    send_oversized_stanzas(&single).await;
    let before = single.process.resident_bytes();
    for _ in 0..4 {
        send_oversized_stanzas(&single).await;
    }
    juliet.ping().await;
    let grown = single.process.resident_bytes().saturating_sub(before);
    assert!(grown < MEMORY_GROWTH_BYTES_MAX, "the server has grown by {grown} bytes");
}

/// Several concurrent clients each send a stanza that never ends.
async fn send_oversized_stanzas(single: &SingleServer) {
    let mut clients = Vec::new();
    for number in 0..8 {
        let mut tybalt = log_in(single, "tybalt", &format!("street-{number}")).await;
        // Just below the size limit, so the server buffers all of it.
        tybalt.send(&format!("<message><body>{}", "a".repeat(200_000))).await;
        clients.push(tybalt);
    }
    for client in &mut clients {
        client.try_send(&"a".repeat(200_000)).await;
        let rest = client.receive_until_closed().await;
        assert_eq!(rest.last().and_then(error_condition), Some("policy-violation"), "{rest:?}");
    }
}

#[tokio::test]
async fn t6_plaintext_pipelined_after_starttls_is_never_processed() {
    let (single, mut juliet) = start_with_bystander().await;
    let starttls = "<starttls xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>";
    let message = format!("<message to='{}'><body>smuggled</body></message>", juliet.address());
    for pipelined in [message, stream_header(DOMAIN), "<auth".to_owned()] {
        let mut raw = RawConnection::connect(single.endpoints.starttls_addresses[0]).await;
        raw.send(stream_header(DOMAIN)).await;
        raw.read_until("</stream:features>").await;
        raw.send(format!("{starttls}{pipelined}")).await;
        let rest = raw.read_until_closed().await;
        assert!(!rest.contains("<mechanisms") && !rest.contains("<success"), "{rest}");
    }
    juliet.ping().await;
}

#[tokio::test]
async fn t8_stalled_handshakes_do_not_block_other_logins() {
    let (single, mut juliet) = start_with_bystander().await;
    let mut stalled = Vec::new();
    for number in 0..400 {
        let address = if number % 2 == 0 {
            single.endpoints.direct_tls_addresses[0]
        } else {
            single.endpoints.starttls_addresses[0]
        };
        let mut raw = RawConnection::connect(address).await;
        // The first bytes of a ClientHello, or of a stream; nothing follows.
        raw.send(if number % 2 == 0 { &b"\x16\x03\x01\x02\x00\x01"[..] } else { b"<stream:stream " }).await;
        stalled.push(raw);
    }
    log_in(&single, "romeo", "orchard").await.ping().await;
    juliet.ping().await;
    drop(stalled);
}

#[tokio::test]
async fn t10_connection_churn_does_not_leak_memory() {
    let (single, mut juliet) = start_with_bystander().await;
    churn_connections(&single, 200).await;
    let before = single.process.resident_bytes();
    churn_connections(&single, 2_000).await;
    juliet.ping().await;
    let grown = single.process.resident_bytes().saturating_sub(before);
    assert!(grown < MEMORY_GROWTH_BYTES_MAX / 4, "the server has grown by {grown} bytes");
}

async fn churn_connections(single: &SingleServer, count: usize) {
    for _ in 0..count {
        let mut raw = RawConnection::connect(single.endpoints.starttls_addresses[0]).await;
        raw.send(stream_header(DOMAIN) + "<half").await;
    }
}

#[tokio::test]
async fn t10_slowloris_client_is_disconnected_and_others_are_served() {
    let single = start_server("limits.login_time = \"2 s\"").await;
    single.endpoints.add_user(&account_jid("romeo")).await;
    let mut raw = RawConnection::connect(single.endpoints.starttls_addresses[0]).await;
    raw.send(stream_header(DOMAIN)).await;
    let (mut read, mut write) = tokio::io::split(raw.0);
    // Send one byte at a time until the server closes the connection.
    let trickle = async {
        let mut pause = tokio::time::interval(std::time::Duration::from_millis(100));
        loop {
            pause.tick().await;
            if write.write_all(b" ").await.is_err() {
                return;
            }
        }
    };
    let read_all = async {
        let mut all = Vec::new();
        let _ = read.read_to_end(&mut all).await;
        String::from_utf8_lossy(&all).into_owned()
    };
    let replies = with_timeout("the server to hang up", async {
        tokio::select! {
            replies = read_all => replies,
            () = trickle => String::new(),
        }
    });
    let replies = replies.await;
    assert!(replies.is_empty() || replies.contains("<stream:error>"), "{replies}");
    log_in(&single, "romeo", "orchard").await.ping().await;
}

#[tokio::test]
async fn t11_login_attempts_per_stream_are_limited() {
    let (single, mut juliet) = start_with_bystander().await;
    let mut tybalt = TestClient::new("tybalt", single.endpoints.client_config(&account_jid("tybalt"), 0));
    tybalt.connect().await;
    tybalt.start_tls().await;
    tybalt.open_stream().await;
    let mut failures = 0;
    loop {
        // The payload is `\0tybalt\0wrong` in base64.
        tybalt
            .try_send("<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='PLAIN'>AHR5YmFsdAB3cm9uZw==</auth>")
            .await;
        match tybalt.receive().await {
            Incoming::Element(it) if it.name() == "failure" => failures += 1,
            Incoming::Element(it) if it.name() == "features" => {}
            Incoming::Element(it) => assert_eq!(error_condition(&it), Some("policy-violation"), "{it:?}"),
            Incoming::Header { .. } | Incoming::StreamEnd => {}
            Incoming::ConnectionEnd => break,
        }
    }
    // RFC 6120 §6.4.5: a server allows at least 2 and at most 5 authentication retries.
    assert!((2..=5).contains(&failures), "{failures} failures");
    juliet.ping().await;
}

#[tokio::test]
async fn t14_absent_and_existing_accounts_look_alike_in_every_mechanism() {
    let (single, _juliet) = start_with_bystander().await;
    for mechanism in ["PLAIN", "SCRAM-SHA-1", "SCRAM-SHA-256", "SCRAM-SHA-512"] {
        let known = failed_login_replies(&single, mechanism, "romeo").await;
        let unknown = failed_login_replies(&single, mechanism, "nobody").await;
        assert_eq!(known, unknown, "{mechanism}");
    }
    // A nonexistent account has a stable salt, like an existing one.
    assert_eq!(fetch_scram_salt(&single, "nobody").await, fetch_scram_salt(&single, "nobody").await);
    assert_ne!(fetch_scram_salt(&single, "nobody").await, fetch_scram_salt(&single, "nobody-else").await);
}

/// The server's replies to a wrong password: element names and the structure of the challenges, without their random
/// parts.
async fn failed_login_replies(single: &SingleServer, mechanism: &str, user: &str) -> Vec<String> {
    let mut config = single.endpoints.client_config(&account_jid(user), 0);
    config.password = "wrong".into();
    config.mechanisms.clear();
    let (mut player, _) = open_tls_stream(config).await;
    let first = if mechanism == "PLAIN" { format!("\0{user}\0wrong") } else { format!("n,,n={user},r=client") };
    player.send(&sasl_auth_xml(mechanism, &first)).await;
    let mut replies = Vec::new();
    let mut answer = player.receive_element().await;
    if answer.name() == "challenge" {
        let challenge = decode_base64(&answer.text());
        let shape: Vec<_> = challenge.split(',').map(|part| (part.chars().next(), part.len())).collect();
        let iterations = challenge.split(',').find(|part| part.starts_with("i="));
        replies.push(format!("{shape:?} {iterations:?}"));
        let nonce = challenge.split(',').next().unwrap_or_default();
        let proof = encode_base64(&"p".repeat(digest_length(mechanism)));
        let last = encode_base64(&format!("c=biws,{nonce},p={proof}"));
        player.send(&format!("<response xmlns='urn:ietf:params:xml:ns:xmpp-sasl'>{last}</response>")).await;
        answer = player.receive_element().await;
    }
    replies.push(format!("{answer:?}"));
    replies
}

async fn fetch_scram_salt(single: &SingleServer, user: &str) -> String {
    let (mut player, _) = open_tls_stream(single.endpoints.client_config(&account_jid(user), 0)).await;
    player.send(&sasl_auth_xml("SCRAM-SHA-1", &format!("n,,n={user},r=client"))).await;
    let challenge = decode_base64(&player.receive_element().await.text());
    challenge.split(',').find(|part| part.starts_with("s=")).expect("a salt").to_owned()
}

fn digest_length(mechanism: &str) -> usize {
    match mechanism {
        "SCRAM-SHA-1" => 20,
        "SCRAM-SHA-256" => 32,
        _ => 64,
    }
}

fn sasl_auth_xml(mechanism: &str, initial: &str) -> String {
    format!("<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='{mechanism}'>{}</auth>", encode_base64(initial))
}

fn encode_base64(text: &str) -> String {
    use base64::Engine;
    base64::prelude::BASE64_STANDARD.encode(text)
}

fn decode_base64(text: &str) -> String {
    use base64::Engine;
    String::from_utf8(base64::prelude::BASE64_STANDARD.decode(text).expect("base64")).expect("plain text")
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn t17_t60_no_log_of_any_process_shows_a_password() {
    // Trace all of Vesta's own code and every library that sees requests. The per-frame traces of Raft and HTTP/2 would
    // only slow the test.
    let log = "telemetry.log = \"trace,openraft=info,h2=info,hyper=info,hyper_util=info,tower=info\"";
    let mut cluster = Cluster::start_with(&Options::with_overrides(log)).await;
    let account = account_jid("romeo");
    let canary = "canary-in-the-mine";
    cluster.endpoints.run_ctl_with_retry(&["user", "add", &account], &format!("{canary}\n")).await;
    for plain in [false, true] {
        let mut config = cluster.endpoints.client_config(&account, usize::from(plain));
        config.password = canary.into();
        if plain {
            config.mechanisms = vec![Mechanism::Plain];
        }
        let mut romeo = TestClient::new_logged_in("romeo", config).await;
        romeo.ping().await;
        romeo.close_stream().await;
    }
    cluster.endpoints.run_ctl_with_retry(&["user", "passwd", &account], &format!("{canary}-2\n")).await;
    cluster.wait_until_ready().await;
    let encoded = encode_base64(&format!("\0romeo\0{canary}"));
    for node in cluster.nodes() {
        let log = node.process.read_log();
        assert!(!log.is_empty(), "{} logs nothing", node.name);
        assert!(!log.contains(canary) && !log.contains(&encoded), "{} has logged the password", node.name);
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn t20_password_change_or_account_deletion_closes_sessions_on_every_node() {
    let cluster = Cluster::start().await;
    add_users(&cluster.endpoints, &["romeo", "juliet"]).await;
    let mut here = TestClient::new_logged_in("here", cluster.endpoints.client_config(&account_jid("romeo"), 0)).await;
    let mut there = TestClient::new_logged_in("there", cluster.endpoints.client_config(&account_jid("romeo"), 1)).await;
    let mut juliet =
        TestClient::new_logged_in("juliet", cluster.endpoints.client_config(&account_jid("juliet"), 1)).await;
    cluster.endpoints.run_ctl_with_retry(&["user", "passwd", &account_jid("romeo")], "another password\n").await;
    here.receive_until_closed().await;
    there.receive_until_closed().await;
    let mut again = TestClient::new("again", cluster.endpoints.client_config(&account_jid("romeo"), 0));
    assert!(again.try_log_in().await.is_err(), "the old password still works");
    cluster.endpoints.run_ctl_with_retry(&["user", "remove", &account_jid("juliet")], "").await;
    juliet.receive_until_closed().await;
}

#[tokio::test]
async fn t21_a_forged_sender_is_overwritten_or_refused() {
    let (single, mut juliet) = start_with_bystander().await;
    let mut tybalt = log_in(&single, "tybalt", "street").await;
    for from in [account_jid("romeo"), DOMAIN.to_owned(), "tybalt@vesta.example/elsewhere".into()] {
        let id = tybalt.fresh_id();
        let to = juliet.address().to_owned();
        tybalt.send(&format!("<message from='{from}' to='{to}' id='{id}'><body>x</body></message>")).await;
        let received = juliet.wait_for("a message", |it| it.attribute("id") == Some(&id)).await;
        assert_eq!(received.attribute("from"), Some(tybalt.address()), "{received:?}");
    }
    // A stanza with a malformed `from` is bounced, and no other client receives it.
    let id = tybalt.fresh_id();
    tybalt.send(&format!("<message from='@@' to='{}' id='{id}'><body>x</body></message>", juliet.address())).await;
    let answer = tybalt.wait_for("an error", |it| it.attribute("id") == Some(&id)).await;
    assert_eq!(answer.attribute("type"), Some("error"), "{answer:?}");
    juliet.ping().await;
}

#[tokio::test]
async fn t22_a_restarted_stream_can_not_go_to_another_virtual_host() {
    let other = format!("other.{DOMAIN}");
    let single = SingleServer::start_with(&Options::with_hosts([other.clone()])).await;
    single.endpoints.add_user(&account_jid("romeo")).await;
    let (mut romeo, _) = open_tls_stream(single.endpoints.client_config(&account_jid("romeo"), 0)).await;
    romeo.send(&sasl_auth_xml("PLAIN", &format!("\0romeo\0{}", vesta_tests::deployment::PASSWORD))).await;
    assert_eq!(romeo.receive_element().await.name(), "success");
    romeo.stream().restart();
    romeo.try_send(&stream_header(&other)).await;
    let rest = romeo.receive_until_closed().await;
    assert!(rest.last().is_some_and(|it| error_condition(it).is_some()), "{rest:?}");
}

#[tokio::test]
async fn t9_direct_tls_supports_tls_1_2_and_1_3_with_xep0368_alpn() {
    let (single, _juliet) = start_with_bystander().await;
    for version in [&TLS12, &TLS13] {
        let offer = TlsOffer { version, alpn_protocol: b"xmpp-client" };
        let address = single.endpoints.direct_tls_addresses[0];
        let mut raw = connect_direct_tls(address, &single.endpoints.certificate, &offer).await.expect("a handshake");
        let connection = raw.0.get_ref().1;
        assert_eq!(connection.alpn_protocol(), Some(&b"xmpp-client"[..]));
        if version.version == rustls::ProtocolVersion::TLSv1_3 {
            let group = connection.negotiated_key_exchange_group().map(|group| group.name());
            assert_eq!(group, Some(rustls::NamedGroup::X25519MLKEM768));
        }
        raw.send(stream_header(DOMAIN)).await;
        let features = raw.read_until("</stream:features>").await;
        assert!(features.contains("SCRAM-SHA-256") && !features.contains("<starttls"), "{features}");
    }
    let offer = TlsOffer { version: &TLS13, alpn_protocol: b"http/1.1" };
    let refused =
        connect_direct_tls(single.endpoints.direct_tls_addresses[0], &single.endpoints.certificate, &offer).await;
    assert!(refused.is_err(), "a client of another protocol is served");
}

#[tokio::test]
#[ignore = "slow: tests/run --full extended"]
async fn t61_a_client_that_does_not_read_is_bounded_and_others_are_served() {
    let mut single = start_server("limits.outgoing = \"256 KiB\"").await;
    add_users(&single.endpoints, &["romeo", "juliet", "tybalt"]).await;
    let mut non_reader = log_in(&single, "juliet", "deaf").await;
    let mut romeo = log_in(&single, "romeo", "orchard").await;
    let before = single.process.resident_bytes();
    let body = "a".repeat(50_000);
    // Send 50 MB to a client that never reads. The kernel's socket buffers hold only a small part of that.
    for _ in 0..1_000 {
        romeo.send(&format!("<message to='{}'><body>{body}</body></message>", non_reader.address())).await;
    }
    romeo.ping().await;
    assert!(single.process.is_running());
    let grown = single.process.resident_bytes().saturating_sub(before);
    assert!(grown < MEMORY_GROWTH_BYTES_MAX, "the server has grown by {grown} bytes");
    log_in(&single, "tybalt", "street").await.ping().await;
    non_reader.drop_connection();
}
