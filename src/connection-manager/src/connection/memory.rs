//! Whether the process may still grow (F22). A container that takes more memory than it may is killed with all its sessions; before that
//! happens nobody new is let in.

use std::fs;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// How old an answer may be.
const FRESH: Duration = Duration::from_millis(100);

/// See the module's documentation.
#[derive(Debug)]
pub(super) struct Memory {
    /// In bytes; `None` where nothing limits it.
    most: Option<u64>,
    answer: Mutex<Option<(Instant, bool)>>,
}

impl Memory {
    /// `limit` in bytes; `None`: what the process's container may take.
    pub(super) fn new(limit: Option<u64>) -> Self {
        Self { most: self::limit(limit).map(|bytes| bytes / 10 * 9), answer: Mutex::default() }
    }

    /// Whether nine tenths of the limit are taken.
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

/// The configured limit in bytes, or else the container's. Version 1 of control groups writes a huge number for none.
pub(crate) fn limit(configured: Option<u64>) -> Option<u64> {
    configured.or_else(container).filter(|bytes| *bytes < 1 << 60)
}

/// What the process's control group may take: version 2, then version 1. A machine's own processes have no such limit.
fn container() -> Option<u64> {
    let places = ["/sys/fs/cgroup/memory.max", "/sys/fs/cgroup/memory/memory.limit_in_bytes"];
    places.iter().find_map(|place| fs::read_to_string(place).ok()?.trim().parse().ok())
}

/// Bytes that nobody can take back from the process; `None` where the system does not tell.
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
    fn memory_is_short_when_most_of_it_is_taken() {
        let taken = taken().expect("Linux tells");
        assert!(Memory::new(Some(taken / 2)).is_short(Instant::now()));
        assert!(!Memory::new(Some(taken * 100)).is_short(Instant::now()));
    }
}
