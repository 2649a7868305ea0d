//! Exponential backoff with jitter, so that clients do not all reconnect at once.

use std::time::Duration;

/// A reconnection policy. The n-th pause lies between half and all of `first · 2ⁿ`, capped at `longest`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Backoff {
    /// The upper bound of the first pause. Default: 1 s.
    pub first: Duration,
    /// The upper bound of every pause. Default: 60 s.
    pub longest: Duration,
    /// The client ends after this many consecutive failed attempts. Default: `None`, no limit.
    pub attempts_max: Option<u32>,
}

impl Default for Backoff {
    fn default() -> Self {
        Self { first: Duration::from_secs(1), longest: Duration::from_secs(60), attempts_max: None }
    }
}

impl Backoff {
    /// Returns the pause before attempt number `attempt`, counted from 0, or `None` if no attempts are left. `random`
    /// is any random number.
    pub fn delay_for_attempt(&self, attempt: u32, random: u64) -> Option<Duration> {
        if self.attempts_max.is_some_and(|max| attempt >= max) {
            return None;
        }
        let upper_bound = self.first.saturating_mul(1 << attempt.min(30)).min(self.longest);
        let half = upper_bound / 2;
        // The jitter is the upper 32 bits of `random`, scaled to a fraction between 0 and 1.
        Some(half + half.mul_f64((random >> 32) as f64 / f64::from(u32::MAX)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backoff_doubles_up_to_the_maximum_with_jitter() {
        let backoff = Backoff::default();
        for (attempt, shortest, longest) in [(0, 500, 1000), (1, 1000, 2000), (5, 16_000, 32_000), (99, 30_000, 60_000)]
        {
            assert_eq!(backoff.delay_for_attempt(attempt, 0), Some(Duration::from_millis(shortest)));
            assert_eq!(backoff.delay_for_attempt(attempt, u64::MAX), Some(Duration::from_millis(longest)));
        }
    }

    #[test]
    fn backoff_returns_none_once_attempts_are_exhausted() {
        let backoff = Backoff { attempts_max: Some(2), ..Backoff::default() };
        assert!(backoff.delay_for_attempt(1, 0).is_some());
        assert_eq!(backoff.delay_for_attempt(2, 0), None);
    }
}
