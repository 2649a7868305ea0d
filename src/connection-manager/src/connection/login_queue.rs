//! Login admission: queues logins when more arrive than can be served at once, as after the loss of a connection manager (F21).
//!
//! Each login step needs a slot: a TLS handshake, a router request or a session start. If no slot is free, the step is queued. Later steps
//! have priority, so started logins finish first. Resumptions go before new sessions, which cost the routers more. Clients are therefore
//! served in sequence and in time, instead of all timing out together, and they wait before their first step, where they cost almost
//! nothing. A client that would wait longer than [`LimitsConfig::login_wait`] is refused on arrival ([`LoginQueue::admit`]).
//!
//! A step that stalls on its client or on an unresponsive router loses its slot (T8). That happens once it has held the slot for
//! [`SLOT_TIME_FACTOR`] times the recent average for such a step, and for at least [`SLOT_TIME_MIN`].

use std::collections::VecDeque;
use std::future::Future;
use std::pin::pin;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};
use vesta_common::rate::Bucket;

use super::memory::Memory;
use crate::config::LimitsConfig;
use crate::metrics::{LimitLabel, Metrics};

/// The minimum time for which a step may hold its slot.
const HELD_MIN: Duration = Duration::from_secs(1);
const HELD_OVER_SHARE: Duration = Duration::from_millis(50);
/// How long a step may hold its slot, as a multiple of the recent average. Under load all steps take longer and must keep their slots, or
/// concurrency would be unbounded again.
const USUAL_TIMES: f64 = 4.0;
/// The weight of the newest sample in a moving average.
const NEWEST: f64 = 0.1;

/// The steps of a login, highest priority first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Resuming a session.
    Resume,
    /// Binding a new session.
    Bind,
    /// A step of SASL, or a registration.
    Authenticate,
    /// A TLS handshake.
    Handshake,
}

const STEPS: usize = 4;

/// The login was refused because memory is short or the queue is too slow. The client should retry later.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Overloaded;

/// The login slots and the queues for them.
#[derive(Debug)]
pub(crate) struct LoginQueue {
    limits: LimitsConfig,
    metrics: Metrics,
    memory: Memory,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    free: usize,
    /// One queue per [`Step`], in the same order. All are empty while a slot is free.
    waiting: [Line; STEPS],
    /// The rate limit on new logins.
    logins: Bucket,
    /// The peak number of queued steps since the last report.
    peak: usize,
}

/// The queue for one kind of step.
#[derive(Debug, Default)]
struct Line {
    waiting: VecDeque<Waiting>,
    /// Moving average of the wait per queue position, in seconds.
    per_place: f64,
    /// Moving average of the duration of this step, in seconds.
    usual: f64,
}

#[derive(Debug)]
struct Waiting {
    called: oneshot::Sender<()>,
    since: Instant,
    /// The queue position on arrival, starting at 1.
    place: usize,
}

impl Line {
    /// The expected wait for a new arrival.
    fn expected(&self) -> Duration {
        Duration::from_secs_f64(self.per_place * (self.waiting.len() + 1) as f64)
    }

    fn next(&mut self, now: Instant) -> Option<Waiting> {
        let next = self.waiting.pop_front()?;
        let per_place = now.saturating_duration_since(next.since).as_secs_f64() / next.place as f64;
        self.per_place += NEWEST * (per_place - self.per_place);
        Some(next)
    }
}

impl LoginQueue {
    pub(super) fn new(limits: LimitsConfig, metrics: Metrics) -> Self {
        let state = State {
            free: limits.logins_at_once.max(1),
            waiting: Default::default(),
            logins: Bucket::new(limits.login_rate, Instant::now()),
            peak: 0,
        };
        let memory = Memory::new(limits.memory);
        Self { limits, metrics, memory, state: Mutex::new(state) }
    }

    /// Admits a login, subject to the login rate limit. Refuses it if memory is short or it would time out in the queue for its first
    /// `step`.
    pub(super) async fn enter(&self, step: Step) -> Result<(), Overloaded> {
        if self.memory.is_short(Instant::now()) {
            self.metrics.limit(LimitLabel::Memory);
            return Err(Overloaded);
        }
        let wait = {
            let mut state = self.state.lock();
            let (rate, now) = (self.limits.login_rate, Instant::now());
            let wait = state.logins.wait_for(rate, 1.0, now);
            if wait + self.expected(&state, step) > self.limits.login_wait {
                return Err(self.refuse());
            }
            state.logins.take(rate, 1.0, now)
        };
        // Timers have millisecond resolution, so a zero sleep would last until the next tick.
        if !wait.is_zero() {
            tokio::time::sleep(wait).await;
        }
        Ok(())
    }

    /// Runs `work` once a slot is free.
    pub(crate) async fn work<T>(&self, step: Step, work: impl Future<Output = T>) -> Result<T, Overloaded> {
        self.work_if(step, || Some(()), work).await
    }

    /// Like [`LoginQueue::run`], for work that a client can stall. If `permit` returns `None`, the client's address has exceeded its share
    /// of the slots, and the work keeps its slot only for [`SLOT_TIME_OVER_SHARE`].
    pub(crate) async fn work_if<T, P>(
        &self,
        step: Step,
        permit: impl FnOnce() -> Option<P>,
        work: impl Future<Output = T>,
    ) -> Result<T, Overloaded> {
        let place = self.place(step).await?;
        let (mut work, begun, permit) = (pin!(work), Instant::now(), permit());
        let is_over_share = permit.is_none();
        let usual = self.state.lock().waiting[step as usize].usual;
        let most = Duration::from_secs_f64(usual * USUAL_TIMES).min(self.limits.login_wait).max(HELD_MIN);
        let done = match timeout(if is_over_share { HELD_OVER_SHARE } else { most }, &mut work).await {
            Ok(done) => done,
            Err(_) => {
                drop((place, permit));
                work.await
            }
        };
        if !is_over_share {
            let usual = &mut self.state.lock().waiting[step as usize].usual;
            *usual += NEWEST * (begun.elapsed().as_secs_f64() - *usual);
        }
        Ok(done)
    }

    async fn place(&self, step: Step) -> Result<Place<'_>, Overloaded> {
        let called = {
            let mut state = self.state.lock();
            if state.free > 0 {
                state.free -= 1;
                return Ok(Place(self));
            }
            if self.expected(&state, step) > self.limits.login_wait {
                return Err(self.refuse());
            }
            state.join(step)
        };
        let mut call = Call { login_queue: self, called };
        match timeout(self.limits.login_wait, &mut call.called).await {
            Ok(Ok(())) => Ok(Place(self)),
            _ => Err(self.refuse()),
        }
    }

    /// The expected wait for a new arrival. A queue shorter than the number of slots counts as no wait, so that its speed keeps being
    /// measured.
    fn expected(&self, state: &State, step: Step) -> Duration {
        let line = &state.waiting[step as usize];
        if line.waiting.len() < self.limits.logins_at_once { Duration::ZERO } else { line.expected() }
    }

    fn refuse(&self) -> Overloaded {
        self.metrics.limit(LimitLabel::Logins);
        Overloaded
    }

    /// Passes a released slot to the next waiter, or marks it free.
    fn release(&self) {
        let mut state = self.state.lock();
        let now = Instant::now();
        while let Some(next) = state.waiting.iter_mut().find_map(|line| line.next(now)) {
            // Skip waiters that were cancelled.
            if next.called.send(()).is_ok() {
                return;
            }
        }
        state.free += 1;
    }

    /// Reports the current queue length, and its peak since the last report.
    pub(crate) fn report(&self) {
        let mut state = self.state.lock();
        let waiting = state.waiting();
        let peak = std::mem::replace(&mut state.peak, waiting);
        let longest = state
            .waiting
            .iter()
            .filter(|line| line.waiting.len() >= self.limits.logins_at_once)
            .map(Line::expected)
            .max();
        drop(state);
        let utilization = longest.unwrap_or_default().as_secs_f64() / self.limits.login_wait.as_secs_f64().max(0.001);
        crate::metrics::LOGIN.report(vesta_telemetry::QueueLevel { items: waiting, utilization });
        self.metrics.logins_waiting.set(waiting as i64);
        self.metrics.logins_waiting_peak.set(peak as i64);
    }
}

impl State {
    fn waiting(&self) -> usize {
        self.waiting.iter().map(|line| line.waiting.len()).sum()
    }

    fn join(&mut self, step: Step) -> oneshot::Receiver<()> {
        let (called, call) = oneshot::channel();
        let line = &mut self.waiting[step as usize].waiting;
        line.push_back(Waiting { called, since: Instant::now(), place: line.len() + 1 });
        self.peak = self.peak.max(self.waiting());
        call
    }
}

/// A login slot. Dropping it wakes the next waiter.
#[derive(Debug)]
struct Place<'a>(&'a LoginQueue);

impl Drop for Place<'_> {
    fn drop(&mut self) {
        self.0.release();
    }
}

/// Waits for a slot. If dropped just after a slot was granted, it passes the slot to the next waiter.
struct Call<'a> {
    login_queue: &'a LoginQueue,
    called: oneshot::Receiver<()>,
}

impl Drop for Call<'_> {
    fn drop(&mut self) {
        self.called.close();
        if self.called.try_recv().is_ok() {
            self.login_queue.release();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use tokio::task::{JoinSet, yield_now};

    use super::*;
    use crate::config::Rate;

    fn login_queue(change: impl FnOnce(&mut LimitsConfig)) -> Arc<LoginQueue> {
        let mut limits = LimitsConfig { logins_at_once: 1, ..LimitsConfig::default() };
        change(&mut limits);
        Arc::new(LoginQueue::new(limits, Metrics::default()))
    }

    /// Holds the only slot until the result is dropped.
    async fn occupied(login_queue: &LoginQueue) -> Place<'_> {
        login_queue.place(Step::Handshake).await.expect("a slot is free")
    }

    #[tokio::test]
    async fn later_login_steps_have_priority_and_resume_precedes_bind() {
        let login_queue = login_queue(|_| ());
        let place = occupied(&login_queue).await;
        let done = Arc::new(Mutex::new(Vec::new()));
        let mut tasks = JoinSet::new();
        for step in [Step::Handshake, Step::Bind, Step::Authenticate, Step::Resume] {
            let (login_queue, done) = (login_queue.clone(), done.clone());
            tasks.spawn(async move { login_queue.work(step, async { done.lock().push(step) }).await });
            yield_now().await;
        }
        login_queue.report();
        assert_eq!(login_queue.metrics.logins_waiting.get(), 4);
        drop(place);
        while let Some(outcome) = tasks.join_next().await {
            assert_eq!(outcome.expect("it does not panic"), Ok(()));
        }
        assert_eq!(*done.lock(), [Step::Resume, Step::Bind, Step::Authenticate, Step::Handshake]);
        login_queue.report();
        assert_eq!((login_queue.metrics.logins_waiting.get(), login_queue.metrics.logins_waiting_peak.get()), (0, 4));
    }

    #[tokio::test(start_paused = true)]
    async fn queued_login_fails_as_overloaded_after_the_wait_limit() {
        let login_queue = login_queue(|limits| limits.login_wait = Duration::from_secs(3));
        let _place = occupied(&login_queue).await;
        let begun = Instant::now();
        assert_eq!(login_queue.work(Step::Bind, async {}).await, Err(Overloaded));
        assert_eq!(begun.elapsed(), Duration::from_secs(3), "by a paused clock");
    }

    /// Each step takes half a second, so twenty fit into ten seconds.
    #[tokio::test(start_paused = true)]
    async fn login_that_would_time_out_in_the_queue_is_rejected_immediately() {
        let login_queue = login_queue(|limits| limits.login_wait = Duration::from_secs(10));
        let mut tasks = JoinSet::new();
        for _ in 0..200 {
            let login_queue = login_queue.clone();
            tasks.spawn(async move {
                login_queue.work(Step::Handshake, async { tokio::time::sleep(HELD_MIN / 2).await }).await.is_ok()
            });
        }
        // Wait until the queue's speed has been measured.
        tokio::time::sleep(5 * HELD_MIN).await;
        let now = Instant::now();
        assert_eq!(login_queue.enter(Step::Handshake).await, Err(Overloaded));
        assert_eq!(now.elapsed(), Duration::ZERO, "by a paused clock");
        let served = tasks.join_all().await.into_iter().filter(|is_served| *is_served).count();
        assert!((20..=21).contains(&served), "{served} of 200 were served");
        assert_eq!(login_queue.enter(Step::Handshake).await, Ok(()), "the queue is empty");
    }

    #[tokio::test(start_paused = true)]
    async fn login_step_blocked_on_io_releases_its_slot() {
        let login_queue = login_queue(|_| ());
        let (one, two) = (login_queue.clone(), login_queue.clone());
        let mut tasks = JoinSet::new();
        tasks.spawn(async move { one.work(Step::Handshake, std::future::pending::<()>()).await });
        yield_now().await;
        assert_eq!(two.work(Step::Handshake, async {}).await, Ok(()));
    }

    #[tokio::test]
    async fn slot_granted_to_a_cancelled_waiter_is_not_leaked() {
        let login_queue = login_queue(|_| ());
        let place = occupied(&login_queue).await;
        let other = login_queue.clone();
        let mut tasks = JoinSet::new();
        tasks.spawn(async move { other.work(Step::Bind, std::future::pending::<()>()).await });
        yield_now().await;
        drop(place);
        // The waiter is cancelled after it was granted the slot, but before it was polled.
        tasks.shutdown().await;
        assert_eq!(login_queue.work(Step::Bind, async {}).await, Ok(()));
    }

    #[tokio::test]
    async fn low_memory_rejects_new_logins_but_not_those_in_progress() {
        let login_queue = login_queue(|limits| limits.memory = Some(1));
        assert_eq!(login_queue.enter(Step::Handshake).await, Err(Overloaded));
        assert_eq!(login_queue.work(Step::Resume, async {}).await, Ok(()));
    }

    #[tokio::test(start_paused = true)]
    async fn login_within_the_rate_limit_starts_without_delay() {
        let login_queue = login_queue(|_| ());
        tokio::time::advance(Duration::from_micros(100)).await;
        let begun = Instant::now();
        assert_eq!(login_queue.enter(Step::Handshake).await, Ok(()));
        assert_eq!(begun.elapsed(), Duration::ZERO, "by a paused clock");
    }

    #[tokio::test(start_paused = true)]
    async fn new_logins_are_rate_limited() {
        let rate = Rate { per_second: 1.0, burst: 2.0 };
        let login_queue = login_queue(|limits| (limits.login_rate, limits.login_wait) = (rate, Duration::from_secs(2)));
        let begun = Instant::now();
        for _ in 0..3 {
            assert_eq!(login_queue.enter(Step::Handshake).await, Ok(()));
        }
        assert_eq!(begun.elapsed(), Duration::from_secs(1), "by a paused clock");
    }

    #[tokio::test(start_paused = true)]
    async fn stalled_handshakes_over_their_share_give_their_places_back_early() {
        let (login_queue, mut tasks, start) = (login_queue(|_| ()), JoinSet::new(), Instant::now());
        let staller = login_queue.clone();
        tasks.spawn(async move { staller.work_if(Step::Handshake, || None::<()>, std::future::pending::<()>()).await });
        yield_now().await;
        assert_eq!(login_queue.work(Step::Handshake, async {}).await, Ok(()));
        assert_eq!(start.elapsed(), HELD_OVER_SHARE);
    }
}
