//! The queues of stanzas for the leaders of all shards, one [`Lane`] per shard.
//!
//! A local leader gets a stanza at once. The task in `links/forward` sends the rest to other routers.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::{Mutex, RwLock, RwLockWriteGuard};
use smallvec::SmallVec;
use tokio::sync::Notify;
use vesta_telemetry::QueueLevel;
use vesta_wire::ShardId;
use vesta_wire::pool::{PoolSlot, pool_size};
use vesta_xmpp::{BareJid, Jid, StanzaType};

use super::lane::{Destination, Lane};
use super::queued::{ForwardItem, QueuedForward};
use super::{AckGuard, LocalLeader, RoutedStanza};
use crate::metrics::queues;

/// Frames to local leaders are numbered from here. A link's frame numbers never get this high.
const FIRST_LOCAL_FRAME_NUMBER: u64 = 1 << 63;
/// The maximum number of frames or probes that are handled in one batch.
pub const BATCH_SIZE: usize = 256;

#[derive(Debug, Default)]
pub struct Lanes {
    /// See [`QueueLimits::pending_stanzas`](crate::QueueLimits::pending_stanzas).
    capacity: usize,
    lanes: RwLock<Vec<LaneSlot>>,
    /// The number of stanzas that are queued or in flight to other routers.
    pending_total: AtomicUsize,
    /// Notified when `pending_total` falls to zero.
    drained_signal: Notify,
    /// The number of frames given to local leaders so far, from which the next frame's number follows.
    local_frames_sent: AtomicU64,
    /// One for each slot in the pool of links between two routers. A shard always uses the same slot.
    forwarders: Vec<ForwarderQueue>,
    /// The sender and recipient of each presence probe that waits for congestion to end.
    deferred_probes: Mutex<BTreeSet<(Jid, Jid)>>,
}

/// The work of one forwarding task, which serves one link of a pool.
#[derive(Debug, Default)]
struct ForwarderQueue {
    ready: Mutex<ReadyLanes>,
    wake: Notify,
}

/// The lanes that the forwarding task must check for stanzas to send.
#[derive(Debug, Default)]
pub struct ReadyLanes {
    pub shards: Vec<ShardId>,
    /// The newest [`QueuedForward::push_number`] whose items are all queued.
    pub last_push_number: u64,
}

#[derive(Debug, Default)]
struct LaneSlot {
    lane: Mutex<Lane<QueuedForward>>,
    /// A copy of [`Lane::pending_count`] that can be read without the lock.
    pending_count: AtomicUsize,
}

impl Lanes {
    pub fn new(capacity: usize) -> Self {
        Self { capacity, forwarders: (0..pool_size()).map(|_| ForwarderQueue::default()).collect(), ..Self::default() }
    }

    /// The slots of a pool of links. Each slot needs a forwarding task.
    pub fn pool_slots(&self) -> impl Iterator<Item = PoolSlot> + use<> {
        let size = self.forwarders.len() as u32;
        (0..size).map(move |index| PoolSlot { index, size })
    }

    fn forwarder_index(&self, shard: ShardId) -> usize {
        PoolSlot::of(shard, self.forwarders.len() as u32).index as usize
    }

    /// The number of pending stanzas above which optional work is deferred or dropped.
    fn congestion_threshold(&self) -> usize {
        self.capacity / 4
    }

    /// Runs `update` under a lane's lock, and then updates the counts of pending stanzas. Creates the lane if needed.
    pub fn with_lane<R>(&self, shard: ShardId, update: impl FnOnce(&mut Lane<QueuedForward>) -> R) -> R {
        let at = shard.0 as usize;
        let mut lanes = self.lanes.read();
        if lanes.len() <= at {
            drop(lanes);
            let mut grown = self.lanes.write();
            let count = grown.len().max(at + 1);
            grown.resize_with(count, LaneSlot::default);
            lanes = RwLockWriteGuard::downgrade(grown);
        }
        let LaneSlot { lane, pending_count } = &lanes[at];
        let mut lane = lane.lock();
        let before = lane.pending_count();
        let result = update(&mut lane);
        let after = lane.pending_count();
        if after != before {
            pending_count.store(after, Ordering::SeqCst);
            // Wraps around for a decrease, which gives the right sum.
            let change = after.wrapping_sub(before);
            let new_total = self.pending_total.fetch_add(change, Ordering::SeqCst).wrapping_add(change);
            if new_total == 0 {
                self.drained_signal.notify_waiters();
            }
        }
        result
    }

    pub fn shards(&self) -> impl Iterator<Item = ShardId> + use<> {
        (0..self.lanes.read().len() as u32).map(ShardId)
    }

    /// Whether a shard's forwarding queue has no pending stanzas, so that a new stanza can bypass it without
    /// reordering.
    pub fn is_idle(&self, shard: ShardId) -> bool {
        self.lanes.read().get(shard.0 as usize).is_none_or(|slot| slot.pending_count.load(Ordering::SeqCst) == 0)
    }

    /// The fill levels of the pending stanzas and of the deferred presence probes.
    pub fn queue_levels(&self) -> (QueueLevel, QueueLevel) {
        (
            QueueLevel::new(self.pending_total.load(Ordering::Relaxed), self.capacity),
            QueueLevel::new(self.deferred_probes.lock().len(), self.congestion_threshold()),
        )
    }

    pub fn is_congested(&self) -> bool {
        self.pending_total.load(Ordering::Relaxed) > self.congestion_threshold()
    }

    /// Whether `count` more probes would be sent or deferred, rather than dropped.
    pub fn has_capacity_for_probes(&self, count: usize) -> bool {
        !self.is_congested() || self.deferred_probes.lock().len() + count <= self.congestion_threshold()
    }

    /// Defers a probe, or drops it if too many are deferred (P7).
    pub fn defer_probe(&self, from: Jid, to: Jid) {
        let mut deferred_probes = self.deferred_probes.lock();
        if deferred_probes.len() < self.congestion_threshold() {
            deferred_probes.insert((from, to));
        } else {
            queues::PRESENCE_PROBE_QUEUE.record_overflow();
        }
    }

    /// Removes and returns a batch of deferred presence probes. Returns none while the forwarding queues are congested.
    pub fn take_deferred_probes(&self) -> Vec<(Jid, Jid)> {
        if self.is_congested() {
            return Vec::new();
        }
        let mut deferred_probes = self.deferred_probes.lock();
        std::iter::from_fn(|| deferred_probes.pop_first()).take(BATCH_SIZE).collect()
    }

    /// Whether a lane refuses new work: the total capacity is used up, and so is the lane's own share of it. The share
    /// keeps one slow shard from blocking the others.
    ///
    /// Items that are already accepted do not count towards the share. A room's burst of messages is in every lane at
    /// once, and the room's credits already bound it.
    pub fn is_full(&self, shard: ShardId, shard_count: u32) -> bool {
        if self.pending_count() < self.capacity {
            return false;
        }
        let share = self.capacity.div_ceil(shard_count as usize);
        self.with_lane(shard, |lane| {
            let unaccepted = lane.pending().filter(|item| !item.is_accepted);
            unaccepted.take(share).count() == share
        })
    }

    /// Queues a stanza, or the parts of one broadcast. Each forwarding task sees its parts all at once.
    pub fn push(&self, items: impl IntoIterator<Item = (ShardId, QueuedForward)>) {
        let mut items = SmallVec::<[_; 1]>::from_iter(items);
        items.sort_by_key(|(shard, _)| self.forwarder_index(*shard));
        let mut items = items.into_iter().peekable();
        // Each round queues all items of one forwarding task, and holds that task's lock throughout.
        while let Some(index) = items.peek().map(|(shard, _)| self.forwarder_index(*shard)) {
            let mut ready = self.forwarders[index].ready.lock();
            ready.last_push_number += 1;
            while let Some((shard, mut item)) = items.next_if(|(shard, _)| self.forwarder_index(*shard) == index) {
                item.push_number = ready.last_push_number;
                self.with_lane(shard, |lane| lane.push(item));
                ready.shards.push(shard);
            }
            drop(ready);
            self.forwarders[index].wake.notify_one();
        }
    }

    /// Queues a stanza that this router's leader gave back when its term ended, ahead of newer stanzas.
    pub fn push_returned(&self, shard: ShardId, routed: RoutedStanza) {
        self.with_lane(shard, |lane| lane.push_returned(QueuedForward::new(ForwardItem::Single(routed))));
        self.wake_shard(shard);
    }

    /// Records a stanza or broadcast as sent to the local leader, and returns a copy for that leader. If the copy's ack
    /// guard is dropped, the stanza is retransmitted. Returns the original as the error if other stanzas must go first.
    pub fn try_send_local(
        self: &Arc<Self>,
        leader: &dyn LocalLeader,
        forward: ForwardItem,
    ) -> Result<ForwardItem, ForwardItem> {
        let (shard, _) = leader.shard_and_term();
        self.with_lane(shard, |lane| {
            if !lane.can_send_now(local_destination(leader)) {
                return Err(forward);
            }
            Ok(self.send_local(leader, lane, QueuedForward::new(forward)))
        })
    }

    /// Records the lane's next item as sent to the local leader, and returns a copy for that leader. Returns `None` if
    /// the lane is empty, or if the items in flight must be answered first.
    pub fn take_next_for_local_leader(self: &Arc<Self>, leader: &dyn LocalLeader) -> Option<ForwardItem> {
        let (shard, _) = leader.shard_and_term();
        self.with_lane(shard, |lane| {
            lane.peek_next_for(local_destination(leader))?;
            let pending = lane.take_next()?;
            Some(self.send_local(leader, lane, pending))
        })
    }

    /// Keeps `pending` in the lane as in flight, and returns a copy whose ack guard reports the outcome to the lane.
    fn send_local(
        self: &Arc<Self>,
        leader: &dyn LocalLeader,
        lane: &mut Lane<QueuedForward>,
        pending: QueuedForward,
    ) -> ForwardItem {
        let frame_number = FIRST_LOCAL_FRAME_NUMBER + self.local_frames_sent.fetch_add(1, Ordering::Relaxed);
        let lanes = Arc::downgrade(self);
        let (shard, _) = leader.shard_and_term();
        let is_non_blocking = AtomicBool::new(false);
        let ticket = LaneTicket { lanes, shard, frame_number, is_non_blocking };
        let guard = AckGuard::for_lane(ticket, pending.forward.guard().trace());
        let forward = pending.copy_with_guard(guard);
        lane.mark_sent(local_destination(leader), frame_number, pending.mark_sent());
        forward
    }

    /// Keeps `guard` pending until each lane has delivered the messages from `sender` that it holds now.
    pub fn join_guard_to_messages_from(&self, sender: &BareJid, guard: &AckGuard) {
        let is_from_sender = |item: &QueuedForward| {
            let (stanza, _) = item.forward.stanza_and_recipients();
            let is_message = matches!(stanza.kind, StanzaType::Message(_));
            is_message && stanza.from.as_ref().is_some_and(|from| from.bare_str() == sender.as_str())
        };
        for shard in self.shards() {
            self.with_lane(shard, |lane| {
                if let Some(item) = lane.newest_mut(is_from_sender) {
                    item.forward.guard_mut().join(guard);
                }
            });
        }
    }

    /// Records that the shard's leader has refused the frame with this number, so that its item is retransmitted.
    pub fn mark_refused(&self, shard: ShardId, number: u64) {
        self.with_lane(shard, |lane| {
            if let Some(item) = lane.sent_item_mut(number) {
                item.mark_requeued();
            }
            lane.mark_refused(number);
        });
    }

    /// Drops the matching queued stanzas without marking their ack guards done, so the frames that caused them are not
    /// acked.
    pub fn discard_if(&self, predicate: impl Fn(&RoutedStanza) -> bool) {
        let predicate =
            |pending: &QueuedForward| matches!(&pending.forward, ForwardItem::Single(routed) if predicate(routed));
        // Repeat until none match, because dropping a guard can requeue the stanza that caused the dropped one.
        loop {
            // `count` drops the stanzas, outside their lane's lock.
            let discarded = self.shards().flat_map(|shard| self.with_lane(shard, |lane| lane.take_if(predicate)));
            if discarded.count() == 0 {
                return;
            }
        }
    }

    /// Drops all stanzas without marking their ack guards done, because their shards no longer exist.
    pub fn clear(&self) {
        // Empty all queues first, because dropping a guard can requeue the stanza that caused the dropped one.
        let lanes: Vec<_> = self.shards().map(|shard| self.with_lane(shard, std::mem::take)).collect();
        drop(lanes);
    }

    pub async fn wait_until_drained(&self) {
        loop {
            let mut emptied = std::pin::pin!(self.drained_signal.notified());
            emptied.as_mut().enable();
            if self.pending_total.load(Ordering::SeqCst) == 0 {
                return;
            }
            emptied.await;
        }
    }

    /// Waits until some forwarding queues may be able to send again.
    pub async fn wait_until_ready(&self, slot: PoolSlot) {
        self.forwarders[slot.index as usize].wake.notified().await;
    }

    pub fn take_ready(&self, slot: PoolSlot) -> ReadyLanes {
        let mut ready = self.forwarders[slot.index as usize].ready.lock();
        ReadyLanes { shards: std::mem::take(&mut ready.shards), ..*ready }
    }

    /// The number of stanzas that are queued or in flight to other routers.
    pub fn pending_count(&self) -> usize {
        self.pending_total.load(Ordering::Relaxed)
    }

    /// Runs `update` under a lane's lock, and then wakes the forwarding task if the lane has queued items.
    fn update_and_wake<R>(&self, shard: ShardId, update: impl FnOnce(&mut Lane<QueuedForward>) -> R) -> R {
        let (result, has_queued) = self.with_lane(shard, |lane| {
            let result = update(lane);
            (result, lane.has_queued())
        });
        if has_queued {
            self.wake_shard(shard);
        }
        result
    }

    /// Wakes the forwarding task to send a shard's queued stanzas.
    pub fn wake_shard(&self, shard: ShardId) {
        let forwarder = &self.forwarders[self.forwarder_index(shard)];
        let mut ready = forwarder.ready.lock();
        if ready.shards.last() != Some(&shard) {
            ready.shards.push(shard);
        }
        drop(ready);
        forwarder.wake.notify_one();
    }
}

fn local_destination(leader: &dyn LocalLeader) -> Destination {
    let (_, term) = leader.shard_and_term();
    Destination { node: None, term }
}

impl TicketIssuer for Lanes {
    fn mark_non_blocking(&self, shard: ShardId, frame_number: u64) {
        self.update_and_wake(shard, |lane| lane.mark_non_blocking(frame_number));
    }

    fn complete(&self, shard: ShardId, frame_number: u64) -> Option<QueuedForward> {
        self.update_and_wake(shard, |lane| lane.complete(frame_number))
    }

    fn refuse(&self, shard: ShardId, frame_number: u64) {
        self.mark_refused(shard, frame_number);
    }
}

/// The operations of [`Lanes`] that a [`LaneTicket`] uses.
trait TicketIssuer: Send + Sync {
    fn mark_non_blocking(&self, shard: ShardId, frame_number: u64);
    fn complete(&self, shard: ShardId, frame_number: u64) -> Option<QueuedForward>;
    fn refuse(&self, shard: ShardId, frame_number: u64);
}

/// Identifies a stanza in its forwarding queue (lane) while a leader on this router processes it.
#[derive(Debug)]
pub struct LaneTicket {
    /// Weak to avoid a reference cycle: the forwarding queues may hold the stanzas that this stanza causes.
    lanes: Weak<dyn TicketIssuer>,
    pub shard: ShardId,
    frame_number: u64,
    is_non_blocking: AtomicBool,
}

impl LaneTicket {
    /// Stops the stanza from blocking its forwarding queue, because it now waits only for the stanzas that it has
    /// caused.
    pub fn mark_non_blocking(&self) {
        let was_non_blocking = self.is_non_blocking.swap(true, Ordering::Relaxed);
        if !was_non_blocking && let Some(lanes) = self.lanes.upgrade() {
            lanes.mark_non_blocking(self.shard, self.frame_number);
        }
    }

    /// Removes the stanza from its forwarding queue, and marks the ack guard that it was queued with as done.
    pub fn mark_done(&self) {
        if let Some(pending) = self.complete() {
            pending.forward.mark_done();
        }
    }

    /// Removes the stanza from its forwarding queue, and returns the ack guard that it was queued with.
    pub fn take_original_guard(&self) -> AckGuard {
        let Some(mut pending) = self.complete() else { return AckGuard::default() };
        pending.forward.take_guard()
    }

    /// Requeues the stanza, which is retransmitted at the next tick or to the next leader.
    pub fn refuse(&self) {
        if let Some(lanes) = self.lanes.upgrade() {
            lanes.refuse(self.shard, self.frame_number);
        }
    }

    fn complete(&self) -> Option<QueuedForward> {
        self.lanes.upgrade()?.complete(self.shard, self.frame_number)
    }
}

#[cfg(test)]
mod tests {
    use vesta_xmpp::{Envelope, PresenceType};

    use super::*;

    #[test]
    fn accepted_burst_in_every_lane_leaves_space_for_other_stanzas() {
        let lanes = Lanes::new(16);
        for shard in (0..4).cycle().take(64).map(ShardId) {
            let routed =
                RoutedStanza::untracked(Arc::new(Envelope::new(StanzaType::Presence(PresenceType::Available))));
            let mut item = QueuedForward::new(ForwardItem::Single(routed));
            item.is_accepted = true;
            lanes.push([(shard, item)]);
        }
        assert!(!lanes.is_full(ShardId(0), 4));
    }

    /// If the probe were dropped, a contact that went offline would appear online forever.
    #[test]
    fn deferred_presence_probe_is_released_once_the_backlog_shrinks() {
        let lanes = Lanes::new(16);
        let shard = ShardId(0);
        let probe = || Arc::new(Envelope::new(StanzaType::Presence(PresenceType::Probe)));
        for _ in 0..16 {
            let routed = RoutedStanza::untracked(probe());
            lanes.push([(shard, QueuedForward::new(ForwardItem::Single(routed)))]);
        }
        assert!(lanes.is_full(shard, 2) && !lanes.is_full(ShardId(1), 2));
        let jid = |text: &str| Jid::parse(text).expect("a JID");
        let addresses = (jid("juliet@example.com/balcony"), jid("coven@rooms.example.com/firstwitch"));
        for _ in 0..2 {
            lanes.defer_probe(addresses.0.clone(), addresses.1.clone());
        }
        assert!(lanes.take_deferred_probes().is_empty());
        drop(lanes.with_lane(shard, |lane| lane.take_if(|_| true)));
        assert_eq!(lanes.take_deferred_probes(), [addresses]);
        assert!(lanes.take_deferred_probes().is_empty());
    }
}
