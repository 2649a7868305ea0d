//! Limits logins by the work that they cause for the routers and the database (F21).
//!
//! Authentication is a small part of a phone's login. Its first queries read the database, and its initial presence and
//! room joins cause hundreds of stanzas. All steps of a login share a budget of stanzas in flight, and each holds its
//! part until the router has finished. An initial presence or a room join reserves as many stanzas as recent ones have
//! caused. So the work that is queued ahead of other users' stanzas is bounded, and slow routers or a slow database
//! admit fewer logins.
//!
//! Binds queue behind the requests of sessions that are already bound. They keep their
//! [login slots](super::login_queue) meanwhile, so further clients wait before their handshake.
//!
//! The budget's size is the [login window](super::login_window). A request takes its fraction of the window from a
//! fixed number of permits, so resizing revokes no permit, and a queued request always fits. Binds and new sessions'
//! requests can queue for seconds, so their fraction is computed only at the head of the queue. Otherwise a resize
//! would take effect late, and the window would oscillate. Authentications and resumptions skip that queue, so that a
//! storm does not keep users who were online from reconnecting.
//!
//! The budget is at the managers, because waiting in an account's queue at the router would block the presence probes
//! of the logins that hold the budget. A manager learns the routers' load from the duration of its binds and first
//! queries, so the protocol needs no load reports. Binds suit this because every kind of login has one, and no external
//! directory server, such as LDAP, takes part in it.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout};

use super::login_window::{LoginWindow, Probe};

/// The number of permits that stands for the whole window.
const PERMITS: u32 = 1 << 24;
/// The number of requests per thread that count as the head of the queue.
const QUEUE_HEAD_PER_THREAD: usize = 2;
/// How many stanzas an initial presence or a room join is expected to cause before any is measured: the average of a
/// phone with 50 contacts and three rooms.
const INITIAL_STANZAS_PER_REQUEST: f64 = 64.0;
/// The weight of the newest sample in the moving average of the cost.
const EWMA_WEIGHT: f64 = 0.1;
/// The budget still counts as exhausted for this long after the last wait, because its queue is often empty for a
/// moment.
const CONGESTION_COOLDOWN: Duration = Duration::from_secs(1);
/// The bounds of [`LoginBudget::stall_timeout`], and its multiple of the average duration of an authentication request.
const STALL_TIMEOUT_MIN: Duration = Duration::from_millis(100);
const STALL_TIMEOUT_MAX: Duration = Duration::from_secs(1);
const STALL_TIMEOUT_MULTIPLIER: f64 = 4.0;

/// The cost of one SASL step, in stanza equivalents.
const AUTHENTICATION_COST: f64 = 2.0;
/// The cost of a bind and of a resumption, which is mostly one Raft commit.
const BIND_COST: f64 = 8.0;
const RESUMPTION_COST: f64 = 4.0;
/// The cost of one of a session's first queries, such as for its roster, bookmarks or archive.
const QUERY_COST: f64 = 4.0;
/// How many queries a session is expected to pipeline before any is measured.
const INITIAL_QUERIES_PER_REQUEST: f64 = 8.0;

/// The step that gives a stream its session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SessionRequest {
    Bind,
    Resume,
}

/// A new session's stanza that needs a permit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StartRequest {
    /// IQ requests before the initial presence.
    Queries,
    /// An initial presence or a room join.
    Presence,
}

/// Limits the work that logins have in flight at the routers.
#[derive(Debug)]
pub(crate) struct LoginBudget {
    permits: Arc<Semaphore>,
    window: Arc<Mutex<LoginWindow>>,
    /// Lets only one bind at a time queue for permits, so that sessions which are bound already go first.
    bind_gate: Semaphore,
    /// Admits binds and new sessions' requests to the wait for `permits`, in order.
    queue_head: Semaphore,
    wait_max: Duration,
    waiter_count: AtomicUsize,
    /// Each authentication, bind or resumption holds a clone while it waits, so that the reference count gives their
    /// number.
    waiting_steps: Arc<()>,
    load_estimate: Mutex<LoadEstimate>,
}

#[derive(Debug)]
struct LoadEstimate {
    /// The moving average of the number of stanzas that an initial presence or a room join causes.
    stanzas_per_request: f64,
    /// The moving average of the number of pipelined queries that share a permit.
    queries_per_request: f64,
    /// The moving average of the duration of an authentication request, in seconds.
    authentication_s: f64,
    /// When a [`StartRequest`] last waited for permits.
    start_waited_at: Option<Instant>,
}

fn is_within(period: Duration, since: Option<Instant>) -> bool {
    since.is_some_and(|since| since.elapsed() < period)
}

/// A part of the budget, which is returned on drop.
#[derive(Debug)]
pub(crate) struct Permit {
    permits: OwnedSemaphorePermit,
    /// For queries: when they were admitted, and the window that learns their duration on drop.
    timing: Option<(Instant, Arc<Mutex<LoginWindow>>)>,
}

impl Permit {
    pub(crate) fn num_permits(&self) -> usize {
        self.permits.num_permits()
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        if let Some((admitted_at, window)) = &self.timing {
            window.lock().record(Probe::Queries, admitted_at.elapsed(), Instant::now());
        }
    }
}

impl LoginBudget {
    /// `ceiling_per_thread` is the largest window in stanzas per worker thread. `wait_max` limits each wait for a
    /// permit.
    pub(crate) fn new(ceiling_per_thread: u32, threads: usize, wait_max: Duration) -> Self {
        Self {
            permits: Arc::new(Semaphore::new(PERMITS as usize)),
            window: Arc::new(Mutex::new(LoginWindow::new(ceiling_per_thread, threads, Instant::now()))),
            bind_gate: Semaphore::new(1),
            queue_head: Semaphore::new(QUEUE_HEAD_PER_THREAD * threads.max(1)),
            wait_max,
            waiter_count: AtomicUsize::new(0),
            waiting_steps: Arc::default(),
            load_estimate: Mutex::new(LoadEstimate {
                stanzas_per_request: INITIAL_STANZAS_PER_REQUEST,
                queries_per_request: INITIAL_QUERIES_PER_REQUEST,
                authentication_s: 0.0,
                start_waited_at: None,
            }),
        }
    }

    /// Returns a permit for a new session's request, if one is available without waiting.
    pub(crate) fn try_admit_request(&self, request: StartRequest) -> Option<Permit> {
        let _head = self.queue_head.try_acquire().ok()?;
        let permits = self.permits.clone().try_acquire_many_owned(self.expected_cost(request)).ok()?;
        Some(self.time_queries(request, self.grant(permits)))
    }

    /// Waits for a permit for a new session's request. Returns `None` after `wait_max`. The stanza is then sent anyway,
    /// because its session is already bound.
    pub(crate) async fn admit_request(self: Arc<Self>, request: StartRequest) -> Option<Permit> {
        let _waiting = WaiterGuard::new(&self);
        let permit = async {
            let _head = self.queue_head.acquire().await;
            self.acquire(self.expected_cost(request)).await
        };
        let Ok(Some(permit)) = timeout(self.wait_max, permit).await else { return None };
        Some(self.time_queries(request, permit))
    }

    /// Makes a permit for queries report its lifetime to the login window when it is dropped.
    fn time_queries(&self, request: StartRequest, mut permit: Permit) -> Permit {
        if request == StartRequest::Queries {
            permit.timing = Some((Instant::now(), self.window.clone()));
        }
        permit
    }

    /// Runs one SASL step at a router once the budget allows it. Returns `None` if that takes longer than `wait_max`.
    pub(crate) async fn run_authentication<T>(&self, work: Pin<&mut impl Future<Output = T>>) -> Option<T> {
        let permit = self.wait_for_step(self.acquire(self.scaled_cost(AUTHENTICATION_COST))).await?;
        let started = Instant::now();
        // The permit is held only briefly, because waiting for a slow directory server causes no load.
        let verdict = hold_at_most(permit, STALL_TIMEOUT_MIN, work).await;
        let average_s = &mut self.load_estimate.lock().authentication_s;
        *average_s += EWMA_WEIGHT * (started.elapsed().as_secs_f64() - *average_s);
        Some(verdict)
    }

    /// Binds or resumes a session once the budget allows it. Returns `None` if that takes longer than `wait_max`.
    pub(crate) async fn run_session_request<T, E>(
        &self,
        request: SessionRequest,
        work: Pin<&mut impl Future<Output = Result<T, E>>>,
    ) -> Option<Result<T, E>> {
        let permit = self.wait_for_step(self.admit_session(request)).await?;
        let started = Instant::now();
        let outcome = hold_at_most(permit, self.stall_timeout(), work).await;
        let probe = if request == SessionRequest::Bind { Probe::Bind } else { Probe::Resume };
        if outcome.is_ok() {
            self.window.lock().record(probe, started.elapsed(), Instant::now());
        }
        Some(outcome)
    }

    /// Awaits `permit`, and counts as a waiting step meanwhile. Returns `None` after `wait_max`.
    async fn wait_for_step<T>(&self, permit: impl Future<Output = T>) -> Option<T> {
        let _waiting = self.waiting_steps.clone();
        timeout(self.wait_max, permit).await.ok()
    }

    /// The number of authentications, binds and resumptions that wait for a permit.
    pub(crate) fn waiting_step_count(&self) -> usize {
        Arc::strong_count(&self.waiting_steps) - 1
    }

    /// Waits for the permit of a bind or a resumption. A resumption skips the queue in which binds wait.
    async fn admit_session(&self, request: SessionRequest) -> Option<Permit> {
        if request == SessionRequest::Resume {
            return self.acquire(self.scaled_cost(RESUMPTION_COST)).await;
        }
        let _next = self.bind_gate.acquire().await;
        let _head = self.queue_head.acquire().await;
        // While bound sessions wait, a bind is charged like their requests, so that it does not lengthen their queue.
        let is_congested =
            self.waiter_count() > 0 || is_within(CONGESTION_COOLDOWN, self.load_estimate.lock().start_waited_at);
        let cost = if is_congested { self.expected_cost(StartRequest::Presence) } else { 0 };
        self.acquire(cost.max(self.scaled_cost(BIND_COST))).await
    }

    /// How long a request to a router may make no progress before it loses its permit, because waiting for a leaderless
    /// shard causes no load. It follows the duration of authentication, which grows with the load on the routers and
    /// the database.
    pub(crate) fn stall_timeout(&self) -> Duration {
        Duration::from_secs_f64(self.load_estimate.lock().authentication_s * STALL_TIMEOUT_MULTIPLIER)
            .clamp(STALL_TIMEOUT_MIN, STALL_TIMEOUT_MAX)
    }

    /// Records how many stanzas an initial presence or a room join has caused. Unless `is_complete`, the count is only
    /// a lower bound and must not lower the estimate. Otherwise an overload that stalls these requests would admit more
    /// of them.
    pub(crate) fn record_cost(&self, stanzas: u64, is_complete: bool) {
        // Capped, so that one huge roster does not slow many later logins down.
        let sample = (stanzas as f64).min(4.0 * self.window_size());
        let mut load = self.load_estimate.lock();
        if is_complete || sample > load.stanzas_per_request {
            load.stanzas_per_request += EWMA_WEIGHT * (sample - load.stanzas_per_request);
        }
    }

    /// Records how many pipelined queries have shared one permit.
    pub(crate) fn record_query_count(&self, count: u8) {
        let average = &mut self.load_estimate.lock().queries_per_request;
        *average += EWMA_WEIGHT * (f64::from(count) - *average);
    }

    /// How many stanzas logins may have in flight now.
    pub(crate) fn window_size(&self) -> f64 {
        self.window.lock().size(Instant::now())
    }

    /// Whether a session that holds `held_permits` may take the permits for one more request. Half of the budget stays
    /// for other sessions.
    pub(crate) fn is_within_session_share(&self, held_permits: usize, request: StartRequest) -> bool {
        held_permits == 0 || held_permits as u32 + self.expected_cost(request) <= PERMITS / 2
    }

    /// The number of bound sessions that wait for a permit.
    pub(crate) fn waiter_count(&self) -> usize {
        self.waiter_count.load(Ordering::Relaxed)
    }

    /// The number of permits for a request, estimated from recent requests of its kind.
    fn expected_cost(&self, request: StartRequest) -> u32 {
        let stanzas = match request {
            StartRequest::Queries => self.load_estimate.lock().queries_per_request * QUERY_COST,
            StartRequest::Presence => self.load_estimate.lock().stanzas_per_request,
        };
        self.scaled_cost(stanzas)
    }

    /// The number of permits for a request that causes `stanzas` stanzas. It is at most half of the budget, so that one
    /// stalled request never blocks all others.
    fn scaled_cost(&self, stanzas: f64) -> u32 {
        let window = self.window_size();
        let charged_stanzas = stanzas.min(window / 2.0).max(1.0);
        let fraction_of_window = charged_stanzas / window;
        (fraction_of_window * f64::from(PERMITS)) as u32
    }

    async fn acquire(&self, cost: u32) -> Option<Permit> {
        // The semaphore is never closed.
        let permits = self.permits.clone().acquire_many_owned(cost).await.ok()?;
        Some(self.grant(permits))
    }

    /// Wraps acquired permits, and tells the window if at least half of the budget is now in use.
    fn grant(&self, permits: OwnedSemaphorePermit) -> Permit {
        if self.permits.available_permits() <= PERMITS as usize / 2 {
            self.window.lock().mark_busy(Instant::now());
        }
        Permit { permits, timing: None }
    }
}

/// Runs `work` to its end, and releases `permit` after `limit` at the latest.
async fn hold_at_most<T>(permit: Option<Permit>, limit: Duration, mut work: Pin<&mut impl Future<Output = T>>) -> T {
    if let Ok(done) = timeout(limit, &mut work).await {
        return done;
    }
    drop(permit);
    work.await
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
        self.0.load_estimate.lock().start_waited_at = Some(Instant::now());
        self.0.waiter_count.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};
    use std::pin::pin;

    use futures_util::poll;
    use tokio::time::advance;

    use super::*;

    const WAIT_MAX: Duration = Duration::from_secs(10);

    fn exhaust(budget: &LoginBudget) -> Vec<Permit> {
        std::iter::from_fn(|| budget.try_admit_request(StartRequest::Presence)).collect()
    }

    #[tokio::test]
    async fn costlier_logins_get_less_concurrency() {
        let budget = LoginBudget::new(4_000, 1, WAIT_MAX);
        for (stanzas, concurrency) in [(12, 20), (45, 5), (1_000_000, 2)] {
            (0..100).for_each(|_| budget.record_cost(stanzas, true));
            assert_eq!(exhaust(&budget).len(), concurrency);
        }
    }

    #[tokio::test]
    async fn single_queries_cost_less_than_pipelined_ones() {
        let budget = LoginBudget::new(1_000, 1, WAIT_MAX);
        assert_eq!(PERMITS / budget.expected_cost(StartRequest::Queries), 7);
        (0..100).for_each(|_| budget.record_query_count(1));
        assert_eq!(PERMITS / budget.expected_cost(StartRequest::Queries), 62);
    }

    #[tokio::test]
    async fn stalled_requests_do_not_raise_concurrency() {
        let budget = LoginBudget::new(2_560, 1, WAIT_MAX);
        (0..100).for_each(|_| budget.record_cost(0, false));
        assert_eq!(exhaust(&budget).len(), 3);
    }

    #[tokio::test(start_paused = true)]
    async fn fast_binds_raise_concurrency_only_while_the_budget_is_in_use() {
        for (held_count, concurrency) in [(0, 3), (2, 20)] {
            let budget = LoginBudget::new(1_280, 1, WAIT_MAX);
            let held: Vec<_> = (0..held_count).map(|_| budget.try_admit_request(StartRequest::Presence)).collect();
            for _ in 0..10 {
                advance(Duration::from_millis(100)).await;
                let bind = pin!(ready(Ok::<(), ()>(())));
                assert_eq!(budget.run_session_request(SessionRequest::Bind, bind).await, Some(Ok(())));
            }
            drop(held);
            assert_eq!(exhaust(&budget).len(), concurrency);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn slow_queries_lower_concurrency() {
        let budget = LoginBudget::new(1_280, 1, WAIT_MAX);
        for (milliseconds, concurrency) in [(5, 3), (200, 2)] {
            for _ in 0..10 {
                let _permit = budget.try_admit_request(StartRequest::Queries);
                advance(Duration::from_millis(milliseconds)).await;
            }
            assert_eq!(exhaust(&budget).len(), concurrency);
        }
    }

    #[tokio::test]
    async fn session_gets_at_most_half_of_the_budget() {
        let budget = LoginBudget::new(1_024, 1, WAIT_MAX);
        let is_allowed = |held| budget.is_within_session_share(held, StartRequest::Presence);
        assert_eq!([0, PERMITS as usize / 8, PERMITS as usize / 2].map(is_allowed), [true, true, false]);
    }

    #[tokio::test(start_paused = true)]
    async fn every_login_step_is_refused_while_the_budget_stays_exhausted() {
        let budget = LoginBudget::new(128, 1, WAIT_MAX);
        let _permits = exhaust(&budget);
        let work = pin!(ready(()));
        let mut authentication = pin!(budget.run_authentication(work));
        assert!(poll!(&mut authentication).is_pending());
        assert_eq!(budget.waiting_step_count(), 1);
        assert_eq!((authentication.await, budget.waiting_step_count()), (None, 0));
        for request in [SessionRequest::Bind, SessionRequest::Resume] {
            assert_eq!(budget.run_session_request(request, pin!(ready(Ok::<(), ()>(())))).await, None);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn unanswered_authentication_does_not_block_others() {
        let budget = LoginBudget::new(0, 1, WAIT_MAX);
        let started = Instant::now();
        let unanswered = pin!(pending::<()>());
        let answered = pin!(ready(()));
        tokio::select! {
            biased;
            _ = budget.run_authentication(unanswered) => panic!("there is no answer"),
            verdict = budget.run_authentication(answered) => assert!(verdict.is_some()),
        }
        assert_eq!(started.elapsed(), STALL_TIMEOUT_MIN, "measured on the paused clock");
    }

    #[tokio::test(start_paused = true)]
    async fn resumption_and_resize_do_not_wait_for_queued_requests() {
        let budget = Arc::new(LoginBudget::new(1_280, 1, WAIT_MAX));
        let permits = exhaust(&budget);
        let old_cost = budget.expected_cost(StartRequest::Presence);
        let request =
            async |_| budget.clone().admit_request(StartRequest::Presence).await.map(|it| it.num_permits() as u32);
        let mut queue = pin!(futures_util::future::join_all((0..20).map(request)));
        let mut resumption = pin!(budget.admit_session(SessionRequest::Resume));
        assert!(poll!(&mut queue).is_pending() && poll!(&mut resumption).is_pending());
        *budget.window.lock() = LoginWindow::new(64, 1, Instant::now());
        drop(permits);
        assert!(poll!(&mut resumption).is_ready());
        assert_eq!(queue.await[1..3], [Some(old_cost), Some(PERMITS / 2)]);
    }

    #[tokio::test(start_paused = true)]
    async fn only_one_bind_queues_ahead_of_a_bound_session() {
        let budget = Arc::new(LoginBudget::new(64, 1, WAIT_MAX));
        let permits = exhaust(&budget);
        let mut first = pin!(budget.admit_session(SessionRequest::Bind));
        let mut second = pin!(budget.admit_session(SessionRequest::Bind));
        let mut start = pin!(budget.clone().admit_request(StartRequest::Queries));
        assert!(poll!(&mut first).is_pending() && poll!(&mut second).is_pending() && poll!(&mut start).is_pending());
        drop(permits);
        let admitted = [first.await, start.await];
        assert!(admitted.iter().all(Option::is_some) && poll!(&mut second).is_pending());
    }
}
