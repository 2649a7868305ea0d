//! A process's counters and latencies, in a form that can be sent to another process and merged there.

use std::collections::BTreeMap;

use hdrhistogram::Histogram;
use serde::{Deserialize, Serialize};

/// The counters and latencies of one process, or of several merged.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Tally {
    /// Counters, by their names in reports.
    pub counts: BTreeMap<String, u64>,
    /// The main latency histogram.
    pub latencies: Latencies,
    /// Further latency histograms, by their names in reports.
    pub named: BTreeMap<String, Latencies>,
    /// The number of measured operations, such as deliveries, in each second, starting at the first measured second.
    pub timeline: Vec<u64>,
    /// Lines for the accounts file, if the run created accounts.
    pub accounts: Vec<String>,
}

impl Tally {
    /// Adds to a count.
    pub fn add(&mut self, name: &str, count: u64) {
        *self.counts.entry(name.to_owned()).or_default() += count;
    }

    /// A counter's value, or 0 if nothing was added to it.
    pub fn count(&self, name: &str) -> u64 {
        self.counts.get(name).copied().unwrap_or_default()
    }

    /// The total number of measured operations, such as deliveries or logins.
    pub fn event_count(&self) -> u64 {
        self.timeline.iter().sum()
    }

    /// Adds another process's tally to this one.
    pub fn merge(&mut self, other: Tally) {
        for (name, count) in other.counts {
            *self.counts.entry(name).or_default() += count;
        }
        self.latencies.merge(&other.latencies);
        for (name, latencies) in other.named {
            self.named.entry(name).or_default().merge(&latencies);
        }
        self.timeline.resize(self.timeline.len().max(other.timeline.len()), 0);
        for (sum, count) in self.timeline.iter_mut().zip(other.timeline) {
            *sum += count;
        }
        self.accounts.extend(other.accounts);
    }
}

/// A histogram of microseconds up to 100 seconds, with three significant digits. It is serialized as pairs of a value
/// and its count.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(from = "Vec<(u64, u64)>", into = "Vec<(u64, u64)>")]
pub struct Latencies(Histogram<u64>);

impl Latencies {
    /// Records a latency. A value above the maximum counts as the maximum.
    pub fn record(&mut self, time_us: u64) {
        self.0.saturating_record(time_us);
    }

    /// Adds the samples of another histogram.
    fn merge(&mut self, other: &Latencies) {
        self.0.add(&other.0).expect("histograms of the same bounds");
    }

    /// The number of samples.
    pub fn count(&self) -> u64 {
        self.0.len()
    }

    /// The latency at `percentile` in milliseconds, or 0 if there are no samples.
    pub fn percentile_ms(&self, percentile: f64) -> f64 {
        self.0.value_at_percentile(percentile) as f64 / 1000.0
    }

    /// Buckets for a plot: each upper bound in milliseconds, about 10% above the previous one, and the number of
    /// samples between the two. Empty buckets are omitted.
    pub fn buckets_ms(&self) -> Vec<(f64, u64)> {
        /// The histogram spans eight powers of ten, so this gives fewer than 200 buckets.
        const BUCKETS_PER_POWER_OF_TEN: f64 = 24.0;
        let mut buckets = BTreeMap::<i32, u64>::new();
        for value in self.0.iter_recorded() {
            let latency_us = value.value_iterated_to().max(1) as f64;
            let bucket = (latency_us.log10() * BUCKETS_PER_POWER_OF_TEN).ceil() as i32;
            *buckets.entry(bucket).or_default() += value.count_at_value();
        }
        let bound_us = |bucket: i32| 10f64.powf(f64::from(bucket) / BUCKETS_PER_POWER_OF_TEN).round();
        buckets.into_iter().map(|(bucket, count)| (bound_us(bucket) / 1000.0, count)).collect()
    }
}

impl Default for Latencies {
    fn default() -> Self {
        const LOWEST_US: u64 = 1;
        const HIGHEST_US: u64 = 100_000_000;
        const SIGNIFICANT_DIGITS: u8 = 3;
        let mut histogram =
            Histogram::new_with_bounds(LOWEST_US, HIGHEST_US, SIGNIFICANT_DIGITS).expect("the bounds are valid");
        histogram.auto(true);
        Self(histogram)
    }
}

impl From<Vec<(u64, u64)>> for Latencies {
    fn from(pairs: Vec<(u64, u64)>) -> Self {
        let mut latencies = Self::default();
        for (value, count) in pairs {
            latencies.0.saturating_record_n(value, count);
        }
        latencies
    }
}

impl From<Latencies> for Vec<(u64, u64)> {
    fn from(latencies: Latencies) -> Self {
        latencies.0.iter_recorded().map(|value| (value.value_iterated_to(), value.count_at_value())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tally(lost: u64, times_us: &[u64], timeline: &[u64]) -> Tally {
        let mut tally = Tally { timeline: timeline.to_vec(), ..Tally::default() };
        tally.add("lost", lost);
        for time_us in times_us {
            tally.latencies.record(*time_us);
            tally.named.entry("acknowledged".into()).or_default().record(*time_us);
        }
        tally
    }

    fn json_round_trip(tally: &Tally) -> Tally {
        serde_json::from_str(&serde_json::to_string(tally).expect("JSON")).expect("the same JSON")
    }

    #[test]
    fn merged_tallies_equal_a_single_tally_of_all_samples() {
        let mut sum = json_round_trip(&tally(1, &[90, 5_000_017], &[3, 4]));
        sum.merge(json_round_trip(&tally(2, &[17, 90, 1_234_567], &[1, 1, 1])));
        assert_eq!(sum, tally(3, &[17, 90, 90, 1_234_567, 5_000_017], &[4, 5, 1]));
        assert_eq!((sum.count("lost"), sum.count("doubled"), sum.event_count(), sum.latencies.count()), (3, 0, 10, 5));
    }

    #[test]
    fn merging_into_an_empty_tally_preserves_the_values() {
        let mut sum = Tally::default();
        sum.merge(tally(7, &[1, 1000], &[2]));
        assert_eq!(sum, tally(7, &[1, 1000], &[2]));
    }

    #[test]
    fn histogram_has_few_buckets_and_covers_every_sample() {
        let mut latencies = Latencies::default();
        (0..100_000_000).step_by(997).for_each(|time_us| latencies.record(time_us));
        (0..1000).for_each(|time_us| latencies.record(time_us));
        let buckets = latencies.buckets_ms();
        assert!(buckets.len() <= 200, "{}", buckets.len());
        assert!(buckets.is_sorted_by(|(one, _), (other, _)| one < other));
        assert_eq!(buckets.iter().map(|(_, count)| count).sum::<u64>(), latencies.count());
        let mut single = Latencies::default();
        single.record(1000);
        assert_eq!(single.buckets_ms(), [(1.0, 1)]);
    }
}
