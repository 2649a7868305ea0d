//! Since when a new leader has to know what has come (P2), whatever the clocks say.
//!
//! It reads that from the logs, whose ids tell when an entry was stored: by the clock of the leader that stored it, which may be hours away
//! from its own. So the shard remembers two moments by the clocks of those that led it then, [`TURN_EVERY`] apart or more. No entry that was
//! stored since the older one has an id from before [`Turns::since`]: a leader whose clock jumps back gives ids as if it stood still, until the
//! shard knows.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use parking_lot::Mutex;
use vesta_engine::Timestamp;
use vesta_engine::recent::TURN_EVERY;

use super::leading::Leading;
use super::state::Command;
use crate::clock;

/// The two moments, as the shard remembers them; 0 before there was one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Turns {
    /// The one before.
    pub older: Timestamp,
    /// The last one.
    pub newest: Timestamp,
}

impl Turns {
    /// A moment has come. One that seems to be earlier than the last one corrects that.
    pub fn turn(&mut self, at: Timestamp) {
        match self.newest {
            Timestamp(0) => *self = Self { older: at, newest: at },
            newest if at < newest => *self = Self { older: self.older.min(at), newest: at },
            newest if at > newest => *self = Self { older: newest, newest: at },
            _ => {}
        }
    }

    /// What was stored lately has no id from before this moment. `None`: nobody knows.
    pub fn since(&self) -> Option<Timestamp> {
        (self.newest > Timestamp(0)).then_some(self.older.min(self.newest))
    }
}

/// A leader's part of it.
#[derive(Debug)]
pub struct Timekeeper {
    /// When it has turned, or begun to lead.
    turned: Mutex<Instant>,
    /// It gives no earlier ids.
    no_earlier: AtomicU64,
}

impl Timekeeper {
    /// Begins where others have left off.
    pub fn new(turns: Turns) -> Self {
        Self { turned: Mutex::new(clock::instant()), no_earlier: AtomicU64::new(turns.newest.0) }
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

/// Forgets what came long ago, and tells the shard the time where it has to know. To be called every second or so.
pub fn keep(leading: &Arc<Leading>, now: Instant) {
    let is_due = leading.time.is_due(now);
    if is_due {
        leading.recent.turn();
    }
    let (Turns { newest, .. }, time) = (leading.group.read(|machine| machine.0.turns()), clock::now());
    let at = match newest {
        Timestamp(0) => Timestamp(time.0.saturating_sub(TURN_EVERY.as_millis() as u64)),
        newest if is_due || time < newest => time,
        _ => return,
    };
    if at >= newest {
        leading.time.no_earlier.store(at.0, Ordering::Relaxed);
    }
    let leader = leading.clone();
    leading.spawn(async move {
        // Where the shard can't agree, it remembers from an earlier moment on.
        if leader.propose(Command::Turn { at }).await.is_ok() {
            leader.time.no_earlier.store(at.0, Ordering::Relaxed);
        }
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_of_the_time_between_two_turns_is_forgotten_whatever_the_clock_says() {
        let mut turns = Turns::default();
        let mut since = |at| {
            turns.turn(Timestamp(at));
            turns.since()
        };
        assert_eq!(since(100), Some(Timestamp(100)));
        assert_eq!(since(200), Some(Timestamp(100)));
        assert_eq!(since(200), Some(Timestamp(100)), "a command may come twice");
        assert_eq!(since(300), Some(Timestamp(200)));
        assert_eq!(since(50), Some(Timestamp(50)), "the clock has jumped back");
        assert_eq!(since(400), Some(Timestamp(50)));
        assert_eq!(since(500), Some(Timestamp(400)));
        assert_eq!(Turns::default().since(), None);
    }
}
