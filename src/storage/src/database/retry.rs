//! Retries operations during a database outage, long enough for a restart or failover (F11) but with a timeout.
//!
//! Operations are retried until the outage has lasted for the timeout. After that every operation fails immediately,
//! until one succeeds again. So no operation waits longer than the timeout, and one that starts during a long outage
//! fails fast.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use vesta_common::backoff::Backoff;

use super::write_failures::WriteFailures;
use crate::fault::DatabaseFault;

/// The backoff after the first attempt. It doubles each time, up to [`MAX_BACKOFF`].
const INITIAL_BACKOFF: Duration = Duration::from_millis(50);
/// The maximum backoff. It bounds the delay between the database's recovery and the server's.
const MAX_BACKOFF: Duration = Duration::from_secs(1);

/// Tracks database outages and their timeout. Clones share the state.
#[derive(Clone, Debug)]
pub(crate) struct RetryPolicy {
    timeout: Duration,
    availability: Arc<Mutex<Availability>>,
    pub(crate) write_failures: Arc<WriteFailures>,
    /// Cancelled when the store closes, which ends all retries.
    stop: CancellationToken,
}

/// The database's observed availability.
#[derive(Debug, Default)]
struct Availability {
    /// The start of the current outage, or `None` if the database is available.
    unavailable_since: Option<Instant>,
    /// The time of the last successful attempt.
    last_success: Option<Instant>,
}

impl RetryPolicy {
    pub(crate) fn new(timeout: Duration, stop: CancellationToken) -> Self {
        Self { timeout, availability: Arc::default(), write_failures: Arc::default(), stop }
    }

    /// A policy with the same timeout that tracks its own outages.
    pub(crate) fn independent(&self) -> Self {
        Self::new(self.timeout, self.stop.clone())
    }

    /// Whether an attempt has found the database unavailable, and none has succeeded since that attempt began.
    pub(crate) fn is_unavailable(&self) -> bool {
        self.availability.lock().unavailable_since.is_some()
    }

    /// Creates the retry state for a new operation.
    pub(crate) fn begin_operation(&self) -> RetryState<'_> {
        let now = Instant::now();
        RetryState {
            policy: self,
            started_at: now,
            last_attempt: now,
            backoff: Backoff::new(INITIAL_BACKOFF, MAX_BACKOFF),
        }
    }
}

/// The retry state of one operation.
pub(crate) struct RetryState<'a> {
    policy: &'a RetryPolicy,
    /// When the first attempt began. An outage counts from here, although it is noticed only when an attempt fails.
    started_at: Instant,
    /// When the last attempt began.
    last_attempt: Instant,
    backoff: Backoff,
}

impl RetryState<'_> {
    /// Updates the database's availability from an attempt's result. A failure while other attempts succeed is ignored,
    /// because the pool may just have been exhausted.
    pub(crate) fn record_attempt(&self, fault: Option<&DatabaseFault>) {
        let mut availability = self.policy.availability.lock();
        if !matches!(fault, Some(DatabaseFault::Unavailable(_))) {
            *availability = Availability { unavailable_since: None, last_success: Some(Instant::now()) };
            return;
        }
        let has_other_attempt_succeeded =
            availability.last_success.is_some_and(|last_success| last_success > self.last_attempt);
        if !has_other_attempt_succeeded {
            availability.unavailable_since.get_or_insert(self.started_at);
        }
    }

    /// Backs off after an attempt that found the database unavailable. Returns `false` if the operation must not be
    /// retried.
    pub(crate) async fn wait_before_retry(&mut self) -> bool {
        let outage_start = self.policy.availability.lock().unavailable_since;
        // The timeout counts from the start of the outage or of this operation, whichever is earlier.
        let unavailable_since = outage_start.unwrap_or(self.started_at).min(self.started_at);
        if unavailable_since.elapsed() >= self.policy.timeout {
            return false;
        }
        let backoff = self.backoff.next_delay();
        let should_retry = self.policy.stop.run_until_cancelled(sleep(backoff)).await.is_some();
        self.last_attempt = Instant::now();
        should_retry
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(30);

    fn retry_policy() -> RetryPolicy {
        RetryPolicy::new(TIMEOUT, CancellationToken::new())
    }

    fn unavailable_result() -> Result<(), DatabaseFault> {
        Err(DatabaseFault::Unavailable("restarting".into()))
    }

    /// Retries an operation against a simulated database that recovers at `recovers_at`.
    async fn retry_until_recovery(retry: &RetryPolicy, recovers_at: Instant) -> Result<(), DatabaseFault> {
        let mut retry_state = retry.begin_operation();
        loop {
            let outcome = if Instant::now() < recovers_at { unavailable_result() } else { Ok(()) };
            retry_state.record_attempt(outcome.as_ref().err());
            if outcome.is_ok() || !retry_state.wait_before_retry().await {
                return outcome;
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn retries_hide_an_outage_shorter_than_the_timeout() {
        let started = Instant::now();
        assert_eq!(retry_until_recovery(&retry_policy(), started + Duration::from_secs(29)).await, Ok(()));
        assert!(started.elapsed() <= Duration::from_secs(29) + MAX_BACKOFF);
    }

    #[tokio::test(start_paused = true)]
    async fn outage_longer_than_the_timeout_fails_requests_fast_until_recovery() {
        let retry = retry_policy();
        let started = Instant::now();
        let recovers_at = started + Duration::from_secs(60);
        assert_eq!(retry_until_recovery(&retry, recovers_at).await, unavailable_result());
        assert!(started.elapsed() <= TIMEOUT + MAX_BACKOFF);
        let failed = Instant::now();
        assert_eq!(retry_until_recovery(&retry, recovers_at).await, unavailable_result());
        assert_eq!(failed.elapsed(), Duration::ZERO, "the operation fails immediately");
        assert!(retry.is_unavailable());

        tokio::time::sleep_until(recovers_at).await;
        assert_eq!(retry_until_recovery(&retry, recovers_at).await, Ok(()));
        assert!(!retry.is_unavailable());
        // The next outage gets a fresh timeout.
        assert_eq!(retry_until_recovery(&retry, Instant::now() + Duration::from_secs(20)).await, Ok(()));
    }

    /// A false outage could reorder messages, because offline messages are not looked up while the database is
    /// considered unavailable (P3).
    #[tokio::test(start_paused = true)]
    async fn timeout_while_other_requests_succeed_does_not_mark_the_database_unavailable() {
        let retry = retry_policy();
        let timed_out = retry.begin_operation();
        tokio::time::advance(Duration::from_secs(3)).await;
        retry.begin_operation().record_attempt(None);
        timed_out.record_attempt(unavailable_result().as_ref().err());
        assert!(!retry.is_unavailable());
        retry.begin_operation().record_attempt(unavailable_result().as_ref().err());
        assert!(retry.is_unavailable());
    }

    #[tokio::test(start_paused = true)]
    async fn closed_store_stops_retrying_immediately() {
        let retry = retry_policy();
        retry.stop.cancel();
        let started = Instant::now();
        assert_eq!(retry_until_recovery(&retry, started + TIMEOUT).await, unavailable_result());
        assert_eq!(started.elapsed(), Duration::ZERO);
    }
}
