//! What goes wrong behind the connection managers. Two rows of faults at the same time, each fault over by itself: what happens to routers,
//! and what happens around them.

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

/// What can go wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    /// A router crashes, and comes back with what its disk had synced.
    Crash,
    /// A router is stopped in order, and started again.
    Restart,
    /// A leader crashes, its successor is cut off, and the third router crashes as well: the first and the third go on without the second.
    Succession,
    /// A router crashes and comes back with an empty disk, under another Raft id.
    Replace,
    /// One more router joins, and is let go again.
    Visit,
    /// A router is cut off from everybody, and comes back.
    Isolate,
    /// Nobody hears a router, which hears everybody.
    Silence,
    /// All connections of a router break. They can be made again at once.
    Break,
    /// The database writes nothing for a while.
    Hold,
    /// The database writes, and answers late.
    Whisper,
    /// The wall clock jumps by up to an hour, forth or back.
    Jump,
}

/// What happens to routers, and what happens around them.
pub(super) type Rows = [&'static [Fault]; 2];

/// All of it.
pub(super) const ANY: Rows = [
    &[Fault::Crash, Fault::Crash, Fault::Restart, Fault::Succession, Fault::Replace, Fault::Visit],
    &[Fault::Isolate, Fault::Silence, Fault::Break, Fault::Hold, Fault::Whisper, Fault::Jump],
];

/// Where nobody who is there misses anything in a room. What a room says waits ten seconds for the leader of a shard, then some are left out
/// (`links/parcel`): so no second router is cut off while one is away, and none keeps its answers to itself for long.
pub(super) const FOR_ROOMS: Rows = [
    &[Fault::Crash, Fault::Crash, Fault::Restart, Fault::Succession, Fault::Replace, Fault::Visit, Fault::Isolate],
    &[Fault::Break, Fault::Hold, Fault::Whisper, Fault::Jump],
];

/// Where all that is no message comes, too: no log keeps it, so that it outlives the loss of one node, and not of two.
pub(super) const ONE_AT_A_TIME: Rows = [
    &[Fault::Crash, Fault::Crash, Fault::Restart, Fault::Restart, Fault::Visit, Fault::Isolate, Fault::Break],
    &[Fault::Jump],
];

/// How many faults there are at least in a row.
const LEAST: usize = 4;
/// After this time it is enough that the run shows something.
const LONG: Duration = Duration::from_secs(60);
/// It is over after this time, though hardly anybody got to say something: what comes again much later is not recognised any more (P2).
const LONGEST: Duration = Duration::from_secs(200);
/// How long all faults together may take. Mostly it is a minute and a half.
const ENDLESS: Duration = Duration::from_secs(600);
/// How long a successor is waited for.
const SUCCESSION: Duration = Duration::from_secs(5);
/// So much is to be said meanwhile.
const ENOUGH: usize = 200;

/// Lets both rows of faults happen at the same time until enough was said, and tells what they were. Meanwhile somebody `moves` after each of
/// some `pauses`, which are milliseconds.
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
            return println!("seed {seed}: {:?}", suffered.expect("the nemesis lives to the end"));
        }
        assert!(begun.elapsed() < ENDLESS, "the faults find no end: the routers never come right");
        let pause = stage.chance.milliseconds(pauses.clone());
        stage.passes(pause).await;
        moves(stage);
    }
}

/// Lets one thing after the other go wrong, until enough was `said` meanwhile. Returns what it was.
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
            world.start(router).await.expect("it is admitted in its own place");
            // What a majority has lost nobody can know.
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
                    false => drop(world.store.tell_next()),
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
    // Where others can't agree, because one of them is cut off, it is an ordinary crash.
    let second = match led {
        Some(shard) => timeout(SUCCESSION, successor(shard)).await.ok(),
        None => None,
    };
    let Some(second) = second else { return world.start(first).await.expect("it is a member") };
    // Until everybody could see it lead.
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
