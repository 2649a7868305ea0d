//! Tests clients that are rarely connected: sleeping phones, and bots that fetch their messages and quit.

use vesta_client::xmpp::sasl::encode_base64;
use vesta_client::xmpp::{Element, ns};
use vesta_tests::deployment::{Cluster, DOMAIN, Endpoints, Options, PASSWORD};
use vesta_tests::http::fetch_metric;
use vesta_tests::player::TestClient;
use vesta_tests::poll_until;

use crate::fixtures::{add_users, open_tls_stream, restart, start_server, to_xml};

const ROOM: &str = "garden@rooms.vesta.example";

async fn online_client(access: &Endpoints, address: &str, manager: usize) -> TestClient {
    TestClient::new_online(address, access.client_config(&address.replace('@', &format!("@{DOMAIN}")), manager)).await
}

fn has_body(body: &str) -> impl Fn(&Element) -> bool {
    move |stanza| stanza.child(ns::CLIENT, "body").is_some_and(|it| it.text() == body)
}

/// Joins Romeo and Juliet's phone to a room, enables push and resumption on the phone, and drops its connection.
/// Returns Romeo's client, which also acts as the push app server, and the phone's resumption id.
async fn set_up_sleeping_phone(access: &Endpoints, manager: usize) -> (TestClient, String) {
    add_users(access, &["romeo", "juliet"]).await;
    let mut romeo = online_client(access, "romeo@/pc", manager).await;
    let mut phone = online_client(access, "juliet@/phone", 0).await;
    phone.send_iq("type='set'", &format!("<enable xmlns='urn:xmpp:push:0' jid='{}' node='n'/>", romeo.address())).await;
    for (player, nick) in [(&mut romeo, "romeo"), (&mut phone, "juliet")] {
        player.send(&format!("<presence to='{ROOM}/{nick}'><x xmlns='{}'/></presence>", ns::MUC)).await;
        player.wait_for("the subject", |it| it.child(ns::CLIENT, "subject").is_some()).await;
        let open = format!("<query xmlns='{}'><x xmlns='jabber:x:data' type='submit'/></query>", ns::MUC_OWNER);
        player.send_iq(&format!("type='set' to='{ROOM}'"), &open).await;
    }
    phone.send("<enable xmlns='urn:xmpp:sm:3' resume='true'/>").await;
    let enabled = phone.wait_for("stream management", |it| it.name() == "enabled").await;
    (romeo, enabled.attribute("id").expect("an id").to_owned())
}

async fn send_and_expect_push(romeo: &mut TestClient, to: &str, kind: &str, body: &str) {
    romeo.send(&format!("<message type='{kind}' to='{to}'><body>{body}</body></message>")).await;
    romeo.wait_for("a notification", |it| to_xml(it).contains("urn:xmpp:push:0")).await;
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn sleeping_phone_stays_in_its_room_while_every_node_restarts() {
    let mut cluster = Cluster::start_with(&Options::with_overrides("clients.resume_timeout = '1 s'")).await;
    let (mut romeo, id) = set_up_sleeping_phone(&cluster.endpoints, 1).await;
    poll_until("the session to hibernate", async || {
        let mut sum = 0;
        for router in &cluster.routers {
            sum += fetch_metric(router.http_address, "vesta_router_sessions_hibernating").await?;
        }
        (sum == 1).then_some(())
    })
    .await;
    send_and_expect_push(&mut romeo, ROOM, "groupchat", "before").await;
    cluster.managers[0].process.kill().await;
    cluster.managers[0].restart();
    for router in 0..cluster.routers.len() {
        cluster.routers[router].process.terminate().await;
        cluster.routers[router].restart();
        cluster.wait_until_ready().await;
    }
    cluster.wait_for_stable_placement().await;
    send_and_expect_push(&mut romeo, ROOM, "groupchat", "after").await;

    let (mut phone, _) = open_tls_stream(cluster.endpoints.client_config(&format!("juliet@{DOMAIN}"), 0)).await;
    let plain = encode_base64(format!("\0juliet\0{PASSWORD}").as_bytes());
    let resume =
        format!("<initial-response>{plain}</initial-response><resume xmlns='urn:xmpp:sm:3' h='0' previd='{id}'/>");
    phone.send(&format!("<authenticate xmlns='{}' mechanism='PLAIN'>{resume}</authenticate>", ns::SASL2)).await;
    let success = phone.receive_element().await;
    assert!(success.child(ns::STREAM_MANAGEMENT, "resumed").is_some(), "{}", to_xml(&success));
    for body in ["before", "after"] {
        phone.wait_for(body, has_body(body)).await;
    }
}

#[tokio::test]
async fn messages_for_a_sleeping_phone_become_offline_messages_when_the_single_process_stops() {
    let mut server = start_server("modules.archive.enabled = false").await;
    let (mut romeo, _) = set_up_sleeping_phone(&server.endpoints, 0).await;
    send_and_expect_push(&mut romeo, &format!("juliet@{DOMAIN}"), "chat", "Good night").await;
    restart(&mut server).await;
    let mut phone =
        TestClient::new_logged_in("juliet", server.endpoints.client_config(&format!("juliet@{DOMAIN}"), 0)).await;
    phone.send("<presence/>").await;
    phone.wait_for("the message", has_body("Good night")).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn offline_message_is_delivered_once_to_a_bot_that_quits_immediately() {
    let cluster = Cluster::start().await;
    let access = &cluster.endpoints;
    let address = format!("bot@{DOMAIN}");
    for account in [&address, &format!("romeo@{DOMAIN}")] {
        access.add_user(account).await;
    }
    let mut romeo = online_client(access, "romeo@/pc", 1).await;
    romeo.send("<enable xmlns='urn:xmpp:sm:3'/>").await;
    for round in 1..=20 {
        romeo.send(&format!("<message type='chat' to='{address}'><body>{round}</body></message>")).await;
        romeo.send("<r xmlns='urn:xmpp:sm:3'/>").await;
        romeo.wait_for("an ack", |it| it.attribute("h") == Some(&round.to_string())).await;
        let mut bot = TestClient::new_logged_in("bot", access.client_config(&address, 0)).await;
        bot.send("<presence/>").await;
        let first = bot.wait_for("a message", |it| it.name() == "message").await;
        bot.close_stream().await;
        assert!(has_body(&round.to_string())(&first), "round {round}: {}", to_xml(&first));
    }
}
