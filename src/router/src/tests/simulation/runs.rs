//! Runs each simulation in its own process, so that it depends only on its seed. Libraries keep counters in static variables and seed
//! themselves from them.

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
/// The prefix of a run's report line.
const REPORT: &str = "the run's report:";

/// A rule violation.
#[derive(Clone, Debug)]
pub(super) struct Breach {
    /// The name of a ledger rule or of one of the simulation's own rules.
    pub(super) rule: String,
    /// A description of the violation.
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

/// The result of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Outcome {
    /// The simulated duration.
    pub(super) passed: Duration,
    /// How many stanzas were acked.
    pub(super) counted: usize,
    /// A hash of everything that the clients observed.
    pub(super) trace: u64,
    /// The names of the violated rules, without duplicates.
    pub(super) broken: Vec<String>,
    /// The run's complete output.
    pub(super) told: String,
}

impl Outcome {
    /// Builds the outcome of a run that began at `start` and observed `seen`. Prints the violations.
    pub(super) fn of(seed: u64, begun: Instant, breaches: Vec<Breach>, counted: usize, seen: &impl Debug) -> Self {
        breaches.iter().for_each(|Breach { rule, what }| println!("seed {seed} breaks {rule}: {what}"));
        let mut trace = DefaultHasher::new();
        (format!("{seen:?}"), begun.elapsed()).hash(&mut trace);
        let mut broken: Vec<_> = breaches.into_iter().map(|breach| breach.rule).collect();
        broken.sort();
        broken.dedup();
        Self { passed: begun.elapsed(), counted, trace: trace.finish(), broken, told: String::new() }
    }

    /// Builds the outcome of a run from its message history.
    pub(super) fn of_history(seed: u64, begun: Instant, breaches: Vec<Breach>, history: &History) -> Self {
        let seen = summary(history);
        println!("seed {seed}: {seen:?}");
        Self::of(seed, begun, breaches, seen.counted, history)
    }

    /// Prints the report line for the parent process.
    pub(super) fn report(&self) {
        let Self { passed, counted, trace, broken, told: _ } = self;
        println!("{REPORT} {} {counted} {trace} {}", passed.as_millis(), broken.join(","));
    }

    fn read(told: String) -> Self {
        /// Parses the report's next field as a number.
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

/// The bug to plant, if the environment names one.
pub(super) fn bug() -> Option<Bug> {
    std::env::var(BUG).ok().map(|name| Bug::named(&name))
}

/// The seed for this process's run.
pub(super) fn seed() -> u64 {
    std::env::var(SEED).map_or(0, |seed| seed.parse().expect("VESTA_SIMULATION_SEED is a number"))
}

/// A run's CPU time limit in seconds. A run usually takes ten. One that is stuck in a busy loop would never time out by its simulated
/// clock.
const SECONDS_MAX: u32 = 180;

/// Runs the test `test_name` with `seed` in a child process.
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
