//! Adds baselines to a scrape, so that `rate()` counts the events before a series' first scrape.
//!
//! OpenMetrics allows several samples of a series if all have timestamps. So a new series is written twice: as 0 at the
//! time of the previous scrape or the start of the process, and with its value now. Prometheus discards a repeated
//! baseline as out of order.

use vesta_telemetry::Reading;

/// A sample line of OpenMetrics, without its exemplar.
struct Sample<'a> {
    /// The name with its labels.
    series: &'a str,
    value: &'a str,
}

impl<'a> Sample<'a> {
    fn parse(line: &'a str) -> Option<Self> {
        let (series, value) = super::without_exemplar(line).rsplit_once(' ')?;
        Some(Self { series, value })
    }

    fn has_events(&self) -> bool {
        self.value.parse::<f64>().is_ok_and(|value| value > 0.0)
    }
}

/// Returns the scrape with a baseline for each series that is above 0 and not in `previous`. This scrape then becomes
/// `previous`.
pub(super) fn add_baselines(open_metrics: &str, previous: &mut Reading, now_unix_millis: u64) -> String {
    let mut reading = Reading::new(now_unix_millis.max(previous.unix_millis() + 1));
    let mut text = String::with_capacity(open_metrics.len());
    // The name of the current metric family, if it is a counter or a histogram.
    let mut cumulative_family = None;
    let lines = Vec::from_iter(open_metrics.lines());
    // A point is all lines of one histogram, or a single line of any other kind.
    for point in lines.chunk_by(|line, next| are_same_histogram(line, next)) {
        if let Some(declaration) = point[0].strip_prefix("# TYPE ") {
            cumulative_family = declaration.strip_suffix(" counter").or(declaration.strip_suffix(" histogram"));
        }
        let samples =
            Vec::from_iter(point.iter().filter(|line| !line.starts_with('#')).filter_map(|line| Sample::parse(line)));
        // `Reading::add` records the series in this scrape, and returns whether the series needs a baseline.
        let lacks_baseline = match (cumulative_family, samples.first()) {
            (Some(family), Some(first)) => reading.add(family, first.series, previous),
            _ => false,
        };
        if lacks_baseline && samples.iter().any(Sample::has_events) {
            text.extend(samples.iter().map(|it| dated_line(it.series, "0", previous)));
            text.extend(samples.iter().map(|it| dated_line(it.series, it.value, &reading)));
        } else {
            text.extend(point.iter().flat_map(|line| [*line, "\n"]));
        }
    }
    *previous = reading;
    text
}

/// The encoder writes each histogram as its `_sum`, its `_count`, and then its buckets.
fn are_same_histogram(line: &str, next: &str) -> bool {
    let name = next.split(['{', ' ']).next().unwrap_or_default();
    !line.starts_with('#') && (name.ends_with("_count") || name.ends_with("_bucket"))
}

/// A sample line with the reading's time as its timestamp, in seconds.
fn dated_line(series: &str, value: &str, reading: &Reading) -> String {
    format!("{series} {value} {:.3}\n", reading.unix_millis() as f64 / 1000.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_new_counter_above_zero_gets_a_baseline() {
        let mut previous = Reading::new(1_000);
        let first = "# TYPE g gauge\ng 7\n# TYPE c counter\nc_total{a=\"x\"} 0\n";
        assert_eq!(add_baselines(first, &mut previous, 2_000), first);
        let second = "# TYPE c counter\nc_total{a=\"x\"} 1\nc_total{a=\"y z\"} 3\n";
        let expected = "# TYPE c counter\nc_total{a=\"x\"} 1\nc_total{a=\"y z\"} 0 2.000\nc_total{a=\"y z\"} 3 3.050\n";
        assert_eq!(add_baselines(second, &mut previous, 3_050), expected);
        assert_eq!(add_baselines(second, &mut previous, 4_000), second);
    }

    #[test]
    fn a_histogram_gets_one_complete_baseline() {
        let scrape = "# TYPE h histogram\nh_sum 0.0\nh_count 1\nh_bucket{le=\"+Inf\"} 1 # {trace_id=\"ab\"} 0.0\n";
        let expected = "# TYPE h histogram\n\
            h_sum 0 1.000\nh_count 0 1.000\nh_bucket{le=\"+Inf\"} 0 1.000\n\
            h_sum 0.0 2.000\nh_count 1 2.000\nh_bucket{le=\"+Inf\"} 1 2.000\n";
        assert_eq!(add_baselines(scrape, &mut Reading::new(1_000), 2_000), expected);
    }
}
