//! Tests that an outage raises a critical alert and a critical problem within two minutes, and that an unnoticed fault
//! raises neither.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use vesta_tests::deployment::{Cluster, Options};
use vesta_tests::ledger::clients::{Workload, WorkloadClients};
use vesta_tests::prometheus::Prometheus;
use vesta_tests::{http, poll_until, postgres};

use crate::fixtures::{ctl_json, start_workload};

const DETECTION_TIME: Duration = Duration::from_secs(120);
/// As on a full volume, new messages fail while reads and small updates work.
const REFUSE_MESSAGES: &str = "CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS \
    $$ BEGIN RAISE 'No space left on device' USING ERRCODE = 'disk_full'; END $$; \
    CREATE TRIGGER refuse BEFORE INSERT ON log_entries FOR EACH ROW EXECUTE FUNCTION refuse()";

/// A cluster under load, with a Prometheus.
struct Monitored {
    _workload: WorkloadClients,
    cluster: Cluster,
    prometheus: Prometheus,
}

impl Monitored {
    async fn start(url: &str) -> Self {
        let cluster = Cluster::start_on_database(&Options::default(), url).await;
        let prometheus = Prometheus::start_scraping(cluster.nodes().map(|node| node.http_address)).await;
        let plan = Workload { account_pairs: 4, offline_accounts: 0, message_interval: Duration::from_millis(500) };
        let workload = start_workload(plan, "outages", &cluster.endpoints).await;
        let has_traffic = "sum(increase(xmpp_server_ack_duration_seconds_count[5m])) > 200";
        poll_until("traffic", async || prometheus.query_values(has_traffic).await.pop()).await;
        Self { _workload: workload, cluster, prometheus }
    }

    async fn has_raised_critical_alert(&self) -> bool {
        !self
            .prometheus
            .query_values("max_over_time(ALERTS{severity='critical',alertstate='firing'}[1h])")
            .await
            .is_empty()
    }

    async fn critical_problems(&self) -> String {
        let problems = ctl_json(&self.cluster.endpoints, "cluster problems").await;
        let problems = problems["items"].as_array().expect("a list");
        problems.iter().filter(|it| it["severity"] == "critical").map(ToString::to_string).collect()
    }

    async fn assert_outage_is_reported(&self, problem: &str) {
        let deadline = Instant::now() + DETECTION_TIME;
        loop {
            let has_alert = self.has_raised_critical_alert().await;
            let problems = self.critical_problems().await;
            assert!(Instant::now() < deadline, "alert: {has_alert}, problems: {problems}");
            if has_alert && problems.contains(problem) {
                return;
            }
            sleep(Duration::from_secs(1)).await;
        }
    }
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL, Prometheus: tests/run --full extended"]
async fn full_database_is_critical_and_leaves_nodes_ready() {
    let url = postgres::create_database().await;
    let monitored = Monitored::start(&url).await;
    postgres::execute_sql(&url, REFUSE_MESSAGES).await;
    monitored.assert_outage_is_reported("No space left on device").await;
    for node in monitored.cluster.nodes() {
        assert_eq!(http::get(node.http_address, "/readyz").await.expect("an answer").0, 200);
    }
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL, Prometheus: tests/run --full extended"]
async fn killed_database_is_critical() {
    let (database, url) = postgres::Server::start().await;
    let monitored = Monitored::start(&url).await;
    database.kill().await;
    monitored.assert_outage_is_reported("database").await;
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL, Prometheus: tests/run --full extended"]
async fn killed_router_is_critical_only_without_a_quorum() {
    let mut monitored = Monitored::start(&postgres::create_database().await).await;
    monitored.cluster.routers[2].process.kill().await;
    sleep(DETECTION_TIME).await;
    assert!(!monitored.has_raised_critical_alert().await);
    assert_eq!(monitored.critical_problems().await, "");
    monitored.cluster.routers[1].process.kill().await;
    monitored.assert_outage_is_reported("shard-without-leader").await;
}
