//! Capped exponential backoff with jitter, so that many callers hit by the same failure do not retry at the same time.

use std::time::Duration;

/// The backoff state of one retry loop.
#[derive(Debug)]
pub(crate) struct Backoff {
    initial_delay: Duration,
    next_delay: Duration,
    max_delay: Duration,
}

impl Backoff {
    pub(crate) fn new(initial_delay: Duration, max_delay: Duration) -> Self {
        Self { initial_delay, next_delay: initial_delay, max_delay }
    }

    /// The next pause: a random value between 50% and 100% of the nominal delay.
    pub(crate) fn next_delay(&mut self) -> Duration {
        let pause = self.next_delay;
        self.next_delay = (pause * 2).min(self.max_delay);
        pause.mul_f64(0.5 + crate::random::next_fraction() / 2.0)
    }

    /// Resets the delay to its initial value after a success.
    pub(crate) fn reset(&mut self) {
        self.next_delay = self.initial_delay;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backoff_grows_to_the_maximum_and_resets_after_success() {
        let mut backoff = Backoff::new(Duration::from_millis(100), Duration::from_millis(350));
        for nominal in [100, 200, 350, 350] {
            let pause = backoff.next_delay().as_millis();
            assert!((nominal / 2..=nominal).contains(&pause), "{pause} of {nominal}");
        }
        backoff.reset();
        assert!(backoff.next_delay() <= Duration::from_millis(100));
    }
}
