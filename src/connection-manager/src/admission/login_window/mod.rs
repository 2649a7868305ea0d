//! Sizes the [login budget](super::login_budget) by delay-based congestion control. The *window* is the number of
//! stanzas that logins may have in flight. Callers pass the current time in, so this module reads no clock.
//!
//! A connection manager knows neither the routers' capacity nor how many managers share them. So it compares the
//! duration of login steps with the shortest recent one, the *baseline*. The difference is the *delay*. The window
//! grows while it is in use and the delay is below [`DELAY_TARGET_S`], and shrinks above it. Both changes are
//! proportional to the distance from the target, and to time instead of the number of samples, which varies a
//! hundredfold.
//!
//! Growth follows the square root of the window and shrinking is multiplicative, so managers converge on similar
//! shares.

use std::time::Duration;

use tokio::time::Instant;

/// The window at the start of a burst, in stanzas, unless the floor is higher.
const INITIAL_SIZE: f64 = 250.0;
/// The smallest window, in stanzas per worker thread. Routers that are slow for reasons other than load must still
/// admit logins.
const FLOOR_PER_THREAD: f64 = 125.0;
/// The delay at which the window is stable. A busy router's batching takes about 20 ms of it. The rest is queueing,
/// which a message meets on each of its hops.
const DELAY_TARGET_S: f64 = 0.03;
/// The target for [`Probe::Queries`], whose baseline may come from cached accounts.
const QUERIES_DELAY_TARGET_S: f64 = 0.05;
/// Without any delay, the window grows by this multiple of its square root per second: from 250 to 2,000 in the first
/// second.
const GROWTH_PER_SECOND: f64 = 60.0;
/// At twice the target delay or more, the window halves in this time.
const HALF_LIFE_S: f64 = 0.2;
/// The longest time that one sample stands for, which bounds the effect of an outlier.
const SAMPLE_SPAN_MAX_S: f64 = 0.1;
/// For this long, a probe's last sample limits the growth that other probes cause.
const SAMPLE_LIFETIME: Duration = Duration::from_secs(1);
/// The window counts as in use for this long after [`LoginWindow::mark_busy`].
const BUSY_PERIOD: Duration = Duration::from_millis(250);
/// After each such period without use, the window moves halfway back to its initial size.
const IDLE_PERIOD_S: u64 = 10;
/// A baseline rises by this many seconds per second, so that it adapts to a slower network or disk.
const BASELINE_DRIFT: f64 = 0.000_1;
/// The weight of the newest sample in the average duration of queries, which differ too much to compare them one by
/// one.
const QUERIES_EWMA_WEIGHT: f64 = 0.25;

/// A timed login step. Each passes through the same queues of the manager and the router as a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Probe {
    Bind,
    Resume,
    /// A session's first queries, which also wait for the database. They never grow the window.
    Queries,
}

/// The measured duration of one kind of probe.
#[derive(Clone, Copy, Debug)]
struct Latency {
    average_s: f64,
    /// The lowest recent average.
    baseline_s: f64,
    /// 1 without delay, 0 at the target, and -1 at twice the target or more.
    headroom: f64,
    sampled_at: Instant,
}

/// The number of stanzas that logins may have in flight.
#[derive(Debug)]
pub(super) struct LoginWindow {
    size: f64,
    floor: f64,
    ceiling: f64,
    /// Indexed by [`Probe`].
    latencies: [Option<Latency>; 3],
    busy_until: Instant,
    idle_period_start: Instant,
}

impl LoginWindow {
    pub(super) fn new(ceiling_per_thread: u32, threads: usize, now: Instant) -> Self {
        let ceiling = (f64::from(ceiling_per_thread) * threads as f64).max(1.0);
        let floor = (FLOOR_PER_THREAD * threads as f64).min(ceiling / 4.0).max(1.0);
        let size = INITIAL_SIZE.clamp(floor, ceiling);
        Self { size, floor, ceiling, latencies: [None; 3], busy_until: now, idle_period_start: now }
    }

    /// The size in stanzas, at least 1. If the window has been idle, this first moves it back towards its initial size.
    pub(super) fn size(&mut self, now: Instant) -> f64 {
        let idle_periods = now.saturating_duration_since(self.idle_period_start).as_secs() / IDLE_PERIOD_S;
        if idle_periods > 0 {
            let initial = INITIAL_SIZE.clamp(self.floor, self.ceiling);
            self.size = initial + (self.size - initial) / (idle_periods as f64).exp2();
            self.idle_period_start = now;
        }
        self.size
    }

    /// Records that at least half of the window is in use. Only then does a fast answer show spare capacity.
    pub(super) fn mark_busy(&mut self, now: Instant) {
        self.busy_until = now + BUSY_PERIOD;
        self.idle_period_start = now;
    }

    /// Adapts the window to a step that took `duration` and ended at `now`.
    pub(super) fn record(&mut self, probe: Probe, duration: Duration, now: Instant) {
        let (latency, elapsed_s) = self.next_latency(probe, duration, now);
        self.latencies[probe as usize] = Some(latency);
        self.resize(probe, latency.headroom, elapsed_s, now);
    }

    fn is_busy(&self, now: Instant) -> bool {
        now < self.busy_until
    }

    /// Returns the latency of `probe` with a new sample included, and the seconds since the probe's previous sample.
    fn next_latency(&self, probe: Probe, duration: Duration, now: Instant) -> (Latency, f64) {
        let sample_s = duration.as_secs_f64();
        let first = Latency { average_s: sample_s, baseline_s: sample_s, headroom: 1.0, sampled_at: now };
        let last = self.latencies[probe as usize].unwrap_or(first);
        let elapsed_s = now.saturating_duration_since(last.sampled_at).as_secs_f64();
        let (weight, target_s) =
            if probe == Probe::Queries { (QUERIES_EWMA_WEIGHT, QUERIES_DELAY_TARGET_S) } else { (1.0, DELAY_TARGET_S) };
        let average_s = last.average_s + weight * (sample_s - last.average_s);
        // The baseline does not drift while the window is in use and can still shrink. Otherwise the queueing delay of
        // a long login storm would become the baseline.
        let drift_s = if self.is_busy(now) && self.size > self.floor { 0.0 } else { BASELINE_DRIFT * elapsed_s };
        let baseline_s = average_s.min(last.baseline_s + drift_s);
        // Only a delay that both the average and the newest sample show counts.
        let delay_s = average_s.min(sample_s) - baseline_s;
        let headroom = (1.0 - delay_s / target_s).clamp(-1.0, 1.0);
        (Latency { average_s, baseline_s, headroom, sampled_at: now }, elapsed_s)
    }

    /// Shrinks the window if `headroom` is negative. Otherwise, a window that is in use grows as far as the recent
    /// probe with the least headroom allows.
    fn resize(&mut self, probe: Probe, headroom: f64, elapsed_s: f64, now: Instant) {
        let span_s = elapsed_s.min(SAMPLE_SPAN_MAX_S);
        if headroom < 0.0 {
            self.size *= (headroom * span_s / HALF_LIFE_S).exp2();
        } else if self.is_busy(now) && probe != Probe::Queries {
            let recent = self.latencies.iter().flatten().filter(|latency| now < latency.sampled_at + SAMPLE_LIFETIME);
            let least_headroom = recent.map(|latency| latency.headroom).fold(headroom, f64::min).max(0.0);
            self.size += GROWTH_PER_SECOND * least_headroom * span_s * self.size.sqrt();
        }
        self.size = self.size.clamp(self.floor, self.ceiling);
    }
}

#[cfg(test)]
mod tests;
