//! Records a run's start time, version, command and machine, which are needed to compare its figures.

use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::json;
use vesta_xmpp::payload::date_time::DateTime;

use crate::process::field_value;
use crate::report::Report;

/// The metadata that is known before a run.
#[derive(Clone, Debug)]
pub struct RunMetadata {
    started_at: String,
    label: Option<String>,
}

impl RunMetadata {
    /// Records a run that starts now against the server named `label`.
    pub fn starting_now(label: Option<String>) -> Self {
        // The wall clock is only reported. No logic depends on it.
        #[allow(clippy::disallowed_methods)]
        let since_1970 = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Self { started_at: DateTime::from_unix_ms(since_1970.as_secs() * 1000).to_string(), label }
    }

    /// Adds the metadata to a report.
    pub fn add_to_report(self, report: Report) -> Report {
        let arguments: Vec<String> = std::env::args().skip(1).collect();
        let report = report
            .with("started", self.started_at)
            .with("version", env!("CARGO_PKG_VERSION"))
            .with("command", arguments.join(" "))
            .with("machine", describe_machine());
        match self.label {
            Some(label) => report.with("label", label),
            None => report,
        }
    }
}

/// Describes the machine. Unavailable details are left empty, because the figures are still useful without them.
fn describe_machine() -> serde_json::Value {
    let read = |path| std::fs::read_to_string(path).unwrap_or_default();
    let processors = read("/proc/cpuinfo");
    let model = processors.lines().find_map(|line| line.strip_prefix("model name")?.split_once(": "));
    json!({
        "processor": model.map(|(_, model)| model.trim()),
        "cores": std::thread::available_parallelism().map_or(0, usize::from),
        "memory_bytes": field_value(&read("/proc/meminfo"), "MemTotal:") * 1024,
        "kernel": read("/proc/sys/kernel/osrelease").trim_end(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn report_includes_machine_and_start_time() {
        let report = RunMetadata::starting_now(Some("vesta".into())).add_to_report(Report::new("idle")).to_json();
        for part in ["\"label\":\"vesta\"", "\"cores\":", "\"kernel\":\"", "Z\"", "\"version\":\""] {
            assert!(report.contains(part), "{report}");
        }
    }
}
