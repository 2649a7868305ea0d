//! Retries operations during a database outage, long enough for a restart or failover (F11) but with a timeout.
//!
//! Operations are retried until the outage has lasted for the timeout. After that every operation fails immediately, until one succeeds
//! again. So no operation waits longer than the timeout, and one that starts during a long outage fails fast.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::fault::Fault;

/// The backoff after the first attempt. It doubles each time, up to [`MAX_BACKOFF`].
const FIRST_PAUSE: Duration = Duration::from_millis(50);
/// The maximum backoff. It bounds the delay between the database's recovery and the server's.
const LONGEST_PAUSE: Duration = Duration::from_secs(1);

/// Tracks database outages and their timeout. Clones share the state.
#[derive(Clone, Debug)]
pub(crate) struct RetryPolicy {
    limit: Duration,
    known: Arc<Mutex<Known>>,
    /// Cancelled when the store closes, which ends all retries.
    stop: CancellationToken,
}

/// The database's observed availability.
#[derive(Debug, Default)]
struct Known {
    /// The start of the current outage, or `None` if the database is available.
    away_since: Option<Instant>,
    /// The time of the last successful attempt.
    well_at: Option<Instant>,
}

impl RetryPolicy {
    pub(crate) fn new(limit: Duration, stop: CancellationToken) -> Self {
        Self { limit, known: Arc::default(), stop }
    }

    /// Whether an attempt has found the database unavailable, and none has succeeded since that attempt began.
    pub(crate) fn is_away(&self) -> bool {
        self.known.lock().away_since.is_some()
    }

    /// Creates the retry state for a new operation.
    pub(crate) fn waiting(&self) -> Waiting<'_> {
        let now = Instant::now();
        Waiting { retry: self, begun: now, tried: now, pause: FIRST_PAUSE }
    }
}

/// The retry state of one operation.
pub(crate) struct Waiting<'a> {
    retry: &'a RetryPolicy,
    /// When the first attempt began. An outage counts from here, although it is noticed only when an attempt fails.
    begun: Instant,
    /// When the last attempt began.
    tried: Instant,
    pause: Duration,
}

impl Waiting<'_> {
    /// Updates the database's availability from an attempt's result. A failure while other attempts succeed is ignored, because the pool
    /// may just have been exhausted.
    pub(crate) fn note(&self, fault: Option<&Fault>) {
        let mut known = self.retry.known.lock();
        match fault {
            Some(Fault::Away(_)) if known.well_at.is_some_and(|well_at| well_at > self.tried) => {}
            Some(Fault::Away(_)) => {
                known.away_since.get_or_insert(self.begun);
            }
            _ => *known = Known { away_since: None, well_at: Some(Instant::now()) },
        }
    }

    /// Backs off after an attempt that found the database unavailable. Returns `false` if the operation must not be retried.
    pub(crate) async fn goes_on(&mut self) -> bool {
        let away_since = self.retry.known.lock().away_since.unwrap_or(self.begun).min(self.begun);
        if away_since.elapsed() >= self.retry.limit {
            return false;
        }
        let pause = self.pause;
        self.pause = (pause * 2).min(LONGEST_PAUSE);
        let goes_on = self.retry.stop.run_until_cancelled(sleep(pause)).await.is_some();
        self.tried = Instant::now();
        goes_on
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: Duration = Duration::from_secs(30);

    fn retry() -> RetryPolicy {
        RetryPolicy::new(LIMIT, CancellationToken::new())
    }

    fn away() -> Result<(), Fault> {
        Err(Fault::Away("restarting".into()))
    }

    /// Retries an operation against a simulated database that recovers at `moment`.
    async fn back_at(retry: &RetryPolicy, moment: Instant) -> Result<(), Fault> {
        let mut waiting = retry.waiting();
        loop {
            let outcome = if Instant::now() < moment { away() } else { Ok(()) };
            waiting.note(outcome.as_ref().err());
            if outcome.is_ok() || !waiting.goes_on().await {
                return outcome;
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn retries_hide_an_outage_shorter_than_the_timeout() {
        let begun = Instant::now();
        assert_eq!(back_at(&retry(), begun + Duration::from_secs(29)).await, Ok(()));
        assert!(begun.elapsed() <= Duration::from_secs(29) + LONGEST_PAUSE);
    }

    #[tokio::test(start_paused = true)]
    async fn outage_longer_than_the_timeout_fails_requests_fast_until_recovery() {
        let (retry, begun) = (retry(), Instant::now());
        let back = begun + Duration::from_secs(60);
        assert_eq!(back_at(&retry, back).await, away());
        assert!(begun.elapsed() <= LIMIT + LONGEST_PAUSE);
        let failed = Instant::now();
        assert_eq!(back_at(&retry, back).await, away());
        assert_eq!(failed.elapsed(), Duration::ZERO, "at once");
        assert!(retry.is_away());

        tokio::time::sleep_until(back).await;
        assert_eq!(back_at(&retry, back).await, Ok(()));
        assert!(!retry.is_away());
        // The next outage gets a fresh timeout.
        assert_eq!(back_at(&retry, Instant::now() + Duration::from_secs(20)).await, Ok(()));
    }

    /// P3: offline messages are not looked up while the database is considered unavailable.
    #[tokio::test(start_paused = true)]
    async fn timeout_while_other_requests_succeed_does_not_mark_the_database_unavailable() {
        let retry = retry();
        let in_vain = retry.waiting();
        tokio::time::advance(Duration::from_secs(3)).await;
        retry.waiting().note(None);
        in_vain.note(away().as_ref().err());
        assert!(!retry.is_away());
        retry.waiting().note(away().as_ref().err());
        assert!(retry.is_away());
    }

    #[tokio::test(start_paused = true)]
    async fn closed_store_stops_retrying_immediately() {
        let retry = retry();
        retry.stop.cancel();
        let begun = Instant::now();
        assert_eq!(back_at(&retry, begun + LIMIT).await, away());
        assert_eq!(begun.elapsed(), Duration::ZERO);
    }
}
