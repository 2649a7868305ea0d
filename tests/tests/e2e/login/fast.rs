//! Tests SASL2, Bind 2, FAST tokens, SCRAM upgrade tasks and device management.

use std::sync::{Arc, Mutex};

use vesta_client::login::TokenStore;
use vesta_client::xmpp::sasl::{Hash, Mechanism, encode_base64, fast};
use vesta_client::xmpp::{Element, ns};
use vesta_client::{Backoff, Client, Event, Security};
use vesta_tests::deployment::{Cluster, DOMAIN, Endpoints, PASSWORD, SingleServer};
use vesta_tests::ledger::relay::Relay;
use vesta_tests::player::TestClient;
use vesta_tests::process::{ProcessOptions, start_node_script};
use vesta_tests::{postgres, with_timeout};

use super::{assert_closed_with, login_outcome, user_agent, user_config};
use crate::fixtures::{ctl_json, open_tls_stream, start_server, to_xml};

const ANN_JID: &str = "ann@vesta.example";
pub(crate) const TOKEN_REQUEST: &str = "<request-token xmlns='urn:xmpp:fast:0' mechanism='HT-SHA-256-NONE'/>";

/// Sends `<authenticate/>` from one device, and returns the answer.
pub(super) async fn authenticate(
    access: &Endpoints,
    device: &str,
    mechanism: &str,
    message: &[u8],
    extra_xml: &str,
) -> (TestClient, Element) {
    let (mut player, _) = open_tls_stream(user_config(access, "ann", "")).await;
    let response = format!("<initial-response>{}</initial-response>", encode_base64(message));
    player.send(&format!("<authenticate xmlns='{}' mechanism='{mechanism}'>{response}<user-agent id='{device}'/>{extra_xml}</authenticate>", ns::SASL2)).await;
    let answer = player.receive_element().await;
    (player, answer)
}

pub(crate) async fn authenticate_with_password(access: &Endpoints, extra_xml: &str) -> (TestClient, Element) {
    authenticate(access, "phone", "PLAIN", format!("\0ann\0{PASSWORD}").as_bytes(), extra_xml).await
}

pub(crate) async fn authenticate_with_token(
    access: &Endpoints,
    device: &str,
    token: &str,
    attributes: &str,
    extra_xml: &str,
) -> (TestClient, Element) {
    let message = [b"ann\0", fast::client_proof(&token.into(), b"").expose()].concat();
    authenticate(
        access,
        device,
        "HT-SHA-256-NONE",
        &message,
        &format!("<fast xmlns='{}' {attributes}/>{extra_xml}", ns::FAST),
    )
    .await
}

pub(crate) fn issued_token(success: &Element) -> String {
    success
        .child(ns::FAST, "token")
        .and_then(|token| token.attribute("token"))
        .unwrap_or_else(|| panic!("{}", to_xml(success)))
        .into()
}

async fn assert_token_refused(access: &Endpoints, device: &str, token: &str, attributes: &str) {
    let answer = to_xml(&authenticate_with_token(access, device, token, attributes, "").await.1);
    assert!(answer.starts_with("<failure") && answer.contains("not-authorized"), "{answer}");
}

#[tokio::test]
async fn a_token_is_refused_when_replayed_superseded_stolen_or_revoked() {
    let server = SingleServer::start().await;
    let access = &server.endpoints;
    access.add_user(ANN_JID).await;
    let first = issued_token(&authenticate_with_password(access, TOKEN_REQUEST).await.1);
    assert_token_refused(access, "another device", &first, "").await;
    authenticate_with_token(access, "phone", &first, "count='1'", "").await;
    assert_token_refused(access, "phone", &first, "count='1'").await;
    assert_token_refused(access, "phone", &first, "").await;
    // The previous token stays valid, because the response that carried its successor may have been lost.
    let second = issued_token(&authenticate_with_token(access, "phone", &first, "count='2'", "").await.1);
    let third = issued_token(&authenticate_with_token(access, "phone", &second, "count='1'", "").await.1);
    assert_token_refused(access, "phone", &first, "count='3'").await;
    assert_eq!(authenticate_with_token(access, "phone", &third, "invalidate='true'", "").await.1.name(), "success");
    assert_token_refused(access, "phone", &third, "").await;

    for (command, undo) in [("passwd", None), ("lock", Some("unlock"))] {
        let token = issued_token(&authenticate_with_password(access, TOKEN_REQUEST).await.1);
        access.run_ctl_with_retry(&["user", command, ANN_JID], &format!("{PASSWORD}\n")).await;
        assert_token_refused(access, "phone", &token, "").await;
        if let Some(undo) = undo {
            access.run_ctl_with_retry(&["user", undo, ANN_JID], "").await;
        }
    }

    for is_by_user in [true, false] {
        let (mut phone, success) =
            authenticate_with_password(access, &format!("{TOKEN_REQUEST}<bind xmlns='{}'/>", ns::BIND2)).await;
        let devices = ctl_json(access, &format!("user clients {ANN_JID}")).await;
        let device = &devices["items"][0];
        let id = devices["items"][0]["id"].as_str().unwrap();
        assert!(device["connected"] == true && device["has_token"] == true, "{device}");
        if is_by_user {
            let mut desk = TestClient::new_logged_in("desk", user_config(access, "ann", PASSWORD)).await;
            assert!(
                to_xml(&desk.send_iq("type='get'", "<list xmlns='urn:xmpp:cam:0'/>").await)
                    .contains(&format!("id='{id}' type='session' connected='true'"))
            );
            desk.send_iq("type='set'", &format!("<revoke xmlns='urn:xmpp:cam:0' id='{id}'/>")).await;
        } else {
            access.run_ctl_with_retry(&["user", "revoke", ANN_JID, id], "").await;
        }
        assert_closed_with(&mut phone, "revoked").await;
        assert_token_refused(access, "phone", &issued_token(&success), "").await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn sasl2_binds_enables_features_and_resumes_inline() {
    let cluster = Cluster::start().await;
    let access = &cluster.endpoints;
    access.add_user(ANN_JID).await;
    let features = "<enable xmlns='urn:xmpp:sm:3' resume='true'/><enable xmlns='urn:xmpp:carbons:2'/><inactive xmlns='urn:xmpp:csi:0'/>";
    let bind = format!("<bind xmlns='{}'><tag>Phone</tag>{features}</bind>", ns::BIND2);
    let (mut phone, success) = authenticate_with_password(access, &format!("{TOKEN_REQUEST}{bind}")).await;
    let address = success.child(ns::SASL2, "authorization-identifier").unwrap().text();
    assert!(address.starts_with("ann@vesta.example/Phone."), "{address}");
    let enabled = success.child(ns::BIND2, "bound").unwrap().child(ns::STREAM_MANAGEMENT, "enabled").unwrap();
    assert!(phone.receive_element().await.child(ns::BIND, "bind").is_none());
    phone.drop_connection();

    let mut desk = TestClient::new_online("desk", user_config(access, "ann", PASSWORD)).await;
    desk.send("<message to='ben@vesta.example' type='chat'><body>copied</body></message>").await;
    desk.ping().await;
    let elsewhere = Endpoints { starttls_addresses: access.starttls_addresses[1..].to_vec(), ..access.clone() };
    let resume = format!("<resume xmlns='urn:xmpp:sm:3' h='0' previd='{}'/>{bind}", enabled.attribute("id").unwrap());
    let (mut phone, resumed) = authenticate_with_token(&elsewhere, "phone", &issued_token(&success), "", &resume).await;
    assert!(
        resumed.child(ns::STREAM_MANAGEMENT, "resumed").is_some() && resumed.child(ns::BIND2, "bound").is_none(),
        "{resumed:?}"
    );
    assert!(to_xml(&phone.receive_element().await).contains("copied"));
    let session = ctl_json(access, &format!("session show {address}")).await;
    assert_eq!(
        (&session["mechanism"], &session["key_exchange"]),
        (&"HT-SHA-256-NONE".into(), &"X25519MLKEM768".into())
    );

    // A failed resumption binds instead, and the device's new session replaces its old one.
    let (_, bound) = authenticate_with_token(
        access,
        "phone",
        &issued_token(&resumed),
        "",
        &format!("<resume xmlns='urn:xmpp:sm:3' h='0' previd='1-x'/>{bind}"),
    )
    .await;
    assert!(bound.child(ns::STREAM_MANAGEMENT, "failed").is_some() && to_xml(&bound).contains(&address), "{bound:?}");
    assert!(to_xml(phone.receive_until_closed().await.last().unwrap()).contains("conflict"));
}

#[tokio::test]
async fn the_client_library_resumes_with_its_token_and_falls_back_to_the_password() {
    let server = SingleServer::start().await;
    let access = &server.endpoints;
    let store = Arc::new(Mutex::new(None));
    access.add_user(ANN_JID).await;
    let relay = Relay::start(access.direct_tls_addresses[0]).await;
    let mut config =
        user_config(access, "ann", PASSWORD).with_device(user_agent("phone")).with_token_store(store.clone());
    config.server = vesta_client::Server::Discover;
    config.reconnect = Some(Backoff::default());
    let config = config.with_server("127.0.0.1", relay.address.port(), Security::DirectTls);
    let (client, mut events) = Client::connect(config.clone()).await.unwrap();
    client.ping(None).await.unwrap();
    let address = client.jid().unwrap();
    relay.cut_connections();
    with_timeout("the resumption", async { while !matches!(events.next().await.unwrap(), Event::Resumed) {} }).await;
    client.ping(None).await.unwrap();
    assert_eq!(ctl_json(access, &format!("session show {address}")).await["mechanism"], "HT-SHA-256-EXPR");
    assert!(client.session().unwrap().features.child(ns::CLIENT_STATE, "csi").is_some());
    client.close().await;

    let without_password = vesta_client::Config { password: "".into(), ..config.clone() };
    assert_eq!(login_outcome(&without_password).await, "HT-SHA-256-EXPR");
    let revoked = store.load();
    access.run_ctl_with_retry(&["user", "passwd", ANN_JID], &format!("{PASSWORD}\n")).await;
    assert_eq!(login_outcome(&without_password).await, "not-authorized");
    assert!(store.load().is_none());
    store.save(revoked);
    assert_eq!(login_outcome(&config).await, "SCRAM-SHA-512-PLUS");
    assert_eq!(login_outcome(&config).await, "HT-SHA-256-EXPR");
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn an_account_with_only_sha1_gains_the_stronger_verifiers() {
    let database = postgres::create_database().await;
    let server = start_server(&format!("storage.url = '{database}'")).await;
    server.endpoints.add_user(ANN_JID).await;
    postgres::execute_sql(&database, "DELETE FROM credentials WHERE hash <> (SELECT MIN(hash) FROM credentials)").await;
    let only = |hash| vesta_client::Config {
        mechanisms: vec![Mechanism::Scram { hash, plus: true }],
        ..user_config(&server.endpoints, "ann", PASSWORD)
    };
    assert_eq!(login_outcome(&only(Hash::Sha512)).await, "not-authorized");
    assert_eq!(login_outcome(&only(Hash::Sha1).with_device(user_agent("phone"))).await, "SCRAM-SHA-1-PLUS");
    for hash in [Hash::Sha1, Hash::Sha256, Hash::Sha512] {
        assert!(login_outcome(&only(hash)).await.starts_with("SCRAM"));
    }
}

#[tokio::test]
#[ignore = "needs Node.js: tests/run --ci"]
async fn xmpp_js_logs_in_with_sasl2_and_resumes_with_fast() {
    let server = SingleServer::start().await;
    server.endpoints.add_user(ANN_JID).await;
    let process_options = ProcessOptions {
        environment: vec![(
            "NODE_EXTRA_CA_CERTS".into(),
            server.endpoints.certificate.certificate_path.display().to_string(),
        )],
        ..ProcessOptions::default()
    };
    let url = format!("xmpp://{}", server.endpoints.starttls_addresses[0]);
    start_node_script(
        "fast.js",
        &[&url, DOMAIN, "ann", PASSWORD],
        &server.directory().join("node.log"),
        &process_options,
    )
    .await
    .wait_for_log("passed")
    .await;
}
