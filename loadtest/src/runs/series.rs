//! Groups comparable runs: first by scenario and parameters, then by the label of the system under test.

use super::{MedianAndRange, Run};

/// A scenario with its parameters, and all of its runs.
#[derive(Debug)]
pub struct RunGroup<'a> {
    /// The scenario's name.
    pub scenario: &'a str,
    /// The parameters in human-readable form.
    pub parameters: String,
    /// One series of runs per system under test, in order of first appearance.
    pub series: Vec<Series<'a>>,
}

/// Repetitions of one measurement, which should all have the same result.
#[derive(Debug)]
pub struct Series<'a> {
    /// The label of the system under test.
    pub label: &'a str,
    /// The runs in input order. Never empty.
    pub runs: Vec<&'a Run>,
}

/// Groups runs by scenario, parameters and label, in order of first appearance.
pub fn group_runs(runs: &[Run]) -> Vec<RunGroup<'_>> {
    let mut groups: Vec<RunGroup> = Vec::new();
    for run in runs {
        let parameters = run.parameters_text();
        let existing = groups.iter().position(|it| it.scenario == run.scenario() && it.parameters == parameters);
        let at = match existing {
            Some(at) => at,
            None => {
                groups.push(RunGroup { scenario: run.scenario(), parameters, series: Vec::new() });
                groups.len() - 1
            }
        };
        groups[at].add(run);
    }
    groups
}

impl<'a> RunGroup<'a> {
    fn add(&mut self, run: &'a Run) {
        match self.series.iter_mut().find(|series| series.label == run.label()) {
            Some(series) => series.runs.push(run),
            None => self.series.push(Series { label: run.label(), runs: vec![run] }),
        }
    }

    /// Scenario and parameters in one line.
    pub fn title(&self) -> String {
        if self.parameters.is_empty() {
            self.scenario.to_owned()
        } else {
            format!("{}: {}", self.scenario, self.parameters)
        }
    }

    /// The names of all figures, in the order in which they first appear.
    pub fn figure_names(&self) -> Vec<&'a str> {
        let mut names = Vec::new();
        for name in self.series.iter().flat_map(|series| &series.runs).flat_map(|run| run.figure_names()) {
            if !names.contains(&name) {
                names.push(name);
            }
        }
        names
    }
}

impl Series<'_> {
    /// The median and range of a figure over the runs, or `None` if no run has it.
    pub fn median_and_range(&self, figure: &str) -> Option<MedianAndRange> {
        MedianAndRange::from_values(self.runs.iter().filter_map(|run| run.number_field(figure)))
    }

    /// The distinct values of the runs' text field `name`, in order of first appearance.
    pub fn distinct_values(&self, name: &str) -> Vec<String> {
        let mut texts = Vec::new();
        for text in self.runs.iter().filter_map(|run| run.text_field(name)) {
            if !texts.contains(&text) {
                texts.push(text);
            }
        }
        texts
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runs::tests::runs;

    #[test]
    fn runs_are_grouped_by_scenario_parameters_and_label() {
        let runs = runs(&[
            r#"{"scenario":"chat","label":"vesta","pairs":100,"p99_ms":1.0,"version":"1"}"#,
            r#"{"scenario":"chat","label":"ejabberd","pairs":100,"p99_ms":9.0}"#,
            r#"{"scenario":"chat","label":"vesta","pairs":5,"p99_ms":2.0}"#,
            r#"{"scenario":"chat","label":"vesta","pairs":100,"p99_ms":3.0,"lost":0,"version":"1"}"#,
        ]);
        let groups = group_runs(&runs);
        let titles: Vec<_> = groups.iter().map(RunGroup::title).collect();
        assert_eq!(titles, ["chat: pairs 100", "chat: pairs 5"]);
        let [vesta, ejabberd] = &groups[0].series[..] else { panic!("two labels") };
        assert_eq!((vesta.label, vesta.runs.len()), ("vesta", 2));
        assert_eq!(vesta.median_and_range("p99_ms").map(|it| it.median), Some(2.0));
        assert_eq!(ejabberd.median_and_range("lost"), None);
        assert_eq!(vesta.distinct_values("version"), ["1"]);
        assert_eq!(groups[0].figure_names(), ["p99_ms", "lost"]);
    }
}
