//! Counts the progress of a run's tasks and shows it in a status line that is redrawn every second.

use std::convert::Infallible;
use std::io::{IsTerminal as _, Write as _};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use tokio::time::Instant;

/// The interval between progress updates.
pub const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// The terminal codes that move the cursor to the start of the line and erase the line.
const CLEAR_LINE: &str = "\r\x1b[K";

/// The progress of one process's tasks in the current stage.
#[derive(Debug, Default)]
pub struct Progress {
    stage: Mutex<String>,
    total_count: AtomicU64,
    completed_count: AtomicU64,
    finished: Notify,
}

/// [`Progress`] at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snapshot {
    /// The name of the current stage.
    pub stage: String,
    /// The number of completed items.
    pub done: u64,
    /// The total number of items; 0 if unknown.
    #[serde(rename = "of")]
    pub total: u64,
}

impl Progress {
    /// Starts a new stage with `total` items.
    pub fn begin_stage(&self, stage: &str, total: u64) {
        stage.clone_into(&mut self.stage.lock().unwrap_or_else(PoisonError::into_inner));
        self.completed_count.store(0, Ordering::Relaxed);
        self.total_count.store(total, Ordering::Relaxed);
    }

    /// Adds `count` completed items.
    pub fn add_completed(&self, count: u64) {
        let done = self.completed_count.fetch_add(count, Ordering::Relaxed) + count;
        let total = self.total_count.load(Ordering::Relaxed);
        let was_unfinished = done - count < total;
        if was_unfinished && done >= total {
            self.finished.notify_one();
        }
    }

    /// Waits until all items are complete. Supports only one waiter.
    pub async fn wait_until_finished(&self) {
        while self.completed_count.load(Ordering::Relaxed) < self.total_count.load(Ordering::Relaxed) {
            self.finished.notified().await;
        }
    }

    /// The current progress.
    pub fn snapshot(&self) -> Snapshot {
        Snapshot {
            stage: self.stage.lock().unwrap_or_else(PoisonError::into_inner).clone(),
            done: self.completed_count.load(Ordering::Relaxed),
            total: self.total_count.load(Ordering::Relaxed),
        }
    }

    /// Calls the callback with a snapshot every second, forever.
    pub async fn report_periodically(&self, mut report: impl FnMut(Snapshot)) -> Infallible {
        let mut interval = tokio::time::interval(REPORT_INTERVAL);
        loop {
            interval.tick().await;
            report(self.snapshot());
        }
    }
}

impl Snapshot {
    /// Combines the snapshots of several processes: the first one's stage, and the sums of the counts.
    pub fn sum(snapshots: &[Snapshot]) -> Self {
        Self {
            stage: snapshots.first().map(|first| first.stage.clone()).unwrap_or_default(),
            done: snapshots.iter().map(|it| it.done).sum(),
            total: snapshots.iter().map(|it| it.total).sum(),
        }
    }

    /// Formats the status line, such as `logging in: 1200 of 19500 (512/s), 7 s`.
    fn status_text(&self, per_second: f64, elapsed: Duration) -> String {
        let seconds = elapsed.as_secs();
        match self {
            Self { stage, done: 0, total: 0 } => format!("{stage}, {seconds} s"),
            Self { stage, done, total: 0 } => format!("{stage}: {done} ({per_second:.0}/s), {seconds} s"),
            Self { stage, done, total } => format!("{stage}: {done} of {total} ({per_second:.0}/s), {seconds} s"),
        }
    }
}

/// The status line on standard error. Nothing is written unless that is a terminal.
#[derive(Debug)]
pub struct StatusLine {
    is_shown: bool,
    started_at: Instant,
    last_update: (Instant, Snapshot),
}

impl Default for StatusLine {
    fn default() -> Self {
        let now = Instant::now();
        Self { is_shown: std::io::stderr().is_terminal(), started_at: now, last_update: (now, Snapshot::default()) }
    }
}

impl StatusLine {
    /// Redraws the line, unless it was just drawn. Updates from several processes arrive in quick succession.
    pub fn show(&mut self, snapshot: Snapshot) {
        let now = Instant::now();
        let (last_time, last) = &self.last_update;
        let since_last = now - *last_time;
        if since_last < REPORT_INTERVAL / 2 && last.stage == snapshot.stage {
            return;
        }
        // A stage that has just started has no rate yet.
        let is_same_stage = last.stage == snapshot.stage && snapshot.done >= last.done;
        let newly_done = if is_same_stage { snapshot.done - last.done } else { 0 };
        let per_second = newly_done as f64 / since_last.as_secs_f64().max(0.001);
        if self.is_shown && !snapshot.stage.is_empty() {
            let text = snapshot.status_text(per_second, now - self.started_at);
            // The line is only informational, so write errors are ignored.
            let _ = write!(std::io::stderr(), "{CLEAR_LINE}{text}");
        }
        self.last_update = (now, snapshot);
    }
}

impl Drop for StatusLine {
    fn drop(&mut self) {
        if self.is_shown {
            let _ = write!(std::io::stderr(), "{CLEAR_LINE}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn stage_finishes_when_all_items_are_complete() {
        let progress = Progress::default();
        progress.begin_stage("nothing", 0);
        progress.wait_until_finished().await;
        progress.begin_stage("logging in", 3);
        progress.add_completed(2);
        let mut finished = std::pin::pin!(progress.wait_until_finished());
        let one = async { progress.add_completed(1) };
        tokio::select! {
            biased;
            () = &mut finished => panic!("finished with one item left"),
            () = one => {}
        }
        finished.await;
        assert_eq!(progress.snapshot(), Snapshot { stage: "logging in".into(), done: 3, total: 3 });
    }

    #[test]
    fn progress_line_shows_stage_counts_rate_and_time() {
        let one = Snapshot { stage: "logging in".into(), done: 500, total: 1000 };
        let both = Snapshot::sum(&[one.clone(), Snapshot { done: 20, ..one }]);
        assert_eq!(both.status_text(51.4, Duration::from_millis(7900)), "logging in: 520 of 2000 (51/s), 7 s");
        let idle = Snapshot { stage: "holding".into(), ..Snapshot::default() };
        assert_eq!(idle.status_text(0.0, Duration::ZERO), "holding, 0 s");
        assert_eq!(Snapshot { done: 7, ..idle }.status_text(7.0, Duration::ZERO), "holding: 7 (7/s), 0 s");
    }
}
