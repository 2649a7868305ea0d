//! The connection manager's clock. It counts seconds since start-up, so a timestamp is small enough to store per
//! session.

use std::time::Duration;

use tokio::time::Instant;

/// A monotonic clock with a resolution of one second.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock {
    start: Instant,
}

impl Clock {
    pub(crate) fn new() -> Self {
        Self { start: Instant::now() }
    }

    /// Seconds since the connection manager started.
    pub(crate) fn now_seconds(&self) -> u32 {
        to_seconds(self.start.elapsed())
    }
}

/// Converts to whole seconds, saturating at `u32::MAX` (more than a century).
pub(crate) fn to_seconds(time: Duration) -> u32 {
    u32::try_from(time.as_secs()).unwrap_or(u32::MAX)
}
