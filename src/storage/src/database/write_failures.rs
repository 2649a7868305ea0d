//! Notices a database that answers reads but cannot write, for example because its volume is full.
//!
//! The evidence is the outcome of real writes, and of the progress row that an idle router keeps writing. A successful
//! write proves nothing: on a full volume, an update still fits into its page while every new message fails.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::fault::DatabaseFault;

/// A shorter or smaller series of failures is a restart or a failover, which retries hide.
const DURATION_MIN: Duration = Duration::from_secs(10);
const COUNT_MIN: u64 = 3;
/// A series ends after this time without a failure.
const QUIET_PERIOD: Duration = Duration::from_secs(20);

/// Failed writes that have followed each other without a quiet period.
#[derive(Debug)]
struct Series {
    first: Instant,
    last: Instant,
    count: u64,
    cause: String,
}

impl Series {
    /// Whether a restart or a failover cannot explain the series.
    fn is_serious(&self) -> bool {
        self.count >= COUNT_MIN && self.last - self.first >= DURATION_MIN
    }

    fn is_ongoing(&self) -> bool {
        self.last.elapsed() < QUIET_PERIOD
    }
}

/// The current series of failed writes.
#[derive(Debug, Default)]
pub(crate) struct WriteFailures(Mutex<Option<Series>>);

impl WriteFailures {
    /// Records an attempt's fault, unless that concerns only one transaction.
    pub(crate) fn record_attempt(&self, fault: Option<&DatabaseFault>) {
        if let Some(DatabaseFault::Unavailable(cause) | DatabaseFault::Refused(cause)) = fault {
            self.record(cause);
        }
    }

    pub(crate) fn record(&self, cause: &str) {
        let mut series = self.0.lock();
        let now = Instant::now();
        let cause = cause.to_owned();
        *series = Some(match series.take() {
            Some(ongoing) if ongoing.is_ongoing() => {
                Series { first: ongoing.first, last: now, count: ongoing.count + 1, cause }
            }
            _ => Series { first: now, last: now, count: 1, cause },
        });
    }

    pub(crate) fn clear(&self) {
        *self.0.lock() = None;
    }

    /// Fails with the cause while writes keep failing.
    pub(crate) fn check(&self) -> Result<(), DatabaseFault> {
        match &*self.0.lock() {
            Some(series) if series.is_serious() && series.is_ongoing() => {
                Err(DatabaseFault::Unavailable(format!("writes fail: {}", series.cause)))
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_lasting_write_failures_fail_the_check() {
        let failures = WriteFailures::default();
        for _ in 0..=DURATION_MIN.as_secs() {
            assert_eq!(failures.check(), Ok(()));
            failures.record("no space");
            failures.record_attempt(None);
            tokio::time::advance(Duration::from_secs(1)).await;
        }
        assert_eq!(failures.check(), Err(DatabaseFault::Unavailable("writes fail: no space".into())));
        tokio::time::advance(QUIET_PERIOD).await;
        assert_eq!(failures.check(), Ok(()));
        failures.record("no space");
        assert_eq!(failures.check(), Ok(()));
    }
}
