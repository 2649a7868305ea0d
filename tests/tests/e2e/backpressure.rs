//! Tests backpressure: a client that sends many requests in one write is slowed down, and gets every answer.

use std::time::Duration;

use vesta_client::xmpp::ns;
use vesta_tests::deployment::{Cluster, DOMAIN, Endpoints, SingleServer};
use vesta_tests::player::TestClient;

/// How long the client takes to answer an ack request. Without backpressure, the server's queue of stanzas for the
/// client would fill up meanwhile.
const ACK_DELAY: Duration = Duration::from_millis(50);

/// Sends `count` copies of a stanza at once and reads as many answers, in order. If `enable` is set, stream management
/// is turned on with these attributes on `<enable/>`.
async fn check_pipelined_requests(access: &Endpoints, enable: Option<&str>, count: usize, stanza: &str) {
    let mut player = TestClient::new_logged_in("romeo", access.client_config(&format!("romeo@{DOMAIN}/bot"), 0)).await;
    if let Some(attributes) = enable {
        player.send(&format!("<enable xmlns='{}' {attributes}/>", ns::STREAM_MANAGEMENT)).await;
        player.wait_for("<enabled/>", |it| it.name() == "enabled").await;
    }
    player.send(&(0..count).map(|id| stanza.replace("{id}", &id.to_string())).collect::<String>()).await;
    let mut received = 0;
    while received < count {
        let element = player.receive_element().await;
        if element.is(ns::STREAM_MANAGEMENT, "r") {
            tokio::time::sleep(ACK_DELAY).await;
            player.send(&format!("<a xmlns='{}' h='{received}'/>", ns::STREAM_MANAGEMENT)).await;
            continue;
        }
        let is_answer =
            element.attribute("id") == Some(&received.to_string()) && element.attribute("type") != Some("error");
        assert!(is_answer, "after {received} answers: {element:?}");
        received += 1;
    }
    player.close_stream().await;
}

async fn assert_every_request_is_answered(access: &Endpoints) {
    for (name, bytes) in [("romeo", 12_000), ("juliet", 120_000)] {
        access.add_user(&format!("{name}@{DOMAIN}")).await;
        let mut player = TestClient::new_logged_in(name, access.client_config(&format!("{name}@{DOMAIN}"), 0)).await;
        let card = format!("<vCard xmlns='vcard-temp'><DESC>{}</DESC></vCard>", "x".repeat(bytes));
        assert_eq!(player.send_iq("type='set'", &card).await.attribute("type"), Some("result"));
        player.close_stream().await;
    }
    let vcard =
        |name: &str| format!("<iq type='get' id='{{id}}' to='{name}@{DOMAIN}'><vCard xmlns='vcard-temp'/></iq>");
    for enable in [Some("resume='true'"), Some(""), None] {
        check_pipelined_requests(access, enable, 600, &vcard("romeo")).await;
        check_pipelined_requests(access, enable, 100, &vcard("juliet")).await;
    }
    // Request more answers than fit in the server's outbound queue for the session.
    check_pipelined_requests(
        access,
        Some("resume='true'"),
        2_500,
        "<iq type='get' id='{id}'><query xmlns='jabber:iq:roster'/></iq>",
    )
    .await;
}

#[tokio::test]
#[ignore = "slow: tests/run --full extended"]
async fn pipelined_requests_are_all_answered_by_one_process() {
    async { assert_every_request_is_answered(&SingleServer::start().await.endpoints).await }.await;
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn pipelined_requests_are_all_answered_by_a_cluster() {
    async { assert_every_request_is_answered(&Cluster::start().await.endpoints).await }.await;
}
