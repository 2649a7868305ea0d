//! Detects whether events, such as proposed Raft entries, arrive steadily at or above a given rate.

use std::time::Duration;

use tokio::time::Instant;

/// The load is measured in windows of this length.
const MEASUREMENT_WINDOW: Duration = Duration::from_millis(100);

/// Counts events, such as proposed Raft entries, in fixed windows, to tell whether they arrive at or above a given
/// rate.
#[derive(Debug)]
pub(crate) struct LoadDetector {
    /// The count per [`MEASUREMENT_WINDOW`] at which the load is considered busy.
    threshold: usize,
    window_start: Instant,
    events_in_window: usize,
    was_busy: bool,
}

impl LoadDetector {
    /// The load counts as busy at `per_second` events per second or more.
    pub(crate) fn new(per_second: usize, now: Instant) -> Self {
        let threshold = per_second.saturating_mul(MEASUREMENT_WINDOW.as_millis() as usize) / 1000;
        Self { threshold, window_start: now, events_in_window: 0, was_busy: false }
    }

    /// Adds `events` to the current window's count.
    pub(crate) fn add(&mut self, events: usize, now: Instant) {
        self.advance_window(now);
        self.events_in_window += events;
    }

    /// Whether the last complete window reached the rate.
    pub(crate) fn is_busy(&mut self, now: Instant) -> bool {
        self.advance_window(now);
        self.was_busy
    }

    fn advance_window(&mut self, now: Instant) {
        let elapsed = now.saturating_duration_since(self.window_start);
        if elapsed >= MEASUREMENT_WINDOW {
            // If a whole further window has passed without any call, the count is not that of the last window.
            let is_count_recent = elapsed < 2 * MEASUREMENT_WINDOW;
            self.was_busy = is_count_recent && self.events_in_window >= self.threshold;
            self.window_start = now;
            self.events_in_window = 0;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(count: u64) -> Duration {
        Duration::from_millis(count)
    }

    #[test]
    fn load_is_busy_after_a_full_window_and_until_it_drops() {
        let start = Instant::now();
        let mut load = LoadDetector::new(1000, start);
        load.add(100, start);
        assert!(!load.is_busy(start + ms(99)));
        assert!(load.is_busy(start + ms(100)));
        load.add(99, start + ms(110));
        assert!(!load.is_busy(start + ms(200)));
    }

    #[test]
    fn a_burst_before_a_pause_is_not_steady_load() {
        let start = Instant::now();
        let mut load = LoadDetector::new(1000, start);
        load.add(5000, start);
        assert!(!load.is_busy(start + ms(200)));
    }
}
