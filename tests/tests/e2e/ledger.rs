//! The ledger tests, which check that no acked message is lost, duplicated or reordered, whichever process dies meanwhile.
//!
//! `VESTA_LEDGER_SEED` selects another order of faults, `VESTA_LEDGER_ROUNDS` adds rounds of faults, and `VESTA_LEDGER_FAULT` selects a
//! single fault.

use std::fmt::Debug;
use std::time::Duration;

use tokio::time::Instant;
use vesta_tests::deployment::{Access, Cluster, Options, Single};
use vesta_tests::ledger::check::{Archives, Rule, Summary, check, check_with, summary};
use vesta_tests::ledger::crew::{Crew, Plan};
use vesta_tests::ledger::history::History;
use vesta_tests::ledger::nemesis::{self, Fault, Scene};
use vesta_tests::ledger::partition::Partition;
use vesta_tests::ledger::relay::Relay;
use vesta_tests::ledger::setting;
use vesta_tests::network::Network;
use vesta_tests::process::Place;
use vesta_tests::redis::Redis;
use vesta_tests::{http, postgres, run, sandbox, until};

/// The minimum average rate of acked messages per second for a run to be valid.
const TRAFFIC_MIN: f64 = 50.0;
/// The number of messages that must be delivered between two faults.
pub const BETWEEN: usize = 300;

/// The pause between two messages of one client.
pub const PACE: Duration = Duration::from_millis(125);

/// Starts a relay in front of each connection manager, for clients to connect to.
async fn relayed(access: &Access) -> (Vec<Relay>, Access) {
    let mut relays = Vec::new();
    for manager in &access.starttls {
        relays.push(Relay::start(*manager).await);
    }
    let starttls = relays.iter().map(|relay| relay.address).collect();
    (relays, Access { starttls, ..access.clone() })
}

/// Measures throughput from its creation until `finish` is called.
struct Traffic {
    begun: Instant,
    counted: usize,
}

impl Traffic {
    fn begin(crew: &Crew) -> Self {
        Self { begun: Instant::now(), counted: crew.counted() }
    }

    /// Returns the rate in messages per second, and fails if it is too low.
    fn end(self, crew: &Crew) -> f64 {
        let seconds = self.begun.elapsed().as_secs_f64();
        let rate = (crew.counted() - self.counted) as f64 / seconds;
        println!("{rate:.0} messages/s came through for {seconds:.0} s");
        assert!(rate >= TRAFFIC_MIN, "the run is invalid: {rate:.0} messages/s are too few");
        rate
    }
}

/// Prints how long each phase took. No assertion depends on it.
struct Clock(Instant);

impl Clock {
    fn tell(&mut self, what: &str) {
        println!("{what}: {} ms", self.0.elapsed().as_millis());
        self.0 = Instant::now();
    }
}

/// Prints the history's summary, and fails if a rule is violated.
fn judge(history: &History) {
    let violations = tell(history);
    assert!(violations == 0, "rules are broken, see above: {violations}");
}

/// Prints the history's summary and violations. Returns the number of violations.
fn tell(history: &History) -> usize {
    /// How many violations of each rule are printed.
    const SHOWN: usize = 8;
    println!("{:#?}", summary(history));
    let violations = check(history);
    for rule in Rule::ALL {
        let broken: Vec<_> = violations.iter().filter(|violation| violation.rule == rule).collect();
        println!("{rule:?}: broken {} times", broken.len());
        broken.iter().take(SHOWN).for_each(|violation| println!("    {}", violation.what));
    }
    violations.len()
}

/// Plans the sequence of faults, and prints it so that the run can be repeated.
fn planned<F: Copy + Debug>(faults: &[F]) -> Vec<F> {
    let (seed, rounds) = (setting("VESTA_LEDGER_SEED", 4), setting("VESTA_LEDGER_ROUNDS", 1));
    let mut faults = nemesis::plan(faults, seed, rounds);
    if let Ok(only) = std::env::var("VESTA_LEDGER_FAULT") {
        faults.retain(|fault| format!("{fault:?}") == only);
        assert!(!faults.is_empty(), "VESTA_LEDGER_FAULT: there is no fault {only}");
    }
    println!("VESTA_LEDGER_SEED={seed} VESTA_LEDGER_ROUNDS={rounds}: {faults:?}");
    faults
}

/// Sets up clients that connect to the cluster through relays. Each client sends a message every `send_interval`.
pub async fn scene(cluster: Cluster, database: postgres::Server, url: String, pace: Duration) -> Scene {
    let (relays, access) = relayed(&cluster.access).await;
    let plan = Plan { pairs: 16, away: 8, pace };
    let run = format!("c{}", setting("VESTA_LEDGER_SEED", 4));
    let crew = Crew::assemble(plan, &run, &cluster.access, access).await;
    Scene { cluster, database, url, redis: None, relays, crew, excused: 0 }
}

/// Runs client traffic while injecting the faults one at a time, then checks the ledger's rules.
pub async fn live_through<F: Copy + Debug>(
    scene: Scene,
    faults: &[F],
    suffer: impl AsyncFnMut(&mut Scene, F),
) -> Summary {
    // Boxed because the future is too large for the stack.
    let history = Box::pin(history_of(scene, Archives::Kept, faults, suffer)).await;
    judge(&history);
    summary(&history)
}

/// Runs client traffic while injecting the faults one at a time, and returns the clients' history.
async fn history_of<F: Copy + Debug>(
    mut scene: Scene,
    archives: Archives,
    faults: &[F],
    mut suffer: impl AsyncFnMut(&mut Scene, F),
) -> History {
    let mut clock = Clock(Instant::now());
    scene.crew.write();
    scene.crew.goes_on(BETWEEN).await;
    let traffic = Traffic::begin(&scene.crew);
    for fault in faults {
        scene.crew.times();
        suffer(&mut scene, *fault).await;
        scene.crew.goes_on(BETWEEN).await;
        println!("the slowest messages of the pairs took {:?}", scene.crew.slowest_of_pairs());
        let ended = scene.crew.new_sessions() - scene.excused;
        assert!(ended == 0, "after {fault:?} {ended} sessions were lost");
        clock.tell(&format!("{fault:?} is got over"));
    }
    traffic.end(&scene.crew);
    scene.crew.quiet().await;
    clock.tell("all is quiet");
    let history = scene.crew.history(archives).await;
    clock.tell("everything is read");
    println!("{} faults were injected, each was proved", faults.len());
    history
}

#[test]
fn nothing_acknowledged_is_lost_when_processes_of_a_cluster_die() {
    run(async {
        let faults = planned(&Fault::ALL);
        let (database, url) = postgres::Server::start().await;
        // Raise the quota so that all messages sent to a client that reads nothing become offline messages again. Otherwise the rest would
        // only be in its archive.
        let roomy = Options::with_overrides("modules.offline.messages_max = 100_000");
        let cluster = Cluster::start_on(&roomy, &url).await;
        let seen = live_through(scene(cluster, database, url, PACE).await, &faults, Scene::suffer).await;
        let is_whole = Fault::ALL.iter().all(|fault| faults.contains(fault));
        assert!(seen.resumptions > 0 || !is_whole, "no session was resumed after its connection was lost: {seen:?}");
    });
}

/// A short version of the test above, for the default test run.
#[test]
fn short_run_of_kills() {
    run(async {
        let faults = planned(&[Fault::KillLeader, Fault::KillManager]);
        let (database, url) = postgres::Server::start().await;
        let cluster = Cluster::start_on(&Options::default(), &url).await;
        let seen = live_through(scene(cluster, database, url, PACE).await, &faults, Scene::suffer).await;
        assert!(seen.resumptions > 0, "the run is invalid: no session was resumed: {seen:?}");
    });
}

/// Tests P1 with the archive disabled: messages for online users are not stored, so two nodes hold each message in memory.
#[test]
fn nothing_acknowledged_is_lost_without_archives() {
    run(async {
        let faults = planned(&[Fault::KillLeader, Fault::KillManager, Fault::PauseLeader, Fault::CutLinks]);
        let (database, url) = postgres::Server::start().await;
        let cluster = Cluster::start_on(&Options::with_overrides("modules.archive.enabled = false"), &url).await;
        let scene = scene(cluster, database, url, PACE).await;
        let history = Box::pin(history_of(scene, Archives::None, &faults, Scene::suffer)).await;
        println!("{:#?}", summary(&history));
        assert_eq!(check_with(Archives::None, &history), []);
    });
}

#[test]
fn nothing_acknowledged_is_lost_when_the_network_fails() {
    sandbox::run(async {
        let partitions = planned(&Partition::ALL);
        live_through_partitions(3, &partitions).await;
    });
}

/// A short version of the test above, for the default test run.
#[test]
fn short_run_with_a_partition() {
    sandbox::run(live_through_partitions(3, &[Partition::Minority]));
}

/// F7: of any three routers that hold a shard, two can reach each other, so all clients are served.
#[test]
fn nothing_acknowledged_is_lost_when_routers_reach_only_their_neighbours() {
    sandbox::run(live_through_partitions(5, &[Partition::Ring]));
}

/// Runs client traffic while partitioning the network of a cluster with `routers` routers, then checks the ledger's rules.
async fn live_through_partitions(routers: usize, partitions: &[Partition]) {
    let mut network = Network::build();
    let (database, url) = postgres::Server::start_on(network.host("database")).await;
    let redis = Redis::start_on(network.host("redis")).await;
    // Long timeouts, so that no fault lasts long enough for messages to be abandoned, even on a slow machine.
    let timeouts = "storage.patience = '5 min'\nclients.leader_patience = '5 s'";
    let options = Options::with_overrides(&format!("{timeouts}\nredis.url = '{}'", redis.url()));
    let place = |name: &str| Place { host: Some(network.host(name)), ..Place::default() };
    let cluster = Cluster::start_at(routers, &options, &url, place).await;
    let suffer = async |scene: &mut Scene, partition| scene.suffer_partition(&network, partition).await;
    // Send more slowly: these faults last longer, and each one's backlog must clear before the next.
    let scene = Scene { redis: Some(redis), ..scene(cluster, database, url, 3 * PACE).await };
    live_through(scene, partitions, suffer).await;
}

#[test]
fn nothing_acknowledged_is_lost_when_the_database_fails_over() {
    run(async { judge(&fail_over(true).await) });
}

/// The limit of F12: an asynchronous standby gives no guarantee (D4). This test prints how much is lost.
#[test]
#[ignore = "judges nothing: by hand"]
fn failover_to_an_asynchronous_standby_reports_data_loss() {
    run(async {
        let violations = tell(&fail_over(false).await);
        println!("{violations} times something was lost with the primary, or followed from that");
    });
}

/// F12: the database address points to the standby before it is promoted, and the old primary later returns unaware of the failover.
/// `is_synchronous` says whether commits wait for the standby.
async fn fail_over(is_synchronous: bool) -> History {
    let (primary, standby, url) = postgres::Server::start_pair().await;
    if !is_synchronous {
        postgres::Server::wait_for_no_standby(&url).await;
    }
    let address = Relay::start(primary.address().await).await;
    let url = url.replace(&primary.address().await.to_string(), &address.address.to_string());
    let cluster = Cluster::start_on(&Options::default(), &url).await;
    for (loss, is_survived) in [("crash", true), ("failover", is_synchronous)] {
        let promise = format!("vesta_router_database_durable{{loss=\"{loss}\"}} {}", u8::from(is_survived));
        let told = async || http::get(cluster.routers[0].http, "/metrics").await.filter(|it| it.1.contains(&promise));
        until("the metric that says what the database promises", told).await;
    }
    let fail = async |scene: &mut Scene, _| {
        scene.database.kill().await;
        address.lead_to(standby.address().await);
        scene.is_not_ready(&scene.cluster.routers[0]).await;
        standby.promote().await;
        scene.cluster.ready().await;
        scene.crew.goes_on(BETWEEN).await;
        scene.database.restart().await;
        scene.database.acknowledges_nothing().await;
    };
    Box::pin(history_of(scene(cluster, primary, url, PACE).await, Archives::Kept, &["failover"], fail)).await
}

#[test]
fn nothing_acknowledged_is_lost_when_a_single_process_server_is_killed() {
    run(async {
        let kills = 3 * setting("VESTA_LEDGER_ROUNDS", 1);
        let mut single = Single::start().await;
        let (_relays, access) = relayed(&single.access).await;
        let plan = Plan { pairs: 10, away: 4, pace: Duration::from_millis(50) };
        let mut crew = Crew::assemble(plan, "s", &single.access, access).await;
        crew.write();
        crew.goes_on(BETWEEN).await;
        let traffic = Traffic::begin(&crew);
        for _ in 0..kills {
            single.process.kill().await;
            single.restart().await;
            crew.goes_on(BETWEEN).await;
        }
        traffic.end(&crew);
        crew.quiet().await;
        let history = crew.history(Archives::Kept).await;
        println!("{kills} times the process was killed");
        assert!(summary(&history).new_sessions > 0, "the run is invalid: no client has noticed");
        judge(&history);
    });
}

/// F19: connection managers are replaced one after the other, as by an upgrade.
#[test]
fn every_session_survives_a_rolling_drain_of_connection_managers() {
    run(async {
        let options = Options::with_overrides("clients.drain = '12 s'\nclients.settle = '1 s'");
        let mut cluster = Cluster::start_with(&options).await;
        let plan = Plan { pairs: 16, away: 4, pace: Duration::from_millis(125) };
        let mut crew = Crew::assemble(plan, "d", &cluster.access, cluster.access.clone()).await;
        crew.write();
        crew.goes_on(BETWEEN).await;
        let mut clock = Clock(Instant::now());
        let traffic = Traffic::begin(&crew);
        for number in 0..cluster.managers.len() {
            let before = crew.disconnections();
            let status = cluster.managers[number].process.terminate().await;
            assert_eq!(status.code(), Some(0), "{}", cluster.managers[number].process.log());
            clock.tell(&format!(
                "connection manager {number} has left, {} clients moved",
                crew.disconnections() - before
            ));
            crew.goes_on(BETWEEN).await;
            cluster.managers[number].restart();
            cluster.ready().await;
        }
        traffic.end(&crew);
        crew.quiet().await;
        let history = crew.history(Archives::Kept).await;
        let seen = summary(&history);
        assert!(seen.resumptions >= 2 * plan.pairs as usize, "the run is invalid: not everybody had to move: {seen:?}");
        assert_eq!(seen.new_sessions, 0, "{seen:?}");
        judge(&history);
    });
}
