//! Collects and formats an import's report: the items that were imported, changed and skipped.

use std::collections::BTreeMap;
use std::fmt::{self, Display};

use schemars::JsonSchema;
use serde::Serialize;

/// The maximum number of items that the report names for each reason. Further ones are only counted.
const SUBJECTS_PER_REASON_MAX: usize = 100;
/// The maximum number of distinct reasons. Further ones share one line.
const REASONS_MAX: usize = 1_000;

/// What has happened to a part of the input.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Outcome {
    /// The item was imported.
    Imported,
    /// The item was imported in a different form.
    Changed,
    /// The item was left out.
    Skipped,
}

/// A line of the import report: all items of one kind with the same outcome and reason.
#[derive(Clone, Debug, Serialize, JsonSchema)]
pub struct Line {
    /// The outcome.
    pub outcome: Outcome,
    /// The kind of item, such as `accounts`.
    pub kind: &'static str,
    /// The number of items.
    pub count: u64,
    /// Why the items were changed or skipped.
    pub reason: String,
    /// The names of the first 100 changed or skipped items.
    pub subjects: Vec<String>,
}

/// The report of an import.
#[derive(Debug, Default)]
pub struct Report(BTreeMap<(Outcome, &'static str, String), (u64, Vec<String>)>);

impl Report {
    /// Counts `count` imported items of one kind.
    pub fn record_imported(&mut self, kind: &'static str, count: usize) {
        if count > 0 {
            self.0.entry((Outcome::Imported, kind, String::new())).or_default().0 += count as u64;
        }
    }

    /// Records an item that was imported with changes.
    pub fn record_changed(&mut self, kind: &'static str, subject: impl Display, reason: impl Into<String>) {
        self.record(Outcome::Changed, kind, &subject, reason.into());
    }

    /// Records an item that was not imported.
    pub fn record_skipped(&mut self, kind: &'static str, subject: impl Display, reason: impl Into<String>) {
        self.record(Outcome::Skipped, kind, &subject, reason.into());
    }

    fn record(&mut self, outcome: Outcome, kind: &'static str, subject: &dyn Display, reason: String) {
        let mut key = (outcome, kind, reason);
        if self.0.len() >= REASONS_MAX && !self.0.contains_key(&key) {
            key.2 = "other reasons".into();
        }
        let (count, subjects) = self.0.entry(key).or_default();
        *count += 1;
        if subjects.len() < SUBJECTS_PER_REASON_MAX {
            let subject = subject.to_string().chars().take(200).collect();
            if !subjects.contains(&subject) {
                subjects.push(subject);
            }
        }
    }

    /// Records a run-time setting that the import has changed, unless it is already in the report.
    pub(crate) fn record_setting(&mut self, domain: &str, key: &str, value: &str) {
        let text = if value.is_empty() {
            format!("the domain {domain} is added")
        } else {
            format!("{key} = {value} at {domain}")
        };
        let (count, subjects) =
            self.0.entry((Outcome::Changed, "run-time settings", "the imported data needs them".into())).or_default();
        if !subjects.contains(&text) {
            *count += 1;
            subjects.push(text);
        }
    }

    pub(crate) fn merge(&mut self, other: Report) {
        self.0.extend(other.0);
    }

    /// The report's lines, ordered by outcome and kind.
    pub fn lines(&self) -> impl Iterator<Item = Line> {
        self.0.iter().map(|((outcome, kind, reason), (count, subjects))| Line {
            outcome: *outcome,
            kind,
            count: *count,
            reason: reason.clone(),
            subjects: subjects.clone(),
        })
    }
}

/// Escapes control characters, so that imported text cannot act on a terminal.
fn to_printable(text: &str) -> String {
    text.chars().map(|it| if it.is_control() { it.escape_default().collect() } else { String::from(it) }).collect()
}

impl Display for Report {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.lines().all(|line| line.outcome != Outcome::Imported) {
            writeln!(out, "Imported: nothing")?;
        }
        let mut heading = None;
        for Line { outcome, kind, count, reason, subjects } in self.lines() {
            if heading.replace(outcome) != Some(outcome) {
                writeln!(out, "{outcome:?}:")?;
            }
            writeln!(out, "{count:>9} {kind}{}{}", if reason.is_empty() { "" } else { ": " }, to_printable(&reason))?;
            subjects.iter().try_for_each(|subject| writeln!(out, "{:12}{}", "", to_printable(subject)))?;
            if subjects.len() == SUBJECTS_PER_REASON_MAX && count > SUBJECTS_PER_REASON_MAX as u64 {
                writeln!(out, "{:12}and more", "")?;
            }
        }
        Ok(())
    }
}
