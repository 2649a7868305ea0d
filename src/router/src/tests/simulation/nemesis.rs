//! Injects faults behind the connection managers. Two sequences of faults run concurrently, one for routers and one for their environment.
//! Each fault heals by itself.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use vesta_wire::ShardId;

use super::TELLING;
use super::chance::Chance;
use super::stage::{Person, Stage};
use crate::clock;
use crate::tests::world::{GUEST, SHARDS, World, decommission, soon};

/// A fault to inject.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    /// A router crashes, and restarts with only the data that it had synced to disk.
    Crash,
    /// A router is stopped gracefully and started again.
    Restart,
    /// A leader crashes, its successor is partitioned, and the third router crashes too. The first and the third then continue without the
    /// second.
    Succession,
    /// A router crashes and comes back with an empty disk, under another Raft id.
    Replace,
    /// An additional router joins and is removed again.
    Visit,
    /// A router is partitioned from all other nodes, then reconnected.
    Isolate,
    /// A one-way partition: a router receives everything, but nothing that it sends arrives.
    Silence,
    /// All connections of a router break. They can be reopened immediately.
    Break,
    /// The database writes nothing for a while.
    Hold,
    /// The database commits writes, but responds late.
    Whisper,
    /// The wall clock jumps forward or back by up to an hour.
    Jump,
}

/// The faults to choose from for each of the two sequences: routers, and their environment.
pub(super) type Rows = [&'static [Fault]; 2];

/// All faults.
pub(super) const ANY: Rows = [
    &[Fault::Crash, Fault::Crash, Fault::Restart, Fault::Succession, Fault::Replace, Fault::Visit],
    &[Fault::Isolate, Fault::Silence, Fault::Break, Fault::Hold, Fault::Whisper, Fault::Jump],
];

/// Faults under which no connected occupant misses a room's message. A room's fan-out waits ten seconds for a shard's leader and then
/// skips some recipients (`routing/queued`). So no second router is partitioned while one is unavailable, and no router's responses are
/// withheld for long.
pub(super) const FOR_ROOMS: Rows = [
    &[Fault::Crash, Fault::Crash, Fault::Restart, Fault::Succession, Fault::Replace, Fault::Visit, Fault::Isolate],
    &[Fault::Break, Fault::Hold, Fault::Whisper, Fault::Jump],
];

/// Faults under which stanzas other than messages are delivered too. Those are not stored, so they survive the loss of one node, but not
/// of two.
pub(super) const ONE_AT_A_TIME: Rows = [
    &[Fault::Crash, Fault::Crash, Fault::Restart, Fault::Restart, Fault::Visit, Fault::Isolate, Fault::Break],
    &[Fault::Jump],
];

/// The minimum number of faults per sequence.
const LEAST: usize = 4;
/// After this time, `ACKED_STANZAS_MIN` sent stanzas are enough to end the faults.
const LONG: Duration = Duration::from_secs(60);
/// After this time, the faults end however few stanzas were sent, because much later retransmissions are no longer deduplicated (P2).
const LONGEST: Duration = Duration::from_secs(200);
/// Timeout for all faults together. They usually take a minute and a half.
const ENDLESS: Duration = Duration::from_secs(600);
/// Timeout for electing a successor.
const SUCCESSION: Duration = Duration::from_secs(5);
/// How many stanzas should be sent during the faults.
const ENOUGH: usize = 200;

/// Runs both fault sequences concurrently until enough stanzas were sent, then prints the faults. Meanwhile calls `act` repeatedly, each
/// time after a random pause from `pauses`, in milliseconds.
pub(super) async fn during<P: Person>(
    rows: Rows,
    seed: u64,
    stage: &mut Stage<P>,
    pauses: Range<u64>,
    mut moves: impl FnMut(&mut Stage<P>),
) {
    let (begun, world, said) = (Instant::now(), &stage.world, &stage.said);
    let row = |faults, part| torment(world.clone(), faults, said.clone(), Chance::new(seed, part));
    let (routers, around) = (row(rows[0], 1), row(rows[1], 2));
    let mut both = JoinSet::new();
    both.spawn(async move { tokio::join!(routers, around) });
    loop {
        if let Some(suffered) = both.try_join_next() {
            return println!("seed {seed}: {:?}", suffered.expect("the fault task does not panic"));
        }
        assert!(begun.elapsed() < ENDLESS, "the faults timed out: the routers never recover");
        let pause = stage.chance.milliseconds(pauses.clone());
        stage.passes(pause).await;
        moves(stage);
    }
}

/// Injects one fault after another until `sent` has counted enough stanzas. Returns the injected faults.
async fn torment(
    world: Arc<World>,
    faults: &'static [Fault],
    said: Arc<AtomicUsize>,
    mut chance: Chance,
) -> Vec<String> {
    let (begun, routers, mut suffered) = (Instant::now(), world.residents(), Vec::new());
    let is_enough = || {
        let enough = if begun.elapsed() > LONG { TELLING } else { ENOUGH };
        said.load(Ordering::Relaxed) >= enough || begun.elapsed() > LONGEST
    };
    while suffered.len() < LEAST || !is_enough() {
        sleep(chance.milliseconds(0..8_000)).await;
        let fault = faults[chance.of(faults.len())];
        let router = routers[chance.of(routers.len())];
        suffered.push(format!("{fault:?} {router}"));
        tracing::info!(?fault, router, "strikes");
        strike(&world, fault, router, &mut chance).await;
    }
    suffered
}

async fn strike(world: &World, fault: Fault, router: &'static str, chance: &mut Chance) {
    match fault {
        Fault::Crash => {
            world.crash(router);
            sleep(chance.milliseconds(1..10_000)).await;
            world.start(router).await.expect("it is a member");
        }
        Fault::Restart => {
            world.stop(router).await;
            sleep(chance.milliseconds(1..2_000)).await;
            world.start(router).await.expect("it is a member");
        }
        Fault::Succession => succession(world, router, chance).await,
        Fault::Replace => {
            world.crash(router);
            world.platter(router).replace();
            sleep(chance.milliseconds(1..10_000)).await;
            world.start(router).await.expect("it replaces its old node");
            // Wait before the next fault, because data that a majority has lost cannot be recovered.
            soon("the new disk has everything", world.settled()).await;
        }
        Fault::Visit => {
            world.platter(GUEST).replace();
            world.start(GUEST).await.expect("it is admitted");
            sleep(chance.milliseconds(1..10_000)).await;
            while world.order(decommission(GUEST)).await.is_err() {
                sleep(Duration::from_millis(100)).await;
            }
            soon("it is let go", world.router(GUEST).cancel.cancelled()).await;
            world.kill(GUEST);
        }
        Fault::Isolate => {
            world.wires.cut(router);
            sleep(chance.milliseconds(10..20_000)).await;
            world.wires.heal(router);
        }
        Fault::Silence => {
            world.wires.silence(router);
            sleep(chance.milliseconds(10..20_000)).await;
            world.wires.give_voice(router);
        }
        Fault::Break => world.wires.break_links(router),
        Fault::Jump => clock::jump(chance.of(7_200) as i64 - 3_600),
        Fault::Hold => {
            world.store.hold();
            sleep(chance.milliseconds(1..5_000)).await;
            world.store.release();
        }
        Fault::Whisper => {
            world.store.hold();
            for _ in 0..chance.of(200) {
                sleep(Duration::from_millis(1)).await;
                match chance.once_in(2) {
                    true => drop(world.store.commit_next()),
                    false => drop(world.store.complete_next()),
                }
            }
            world.store.release();
        }
    }
}

async fn succession(world: &World, first: &'static str, chance: &mut Chance) {
    let led = (0..SHARDS).map(ShardId).find(|shard| world.leader(*shard) == Some(first));
    world.crash(first);
    let successor = async |shard| loop {
        sleep(Duration::from_millis(10)).await;
        if let [(name, _)] = world.acting(shard)[..] {
            return name;
        }
    };
    // If the others cannot elect a leader because one of them is partitioned, this is an ordinary crash.
    let second = match led {
        Some(shard) => timeout(SUCCESSION, successor(shard)).await.ok(),
        None => None,
    };
    let Some(second) = second else { return world.start(first).await.expect("it is a member") };
    // Give all nodes time to see the new leader.
    sleep(Duration::from_millis(100)).await;
    let third = world.residents().into_iter().find(|name| ![first, second].contains(name)).expect("there are three");
    world.wires.cut(second);
    world.crash(third);
    sleep(chance.milliseconds(1..1_000)).await;
    let (one, other) = tokio::join!(world.start(first), world.start(third));
    one.and(other).expect("both are members");
    sleep(chance.milliseconds(1..10_000)).await;
    world.wires.heal(second);
}
