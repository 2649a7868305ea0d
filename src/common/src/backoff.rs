//! Capped exponential back-off. A caller adds jitter where one failure hits many.

use std::time::Duration;

/// The delay after `first` has doubled this many times.
pub fn delay(first: Duration, max: Duration, doublings: u32) -> Duration {
    first.saturating_mul(2_u32.saturating_pow(doublings)).min(max)
}

/// The state of one retry loop.
#[derive(Debug)]
pub struct Backoff {
    first: Duration,
    max: Duration,
    attempts: u32,
}

impl Backoff {
    /// Delays that double from `first` up to `max`.
    pub const fn new(first: Duration, max: Duration) -> Self {
        Self { first, max, attempts: 0 }
    }

    /// The delay before the next attempt.
    pub fn next_delay(&mut self) -> Duration {
        self.attempts = self.attempts.saturating_add(1);
        delay(self.first, self.max, self.attempts - 1)
    }

    /// Starts again from the first delay.
    pub fn reset(&mut self) {
        self.attempts = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delay_doubles_up_to_the_maximum_until_a_reset() {
        let mut backoff = Backoff::new(Duration::from_millis(100), Duration::from_millis(350));
        let delays = [(); 99].map(|()| backoff.next_delay().as_millis());
        assert_eq!((&delays[..3], delays[98]), (&[100, 200, 350][..], 350));
        backoff.reset();
        assert_eq!(backoff.next_delay().as_millis(), 100);
    }
}
