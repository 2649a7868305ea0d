//! Records the throughput and the latencies of a process's tasks during the measurement window.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};

use tokio::time::Instant;

use crate::tally::{Latencies, Tally};

/// A clock that starts with the run, and the measurements taken between [`Recorder::start_measurement`] and
/// [`Recorder::end_measurement`]. The tasks of a process share it. The process has one thread, so the lock is never
/// contended.
#[derive(Debug)]
pub struct Recorder {
    started_at: Instant,
    /// The bounds of the measurement window, in microseconds of the clock; `u64::MAX` until known.
    window_start_us: AtomicU64,
    window_end_us: AtomicU64,
    measurements: Mutex<Measurements>,
}

#[derive(Debug, Default)]
struct Measurements {
    latencies: Latencies,
    named_latencies: BTreeMap<&'static str, Latencies>,
    /// The number of operations completed in each second of the window.
    timeline: Vec<u64>,
}

impl Default for Recorder {
    fn default() -> Self {
        let unknown = || AtomicU64::new(u64::MAX);
        Self {
            started_at: Instant::now(),
            window_start_us: unknown(),
            window_end_us: unknown(),
            measurements: Mutex::default(),
        }
    }
}

impl Recorder {
    /// Microseconds since the run began.
    pub fn now_us(&self) -> u64 {
        self.started_at.elapsed().as_micros() as u64
    }

    /// The instant `at_us` microseconds after the run began.
    pub fn to_instant(&self, at_us: u64) -> Instant {
        self.started_at + std::time::Duration::from_micros(at_us)
    }

    /// Starts the measurement window.
    pub fn start_measurement(&self) {
        self.window_start_us.store(self.now_us(), Ordering::Relaxed);
    }

    /// Ends the measurement window.
    pub fn end_measurement(&self) {
        self.window_end_us.store(self.now_us(), Ordering::Relaxed);
    }

    /// When the measurement window ended, if it has.
    pub fn ended_us(&self) -> Option<u64> {
        let end_us = self.window_end_us.load(Ordering::Relaxed);
        if end_us == u64::MAX { None } else { Some(end_us) }
    }

    /// The measurement window. It is empty until the measurement starts.
    fn window_us(&self) -> Range<u64> {
        self.window_start_us.load(Ordering::Relaxed)..self.window_end_us.load(Ordering::Relaxed)
    }

    /// Records operations, such as deliveries or logins, that completed at `now_us`, each given by its scheduled start
    /// time. An operation is counted if it completes within the measurement window. Its latency is recorded if it was
    /// scheduled within the window, however late it completes. Otherwise the figures would omit the requests that the
    /// server answers too late.
    pub fn record(&self, now_us: u64, scheduled_us: impl IntoIterator<Item = u64>) {
        let window = self.window_us();
        if now_us < window.start {
            return;
        }
        let mut recorded = self.measurements.lock().unwrap_or_else(PoisonError::into_inner);
        let mut count = 0;
        for scheduled_us in scheduled_us {
            count += 1;
            if window.contains(&scheduled_us) {
                recorded.latencies.record(now_us.saturating_sub(scheduled_us));
            }
        }
        if window.contains(&now_us) {
            let second = ((now_us - window.start) / 1_000_000) as usize;
            if recorded.timeline.len() <= second {
                recorded.timeline.resize(second + 1, 0);
            }
            recorded.timeline[second] += count;
        }
    }

    /// Records latencies under `name` without adding to the throughput. Only operations scheduled within the
    /// measurement window are recorded.
    pub fn record_named(&self, name: &'static str, now_us: u64, scheduled_us: impl IntoIterator<Item = u64>) {
        let window = self.window_us();
        let mut recorded = self.measurements.lock().unwrap_or_else(PoisonError::into_inner);
        for scheduled_us in scheduled_us.into_iter().filter(|scheduled_us| window.contains(scheduled_us)) {
            recorded.named_latencies.entry(name).or_default().record(now_us.saturating_sub(scheduled_us));
        }
    }

    /// Takes the recorded measurements, leaving the recorder empty.
    pub fn take_tally(&self) -> Tally {
        let mut recorded = self.measurements.lock().unwrap_or_else(PoisonError::into_inner);
        let Measurements { latencies, named_latencies, timeline } = std::mem::take(&mut *recorded);
        let named = named_latencies.into_iter().map(|(name, latencies)| (name.to_owned(), latencies)).collect();
        Tally { latencies, named, timeline, ..Tally::default() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn recorder_with_window(from_us: u64, until_us: u64) -> Recorder {
        let recorder = Recorder::default();
        recorder.window_start_us.store(from_us, Ordering::Relaxed);
        recorder.window_end_us.store(until_us, Ordering::Relaxed);
        recorder
    }

    #[test]
    fn message_scheduled_in_the_measurement_window_is_timed_even_if_late() {
        let recorder = recorder_with_window(1_000_000, 3_000_000);
        recorder.record(900_000, [800_000]);
        recorder.record(1_500_000, [900_000, 1_400_000]);
        recorder.record(2_500_000, [2_400_000]);
        recorder.record(9_000_000, [2_999_999, 3_000_000]);
        let tally = recorder.take_tally();
        assert_eq!(tally.timeline, [2, 1]);
        assert_eq!(tally.latencies.count(), 3);
        assert!(tally.latencies.percentile_ms(100.0) >= 6_000.0);
    }

    #[test]
    fn named_latencies_do_not_count_as_events() {
        let recorder = recorder_with_window(1_000_000, 3_000_000);
        recorder.record_named("acknowledged", 1_500_000, [900_000, 1_400_000]);
        recorder.record_named("acknowledged", 9_000_000, [2_999_999, 3_000_000]);
        let tally = recorder.take_tally();
        assert_eq!((tally.event_count(), tally.latencies.count(), tally.named["acknowledged"].count()), (0, 0, 2));
    }

    #[test]
    fn nothing_is_recorded_before_measurement_starts() {
        let recorder = Recorder::default();
        recorder.record(5, [4]);
        recorder.record_named("acknowledged", 5, [4]);
        assert_eq!(recorder.take_tally(), Tally::default());
    }
}
