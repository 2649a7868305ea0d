//! Collects and formats an import's report: the items that were imported, changed and skipped.

use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::io;
use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;
use schemars::JsonSchema;
use serde::Serialize;

use crate::report_file::ReportFile;
use crate::{ItemKind, Notice};

/// The maximum number of items that the report names for each reason. Further ones are only counted.
const SUBJECTS_PER_REASON_MAX: usize = 100;
/// Bounds the memory for a fully listed kind.
const FULL_LIST_MAX: usize = 20_000;
const SUBJECT_CHARS_MAX: usize = 200;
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
    pub reason: Notice,
    /// The names of the first 100 changed or skipped items. Settings, columns and renames are all named.
    pub subjects: Vec<Notice>,
}

/// Identifies a line of the report.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    outcome: Outcome,
    kind: ItemKind,
    reason: String,
}

/// The items that one line of the report counts and names.
#[derive(Debug, Default)]
struct Items {
    /// The key's reason, with its code.
    reason: Notice,
    count: u64,
    subjects: Vec<Notice>,
    is_truncated: bool,
}

/// The report of an import.
#[derive(Debug, Default)]
pub struct Report {
    items: BTreeMap<Key, Items>,
    file: Option<Arc<Mutex<ReportFile>>>,
}

impl Report {
    /// A report that also writes every changed and skipped item to a CSV file. End it with [`Report::finish_file`].
    pub fn with_file(path: &Path) -> io::Result<Self> {
        Ok(Self { items: BTreeMap::new(), file: Some(Arc::new(Mutex::new(ReportFile::create(path)?))) })
    }

    /// Adds the numbers of imported items to the file, if there is one, and flushes it.
    pub fn finish_file(&self) -> io::Result<()> {
        for (key, items) in self.items.iter().filter(|(key, _)| key.outcome == Outcome::Imported) {
            let no_subject = "";
            self.write_to_file(key, items.count, no_subject);
        }
        self.file.as_ref().map_or(Ok(()), |file| file.lock().finish())
    }

    fn write_to_file(&self, key: &Key, count: u64, subject: &str) {
        if let Some(file) = &self.file {
            let outcome = format!("{:?}", key.outcome).to_lowercase();
            let subject = to_printable(subject);
            let reason = to_printable(&key.reason);
            file.lock().write([&outcome, key.kind.label(), &count.to_string(), &subject, &reason]);
        }
    }

    /// Counts `count` imported items of one kind.
    pub fn record_imported(&mut self, kind: impl Into<ItemKind>, count: usize) {
        if count > 0 {
            self.items
                .entry(Key { outcome: Outcome::Imported, kind: kind.into(), reason: String::new() })
                .or_default()
                .count += count as u64;
        }
    }

    /// Records an item that was imported with changes.
    pub fn record_changed(&mut self, kind: impl Into<ItemKind>, subject: impl Display, reason: impl Into<Notice>) {
        self.record(Outcome::Changed, kind, subject.to_string().into(), reason.into());
    }

    /// Records an item that was not imported.
    pub fn record_skipped(&mut self, kind: impl Into<ItemKind>, subject: impl Display, reason: impl Into<Notice>) {
        self.record(Outcome::Skipped, kind, subject.to_string().into(), reason.into());
    }

    /// Records a changed or skipped item whose name has a translation.
    pub fn record(&mut self, outcome: Outcome, kind: impl Into<ItemKind>, subject: Notice, reason: Notice) {
        let key = Key { outcome, kind: kind.into(), reason: reason.to_string() };
        self.write_to_file(&key, 1, subject.english());
        let subjects = vec![subject.reworded(|it| it.chars().take(SUBJECT_CHARS_MAX).collect())];
        self.add(key, Items { reason, count: 1, subjects, is_truncated: false });
    }

    /// Adds items to their line. If the report has too many lines, items with a new reason go to the line "other
    /// reasons".
    fn add(&mut self, mut key: Key, mut new: Items) {
        let is_fully_listed = key.kind.is_fully_listed();
        let reasons_max = if is_fully_listed { FULL_LIST_MAX } else { REASONS_MAX };
        let subjects_max = if is_fully_listed { FULL_LIST_MAX } else { SUBJECTS_PER_REASON_MAX };
        let is_new_reason = key.outcome != Outcome::Imported && !self.items.contains_key(&key);
        if is_new_reason && self.items.len() >= reasons_max {
            new.reason = notice!("import-other-reasons", "other reasons");
            key.reason = new.reason.to_string();
        }
        let items = self.items.entry(key).or_default();
        items.reason = new.reason;
        items.count += new.count;
        items.is_truncated |= new.is_truncated;
        for subject in new.subjects {
            if items.subjects.len() >= subjects_max {
                items.is_truncated = true;
            } else if !items.subjects.contains(&subject) {
                items.subjects.push(subject);
            }
        }
    }

    /// Records a run-time setting that the import has changed, unless it is already in the report. An empty `value`
    /// means that the domain itself was added.
    pub(crate) fn record_setting(&mut self, domain: &str, key: &str, value: &str) {
        let text = if value.is_empty() {
            format!("the domain {domain} is added")
        } else {
            format!("{key} = {value} at {domain}")
        };
        let reason = Notice::from("the imported data needs them");
        let key = Key { outcome: Outcome::Changed, kind: ItemKind::RuntimeSettings, reason: reason.to_string() };
        let is_reported =
            self.items.get(&key).is_some_and(|items| items.subjects.iter().any(|it| it.english() == text));
        if !is_reported {
            self.write_to_file(&key, 1, &text);
            self.add(key, Items { reason, count: 1, subjects: vec![text.into()], is_truncated: false });
        }
    }

    /// An empty report that writes to the same file, and that is merged into this one later.
    pub(crate) fn new_part(&self) -> Self {
        Self { items: BTreeMap::new(), file: self.file.clone() }
    }

    /// Adds the items of a report from [`Report::new_part`].
    pub(crate) fn merge(&mut self, part: Report) {
        for (key, items) in part.items {
            self.add(key, items);
        }
    }

    /// Whether the report omits the names of some items.
    pub fn is_truncated(&self) -> bool {
        self.items.values().any(|items| items.is_truncated)
    }

    /// The main cause, if the import has neither added anything nor updated an account.
    pub fn why_nothing_is_imported(&self) -> Option<String> {
        let is_update = |key: &Key| key.outcome == Outcome::Changed && key.kind == ItemKind::Accounts;
        if self.items.keys().any(|key| key.outcome == Outcome::Imported || is_update(key)) {
            return None;
        }
        let skipped =
            self.items.iter().filter(|(key, _)| key.outcome == Outcome::Skipped && !key.kind.is_fully_listed());
        // Skipped accounts explain most. Otherwise, the most frequent reason counts.
        Some(match skipped.max_by_key(|(key, items)| (key.kind == ItemKind::Accounts, items.count)) {
            Some((key, _)) => format!("skipped {}: {}", key.kind.label(), to_printable(&key.reason)),
            None => "the input has no accounts".into(),
        })
    }

    /// The report's lines, ordered by outcome and kind.
    pub fn lines(&self) -> impl Iterator<Item = Line> {
        self.items.iter().map(|(key, items)| Line {
            outcome: key.outcome,
            kind: key.kind.label(),
            count: items.count,
            reason: items.reason.clone(),
            subjects: items.subjects.clone(),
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
        for (Key { outcome, kind, reason }, Items { count, subjects, is_truncated, .. }) in &self.items {
            if heading != Some(outcome) {
                heading = Some(outcome);
                writeln!(out, "{outcome:?}:")?;
            }
            let kind = kind.label();
            writeln!(out, "{count:>9} {kind}{}{}", if reason.is_empty() { "" } else { ": " }, to_printable(reason))?;
            for subject in subjects {
                writeln!(out, "{:12}{}", "", to_printable(subject.english()))?;
            }
            if *is_truncated {
                writeln!(out, "{:12}and more", "")?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn merge_adds_counts_and_subjects() {
        let mut report = Report::default();
        let mut part = report.new_part();
        report.record_skipped("rows", "one", "bad");
        part.record_skipped("rows", "two", "bad");
        report.merge(part);
        let line = report.lines().next().unwrap();
        assert_eq!((line.count, line.subjects), (2, vec!["one".into(), "two".into()]));
    }
}
