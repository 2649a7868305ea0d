//! Tests that streams, resumption and push registrations are revoked when the account's earlier logins are invalidated,
//! which raises its credential generation counter (threat T20).

use vesta_client::xmpp::ns;
use vesta_client::xmpp::sasl::encode_base64;
use vesta_tests::deployment::{Cluster, DOMAIN, Endpoints, Options, PASSWORD, SingleServer};
use vesta_tests::player::TestClient;

use super::fast::authenticate_with_password;
use super::{assert_closed_with, user_agent, user_config};
use crate::fixtures::{account_jid, ctl_json, open_tls_stream, run_ctl, start_server, to_xml};

const ANN_JID: &str = "ann@vesta.example";
const BIND_REQUEST: &str = "<iq type='set' id='bind'><bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'/></iq>";

/// Returns a stream that has authenticated but has not bound a resource.
async fn unbound_stream(access: &Endpoints) -> TestClient {
    let (mut player, _) = open_tls_stream(user_config(access, "ann", "")).await;
    let message = encode_base64(format!("\0ann\0{PASSWORD}").as_bytes());
    player.send(&format!("<auth xmlns='{}' mechanism='PLAIN'>{message}</auth>", ns::SASL)).await;
    assert_eq!(player.receive_element().await.name(), "success");
    player.stream().restart();
    player.open_stream().await;
    player.receive_element().await;
    player
}

async fn assert_revoked_streams_cannot_bind(access: &Endpoints) {
    access.add_user(ANN_JID).await;
    for commands in [
        &["user passwd ANN"][..],
        &["user lock ANN", "user unlock ANN"],
        &["role grant ANN operator"],
        &["user remove ANN", "user add ANN"],
        &["user lock ANN"],
    ] {
        let mut streams = [unbound_stream(access).await, authenticate_with_password(access, "").await.0];
        for command in commands {
            access
                .run_ctl_with_retry(
                    &Vec::from_iter(command.replace("ANN", ANN_JID).split(' ')),
                    &format!("{PASSWORD}\n"),
                )
                .await;
        }
        for stream in &mut streams {
            stream.send(BIND_REQUEST).await;
            assert_closed_with(stream, "").await;
        }
    }
    run_ctl(access, &format!("user unlock {ANN_JID}")).await;
    let (mut revoked, _) = authenticate_with_password(access, "").await;
    let device = ctl_json(access, &format!("user clients {ANN_JID}")).await["items"][0]["id"].take();
    run_ctl(access, &format!("user revoke {ANN_JID} {}", device.as_str().expect("an id"))).await;
    revoked.send(BIND_REQUEST).await;
    assert_closed_with(&mut revoked, "revoked").await;

    let mut current = unbound_stream(access).await;
    current.send(BIND_REQUEST).await;
    assert_eq!(current.receive_element().await.attribute("type"), Some("result"));
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn stream_cannot_bind_after_its_access_is_revoked() {
    assert_revoked_streams_cannot_bind(&SingleServer::start().await.endpoints).await;
    assert_revoked_streams_cannot_bind(&Cluster::start().await.endpoints).await;
}

#[tokio::test]
async fn stream_authenticated_with_the_old_password_cannot_resume() {
    let server = start_server("modules.registration.enabled = true").await;
    server.endpoints.add_user(ANN_JID).await;
    let mut thief = unbound_stream(&server.endpoints).await;
    let mut ann = TestClient::new_logged_in("ann", user_config(&server.endpoints, "ann", PASSWORD)).await;
    ann.send("<enable xmlns='urn:xmpp:sm:3' resume='true'/>").await;
    let id = ann.receive_element().await.attribute("id").expect("resumption").to_owned();
    let change = "<query xmlns='jabber:iq:register'><username>ann</username><password>another</password></query>";
    assert_eq!(ann.send_iq("type='set'", change).await.attribute("type"), Some("result"));
    thief.send(&format!("<resume xmlns='urn:xmpp:sm:3' previd='{id}' h='1'/>")).await;
    assert!(to_xml(&thief.receive_element().await).contains("not-authorized"));
    ann.ping().await;
}

#[tokio::test]
async fn device_revocation_and_password_change_remove_push_registrations() {
    let server = SingleServer::start().await;
    let access = &server.endpoints;
    access.add_user(ANN_JID).await;
    access.add_user(&account_jid("pusher")).await;
    let mut pusher = TestClient::new_online("pusher", access.client_config(&format!("pusher@{DOMAIN}/app"), 0)).await;
    let enable = async |device: &str| {
        let mut ann =
            TestClient::new_logged_in("ann", user_config(access, "ann", PASSWORD).with_device(user_agent(device)))
                .await;
        let request = format!("<enable xmlns='urn:xmpp:push:0' jid='pusher@{DOMAIN}/app' node='{device}'/>");
        assert_eq!(ann.send_iq("type='set'", &request).await.attribute("type"), Some("result"));
        ann.close_stream().await;
    };
    // Push notifications are sent in the order of their registrations, so the first notification proves that no older
    // registration remains.
    let mut assert_first_notified = async |expected: &str| {
        pusher.send(&format!("<message to='{ANN_JID}' type='chat'><body>wake up</body></message>")).await;
        let notification = to_xml(&pusher.wait_for("a notification", |it| to_xml(it).contains("<publish")).await);
        assert!(notification.contains(&format!("node='{expected}'")), "{notification}");
    };
    enable("stolen").await;
    let device = ctl_json(access, &format!("user clients {ANN_JID}")).await["items"][0]["id"].take();
    enable("kept").await;
    run_ctl(access, &format!("user revoke {ANN_JID} {}", device.as_str().unwrap())).await;
    assert_first_notified("kept").await;
    access.run_ctl_with_retry(&["user", "passwd", ANN_JID], &format!("{PASSWORD}\n")).await;
    enable("new").await;
    assert_first_notified("new").await;
}

#[tokio::test]
async fn registration_without_a_to_attribute_uses_the_streams_host() {
    let options = Options {
        hosts: vec!["other.vesta.example".into()],
        ..Options::with_overrides("modules.registration.enabled = true")
    };
    let server = SingleServer::start_with(&options).await;
    let (mut player, _) = open_tls_stream(server.endpoints.client_config("ann@other.vesta.example", 0)).await;
    player.send("<iq type='set' id='r'><query xmlns='jabber:iq:register'><username>ann</username><password>pw</password></query></iq>").await;
    assert_eq!(player.receive_element().await.attribute("type"), Some("result"));
    for (host, users) in [(DOMAIN, 0), ("other.vesta.example", 1)] {
        assert_eq!(ctl_json(&server.endpoints, &format!("user count {host}")).await["users"], users, "{host}");
    }
}
