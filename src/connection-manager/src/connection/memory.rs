//! Detects when the process is near its memory limit (F22). A container that exceeds the limit is killed with all its sessions, so the
//! manager refuses new logins before that.

use std::fs;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// How long a measurement is cached.
const FRESH: Duration = Duration::from_millis(100);

/// A cached check of memory use against the limit.
#[derive(Debug)]
pub(super) struct Memory {
    /// The threshold in bytes, or `None` if memory is unlimited.
    most: Option<u64>,
    answer: Mutex<Option<(Instant, bool)>>,
}

impl Memory {
    /// Creates a monitor for `limit` bytes. `None` uses the container's limit.
    pub(super) fn new(limit: Option<u64>) -> Self {
        Self { most: self::limit(limit).map(|bytes| bytes / 10 * 9), answer: Mutex::default() }
    }

    /// Whether more than 90% of the limit is in use.
    pub(super) fn is_short(&self, now: Instant) -> bool {
        let Some(most) = self.most else { return false };
        let mut answer = self.answer.lock();
        match *answer {
            Some((at, is_short)) if now.saturating_duration_since(at) < FRESH => is_short,
            _ => {
                let is_short = taken().is_some_and(|taken| taken > most);
                *answer = Some((now, is_short));
                is_short
            }
        }
    }
}

/// The configured limit in bytes, or else the container's. cgroup v1 reports a huge number when there is no limit.
pub(crate) fn limit(configured: Option<u64>) -> Option<u64> {
    configured.or_else(container).filter(|bytes| *bytes < 1 << 60)
}

/// Reads the memory limit of the process's cgroup, trying version 2 and then version 1. Processes outside a container have no such limit.
fn container() -> Option<u64> {
    let places = ["/sys/fs/cgroup/memory.max", "/sys/fs/cgroup/memory/memory.limit_in_bytes"];
    places.iter().find_map(|place| fs::read_to_string(place).ok()?.trim().parse().ok())
}

/// The process's non-reclaimable memory in bytes, or `None` if the system does not report it.
fn taken() -> Option<u64> {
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
        let taken = taken().expect("Linux reports RssAnon");
        assert!(Memory::new(Some(taken / 2)).is_short(Instant::now()));
        assert!(!Memory::new(Some(taken * 100)).is_short(Instant::now()));
    }
}
