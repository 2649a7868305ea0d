//! Decides how long a frame may wait to share a batch. A batch costs both nodes far more than a frame: a system call, a
//! TLS record and several wake-ups. A link is *quiet* or *busy*, depending on its recent rate of batches. A quiet link
//! delays only acks. A busy link spaces its batches, unless one carries a frame that a person waits for.
//!
//! A message with a body waits only as a *delivery*: on its last link, to the recipient's manager. That link has the
//! most batches, because a router feeds it from all its other links. A wait on an earlier link would add as much delay
//! again, and save less.
//!
//! Deliveries wait only while many of them already share batches, which shows that they are concurrent. A high rate of
//! deliveries does not show that: one fast client may send each message only after the previous one has arrived.

use std::time::Duration;

use tokio::time::Instant;

/// A link is busy while it sends more than one batch per interval on average.
const QUIET_INTERVAL: Duration = Duration::from_millis(50);
/// How many batches a quiet link may be ahead of that rate.
const QUIET_BURST: u32 = 12;
/// Deliveries wait for each other while more than one per interval joins another delivery's batch.
const SHARING_INTERVAL: Duration = Duration::from_micros(2_500);
/// How many deliveries a link may be ahead of that rate before they wait.
const SHARING_BURST: u32 = 32;
/// The least time between batches while deliveries wait for each other. Timers are coarse, so it may be twice as long.
const DELIVERY_INTERVAL: Duration = Duration::from_millis(1);
/// The least time between a busy link's batches.
const ROUTINE_INTERVAL: Duration = Duration::from_millis(4);
/// The least time between a busy link's batches if only acks are waiting. The delays add up: a client's `<a/>` depends
/// on three consecutive acks (`Taken`, `Done`, `Accepted`), and on a fourth for a message to a room.
const ACK_INTERVAL: Duration = Duration::from_millis(15);
/// How long an ack waits on any link. Timers are coarse, so the wait may be twice as long.
pub(crate) const ACK_DELAY: Duration = Duration::from_millis(1);
/// A batch is sent at once when this many frames are waiting, so that pacing does not limit throughput.
pub const WAITING_FRAMES_MAX: usize = 64;
/// A batch is sent at once when this many deliveries are waiting. A longer wait would save little more.
pub(crate) const WAITING_DELIVERIES_MAX: u32 = 4;

/// How soon a frame must be sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Urgency {
    /// A frame that only acknowledges others, or carries a chat state, a receipt or a read marker.
    Ack,
    /// A step of a login, or another stanza without a body.
    Routine,
    /// A message with a body, on the link to its recipient's manager.
    Delivery,
    /// A message with a body on an earlier link, or the cluster's own traffic.
    Immediate,
}

/// A leaky bucket that detects a rate of more than one event per `interval`.
#[derive(Debug)]
struct RateDetector {
    interval: Duration,
    /// The number of events by which the rate may be exceeded.
    burst: u32,
    last_event_at: Instant,
    /// The level at `last_event_at`. Each event adds `interval`, and the bucket drains in real time.
    level: Duration,
}

impl RateDetector {
    fn new(interval: Duration, burst: u32) -> Self {
        Self { interval, burst, last_event_at: Instant::now(), level: Duration::ZERO }
    }

    fn record(&mut self, event_count: u32, now: Instant) {
        let level = self.level.saturating_sub(now - self.last_event_at) + self.interval * event_count;
        self.last_event_at = now;
        // The cap lets the detector reset soon after a long busy period.
        self.level = level.min(self.interval * self.burst * 2);
    }

    fn is_exceeded(&self) -> bool {
        self.level > self.interval * self.burst
    }
}

/// The recent batches in one direction of a link.
#[derive(Debug)]
pub struct Pacing {
    batches: RateDetector,
    /// Counts each batch's deliveries after the first.
    shared_deliveries: RateDetector,
}

impl Default for Pacing {
    fn default() -> Self {
        Self {
            batches: RateDetector::new(QUIET_INTERVAL, QUIET_BURST),
            shared_deliveries: RateDetector::new(SHARING_INTERVAL, SHARING_BURST),
        }
    }
}

impl Pacing {
    /// Records that a batch without deliveries is sent.
    pub fn record_batch(&mut self, now: Instant) {
        self.record_deliveries(0, now);
    }

    /// Records that a batch is sent, with `delivery_count` frames of [`Urgency::Delivery`].
    pub(crate) fn record_deliveries(&mut self, delivery_count: u32, now: Instant) {
        self.batches.record(1, now);
        self.shared_deliveries.record(delivery_count.saturating_sub(1), now);
    }

    /// Until when a new frame may wait. `None` if it must be sent now.
    pub fn deadline(&self, urgency: Urgency, now: Instant) -> Option<Instant> {
        let last_batch_at = self.batches.last_event_at;
        let is_busy = self.batches.is_exceeded();
        let is_sharing = self.shared_deliveries.is_exceeded();
        let deadline = match urgency {
            Urgency::Ack if is_busy => (last_batch_at + ACK_INTERVAL).max(now + ACK_DELAY),
            Urgency::Ack => now + ACK_DELAY,
            Urgency::Routine if is_busy => last_batch_at + ROUTINE_INTERVAL,
            Urgency::Delivery if is_busy && is_sharing => last_batch_at + DELIVERY_INTERVAL,
            Urgency::Routine | Urgency::Delivery | Urgency::Immediate => now,
        };
        if deadline > now { Some(deadline) } else { None }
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

    #[test]
    fn deliveries_wait_only_while_many_share_batches() {
        let mut pacing = Pacing::default();
        let mut now = Instant::now();
        let phases = [(5_000, 1, None), (100, 3, None), (500, 2, Some(DELIVERY_INTERVAL)), (500, 1, None)];
        for (batches_per_second, deliveries_per_batch, expected_wait) in phases {
            for _ in 0..batches_per_second {
                now += Duration::from_secs(1) / batches_per_second;
                pacing.record_deliveries(deliveries_per_batch, now);
            }
            let wait = pacing.deadline(Urgency::Delivery, now).map(|deadline| deadline - now);
            assert_eq!(wait, expected_wait, "{batches_per_second} batches of {deliveries_per_batch} per second");
            assert_eq!(pacing.deadline(Urgency::Immediate, now), None);
        }
    }

    #[test]
    fn one_burst_on_a_quiet_link_delays_no_delivery() {
        let mut pacing = Pacing::default();
        let now = Instant::now();
        pacing.record_deliveries(SHARING_BURST * 4, now);
        assert_eq!(pacing.deadline(Urgency::Delivery, now), None);
    }
}
