//! Injects faults into the routers, their links, the database and the clock. Two sequences of faults run concurrently, one for routers and
//! one for their environment. Each fault heals by itself.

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
use crate::tests::world::{SHARDS, TEMPORARY_ROUTER, World, decommission, eventually};

/// A fault to inject.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    /// A router crashes, and restarts with only the data that it had synced to disk.
    Crash,
    /// A router is stopped gracefully and started again.
    Restart,
    /// A leader crashes, its successor is partitioned, and the third router crashes too. The first and the third then continue without the
    /// second.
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

/// Faults under which no connected occupant misses a room's message. A room's fan-out waits ten seconds for a shard's leader and then
/// skips some recipients (`routing/queued`). So no second router is partitioned while one is unavailable, and no router's responses are
/// withheld for long.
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

/// Faults that hit one node at a time, under which presence and IQs must be delivered too. Those stanzas are not stored, so they survive
/// the loss of one node, but not of two.
pub(super) const SINGLE_FAULTS: FaultSets = [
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
/// After this time, the faults end however few stanzas were sent, because much later retransmissions are no longer deduplicated (P2).
const HARD_TIME_LIMIT: Duration = Duration::from_secs(200);
/// Timeout for all faults together. They usually take a minute and a half.
const FAULTS_TIMEOUT: Duration = Duration::from_secs(600);
/// Timeout for electing a successor.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(5);
/// How many stanzas should be sent during the faults.
const SENT_STANZAS_TARGET: usize = 200;

/// Runs both fault sequences concurrently until enough stanzas were sent, then prints the faults. Meanwhile calls `user_action` repeatedly,
/// each time after a random pause from `pause_range_ms`.
pub(super) async fn run_with_faults<P: SimulatedUser>(
    fault_sets: FaultSets,
    seed: u64,
    harness: &mut Harness<P>,
    pause_range_ms: Range<u64>,
    mut user_action: impl FnMut(&mut Harness<P>),
) {
    let (start, world, sent) = (Instant::now(), &harness.world, &harness.sent);
    let sequence = |faults, part| inject_faults(world.clone(), faults, sent.clone(), Rng::new(seed, part));
    let (routers, environment) = (sequence(fault_sets[0], 1), sequence(fault_sets[1], 2));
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
    world: Arc<World>,
    faults: &'static [Fault],
    sent: Arc<AtomicUsize>,
    mut rng: Rng,
) -> Vec<String> {
    let (start, routers, mut injected) = (Instant::now(), world.permanent_routers(), Vec::new());
    let is_enough = || {
        let enough = if start.elapsed() > SOFT_TIME_LIMIT { ACKED_STANZAS_MIN } else { SENT_STANZAS_TARGET };
        sent.load(Ordering::Relaxed) >= enough || start.elapsed() > HARD_TIME_LIMIT
    };
    while injected.len() < FAULTS_MIN || !is_enough() {
        sleep(rng.duration_from_ms(0..8_000)).await;
        let fault = faults[rng.below(faults.len())];
        let router = routers[rng.below(routers.len())];
        injected.push(format!("{fault:?} {router}"));
        tracing::info!(?fault, router, "injecting a fault");
        inject(&world, fault, router, &mut rng).await;
    }
    injected
}

async fn inject(world: &World, fault: Fault, router: &'static str, rng: &mut Rng) {
    match fault {
        Fault::Crash => {
            world.crash(router);
            sleep(rng.duration_from_ms(1..10_000)).await;
            world.start(router).await.expect("the router rejoins");
        }
        Fault::Restart => {
            world.stop(router).await;
            sleep(rng.duration_from_ms(1..2_000)).await;
            world.start(router).await.expect("the router rejoins");
        }
        Fault::DoubleFailover => double_failover(world, router, rng).await,
        Fault::ReplaceDisk => {
            world.crash(router);
            world.disk(router).replace();
            sleep(rng.duration_from_ms(1..10_000)).await;
            world.start(router).await.expect("the router replaces its old node");
            // Wait before the next fault, because data that a majority has lost cannot be recovered.
            eventually("the new disk has caught up", world.wait_until_settled()).await;
        }
        Fault::TemporaryRouter => {
            world.disk(TEMPORARY_ROUTER).replace();
            world.start(TEMPORARY_ROUTER).await.expect("the temporary router is admitted");
            sleep(rng.duration_from_ms(1..10_000)).await;
            while world.run_cluster_command(decommission(TEMPORARY_ROUTER)).await.is_err() {
                sleep(Duration::from_millis(100)).await;
            }
            eventually("the temporary router is removed", world.router(TEMPORARY_ROUTER).cancel.cancelled()).await;
            world.kill(TEMPORARY_ROUTER);
        }
        Fault::Isolate => {
            world.network.partition(router);
            sleep(rng.duration_from_ms(10..20_000)).await;
            world.network.heal(router);
        }
        Fault::OneWayPartition => {
            world.network.drop_outgoing(router);
            sleep(rng.duration_from_ms(10..20_000)).await;
            world.network.restore_outgoing(router);
        }
        Fault::BreakLinks => world.network.break_links(router),
        Fault::ClockJump => clock::jump(rng.below(7_200) as i64 - 3_600),
        Fault::StallStore => {
            world.store.hold();
            sleep(rng.duration_from_ms(1..5_000)).await;
            world.store.release();
        }
        Fault::DelayStoreReplies => {
            world.store.hold();
            for _ in 0..rng.below(200) {
                sleep(Duration::from_millis(1)).await;
                match rng.one_in(2) {
                    true => drop(world.store.commit_next()),
                    false => drop(world.store.complete_next()),
                }
            }
            world.store.release();
        }
    }
}

async fn double_failover(world: &World, first: &'static str, rng: &mut Rng) {
    let led_shard = (0..SHARDS).map(ShardId).find(|shard| world.leader(*shard) == Some(first));
    world.crash(first);
    let successor = async |shard| loop {
        sleep(Duration::from_millis(10)).await;
        if let [(name, _)] = world.active_leaders(shard)[..] {
            return name;
        }
    };
    // If the others cannot elect a leader because one of them is partitioned, this is an ordinary crash.
    let second = match led_shard {
        Some(shard) => timeout(ELECTION_TIMEOUT, successor(shard)).await.ok(),
        None => None,
    };
    let Some(second) = second else { return world.start(first).await.expect("the router rejoins") };
    // Give all nodes time to see the new leader.
    sleep(Duration::from_millis(100)).await;
    let third = world
        .permanent_routers()
        .into_iter()
        .find(|name| ![first, second].contains(name))
        .expect("the cluster has a third router");
    world.network.partition(second);
    world.crash(third);
    sleep(rng.duration_from_ms(1..1_000)).await;
    let (one, other) = tokio::join!(world.start(first), world.start(third));
    one.and(other).expect("both routers rejoin");
    sleep(rng.duration_from_ms(1..10_000)).await;
    world.network.heal(second);
}
