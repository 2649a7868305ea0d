//! Tests federation between two single-process servers that reach each other by static routes.

use vesta_client::{Security, Stream};
use vesta_tests::deployment::{SingleServer, free_address};
use vesta_tests::raw::RawConnection;
use vesta_xmpp::ns;

use super::user::{User, exercise_features, to_xml};
use super::{FederatedDomain, TestCa, peer_status};
use crate::fixtures::{run_ctl, wait_until};

const ROMEO: &str = "romeo@verona.test";
const JULIET: &str = "juliet@mantua.test";

/// Starts the servers `verona.test` and `mantua.test`. `settings` is extra federation TOML for the first.
async fn start_server_pair(ca: &TestCa, settings: &str) -> [SingleServer; 2] {
    let [verona, mantua] = ["verona.test", "mantua.test"].map(|domain| FederatedDomain::new(domain, ca));
    [verona.start(ca, &(mantua.route_setting() + settings)).await, mantua.start(ca, &verona.route_setting()).await]
}

#[tokio::test]
async fn rename_ends_remote_subscriptions_and_asks_for_them_again() {
    let ca = TestCa::new("CA");
    let [verona, mantua] = start_server_pair(&ca, "").await;
    let romeo = verona.endpoints.client_config(ROMEO, 0);
    let juliet = mantua.endpoints.client_config(JULIET, 0);
    vesta_tests::player::subscribe(&romeo, &juliet, true).await;
    let mut juliet = User::new_online(juliet).await;
    verona.endpoints.run_ctl(&["user", "rename", ROMEO, "roman"], "").await.expect_success();
    juliet.expect_stanza(&["type='subscribe'", "from='roman@verona.test'"]).await;
    let roster = juliet.send_iq("type='get'", "<query xmlns='jabber:iq:roster'/>").await;
    assert!(roster.contains("subscription='none'"), "{roster}");
    juliet.send(
        "<presence type='subscribed' to='roman@verona.test'/><presence type='subscribe' to='roman@verona.test'/>",
    );
    juliet.expect_stanza(&["jid='roman@verona.test'", "subscription='both'"]).await;
}

#[tokio::test]
async fn back_end_message_reaches_another_server_once() {
    let ca = TestCa::new("CA");
    let settings = "[modules.back_end]\nenabled = true\n[plugins]\nprivate_ranges = ['127.0.0.1']";
    let [verona, mantua] = start_server_pair(&ca, settings).await;
    let ctl = async |command: &str| run_ctl(&verona.endpoints, command).await;
    ctl(&format!("webhook add app http://{} --events message.direct", free_address(None))).await;
    let mut juliet = User::new_online(mantua.endpoints.client_config(JULIET, 0)).await;
    let send = async |text: &str| {
        ctl(&format!("message send-as {ROMEO} {JULIET} --body {text} --idempotency-key {text}")).await
    };
    let (id, repeated_id) = tokio::join!(send("first"), send("first"));
    assert_eq!(id, repeated_id);
    send("second").await;
    juliet.expect_stanza(&[">second<"]).await;
    assert_eq!(juliet.unmatched_stanzas.iter().filter(|it| to_xml(it).contains(id.trim())).count(), 1);
    juliet.send_chat(ROMEO, "third");
    wait_until("three events", async || ctl("webhook deliveries app").await.lines().count() == 3).await;
}

#[tokio::test]
async fn users_chat_across_servers_with_certificates() {
    let ca = TestCa::new("CA");
    let [verona, mantua] = start_server_pair(&ca, "").await;
    let [mut romeo, mut juliet] =
        exercise_features(verona.endpoints.client_config(ROMEO, 0), mantua.endpoints.client_config(JULIET, 0)).await;
    assert_eq!(peer_status(&verona.endpoints, "mantua.test").await["outgoing"], "certificate");
    let steps = verona.endpoints.run_ctl(&["federation", "test", "mantua.test"], "").await.expect_success();
    assert!(steps.contains("bidirectional, stream management, deduplication"), "{steps}");

    let mut phone = User::new_online(verona.endpoints.client_config(ROMEO, 0)).await;
    phone.send_iq("type='set'", "<enable xmlns='urn:xmpp:carbons:2'/>").await;
    juliet.send_chat(&romeo.full_jid, "copied");
    phone.expect_stanza(&["<received", ">copied<"]).await;
    phone.send_iq("type='set'", "<query xmlns='urn:xmpp:mam:2'/>").await;
    phone.expect_stanza(&["urn:xmpp:mam:2", ">hello<", &format!("to='{JULIET}'")]).await;

    let pubsub = |verb: &str| format!("<pubsub xmlns='{}'>{verb}</pubsub>", ns::PUBSUB);
    let service = "type='set' to='pubsub.verona.test'";
    romeo.send_iq(service, &pubsub("<create node='news'/>")).await;
    juliet.send_iq(service, &pubsub(&format!("<subscribe node='news' jid='{JULIET}'/>"))).await;
    romeo
        .send_iq(service, &pubsub("<publish node='news'><item><a xmlns='urn:example'>banished</a></item></publish>"))
        .await;
    juliet.expect_stanza(&["from='pubsub.verona.test'", ">banished<"]).await;

    // Romeo's client acts as the push app server of an account on `mantua.test`.
    let mut push_user = User::new_online(mantua.endpoints.client_config("romeo@mantua.test", 0)).await;
    push_user
        .send_iq("type='set'", &format!("<enable xmlns='urn:xmpp:push:0' jid='{}' node='device'/>", romeo.full_jid))
        .await;
    push_user.send("</stream:stream>");
    wait_until("the session to end", async || {
        !mantua.endpoints.run_ctl_with_retry(&["session", "list"], "").await.contains(&push_user.full_jid)
    })
    .await;
    juliet.send_chat(&push_user.bare_jid, "wake");
    romeo.expect_stanza(&["node='device'", "urn:xmpp:push:0"]).await;

    romeo.send_iq("type='set'", &format!("<block xmlns='urn:xmpp:blocking'><item jid='{JULIET}'/></block>")).await;
    juliet.send_chat(ROMEO, "blocked");
    juliet.expect_stanza(&["id='blocked'", "<service-unavailable"]).await;
}

#[tokio::test]
async fn dialback_works_only_where_it_is_allowed() {
    let trusted = TestCa::new("CA");
    let unknown = TestCa::new("Unknown CA");
    let [verona, mantua] = ["verona.test", "mantua.test"].map(|domain| FederatedDomain::new(domain, &unknown));
    let settings_of_mantua = verona.route_setting() + "dialback = true";
    let verona = verona.start(&trusted, &mantua.route_setting()).await;
    let mantua = mantua.start(&trusted, &settings_of_mantua).await;
    let test = verona.endpoints.run_ctl(&["federation", "test", "mantua.test"], "").await;
    assert!(test.code == Some(1) && test.stdout.contains("its CA is not trusted"), "{test:?}");
    let test = mantua.endpoints.run_ctl(&["federation", "test", "verona.test"], "").await;
    assert!(test.code == Some(1) && test.stdout.contains("your certificate is not valid"), "{test:?}");

    verona.endpoints.run_ctl_with_retry(&["setting", "set", "federation.dialback_domains", "mantua.test"], "").await;
    for (access, other) in [(&verona.endpoints, "mantua.test"), (&mantua.endpoints, "verona.test")] {
        wait_until("the setting to apply", async || {
            access.run_ctl(&["federation", "test", other], "").await.code == Some(0)
        })
        .await;
    }
    exercise_features(verona.endpoints.client_config(ROMEO, 0), mantua.endpoints.client_config(JULIET, 0)).await;
    assert_eq!(peer_status(&verona.endpoints, "mantua.test").await["incoming"], "dialback");
}

#[tokio::test]
async fn queued_messages_survive_a_crash_and_the_peers_outage_in_order() {
    let ca = TestCa::new("CA");
    let [mut verona, mut mantua] = start_server_pair(&ca, "").await;
    mantua.process.terminate().await;
    let mut romeo = User::new_online(verona.endpoints.client_config(ROMEO, 0)).await;
    (0..300).for_each(|number| romeo.send_chat(JULIET, &number.to_string()));
    wait_until("all to be queued", async || peer_status(&verona.endpoints, "mantua.test").await["queued"] == 300).await;
    // This write commits after those of the outgoing federation queue, so its response shows that the queue is on disk.
    romeo.send_iq("type='set'", "<query xmlns='jabber:iq:private'><a xmlns='urn:example'/></query>").await;
    verona.process.kill().await;
    verona.restart().await;
    mantua.restart().await;
    let mut juliet = User::new_online(mantua.endpoints.client_config(JULIET, 0)).await;
    for number in 0..300 {
        assert_eq!(juliet.expect_stanza(&["<body"]).await.attribute("id"), Some(number.to_string().as_str()));
    }
    wait_until("the queue to be empty", async || peer_status(&verona.endpoints, "mantua.test").await["queued"] == 0)
        .await;
}

#[tokio::test]
#[ignore = "slow: tests/run --full extended"]
async fn unreachable_peer_delays_no_other_traffic_and_its_stanzas_bounce() {
    let ca = TestCa::new("CA");
    let silent = std::net::TcpListener::bind(free_address(None)).unwrap();
    let settings = format!(
        "routes.'silent.test' = '{}'\nqueue_timeout = '2s'\ndeny = ['spam.test']",
        silent.local_addr().unwrap()
    );
    let [verona, mut mantua] = start_server_pair(&ca, &settings).await;
    let mut romeo = User::new_online(verona.endpoints.client_config(ROMEO, 0)).await;
    let mut juliet = User::new_online(mantua.endpoints.client_config(JULIET, 0)).await;
    romeo.send_chat("nobody@silent.test", "silent");
    romeo.send_chat("nobody@rooms.spam.test", "denied");
    romeo.send_chat("nobody@127.0.0.1", "private");
    romeo.send_chat(JULIET, "prompt");
    juliet.expect_stanza(&[">prompt<"]).await;
    romeo.expect_stanza(&["id='silent'", "<remote-server-timeout"]).await;
    romeo.expect_stanza(&["id='denied'", "<remote-server-not-found"]).await;
    romeo.expect_stanza(&["id='private'", "<remote-server-not-found"]).await;
    assert!(
        peer_status(&verona.endpoints, "127.0.0.1").await["description"].to_string().contains("only private addresses")
    );

    romeo.join_room("garden@rooms.verona.test", "romeo").await;
    juliet.join_room("garden@rooms.verona.test", "juliet").await;
    mantua.process.kill().await;
    romeo.send("<message to='garden@rooms.verona.test' type='groupchat'><body>Juliet?</body></message>");
    let unavailable = romeo.expect_stanza(&["from='garden@rooms.verona.test/juliet'", "type='unavailable'"]).await;
    assert!(to_xml(&unavailable).contains("code='333'"), "{unavailable:?}");
}

#[tokio::test]
async fn a_stanza_beyond_the_peers_limit_bounces_and_the_next_one_arrives() {
    let ca = TestCa::new("CA");
    let [verona, mantua] = start_server_pair(&ca, "stanza = '10000 B'").await;
    let mut romeo = User::new_online(verona.endpoints.client_config(ROMEO, 0)).await;
    let mut juliet = User::new_online(mantua.endpoints.client_config(JULIET, 0)).await;
    juliet.send(format!("<message to='{ROMEO}' type='chat' id='large'><body>{}</body></message>", "x".repeat(20_000)));
    juliet.send_chat(ROMEO, "small");
    juliet.expect_stanza(&["id='large'", "<policy-violation"]).await;
    assert_eq!(romeo.expect_stanza(&["<body"]).await.attribute("id"), Some("small"));
}

#[tokio::test]
async fn peer_over_its_rate_limit_is_throttled_without_losing_stanzas() {
    let ca = TestCa::new("CA");
    let [verona, mantua] = start_server_pair(&ca, "stanzas_per_second = 10.0").await;
    let mut romeo = User::new_online(verona.endpoints.client_config(ROMEO, 0)).await;
    let juliet = User::new_online(mantua.endpoints.client_config(JULIET, 0)).await;
    (0..30).for_each(|number| juliet.send_chat(ROMEO, &number.to_string()));
    for number in 0..30 {
        assert_eq!(romeo.expect_stanza(&["<body"]).await.attribute("id"), Some(number.to_string().as_str()));
    }
    assert!(
        vesta_tests::http::fetch_metric(verona.http_address, "xmpp_server_limits_total{limit=\"Rate\"}").await
            > Some(0)
    );
}

/// A remote server must not be able to forge dialback answers or sender addresses (threats T54, T55). The test acts as
/// the server of `mantua.test`, at first without a client certificate.
#[tokio::test]
async fn forged_senders_and_unrequested_dialback_answers_end_the_stream() {
    let ca = TestCa::new("CA");
    let direct = free_address(None);
    let verona = FederatedDomain::new("verona.test", &ca);
    let mantua = FederatedDomain::new("mantua.test", &ca);
    let single =
        verona.start(&ca, &format!("{}direct_tls = ['{direct}']\ndialback = true", mantua.route_setting())).await;
    let header = format!(
        "<stream:stream xmlns='jabber:server' xmlns:stream='{}' xmlns:db='jabber:server:dialback' from='mantua.test' to='verona.test' version='1.0'>",
        ns::STREAM
    );
    let message = |from: &str, to: &str| format!("<message from='{from}' to='{to}'><body>forged</body></message>");

    let mut plain = RawConnection::connect(verona.address).await;
    plain.send(format!("{header}{}", message(JULIET, ROMEO))).await;
    assert!(plain.read_until_closed().await.contains("<not-authorized"));
    let answer = "<db:result from='mantua.test' to='verona.test' type='valid'/>".to_owned();
    let mut config = single.endpoints.client_config(ROMEO, 0);
    config.server = vesta_client::Server::Discover;
    let config = config.with_server("127.0.0.1", direct.port(), Security::DirectTls);
    for (sent, condition) in [(answer, "<unsupported-stanza-type"), (message(JULIET, ROMEO), "<not-authorized")] {
        let mut stream = Stream::dial(&config).await.unwrap();
        stream.send_raw(format!("{header}{sent}").as_bytes()).await.unwrap();
        let mut all = String::new();
        while !all.contains("</stream:stream>") {
            all += &String::from_utf8_lossy(&stream.read_raw().await.unwrap());
        }
        assert!(all.contains(condition), "{all}");
    }

    // With the certificate of `mantua.test`, the stream may only carry stanzas from that domain to `verona.test`.
    let mut roots = rustls::RootCertStore::empty();
    roots.add(mantua.certificate.der.clone()).unwrap();
    let tls = rustls::ClientConfig::builder_with_provider(rustls::crypto::aws_lc_rs::default_provider().into());
    let (chain, key) = {
        use rustls::pki_types::pem::PemObject;
        (
            vec![PemObject::from_pem_file(&mantua.certificate.certificate_path).unwrap()],
            PemObject::from_pem_file(&mantua.certificate.key_path).unwrap(),
        )
    };
    let tls = tls
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_client_auth_cert(chain, key)
        .unwrap();
    let config = vesta_client::Config {
        known: Default::default(),
        ..config.with_trust(vesta_client::Trust::Custom(tls.into()))
    };
    for (from, to, condition) in [
        ("tybalt@verona.test", ROMEO, "<invalid-from"),
        ("x@venice.test", ROMEO, "<invalid-from"),
        (JULIET, "x@venice.test", "<host-unknown"),
    ] {
        let mut stream = Stream::dial(&config).await.unwrap();
        let mut all = String::new();
        let auth = format!("{header}<auth xmlns='{}' mechanism='EXTERNAL'>=</auth>", ns::SASL);
        for (sent, end) in [(auth, "<success"), (header.clone() + &message(from, to), "</stream:stream>")] {
            stream.send_raw(sent.as_bytes()).await.unwrap();
            while !all.contains(end) {
                let piece = stream.read_raw().await.unwrap();
                assert!(!piece.is_empty(), "{all}");
                all += &String::from_utf8_lossy(&piece);
            }
        }
        assert!(all.contains(condition), "{all}");
    }
}
