//! Tests that streams, resumption and push registrations are revoked when the account's credential generation rises (threat T20).

use vesta_client::xmpp::ns;
use vesta_client::xmpp::sasl::encode_base64;
use vesta_tests::deployment::{Access, Cluster, DOMAIN, Options, PASSWORD, Single};
use vesta_tests::player::Player;
use vesta_tests::run;

use super::fast::authenticate_with_password;
use super::{assert_closed_with, ctl_json, open_tls_stream, to_xml, user_agent, user_config};
use crate::fixtures::address;
use crate::plugins::ctl;

const ANN: &str = "ann@vesta.example";
const BIND_REQUEST: &str = "<iq type='set' id='bind'><bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'/></iq>";

/// Returns a stream that has authenticated but has not bound a resource.
async fn unbound_stream(access: &Access) -> Player {
    let (mut player, _) = open_tls_stream(user_config(access, "ann", "")).await;
    let message = encode_base64(format!("\0ann\0{PASSWORD}").as_bytes());
    player.send(&format!("<auth xmlns='{}' mechanism='PLAIN'>{message}</auth>", ns::SASL)).await;
    assert_eq!(player.receive_element().await.name(), "success");
    player.stream().restart();
    player.open_stream().await;
    player.receive_element().await;
    player
}

async fn assert_revoked_streams_cannot_bind(access: &Access) {
    access.add_user(ANN).await;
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
                .ctl_with_retry(&Vec::from_iter(command.replace("ANN", ANN).split(' ')), &format!("{PASSWORD}\n"))
                .await;
        }
        for stream in &mut streams {
            stream.send(BIND_REQUEST).await;
            assert_closed_with(stream, "").await;
        }
    }
    ctl(access, &format!("user unlock {ANN}")).await;
    let (mut revoked, _) = authenticate_with_password(access, "").await;
    let device = ctl_json(access, &format!("user clients {ANN}")).await["items"][0]["id"].take();
    ctl(access, &format!("user revoke {ANN} {}", device.as_str().expect("an id"))).await;
    revoked.send(BIND_REQUEST).await;
    assert_closed_with(&mut revoked, "revoked").await;

    let mut current = unbound_stream(access).await;
    current.send(BIND_REQUEST).await;
    assert_eq!(current.receive_element().await.attribute("type"), Some("result"));
}

#[test]
fn stream_cannot_bind_after_its_access_is_revoked() {
    run(async {
        assert_revoked_streams_cannot_bind(&Single::start().await.access).await;
        assert_revoked_streams_cannot_bind(&Cluster::start().await.access).await;
    });
}

#[test]
fn stream_authenticated_with_the_old_password_cannot_resume() {
    run(async {
        let server = Single::start_with(&Options::with_overrides("modules.registration.enabled = true")).await;
        server.access.add_user(ANN).await;
        let (mut thief, mut ann) = (
            unbound_stream(&server.access).await,
            Player::logged_in("ann", user_config(&server.access, "ann", PASSWORD)).await,
        );
        ann.send("<enable xmlns='urn:xmpp:sm:3' resume='true'/>").await;
        let id = ann.receive_element().await.attribute("id").expect("resumption").to_owned();
        let change = "<query xmlns='jabber:iq:register'><username>ann</username><password>another</password></query>";
        assert_eq!(ann.send_iq("type='set'", change).await.attribute("type"), Some("result"));
        thief.send(&format!("<resume xmlns='urn:xmpp:sm:3' previd='{id}' h='1'/>")).await;
        assert!(to_xml(&thief.receive_element().await).contains("not-authorized"));
        ann.ping().await;
    });
}

#[test]
fn device_revocation_and_password_change_remove_push_registrations() {
    run(async {
        let server = Single::start().await;
        let access = &server.access;
        access.add_user(ANN).await;
        access.add_user(&address("pusher")).await;
        let mut pusher = Player::online("pusher", access.client(&format!("pusher@{DOMAIN}/app"), 0)).await;
        let enable = async |device: &str| {
            let mut ann =
                Player::logged_in("ann", user_config(access, "ann", PASSWORD).with_device(user_agent(device))).await;
            let request = format!("<enable xmlns='urn:xmpp:push:0' jid='pusher@{DOMAIN}/app' node='{device}'/>");
            assert_eq!(ann.send_iq("type='set'", &request).await.attribute("type"), Some("result"));
            ann.close_stream().await;
        };
        // Notifications are sent in registration order, so the first one proves that no older registration remains.
        let mut assert_first_notified = async |expected: &str| {
            pusher.send(&format!("<message to='{ANN}' type='chat'><body>wake up</body></message>")).await;
            let notification = to_xml(&pusher.wait_for("a notification", |it| to_xml(it).contains("<publish")).await);
            assert!(notification.contains(&format!("node='{expected}'")), "{notification}");
        };
        enable("stolen").await;
        let device = ctl_json(access, &format!("user clients {ANN}")).await["items"][0]["id"].take();
        enable("kept").await;
        ctl(access, &format!("user revoke {ANN} {}", device.as_str().unwrap())).await;
        assert_first_notified("kept").await;
        access.ctl_with_retry(&["user", "passwd", ANN], &format!("{PASSWORD}\n")).await;
        enable("new").await;
        assert_first_notified("new").await;
    });
}

#[test]
fn registration_without_a_to_attribute_uses_the_streams_host() {
    run(async {
        let options = Options {
            hosts: vec!["other.vesta.example".into()],
            ..Options::with_overrides("modules.registration.enabled = true")
        };
        let server = Single::start_with(&options).await;
        let (mut player, _) = open_tls_stream(server.access.client("ann@other.vesta.example", 0)).await;
        player.send("<iq type='set' id='r'><query xmlns='jabber:iq:register'><username>ann</username><password>pw</password></query></iq>").await;
        assert_eq!(player.receive_element().await.attribute("type"), Some("result"));
        for (host, users) in [(DOMAIN, 0), ("other.vesta.example", 1)] {
            assert_eq!(ctl_json(&server.access, &format!("user count {host}")).await["users"], users, "{host}");
        }
    });
}
