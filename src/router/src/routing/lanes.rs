//! The queues of stanzas for the leaders of all shards, one [`Lane`] per shard.
//!
//! A local leader gets a stanza at once. The task in `links/forward` sends the rest to other routers.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::{Mutex, RwLock, RwLockWriteGuard};
use tokio::sync::Notify;
use vesta_telemetry::QueueLevel;
use vesta_wire::ShardId;
use vesta_xmpp::Jid;

use super::lane::{Lane, Place};
use super::queued::{Forward, Pending};
use super::{AckGuard, Arrived, LocalLeader};
use crate::metrics::queues;

/// The limit for all lanes together (P7). Further stanzas are bounced.
pub const PENDING_MAX: usize = 65_536;
/// The number of pending stanzas above which optional work is deferred or dropped.
const CROWD: usize = PENDING_MAX / 4;
/// Frames to local leaders are numbered from here. A link's frame numbers never get this high.
const OWN_NUMBERS: u64 = 1 << 63;
/// The maximum number of frames or probes that are handled in one batch.
pub const BATCH: usize = 256;

#[derive(Debug, Default)]
pub struct Lanes {
    lanes: RwLock<Vec<Way>>,
    /// The number of stanzas that are queued or in flight to other routers.
    total: AtomicUsize,
    emptied: Notify,
    sent_own: AtomicU64,
    /// The shards whose lanes may be able to send again.
    stirred: Mutex<Vec<ShardId>>,
    /// Deferred presence probes.
    questions: Mutex<BTreeSet<(Jid, Jid)>>,
    wake: Notify,
}

#[derive(Debug, Default)]
struct Way {
    lane: Mutex<Lane<Pending>>,
    /// A copy of [`Lane::pending`] that can be read without the lock.
    pending: AtomicUsize,
}

impl Lanes {
    pub fn with<R>(&self, shard: ShardId, act: impl FnOnce(&mut Lane<Pending>) -> R) -> R {
        let at = shard.0 as usize;
        let mut lanes = self.lanes.read();
        if lanes.len() <= at {
            drop(lanes);
            let mut grown = self.lanes.write();
            let count = grown.len().max(at + 1);
            grown.resize_with(count, Way::default);
            lanes = RwLockWriteGuard::downgrade(grown);
        }
        let Way { lane, pending } = &lanes[at];
        let mut lane = lane.lock();
        let before = lane.pending();
        let result = act(&mut lane);
        let after = lane.pending();
        if after != before {
            pending.store(after, Ordering::SeqCst);
            // Wraps around for a decrease, which gives the right sum.
            let change = after.wrapping_sub(before);
            if self.total.fetch_add(change, Ordering::SeqCst).wrapping_add(change) == 0 {
                self.emptied.notify_waiters();
            }
        }
        result
    }

    pub fn all(&self) -> impl Iterator<Item = ShardId> + use<> {
        (0..self.lanes.read().len() as u32).map(ShardId)
    }

    /// Whether a shard's lane has no pending stanzas, so that a new stanza can bypass it without reordering.
    pub fn is_idle(&self, shard: ShardId) -> bool {
        self.lanes.read().get(shard.0 as usize).is_none_or(|way| way.pending.load(Ordering::SeqCst) == 0)
    }

    /// The fill levels of the pending stanzas and of the deferred presence probes.
    pub fn levels(&self) -> (QueueLevel, QueueLevel) {
        (QueueLevel::of(self.total.load(Ordering::Relaxed), PENDING_MAX), QueueLevel::of(self.questions.lock().len(), CROWD))
    }

    pub fn is_crowded(&self) -> bool {
        self.total.load(Ordering::Relaxed) > CROWD
    }

    /// Whether `count` more probes would be sent or deferred, rather than dropped.
    pub fn takes_questions(&self, count: usize) -> bool {
        !self.is_crowded() || self.questions.lock().len() + count <= CROWD
    }

    /// Defers a probe, or drops it if too many are deferred (P7).
    pub fn put_off(&self, from: Jid, to: Jid) {
        let mut questions = self.questions.lock();
        if questions.len() < CROWD {
            questions.insert((from, to));
        } else {
            queues::PRESENCE_PROBE.record_overflow();
        }
    }

    /// Removes and returns a batch of deferred probes. Returns none while the lanes are congested.
    pub fn take_questions(&self) -> Vec<(Jid, Jid)> {
        if self.is_crowded() {
            return Vec::new();
        }
        let mut questions = self.questions.lock();
        std::iter::from_fn(|| questions.pop_first()).take(BATCH).collect()
    }

    /// Queues a stanza or broadcast, or returns it if the lanes are full.
    pub fn push(&self, shard: ShardId, forward: Forward) -> Result<(), Forward> {
        if self.total.load(Ordering::SeqCst) >= PENDING_MAX {
            queues::FORWARD.record_overflow();
            return Err(forward);
        }
        self.with(shard, |lane| lane.push(Pending::new(forward)));
        self.stir(shard);
        Ok(())
    }

    /// Queues a stanza that an ended local leadership has returned, ahead of newer stanzas.
    pub fn push_left(&self, shard: ShardId, arrived: Arrived) {
        self.with(shard, |lane| lane.push_left(Pending::new(Forward::One(arrived))));
        self.stir(shard);
    }

    /// Records a stanza or broadcast as sent to the local leader, and returns a copy whose guard makes the lane retransmit it if dropped.
    /// Returns the original as the error if other stanzas must go first.
    pub fn pass(self: &Arc<Self>, leading: &dyn LocalLeader, forward: Forward) -> Result<Forward, Forward> {
        self.with(leading.place().0, |lane| {
            if !lane.is_clear_for(own_place(leading)) {
                return Err(forward);
            }
            Ok(self.send_own(leading, lane, Pending::new(forward)))
        })
    }

    pub fn next_own(self: &Arc<Self>, leading: &dyn LocalLeader) -> Option<Forward> {
        self.with(leading.place().0, |lane| {
            lane.next_for(own_place(leading))?;
            let pending = lane.take_next()?;
            Some(self.send_own(leading, lane, pending))
        })
    }

    fn send_own(self: &Arc<Self>, leading: &dyn LocalLeader, lane: &mut Lane<Pending>, pending: Pending) -> Forward {
        let number = OWN_NUMBERS + self.sent_own.fetch_add(1, Ordering::Relaxed);
        let (lanes, shard, is_let_go) = (Arc::downgrade(self), leading.place().0, AtomicBool::new(false));
        let guard = AckGuard::of_lane(Own { lanes, shard, number, is_let_go }, pending.forward.guard().trace());
        let forward = pending.for_leader(guard);
        lane.sent(own_place(leading), number, pending.leaves());
        forward
    }

    pub fn refused(&self, shard: ShardId, number: u64) {
        self.with(shard, |lane| {
            lane.sent_mut(number).into_iter().for_each(Pending::comes_back);
            lane.refused(number);
        });
    }

    /// Drops the matching queued stanzas without completing their guards.
    pub fn discard(&self, is_it: impl Fn(&Arrived) -> bool) {
        let is_it = |pending: &Pending| matches!(&pending.forward, Forward::One(arrived) if is_it(arrived));
        // Repeat until none match, because dropping a guard can requeue the stanza that caused the dropped one.
        while self.all().flat_map(|shard| self.with(shard, |lane| lane.take_if(is_it))).count() > 0 {}
    }

    pub async fn drained(&self) {
        loop {
            let mut emptied = std::pin::pin!(self.emptied.notified());
            emptied.as_mut().enable();
            if self.total.load(Ordering::SeqCst) == 0 {
                return;
            }
            emptied.await;
        }
    }

    /// Waits until some lanes may be able to send again, and returns their shards.
    pub async fn stirred_shards(&self) -> Vec<ShardId> {
        self.wake.notified().await;
        std::mem::take(&mut *self.stirred.lock())
    }

    /// The number of stanzas that are queued or in flight to other routers.
    pub fn pending(&self) -> usize {
        self.total.load(Ordering::Relaxed)
    }

    /// Wakes the forwarding task to send a shard's queued stanzas.
    pub fn stir(&self, shard: ShardId) {
        let mut stirred = self.stirred.lock();
        if stirred.last() != Some(&shard) {
            stirred.push(shard);
        }
        drop(stirred);
        self.wake.notify_one();
    }
}

fn own_place(leading: &dyn LocalLeader) -> Place {
    Place { node: None, term: leading.place().1 }
}

/// Identifies a stanza in its lane while a local leader processes it.
#[derive(Debug)]
pub struct Own {
    /// Weak to avoid a reference cycle: the lanes may hold the stanzas that this stanza causes.
    lanes: Weak<Lanes>,
    pub shard: ShardId,
    number: u64,
    is_let_go: AtomicBool,
}

impl Own {
    /// Stops the stanza from blocking its lane, because it now waits only for the stanzas that it has caused.
    pub fn let_go(&self) {
        if !self.is_let_go.swap(true, Ordering::Relaxed) {
            self.tell(|lane| lane.let_go(self.number));
        }
    }

    pub fn done(&self) {
        if let Some(Some(pending)) = self.tell(|lane| lane.answered(self.number)) {
            pending.forward.done();
        }
    }

    /// Removes the stanza from the lane, and returns its original guard.
    pub fn take_back(&self) -> AckGuard {
        let pending = self.tell(|lane| lane.answered(self.number)).flatten();
        pending.map(|pending| pending.forward.into_guard()).unwrap_or_default()
    }

    /// Requeues the stanza, which is retransmitted at the next tick or to the next leader.
    pub fn refuse(&self) {
        if let Some(lanes) = self.lanes.upgrade() {
            lanes.refused(self.shard, self.number);
        }
    }

    fn tell<R>(&self, act: impl FnOnce(&mut Lane<Pending>) -> R) -> Option<R> {
        let lanes = self.lanes.upgrade()?;
        let (result, is_followed) = lanes.with(self.shard, |lane| (act(lane), lane.is_followed()));
        if is_followed {
            lanes.stir(self.shard);
        }
        Some(result)
    }
}

#[cfg(test)]
mod tests {
    use vesta_xmpp::{Envelope, PresenceType, StanzaType};

    use super::*;

    /// If the probe were dropped, a contact that went offline would appear online forever.
    #[test]
    fn deferred_presence_probe_is_released_once_the_backlog_shrinks() {
        let (lanes, shard) = (Lanes::default(), ShardId(0));
        let probe = || Arc::new(Envelope::new(StanzaType::Presence(PresenceType::Probe)));
        for _ in 0..=CROWD {
            let arrived = Arrived { stanza: probe(), ingress: None, guard: AckGuard::none() };
            lanes.push(shard, Forward::One(arrived)).expect("room");
        }
        let jid = |text: &str| Jid::parse(text).expect("a JID");
        let question = (jid("juliet@example.com/balcony"), jid("coven@rooms.example.com/firstwitch"));
        for _ in 0..2 {
            lanes.put_off(question.0.clone(), question.1.clone());
        }
        assert!(lanes.take_questions().is_empty());
        drop(lanes.with(shard, |lane| lane.take_if(|_| true)));
        assert_eq!(lanes.take_questions(), [question]);
        assert!(lanes.take_questions().is_empty());
    }
}
