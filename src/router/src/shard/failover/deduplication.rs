//! Since when a new leader has to know what has come (P2), whatever the clocks say.
//!
//! It reads that from the logs, whose ids tell when an entry was stored: by the clock of the leader that stored it, which may be hours away
//! from its own. So the shard remembers two moments by the clocks of those that led it then, [`TURN_EVERY`] apart or more. No entry that was
//! stored since the older one has an id from before [`WindowStart::since`]: a leader whose clock jumps back gives ids as if it stood still, until the
//! shard knows.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use parking_lot::Mutex;
use vesta_engine::Timestamp;
use vesta_engine::recent::{Recent, TURN_EVERY};

use super::Failover;
use crate::clock;
use crate::shard::state::{Command, WindowStart};

/// A leader's part of it.
#[derive(Debug)]
pub struct Window {
    /// The deduplication keys of recent stanzas.
    pub recent: Arc<Recent>,
    /// When it has turned, or begun to lead.
    turned: Mutex<Instant>,
    /// It gives no earlier ids.
    no_earlier: AtomicU64,
}

impl Window {
    /// Begins where others have left off.
    pub fn new(window_start: WindowStart, recent: Arc<Recent>) -> Self {
        Self { recent, turned: Mutex::new(clock::instant()), no_earlier: AtomicU64::new(window_start.newest.0) }
    }

    /// The time, for ids.
    pub fn now(&self) -> Timestamp {
        Timestamp(clock::now().0.max(self.no_earlier.load(Ordering::Relaxed)))
    }

    fn is_due(&self, now: Instant) -> bool {
        let mut turned = self.turned.lock();
        let is_due = now.saturating_duration_since(*turned) >= TURN_EVERY;
        if is_due {
            *turned = now;
        }
        is_due
    }
}

impl Failover {
    /// Forgets what came long ago, and tells the shard the time where it has to know. To be called every second or so.
    pub fn advance_window(self: &Arc<Self>, now: Instant) {
        let is_due = self.window.is_due(now);
        if is_due {
            self.window.recent.turn();
        }
        let (WindowStart { newest, .. }, time) = (self.state.read(|state| state.window_start()), clock::now());
        let at = match newest {
            Timestamp(0) => Timestamp(time.0.saturating_sub(TURN_EVERY.as_millis() as u64)),
            newest if is_due || time < newest => time,
            _ => return,
        };
        if at >= newest {
            self.window.no_earlier.store(at.0, Ordering::Relaxed);
        }
        let this = self.clone();
        self.spawn(async move {
            // Where the shard can't agree, it remembers from an earlier moment on.
            if this.state.propose(Command::Turn { at }).await.is_ok() {
                this.window.no_earlier.store(at.0, Ordering::Relaxed);
            }
        });
    }
}
