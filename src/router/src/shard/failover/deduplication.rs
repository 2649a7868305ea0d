//! Keeps the start of the deduplication window (P2). To recognise retransmitted messages, a new leader reloads the
//! deduplication keys of the messages that were stored since that start. The start must not depend on clock skew.
//!
//! Stored messages' ids come from their leader's clock, which may be hours off. So the shard replicates two readings of
//! its leaders' clocks, at least [`ROTATION_INTERVAL`] apart. No message stored since the older one has an id before
//! [`DedupWindowStart::earliest_timestamp`]. If a leader's clock jumps back, its ids keep their last timestamp until
//! the new time is replicated.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use vesta_engine::Timestamp;
use vesta_engine::dedup::{DedupTable, ROTATION_INTERVAL};
use vesta_wire::ShardId;

use super::Failover;
use crate::clock;
use crate::shard::state::{Command, DedupWindowStart};

/// How many shards advance their windows in one second, if their leaderships began together. Each advance is a Raft
/// entry, and a burst of hundreds would delay stanzas. The other shards' first interval is longer.
const ADVANCES_PER_SECOND: u32 = 16;

/// A leader's in-memory state of the deduplication window.
#[derive(Debug)]
pub struct DedupWindow {
    /// The deduplication keys of recent stanzas.
    pub dedup_table: Arc<DedupTable>,
    /// When the deduplication window advances next.
    next_advance_at: Mutex<Instant>,
    /// The earliest timestamp that the id of a newly stored message may have.
    min_timestamp: AtomicU64,
}

impl DedupWindow {
    pub fn new(shard: ShardId, window_start: DedupWindowStart, dedup_table: Arc<DedupTable>) -> Self {
        let stagger = Duration::from_secs((shard.0 / ADVANCES_PER_SECOND).into());
        Self {
            dedup_table,
            next_advance_at: Mutex::new(clock::monotonic_now() + ROTATION_INTERVAL + stagger),
            min_timestamp: AtomicU64::new(window_start.latest_advance_at.0),
        }
    }

    /// The timestamp for new ids: the current time, but never before `min_timestamp`.
    pub fn now(&self) -> Timestamp {
        Timestamp(clock::now().0.max(self.min_timestamp.load(Ordering::Relaxed)))
    }

    /// Returns whether the window must advance now, and if so schedules the next advance.
    fn start_advance_if_due(&self, now: Instant) -> bool {
        let mut next_advance_at = self.next_advance_at.lock();
        let is_due = now >= *next_advance_at;
        if is_due {
            *next_advance_at = now + ROTATION_INTERVAL;
        }
        is_due
    }
}

impl Failover {
    /// Drops expired deduplication keys and replicates the window's new start, if it is time to advance. Called about
    /// once a second.
    pub fn advance_dedup_window(self: &Arc<Self>, now: Instant) {
        let is_due = self.dedup_window.start_advance_if_due(now);
        if is_due {
            self.dedup_window.dedup_table.rotate();
        }
        let DedupWindowStart { latest_advance_at, .. } = self.state.read(|state| state.dedup_window_start());
        let time = clock::now();
        let has_never_advanced = latest_advance_at == Timestamp(0);
        let has_clock_jumped_back = time < latest_advance_at;
        let at = if has_never_advanced {
            // A shard's first window starts one interval in the past.
            Timestamp(time.0.saturating_sub(ROTATION_INTERVAL.as_millis() as u64))
        } else if is_due || has_clock_jumped_back {
            time
        } else {
            return;
        };
        // A later time applies to new ids at once. An earlier time applies only after it has been replicated.
        if at >= latest_advance_at {
            self.dedup_window.min_timestamp.store(at.0, Ordering::Relaxed);
        }
        let this = self.clone();
        self.spawn(async move {
            // A failed proposal is harmless: the window then keeps its earlier start.
            if this.state.propose(Command::AdvanceWindow { at }).await.is_ok() {
                this.dedup_window.min_timestamp.store(at.0, Ordering::Relaxed);
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn windows_of_many_shards_advance_in_turn_and_never_early() {
        let new = |shard| DedupWindow::new(ShardId(shard), DedupWindowStart::default(), Arc::default());
        let windows = Vec::from_iter((0..64).map(new));
        let just_before = clock::monotonic_now() + ROTATION_INTERVAL - Duration::from_secs(1);
        let count_due = |second| {
            windows.iter().filter(|it| it.start_advance_if_due(just_before + Duration::from_secs(second))).count()
        };
        assert_eq!(Vec::from_iter((0..6).map(count_due)), [0, 16, 16, 16, 16, 0]);
    }
}
