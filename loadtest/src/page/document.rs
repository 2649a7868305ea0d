//! The results page, as one self-contained HTML file.

use std::fmt::{self, Display};

use super::html::Escaped;
use super::{plots, tables};
use crate::runs::{Run, RunGroup, group_runs};

const STYLE: &str = include_str!("style.css");

/// An HTML page with the results of load test runs.
pub struct Document<'a> {
    title: &'a str,
    groups: Vec<RunGroup<'a>>,
    run_count: usize,
}

impl<'a> Document<'a> {
    /// Creates the page for `runs`.
    pub fn new(title: &'a str, runs: &'a [Run]) -> Self {
        Self { title, groups: group_runs(runs), run_count: runs.len() }
    }
}

impl Display for Document<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let title = Escaped(self.title);
        writeln!(out, "<!doctype html>\n<html lang=\"en\"><head><meta charset=\"utf-8\"><title>{title}</title>")?;
        writeln!(out, "<meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">")?;
        writeln!(
            out,
            "<meta name=\"color-scheme\" content=\"light dark\">\n<style>\n{STYLE}</style></head>\n<body><main>"
        )?;
        writeln!(out, "<h1>{title}</h1>\n<p>{} runs of {} scenarios.</p>", self.run_count, self.groups.len())?;
        writeln!(out, "{}", tables::environment_table(&self.groups))?;
        if let Some(overview) = tables::overview_table(&self.groups) {
            writeln!(out, "{overview}")?;
        }
        let labels = tables::labels(&self.groups);
        for group in &self.groups {
            write_group(out, group, &labels)?;
        }
        writeln!(out, "</main></body></html>")
    }
}

/// Writes one scenario's section: its headline figures, its charts, and the collapsed details. `labels` lists all
/// systems under test on the page, and determines their colours.
fn write_group(out: &mut fmt::Formatter<'_>, group: &RunGroup, labels: &[&str]) -> fmt::Result {
    let scenario = Escaped(group.scenario);
    let parameters = Escaped(&group.parameters);
    writeln!(out, "<section><h2>{scenario} <small>{parameters}</small></h2>")?;
    writeln!(out, "{}<div class=\"plots\">", tables::headline_figures_table(group))?;
    if let Some(bars) = plots::cost_chart(group, labels) {
        write!(out, "{bars}")?;
    }
    for plot in [plots::latency_chart, plots::ack_latency_chart, plots::timeline_chart] {
        if let Some(chart) = plot(group, labels) {
            write!(out, "{chart}")?;
        }
    }
    writeln!(out, "</div><details><summary>All figures and commands</summary>\n{}", tables::all_figures_table(group))?;
    for series in &group.series {
        for command in series.distinct_values("command") {
            writeln!(out, "<p>{}</p><pre tabindex=\"0\">{}</pre>", Escaped(series.label), Escaped(command))?;
        }
    }
    writeln!(out, "</details></section>")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runs::tests::runs;

    #[test]
    fn page_is_self_contained_and_escapes_all_text() {
        let runs = runs(&[concat!(
            r#"{"scenario":"<chat>","label":"<b>","machine":"<m>","version":"<v>","command":"<c>","security":"<s>","#,
            r#""server_cpu_seconds_per_100_000":1,"<f>":2,"latency_histogram":[[1,1]],"timeline":[[0,1],[1,2],[2,3]]}"#
        )]);
        let html = Document::new("<t>", &runs).to_string();
        for text in ["<chat>", "<b>", "<m>", "<v>", "<c>", "<s>", "<f>", "<t>"] {
            let escaped = text.replace('<', "&lt;").replace('>', "&gt;");
            assert!(!html.contains(text) && html.contains(&escaped), "{text} in {html}");
        }
        assert_eq!(html.matches("role=\"img\"").count(), 3);
        for external_reference in ["http:", "https:", "src=", "href=", "<script", "@import", "url("] {
            assert!(!html.contains(external_reference), "{external_reference}");
        }
    }
}
