//! Tests federation between two clusters while nodes are killed.

use std::cell::Cell;
use std::time::Duration;

use vesta_tests::deployment::{Cluster, Options, free_address};
use vesta_tests::{http, postgres};

use super::user::{User, exercise_features};
use super::{FederatedDomain, TestCa, peer_status};
use crate::fixtures::wait_until;

const OUTAGE_DURATION: Duration = Duration::from_secs(60);

async fn start_federated_cluster(
    site: &FederatedDomain,
    other: &FederatedDomain,
    ca: &TestCa,
    shares_cluster_permit: bool,
) -> Cluster {
    let mut options = Options {
        shares_cluster_permit,
        ..site.server_options(ca, &(other.route_setting() + "[modules.offline]\nmessages_max = 100000"))
    };
    options.node_overrides.insert("manager-1".into(), format!("federation.starttls = ['{}']", free_address(None)));
    let mut cluster = Cluster::start_with(&options).await;
    site.add_users(&mut cluster.endpoints).await;
    cluster
}

#[tokio::test]
#[ignore = "two clusters and an outage of a minute; needs PostgreSQL: tests/run --full federation"]
async fn no_message_between_two_clusters_is_lost_duplicated_or_reordered() {
    let ca = TestCa::new("CA");
    let [verona, mantua] = ["verona.test", "mantua.test"].map(|domain| FederatedDomain::new(domain, &ca));
    let first = start_federated_cluster(&verona, &mantua, &ca, false).await;
    let mut mantua = start_federated_cluster(&mantua, &verona, &ca, true).await;
    let mut verona = first;
    exercise_features(
        verona.endpoints.client_config("juliet@verona.test", 1),
        mantua.endpoints.client_config("juliet@mantua.test", 1),
    )
    .await;

    let connected_manager =
        usize::from(peer_status(&verona.endpoints, "mantua.test").await["managers"][0] == "manager-1");
    let mut sender = User::new_online(verona.endpoints.client_config("romeo@verona.test", 1 - connected_manager)).await;
    let sent = Cell::new(0);
    let traffic = async {
        loop {
            sender.send_chat("romeo@mantua.test", &sent.replace(sent.get() + 1).to_string());
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    let more_traffic = async || {
        let goal = sent.get() + 100;
        wait_until("more messages", async || sent.get() > goal).await;
    };
    let faults = async {
        more_traffic().await;
        verona.managers[connected_manager].process.kill().await;
        more_traffic().await;
        // Find the router that leads the shard of the outgoing federation queue. Only its count of stanzas sent to the
        // remote server rises.
        let mut counts = Vec::new();
        for _ in 0..2 {
            for router in &verona.routers {
                counts.push(
                    http::fetch_metric(router.http_address, "vesta_peer_stanzas_total{outcome=\"sent\"}")
                        .await
                        .unwrap(),
                );
            }
            more_traffic().await;
        }
        let leader = (0..3).max_by_key(|at| counts[at + 3] - counts[*at]).unwrap();
        assert!(counts[leader + 3] > counts[leader], "{counts:?}");
        verona.routers[leader].process.kill().await;
        more_traffic().await;
        more_traffic().await;
        verona.routers[leader].restart();
        for node in mantua.managers.iter_mut().chain(&mut mantua.routers) {
            node.process.kill().await;
        }
        tokio::time::sleep(OUTAGE_DURATION).await;
        mantua.routers.iter_mut().chain(&mut mantua.managers).for_each(|node| node.restart());
        mantua.wait_until_ready().await;
        more_traffic().await;
    };
    tokio::select! {
        () = traffic => {}
        () = faults => {}
    }
    verona.endpoints.run_ctl_with_retry(&["federation", "test", "mantua.test"], "").await;
    wait_until("the queue to be empty", async || peer_status(&verona.endpoints, "mantua.test").await["queued"] == 0)
        .await;
    sender.send_chat("romeo@mantua.test", "end");
    let mut recipient = User::new_online(mantua.endpoints.client_config("romeo@mantua.test", 0)).await;
    sender.send_iq("type='get'", "<ping xmlns='urn:xmpp:ping'/>").await;
    assert_eq!(sender.unmatched_stanzas.iter().find(|it| it.attribute("type") == Some("error")), None);
    for id in (0..sent.get()).map(|number| number.to_string()).chain(["end".into()]) {
        assert_eq!(recipient.expect_stanza(&["<body"]).await.attribute("id"), Some(id.as_str()));
    }
    println!("{} messages arrived once and in order", sent.get());
}

#[tokio::test]
#[ignore = "a cluster and a database outage; needs PostgreSQL: tests/run --full federation"]
async fn remote_sender_gets_an_error_while_the_database_is_down() {
    let ca = TestCa::new("CA");
    let (database, url) = postgres::Server::start().await;
    let [verona, mantua] = ["verona.test", "mantua.test"].map(|domain| FederatedDomain::new(domain, &ca));
    let mut options = verona.server_options(&ca, &(mantua.route_setting() + "[storage]\nretry_timeout = '1 s'"));
    options.node_overrides.insert("manager-1".into(), format!("federation.starttls = ['{}']", free_address(None)));
    let mut cluster = Cluster::start_on_database(&options, &url).await;
    verona.add_users(&mut cluster.endpoints).await;
    let remote = mantua.start(&ca, &verona.route_setting()).await;
    let mut sender = User::new_online(remote.endpoints.client_config("romeo@mantua.test", 0)).await;
    sender.send_iq("type='get' to='verona.test'", "<ping xmlns='urn:xmpp:ping'/>").await;

    database.crash().await;
    sender.send_chat("juliet@verona.test", "unstored");
    sender.expect_stanza(&["type='error'", "id='unstored'", "resource-constraint"]).await;
}
