//! Limits logins by the work that they cause after binding (F21).
//!
//! Authentication is a small part of a phone's login. Its initial presence and its room joins cause hundreds of stanzas, and database reads
//! for every contact that is not cached. These *start requests* share a budget of stanzas in flight. Each request reserves as many stanzas
//! as recent requests have caused, until the router has finished all its work. So the work that is queued ahead of other users' stanzas is
//! bounded, and slow routers or a slow database admit fewer logins.
//!
//! Binds and resumptions queue behind the initial presence and room joins of sessions that are already bound. They keep their [login
//! slots](super::login_queue) meanwhile, so further clients wait before their handshake.
//!
//! A connection manager does not know how many other managers share the routers. So it also times its resource binds, which pass through
//! the same queues as a message. While binds are slower than on idle routers, each request takes more of the login budget.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout};

/// How many stanzas an initial presence or a room join is expected to cause before any is measured: the average of a phone with 50 contacts
/// and three rooms.
const INITIAL_STANZAS_PER_REQUEST: f64 = 64.0;
/// The weight of the newest sample in the moving average of the cost.
const EWMA_WEIGHT: f64 = 0.1;
/// After an initial presence or a room join had to wait for the login budget, resource binds also need permits for this long. Otherwise all
/// binds would proceed at once whenever the queue is empty for a moment.
const CONGESTION_COOLDOWN: Duration = Duration::from_secs(1);

/// The part of the login budget that a resumption takes, in stanza equivalents. Its work is mostly one Raft commit.
const RESUMPTION_COST: f64 = 16.0;
/// A resource bind counts as delayed by queues if it takes this much longer than the fastest recent bind. The value includes 20 ms for a
/// busy router's commit interval.
const QUEUEING_DELAY_MAX: Duration = Duration::from_millis(30);
/// The baseline (the duration of the fastest resource bind) grows by this much per second, so that it adapts to a slower network or disk.
const BASELINE_DRIFT_PER_SECOND: Duration = Duration::from_micros(100);
/// Each slow resource bind raises the estimated cost of logins by this factor, and each fast one lowers it. The estimate is stable when
/// about a quarter of the binds are slow.
const SLOW_BIND_MULTIPLIER: f64 = 1.06;
const FAST_BIND_MULTIPLIER: f64 = 0.98;
/// The largest factor by which slow binds raise the estimated cost of logins, so that routers which are slow for reasons other than load
/// still admit logins.
const COST_FACTOR_MAX: f64 = 4.0;

/// The step that gives a stream its session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SessionRequest {
    Bind,
    Resume,
}

/// Limits the in-flight stanzas caused by new sessions' initial presence and room joins.
#[derive(Debug)]
pub(crate) struct LoginBudget {
    stanza_permits: Arc<Semaphore>,
    capacity: u32,
    /// Lets only one bind at a time queue for permits, so that sessions which are bound already go first.
    bind_gate: Semaphore,
    wait_max: Duration,
    waiter_count: AtomicUsize,
    load_estimate: Mutex<LoadEstimate>,
}

#[derive(Debug)]
struct LoadEstimate {
    /// The moving average of the number of stanzas that an initial presence or a room join causes.
    stanzas_per_request: f64,
    /// Multiplies the number of permits that each request needs. It rises above 1 while the routers are slow.
    cost_factor: f64,
    /// The duration of the fastest recent bind, and when it ended.
    fastest_bind: Option<(Duration, Instant)>,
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
                cost_factor: 1.0,
                fastest_bind: None,
                congested_until: Instant::now(),
            }),
        }
    }

    /// Returns a permit for an initial presence or a room join, if one is available without waiting.
    pub(super) fn try_admit_request(&self) -> Option<Permit> {
        self.stanza_permits.clone().try_acquire_many_owned(self.expected_cost()).ok()
    }

    /// Waits for a permit to send an initial presence or a room join. Returns `None` after `wait_max`. The stanza is then sent anyway,
    /// because its session is already bound.
    pub(super) async fn admit_request(self: Arc<Self>) -> Option<Permit> {
        let _waiting = WaiterGuard::new(&self);
        timeout(self.wait_max, self.acquire(self.expected_cost())).await.ok().flatten()
    }

    /// Waits until a session may be bound or resumed. Returns `None` after `wait_max`, and `Some(None)` if no permit is needed.
    pub(super) async fn admit_session(&self, request: SessionRequest) -> Option<Option<Permit>> {
        if self.waiter_count() == 0 && Instant::now() >= self.load_estimate.lock().congested_until {
            return Some(None);
        }
        let queued = async {
            if request == SessionRequest::Resume {
                return self.acquire(self.scaled_cost(RESUMPTION_COST)).await;
            }
            let _next = self.bind_gate.acquire().await;
            self.acquire(self.expected_cost()).await
        };
        timeout(self.wait_max, queued).await.ok()
    }

    /// Records how many stanzas an initial presence or a room join has caused. Unless `is_complete`, the count is only a lower bound and
    /// must not lower the estimate. Otherwise an overload that stalls these requests would admit more of them.
    pub(super) fn record_cost(&self, stanzas: u64, is_complete: bool) {
        // Capped, so that one huge roster does not slow many later logins down.
        let (sample, mut load) = (stanzas.min(4 * u64::from(self.capacity)) as f64, self.load_estimate.lock());
        if is_complete || sample > load.stanzas_per_request {
            load.stanzas_per_request += EWMA_WEIGHT * (sample - load.stanzas_per_request);
        }
    }

    /// Records how long a router took for a successful bind.
    pub(super) fn record_bind_duration(&self, duration: Duration) {
        let mut load = self.load_estimate.lock();
        let baseline = load
            .fastest_bind
            .map_or(duration, |(fastest, at)| fastest + BASELINE_DRIFT_PER_SECOND.mul_f64(at.elapsed().as_secs_f64()));
        if duration <= baseline {
            load.fastest_bind = Some((duration, Instant::now()));
        }
        let multiplier =
            if duration > baseline + QUEUEING_DELAY_MAX { SLOW_BIND_MULTIPLIER } else { FAST_BIND_MULTIPLIER };
        load.cost_factor = (load.cost_factor * multiplier).clamp(1.0, COST_FACTOR_MAX);
    }

    /// Whether a session that holds `held_permits` may take the permits for one more request. Half of the budget stays for other sessions.
    pub(super) fn is_within_session_share(&self, held_permits: usize) -> bool {
        held_permits == 0 || held_permits as u32 + self.expected_cost() <= self.capacity / 2
    }

    /// The number of initial presences and room joins that wait for a permit.
    pub(crate) fn waiter_count(&self) -> usize {
        self.waiter_count.load(Ordering::Relaxed)
    }

    fn expected_cost(&self) -> u32 {
        let stanzas = self.load_estimate.lock().stanzas_per_request;
        self.scaled_cost(stanzas)
    }

    /// The number of permits for a request that causes `stanzas` stanzas. It is at most half of the budget, so that one stalled request
    /// never blocks all others.
    fn scaled_cost(&self, stanzas: f64) -> u32 {
        ((stanzas * self.load_estimate.lock().cost_factor) as u32).min(self.capacity / 2).max(1)
    }

    async fn acquire(&self, cost: u32) -> Option<Permit> {
        // The semaphore is never closed.
        self.stanza_permits.clone().acquire_many_owned(cost).await.ok()
    }
}

/// Counts one request in the budget's `waiter_count` until this guard is dropped.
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
            (0..100).for_each(|_| budget.record_cost(stanzas, true));
            assert_eq!(exhaust(&budget).len(), concurrency);
        }
    }

    #[tokio::test]
    async fn stalled_requests_do_not_raise_concurrency() {
        let budget = LoginBudget::new(640, WAIT_MAX);
        (0..100).for_each(|_| budget.record_cost(0, false));
        assert_eq!(exhaust(&budget).len(), 10);
    }

    #[tokio::test(start_paused = true)]
    async fn concurrency_falls_while_binds_are_slower_than_usual() {
        let budget = LoginBudget::new(1_280, WAIT_MAX);
        // The last case is a slowdown that has lasted long enough to be the new baseline.
        for (pause_s, bind_ms, concurrency) in [(0, 80, 20), (0, 200, 5), (0, 90, 20), (0, 200, 5), (3_600, 200, 20)] {
            tokio::time::advance(Duration::from_secs(pause_s)).await;
            (0..100).for_each(|_| budget.record_bind_duration(Duration::from_millis(bind_ms)));
            assert_eq!(exhaust(&budget).len(), concurrency, "binds of {bind_ms} ms");
        }
    }

    #[tokio::test]
    async fn session_gets_at_most_half_of_the_budget() {
        let budget = LoginBudget::new(256, WAIT_MAX);
        assert_eq!([0, 64, 128].map(|held| budget.is_within_session_share(held)), [true, true, false]);
    }

    #[tokio::test(start_paused = true)]
    async fn binds_wait_behind_requests_of_bound_sessions() {
        let budget = Arc::new(LoginBudget::new(128, WAIT_MAX));
        let mut permits = exhaust(&budget);
        assert!(matches!(budget.admit_session(SessionRequest::Bind).await, Some(None)), "nobody waits yet");
        let (mut start, mut bind) =
            (pin!(budget.clone().admit_request()), pin!(budget.admit_session(SessionRequest::Bind)));
        assert!(poll!(&mut start).is_pending() && poll!(&mut bind).is_pending());
        permits.pop();
        let started = start.await;
        assert!(started.is_some() && poll!(&mut bind).is_pending());
        assert!(bind.await.is_none(), "the bind is refused after the longest wait");
    }
}
