//! Decides how long a frame may wait to share a batch. A batch costs both nodes far more than a frame: a system call, a
//! TLS record and several wake-ups. A link is *quiet* or *busy*, depending on its recent rate of batches. A quiet link
//! delays only acks. A busy link spaces its batches, unless one carries a frame that a person waits for.

use std::time::Duration;

use tokio::time::Instant;

/// A quiet link sends at most one batch per interval on average.
const QUIET_INTERVAL: Duration = Duration::from_millis(50);
/// A link is busy while it is more than this many batches ahead of the quiet rate.
const QUIET_BURST: u32 = 12;
/// The least time between a busy link's batches.
const ROUTINE_INTERVAL: Duration = Duration::from_millis(4);
/// The least time between a busy link's batches if only acks are waiting. The delays add up: a client's `<a/>` depends
/// on three consecutive acks (`Taken`, `Done`, `Accepted`), and on a fourth for a message to a room.
const ACK_INTERVAL: Duration = Duration::from_millis(15);
/// How long an ack waits on any link. Timers are coarse, so the wait may be twice as long.
pub(crate) const ACK_DELAY: Duration = Duration::from_millis(1);
/// A batch is sent at once when this many frames are waiting, so that pacing does not limit throughput.
pub const WAITING_FRAMES_MAX: usize = 64;

/// How soon a frame must be sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Urgency {
    /// A frame that only acknowledges others, or carries a chat state, a receipt or a read marker.
    Ack,
    /// A step of a login, or another stanza without a body.
    Routine,
    /// A message with a body, or the cluster's own traffic.
    Immediate,
}

/// The recent batches in one direction of a link.
#[derive(Debug)]
pub struct Pacing {
    last_batch_at: Instant,
    /// The level of a leaky bucket at `last_batch_at`. Each batch adds `QUIET_INTERVAL`, and it drains in real time.
    backlog: Duration,
}

impl Default for Pacing {
    fn default() -> Self {
        Self { last_batch_at: Instant::now(), backlog: Duration::ZERO }
    }
}

impl Pacing {
    /// Records that a batch is sent.
    pub fn record_batch(&mut self, now: Instant) {
        let backlog = self.backlog.saturating_sub(now - self.last_batch_at) + QUIET_INTERVAL;
        self.last_batch_at = now;
        // The cap lets a link become quiet again soon after a long busy period.
        self.backlog = backlog.min(QUIET_INTERVAL * QUIET_BURST * 2);
    }

    /// Until when a new frame may wait. `None` if it must be sent now.
    pub fn deadline(&self, urgency: Urgency, now: Instant) -> Option<Instant> {
        let is_busy = self.backlog > QUIET_INTERVAL * QUIET_BURST;
        match urgency {
            Urgency::Ack if is_busy => Some((self.last_batch_at + ACK_INTERVAL).max(now + ACK_DELAY)),
            Urgency::Ack => Some(now + ACK_DELAY),
            Urgency::Routine if is_busy => {
                let deadline = self.last_batch_at + ROUTINE_INTERVAL;
                if deadline > now { Some(deadline) } else { None }
            }
            Urgency::Routine | Urgency::Immediate => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_busy_link_spaces_its_batches() {
        let mut pacing = Pacing::default();
        let start = Instant::now();
        let quiet = [Some(ACK_DELAY), None, None];
        let busy = [Some(ACK_INTERVAL), Some(ROUTINE_INTERVAL), None];
        for (second, batches, waits) in [(0, QUIET_BURST, quiet), (0, 1_000, busy), (2, 1, quiet)] {
            let now = start + Duration::from_secs(second);
            (0..batches).for_each(|_| pacing.record_batch(now));
            let wait = |urgency| pacing.deadline(urgency, now).map(|it| it - now);
            assert_eq!([Urgency::Ack, Urgency::Routine, Urgency::Immediate].map(wait), waits);
        }
    }
}
