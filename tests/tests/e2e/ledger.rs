//! The ledger tests, which check that no acked message is lost, duplicated or reordered, whichever process dies
//! meanwhile.
//!
//! `VESTA_LEDGER_SEED` selects another order of faults, `VESTA_LEDGER_ROUNDS` adds rounds of faults, and
//! `VESTA_LEDGER_FAULT` selects a single fault.

use std::fmt::Debug;
use std::time::Duration;

use tokio::time::Instant;
use vesta_tests::deployment::{Cluster, Endpoints, Options, SingleServer};
use vesta_tests::ledger::check::{ArchiveMode, Rule, Summary, find_violations, find_violations_with, summarize};
use vesta_tests::ledger::clients::{Workload, WorkloadClients};
use vesta_tests::ledger::history::History;
use vesta_tests::ledger::nemesis::{self, Fault, Testbed};
use vesta_tests::ledger::number_from_env;
use vesta_tests::ledger::partition::Partition;
use vesta_tests::ledger::relay::Relay;
use vesta_tests::network::Network;
use vesta_tests::process::ProcessOptions;
use vesta_tests::redis::Redis;
use vesta_tests::{http, poll_until, postgres, sandbox};

use crate::fixtures::{assert_stops_cleanly, start_workload};

/// The minimum average rate of acked messages per second for a run to be valid.
const MESSAGES_PER_SECOND_MIN: f64 = 50.0;
/// The number of messages that must be delivered between two faults.
pub const MESSAGES_BETWEEN_FAULTS: usize = 300;

/// The interval between two messages of one client.
pub const SEND_INTERVAL: Duration = Duration::from_millis(125);

/// Starts a relay in front of each connection manager, for clients to connect to.
async fn start_relays(access: &Endpoints) -> (Vec<Relay>, Endpoints) {
    let mut relays = Vec::new();
    for manager in &access.starttls_addresses {
        relays.push(Relay::start(*manager).await);
    }
    let starttls_addresses = relays.iter().map(|relay| relay.address).collect();
    (relays, Endpoints { starttls_addresses, ..access.clone() })
}

/// Measures throughput from its creation until `finish` is called.
struct ThroughputMeter {
    started_at: Instant,
    initial_acked_count: usize,
}

impl ThroughputMeter {
    fn start(workload: &WorkloadClients) -> Self {
        Self { started_at: Instant::now(), initial_acked_count: workload.acked_count() }
    }

    /// Returns the rate in messages per second, and fails if it is too low.
    fn finish(self, workload: &WorkloadClients) -> f64 {
        let seconds = self.started_at.elapsed().as_secs_f64();
        let rate = (workload.acked_count() - self.initial_acked_count) as f64 / seconds;
        println!("{rate:.0} messages/s were acked for {seconds:.0} s");
        assert!(rate >= MESSAGES_PER_SECOND_MIN, "the run is invalid: {rate:.0} messages/s are too few");
        rate
    }
}

/// Prints how long each phase took. No assertion depends on it.
struct PhaseTimer(Instant);

impl PhaseTimer {
    fn print_phase(&mut self, phase: &str) {
        println!("{phase}: {} ms", self.0.elapsed().as_millis());
        self.0 = Instant::now();
    }
}

/// Prints the history's summary, and fails if a rule is violated.
pub fn assert_no_violations(history: &History) {
    let violations = print_violations(history);
    assert!(violations == 0, "rules are broken, see above: {violations}");
}

/// Prints the history's summary and violations. Returns the number of violations.
fn print_violations(history: &History) -> usize {
    /// How many violations of each rule are printed.
    const PRINTED_VIOLATIONS_PER_RULE_MAX: usize = 8;
    println!("{:#?}", summarize(history));
    let violations = find_violations(history);
    for rule in Rule::ALL {
        let broken: Vec<_> = violations.iter().filter(|violation| violation.rule == rule).collect();
        println!("{rule:?}: broken {} times", broken.len());
        broken
            .iter()
            .take(PRINTED_VIOLATIONS_PER_RULE_MAX)
            .for_each(|violation| println!("    {}", violation.description));
    }
    violations.len()
}

/// Plans the sequence of faults, and prints it so that the run can be repeated.
fn plan_faults<F: Copy + Debug>(faults: &[F]) -> Vec<F> {
    let seed = number_from_env("VESTA_LEDGER_SEED", 4);
    let rounds = number_from_env("VESTA_LEDGER_ROUNDS", 1);
    let mut faults = nemesis::shuffled_schedule(faults, seed, rounds);
    if let Ok(only) = std::env::var("VESTA_LEDGER_FAULT") {
        faults.retain(|fault| format!("{fault:?}") == only);
        assert!(!faults.is_empty(), "VESTA_LEDGER_FAULT: there is no fault {only}");
    }
    println!("VESTA_LEDGER_SEED={seed} VESTA_LEDGER_ROUNDS={rounds}: {faults:?}");
    faults
}

/// Sets up clients that connect to the cluster through relays. Each client sends a message every `send_interval`.
pub async fn start_testbed(
    cluster: Cluster,
    database: postgres::Server,
    database_url: String,
    send_interval: Duration,
) -> Testbed {
    let (relays, access) = start_relays(&cluster.endpoints).await;
    let plan = Workload { account_pairs: 16, offline_accounts: 8, message_interval: send_interval };
    let run = format!("c{}", number_from_env("VESTA_LEDGER_SEED", 4));
    let workload = WorkloadClients::start(plan, &run, &cluster.endpoints, access).await;
    Testbed { cluster, database, database_url, redis: None, relays, clients: workload, allowed_new_sessions: 0 }
}

/// Runs client traffic while injecting the faults one at a time, then checks the clients' history against the delivery
/// guarantees.
pub async fn run_with_faults<F: Copy + Debug>(
    testbed: Testbed,
    faults: &[F],
    inject: impl AsyncFnMut(&mut Testbed, F),
) -> Summary {
    // Boxed because the future is too large for the stack.
    let history = Box::pin(record_history(testbed, ArchiveMode::Enabled, faults, inject)).await;
    assert_no_violations(&history);
    summarize(&history)
}

/// Runs client traffic while injecting the faults one at a time, and returns the clients' history.
async fn record_history<F: Copy + Debug>(
    mut testbed: Testbed,
    archives: ArchiveMode,
    faults: &[F],
    mut inject: impl AsyncFnMut(&mut Testbed, F),
) -> History {
    let mut timer = PhaseTimer(Instant::now());
    testbed.clients.start_sending();
    testbed.clients.wait_for_progress(MESSAGES_BETWEEN_FAULTS).await;
    let traffic = ThroughputMeter::start(&testbed.clients);
    for fault in faults {
        testbed.clients.take_latencies();
        inject(&mut testbed, *fault).await;
        testbed.clients.wait_for_progress(MESSAGES_BETWEEN_FAULTS).await;
        println!("the slowest messages of the pairs took {:?}", testbed.clients.max_latency_per_pair());
        let ended = testbed.clients.new_sessions() - testbed.allowed_new_sessions;
        assert!(ended == 0, "after {fault:?} {ended} sessions were lost");
        timer.print_phase(&format!("recovered from {fault:?}"));
    }
    traffic.finish(&testbed.clients);
    testbed.clients.stop_and_drain().await;
    timer.print_phase("all messages are drained");
    let history = testbed.clients.into_history(archives).await;
    timer.print_phase("all archives are read");
    println!("{} faults were injected, and each took effect", faults.len());
    history
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL, root: tests/run --full faults"]
async fn nothing_acknowledged_is_lost_when_processes_of_a_cluster_die() {
    let faults = plan_faults(&Fault::ALL);
    let (database, url) = postgres::Server::start().await;
    // Raise the offline message quota, so that all messages sent to a client that reads nothing become offline messages
    // when its session ends. Those over the quota would only be in its archive.
    let large_quota = Options::with_overrides("modules.offline.messages_max = 100_000");
    let cluster = Cluster::start_on_database(&large_quota, &url).await;
    let stats =
        run_with_faults(start_testbed(cluster, database, url, SEND_INTERVAL).await, &faults, Testbed::inject_fault)
            .await;
    let has_all_faults = Fault::ALL.iter().all(|fault| faults.contains(fault));
    assert!(
        stats.resumptions > 0 || !has_all_faults,
        "no session was resumed after its connection was lost: {stats:?}"
    );
}

/// A short version of `nothing_acknowledged_is_lost_when_processes_of_a_cluster_die`, for the default test run.
#[tokio::test]
#[ignore = "needs PostgreSQL: tests/run"]
async fn short_run_loses_no_message_when_nodes_are_killed() {
    let faults = plan_faults(&[Fault::KillLeader, Fault::KillManager]);
    let (database, url) = postgres::Server::start().await;
    let cluster = Cluster::start_on_database(&Options::default(), &url).await;
    let stats =
        run_with_faults(start_testbed(cluster, database, url, SEND_INTERVAL).await, &faults, Testbed::inject_fault)
            .await;
    assert!(stats.resumptions > 0, "the run is invalid: no session was resumed: {stats:?}");
}

/// Tests durability (guarantee P1) with the archive disabled: messages for online users are not stored, so two nodes
/// hold each message in memory.
#[tokio::test]
#[ignore = "slow; needs PostgreSQL, root: tests/run --full faults"]
async fn nothing_acknowledged_is_lost_without_archives() {
    let faults = plan_faults(&[Fault::KillLeader, Fault::KillManager, Fault::PauseLeader, Fault::CutLinks]);
    let (database, url) = postgres::Server::start().await;
    let cluster = Cluster::start_on_database(&Options::with_overrides("modules.archive.enabled = false"), &url).await;
    let testbed = start_testbed(cluster, database, url, SEND_INTERVAL).await;
    let history = Box::pin(record_history(testbed, ArchiveMode::None, &faults, Testbed::inject_fault)).await;
    println!("{:#?}", summarize(&history));
    assert_eq!(find_violations_with(ArchiveMode::None, &history), []);
}

#[test]
#[ignore = "slow; needs PostgreSQL, root, Redis: tests/run --full faults"]
fn nothing_acknowledged_is_lost_when_the_network_fails() {
    sandbox::run(async {
        let partitions = plan_faults(&Partition::ALL);
        run_with_partitions(3, &partitions).await;
    });
}

/// A short version of `nothing_acknowledged_is_lost_when_the_network_fails`, for the default test run.
#[test]
#[ignore = "slow; needs PostgreSQL, root, Redis: tests/run --full extended"]
fn short_run_loses_no_message_during_a_partition() {
    sandbox::run(run_with_partitions(3, &[Partition::Minority]));
}

/// Five routers in a ring reach only their neighbours (fault F7). Of any three that hold a shard, two can reach each
/// other, so all clients are served.
#[test]
#[ignore = "slow; needs PostgreSQL, root, Redis: tests/run --full faults"]
fn nothing_acknowledged_is_lost_when_routers_reach_only_their_neighbours() {
    sandbox::run(run_with_partitions(5, &[Partition::Ring]));
}

/// Runs client traffic while partitioning the network of a cluster with `routers` routers, then checks the clients'
/// history against the delivery guarantees.
async fn run_with_partitions(routers: usize, partitions: &[Partition]) {
    let mut network = Network::build();
    let (database, url) = postgres::Server::start_on(network.add_host("database")).await;
    let redis = Redis::start_on(network.add_host("redis")).await;
    // Long timeouts, so that no fault lasts long enough for messages to be abandoned, even on a slow machine.
    let timeouts = "storage.patience = '5 min'\nclients.leader_patience = '5 s'";
    let options = Options::with_overrides(&format!("{timeouts}\nredis.url = '{}'", redis.url()));
    let process_options =
        |name: &str| ProcessOptions { host: Some(network.add_host(name)), ..ProcessOptions::default() };
    let cluster = Cluster::start_with_process_options(routers, &options, &url, process_options).await;
    let inject = async |testbed: &mut Testbed, partition| testbed.inject_partition(&network, partition).await;
    // Send more slowly: these faults last longer, and each one's backlog must clear before the next.
    let testbed = Testbed { redis: Some(redis), ..start_testbed(cluster, database, url, 3 * SEND_INTERVAL).await };
    run_with_faults(testbed, partitions, inject).await;
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full faults"]
async fn nothing_acknowledged_is_lost_when_the_database_fails_over() {
    async { assert_no_violations(&record_database_failover(true).await) }.await;
}

/// Prints how much is lost in a database failover (fault F12) to an asynchronous standby, for which Vesta gives no
/// guarantee (rule D4).
#[tokio::test]
#[ignore = "asserts nothing; needs PostgreSQL: by hand"]
async fn failover_to_an_asynchronous_standby_reports_data_loss() {
    let violations = print_violations(&record_database_failover(false).await);
    println!("{violations} violations resulted from the loss of the primary");
}

/// Fault F12: the database address points to the standby before it is promoted, and the old primary later returns
/// unaware of the failover. `is_synchronous` says whether commits wait for the standby.
async fn record_database_failover(is_synchronous: bool) -> History {
    let (primary, standby, url) = postgres::Server::start_with_standby().await;
    if !is_synchronous {
        postgres::Server::disable_synchronous_standby(&url).await;
    }
    let address = Relay::start(primary.address().await).await;
    let url = url.replace(&primary.address().await.to_string(), &address.address.to_string());
    let cluster = Cluster::start_on_database(&Options::default(), &url).await;
    for (loss, is_survived) in [("crash", true), ("failover", is_synchronous)] {
        let expected_metric = format!("vesta_router_database_durable{{loss=\"{loss}\"}} {}", u8::from(is_survived));
        let has_metric = async || {
            http::get(cluster.routers[0].http_address, "/metrics").await.filter(|it| it.1.contains(&expected_metric))
        };
        poll_until("the database durability metric", has_metric).await;
    }
    let inject_failover = async |testbed: &mut Testbed, _| {
        testbed.database.kill().await;
        address.redirect_to(standby.address().await);
        testbed.wait_until_not_ready(&testbed.cluster.routers[0]).await;
        standby.promote().await;
        testbed.cluster.wait_until_ready().await;
        testbed.clients.wait_for_progress(MESSAGES_BETWEEN_FAULTS).await;
        testbed.database.restart().await;
        testbed.database.assert_commit_blocks().await;
    };
    Box::pin(record_history(
        start_testbed(cluster, primary, url, SEND_INTERVAL).await,
        ArchiveMode::Enabled,
        &["failover"],
        inject_failover,
    ))
    .await
}

#[tokio::test]
#[ignore = "slow: tests/run --full faults"]
async fn nothing_acknowledged_is_lost_when_a_single_process_server_is_killed() {
    let kills = 3 * number_from_env("VESTA_LEDGER_ROUNDS", 1);
    let mut single = SingleServer::start().await;
    let (_relays, access) = start_relays(&single.endpoints).await;
    let plan = Workload { account_pairs: 10, offline_accounts: 4, message_interval: Duration::from_millis(50) };
    let mut workload = WorkloadClients::start(plan, "s", &single.endpoints, access).await;
    workload.start_sending();
    workload.wait_for_progress(MESSAGES_BETWEEN_FAULTS).await;
    let traffic = ThroughputMeter::start(&workload);
    for _ in 0..kills {
        single.process.kill().await;
        single.restart().await;
        workload.wait_for_progress(MESSAGES_BETWEEN_FAULTS).await;
    }
    traffic.finish(&workload);
    workload.stop_and_drain().await;
    let history = workload.into_history(ArchiveMode::Enabled).await;
    println!("{kills} times the process was killed");
    assert!(summarize(&history).new_sessions > 0, "the run is invalid: no client has noticed");
    assert_no_violations(&history);
}

/// Fault F19: connection managers are replaced one after the other, as by an upgrade.
#[tokio::test]
#[ignore = "slow; needs PostgreSQL: tests/run --full faults"]
async fn every_session_survives_a_rolling_drain_of_connection_managers() {
    let options = Options::with_overrides("clients.drain = '12 s'\nclients.settle = '1 s'");
    let mut cluster = Cluster::start_with(&options).await;
    let plan = Workload { account_pairs: 16, offline_accounts: 4, message_interval: Duration::from_millis(125) };
    let mut workload = start_workload(plan, "d", &cluster.endpoints).await;
    workload.wait_for_progress(MESSAGES_BETWEEN_FAULTS).await;
    let mut timer = PhaseTimer(Instant::now());
    let traffic = ThroughputMeter::start(&workload);
    for number in 0..cluster.managers.len() {
        let before = workload.disconnections();
        assert_stops_cleanly(&mut cluster.managers[number].process).await;
        timer.print_phase(&format!(
            "connection manager {number} has left, {} clients moved",
            workload.disconnections() - before
        ));
        workload.wait_for_progress(MESSAGES_BETWEEN_FAULTS).await;
        cluster.managers[number].restart();
        cluster.wait_until_ready().await;
    }
    traffic.finish(&workload);
    workload.stop_and_drain().await;
    let history = workload.into_history(ArchiveMode::Enabled).await;
    let stats = summarize(&history);
    assert!(
        stats.resumptions >= 2 * plan.account_pairs as usize,
        "the run is invalid: not every client had to resume: {stats:?}"
    );
    assert_eq!(stats.new_sessions, 0, "{stats:?}");
    assert_no_violations(&history);
}
