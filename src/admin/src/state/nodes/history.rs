//! Keeps the cluster's load in memory, with a fixed number of samples for each time range.

use std::collections::VecDeque;

use schemars::JsonSchema;
use serde::Deserialize;

use super::Load;

const SAMPLES_PER_RANGE: u64 = 150;

#[derive(Clone, Copy, Default, Deserialize, JsonSchema)]
pub(crate) enum TimeRange {
    #[default]
    #[serde(rename = "5m")]
    FiveMinutes,
    #[serde(rename = "1h")]
    Hour,
    #[serde(rename = "6h")]
    SixHours,
    #[serde(rename = "24h")]
    Day,
    #[serde(rename = "7d")]
    Week,
}

/// The length of each [`TimeRange`], in the order of its variants.
const RANGES_MS: [u64; 5] = [300_000, 3_600_000, 21_600_000, 86_400_000, 604_800_000];

/// The measurements of one interval: the sums of the rates, and the peaks of sessions and latency.
struct Bucket {
    start: u64,
    count: u32,
    load: Load,
}

/// The buckets of each time range, oldest first.
#[derive(Default)]
pub(super) struct LoadHistory([VecDeque<Bucket>; RANGES_MS.len()]);

impl LoadHistory {
    pub(super) fn record(&mut self, now: u64, load: &Load) {
        for (buckets, range) in self.0.iter_mut().zip(RANGES_MS) {
            let start = now - now % (range / SAMPLES_PER_RANGE);
            if let Some(last) = buckets.back_mut().filter(|last| last.start == start) {
                last.load = Load { sessions: last.load.sessions.max(load.sessions), ..last.load.plus(load) };
                last.count += 1;
            } else {
                // Drop the buckets that have left the range, and those that lie in the future because the clock was set
                // back.
                buckets.retain(|it| it.start < start && it.start + range > start);
                buckets.push_back(Bucket { start, count: 1, load: load.clone() });
            }
        }
    }

    /// The samples of the range that ends now, oldest first.
    pub(super) fn samples(&self, range: TimeRange, now: u64) -> Vec<(u64, Load)> {
        let sample = |bucket: &Bucket| {
            let mut load = bucket.load.clone();
            for rate in [&mut load.messages_per_second, &mut load.logins_per_second, &mut load.errors_per_second] {
                // The mean rate, rounded to two decimals.
                *rate = (*rate / f64::from(bucket.count) * 100.0).round() / 100.0;
            }
            (bucket.start, load)
        };
        let buckets = &self.0[range as usize];
        let range_ms = RANGES_MS[range as usize];
        buckets.iter().filter(|bucket| bucket.start + range_ms > now).map(sample).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_ranges_keep_mean_rates_and_peak_sessions_in_bounded_memory() {
        let mut history = LoadHistory::default();
        let end = 2 * 86_400_000;
        for (time, value) in (0..end).step_by(2_000).zip([10u32, 0].into_iter().cycle()) {
            history
                .record(time, &Load { sessions: value.into(), messages_per_second: value.into(), ..Load::default() });
        }
        let day = history.samples(TimeRange::Day, end - 1);
        assert_eq!((day.len(), day[0].1.sessions, day[0].1.messages_per_second), (150, 10, 5.0));
        assert!(history.0.iter().all(|buckets| buckets.len() <= 150));
        assert!(history.samples(TimeRange::Hour, end + 3_600_000).is_empty());
    }
}
