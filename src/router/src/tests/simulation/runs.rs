//! Runs each simulation in its own process, so that it depends only on its seed. Libraries keep counters in static
//! variables and seed themselves from them.

use std::fmt::Debug;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::process::Command;
use std::str::FromStr;
use std::time::Duration;

use tokio::time::Instant;
use vesta_tests::ledger::check::{Violation, summarize};
use vesta_tests::ledger::history::History;

use super::bugs::InjectedBug;

const SEED_VARIABLE: &str = "VESTA_SIMULATION_SEED";
const BUG_VARIABLE: &str = "VESTA_SIMULATION_BUG";
/// The prefix of a run's report line.
const REPORT_PREFIX: &str = "the run's report:";

/// A rule violation.
#[derive(Clone, Debug)]
pub(super) struct RuleViolation {
    /// The name of a delivery rule in `vesta_tests::ledger`, or of one of the simulation's own rules.
    pub(super) rule: String,
    /// A description of the violation.
    pub(super) details: String,
}

impl RuleViolation {
    pub(super) fn new(rule: impl ToString, details: impl ToString) -> Self {
        Self { rule: rule.to_string(), details: details.to_string() }
    }
}

impl From<Violation> for RuleViolation {
    fn from(violation: Violation) -> Self {
        Self::new(format!("{:?}", violation.rule), violation.description)
    }
}

/// The result of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct RunOutcome {
    /// The simulated duration.
    pub(super) elapsed: Duration,
    /// How many stanzas were acked.
    pub(super) acked_stanza_count: usize,
    /// A hash of everything that the clients observed.
    pub(super) history_hash: u64,
    /// The names of the violated rules, without duplicates.
    pub(super) violated_rules: Vec<String>,
    /// The run's complete output.
    pub(super) output: String,
}

impl RunOutcome {
    /// Builds the outcome of a run that began at `start` and whose clients saw `observed`. Prints the violations.
    pub(super) fn new(
        seed: u64,
        start: Instant,
        violations: Vec<RuleViolation>,
        acked_stanza_count: usize,
        observed: &impl Debug,
    ) -> Self {
        violations.iter().for_each(|RuleViolation { rule, details }| println!("seed {seed} breaks {rule}: {details}"));
        let mut hasher = DefaultHasher::new();
        (format!("{observed:?}"), start.elapsed()).hash(&mut hasher);
        let mut violated_rules: Vec<_> = violations.into_iter().map(|violation| violation.rule).collect();
        violated_rules.sort();
        violated_rules.dedup();
        Self {
            elapsed: start.elapsed(),
            acked_stanza_count,
            history_hash: hasher.finish(),
            violated_rules,
            output: String::new(),
        }
    }

    /// Builds the outcome of a run from its message history.
    pub(super) fn from_history(seed: u64, start: Instant, violations: Vec<RuleViolation>, history: &History) -> Self {
        let observed = summarize(history);
        println!("seed {seed}: {observed:?}");
        Self::new(seed, start, violations, observed.acked_count, history)
    }

    /// Prints the report line for the parent process.
    pub(super) fn print_report(&self) {
        let Self { elapsed, acked_stanza_count: acked, history_hash, violated_rules, output: _ } = self;
        println!("{REPORT_PREFIX} {} {acked} {history_hash} {}", elapsed.as_millis(), violated_rules.join(","));
    }

    fn parse(output: String) -> Self {
        /// Parses the report's next field as a number.
        fn parse_next_number<N: FromStr>(fields: &mut std::str::Split<'_, char>) -> N {
            fields.next().and_then(|field| field.parse().ok()).expect("a number in the report")
        }
        let Some((_, report)) = output.split_once(REPORT_PREFIX) else {
            return Self { violated_rules: vec!["Panicked".to_owned()], output, ..Self::default() };
        };
        let mut fields = report.trim_start().lines().next().unwrap_or_default().split(' ');
        let elapsed = parse_next_number(&mut fields);
        let acked = parse_next_number(&mut fields);
        let history_hash = parse_next_number(&mut fields);
        let violated_rules = fields.next().unwrap_or_default().split(',').filter(|rule| !rule.is_empty());
        let mut violated_rules = Vec::from_iter(violated_rules.map(str::to_owned));
        // A panic in a task does not end the run.
        if output.contains(" panicked at ") {
            violated_rules.push("Panicked".to_owned());
        }
        Self {
            elapsed: Duration::from_millis(elapsed),
            acked_stanza_count: acked,
            history_hash,
            violated_rules,
            output,
        }
    }
}

/// The bug to plant, if the environment names one.
pub(super) fn bug_from_env() -> Option<InjectedBug> {
    std::env::var(BUG_VARIABLE).ok().map(|name| InjectedBug::from_name(&name))
}

/// The seed for this process's run.
pub(super) fn seed_from_env() -> u64 {
    std::env::var(SEED_VARIABLE).map_or(0, |seed| seed.parse().expect("VESTA_SIMULATION_SEED is a number"))
}

/// A run's CPU time limit in seconds. A run usually takes ten. One that is stuck in a busy loop would never time out by
/// its simulated clock.
const CPU_SECONDS_MAX: u32 = 180;

/// Runs the test `test_name` with `seed` in a child process.
pub(super) fn run_in_subprocess(test_name: &str, seed: u64, bug: Option<InjectedBug>) -> RunOutcome {
    let mut command = Command::new("sh");
    command.args(["-c", &format!("ulimit -t {CPU_SECONDS_MAX} && exec \"$0\" \"$@\"")]);
    command.arg(std::env::current_exe().expect("the test binary has a path"));
    command.args([test_name, "--exact", "--ignored", "--nocapture"]).env(SEED_VARIABLE, seed.to_string());
    if let Some(bug) = bug {
        command.env(BUG_VARIABLE, format!("{bug:?}"));
    }
    let output = command.output().expect("the test binary starts as a child process");
    RunOutcome::parse([output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).concat())
}
