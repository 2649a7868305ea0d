//! Injects faults into the routers, their links, the database and the clock. Two sequences of faults run concurrently,
//! one for routers and one for their environment. Each fault heals by itself.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use vesta_wire::ShardId;

use super::ACKED_STANZAS_MIN;
use super::harness::{Harness, SimulatedUser};
use super::rng::Rng;
use crate::clock;
use crate::tests::test_cluster::{
    SHARD_COUNT, TEMPORARY_ROUTER, TestCluster, await_with_timeout, decommission_command,
};

/// A fault to inject.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    /// A router crashes, and restarts with only the data that it had synced to disk.
    Crash,
    /// A router is stopped gracefully and started again.
    Restart,
    /// A leader crashes, its successor is partitioned, and the third router crashes too. The first and the third then
    /// continue without the second.
    DoubleFailover,
    /// A router crashes and comes back with an empty disk, under another Raft id.
    ReplaceDisk,
    /// An additional router joins and is removed again.
    TemporaryRouter,
    /// A router is partitioned from all other nodes, then reconnected.
    Isolate,
    /// A one-way partition: a router receives everything, but nothing that it sends arrives.
    OneWayPartition,
    /// All connections of a router break. They can be reopened immediately.
    BreakLinks,
    /// The database writes nothing for a while.
    StallStore,
    /// The database commits writes, but responds late.
    DelayStoreReplies,
    /// The wall clock jumps forward or back by up to an hour.
    ClockJump,
}

/// The faults to choose from for each of the two sequences: routers, and their environment.
pub(super) type FaultSets = [&'static [Fault]; 2];

/// All faults.
pub(super) const ALL_FAULTS: FaultSets = [
    &[Fault::Crash, Fault::Crash, Fault::Restart, Fault::DoubleFailover, Fault::ReplaceDisk, Fault::TemporaryRouter],
    &[
        Fault::Isolate,
        Fault::OneWayPartition,
        Fault::BreakLinks,
        Fault::StallStore,
        Fault::DelayStoreReplies,
        Fault::ClockJump,
    ],
];

/// Faults under which no connected occupant misses a room's message. A room's senders wait ten seconds for a shard's
/// leader. Only one router holds the stanzas after that (`routing/stalled`). So no second router is partitioned while
/// one is unavailable, and no router's responses are withheld for long.
pub(super) const ROOM_FAULTS: FaultSets = [
    &[
        Fault::Crash,
        Fault::Crash,
        Fault::Restart,
        Fault::DoubleFailover,
        Fault::ReplaceDisk,
        Fault::TemporaryRouter,
        Fault::Isolate,
    ],
    &[Fault::BreakLinks, Fault::StallStore, Fault::DelayStoreReplies, Fault::ClockJump],
];

/// Faults that hit one node at a time, under which presence and IQs must be delivered too. Those stanzas are not
/// stored, so they survive the loss of one node, but not of two.
pub(super) const SINGLE_NODE_FAULTS: FaultSets = [
    &[
        Fault::Crash,
        Fault::Crash,
        Fault::Restart,
        Fault::Restart,
        Fault::TemporaryRouter,
        Fault::Isolate,
        Fault::BreakLinks,
    ],
    &[Fault::ClockJump],
];

/// The minimum number of faults per sequence.
const FAULTS_MIN: usize = 4;
/// After this time, `ACKED_STANZAS_MIN` sent stanzas are enough to end the faults.
const SOFT_TIME_LIMIT: Duration = Duration::from_secs(60);
/// After this time, the faults end however few stanzas were sent, because much later retransmissions are no longer
/// deduplicated (P2).
const HARD_TIME_LIMIT: Duration = Duration::from_secs(200);
/// Timeout for all faults together. They usually take a minute and a half.
const FAULTS_TIMEOUT: Duration = Duration::from_secs(600);
/// Timeout for electing a successor.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(5);
/// How many stanzas should be sent during the faults.
const SENT_STANZAS_TARGET: usize = 200;

/// Runs both fault sequences concurrently until enough stanzas were sent, then prints the faults. Meanwhile calls
/// `user_action` repeatedly, each time after a random pause from `pause_range_ms`.
pub(super) async fn run_with_faults<P: SimulatedUser>(
    fault_sets: FaultSets,
    seed: u64,
    harness: &mut Harness<P>,
    pause_range_ms: Range<u64>,
    mut user_action: impl FnMut(&mut Harness<P>),
) {
    let start = Instant::now();
    let cluster = &harness.cluster;
    let sent = &harness.sent_stanza_count;
    let sequence = |faults, part| inject_faults(cluster.clone(), faults, sent.clone(), Rng::new(seed, part));
    let routers = sequence(fault_sets[0], 1);
    let environment = sequence(fault_sets[1], 2);
    let mut both = JoinSet::new();
    both.spawn(async move { tokio::join!(routers, environment) });
    loop {
        if let Some(injected) = both.try_join_next() {
            return println!("seed {seed}: {:?}", injected.expect("the fault task does not panic"));
        }
        assert!(start.elapsed() < FAULTS_TIMEOUT, "the faults timed out: the routers never recover");
        let pause = harness.rng.duration_from_ms(pause_range_ms.clone());
        harness.advance(pause).await;
        user_action(harness);
    }
}

/// Injects one fault after another until `sent` has counted enough stanzas. Returns the injected faults.
async fn inject_faults(
    cluster: Arc<TestCluster>,
    faults: &'static [Fault],
    sent: Arc<AtomicUsize>,
    mut rng: Rng,
) -> Vec<String> {
    let start = Instant::now();
    let routers = cluster.permanent_routers();
    let mut injected = Vec::new();
    let is_enough = || {
        let enough = if start.elapsed() > SOFT_TIME_LIMIT { ACKED_STANZAS_MIN } else { SENT_STANZAS_TARGET };
        sent.load(Ordering::Relaxed) >= enough || start.elapsed() > HARD_TIME_LIMIT
    };
    while injected.len() < FAULTS_MIN || !is_enough() {
        sleep(rng.duration_from_ms(0..8_000)).await;
        let fault = faults[rng.next_below(faults.len())];
        let router = routers[rng.next_below(routers.len())];
        injected.push(format!("{fault:?} {router}"));
        tracing::info!(?fault, router, "injecting a fault");
        inject(&cluster, fault, router, &mut rng).await;
    }
    injected
}

async fn inject(cluster: &TestCluster, fault: Fault, router: &'static str, rng: &mut Rng) {
    match fault {
        Fault::Crash => {
            cluster.crash(router);
            sleep(rng.duration_from_ms(1..10_000)).await;
            cluster.start(router).await.expect("the router rejoins");
        }
        Fault::Restart => {
            cluster.stop(router).await;
            sleep(rng.duration_from_ms(1..2_000)).await;
            cluster.start(router).await.expect("the router rejoins");
        }
        Fault::DoubleFailover => double_failover(cluster, router, rng).await,
        Fault::ReplaceDisk => {
            cluster.crash(router);
            cluster.disk(router).wipe();
            sleep(rng.duration_from_ms(1..10_000)).await;
            cluster.start(router).await.expect("the router replaces its old node");
            // Wait before the next fault, because data that a majority has lost cannot be recovered.
            await_with_timeout("the new disk has caught up", cluster.wait_until_converged()).await;
        }
        Fault::TemporaryRouter => {
            cluster.disk(TEMPORARY_ROUTER).wipe();
            cluster.start(TEMPORARY_ROUTER).await.expect("the temporary router is admitted");
            sleep(rng.duration_from_ms(1..10_000)).await;
            while cluster.run_cluster_command(decommission_command(TEMPORARY_ROUTER)).await.is_err() {
                sleep(Duration::from_millis(100)).await;
            }
            await_with_timeout("the temporary router is removed", cluster.router(TEMPORARY_ROUTER).cancel.cancelled())
                .await;
            cluster.kill(TEMPORARY_ROUTER);
        }
        Fault::Isolate => {
            cluster.network.partition(router);
            sleep(rng.duration_from_ms(10..20_000)).await;
            cluster.network.heal(router);
        }
        Fault::OneWayPartition => {
            cluster.network.drop_outgoing(router);
            sleep(rng.duration_from_ms(10..20_000)).await;
            cluster.network.restore_outgoing(router);
        }
        Fault::BreakLinks => cluster.network.break_links(router),
        Fault::ClockJump => clock::shift_wall_clock(rng.next_below(7_200) as i64 - 3_600),
        Fault::StallStore => {
            cluster.store.pause_writes();
            sleep(rng.duration_from_ms(1..5_000)).await;
            cluster.store.resume_writes();
        }
        Fault::DelayStoreReplies => {
            cluster.store.pause_writes();
            for _ in 0..rng.next_below(200) {
                sleep(Duration::from_millis(1)).await;
                if rng.chance_one_in(2) {
                    let _ = cluster.store.commit_next();
                } else {
                    let _ = cluster.store.complete_next_write();
                }
            }
            cluster.store.resume_writes();
        }
    }
}

async fn double_failover(cluster: &TestCluster, first: &'static str, rng: &mut Rng) {
    let led_shard = (0..SHARD_COUNT).map(ShardId).find(|shard| cluster.leader(*shard) == Some(first));
    cluster.crash(first);
    let successor = async |shard| loop {
        sleep(Duration::from_millis(10)).await;
        if let [(name, _)] = cluster.active_leaders(shard)[..] {
            return name;
        }
    };
    // If the others cannot elect a leader because one of them is partitioned, this is an ordinary crash.
    let second = match led_shard {
        Some(shard) => timeout(ELECTION_TIMEOUT, successor(shard)).await.ok(),
        None => None,
    };
    let Some(second) = second else { return cluster.start(first).await.expect("the router rejoins") };
    // Give all nodes time to see the new leader.
    sleep(Duration::from_millis(100)).await;
    let third = cluster
        .permanent_routers()
        .into_iter()
        .find(|name| ![first, second].contains(name))
        .expect("the cluster has a third router");
    cluster.network.partition(second);
    cluster.crash(third);
    sleep(rng.duration_from_ms(1..1_000)).await;
    let (one, other) = tokio::join!(cluster.start(first), cluster.start(third));
    one.and(other).expect("both routers rejoin");
    sleep(rng.duration_from_ms(1..10_000)).await;
    cluster.network.heal(second);
}
