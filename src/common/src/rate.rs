//! Rate limits as token buckets.

use std::time::Duration;

use tokio::time::Instant;

/// A lower rate counts as this one when a wait is computed, so that a rate of 0 gives a finite wait.
const PER_SECOND_MIN: f64 = 1e-3;

/// A token bucket: a sustained rate per second, and a burst.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Rate {
    /// Tokens added per second.
    pub per_second: f64,
    /// The bucket's capacity.
    pub burst: f64,
}

/// A token bucket that can be overdrawn. A completed socket read cannot be undone, so the next read waits until the
/// bucket has refilled to zero.
#[derive(Debug)]
pub struct Bucket {
    tokens: f64,
    refilled_at: Instant,
}

impl Bucket {
    /// Creates a full bucket.
    #[inline]
    pub fn new(rate: Rate, now: Instant) -> Self {
        Self { tokens: rate.burst, refilled_at: now }
    }

    /// Takes `amount` tokens and returns the time until the bucket is out of debt.
    #[inline]
    pub fn take(&mut self, rate: Rate, amount: f64, now: Instant) -> Duration {
        let wait = self.time_until_available(rate, amount, now);
        self.tokens -= amount;
        wait
    }

    /// Returns the wait that [`Bucket::take`] would return, without taking tokens.
    #[inline]
    pub fn time_until_available(&mut self, rate: Rate, amount: f64, now: Instant) -> Duration {
        self.refill(rate, now);
        let debt = amount - self.tokens;
        if debt <= 0.0 { Duration::ZERO } else { Duration::from_secs_f64(debt / rate.per_second.max(PER_SECOND_MIN)) }
    }

    /// Takes one token if one is available.
    #[inline]
    pub fn try_take(&mut self, rate: Rate, now: Instant) -> bool {
        self.refill(rate, now);
        let is_available = self.tokens >= 1.0;
        if is_available {
            self.tokens -= 1.0;
        }
        is_available
    }

    /// Whether the bucket has refilled completely.
    #[inline]
    pub fn is_full(&mut self, rate: Rate, now: Instant) -> bool {
        self.refill(rate, now);
        self.tokens >= rate.burst
    }

    #[inline]
    fn refill(&mut self, rate: Rate, now: Instant) {
        let elapsed = now.saturating_duration_since(self.refilled_at).as_secs_f64();
        self.tokens = (self.tokens + elapsed * rate.per_second).min(rate.burst);
        self.refilled_at = now;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overdrawn_token_bucket_returns_the_wait_time() {
        let rate = Rate { per_second: 10.0, burst: 5.0 };
        let now = Instant::now();
        let mut bucket = Bucket::new(rate, now);
        assert_eq!(bucket.take(rate, 5.0, now), Duration::ZERO);
        assert_eq!(bucket.take(rate, 20.0, now), Duration::from_secs(2));
        assert_eq!(bucket.take(rate, 0.0, now + Duration::from_secs(2)), Duration::ZERO);
    }
}
