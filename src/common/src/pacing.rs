//! Paces background work by the time that it takes, instead of by a fixed rate. A faster database thus works off a
//! backlog sooner, and a busy one gets less work.

use std::time::Duration;

/// Background work rests for this multiple of the time that it has worked.
const REST_FACTOR: u32 = 2;
/// Work that takes no time, as in a simulation, must still let the clock advance.
const REST_MIN: Duration = Duration::from_millis(1);

/// Leaves the database to live traffic after a batch of background work that took `work`.
pub async fn rest_after(work: Duration) {
    tokio::time::sleep((work * REST_FACTOR).max(REST_MIN)).await;
}

/// How many items a round of background work handles at once. The number doubles while requests are answered
/// promptly, and halves otherwise.
#[derive(Debug)]
pub struct Concurrency(usize);

impl Default for Concurrency {
    fn default() -> Self {
        Self(Self::MIN)
    }
}

impl Concurrency {
    const MIN: usize = 4;
    /// Bounds the outstanding requests and their connections.
    const MAX: usize = 256;
    /// If background requests take longer than this, users' requests in the same queues do too.
    const PROMPT_ANSWER: Duration = Duration::from_millis(100);

    /// The size of the next round.
    pub fn get(&self) -> usize {
        self.0
    }

    /// Adapts to a round, whose slowest request took `latency`.
    pub fn adapt(&mut self, latency: Duration, has_failed: bool) {
        let has_room = latency < Self::PROMPT_ANSWER && !has_failed;
        let next = if has_room { self.0 * 2 } else { self.0 / 2 };
        self.0 = next.clamp(Self::MIN, Self::MAX);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn concurrency_rises_while_answers_are_prompt_and_falls_otherwise() {
        let mut concurrency = Concurrency::default();
        let mut after = |millis, has_failed| {
            concurrency.adapt(Duration::from_millis(millis), has_failed);
            concurrency.get()
        };
        assert_eq!([10; 7].map(|millis| after(millis, false)), [8, 16, 32, 64, 128, 256, 256]);
        assert_eq!(after(10, true), 128);
        assert_eq!([500; 6].map(|millis| after(millis, false)), [64, 32, 16, 8, 4, 4]);
    }
}
