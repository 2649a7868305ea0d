//! Limits how often a lasting or recurring failure is logged.

use std::time::Duration;

use tokio::time::Instant;

const WARNING_INTERVAL: Duration = Duration::from_secs(30);

/// Allows one warning per interval, and one notice of recovery per warning.
#[derive(Default)]
pub(crate) struct LogThrottle {
    warned_at: Option<Instant>,
    awaits_recovery: bool,
}

impl LogThrottle {
    pub(crate) fn should_log_failure(&mut self) -> bool {
        let is_due = self.warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL);
        if is_due {
            *self = Self { warned_at: Some(Instant::now()), awaits_recovery: true };
        }
        is_due
    }

    pub(crate) fn should_log_recovery(&mut self) -> bool {
        std::mem::take(&mut self.awaits_recovery)
    }
}
