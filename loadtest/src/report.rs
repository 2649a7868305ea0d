//! Formats a run's figures for people (lines of names and numbers) and for programs (one JSON object on one line).

use std::fmt;
use std::time::Duration;

use serde_json::{Map, Value, json};

use crate::process::ResourceUsage;
use crate::tally::{Latencies, Tally};

/// The named figures of a run, in output order. Each figure's name ends in its unit.
#[derive(Clone, Debug, Default)]
pub struct Report {
    figures: Map<String, Value>,
}

impl Report {
    /// Starts the report for a run of `scenario`.
    pub fn new(scenario: &str) -> Self {
        Self::default().with("scenario", scenario)
    }

    /// Adds a figure.
    #[must_use]
    pub fn with(mut self, name: &str, value: impl Into<Value>) -> Self {
        self.figures.insert(name.into(), value.into());
        self
    }

    /// Adds the tally's counters with these names.
    #[must_use]
    pub fn with_counts(self, names: &[&str], tally: &Tally) -> Self {
        names.iter().fold(self, |report, name| report.with(name, tally.count(name)))
    }

    /// Adds a number, rounded to an integer from 100 up and to three decimals below that.
    #[must_use]
    pub fn with_number(self, name: &str, value: f64) -> Self {
        let precision = if value.abs() >= 100.0 { 1.0 } else { 1000.0 };
        self.with(name, (value * precision).round() / precision)
    }

    /// Adds the count and rate of the measured operations, and the resource cost for the server and the load generator.
    /// `events` names the operations, such as `logins`.
    #[must_use]
    pub fn with_cost(self, events: &'static str, count: u64, cost: &ResourceCost) -> Self {
        let per_100_000 = |amount: f64| amount * 100_000.0 / count.max(1) as f64;
        let per_event = |amount: u64| amount as f64 / count.max(1) as f64;
        let seconds = cost.elapsed.as_secs_f64();
        let report = self
            .with(events, count)
            .with_number("seconds", seconds)
            .with_number(&format!("{events}_per_second"), count as f64 / seconds)
            .with_number("server_cpu_seconds_per_100_000", per_100_000(cost.server_usage.cpu_seconds()))
            .with_number("server_user_seconds_per_100_000", per_100_000(cost.server_usage.user_cpu_seconds))
            .with_number("server_system_seconds_per_100_000", per_100_000(cost.server_usage.system_cpu_seconds))
            .with_number("server_context_switches_per_event", per_event(cost.server_usage.context_switches))
            .with_number("disk_written_bytes_per_event", per_event(cost.disk_written_bytes))
            .with_number("own_cpu_seconds_per_100_000", per_100_000(cost.load_generator_usage.cpu_seconds()));
        match cost.server_usage.sql_statement_count {
            0 => report,
            statements => report.with_number("statements_per_event", per_event(statements)),
        }
    }

    /// Adds latency percentiles and their histogram: pairs of an upper bound in milliseconds and a count.
    #[must_use]
    pub fn with_latencies(self, latencies: &Latencies) -> Self {
        let percentiles = [("p50_ms", 50.0), ("p90_ms", 90.0), ("p99_ms", 99.0), ("p99_9_ms", 99.9), ("max_ms", 100.0)];
        self.with_distribution("", &percentiles, latencies)
    }

    /// Adds the latencies recorded under `name`, if there are any.
    #[must_use]
    pub fn with_named_latencies(self, name: &str, tally: &Tally) -> Self {
        let Some(latencies) = tally.named.get(name) else { return self };
        let percentiles = [("p50_ms", 50.0), ("p99_ms", 99.0), ("p99_9_ms", 99.9), ("max_ms", 100.0)];
        self.with_distribution(&format!("{name}_"), &percentiles, latencies)
    }

    /// Adds the named `percentiles` of `latencies`, and their histogram. Each figure's name starts with `prefix`.
    fn with_distribution(mut self, prefix: &str, percentiles: &[(&str, f64)], latencies: &Latencies) -> Self {
        for (name, percentile) in percentiles {
            self = self.with_number(&format!("{prefix}{name}"), latencies.percentile_ms(*percentile));
        }
        self.with(&format!("{prefix}latency_histogram"), json!(latencies.buckets_ms()))
    }

    /// Adds the number of measured operations, such as deliveries, in each second: pairs of a second and a count.
    #[must_use]
    pub fn with_timeline(self, tally: &Tally) -> Self {
        let seconds: Vec<_> = tally.timeline.iter().enumerate().collect();
        self.with("timeline", json!(seconds))
    }

    /// One line of JSON, without a trailing newline.
    pub fn to_json(&self) -> String {
        Value::Object(self.figures.clone()).to_string()
    }
}

impl fmt::Display for Report {
    /// Omits arrays and objects, which appear only in the JSON output.
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (name, value) in self.figures.iter().filter(|(_, value)| !value.is_array() && !value.is_object()) {
            let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            writeln!(formatter, "{:<40} {text}", name.replace('_', " "))?;
        }
        Ok(())
    }
}

/// The resource cost of one phase of a run.
#[derive(Clone, Copy, Debug)]
pub struct ResourceCost {
    /// The duration of the phase.
    pub elapsed: Duration,
    /// The server's usage.
    pub server_usage: ResourceUsage,
    /// The load generator's usage, over all its processes.
    pub load_generator_usage: ResourceUsage,
    /// The bytes written to this machine's disks by any process.
    pub disk_written_bytes: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn figures_keep_their_order_and_make_one_line_of_json() {
        let report = Report::new("idle").with("sessions", 3).with_number("bytes_per_session", 5_000.04);
        assert_eq!(report.to_json(), r#"{"scenario":"idle","sessions":3,"bytes_per_session":5000.0}"#);
        assert!(report.to_string().lines().nth(2).is_some_and(|line| line.starts_with("bytes per session ")));
    }

    #[test]
    fn histogram_and_timeline_appear_only_in_json() {
        let mut tally = Tally { timeline: vec![5, 7], ..Tally::default() };
        tally.latencies.record(1000);
        let report = Report::default().with_latencies(&tally.latencies).with_timeline(&tally);
        assert!(report.to_json().ends_with(r#""latency_histogram":[[1.0,1]],"timeline":[[0,5],[1,7]]}"#));
        assert_eq!(report.to_string().lines().count(), 5);
    }

    #[test]
    fn named_latency_keys_are_prefixed_with_their_name() {
        let mut tally = Tally::default();
        assert_eq!(Report::default().with_named_latencies("acknowledged", &tally).to_json(), "{}");
        tally.named.entry("acknowledged".into()).or_default().record(1000);
        let report = Report::default().with_named_latencies("acknowledged", &tally).to_json();
        assert!(report.starts_with(r#"{"acknowledged_p50_ms":1.0,"acknowledged_p99_ms":1.0,"#), "{report}");
        assert!(report.ends_with(r#""acknowledged_latency_histogram":[[1.0,1]]}"#), "{report}");
    }
}
