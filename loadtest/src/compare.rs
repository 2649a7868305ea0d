//! The `compare` command: shows two files of runs side by side, such as before and after a change. It prints the
//! medians, their difference, and whether that exceeds the variation between runs of the same kind.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::io::Write as _;
use std::path::PathBuf;

use clap::Args;

use crate::error::Error;
use crate::runs::{MedianAndRange, Run, RunGroup, Series, figure, group_runs, read_runs};

/// Arguments of the `compare` command.
#[derive(Debug, Args)]
pub struct CompareCommand {
    /// Baseline results, with one run per line of JSON.
    #[arg(value_name = "BEFORE.jsonl")]
    before: PathBuf,
    /// Results to compare with the baseline, in the same format.
    #[arg(value_name = "AFTER.jsonl")]
    after: PathBuf,
}

impl CompareCommand {
    /// Prints the comparison in human-readable form.
    ///
    /// # Errors
    /// A file cannot be read or has no runs.
    pub fn run(&self) -> Result<(), Error> {
        let before = read_runs(std::slice::from_ref(&self.before));
        let after = read_runs(std::slice::from_ref(&self.after));
        let text = compare(&before?, &after?);
        std::io::stdout().write_all(text.as_bytes()).map_err(Error::system("the standard output"))
    }
}

/// Formats the medians side by side, by scenario and figure, followed by the series that only one file has.
fn compare(before: &[Run], after: &[Run]) -> String {
    let labels = LabelMatching::for_runs(before, after);
    let before = group_runs(before);
    let after = group_runs(after);
    let mut out = String::new();
    let mut unmatched = Vec::new();
    for (group, series) in all_series(&before) {
        match find_series(&after, group, |label| labels.is_match(series.label, label)) {
            Some(other) => write_series_comparison(&mut out, group, series, other),
            None => unmatched.push(format!("only before: {}", series_title(group, series))),
        }
    }
    for (group, series) in all_series(&after) {
        if find_series(&before, group, |label| labels.is_match(label, series.label)).is_none() {
            unmatched.push(format!("only after:  {}", series_title(group, series)));
        }
    }
    for line in unmatched {
        push_line(&mut out, &line);
    }
    push_line(&mut out, "* farther apart than the values of either side   ? a single run tells no spread");
    out
}

/// How the runs' labels, which name the system under test, are matched between the two result files.
enum LabelMatching {
    /// Runs with the same label are compared.
    ByName,
    /// In each result file, all runs have the same label. The two files are compared even if their labels differ (such
    /// as `main` and `faster-scan`).
    SingleLabel,
}

impl LabelMatching {
    fn for_runs(before: &[Run], after: &[Run]) -> Self {
        if label_count(before) == 1 && label_count(after) == 1 {
            LabelMatching::SingleLabel
        } else {
            LabelMatching::ByName
        }
    }

    fn is_match(&self, before: &str, after: &str) -> bool {
        matches!(self, LabelMatching::SingleLabel) || before == after
    }
}

/// The number of distinct labels.
fn label_count(runs: &[Run]) -> usize {
    let labels: BTreeSet<&str> = runs.iter().map(Run::label).collect();
    labels.len()
}

/// Every series, with the group that contains it.
fn all_series<'a>(groups: &'a [RunGroup<'a>]) -> impl Iterator<Item = (&'a RunGroup<'a>, &'a Series<'a>)> {
    groups.iter().flat_map(|group| group.series.iter().map(move |series| (group, series)))
}

/// Finds the series with a matching label, in the group that has the scenario and parameters of `reference`.
fn find_series<'a>(
    groups: &'a [RunGroup],
    reference: &RunGroup,
    label_matches: impl Fn(&str) -> bool,
) -> Option<&'a Series<'a>> {
    let group = groups.iter().find(|it| it.scenario == reference.scenario && it.parameters == reference.parameters)?;
    group.series.iter().find(|series| label_matches(series.label))
}

fn series_title(group: &RunGroup, series: &Series) -> String {
    format!("{}, {}", series.label, group.title())
}

fn write_series_comparison(out: &mut String, group: &RunGroup, before: &Series, after: &Series) {
    let label = if before.label == after.label {
        before.label.to_owned()
    } else {
        format!("{} → {}", before.label, after.label)
    };
    let count_before = before.runs.len();
    let count_after = after.runs.len();
    push_line(out, &format!("{label}, {} (runs: {count_before} and {count_after})", group.title()));
    push_line(out, &format!("  {:<42} {:>12} {:>12} {:>10}", "median", "before", "after", "change"));
    for figure in group.figure_names() {
        if let (Some(before), Some(after)) = (before.median_and_range(figure), after.median_and_range(figure)) {
            push_line(out, &format_row(figure, &before, &after));
        }
    }
    out.push('\n');
}

/// Formats one figure. `*` marks a difference beyond the variation between runs, and `?` that the variation is unknown.
fn format_row(figure: &str, before: &MedianAndRange, after: &MedianAndRange) -> String {
    let mark = match before.differs_from(after) {
        Some(true) => " *",
        Some(false) => "",
        None => " ?",
    };
    let name = figure::title(figure);
    let change = format_change(before.median, after.median);
    let before = figure::format(before.median);
    let after = figure::format(after.median);
    format!("  {name:<42} {before:>12} {after:>12} {change:>10}{mark}")
}

/// Formats the change as a percentage of `before`.
fn format_change(before: f64, after: f64) -> String {
    if before == after {
        "0.0 %".into()
    } else if before == 0.0 {
        "new".into()
    } else {
        format!("{:+.1} %", (after - before) / before.abs() * 100.0)
    }
}

fn push_line(out: &mut String, line: &str) {
    let _ = writeln!(out, "{line}");
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runs::tests::runs;

    fn runs_with_p99(label: &str, values: &[f64]) -> Vec<Run> {
        let line = |value| format!(r#"{{"scenario":"chat","label":"{label}","pairs":100,"p99_ms":{value},"lost":0}}"#);
        let lines: Vec<String> = values.iter().map(line).collect();
        runs(&lines.iter().map(String::as_str).collect::<Vec<_>>())
    }

    fn line_starting_with<'a>(text: &'a str, name: &str) -> &'a str {
        text.lines().find(|line| line.trim_start().starts_with(name)).expect("it is there")
    }

    #[test]
    fn comparison_shows_medians_and_marks_changes_beyond_the_spread() {
        let text = compare(&runs_with_p99("vesta", &[2.0, 2.1, 1.9]), &runs_with_p99("vesta", &[1.0, 1.1, 0.9]));
        assert!(text.starts_with("vesta, chat: pairs 100 (runs: 3 and 3)\n"), "{text}");
        let words: Vec<_> = line_starting_with(&text, "p99 ms").split_whitespace().collect();
        assert_eq!(words, ["p99", "ms", "2", "1", "-50.0", "%", "*"]);
        assert!(line_starting_with(&text, "lost").ends_with("0.0 %"));
        let near = compare(&runs_with_p99("vesta", &[2.0, 2.5, 1.9]), &runs_with_p99("vesta", &[1.8, 1.9, 2.3]));
        assert!(line_starting_with(&near, "p99 ms").ends_with("-5.0 %"), "{near}");
    }

    #[test]
    fn single_run_is_marked_as_having_unknown_spread() {
        let text = compare(&runs_with_p99("vesta", &[2.0]), &runs_with_p99("vesta", &[1.0, 1.1]));
        assert!(line_starting_with(&text, "p99 ms").ends_with('?'), "{text}");
    }

    #[test]
    fn files_with_one_label_each_are_compared_even_if_labels_differ() {
        let text = compare(&runs_with_p99("main", &[2.0]), &runs_with_p99("faster", &[1.0]));
        assert!(text.starts_with("main → faster, chat"), "{text}");
    }

    #[test]
    fn series_present_on_only_one_side_are_listed() {
        let before = [runs_with_p99("vesta", &[2.0]), runs_with_p99("ejabberd", &[9.0])].concat();
        let after = [runs_with_p99("vesta", &[2.0]), runs_with_p99("prosody", &[9.0])].concat();
        let text = compare(&before, &after);
        assert!(text.contains("only before: ejabberd, chat: pairs 100\n"), "{text}");
        assert!(text.contains("only after:  prosody, chat: pairs 100\n"), "{text}");
    }

    #[test]
    fn change_is_a_percentage_of_the_baseline() {
        assert_eq!(
            [format_change(4.0, 5.0), format_change(0.0, 0.0), format_change(0.0, 2.0)],
            ["+25.0 %", "0.0 %", "new"]
        );
    }
}
