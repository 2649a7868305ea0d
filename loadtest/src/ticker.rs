//! A ticker with finer resolution than the runtime's timers, which round up to milliseconds. A dedicated thread sleeps
//! until each tick.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;

use crate::error::Error;

/// Ticks at fixed times until it is dropped.
#[derive(Debug)]
pub struct Ticker {
    shared: Arc<TickerState>,
    thread: Option<JoinHandle<()>>,
}

#[derive(Debug, Default)]
struct TickerState {
    ticked: Notify,
    is_stopped: AtomicBool,
}

impl Ticker {
    /// Starts ticking at `first`, and then every `period`.
    ///
    /// # Errors
    /// The thread cannot be spawned.
    pub fn start(first: Instant, period: Duration) -> Result<Self, Error> {
        let shared = Arc::<TickerState>::default();
        let thread_shared = shared.clone();
        let thread = thread::Builder::new().name("ticker".into()).spawn(move || thread_shared.run(first, period));
        Ok(Self { shared, thread: Some(thread.map_err(Error::system("a thread"))?) })
    }

    /// Waits for the next tick. Missed ticks are coalesced into one.
    pub async fn tick(&self) {
        self.shared.ticked.notified().await;
    }
}

impl TickerState {
    fn run(&self, first: Instant, period: Duration) {
        let mut next = first;
        while !self.is_stopped.load(Ordering::Relaxed) {
            thread::sleep(next.saturating_duration_since(Instant::now()));
            self.ticked.notify_one();
            next += period;
        }
    }
}

impl Drop for Ticker {
    fn drop(&mut self) {
        self.shared.is_stopped.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            // The thread exits at the next tick. Whether it panicked no longer matters.
            let _ = thread.join();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn ticker_ticks_until_it_is_dropped() {
        let ticker = Ticker::start(Instant::now(), Duration::from_micros(100)).expect("a thread");
        for _ in 0..10 {
            ticker.tick().await;
        }
        let shared = Arc::downgrade(&ticker.shared);
        drop(ticker);
        assert_eq!(shared.strong_count(), 0);
    }
}
