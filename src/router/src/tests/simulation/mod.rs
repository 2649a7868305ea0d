//! A cluster under a seed: three routers with their Raft groups and disks, two connection managers and talking accounts in one thread, on a
//! clock that moves only when everybody waits. Routers crash and come back, are stopped and cut off, links break, frames are late, the store
//! hesitates, connections and managers are lost. Afterwards everything has to come right, and what everybody has seen is judged by the ledger's
//! rules, which real processes are judged by too. The same seed gives the same run.
//!
//! | file | subject |
//! |---|---|
//! | [`runs`] | a process for each run, and what has come of it |
//! | [`chance`], [`system`] | choices that follow from a seed: ours, and those of libraries |
//! | [`talker`] | accounts that write to each other and remember what they see |
//! | [`rooms`] | the same for rooms, in runs of their own |
//! | [`nemesis`] | what goes wrong behind the managers |
//! | [`leaders`], [`members`] | who leads, and what those who follow remember |
//! | [`one_order`], [`occupants`] | what is heard in rooms, and who is in them |
//! | [`bugs`], [`epochs`] | bugs that are planted, and have to be found |
//!
//! `VESTA_SIMULATION_SEEDS=300..400 cargo test -p vesta-router promises_hold -- --nocapture` runs other seeds than the usual ones, with
//! `VESTA_SIMULATION_BUG=NoFence` until they find that bug; `VESTA_SIMULATION_LOG=vesta_router=debug` shows what the routers say meanwhile.
//! With `rooms_hold` in place of `promises_hold` rooms are played, with `no_archive_come` accounts that have no archives.
//!
//! A hash map seeds itself with a count of those before it. One more in what all runs do gives every seed another run, and planted bugs have to
//! be looked for anew.

mod bugs;
mod chance;
pub(super) mod epochs;
mod leaders;
pub(super) mod members;
mod nemesis;
mod occupants;
mod one_order;
mod rooms;
mod runs;
mod system;
mod talker;

use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::FormatTime;
use vesta_engine::log::LogEntry;
use vesta_engine::module::Module;
use vesta_modules::{xep0160_offline, xep0280_carbons, xep0313_archive};
use vesta_tests::ledger::check::{Archives, check_with, summary};
use vesta_tests::ledger::history::{Account, History, Row};
use vesta_xmpp::{BareJid, Envelope};

use super::manager::Manager;
use super::world::{World, shard};
use bugs::Bug;
use chance::Chance;
use leaders::Leaders;
use runs::{Breach, Outcome, run};
use talker::Talker;

/// Who plays a seed: the tests that do so when they are started in a process of their own.
const ACCOUNTS: &str = "tests::simulation::one_seed";
const NO_ARCHIVE: &str = "tests::simulation::one_seed_without_archives";
const ROOMS: &str = "tests::simulation::one_seed_in_rooms";
/// Accounts that take part, in pairs of contacts.
const TALKERS: u32 = 8;
/// Accounts that come only when all is over.
const AWAY: u32 = 2;
const MANAGERS: usize = 2;
/// How long it may take until all is counted when everything is in order again.
const PATIENCE: Duration = Duration::from_secs(300);
/// A run with fewer messages that were counted shows little.
const TELLING: usize = 100;

fn account(number: u32) -> BareJid {
    BareJid::parse(&format!("talker-{number}@example.com")).expect("a JID")
}

/// From now on frames are late at times, and there is the bug that is asked for.
fn disturb(world: &World, seed: u64, bug: Option<Bug>) {
    let hesitates = Mutex::new(Chance::new(seed, 4));
    let hesitation = move || hesitates.lock().hesitation();
    assert!(world.wires.hesitation.set(Box::new(hesitation)).is_ok(), "the world is new");
    if let Some(bug) = bug {
        bug.plant(world);
    }
}

/// The managers, as far as they are alive, and the accounts that talk through them.
struct Stage {
    world: Arc<World>,
    leaders: Leaders,
    managers: [Option<Manager>; MANAGERS],
    /// How many managers there have been.
    runs: u64,
    talkers: Vec<Talker>,
    /// How many lines they have sent.
    said: Arc<AtomicUsize>,
    chance: Chance,
}

impl Stage {
    async fn set(seed: u64, bug: Option<Bug>, archives: Archives) -> Self {
        let mut modules: Vec<Arc<dyn Module>> = vec![
            Arc::new(xep0160_offline::OfflineMessages::new(&xep0160_offline::Config::default())),
            Arc::new(xep0280_carbons::Carbons),
        ];
        if archives == Archives::Kept {
            let config = xep0313_archive::Config { page_max: 500, ..Default::default() };
            modules.insert(0, Arc::new(xep0313_archive::Archive::new(&config)));
        }
        let world = World::with_disks(modules).await;
        for number in (0..TALKERS).step_by(2) {
            world.befriend(&account(number), &account(number + 1)).await;
        }
        for number in TALKERS..TALKERS + AWAY {
            world.make_account(&account(number)).await;
        }
        disturb(&world, seed, bug);
        let mut stage = Self {
            world: Arc::new(world),
            leaders: Leaders::default(),
            managers: [None, None],
            runs: 0,
            talkers: Vec::new(),
            said: Arc::default(),
            chance: Chance::new(seed, 0),
        };
        for at in 0..MANAGERS {
            stage.start_manager(at).await;
        }
        for number in 0..TALKERS {
            let at = number as usize % MANAGERS;
            let manager = stage.managers[at].as_mut().expect("it was started");
            stage.talkers.push(Talker::log_in(account(number), at, manager).await);
        }
        stage
    }

    async fn start_manager(&mut self, at: usize) {
        self.runs += 1;
        self.managers[at] = Some(Manager::attach(&self.world, &format!("cm-{at}-{}", self.runs)).await);
    }

    /// Takes what comes until `time`, and lets everybody look at it.
    async fn passes(&mut self, time: Instant) {
        // Routers that could not be reached may be there again.
        self.managers.iter_mut().flatten().for_each(Manager::link_all);
        let [one, other] = &mut self.managers;
        let frame = async |manager: &mut Option<Manager>| match manager {
            Some(manager) => manager.take_frame().await,
            None => std::future::pending().await,
        };
        loop {
            tokio::select! {
                biased;
                () = sleep_until(time) => break,
                () = frame(one) => {}
                () = frame(other) => {}
            }
        }
        self.leaders.look(&self.world);
        for talker in &mut self.talkers {
            if let Some(manager) = talker.at.and_then(|at| self.managers[at].as_mut()) {
                talker.looks(manager);
            }
        }
    }

    /// Somebody does something, or something happens to a manager.
    async fn moves(&mut self) {
        let which = self.chance.of(self.talkers.len());
        if self.chance.once_in(300) {
            return self.loses_manager();
        }
        for at in 0..MANAGERS {
            if self.managers[at].is_none() && self.chance.once_in(50) {
                self.start_manager(at).await;
            }
        }
        let talker = &mut self.talkers[which];
        let Some(at) = talker.at else { return self.comes_back(which).await };
        let Some(manager) = self.managers[at].as_mut() else { return };
        let choice = self.chance.of(40);
        if choice >= 10 {
            self.said.fetch_add(1, Ordering::Relaxed);
        }
        match choice {
            // Its manager says so, and it may be elsewhere before that is heard.
            0 => {
                talker.loses_connection(manager);
                if self.chance.once_in(2) {
                    self.comes_back(which).await;
                }
            }
            // Its network changes: what it has just said is on its way, and its manager does not notice.
            1 => {
                talker.says(which as u32 ^ 1, manager);
                talker.is_lost();
            }
            2..10 => talker.acknowledges(manager),
            10..15 => talker.says(TALKERS + which as u32 % AWAY, manager),
            15..18 => talker.says((which as u32 + 2) % TALKERS, manager),
            _ => talker.says(which as u32 ^ 1, manager),
        }
    }

    /// A manager dies with all its connections, if there is another one.
    fn loses_manager(&mut self) {
        let at = self.chance.of(MANAGERS);
        if self.managers.iter().flatten().count() == MANAGERS {
            self.managers[at] = None;
            self.talkers.iter_mut().filter(|talker| talker.at == Some(at)).for_each(Talker::is_lost);
        }
    }

    async fn comes_back(&mut self, which: usize) {
        let alive: Vec<_> = (0..MANAGERS).filter(|at| self.managers[*at].is_some()).collect();
        let at = alive[self.chance.of(alive.len())];
        let manager = self.managers[at].as_mut().expect("it is alive");
        self.talkers[which].comes_back(at, manager).await;
    }

    /// Everything is in order again: all come back, and wait until all that was sent is counted and has come.
    async fn comes_right(&mut self) {
        for at in 0..MANAGERS {
            if self.managers[at].is_none() {
                self.start_manager(at).await;
            }
        }
        let end = Instant::now() + PATIENCE;
        while !self.talkers.iter().all(Talker::is_done) {
            if Instant::now() > end {
                let open = self.talkers.iter().filter(|talker| !talker.is_done());
                let open: Vec<_> = open.map(|talker| talker.state(&self.managers)).collect();
                panic!("what was sent is never counted: {open:#?}");
            }
            for which in 0..self.talkers.len() {
                if self.talkers[which].at.is_none() {
                    self.comes_back(which).await;
                }
            }
            self.passes(Instant::now() + Duration::from_millis(100)).await;
        }
        self.passes(Instant::now() + Duration::from_secs(10)).await;
        for number in TALKERS..TALKERS + AWAY {
            let manager = self.managers[0].as_mut().expect("it was started");
            self.talkers.push(Talker::log_in(account(number), 0, manager).await);
        }
        self.passes(Instant::now() + Duration::from_secs(10)).await;
    }

    /// What everybody has seen, and what the archives hold.
    fn history(self) -> History {
        let talkers = self.talkers.iter().map(|talker| {
            let archive = archive(&self.world, &talker.account);
            let account = Account { events: talker.events.clone(), archive, backwards: None };
            (talker::number_of(talker.account.as_str()).expect("a number"), account)
        });
        History(talkers.collect())
    }
}

/// What an archive holds.
fn archive(world: &World, of: &BareJid) -> Vec<Row> {
    let row = |entry: LogEntry| {
        let stanza = Envelope::read_alone(&entry.stanza).expect("a stanza was stored");
        Row { id: entry.id.to_string(), line: talker::line(&stanza) }
    };
    world.store.log(of).into_iter().filter(|entry| entry.archived).map(row).collect()
}

/// The rules that the cluster itself has broken.
fn broken_by_routers(world: &World, leaders: Leaders, talkers: &[Talker]) -> Vec<Breach> {
    let mut breaches = leaders.breaches;
    breaches.extend(world.unsound.lock().iter().map(|what| Breach::new("SoundLog", what)));
    breaches.extend(taken_for_away(world, talkers));
    breaches
}

/// Who is connected, and whose session waits for its client all the same: it would end after a while (P5).
fn taken_for_away(world: &World, talkers: &[Talker]) -> Vec<Breach> {
    let is_detached = |talker: &&Talker| {
        let shard = shard(&talker.account);
        let leading = world.leader(shard).and_then(|name| world.router(name).leading(shard));
        leading.is_some_and(|leading| {
            leading.group.read(|it| it.0.of_number(talker.session.number).is_some_and(|it| it.detached().is_some()))
        })
    };
    let away = talkers.iter().filter(|talker| talker.at.is_some()).filter(is_detached);
    away.map(|talker| Breach::new("SessionKept", format!("{} is there, and taken for away", talker.account))).collect()
}

/// Plays one seed.
async fn play(seed: u64, bug: Option<Bug>, archives: Archives) -> Outcome {
    let begun = Instant::now();
    let stage = Stage::set(seed, bug, archives).await;
    let wires = stage.world.wires.clone();
    let (breaches, history) = tokio::select! {
        biased;
        breach = wires.members.breach() => (vec![breach], History::default()),
        seen = live_through(stage, seed, archives) => seen,
    };
    outcome(seed, begun, breaches, &history)
}

/// Lets everybody talk through the faults of a seed. Gives the rules that were broken, and what all have seen.
async fn live_through(mut stage: Stage, seed: u64, archives: Archives) -> (Vec<Breach>, History) {
    let scene = (stage.world.clone(), stage.said.clone());
    let suffered = nemesis::during(nemesis::ANY, seed, scene, async || {
        let pause = stage.chance.milliseconds(0..60);
        stage.passes(Instant::now() + pause).await;
        stage.moves().await;
    })
    .await;
    println!("seed {seed}: {suffered:?}");
    stage.comes_right().await;
    let mut breaches = broken_by_routers(&stage.world, std::mem::take(&mut stage.leaders), &stage.talkers);
    let history = stage.history();
    breaches
        .extend(check_with(archives, &history).into_iter().map(|it| Breach::new(format!("{:?}", it.rule), it.what)));
    (breaches, history)
}

/// Says what was seen and which rules were broken in a run that began then.
fn outcome(seed: u64, begun: Instant, breaches: Vec<Breach>, history: &History) -> Outcome {
    let seen = summary(history);
    println!("seed {seed}: {seen:?}");
    breaches.iter().for_each(|Breach { rule, what }| println!("seed {seed} breaks {rule}: {what}"));
    let mut trace = DefaultHasher::new();
    (format!("{history:?}"), begun.elapsed()).hash(&mut trace);
    let mut broken: Vec<_> = breaches.into_iter().map(|breach| breach.rule).collect();
    broken.sort();
    broken.dedup();
    Outcome { passed: begun.elapsed(), counted: seen.counted, trace: trace.finish(), broken, told: String::new() }
}

fn seeds(usual: Range<u64>) -> Range<u64> {
    let Ok(text) = std::env::var("VESTA_SIMULATION_SEEDS") else { return usual };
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
    perform(|seed| play(seed, runs::bug(), Archives::Kept));
}

#[test]
#[ignore = "the other tests start it, in a process for each seed"]
fn one_seed_without_archives() {
    perform(|seed| play(seed, runs::bug(), Archives::None));
}

#[test]
#[ignore = "the other tests start it, in a process for each seed"]
fn one_seed_in_rooms() {
    perform(|seed| rooms::play(seed, runs::bug()));
}

/// Plays the seeds that are asked for, or the usual ones: none breaks a rule.
fn hold(play: &str, usual: Range<u64>) {
    let (seeds, mut passed) = (seeds(usual), Duration::ZERO);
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
    hold(ACCOUNTS, 0..4);
}

#[test]
fn messages_in_no_archive_come_whatever_the_seed() {
    hold(NO_ARCHIVE, 0..4);
}

#[test]
fn rooms_hold_whatever_the_seed() {
    hold(ROOMS, 0..2);
}

/// A simulation that does not find these would find nothing else. Each is looked for first where it was found last.
#[test]
fn planted_bugs_are_found() {
    const ENOUGH: Range<u64> = 0..40;
    for (bug, rule, found_last) in [
        (Bug::NoDeduplication, "NothingDoubled", 0),
        (Bug::IdReused, "NothingForgotten", 2),
        (Bug::HastyAcknowledgement, "NothingLost", 2),
        (Bug::NoFence, "NothingDoubled", 11),
        (Bug::EpochNotChecked, "SessionKept", 39),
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
