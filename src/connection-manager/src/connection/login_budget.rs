//! Limits logins by the work that they cause after binding (F21).
//!
//! Authentication is a small part of a phone's login. Its initial presence and its room joins cause hundreds of stanzas, and database reads
//! for every contact that is not cached. These *start requests* share a budget of stanzas in flight. Each takes as many as recent ones
//! have caused, until the router accepts it, which happens when all its work is done. So the work that is queued ahead of other users'
//! stanzas is bounded, and slow routers or a slow database admit fewer logins.
//!
//! Binds queue behind start requests. They keep their [login slots](super::login_queue) meanwhile, so further clients wait before their
//! handshake.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout};

/// The expected cost of a start request before any is measured: the average of a phone with 50 contacts and three rooms.
const INITIAL_STANZAS_PER_REQUEST: f64 = 64.0;
/// The weight of the newest sample in the moving average of the cost.
const EWMA_WEIGHT: f64 = 0.1;
/// For how long after a start request had to wait, binds take from the budget too. Otherwise they would all proceed at once whenever the
/// queue is empty for a moment.
const CONGESTION_COOLDOWN: Duration = Duration::from_secs(1);

/// The budget of stanzas that start requests may have in flight.
#[derive(Debug)]
pub(crate) struct LoginBudget {
    stanza_permits: Arc<Semaphore>,
    capacity: u32,
    /// Lets only one bind at a time queue for `stanzas`, so that sessions which are bound already go first.
    bind_gate: Semaphore,
    wait_max: Duration,
    waiter_count: AtomicUsize,
    load_estimate: Mutex<LoadEstimate>,
}

#[derive(Debug)]
struct LoadEstimate {
    /// The moving average of the stanzas that a start request causes.
    stanzas_per_request: f64,
    congested_until: Instant,
}

/// A part of the budget, which is returned on drop.
pub(super) type Permit = OwnedSemaphorePermit;

impl LoginBudget {
    pub(super) fn new(capacity: u32, wait_max: Duration) -> Self {
        let capacity = capacity.max(1);
        Self {
            stanza_permits: Arc::new(Semaphore::new(capacity as usize)),
            capacity,
            bind_gate: Semaphore::new(1),
            wait_max,
            waiter_count: AtomicUsize::new(0),
            load_estimate: Mutex::new(LoadEstimate {
                stanzas_per_request: INITIAL_STANZAS_PER_REQUEST,
                congested_until: Instant::now(),
            }),
        }
    }

    /// Admits a start request if it need not wait.
    pub(super) fn try_admit_request(&self) -> Option<Permit> {
        self.stanza_permits.clone().try_acquire_many_owned(self.expected_cost()).ok()
    }

    /// Waits until a start request may be sent. After the longest wait it is sent without a permit, because its session is bound already.
    pub(super) async fn admit_request(self: Arc<Self>) -> Option<Permit> {
        let _waiting = WaiterGuard::new(&self);
        timeout(self.wait_max, self.acquire()).await.ok().flatten()
    }

    /// Waits until a new session may be bound. Returns `None` after the longest wait, and `Some(None)` if the bind needs no permit.
    pub(super) async fn admit_bind(&self) -> Option<Option<Permit>> {
        if self.waiter_count() == 0 && Instant::now() >= self.load_estimate.lock().congested_until {
            return Some(None);
        }
        let queued = async {
            let _next = self.bind_gate.acquire().await;
            self.acquire().await
        };
        timeout(self.wait_max, queued).await.ok()
    }

    /// Records how many stanzas a start request has caused.
    pub(super) fn record_cost(&self, stanzas: u64) {
        // Capped, so that one huge roster does not slow many later logins down.
        let (sample, mut load) = (stanzas.min(4 * u64::from(self.capacity)) as f64, self.load_estimate.lock());
        load.stanzas_per_request += EWMA_WEIGHT * (sample - load.stanzas_per_request);
    }

    /// The number of start requests that wait.
    pub(crate) fn waiter_count(&self) -> usize {
        self.waiter_count.load(Ordering::Relaxed)
    }

    /// At most half of the budget, so that one stalled request never blocks all others.
    fn expected_cost(&self) -> u32 {
        (self.load_estimate.lock().stanzas_per_request as u32).min(self.capacity / 2).max(1)
    }

    async fn acquire(&self) -> Option<Permit> {
        // The semaphore is never closed.
        self.stanza_permits.clone().acquire_many_owned(self.expected_cost()).await.ok()
    }
}

/// Counts a waiting start request until it is dropped.
struct WaiterGuard<'a>(&'a LoginBudget);

impl<'a> WaiterGuard<'a> {
    fn new(budget: &'a LoginBudget) -> Self {
        budget.waiter_count.fetch_add(1, Ordering::Relaxed);
        Self(budget)
    }
}

impl Drop for WaiterGuard<'_> {
    fn drop(&mut self) {
        self.0.load_estimate.lock().congested_until = Instant::now() + CONGESTION_COOLDOWN;
        self.0.waiter_count.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::poll;

    use super::*;

    const WAIT_MAX: Duration = Duration::from_secs(10);

    fn exhaust(budget: &LoginBudget) -> Vec<Permit> {
        std::iter::from_fn(|| budget.try_admit_request()).collect()
    }

    #[tokio::test]
    async fn costlier_logins_get_less_concurrency() {
        let budget = LoginBudget::new(1_000, WAIT_MAX);
        for (stanzas, concurrency) in [(10, 100), (200, 5), (1_000_000, 2)] {
            (0..100).for_each(|_| budget.record_cost(stanzas));
            assert_eq!(exhaust(&budget).len(), concurrency);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn binds_wait_behind_requests_of_bound_sessions() {
        let budget = Arc::new(LoginBudget::new(128, WAIT_MAX));
        let mut permits = exhaust(&budget);
        assert!(matches!(budget.admit_bind().await, Some(None)), "nobody waits yet");
        let (mut start, mut bind) = (pin!(budget.clone().admit_request()), pin!(budget.admit_bind()));
        assert!(poll!(&mut start).is_pending() && poll!(&mut bind).is_pending());
        permits.pop();
        let started = start.await;
        assert!(started.is_some() && poll!(&mut bind).is_pending());
        assert!(bind.await.is_none(), "the bind is refused after the longest wait");
    }
}
