//! Process metrics: memory, open files, CPU time, age, and the runtime's threads.
//!
//! The values are read from Linux's `/proc` at each scrape. They use the standard names of the Prometheus client
//! libraries, so that stock dashboards show them. If a file is missing, as on other systems, its metrics are omitted.

use std::fmt;
use std::fs;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeGaugeValue, EncodeMetric};
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use tokio::runtime::{Handle, RuntimeMetrics};

/// The collector of process and runtime metrics.
#[derive(Debug)]
pub(super) struct ProcessCollector {
    /// The process's Tokio runtime, if there is one.
    runtime: Option<RuntimeMetrics>,
}

/// The exported fields of `/proc/self/stat`, in seconds.
#[derive(Debug, PartialEq)]
pub(super) struct ProcStat {
    pub(super) cpu_seconds: f64,
    /// The process's start time, relative to boot.
    start_time_seconds: f64,
}

impl ProcessCollector {
    /// Creates a collector for this process and the caller's runtime.
    pub(super) fn new() -> Self {
        Self { runtime: Handle::try_current().ok().map(|runtime| runtime.metrics()) }
    }
}

impl Collector for ProcessCollector {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let encoder = &mut encoder;
        let resident = read_file("/proc/self/status").and_then(|text| resident_bytes(&text));
        encode_gauge(encoder, "process_resident_memory_bytes", "Resident memory.", resident)?;
        encode_gauge(encoder, "process_open_fds", "Open files and sockets.", open_file_count())?;
        let limit = read_file("/proc/self/limits").and_then(|text| open_files_limit(&text));
        encode_gauge(encoder, "process_max_fds", "Limit on open files and sockets.", limit)?;
        if let Some(stat) = read_file("/proc/self/stat").and_then(|text| parse_stat(&text)) {
            encode_times(encoder, &stat)?;
        }
        if let Some(runtime) = &self.runtime {
            encode_runtime(encoder, runtime)?;
        }
        Ok(())
    }
}

/// Encodes the process's CPU time, start time and age.
fn encode_times(encoder: &mut DescriptorEncoder<'_>, stat: &ProcStat) -> fmt::Result {
    encode_counter(encoder, "process_cpu_seconds", "CPU time used.", stat.cpu_seconds)?;
    let booted_at = read_file("/proc/stat").and_then(|text| boot_time(&text));
    let start_time = booted_at.map(|booted_at| booted_at + stat.start_time_seconds);
    encode_gauge(
        encoder,
        "process_start_time_seconds",
        "Start time of the process, in seconds since 1970.",
        start_time,
    )?;
    let machine_uptime = read_file("/proc/uptime").and_then(|text| first_number(&text));
    let age = machine_uptime.map(|uptime| uptime - stat.start_time_seconds);
    encode_gauge(encoder, "process_uptime_seconds", "Time since the process started.", age)
}

fn encode_runtime(encoder: &mut DescriptorEncoder<'_>, runtime: &RuntimeMetrics) -> fmt::Result {
    let workers = runtime.num_workers();
    encode_gauge(encoder, "tokio_workers", "Worker threads.", Some(workers as u64))?;
    encode_gauge(encoder, "tokio_tasks", "Live tasks.", Some(runtime.num_alive_tasks() as u64))?;
    let queue = runtime.global_queue_depth() as u64;
    encode_gauge(encoder, "tokio_global_queue_tasks", "Tasks in the runtime's global queue.", Some(queue))?;
    let parks: u64 = (0..workers).map(|worker| runtime.worker_park_count(worker)).sum();
    encode_counter(encoder, "tokio_parks", "Times that a worker went idle.", parks as f64)?;
    let busy = (0..workers).map(|worker| runtime.worker_total_busy_duration(worker).as_secs_f64()).sum();
    encode_counter(encoder, "tokio_busy_seconds", "Time that all workers spent running tasks.", busy)
}

fn encode_gauge(
    encoder: &mut DescriptorEncoder<'_>,
    name: &str,
    help: &str,
    value: Option<impl EncodeGaugeValue>,
) -> fmt::Result {
    let Some(value) = value else { return Ok(()) };
    let gauge = ConstGauge::new(value);
    gauge.encode(encoder.encode_descriptor(name, help, None, gauge.metric_type())?)
}

fn encode_counter(encoder: &mut DescriptorEncoder<'_>, name: &str, help: &str, value: f64) -> fmt::Result {
    let counter = ConstCounter::new(value);
    counter.encode(encoder.encode_descriptor(name, help, None, counter.metric_type())?)
}

pub(super) fn open_file_count() -> Option<u64> {
    // Since Linux 6.2 the directory's size is the count, which avoids listing every socket.
    let size = fs::metadata("/proc/self/fd").ok()?.len();
    if size > 0 { Some(size) } else { fs::read_dir("/proc/self/fd").ok().map(|files| files.count() as u64) }
}

/// Reads a `/proc` file. These live in kernel memory, so the read never blocks on a disk.
pub(super) fn read_file(path: &str) -> Option<String> {
    fs::read_to_string(path).ok()
}

/// Parses the line `VmRSS:      1234 kB` of `/proc/self/status`.
pub(super) fn resident_bytes(status: &str) -> Option<u64> {
    let kibibytes: u64 = rest_of_line_after(status, "VmRSS:")?.split_whitespace().next()?.parse().ok()?;
    Some(kibibytes * 1024)
}

/// The soft limit in `Max open files   20000   20000   files` of `/proc/self/limits`. None if there is no limit.
pub(super) fn open_files_limit(limits: &str) -> Option<u64> {
    rest_of_line_after(limits, "Max open files")?.split_whitespace().next()?.parse().ok()
}

/// Parses fields 14 (user time), 15 (system time) and 22 (start time) of `/proc/self/stat`; see proc(5). Field 2 is the
/// process name in parentheses, which may itself contain spaces and parentheses.
pub(super) fn parse_stat(stat: &str) -> Option<ProcStat> {
    const FIRST_FIELD_AFTER_NAME: usize = 3;
    const USER_TIME: usize = 14;
    const SYSTEM_TIME: usize = 15;
    const START_TIME: usize = 22;

    let (_, after_name) = stat.rsplit_once(')')?;
    let fields: Vec<&str> = after_name.split_whitespace().collect();
    let seconds = |field: usize| {
        let ticks: u64 = fields.get(field - FIRST_FIELD_AFTER_NAME)?.parse().ok()?;
        Some(ticks as f64 / TICKS_PER_SECOND)
    };
    Some(ProcStat {
        cpu_seconds: seconds(USER_TIME)? + seconds(SYSTEM_TIME)?,
        start_time_seconds: seconds(START_TIME)?,
    })
}

/// Parses `btime` of `/proc/stat`: the boot time in seconds since the Unix epoch.
fn boot_time(stat: &str) -> Option<f64> {
    first_number(rest_of_line_after(stat, "btime ")?)
}

pub(super) fn first_number(text: &str) -> Option<f64> {
    text.split_whitespace().next()?.parse().ok()
}

pub(super) fn rest_of_line_after<'text>(text: &'text str, key: &str) -> Option<&'text str> {
    text.lines().find_map(|line| line.strip_prefix(key))
}

/// Clock ticks per second as the kernel reports them to processes (USER_HZ). The value is the same on every
/// architecture that we build for.
const TICKS_PER_SECOND: f64 = 100.0;

#[cfg(test)]
mod tests {
    use prometheus_client::encoding::text;
    use prometheus_client::registry::Registry;

    use super::*;

    #[test]
    fn proc_files_are_parsed_correctly() {
        assert_eq!(resident_bytes("Name:\tvesta\nVmRSS:\t    2048 kB\nThreads:\t3\n"), Some(2 << 20));
        let limits = "Limit            Soft Limit  Hard Limit  Units\nMax open files   20000       30000       files\n";
        assert_eq!(open_files_limit(limits), Some(20_000));
        assert_eq!(open_files_limit("Max open files   unlimited   unlimited   files\n"), None);
        let stat_with_parentheses_in_name = "7 (a) R 1 (b) S 1 7 7 0 -1 0 9 0 0 0 150 50 0 0 20 0 4 0 1234 0 0";
        assert_eq!(
            parse_stat(stat_with_parentheses_in_name),
            Some(ProcStat { cpu_seconds: 2.0, start_time_seconds: 12.34 })
        );
        assert_eq!(boot_time("cpu 1 2 3\nbtime 1700000000\n"), Some(1_700_000_000.0));
        assert_eq!(parse_stat(""), None);
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn scrape_has_the_standard_process_metrics() {
        let mut registry = Registry::default();
        registry.register_collector(Box::new(ProcessCollector::new()));
        let mut scraped = String::new();
        text::encode(&mut scraped, &registry).expect("encoded");
        let value_of = |name: &str| {
            let line = rest_of_line_after(&scraped, &format!("{name} "));
            line.and_then(first_number).unwrap_or_else(|| panic!("{name} in {scraped}"))
        };
        assert!(value_of("process_resident_memory_bytes") > 0.0);
        assert!(value_of("process_open_fds") > 2.0 && value_of("process_open_fds") <= value_of("process_max_fds"));
        assert!(value_of("process_uptime_seconds") >= 0.0 && value_of("process_cpu_seconds_total") >= 0.0);
        assert!(value_of("process_start_time_seconds") > 1_700_000_000.0);
        assert_eq!(value_of("tokio_workers"), 1.0);
        assert!(value_of("tokio_busy_seconds_total") >= 0.0);
    }
}
