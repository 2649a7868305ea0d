//! The table's columns for what only a cluster has: each router's copy of the replicated state. The scene also gets
//! hibernating sessions, and a queue for a server that never answers.

use std::collections::BTreeSet;

use tokio::net::TcpListener;
use vesta_client::xmpp::ns;
use vesta_tests::deployment::{Cluster, DOMAIN, Options};
use vesta_tests::http::fetch_metric;
use vesta_tests::player::TestClient;
use vesta_tests::{poll_until, postgres};

use super::Database;
use super::snapshots::Snapshot;
use crate::fixtures::run_ctl;
use crate::lifecycle::scene::{self, ACCOUNT, NAME, OUTSIDER, Scene, TENANT, UNARCHIVED_ROOM, join, send_message, set};
use crate::lifecycle::table::{self, Event};

const PEER: &str = "partner.test";
/// The owner of a sleeping phone. It is no contact of the account, so its session records directed presence.
const STRANGER: &str = "fay@vesta.example";
/// A status text that is set after the event, so a snapshot that has it is fresh.
const MARKER: &str = "fresh-snapshot";
/// A shard takes a snapshot after this many Raft entries.
const ENTRIES_BETWEEN_SNAPSHOTS: usize = 1024;

/// The further rows in which the address stays: the row, the events, and the reason.
const KEPT: &[(&str, &[Event], &str)] = &[
    (
        "snapshot directed presence",
        &Event::ALL,
        "another user's session lists the recipients of its directed presence until it ends; `next_owner` checks that no \
         heir gains from it",
    ),
    (
        "snapshot unacked message",
        &[Event::Rename, Event::Removal, Event::DomainDeletion],
        "a message that waits for another user's phone is delivered as it was sent",
    ),
    (
        "table log_entries",
        &[Event::Rename, Event::Erasure],
        "a message for another server stays queued until it is delivered or bounces",
    ),
];

fn kept_rows(event: Event) -> BTreeSet<&'static str> {
    KEPT.iter().filter(|(_, events, _)| events.contains(&event)).map(|(row, ..)| *row).collect()
}

async fn start_cluster(peer: &TcpListener) -> (Cluster, Database) {
    let address = peer.local_addr().expect("an address");
    let overrides = format!(
        "cluster.shards = 1
        clients.resume_timeout = '1 s'
        federation.starttls = ['127.0.0.1:0']
        federation.allow = ['{PEER}']
        federation.routes = {{ '{PEER}' = '{address}' }}"
    );
    let url = postgres::create_database().await;
    let cluster = Cluster::start_on_database(&Options { overrides, ..scene::options() }, &url).await;
    (cluster, Database::Postgres(url))
}

/// Adds a phone of `account` that is in a room, has sent its presence to `contact`, and has lost its connection.
async fn add_sleeping_phone(scene: &Scene, account: &str, contact: &str, nick: &str) {
    let mut phone =
        TestClient::new_online("phone", scene.endpoints.client_config(&format!("{account}/phone"), 0)).await;
    set(&mut phone, "", &format!("<enable xmlns='urn:xmpp:push:0' jid='{}' node='n'/>", scene.outsider.address()))
        .await;
    join(&mut phone, UNARCHIVED_ROOM, nick).await;
    phone.send(&format!("<presence to='{contact}'/>")).await;
    phone.send(&format!("<enable xmlns='{}' resume='true'/>", ns::STREAM_MANAGEMENT)).await;
    phone.wait_for("stream management", |it| it.name() == "enabled").await;
    phone.drop_connection();
}

async fn fill_queues(cluster: &Cluster, scene: &mut Scene) {
    run_ctl(&scene.endpoints, &format!("setting reset modules.access_lists.blocked --domain {DOMAIN}")).await;
    run_ctl(&scene.endpoints, &format!("setting reset modules.access_lists.allowed --domain {TENANT}")).await;
    poll_until("the block to end", async || {
        let query = format!("<query xmlns='{}'/>", ns::DISCO_INFO);
        let answer = scene.user.send_iq(&format!("type='get' to='{UNARCHIVED_ROOM}'"), &query).await;
        (answer.attribute("type") == Some("result")).then_some(())
    })
    .await;
    add_sleeping_phone(scene, ACCOUNT, OUTSIDER, "princess").await;
    scene.endpoints.add_user(STRANGER).await;
    add_sleeping_phone(scene, STRANGER, ACCOUNT, "fay").await;
    poll_until("the sessions to hibernate", async || {
        let mut sum = 0;
        for router in &cluster.routers {
            sum += fetch_metric(router.http_address, "vesta_router_sessions_hibernating").await?;
        }
        (sum == 2).then_some(())
    })
    .await;
    let phone = format!("{STRANGER}/phone");
    for content in ["<body>stored</body>", "<body>unstored</body><no-store xmlns='urn:xmpp:hints'/>"] {
        send_message(&mut scene.user, "chat", &phone, content).await;
        send_message(&mut scene.user, "chat", &format!("pam@{PEER}"), content).await;
    }
    send_message(&mut scene.user, "groupchat", UNARCHIVED_ROOM, "<body>posted</body>").await;
    scene.user.ping().await;
}

/// Changes a session's state until the shard has taken a snapshot, and returns each router's copy.
async fn take_snapshots(cluster: &Cluster) -> Vec<Snapshot> {
    let account = format!("filler@{DOMAIN}");
    cluster.endpoints.add_user(&account).await;
    let mut client = TestClient::new_online("filler", cluster.endpoints.client_config(&account, 0)).await;
    client.send(&format!("<presence><status>{MARKER}</status></presence>")).await;
    client.ping().await;
    client.send(&format!("<enable xmlns='{}'/>", ns::STREAM_MANAGEMENT)).await;
    client.wait_for("stream management", |it| it.name() == "enabled").await;
    let mut answered = 0;
    let mut snapshots = Vec::new();
    for _ in 0..8 {
        for _ in 0..ENTRIES_BETWEEN_SNAPSHOTS / 4 {
            for action in ["enable", "disable"] {
                set(&mut client, "", &format!("<{action} xmlns='urn:xmpp:carbons:2'/>")).await;
                answered += 1;
                // An ack request hastens the commit, so each change gets a Raft entry of its own.
                let namespace = ns::STREAM_MANAGEMENT;
                client.send(&format!("<a xmlns='{namespace}' h='{answered}'/><r xmlns='{namespace}'/>")).await;
                let count = answered.to_string();
                client.wait_for("an ack", |it| it.attribute("h") == Some(&count)).await;
            }
        }
        for router in &cluster.routers[snapshots.len()..] {
            let Some(snapshot) = Snapshot::read_with_marker(router, MARKER).await else { break };
            snapshots.push(snapshot);
        }
        if snapshots.len() == cluster.routers.len() {
            return snapshots;
        }
    }
    panic!("only {} routers have taken a snapshot", snapshots.len());
}

async fn check_column(event: Event) {
    let peer = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let (cluster, database) = start_cluster(&peer).await;
    let mut scene = Box::pin(Scene::build(cluster.endpoints.clone(), database)).await;
    Box::pin(fill_queues(&cluster, &mut scene)).await;
    run_ctl(&cluster.endpoints, &event.command()).await;

    let snapshots = take_snapshots(&cluster).await;
    let mut found = BTreeSet::from_iter(snapshots.iter().flat_map(|snapshot| snapshot.search(NAME)));
    // The other tests check these rows of the database.
    let mut listed = table::rows_kept_after(event);
    if matches!(event, Event::Rename | Event::Removal) {
        // The text of a rule's report names the sender, and is indexed for as long as the report is stored.
        listed.insert("table search_entries");
    }
    let places = scene.database.search().await;
    found.extend(places.iter().map(|place| table::row_of(place)).filter(|row| !listed.contains(row)));
    assert_eq!(found, kept_rows(event), "after {event:?}");
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn erasure_leaves_the_address_in_replicated_state_only_where_listed() {
    Box::pin(check_column(Event::Erasure)).await;
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn rename_leaves_the_address_in_replicated_state_only_where_listed() {
    Box::pin(check_column(Event::Rename)).await;
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn removal_leaves_the_address_in_replicated_state_only_where_listed() {
    Box::pin(check_column(Event::Removal)).await;
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn deletion_of_the_domain_leaves_the_address_in_replicated_state_only_where_listed() {
    Box::pin(check_column(Event::DomainDeletion)).await;
}
