//! A cluster under a seed: three or five routers with their Raft groups and disks, two connection managers and talking accounts in one thread, on a
//! clock that moves only when everybody waits. Routers crash and come back, are stopped and cut off, links break, frames are late, the store
//! hesitates, connections and managers are lost. Afterwards everything has to come right, and what everybody has seen is judged by the ledger's
//! rules, which real processes are judged by too. The same seed gives the same run.
//!
//! | file | subject |
//! |---|---|
//! | [`runs`] | a process for each run, and what has come of it |
//! | [`chance`], [`system`] | choices that follow from a seed: ours, and those of libraries |
//! | [`stage`], [`managers`], [`client`] | what all plays have: the real connection managers, and clients that speak XMPP to them |
//! | [`accounts`], [`rooms`], [`talker`] | two plays with messages, and who writes those |
//! | [`contacts`], [`acquaintance`] | one with subscriptions, presence and IQs, and who sends those |
//! | [`phones`] | one with sessions that hibernate, and managers that die during hand-overs |
//! | [`nemesis`] | what goes wrong behind the managers |
//! | [`leaders`], [`members`] | who leads, and what those who follow remember |
//! | [`one_order`], [`occupants`], [`visits`] | what is heard in rooms, who is in them, and who comes and goes |
//! | [`bugs`], [`epochs`] | bugs that are planted, and have to be found |
//!
//! `VESTA_SIMULATION_SEEDS=300..400 tests/run promises_hold --no-capture` runs other seeds, with
//! `VESTA_SIMULATION_BUG=NoFence` until they find that bug; `VESTA_SIMULATION_LOG=vesta_router=debug` shows what the routers say meanwhile.
//! With `rooms_hold` in place of `promises_hold` rooms are played, with `contacts_are_told` contacts, with `phones_keep` phones, with `no_archive_come` accounts that have no archives.
//!
//! A hash map seeds itself with a count of those before it. One more in what all runs do gives every seed another run, and planted bugs have to
//! be looked for anew.

mod accounts;
mod acquaintance;
mod bugs;
mod chance;
mod client;
mod contacts;
pub(super) mod epochs;
mod leaders;
mod managers;
pub(super) mod members;
mod nemesis;
mod occupants;
mod one_order;
mod phones;
mod rooms;
mod runs;
mod stage;
mod system;
mod talker;
mod visits;

use std::ops::Range;
use std::sync::OnceLock;
use std::time::Duration;

use tokio::time::Instant;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::FormatTime;
use vesta_tests::ledger::check::Archives;

use bugs::Bug;
use chance::Chance;
use runs::{Outcome, run};

/// Who plays a seed: the tests that do so when they are started in a process of their own.
const ACCOUNTS: &str = "tests::simulation::one_seed";
const NO_ARCHIVE: &str = "tests::simulation::one_seed_without_archives";
const ROOMS: &str = "tests::simulation::one_seed_in_rooms";
const CONTACTS: &str = "tests::simulation::one_seed_among_contacts";
const PHONES: &str = "tests::simulation::one_seed_with_phones";
/// A run with fewer stanzas that were counted shows little.
const TELLING: usize = 100;

/// Seed 0 by default. `tests/run --full simulation` asks for more.
fn seeds() -> Range<u64> {
    let Ok(text) = std::env::var("VESTA_SIMULATION_SEEDS") else { return 0..1 };
    let (first, end) = text.split_once("..").unwrap_or((&text, ""));
    let first = first.parse().expect("VESTA_SIMULATION_SEEDS is a number, or two with .. between them");
    first..end.parse().unwrap_or(first + 1)
}

fn hours(time: Duration) -> String {
    format!("{:.3} simulated hours", time.as_secs_f64() / 3_600.0)
}

/// Since the run began, in seconds.
struct SimulatedTime;

impl FormatTime for SimulatedTime {
    fn format_time(&self, out: &mut Writer<'_>) -> std::fmt::Result {
        static BEGUN: OnceLock<Instant> = OnceLock::new();
        write!(out, "{:.3}", BEGUN.get_or_init(Instant::now).elapsed().as_secs_f64())
    }
}

/// Plays the seed that this process is told.
fn perform<P: Future<Output = Outcome> + 'static>(play: impl FnOnce(u64) -> P + Send + 'static) {
    if let Ok(filter) = std::env::var("VESTA_SIMULATION_LOG") {
        tracing_subscriber::fmt().with_env_filter(filter).with_timer(SimulatedTime).with_ansi(false).init();
    }
    let seed = runs::seed();
    // On a thread that has not asked for chance yet.
    let run = std::thread::spawn(move || {
        system::repeat(Chance::new(seed, 3));
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build();
        runtime.expect("a runtime").block_on(play(seed)).report();
    });
    run.join().expect("the run comes to its end");
}

#[test]
#[ignore = "the other tests start it, in a process for each seed"]
fn one_seed() {
    perform(|seed| accounts::play(seed, runs::bug(), Archives::Kept));
}

#[test]
#[ignore = "the other tests start it, in a process for each seed"]
fn one_seed_without_archives() {
    perform(|seed| accounts::play(seed, runs::bug(), Archives::None));
}

#[test]
#[ignore = "the other tests start it, in a process for each seed"]
fn one_seed_in_rooms() {
    perform(|seed| rooms::play(seed, runs::bug()));
}

#[test]
#[ignore = "the other tests start it, in a process for each seed"]
fn one_seed_among_contacts() {
    perform(|seed| contacts::play(seed, runs::bug()));
}

#[test]
#[ignore = "the other tests start it, in a process for each seed"]
fn one_seed_with_phones() {
    perform(phones::play);
}

/// Asserts that no seed breaks a rule.
fn hold(play: &str) {
    let (seeds, mut passed) = (seeds(), Duration::ZERO);
    for seed in seeds.clone() {
        let run = run(play, seed, runs::bug());
        print!("{}", run.told);
        println!("seed {seed}: {}", hours(run.passed));
        passed += run.passed;
        assert!(run.broken.is_empty(), "seed {seed} breaks {:?} after {}: {}", run.broken, hours(passed), run.told);
        assert!(run.counted >= TELLING, "seed {seed} shows nothing");
    }
    println!("{} seeds, {}", seeds.count(), hours(passed));
}

#[test]
fn the_promises_hold_whatever_the_seed() {
    hold(ACCOUNTS);
}

#[test]
fn messages_in_no_archive_come_whatever_the_seed() {
    hold(NO_ARCHIVE);
}

#[test]
fn rooms_hold_whatever_the_seed() {
    hold(ROOMS);
}

#[test]
fn contacts_are_told_whatever_the_seed() {
    hold(CONTACTS);
}

#[test]
fn phones_keep_their_sessions_whatever_the_seed() {
    hold(PHONES);
}

/// A change to the code can give a seed a different run, so these seeds may not replay their bugs. `tests::regressions` does.
fn hold_again(play: &str, once_failed: &[u64]) {
    for seed in once_failed {
        let run = run(play, *seed, None);
        assert!(run.broken.is_empty(), "{}", run.told);
    }
}

/// A handover before a manager is linked, and one just after a broken link.
#[test]
fn contacts_are_told_under_seeds_that_once_failed() {
    hold_again(CONTACTS, &[107, 171]);
}

/// A welcome that is lost with a second leader; an entering that comes again behind its leaving, and without it; messages that are sent after
/// a session.
#[test]
fn rooms_hold_under_seeds_that_once_failed() {
    hold_again(ROOMS, &[43, 259, 385, 381]);
}

/// A simulation that does not find these would find nothing else. Each is looked for first where it was found last.
#[test]
fn planted_bugs_are_found() {
    const ENOUGH: Range<u64> = 0..80;
    for (bug, rule, found_last) in [
        (Bug::NoDeduplication, "NothingDoubled", 0),
        (Bug::IdReused, "NothingForgotten", 1),
        (Bug::HastyAcknowledgement, "NothingLost", 4),
        (Bug::NoFence, "NothingDoubled", 11),
        (Bug::EpochNotChecked, "SessionKept", 4),
        (Bug::VoteNotSynced, "OneLeader", 5),
    ] {
        let finds = |seed: &u64| run(ACCOUNTS, *seed, Some(bug)).broken.iter().any(|broken| broken == rule);
        let found = std::iter::once(found_last).chain(ENOUGH).find(finds);
        println!("{bug:?} is found by seed {found:?}");
        assert!(found.is_some(), "{bug:?} is not found");
    }
}

/// What can't be repeated can't be understood.
#[test]
fn a_seed_gives_the_same_run_each_time() {
    for play in [ACCOUNTS, ROOMS] {
        let [one, other] = [run(play, 0, None), run(play, 0, None)];
        assert_eq!(one.trace, other.trace, "one run: {}\nanother run: {}", one.told, other.told);
    }
}
