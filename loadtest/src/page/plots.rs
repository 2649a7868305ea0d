//! Builds the charts of one scenario: cost, latency percentiles and throughput.

use super::bars::{Bar, BarChart};
use super::chart::{Axis, Chart, Line, X_RANGE, Y_RANGE};
use super::latency::{self, PERCENTILE_TICKS};
use super::scale::Scale;
use crate::runs::{RunGroup, Series, figure};

/// Rates that differ by more than this factor are drawn on a logarithmic axis.
const LOG_SCALE_RATIO: f64 = 20.0;

/// A bar chart of the server's CPU time per 100,000 measured operations, or else its memory per session, with one bar
/// per system under test. Returns `None` if no run measured either.
pub fn cost_chart(group: &RunGroup, labels: &[&str]) -> Option<BarChart> {
    let cpu_chart = bar_chart(group, labels, figure::SERVER_CPU_FIGURE, "CPU seconds of the server per 100,000 events");
    cpu_chart.or_else(|| bar_chart(group, labels, "bytes_per_session", "Memory of the server per session, in bytes"))
}

/// A bar chart of `figure`, or `None` if no run has that figure.
fn bar_chart(group: &RunGroup, labels: &[&str], figure: &str, caption: &str) -> Option<BarChart> {
    let bar = |series: &Series| {
        let value = series.median_and_range(figure)?;
        Some(Bar { label: series.label.to_owned(), colour_index: colour_index(series, labels), value })
    };
    let bars: Vec<Bar> = group.series.iter().filter_map(bar).collect();
    if bars.is_empty() {
        return None;
    }
    Some(BarChart { caption: caption.to_owned(), bars })
}

/// A chart of latency by percentile, with one curve per system under test, which combines all its runs.
pub fn latency_chart(group: &RunGroup, labels: &[&str]) -> Option<Chart> {
    percentile_chart(group, labels, "", "Latency")
}

/// A chart of acknowledgement latency by percentile.
pub fn ack_latency_chart(group: &RunGroup, labels: &[&str]) -> Option<Chart> {
    percentile_chart(group, labels, "acknowledged_", "Time to the acknowledgement")
}

/// A percentile chart of the latencies whose figure names begin with `prefix`.
fn percentile_chart(group: &RunGroup, labels: &[&str], prefix: &str, subject: &str) -> Option<Chart> {
    let histogram = format!("{prefix}latency_histogram");
    let line = |series: &Series| {
        let points = latency::percentile_curve(series.runs.iter().map(|run| run.number_pairs(&histogram)));
        Line { label: series.label.to_owned(), colour_index: colour_index(series, labels), points }
    };
    let lines: Vec<Line> = group.series.iter().map(line).filter(|line| !line.points.is_empty()).collect();
    let (last_position, _) = max_coordinates(&lines)?;
    Some(Chart {
        caption: format!("{subject} in ms by percentile, logarithmic"),
        description: describe_medians(group, &format!("{prefix}p99_ms"), "99 % within", "ms"),
        x: percentile_axis(last_position),
        y: latency_axis(&lines),
        lines,
    })
}

/// The axis of percentiles for curves that end at `last_position`. A position is defined by [`latency::Point`].
fn percentile_axis(last_position: f64) -> Axis {
    /// The axis reaches at least the 90th percentile.
    const END_MIN: f64 = 1.0;
    /// The axis ends soon after the 99.99th percentile.
    const END_MAX: f64 = 4.5;
    let scale = Scale::from_zero_exact(last_position.clamp(END_MIN, END_MAX), X_RANGE);
    let mut ticks = Vec::new();
    for (position, label) in PERCENTILE_TICKS {
        if position <= last_position.max(END_MIN) {
            ticks.push((position, label.to_owned()));
        }
    }
    Axis { scale, ticks }
}

/// A logarithmic axis that covers all latencies in `lines`.
fn latency_axis(lines: &[Line]) -> Axis {
    let latencies_ms = || lines.iter().flat_map(|line| &line.points).map(|(_, ms)| *ms);
    let lowest = latencies_ms().fold(f64::INFINITY, f64::min);
    let highest = latencies_ms().fold(0.0, f64::max);
    let scale = Scale::logarithmic(lowest, highest, Y_RANGE);
    Axis { scale, ticks: labelled_ticks(scale) }
}

/// A chart of throughput (such as messages or logins per second) over time, with one line per run.
pub fn timeline_chart(group: &RunGroup, labels: &[&str]) -> Option<Chart> {
    let mut lines = Vec::new();
    for series in &group.series {
        for run in &series.runs {
            let points = without_last_second(run.number_pairs("timeline"));
            if points.len() > 1 {
                lines.push(Line { label: series.label.to_owned(), colour_index: colour_index(series, labels), points });
            }
        }
    }
    let (seconds, highest_rate) = max_coordinates(&lines)?;
    let x = Scale::from_zero(seconds, X_RANGE);
    let y = rate_scale(&lines, highest_rate);
    Some(Chart {
        caption: "Events per second, over the seconds of each run".into(),
        description: format!("{} runs, at most {} a second.", lines.len(), figure::format(highest_rate)),
        x: Axis { scale: x, ticks: labelled_ticks(x) },
        y: Axis { scale: y, ticks: labelled_ticks(y) },
        lines,
    })
}

/// A linear scale, or a logarithmic one if the slowest run would otherwise be a flat line near zero.
fn rate_scale(lines: &[Line], highest_rate: f64) -> Scale {
    let peaks = lines.iter().filter_map(|line| max_coordinates(std::slice::from_ref(line)));
    let lowest_peak = peaks.map(|(_, peak)| peak).fold(highest_rate, f64::min);
    if lowest_peak * LOG_SCALE_RATIO < highest_rate {
        Scale::logarithmic(lowest_peak, highest_rate, Y_RANGE)
    } else {
        Scale::from_zero(highest_rate, Y_RANGE)
    }
}

/// Drops the last second, which is incomplete because the run ended in it.
fn without_last_second(mut timeline: Vec<(f64, f64)>) -> Vec<(f64, f64)> {
    timeline.pop();
    timeline
}

fn colour_index(series: &Series, labels: &[&str]) -> usize {
    labels.iter().position(|label| *label == series.label).unwrap_or_default()
}

fn labelled_ticks(scale: Scale) -> Vec<(f64, String)> {
    scale.ticks().into_iter().map(|value| (value, figure::format_compact(value))).collect()
}

/// The maximum of each coordinate, or `None` if there are no points.
fn max_coordinates(lines: &[Line]) -> Option<(f64, f64)> {
    let points = lines.iter().flat_map(|line| line.points.iter().copied());
    points.reduce(|(x, y), (other_x, other_y)| (x.max(other_x), y.max(other_y)))
}

/// Describes in words the median of the figure `name` for each system under test.
fn describe_medians(group: &RunGroup, name: &str, before: &str, unit: &str) -> String {
    let describe_series = |series: &Series| {
        let median = figure::format(series.median_and_range(name)?.median);
        Some(format!("{}: {before} {median} {unit}", series.label))
    };
    group.series.iter().filter_map(describe_series).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runs::{group_runs, tests::runs};

    #[test]
    fn plots_without_data_are_omitted() {
        let runs = runs(&[r#"{"scenario":"idle","label":"vesta","latency_histogram":[],"timeline":[[0,1],[1,9]]}"#]);
        let groups = group_runs(&runs);
        assert!(cost_chart(&groups[0], &["vesta"]).is_none());
        assert!(latency_chart(&groups[0], &["vesta"]).is_none());
        assert!(ack_latency_chart(&groups[0], &["vesta"]).is_none());
        assert!(timeline_chart(&groups[0], &["vesta"]).is_none());
    }

    #[test]
    fn colour_is_per_label_and_timeline_is_per_run() {
        let line = concat!(
            r#"{"scenario":"chat","label":"b","p99_ms":2.5,"latency_histogram":[[0.5,90],[2.5,10]],"#,
            r#""timeline":[[0,1],[1,7],[2,99]]}"#
        );
        let runs = runs(&[r#"{"scenario":"chat","label":"a"}"#, line, line]);
        let groups = group_runs(&runs);
        let chart = latency_chart(&groups[0], &["a", "b"]).expect("a histogram");
        assert_eq!((chart.lines.len(), chart.lines[0].colour_index), (1, 1));
        assert_eq!(chart.description, "b: 99 % within 2.5 ms");
        let timeline = timeline_chart(&groups[0], &["a", "b"]).expect("two timelines");
        assert_eq!(timeline.lines.len(), 2);
        assert_eq!(timeline.y.ticks.last(), Some(&(8.0, "8".to_owned())));
    }
}
