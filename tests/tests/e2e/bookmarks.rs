//! Tests shared bookmarks in a cluster, with their `vesta ctl` commands.

use vesta_client::xmpp::{Element, ns};
use vesta_tests::deployment::{Cluster, DOMAIN};
use vesta_tests::player::TestClient;

use crate::fixtures::wait_until;

const NODE: &str = "urn:xmpp:bookmarks:1";

fn contains(stanza: &Element, text: &str) -> bool {
    String::from_utf8_lossy(&stanza.to_bytes("")).contains(text)
}

async fn send_pubsub(client: &mut TestClient, kind: &str, request: &str) -> Element {
    client.send_iq(&format!("type='{kind}'"), &format!("<pubsub xmlns='{}'>{request}</pubsub>", ns::PUBSUB)).await
}

/// Waits until each client is notified of the bookmark `name`, or of a retraction, and checks that a read agrees.
async fn expect_bookmark(clients: &mut [TestClient], name: Option<&str>) {
    for client in clients {
        let event = name.unwrap_or("<retract");
        client.wait_for(event, |it| it.name() == "message" && contains(it, event)).await;
        let items = send_pubsub(client, "get", &format!("<items node='{NODE}'/>")).await;
        assert_eq!(contains(&items, name.unwrap_or("<conference")), name.is_some(), "{items:?}");
    }
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn shared_bookmark_follows_changes_on_all_routers_and_after_a_failover() {
    let mut cluster = Cluster::start().await;
    let access = cluster.endpoints.clone();
    let ctl = async |line: String| access.run_ctl_with_retry(&Vec::from_iter(line.split(' ')), "").await;
    let names = Vec::from_iter((0..8).map(|number| format!("clerk{number}")));
    let mut clients = Vec::new();
    for (number, name) in names.iter().enumerate() {
        let account = format!("{name}@{DOMAIN}");
        access.add_user(&account).await;
        let config = access.client_config(&format!("{account}/pc"), number % 2);
        let mut client = TestClient::new_online(name, config).await;
        send_pubsub(&mut client, "set", &format!("<create node='{NODE}'/>")).await;
        send_pubsub(&mut client, "set", &format!("<subscribe node='{NODE}' jid='{account}'/>")).await;
        clients.push(client);
    }
    ctl(format!("group create {DOMAIN} Staff --shared-with nobody")).await;
    ctl(format!("bookmark create {DOMAIN} Desk desk@rooms.{DOMAIN} --autojoin --groups Staff")).await;
    assert!(ctl(format!("group bookmarks {DOMAIN} Staff")).await.contains("desk@"));
    ctl(format!("group add {DOMAIN} Staff {}", names.join(" "))).await;
    expect_bookmark(&mut clients, Some("Desk")).await;

    cluster.routers[1].process.kill().await;
    wait_until("a failover", async || cluster.others_lead_all_shards(1).await).await;
    for client in &mut clients {
        client.ping().await;
    }
    ctl(format!("bookmark update {DOMAIN} Desk --label Helpdesk --accounts clerk0")).await;
    expect_bookmark(&mut clients, Some("Helpdesk")).await;
    cluster.routers[1].restart();
    cluster.wait_for_stable_placement().await;

    ctl(format!("group delete {DOMAIN} Staff")).await;
    expect_bookmark(&mut clients[1..], None).await;
    assert!(!ctl(format!("bookmark list {DOMAIN}")).await.contains("Staff"));
    ctl(format!("bookmark update {DOMAIN} Desk --everybody")).await;
    expect_bookmark(&mut clients[1..], Some("Helpdesk")).await;
    ctl(format!("bookmark delete {DOMAIN} Desk")).await;
    expect_bookmark(&mut clients, None).await;
}
