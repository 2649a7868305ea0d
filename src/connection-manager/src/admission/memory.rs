//! Detects when the process is near its memory limit (F22). A container that exceeds the limit is killed with all its
//! sessions, so the manager refuses new logins before that.

use std::fs;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// How long a measurement is cached.
const CACHE_TTL: Duration = Duration::from_millis(100);
/// A limit of this size or more means that there is none.
const UNLIMITED_BYTES_MIN: u64 = 1 << 60;

/// A cached check of memory use against the limit.
#[derive(Debug)]
pub(crate) struct MemoryMonitor {
    /// The threshold in bytes, or `None` if memory is unlimited.
    threshold_bytes: Option<u64>,
    /// The time and the result of the last measurement.
    cached_is_low: Mutex<Option<(Instant, bool)>>,
}

impl MemoryMonitor {
    /// Creates a monitor for `limit` bytes. `None` uses the container's limit.
    pub(crate) fn new(limit: Option<u64>) -> Self {
        Self {
            threshold_bytes: self::effective_limit_bytes(limit).map(|bytes| bytes / 10 * 9),
            cached_is_low: Mutex::default(),
        }
    }

    /// Whether more than 90% of the limit is in use.
    pub(crate) fn is_low(&self, now: Instant) -> bool {
        let Some(threshold) = self.threshold_bytes else { return false };
        let mut cached = self.cached_is_low.lock();
        if let Some((measured_at, is_low)) = *cached
            && now.saturating_duration_since(measured_at) < CACHE_TTL
        {
            return is_low;
        }
        let is_low = used_bytes().is_some_and(|used_bytes| used_bytes > threshold);
        *cached = Some((now, is_low));
        is_low
    }
}

/// The configured limit in bytes, or else the container's. cgroup v1 reports a huge number when there is no limit.
pub(crate) fn effective_limit_bytes(configured: Option<u64>) -> Option<u64> {
    configured.or_else(cgroup_limit).filter(|bytes| *bytes < UNLIMITED_BYTES_MIN)
}

/// Reads the memory limit of the process's cgroup, trying version 2 and then version 1. Processes outside a container
/// have no such limit.
fn cgroup_limit() -> Option<u64> {
    let paths = ["/sys/fs/cgroup/memory.max", "/sys/fs/cgroup/memory/memory.limit_in_bytes"];
    paths.iter().find_map(|path| fs::read_to_string(path).ok()?.trim().parse().ok())
}

/// The process's non-reclaimable memory in bytes, or `None` if the system does not report it.
fn used_bytes() -> Option<u64> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:"))?;
    let kibibytes: u64 = line.trim().strip_suffix(" kB")?.parse().ok()?;
    Some(kibibytes * 1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_reported_low_when_usage_exceeds_the_limit() {
        let used_bytes = used_bytes().expect("Linux reports RssAnon");
        assert!(MemoryMonitor::new(Some(used_bytes / 2)).is_low(Instant::now()));
        assert!(!MemoryMonitor::new(Some(used_bytes * 100)).is_low(Instant::now()));
    }
}
