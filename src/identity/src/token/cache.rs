//! Caches a provider's keys. Concurrent logins share one load, and the last good value outlasts an outage.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::Instant;

/// After this time, a key that the provider has withdrawn is no longer accepted.
pub(crate) const REMOTE_TTL: Duration = Duration::from_secs(600);
/// How long the cache stays in use while the provider is unavailable.
const STALE_AGE_MAX: Duration = Duration::from_secs(24 * 3600);
/// The minimum time between two loads, however many tokens name unknown keys.
pub(crate) const RELOAD_INTERVAL_MIN: Duration = Duration::from_secs(1);
/// After a failed load, logins use the expired cache for this time, instead of waiting for another attempt.
const RETRY_INTERVAL: Duration = Duration::from_secs(30);

/// A finished load.
#[derive(Clone, Debug)]
struct Attempt {
    finished_at: Instant,
    /// `None` if the load succeeded.
    error: Option<String>,
}

/// A value that is loaded on demand, and loaded again once it is older than `ttl`.
#[derive(Debug)]
pub(crate) struct Cache<T> {
    ttl: Duration,
    /// Logged when loads begin to fail.
    warning: &'static str,
    /// The value, and when it was loaded.
    current: Mutex<Option<(Arc<T>, Instant)>>,
    last_attempt: Mutex<Option<Attempt>>,
    /// Allows only one load at a time.
    load_permit: Semaphore,
}

impl<T> Cache<T> {
    pub(crate) fn new(ttl: Duration, warning: &'static str) -> Self {
        Self { ttl, warning, current: Mutex::default(), last_attempt: Mutex::default(), load_permit: Semaphore::new(1) }
    }

    pub(crate) fn set(&self, value: T) {
        *self.current.lock() = Some((Arc::new(value), Instant::now()));
    }

    /// Returns the cached value. Awaits `load` first if the value has expired, or is older than `loaded_since`.
    pub(crate) async fn get(
        &self,
        loaded_since: Option<Instant>,
        load: impl Future<Output = Result<T, String>>,
    ) -> Result<Arc<T>, String> {
        let requested_at = Instant::now();
        let age_max = if self.is_failing() { STALE_AGE_MAX } else { self.ttl };
        if let Some(cached) = self.cached(age_max, loaded_since) {
            return Ok(cached);
        }
        let _loading = self.load_permit.acquire().await;
        let last_attempt = self.last_attempt.lock().clone();
        let error = match last_attempt {
            // Another task finished a load while this one waited for the permit, so its result is reused.
            Some(attempt) if attempt.finished_at >= requested_at => attempt.error,
            previous => {
                let due_at = previous.as_ref().map_or(requested_at, |it| it.finished_at + RELOAD_INTERVAL_MIN);
                tokio::time::sleep_until(due_at).await;
                let outcome = load.await;
                self.record_load(outcome, previous)
            }
        };
        // A load that has succeeded is recent enough. After a failure, an older value serves only a caller who did not
        // ask for a newer one.
        let loaded_since = if error.is_some() { loaded_since } else { None };
        self.cached(STALE_AGE_MAX, loaded_since).ok_or_else(|| error.unwrap_or_default())
    }

    /// Stores the outcome of a load, and returns its error. Logs the error unless the previous load had the same one.
    fn record_load(&self, outcome: Result<T, String>, previous: Option<Attempt>) -> Option<String> {
        let error = match outcome {
            Ok(value) => {
                self.set(value);
                None
            }
            Err(cause) => Some(cause),
        };
        let previous_error = previous.and_then(|attempt| attempt.error);
        if let Some(cause) = error.as_ref()
            && error != previous_error
        {
            tracing::warn!(cause, "{}", self.warning);
        }
        *self.last_attempt.lock() = Some(Attempt { finished_at: Instant::now(), error: error.clone() });
        error
    }

    /// The value, unless it has reached `age_max` or was loaded before `loaded_since`.
    fn cached(&self, age_max: Duration, loaded_since: Option<Instant>) -> Option<Arc<T>> {
        let (value, loaded_at) = self.current.lock().clone()?;
        (loaded_at.elapsed() < age_max && loaded_since.is_none_or(|since| loaded_at >= since)).then_some(value)
    }

    /// Whether the last load has failed, and another one is either in progress or not due yet.
    fn is_failing(&self) -> bool {
        let is_loading = self.load_permit.available_permits() == 0;
        self.last_attempt.lock().as_ref().is_some_and(|attempt| {
            let is_too_early_to_retry = attempt.finished_at.elapsed() < RETRY_INTERVAL.min(self.ttl);
            attempt.error.is_some() && (is_loading || is_too_early_to_retry)
        })
    }
}
