//! Limits how long a loop over events keeps its thread.
//!
//! Most events complete without waiting, and Tokio's budget does not count them. A long backlog would delay Raft's
//! heartbeats until the router loses its leaderships, and the next leader would get the same backlog as
//! retransmissions.

use std::future::poll_fn;
use std::pin::Pin;
use std::time::{Duration, Instant};

use crate::clock;

const TIME_SLICE: Duration = Duration::from_millis(20);

/// The time that a task may run without waiting. Most runs have one event, so the clock is first read after the second.
#[derive(Default)]
pub enum TimeSlice {
    #[default]
    New,
    AfterFirstEvent,
    EndsAt(Instant),
}

impl TimeSlice {
    /// Awaits `future`, and starts a new slice if it had to wait.
    pub fn track<F: Future>(&mut self, mut future: Pin<&mut F>) -> impl Future<Output = F::Output> {
        poll_fn(move |context| {
            let poll = future.as_mut().poll(context);
            if poll.is_pending() {
                *self = Self::New;
            }
            poll
        })
    }

    /// Call this after each event.
    pub async fn yield_if_expired(&mut self) {
        match *self {
            Self::New => *self = Self::AfterFirstEvent,
            Self::AfterFirstEvent => *self = Self::EndsAt(clock::monotonic_now() + TIME_SLICE),
            Self::EndsAt(end) if clock::monotonic_now() < end => {}
            Self::EndsAt(_) => {
                *self = Self::New;
                tokio::task::yield_now().await;
            }
        }
    }
}
