//! Aligns the proposals of all Raft groups that a node leads, so that they share messages and fsyncs (group commit).
//!
//! With 64 shards, even a login storm gives each group only about one command per entry. While the node is busy, all
//! groups therefore propose their entries on common ticks. The entries then share one message to each follower, and one
//! fsync on each node.
//!
//! The ticks follow the wall clock, so that all routers tick together.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::load::LoadDetector;

/// The interval between ticks, and so the longest time that an entry waits on a busy node.
const TICK_INTERVAL: Duration = Duration::from_millis(20);
/// A node counts as busy if this many log entries per second are proposed while another entry is in flight.
const BUSY_ENTRIES_PER_SECOND: usize = 20;
/// Deferred commands of all groups become due at multiples of this interval.
const DEADLINE_INTERVAL: Duration = Duration::from_millis(100);

/// The last common deadline within `delay`.
pub(crate) fn common_deadline(delay: Duration) -> Instant {
    Instant::now() + delay.saturating_sub(phase_after(delay, DEADLINE_INTERVAL))
}

/// The wall clock's position within `interval` after `delay`. Routers with synchronized clocks tick together, so a
/// follower syncs several leaders' entries at once.
fn phase_after(delay: Duration, interval: Duration) -> Duration {
    let wall_clock_ms = crate::clock::now().0 + delay.as_millis() as u64;
    Duration::from_millis(wall_clock_ms % interval.as_millis() as u64)
}

/// Measures the node's proposal load, and aligns proposals to common ticks while it is busy. Clones share the state.
#[derive(Clone)]
pub(crate) struct Pacer {
    state: Arc<Mutex<State>>,
}

struct State {
    entries_in_flight: usize,
    /// Counts only log entries that are proposed while another is in flight, so that a single Raft group never makes
    /// the node busy.
    load: LoadDetector,
}

impl Pacer {
    pub(crate) fn new() -> Self {
        let now = Instant::now();
        Self {
            state: Arc::new(Mutex::new(State {
                entries_in_flight: 0,
                load: LoadDetector::new(BUSY_ENTRIES_PER_SECOND, now),
            })),
        }
    }

    pub(crate) fn is_busy(&self) -> bool {
        self.state.lock().load.is_busy(Instant::now())
    }

    /// Counts an entry as in flight until the guard is dropped.
    pub(crate) fn start_entry(&self) -> InFlightGuard<'_> {
        let mut state = self.state.lock();
        let overlapping_entries = usize::from(state.entries_in_flight > 0);
        state.load.add(overlapping_entries, Instant::now());
        state.entries_in_flight += 1;
        InFlightGuard(self)
    }

    /// Waits for the next tick if the node is busy.
    pub(crate) async fn wait_for_tick(&self) {
        if self.is_busy() {
            sleep(TICK_INTERVAL - phase_after(Duration::ZERO, TICK_INTERVAL)).await;
        }
    }
}

/// A guard for a log entry that has been proposed and has no outcome yet.
pub(crate) struct InFlightGuard<'a>(&'a Pacer);

impl Drop for InFlightGuard<'_> {
    fn drop(&mut self) {
        self.0.state.lock().entries_in_flight -= 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Commits entries for 110 ms, and returns how long the next one waits.
    async fn wait_after_load(concurrency: usize) -> Duration {
        let pacer = Pacer::new();
        for _ in 0..110 {
            let _entries: Vec<_> = (0..concurrency).map(|_| pacer.start_entry()).collect();
            sleep(Duration::from_millis(1)).await;
        }
        let start = Instant::now();
        pacer.wait_for_tick().await;
        start.elapsed()
    }

    #[tokio::test(start_paused = true)]
    async fn only_concurrent_entries_wait_for_a_tick() {
        assert_eq!(wait_after_load(1).await, Duration::ZERO);
        assert!(wait_after_load(2).await > Duration::ZERO);
        assert_eq!(phase_after(Duration::ZERO, TICK_INTERVAL), Duration::ZERO);
    }
}
