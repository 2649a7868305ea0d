//! Limits how long a loop over events keeps its thread.
//!
//! Most events complete without waiting, and Tokio's budget does not count them. A long backlog would delay Raft's heartbeats until the
//! router loses its leaderships, and the next leader would get the same backlog as retransmissions.

use std::future::poll_fn;
use std::pin::Pin;
use std::time::{Duration, Instant};

use crate::clock;

const TIME_SLICE: Duration = Duration::from_millis(20);

/// The time that a task has run without waiting, from the end of its first event.
#[derive(Default)]
pub struct TimeSlice {
    started_at: Option<Instant>,
}

impl TimeSlice {
    /// Awaits `future`, and starts a new slice if it had to wait.
    pub fn track<F: Future>(&mut self, mut future: Pin<&mut F>) -> impl Future<Output = F::Output> {
        poll_fn(move |context| {
            let poll = future.as_mut().poll(context);
            if poll.is_pending() {
                self.started_at = None;
            }
            poll
        })
    }

    /// Call this after each event.
    pub async fn yield_if_expired(&mut self) {
        let now = clock::monotonic_now();
        match self.started_at {
            None => self.started_at = Some(now),
            Some(started_at) if now - started_at < TIME_SLICE => {}
            Some(_) => {
                self.started_at = None;
                tokio::task::yield_now().await;
            }
        }
    }
}
