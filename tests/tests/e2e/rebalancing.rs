//! Adds a connection manager behind a load balancer, and watches the sessions move to it.

use std::time::Duration;

use vesta_tests::deployment::{Cluster, DOMAIN, Endpoints, Node, Options, PASSWORD};
use vesta_tests::ledger::balancer::Balancer;
use vesta_tests::ledger::clients::{Workload, WorkloadClients};
use vesta_tests::player::TestClient;
use vesta_tests::process::run_program;
use vesta_tests::{http, poll_until};

use crate::fixtures::{start_program, stop_and_verify, wait_until};

/// A cluster whose balancer leads only to manager 0.
struct Scenario {
    cluster: Cluster,
    balancer: Balancer,
}

impl Scenario {
    async fn start() -> Self {
        let options = Options::with_overrides("rebalancing = { enabled = true, delay = '4 s' }");
        let mut cluster = Cluster::start_with(&options).await;
        cluster.managers[1].process.kill().await;
        let balancer = Balancer::start(&cluster.endpoints.starttls_addresses[..1]).await;
        cluster.endpoints.add_user(&format!("romeo@{DOMAIN}")).await;
        Self { cluster, balancer }
    }

    async fn start_workload(&self, account_pairs: u32) -> WorkloadClients {
        let balanced = Endpoints { starttls_addresses: vec![self.balancer.address], ..self.cluster.endpoints.clone() };
        let plan = Workload { account_pairs, offline_accounts: 0, message_interval: Duration::from_millis(200) };
        let mut workload = WorkloadClients::start(plan, "rebalancing", &self.cluster.endpoints, balanced).await;
        workload.start_sending();
        workload
    }

    /// Logs in a client that never reconnects. `enable` has the attributes of its request for stream management.
    async fn log_in(&self, resource: &str, enable: &str) -> TestClient {
        let config = self.cluster.endpoints.client_config(&format!("romeo@{DOMAIN}/{resource}"), 0);
        let mut client = TestClient::new_logged_in(resource, config).await;
        client.send(&format!("<enable xmlns='urn:xmpp:sm:3' {enable}/>")).await;
        client.receive_element().await;
        client
    }

    async fn scale_up(&mut self) {
        self.cluster.managers[1].restart();
        self.cluster.managers[1].wait_until_ready().await;
    }

    async fn wait_for_state(&self, state: &str) {
        wait_for_metric(&self.cluster.managers[0], &format!("vesta_rebalance_state{{state=\"{state}\"}}"), 1).await;
    }

    async fn outcome_count(&self, outcome: &str) -> i64 {
        let name = format!("vesta_rebalance_sessions_total{{outcome=\"{outcome}\"}}");
        http::fetch_metric(self.cluster.managers[0].http_address, &name).await.expect("the series exists")
    }
}

async fn wait_for_metric(node: &Node, name: &str, at_least: i64) {
    poll_until(&format!("{name} to reach {at_least} at {}", node.name), async || {
        http::fetch_metric(node.http_address, name).await.filter(|value| *value >= at_least)
    })
    .await;
}

/// Checks that every client has kept its session, and that no message was lost, doubled or reordered.
pub async fn assert_nothing_lost(workload: WorkloadClients) {
    workload.wait_for_progress(10).await;
    let stats = stop_and_verify(workload).await;
    assert!(stats.resumptions > 0 && (stats.bounced_count, stats.new_sessions) == (0, 0));
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full extended"]
async fn resumable_sessions_move_to_a_new_manager_without_losing_a_message() {
    let mut scenario = Scenario::start().await;
    let workload = scenario.start_workload(2).await;
    let unresumable = scenario.log_in("unresumable", "").await;
    let hasty = scenario.log_in("hasty", "resume='true' max='5'").await;
    let mut phone = scenario.log_in("phone", "resume='true'").await;
    phone.send("<inactive xmlns='urn:xmpp:csi:0'/>").await;

    scenario.scale_up().await;
    scenario.balancer.set_targets(&scenario.cluster.endpoints.starttls_addresses[1..]);
    wait_for_metric(&scenario.cluster.managers[0], "vesta_rebalance_sessions_total{outcome=\"moved\"}", 2).await;
    wait_until("the status to show both managers as balanced", async || {
        let status = scenario.cluster.endpoints.run_ctl_with_retry(&["cluster", "status"], "").await;
        status.matches("rebalancing: balanced").count() == 2
    })
    .await;
    for mut client in [unresumable, hasty, phone] {
        client.ping().await;
    }
    assert_nothing_lost(workload).await;
}

#[tokio::test]
#[ignore = "waits for a back-off; needs PostgreSQL: tests/run --full faults"]
async fn moves_pause_while_clients_come_back_and_finish_once_the_balancer_spreads_them() {
    let mut scenario = Scenario::start().await;
    let workload = scenario.start_workload(10).await;
    scenario.scale_up().await;
    scenario.wait_for_state("ineffective").await;
    assert!(scenario.outcome_count("returned").await > 0);
    scenario.balancer.set_targets(&scenario.cluster.endpoints.starttls_addresses);
    scenario.wait_for_state("moving").await;
    wait_for_metric(&scenario.cluster.managers[1], "xmpp_session_active", 4).await;
    assert_nothing_lost(workload).await;
}

#[tokio::test]
#[ignore = "waits for clients that never resume; needs PostgreSQL: tests/run --full faults"]
async fn moves_wait_for_a_missing_router_and_stop_when_clients_do_not_resume() {
    let mut scenario = Scenario::start().await;
    let mut clients = Vec::new();
    for number in 0..16 {
        clients.push(scenario.log_in(&format!("bot-{number}"), "resume='true'").await);
    }
    scenario.cluster.routers[2].process.terminate().await;
    scenario.scale_up().await;
    // Three times the delay.
    tokio::time::sleep(Duration::from_secs(12)).await;
    for client in &mut clients {
        client.ping().await;
    }
    scenario.cluster.routers[2].restart();
    scenario.cluster.wait_for_stable_placement().await;
    scenario.wait_for_state("moving").await;
    scenario.wait_for_state("not_resuming").await;
    assert_eq!(scenario.outcome_count("moved").await, 0);
}

#[tokio::test]
#[ignore = "needs PostgreSQL, Java: tests/run --full smack"]
async fn smack_resumes_after_a_move_and_reconnects_after_a_drain() {
    let classpath = run_program(concat!(env!("CARGO_MANIFEST_DIR"), "/suites/interop/classpath"), &[]).await;
    let mut scenario = Scenario::start().await;
    let port = scenario.balancer.address.port().to_string();
    let log = scenario.cluster.directory().join("smack.log");
    let arguments = ["-cp", classpath.trim(), "interop.Reconnector", &port, DOMAIN, "romeo", PASSWORD];
    let mut smack = start_program("Smack", "java".as_ref(), &arguments, &log);
    smack.wait_for_log("login 1: new session").await;
    let _unresumable = [scenario.log_in("a", "").await, scenario.log_in("b", "").await, scenario.log_in("c", "").await];

    scenario.scale_up().await;
    scenario.balancer.set_targets(&scenario.cluster.endpoints.starttls_addresses[1..]);
    smack.wait_for_log("login 2: resumed").await;
    scenario.balancer.set_targets(&scenario.cluster.endpoints.starttls_addresses[..1]);
    scenario.cluster.managers[1].process.terminate().await;
    smack.wait_for_log("login 3: new session").await;
}
