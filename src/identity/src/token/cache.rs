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

#[derive(Debug)]
pub(crate) struct Cache<T> {
    ttl: Duration,
    /// Logged when loads begin to fail.
    warning: &'static str,
    /// The value, and when it was loaded.
    current: Mutex<Option<(Arc<T>, Instant)>>,
    /// When the last load finished, and its error if it failed.
    last_attempt: Mutex<Option<(Instant, Option<String>)>>,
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
        let (attempted_at, error) = self.last_attempt.lock().clone().unzip();
        let mut error = error.flatten();
        // If another task finished a load while this one waited for the permit, reuse its result.
        if attempted_at.is_none_or(|at| at < requested_at) {
            tokio::time::sleep_until(attempted_at.map_or(requested_at, |at| at + RELOAD_INTERVAL_MIN)).await;
            let new_error = match load.await {
                Ok(value) => {
                    self.set(value);
                    None
                }
                Err(cause) => Some(cause),
            };
            if let Some(cause) = new_error.as_ref()
                && new_error != error
            {
                tracing::warn!(cause, "{}", self.warning);
            }
            error = new_error;
            *self.last_attempt.lock() = Some((Instant::now(), error.clone()));
        }
        // A load that has succeeded is recent enough. After a failure, an older value serves only a caller who did not
        // ask for a newer one.
        let loaded_since = if error.is_some() { loaded_since } else { None };
        self.cached(STALE_AGE_MAX, loaded_since).ok_or_else(|| error.unwrap_or_default())
    }

    fn cached(&self, age_max: Duration, loaded_since: Option<Instant>) -> Option<Arc<T>> {
        let (value, loaded_at) = self.current.lock().clone()?;
        (loaded_at.elapsed() < age_max && loaded_since.is_none_or(|since| loaded_at >= since)).then_some(value)
    }

    /// Whether the last load has failed, and another one is either in progress or not due yet.
    fn is_failing(&self) -> bool {
        let is_loading = self.load_permit.available_permits() == 0;
        self.last_attempt
            .lock()
            .as_ref()
            .is_some_and(|(at, error)| error.is_some() && (is_loading || at.elapsed() < RETRY_INTERVAL.min(self.ttl)))
    }
}
