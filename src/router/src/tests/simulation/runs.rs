//! Each run has a process of its own, so that nothing is in it but its seed: libraries count in static variables, and seed themselves with
//! the count.

use std::fmt::Debug;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::process::Command;
use std::str::FromStr;
use std::time::Duration;

use tokio::time::Instant;
use vesta_tests::ledger::check::{Violation, summary};
use vesta_tests::ledger::history::History;

use super::bugs::Bug;

const SEED: &str = "VESTA_SIMULATION_SEED";
const BUG: &str = "VESTA_SIMULATION_BUG";
/// Stands before what a run reports.
const REPORT: &str = "the run's report:";

/// A rule that was broken.
#[derive(Clone, Debug)]
pub(super) struct Breach {
    /// The ledger's, or one of the simulation's own.
    pub(super) rule: String,
    /// How.
    pub(super) what: String,
}

impl Breach {
    pub(super) fn new(rule: impl ToString, what: impl ToString) -> Self {
        Self { rule: rule.to_string(), what: what.to_string() }
    }
}

impl From<Violation> for Breach {
    fn from(violation: Violation) -> Self {
        Self::new(format!("{:?}", violation.rule), violation.what)
    }
}

/// What has come of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Outcome {
    /// How much time has passed in it.
    pub(super) passed: Duration,
    /// How many stanzas were counted.
    pub(super) counted: usize,
    /// A hash of all that was seen.
    pub(super) trace: u64,
    /// The rules that were broken, each once.
    pub(super) broken: Vec<String>,
    /// All that the run has said.
    pub(super) told: String,
}

impl Outcome {
    /// Of a run that began then, and in which all this was `seen`. Says which rules were broken.
    pub(super) fn of(seed: u64, begun: Instant, breaches: Vec<Breach>, counted: usize, seen: &impl Debug) -> Self {
        breaches.iter().for_each(|Breach { rule, what }| println!("seed {seed} breaks {rule}: {what}"));
        let mut trace = DefaultHasher::new();
        (format!("{seen:?}"), begun.elapsed()).hash(&mut trace);
        let mut broken: Vec<_> = breaches.into_iter().map(|breach| breach.rule).collect();
        broken.sort();
        broken.dedup();
        Self { passed: begun.elapsed(), counted, trace: trace.finish(), broken, told: String::new() }
    }

    /// The same where messages were sent.
    pub(super) fn of_history(seed: u64, begun: Instant, breaches: Vec<Breach>, history: &History) -> Self {
        let seen = summary(history);
        println!("seed {seed}: {seen:?}");
        Self::of(seed, begun, breaches, seen.counted, history)
    }

    /// Tells whoever has started this process.
    pub(super) fn report(&self) {
        let Self { passed, counted, trace, broken, told: _ } = self;
        println!("{REPORT} {} {counted} {trace} {}", passed.as_millis(), broken.join(","));
    }

    fn read(told: String) -> Self {
        /// A number of the report.
        fn number<N: FromStr>(fields: &mut std::str::Split<'_, char>) -> N {
            fields.next().and_then(|field| field.parse().ok()).expect("a number in the report")
        }
        let Some((_, report)) = told.split_once(REPORT) else {
            return Self { broken: vec!["Panicked".to_owned()], told, ..Self::default() };
        };
        let mut fields = report.trim_start().lines().next().unwrap_or_default().split(' ');
        let (passed, counted, trace) = (number(&mut fields), number(&mut fields), number(&mut fields));
        let broken = fields.next().unwrap_or_default().split(',').filter(|rule| !rule.is_empty());
        let broken = broken.map(str::to_owned).collect();
        Self { passed: Duration::from_millis(passed), counted, trace, broken, told }
    }
}

/// The bug that is asked for, if one is.
pub(super) fn bug() -> Option<Bug> {
    std::env::var(BUG).ok().map(|name| Bug::named(&name))
}

/// The seed that this process is to play.
pub(super) fn seed() -> u64 {
    std::env::var(SEED).map_or(0, |seed| seed.parse().expect("VESTA_SIMULATION_SEED is a number"))
}

/// How many seconds of a processor a run may take. Mostly it is ten; one that goes round in circles would never end by its own clock.
const SECONDS_MAX: u32 = 180;

/// Has a test play a seed in another process.
pub(super) fn run(play: &str, seed: u64, bug: Option<Bug>) -> Outcome {
    let mut command = Command::new("sh");
    command.args(["-c", &format!("ulimit -t {SECONDS_MAX} && exec \"$0\" \"$@\"")]);
    command.arg(std::env::current_exe().expect("this test is a file"));
    command.args([play, "--exact", "--ignored", "--nocapture"]).env(SEED, seed.to_string());
    if let Some(bug) = bug {
        command.env(BUG, format!("{bug:?}"));
    }
    let output = command.output().expect("this test can be started again");
    Outcome::read([output.stdout, output.stderr].map(|said| String::from_utf8_lossy(&said).into_owned()).concat())
}
