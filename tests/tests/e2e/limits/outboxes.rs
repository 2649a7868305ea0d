//! Tests the limits on stanzas that clients have not acknowledged.

use vesta_tests::deployment::{DOMAIN, SingleServer};
use vesta_tests::player::TestClient;
use vesta_xmpp::ns;

use super::new_user;
use crate::fixtures::to_xml;

/// Logs in and enables stream management. The client sends no acks automatically.
async fn stream_management_session(server: &SingleServer, address: &str) -> TestClient {
    let mut player = TestClient::new_logged_in(address, server.endpoints.client_config(address, 0)).await;
    player.send("<enable xmlns='urn:xmpp:sm:3'/>").await;
    player.wait_for("stream management", |it| it.name() == "enabled").await;
    player
}

/// Sends `count` headline messages of 200 KB each.
async fn send_message_flood(sender: &mut TestClient, to: &str, count: usize) {
    let message = format!("<message type='headline' to='{to}'><body>{}</body></message>", "x".repeat(200_000));
    for _ in 0..count {
        sender.send(&message).await;
    }
}

/// Slightly exceeds the limit `limit_name`, and returns the server's refusal. Returns `None` if this file does not test
/// that limit.
pub async fn exceed_limit(server: &SingleServer, limit_name: &str, name: &str) -> Option<String> {
    let reader = format!("{name}-reader@{DOMAIN}");
    match limit_name {
        "unacknowledged stanzas of all sessions" => {
            server.endpoints.add_user(&reader).await;
            let mut sender = new_user(server, name).await;
            let mut sessions = Vec::new();
            for number in 0..6 {
                sessions.push(stream_management_session(server, &format!("{reader}/{number}")).await);
                send_message_flood(&mut sender, &format!("{reader}/{number}"), 15).await;
            }
            sessions[0].ping().await;
            Some(to_xml(&sessions[5].wait_for("its end", |it| it.is(ns::STREAM, "error")).await))
        }
        "stanzas that a slow client has not acknowledged" => {
            server.endpoints.add_user(&reader).await;
            let mut flooder = new_user(server, name).await;
            let mut phone = stream_management_session(server, &format!("{reader}/phone")).await;
            let address = phone.address().to_owned();
            send_message_flood(&mut flooder, &address, 10).await;
            for _ in 0..10 {
                phone.wait_for("a message", |it| it.name() == "message").await;
            }
            phone.send("<a xmlns='urn:xmpp:sm:3' h='1'/>").await;
            phone.ping().await;
            send_message_flood(&mut flooder, &address, 30).await;
            let refusal = flooder.wait_for("a refusal", |it| it.attribute("type") == Some("error")).await;
            let mut friend = new_user(server, &format!("{name}-friend")).await;
            friend.send(&format!("<message id='hello' to='{address}'><body>Hello</body></message>")).await;
            phone.wait_for("the friend's message", |it| it.attribute("id") == Some("hello")).await;
            Some(to_xml(&refusal))
        }
        _ => None,
    }
}
