//! The router's links to connection managers.
//!
//! Stanza processing never waits for a link. If a link is full, a stanza stays in its session's outbox (the session is
//! *lagging*), and `Accepted` frames and control frames stay in the link's send queue. The link's writer sends them
//! when there is capacity.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use smallvec::SmallVec;
use tokio::sync::{Notify, mpsc};
use tokio_util::sync::CancellationToken;
use vesta_engine::SessionKey;
use vesta_telemetry::QueueLevel;
use vesta_wire::attach::{DeliveryTarget, PROTOCOL_VERSION, ToManager};
use vesta_wire::pool::PoolSlot;
use vesta_wire::{Epoch, ManagerName, Sequence, SessionId, ShardId, Term};
use vesta_xmpp::hash::HashMap;
use vesta_xmpp::{Envelope, StreamError};

use super::{AckGuard, MessageId};
use crate::metrics::{BroadcastCopyCounter, queues};

/// The maximum number of control frames queued for one link. Exceeding it closes the link, because its manager is not
/// reading.
const CONTROL_FRAMES_MAX: usize = 65_536;
/// The maximum number of stanzas that await a receipt on one link. Exceeding it closes the link.
const IN_FLIGHT_STANZAS_MAX: usize = 65_536;

/// The sending side of one link to a connection manager.
#[derive(Debug)]
pub struct ManagerHandle {
    pub name: ManagerName,
    pub protocol_version: u32,
    pub slot: PoolSlot,
    pub(super) sender: mpsc::Sender<ToManager>,
    send_queue: Mutex<SendQueue>,
    wake: Notify,
    /// Whether the link's reader is processing a batch of frames. `Accepted` frames are sent at the end of the batch.
    in_batch: AtomicBool,
    /// Cancelled when one of the link's queues exceeds its limit, which closes the link.
    overflow_token: CancellationToken,
    closed: AtomicBool,
    /// The stanzas that await the connection manager's receipt. `None` if the manager runs in this process.
    in_flight: Option<Mutex<InFlightQueue>>,
    /// Notified of each receipt, and when the link closes.
    receipt_received: Notify,
    broadcast_copies: BroadcastCopyCounter,
}

#[derive(Debug, Default)]
struct InFlightQueue {
    /// The number of the last receipt that the router has requested.
    last_requested_receipt: u64,
    /// The number of the last receipt that the manager has sent.
    last_acked_receipt: u64,
    /// The number of stanzas that the manager has refused on this link.
    refused_count: u64,
    /// Each stanza with its receipt number, oldest first.
    stanzas: VecDeque<(u64, InFlightStanza)>,
}

/// A stanza that was sent to a manager, and whose receipt (the manager's ack) has not arrived.
#[derive(Debug)]
pub struct InFlightStanza {
    pub shard: ShardId,
    /// The term of the leadership that sent the stanza. The link may outlive that leadership.
    pub term: Term,
    pub stanza: Arc<Envelope>,
    pub targets: SmallVec<[DeliveryTarget; 1]>,
    pub guard: AckGuard,
}

/// The work that waits for the link's writer.
#[derive(Debug, Default)]
struct SendQueue {
    control_frames: VecDeque<ToManager>,
    /// Each session's next `Accepted` frame. A newer ack replaces an older one.
    pending_acks: HashMap<SessionId, PendingAck>,
    lagging_sessions: VecDeque<SessionId>,
}

/// The contents of an `Accepted` frame that has not been sent yet.
#[derive(Clone, Copy, Debug)]
struct PendingAck {
    epoch: Epoch,
    sequence: Sequence,
    uncommitted_count: u32,
}

impl PendingAck {
    fn into_frame(self, session: SessionId) -> ToManager {
        let Self { epoch, sequence, uncommitted_count } = self;
        ToManager::Accepted { session, epoch, sequence, uncommitted_count }
    }
}

/// The next item for a link's writer to send.
pub enum NextToSend {
    Frame(ToManager),
    /// The next stanza in this session's outbox.
    Session(SessionId),
}

impl ManagerHandle {
    /// With `wants_receipts`, a stanza's guard is held until the manager confirms the stanza, so that two nodes have it
    /// before it is acked.
    pub fn new(name: ManagerName, sender: mpsc::Sender<ToManager>, wants_receipts: bool) -> Self {
        Self {
            in_flight: wants_receipts.then(Mutex::default),
            name,
            protocol_version: PROTOCOL_VERSION,
            slot: PoolSlot::default(),
            sender,
            send_queue: Mutex::default(),
            wake: Notify::new(),
            in_batch: AtomicBool::new(false),
            overflow_token: CancellationToken::new(),
            closed: AtomicBool::new(false),
            receipt_received: Notify::new(),
            broadcast_copies: BroadcastCopyCounter::default(),
        }
    }

    /// Sets the manager's protocol version, and the counter of broadcast messages sent over the link.
    pub fn with_version_and_counter(self, protocol_version: u32, broadcast_copies: BroadcastCopyCounter) -> Self {
        Self { protocol_version, broadcast_copies, ..self }
    }

    /// The fill level of the queues of frames that await sending or a receipt.
    pub fn queue_level(&self) -> QueueLevel {
        let unconfirmed = self.in_flight.as_ref().map_or(0, |it| it.lock().stanzas.len());
        let unsent =
            self.send_queue.lock().control_frames.len() + vesta_wire::link::fill_level(&self.sender).item_count;
        QueueLevel::new(unconfirmed, IN_FLIGHT_STANZAS_MAX).merge(QueueLevel::new(unsent, CONTROL_FRAMES_MAX))
    }

    fn close_on_overflow(&self) {
        queues::MANAGER_LINK_QUEUE.record_overflow();
        self.overflow_token.cancel();
    }

    /// Marks the link as closed, which must happen before its sessions are looked up. Returns the stanzas that may not
    /// have arrived.
    pub fn mark_closed(&self) -> Vec<InFlightStanza> {
        self.closed.store(true, Ordering::SeqCst);
        self.receipt_received.notify_waiters();
        let Some(in_flight) = &self.in_flight else { return Vec::new() };
        std::mem::take(&mut in_flight.lock().stanzas).into_iter().map(|(_, stanza)| stanza).collect()
    }

    /// Marks the in-flight stanzas numbered up to `receipt` as done, except the `refused` ones, which are returned.
    pub fn handle_receipt(&self, receipt: u64, refused: &[u64]) -> Vec<InFlightStanza> {
        let mut refused_stanzas = Vec::new();
        let Some(in_flight) = &self.in_flight else { return refused_stanzas };
        let acked: SmallVec<[(u64, InFlightStanza); 4]> = {
            let mut in_flight = in_flight.lock();
            in_flight.last_acked_receipt = receipt;
            in_flight.refused_count += refused.len() as u64;
            let count = in_flight.stanzas.partition_point(|(number, _)| *number <= receipt);
            in_flight.stanzas.drain(..count).collect()
        };
        self.receipt_received.notify_waiters();
        // Complete the guards outside the lock, because completing a frame may deliver its response over this link.
        for (number, stanza) in acked {
            if refused.contains(&number) { refused_stanzas.push(stanza) } else { stanza.guard.mark_done() }
        }
        refused_stanzas
    }

    /// Waits for the receipts of all stanzas sent so far. Returns `false` if the manager refused one or the link has
    /// closed.
    pub async fn wait_for_receipts(&self) -> bool {
        let Some(in_flight) = &self.in_flight else { return !self.is_closed() };
        let counters = || {
            let in_flight = in_flight.lock();
            (in_flight.last_requested_receipt, in_flight.last_acked_receipt, in_flight.refused_count)
        };
        let (last_requested, _, refused_before) = counters();
        loop {
            let mut receipt_received = std::pin::pin!(self.receipt_received.notified());
            receipt_received.as_mut().enable();
            if self.is_closed() {
                return false;
            }
            let (_, last_acked, refused) = counters();
            if last_acked >= last_requested {
                return refused == refused_before;
            }
            receipt_received.await;
        }
    }

    /// Joins `guard` to a message in flight, so that the guard also waits for that message's receipt.
    pub fn join_guard_to_message(&self, shard: ShardId, message: MessageId, guard: &AckGuard) {
        let Some(in_flight) = &self.in_flight else { return };
        let mut in_flight = in_flight.lock();
        for (_, sent) in &mut in_flight.stanzas {
            if sent.shard == shard && message.matches(&sent.stanza) {
                sent.guard.join(guard);
            }
        }
    }

    /// Joins `guard` to a session's last stanza in flight, so that the guard also waits for that stanza's receipt.
    pub fn join_guard_to_last_stanza(&self, session: SessionId, guard: &AckGuard) {
        let Some(in_flight) = &self.in_flight else { return };
        let is_for_session = |it: &InFlightStanza| {
            it.shard == session.shard && it.targets.iter().any(|to| to.session_number == session.number)
        };
        if let Some((_, last)) = in_flight.lock().stanzas.iter_mut().rfind(|(_, it)| is_for_session(it)) {
            last.guard.join(guard);
        }
    }

    /// Calls `visit` with each of a session's stanzas that await a receipt, and with its sequence in that session.
    pub fn for_each_in_flight(&self, session: SessionId, mut visit: impl FnMut(Sequence, &InFlightStanza)) {
        let Some(in_flight) = &self.in_flight else { return };
        for (_, stanza) in in_flight.lock().stanzas.iter().filter(|(_, it)| it.shard == session.shard) {
            for target in stanza.targets.iter().filter(|target| target.session_number == session.number) {
                visit(target.sequence, stanza);
            }
        }
    }

    pub fn is_closed(&self) -> bool {
        self.closed.load(Ordering::SeqCst)
    }

    /// Sends a control frame, in order with other control frames and never behind a later stanza.
    pub fn send(&self, frame: ToManager) {
        let mut send_queue = self.send_queue.lock();
        if send_queue.control_frames.is_empty() {
            match self.sender.try_send(frame) {
                Ok(()) | Err(mpsc::error::TrySendError::Closed(_)) => return,
                Err(mpsc::error::TrySendError::Full(frame)) => send_queue.control_frames.push_back(frame),
            }
        } else if send_queue.control_frames.len() < CONTROL_FRAMES_MAX {
            send_queue.control_frames.push_back(frame);
        } else {
            self.close_on_overflow();
        }
        drop(send_queue);
        self.wake.notify_one();
    }

    /// Sends a stanza unless the link is full or closed. If this returns `false`, the stanza must stay in its outbox.
    pub fn try_deliver(&self, frame: ToManager, guard: &AckGuard) -> bool {
        let send_queue = self.send_queue.lock();
        if !send_queue.control_frames.is_empty() {
            // The stanza must not overtake the queued control frames.
            return false;
        }
        let Ok(permit) = self.sender.try_reserve() else { return false };
        self.deliver(permit, frame, guard)
    }

    /// Sends a stanza, and holds its guard until the manager confirms it. Returns `false` if the link has closed.
    pub fn deliver(&self, permit: mpsc::Permit<'_, ToManager>, mut frame: ToManager, guard: &AckGuard) -> bool {
        if let ToManager::Deliver { stanza, trace, .. } = &mut frame {
            *trace = guard.trace();
            self.broadcast_copies.count_sent(stanza);
        }
        if let (Some(in_flight), ToManager::Deliver { shard, term, targets, stanza, receipt_number, .. }) =
            (&self.in_flight, &mut frame)
        {
            let mut in_flight = in_flight.lock();
            // `mark_closed` sets the flag before it takes the stanzas, so a stanza that passes this check is never
            // missed.
            if self.is_closed() {
                return false;
            }
            in_flight.last_requested_receipt += 1;
            *receipt_number = in_flight.last_requested_receipt;
            // The stanza is kept until its receipt only if something waits for that receipt.
            if guard.is_awaited() {
                let targets = targets.iter().cloned().collect();
                let shard = *shard;
                let term = *term;
                let stanza = stanza.clone();
                let guard = guard.clone();
                let stanza = InFlightStanza { shard, term, stanza, targets, guard };
                in_flight.stanzas.push_back((*receipt_number, stanza));
                if in_flight.stanzas.len() > IN_FLIGHT_STANZAS_MAX {
                    self.close_on_overflow();
                }
            }
        }
        permit.send(frame);
        true
    }

    pub fn close_session(&self, shard: ShardId, key: SessionKey, error: StreamError) {
        self.send(ToManager::Close {
            session: SessionId { shard, number: key.number },
            epoch: Epoch(key.epoch),
            error,
        });
    }

    /// Marks a session as lagging, so that the link's writer drains its outbox.
    pub fn mark_lagging(&self, session: SessionId) {
        self.send_queue.lock().lagging_sessions.push_back(session);
        self.wake.notify_one();
    }

    /// Queues an `Accepted` frame, which acks a session's inbound frames up to `sequence`.
    pub fn queue_accepted_ack(&self, session: SessionId, epoch: Epoch, sequence: Sequence, uncommitted_count: u32) {
        self.send_queue.lock().pending_acks.insert(session, PendingAck { epoch, sequence, uncommitted_count });
        // `end_batch` clears `in_batch` before it flushes. So either that flush sees the ack just queued, or this check
        // sees the flag cleared and wakes the writer.
        if !self.in_batch.load(Ordering::SeqCst) {
            self.wake.notify_one();
        }
    }

    /// Starts a batch of inbound frames, during which `Accepted` frames are only queued.
    pub fn begin_batch(&self) {
        self.in_batch.store(true, Ordering::SeqCst);
    }

    /// Ends a batch, and sends the `Accepted` frames that were queued during it.
    pub fn end_batch(&self) {
        self.in_batch.store(false, Ordering::SeqCst);
        let mut send_queue = self.send_queue.lock();
        if !send_queue.control_frames.is_empty() {
            return;
        }
        let SendQueue { pending_acks, .. } = &mut *send_queue;
        // Sends acks until the link is full, and keeps the rest for the link's writer.
        let mut is_link_full = false;
        pending_acks.retain(|&session, ack| {
            if !is_link_full {
                let result = self.sender.try_send(ack.into_frame(session));
                is_link_full = result.is_err();
            }
            is_link_full
        });
        if is_link_full {
            self.wake.notify_one();
        }
    }

    /// Waits for a frame and for capacity to send it. Returns `None` if the link must close.
    pub async fn next_to_send(&self) -> Option<(mpsc::Permit<'_, ToManager>, NextToSend)> {
        self.overflow_token.run_until_cancelled(self.wait_for_next()).await?
    }

    async fn wait_for_next(&self) -> Option<(mpsc::Permit<'_, ToManager>, NextToSend)> {
        loop {
            let notified = self.wake.notified();
            if self.is_idle() {
                tokio::select! {
                    () = notified => continue,
                    () = self.sender.closed() => return None,
                }
            }
            let permit = self.sender.reserve().await.ok()?;
            if let Some(next) = self.pop_next() {
                return Some((permit, next));
            }
        }
    }

    #[cfg(test)]
    pub fn lagging_session_count(&self) -> usize {
        self.send_queue.lock().lagging_sessions.len()
    }

    fn is_idle(&self) -> bool {
        let send_queue = self.send_queue.lock();
        send_queue.control_frames.is_empty()
            && send_queue.pending_acks.is_empty()
            && send_queue.lagging_sessions.is_empty()
    }

    /// Takes the writer's next item: control frames go first, then acks, then the stanzas of lagging sessions.
    fn pop_next(&self) -> Option<NextToSend> {
        let mut send_queue = self.send_queue.lock();
        if let Some(frame) = send_queue.control_frames.pop_front() {
            return Some(NextToSend::Frame(frame));
        }
        if let Some(&session) = send_queue.pending_acks.keys().next()
            && let Some(ack) = send_queue.pending_acks.remove(&session)
        {
            return Some(NextToSend::Frame(ack.into_frame(session)));
        }
        send_queue.lagging_sessions.pop_front().map(NextToSend::Session)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use vesta_telemetry::Trace;
    use vesta_xmpp::{MessageType, StanzaType};

    use super::*;
    use crate::clock;
    use crate::routing::manager_registry::ManagerRegistry;

    fn name(incarnation: u64) -> ManagerName {
        ManagerName { name: "cm-1".into(), incarnation }
    }

    fn new_manager_handle(capacity: usize) -> (Arc<ManagerHandle>, mpsc::Receiver<ToManager>) {
        let (sender, receiver) = mpsc::channel(capacity);
        (Arc::new(ManagerHandle::new(name(1), sender, true)), receiver)
    }

    /// A manager that has connected to this router twice drops the second link. The first link must stay in use.
    #[test]
    fn closing_a_duplicate_link_keeps_the_first_in_use() {
        let managers = ManagerRegistry::default();
        let now = clock::monotonic_now();
        let [(first, _a), (second, _b)] = [new_manager_handle(1), new_manager_handle(1)];
        managers.attach(first.clone(), now);
        managers.attach(second.clone(), now);
        assert!(managers.link(&name(1), ShardId(0)).is_some_and(|link| Arc::ptr_eq(&link, &second)));
        managers.detach(&second, now);
        assert!(managers.link(&name(1), ShardId(0)).is_some_and(|link| Arc::ptr_eq(&link, &first)));
        managers.detach(&first, now);
        assert!(managers.link(&name(1), ShardId(0)).is_none());
    }

    #[tokio::test]
    async fn control_frames_keep_their_order_when_the_link_is_full() {
        let (link, mut receiver) = new_manager_handle(1);
        for shard in 0..3 {
            let leader = vesta_wire::attach::Leader { shard: ShardId(shard), term: Default::default(), node: None };
            link.send(ToManager::Leaders(vec![leader]));
        }
        assert!(!link.try_deliver(ToManager::Pong, &AckGuard::none()));
        let mut shards = Vec::new();
        while shards.len() < 3 {
            if let Some(ToManager::Leaders(leaders)) = receiver.recv().await {
                shards.push(leaders[0].shard.0);
            }
            if shards.len() < 3 {
                let (permit, next) = link.next_to_send().await.expect("the link is up");
                let NextToSend::Frame(frame) = next else { panic!("no session lags") };
                permit.send(frame);
            }
        }
        assert_eq!(shards, [0, 1, 2]);
    }

    #[test]
    fn acks_in_a_batch_are_coalesced_per_session() {
        let (link, mut receiver) = new_manager_handle(8);
        let session = SessionId { shard: ShardId(0), number: 1 };
        link.begin_batch();
        link.queue_accepted_ack(session, Epoch(1), Sequence(1), 0);
        link.queue_accepted_ack(session, Epoch(1), Sequence(2), 0);
        link.end_batch();
        assert!(matches!(receiver.try_recv(), Ok(ToManager::Accepted { sequence: Sequence(2), .. })));
        assert!(receiver.try_recv().is_err());
    }

    #[test]
    fn manager_is_lost_after_the_grace_period_or_when_it_restarts() {
        let managers = ManagerRegistry::default();
        let start = clock::monotonic_now();
        let grace = Duration::from_secs(5);
        let later = start + Duration::from_secs(6);
        let (link, _receiver) = new_manager_handle(1);
        assert!(!managers.is_lost(&name(1), start, start, grace));
        assert!(managers.is_lost(&name(1), start, later, grace));
        managers.attach(link.clone(), start);
        assert!(!managers.is_lost(&name(1), start, later, grace));
        assert!(managers.is_lost(&name(0), start, start, grace));
        managers.detach(&link, later);
        assert!(!managers.is_lost(&name(1), start, later, grace));
        let much_later = later + Duration::from_secs(6);
        assert!(managers.is_lost(&name(1), start, much_later, grace));
        managers.forget_lost_managers(much_later, grace);
        assert!(managers.by_name.lock().is_empty());
        assert!(
            managers.is_lost(&name(1), start, much_later, grace),
            "a manager stays lost after its entry is removed"
        );
    }

    /// A delivery frame with a stored message.
    fn message() -> ToManager {
        let stanza = Envelope { logged: 7, ..Envelope::new(StanzaType::Message(MessageType::Chat)) };
        ToManager::Deliver {
            shard: ShardId(0),
            term: Term(1),
            targets: Vec::new(),
            stanza: Arc::new(stanza),
            receipt_number: 0,
            trace: Trace::NONE,
        }
    }

    /// P1: an offline message is removed from the store's queue once a manager has acked it.
    #[tokio::test]
    async fn wait_for_receipts_is_false_when_the_manager_refuses_a_delivery() {
        let (link, _receiver) = new_manager_handle(8);
        let receipts: [(u64, &[u64], bool); 3] = [(1, &[], true), (2, &[2], false), (3, &[], true)];
        for (receipt, refused, expected) in receipts {
            assert!(link.try_deliver(message(), &AckGuard::none()));
            let (are_all_received, _) =
                tokio::join!(link.wait_for_receipts(), async { link.handle_receipt(receipt, refused) });
            assert_eq!(are_all_received, expected, "{receipt}");
        }
    }

    /// Without a limit on each link's unacked deliveries, only the senders' flow-control windows would bound their
    /// number (P7).
    #[tokio::test]
    async fn manager_that_never_acks_deliveries_is_disconnected() {
        let (link, _receiver) = new_manager_handle(IN_FLIGHT_STANZAS_MAX + 1);
        let mut awaited = AckGuard::none();
        awaited.join(&AckGuard::none());
        for _ in 0..=IN_FLIGHT_STANZAS_MAX {
            assert!(link.try_deliver(message(), &awaited));
        }
        assert!(link.next_to_send().await.is_none());
    }

    #[tokio::test]
    async fn a_manager_that_does_not_read_loses_its_link() {
        let (link, _receiver) = new_manager_handle(1);
        for _ in 0..=CONTROL_FRAMES_MAX + 1 {
            link.send(ToManager::Pong);
        }
        assert!(link.next_to_send().await.is_none());
    }

    #[test]
    fn two_live_managers_with_one_name_both_keep_their_sessions() {
        let managers = ManagerRegistry::default();
        let now = crate::clock::monotonic_now();
        let grace = Duration::from_secs(5);
        let links =
            [1, 2].map(|incarnation| Arc::new(ManagerHandle::new(name(incarnation), mpsc::channel(1).0, false)));
        links.iter().for_each(|link| managers.attach(link.clone(), now));
        assert!(
            links.iter().all(|link| managers.is_newest_link(link) && !managers.is_lost(&link.name, now, now, grace))
        );
        managers.detach(&links[0], now);
        assert!(managers.is_lost(&name(1), now, now, grace), "a superseded process gets no grace period");
    }
}
