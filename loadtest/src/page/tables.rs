//! Builds the tables of a report page: the test environments, a CPU overview, and each scenario's figures.

use super::html::{Cell, Table};
use crate::runs::{MedianAndRange, RunGroup, Series, figure};

/// A table of the runs' machines and software versions, for each system under test.
pub fn environment_table(groups: &[RunGroup]) -> Table {
    const ENVIRONMENT_FIELDS: [&str; 3] = ["server", "version", "machine"];
    const COLUMN_TITLES: [&str; 5] = ["label", "server", "load generator", "machine", "started"];
    let rows = labels(groups).into_iter().map(|label| {
        let series: Vec<&Series> = all_series(groups).filter(|series| series.label == label).collect();
        let mut cells: Vec<Cell> =
            ENVIRONMENT_FIELDS.iter().map(|name| Cell::new(distinct_values(&series, name).join("; "))).collect();
        cells.push(Cell::new(time_range(distinct_values(&series, "started"))));
        (Cell::new(label), cells)
    });
    Table {
        caption: "What ran, where and when".into(),
        columns: COLUMN_TITLES.map(str::to_owned).into(),
        rows: rows.collect(),
        is_numeric: false,
    }
}

/// A table of CPU time per 100,000 operations, such as messages or logins: a row for each scenario, a column for each
/// system under test. `None` if no run measured CPU time.
pub fn overview_table(groups: &[RunGroup]) -> Option<Table> {
    let labels = labels(groups);
    let measured_groups = groups.iter().filter(|group| has_cpu_time(group));
    let rows: Vec<_> = measured_groups.map(|group| overview_row(group, &labels)).collect();
    if rows.is_empty() {
        return None;
    }
    Some(Table {
        caption: "CPU seconds of the server per 100,000 events: median (least–greatest)".into(),
        columns: std::iter::once("scenario").chain(labels.iter().copied()).map(str::to_owned).collect(),
        rows,
        is_numeric: true,
    })
}

fn has_cpu_time(group: &RunGroup) -> bool {
    group.series.iter().any(|series| series.median_and_range(figure::SERVER_CPU_FIGURE).is_some())
}

/// One scenario's row of the overview: its header, and the CPU time of each of the `labels`.
fn overview_row(group: &RunGroup, labels: &[&str]) -> (Cell, Vec<Cell>) {
    let note = if group.parameters.is_empty() { None } else { Some(group.parameters.clone()) };
    let header = Cell { text: group.scenario.to_owned(), note };
    let mut cells = Vec::new();
    for label in labels {
        let series = group.series.iter().find(|series| series.label == *label);
        let cpu_time = series.and_then(|series| series.median_and_range(figure::SERVER_CPU_FIGURE));
        cells.push(median_cell(cpu_time));
    }
    (header, cells)
}

/// Whether the figure `name` belongs in the group's table of main figures.
fn is_main_figure(group: &RunGroup, name: &str) -> bool {
    let mut spreads = group.series.iter().filter_map(|series| series.median_and_range(name));
    let is_nonzero = spreads.any(|spread| spread.max > 0.0);
    figure::is_headline(name) || (figure::is_shown_if_nonzero(name) && is_nonzero)
}

/// A table of one scenario's main figures, with a row for each system under test.
pub fn headline_figures_table(group: &RunGroup) -> Table {
    let figures: Vec<&str> = group.figure_names().into_iter().filter(|name| is_main_figure(group, name)).collect();
    let row = |series: &Series| {
        let runs = Cell::new(series.runs.len().to_string());
        let cells = figures.iter().map(|name| median_cell(series.median_and_range(name)));
        (Cell::new(series.label), std::iter::once(runs).chain(cells).collect())
    };
    let titles = figures.iter().map(|name| figure::title(name));
    Table {
        caption: format!("{}: median (least–greatest)", group.scenario),
        columns: ["server".to_owned(), "runs".to_owned()].into_iter().chain(titles).collect(),
        rows: group.series.iter().map(row).collect(),
        is_numeric: true,
    }
}

/// A table of all figures of one scenario: a row for each figure, a column for each system under test.
pub fn all_figures_table(group: &RunGroup) -> Table {
    let row = |name: &str| {
        let cells = group.series.iter().map(|series| median_cell(series.median_and_range(name)));
        (Cell::new(figure::title(name)), cells.collect())
    };
    let labels = group.series.iter().map(|series| series.label.to_owned());
    Table {
        caption: format!("{}: all figures, median (least–greatest)", group.scenario),
        columns: std::iter::once("figure".to_owned()).chain(labels).collect(),
        rows: group.figure_names().into_iter().map(row).collect(),
        is_numeric: true,
    }
}

/// The runs' labels, which name the systems under test, in order of first appearance.
pub fn labels<'a>(groups: &[RunGroup<'a>]) -> Vec<&'a str> {
    let mut labels = Vec::new();
    for label in groups.iter().flat_map(|group| &group.series).map(|series| series.label) {
        if !labels.contains(&label) {
            labels.push(label);
        }
    }
    labels
}

fn all_series<'a>(groups: &'a [RunGroup<'a>]) -> impl Iterator<Item = &'a Series<'a>> {
    groups.iter().flat_map(|group| &group.series)
}

/// The distinct values of the field `name` across the series.
fn distinct_values(series: &[&Series], name: &str) -> Vec<String> {
    let mut texts: Vec<String> = series.iter().flat_map(|series| series.distinct_values(name)).collect();
    let mut seen = std::collections::BTreeSet::new();
    texts.retain(|text| seen.insert(text.clone()));
    texts
}

/// The range from the earliest to the latest of timestamps that sort lexicographically.
fn time_range(mut times: Vec<String>) -> String {
    times.sort();
    match &times[..] {
        [] => String::new(),
        [only] => only.clone(),
        [first, .., last] => format!("{first} to {last}"),
    }
}

/// A cell with the median, and the range as a note if the runs differ. A dash stands for a missing figure.
fn median_cell(spread: Option<MedianAndRange>) -> Cell {
    let Some(spread) = spread else { return Cell::new("–") };
    let [median, min, max] = [spread.median, spread.min, spread.max].map(figure::format);
    let has_range = spread.count > 1 && min != max;
    let note = if has_range { Some(format!("({min}–{max})")) } else { None };
    Cell { text: median, note }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runs::{group_runs, tests::runs};

    #[test]
    fn figures_are_shown_as_median_and_spread() {
        let runs = runs(&[
            r#"{"scenario":"chat","label":"vesta","server_cpu_seconds_per_100_000":1.5,"seconds":2,"started":"2026-01-02"}"#,
            r#"{"scenario":"chat","label":"vesta","server_cpu_seconds_per_100_000":1.25,"started":"2026-01-01"}"#,
            r#"{"scenario":"chat","label":"relay","messages_per_second":866000,"doubled":0,"refused":3}"#,
        ]);
        let groups = group_runs(&runs);
        let table = headline_figures_table(&groups[0]);
        assert_eq!(table.columns, ["server", "runs", "CPU s per 100,000", "messages per second", "refused"]);
        let cpu = Cell { text: "1.38".into(), note: Some("(1.25–1.5)".into()) };
        assert_eq!(
            table.rows[0],
            (Cell::new("vesta"), vec![Cell::new("2"), cpu.clone(), Cell::new("–"), Cell::new("–")])
        );
        assert_eq!(table.rows[1].1, ["1", "–", "866,000", "3"].map(Cell::new));
        assert_eq!(
            overview_table(&groups).map(|it| it.rows),
            Some(vec![(Cell::new("chat"), vec![cpu, Cell::new("–")])])
        );
        assert_eq!(environment_table(&groups).rows[0].1[3].text, "2026-01-01 to 2026-01-02");
        assert_eq!(all_figures_table(&groups[0]).rows.len(), 5);
    }
}
