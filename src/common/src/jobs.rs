//! The periodic jobs of this process. A loop that reads stored data waits on a [`Schedule`], so that administrators can
//! list, start and postpone it, and the growth test finds it.

use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

/// The status of every registered job. An entry is dead once its `Schedule` is dropped.
static JOBS: Mutex<Vec<Weak<watch::Sender<Status>>>> = Mutex::new(Vec::new());

/// The state of one job.
#[derive(Clone, Debug, Default)]
pub struct Status {
    /// The job's name, in kebab case.
    pub name: String,
    /// The runs that have ended, with or without success.
    pub runs: u64,
    /// Until then the job runs only on request.
    pub postponed_until: Option<Instant>,
    is_running: bool,
    is_requested: bool,
}

impl Status {
    /// Whether the job runs, or is about to.
    pub fn is_busy(&self) -> bool {
        self.is_running || self.is_requested
    }
}

/// Why a job runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trigger {
    /// Its pause is over.
    Timer,
    /// An administrator has started it on all routers. One of them should do the work, however recent the last run was.
    Request,
}

/// Times one job. The job is listed while this exists.
#[derive(Debug)]
pub struct Schedule(Arc<watch::Sender<Status>>);

impl Schedule {
    /// Registers a job.
    pub fn new(name: &str) -> Self {
        let status = Arc::new(watch::Sender::new(Status { name: name.into(), ..Status::default() }));
        let mut jobs = JOBS.lock();
        jobs.retain(|job| job.strong_count() > 0);
        jobs.push(Arc::downgrade(&status));
        Self(status)
    }

    /// Ends the previous run, and waits for the next.
    pub async fn wait(&self, pause: Duration) -> Trigger {
        self.0.send_modify(|status| {
            if status.is_running {
                status.is_running = false;
                status.runs += 1;
            }
        });
        let due = Instant::now() + pause;
        let mut changes = self.0.subscribe();
        let trigger = loop {
            let Status { is_requested, postponed_until, .. } = *changes.borrow_and_update();
            if is_requested {
                break Trigger::Request;
            }
            let start_at = postponed_until.unwrap_or(due).max(due);
            let has_timer_expired = timeout_at(start_at, changes.changed()).await.is_err();
            if has_timer_expired {
                break Trigger::Timer;
            }
        };
        self.0.send_modify(|status| {
            status.is_running = true;
            // A request that has arrived just after the timer stays pending, and causes another run.
            if trigger == Trigger::Request {
                status.is_requested = false;
            }
        });
        trigger
    }
}

/// The status channels of the jobs of one name, or of all jobs.
fn find(name: Option<&str>) -> Vec<Arc<watch::Sender<Status>>> {
    JOBS.lock().iter().filter_map(Weak::upgrade).filter(|job| name.is_none_or(|it| it == job.borrow().name)).collect()
}

/// The jobs of one name, or all.
pub fn list(name: Option<&str>) -> Vec<Status> {
    find(name).iter().map(|job| job.borrow().clone()).collect()
}

/// Starts the jobs of this name, and returns whether they have ended within `timeout`.
pub async fn run(name: &str, timeout: Duration) -> bool {
    let deadline = Instant::now() + timeout;
    let mut have_ended = true;
    for job in find(Some(name)) {
        job.send_modify(|it| it.is_requested = true);
        let has_ended = timeout_at(deadline, job.subscribe().wait_for(|it| !it.is_busy())).await.is_ok();
        have_ended &= has_ended;
    }
    have_ended
}

/// Keeps the timers of this name's jobs from starting them for `duration`. This replaces an earlier postponement.
pub fn postpone(name: &str, duration: Duration) {
    for job in find(Some(name)) {
        job.send_modify(|it| it.postponed_until = Instant::now().checked_add(duration));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);

    #[tokio::test(start_paused = true)]
    async fn postponed_job_runs_only_on_request() {
        let schedule = Schedule::new("test");
        let start = Instant::now();
        postpone("test", 10 * MINUTE);
        let next = async || (schedule.wait(MINUTE).await, start.elapsed());
        let (runs, has_ended) = tokio::join!(async { [next().await, next().await, next().await] }, run("test", MINUTE));
        assert_eq!(
            runs,
            [(Trigger::Request, Duration::ZERO), (Trigger::Timer, 10 * MINUTE), (Trigger::Timer, 11 * MINUTE)]
        );
        assert!(has_ended);
        assert_eq!(list(Some("test"))[0].runs, 2);
        drop(schedule);
        assert!(list(Some("test")).is_empty());
    }
}
