//! The task that sends the stanzas in the per-shard queues ([`Lanes`]) to their shards' leaders. Refused and lost
//! stanzas are retransmitted in order, and bounced after a timeout.
//!
//! Two routers have a pool of links. Each *slot* of the pool carries some of the shards, and has its own task.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::mpsc;
use vesta_wire::attach::PROTOCOL_VERSION;
use vesta_wire::forward::{BroadcastPart, FromOwner, ToOwner};
use vesta_wire::pool::PoolSlot;
use vesta_wire::{NodeId, ShardId, Term, levels};
use vesta_xmpp::StanzaError;
use vesta_xmpp::hash::HashMap;
use vesta_xmpp::stanza_error::Condition;

use crate::clock;
use crate::metrics::BroadcastCopyCounter;
use crate::router::Router;

use crate::routing::lane::Destination;
use crate::routing::lanes::{BATCH_SIZE, Lanes, ReadyLanes};
use crate::routing::queued::{self, ForwardItem, QueuedForward};
use crate::shard::leader::ShardLeader;

/// The interval at which timeouts are checked, and reconnections and retransmissions are attempted.
const TICK_INTERVAL: Duration = Duration::from_millis(250);
/// How many ticks a new link spends at most in [`wait_for_known_leadership`].
const LEADERSHIP_WAIT_TICKS: u32 = 4;

/// Once the addresses of a frame's recipients have this many bytes, no further broadcast part joins the frame. That
/// keeps the frame within a gRPC message.
const FRAME_RECIPIENT_BYTES_MAX: usize = 4 << 20;

/// What a link's task reports to the forwarding task.
enum Event {
    LinkUp(NodeId, mpsc::Sender<ToOwner>),
    LinkDown(NodeId),
    Replies(NodeId, Vec<FromOwner>),
}

/// Serves the shards of one slot, with its own link to each router.
struct Forwarder {
    slot: PoolSlot,
    router: Arc<Router>,
    lanes: Arc<Lanes>,
    events: mpsc::Sender<Event>,
    peers: HashMap<NodeId, Peer>,
    /// The shards whose link was full at the last flush.
    waiting_for_link: Vec<ShardId>,
    /// When each shard last answered a stanza, or waited for a link that was answering.
    last_progress_at: HashMap<ShardId, Instant>,
}

/// Another router, and the link to it.
#[derive(Default)]
struct Peer {
    /// `None` while the link is down.
    sender: Option<mpsc::Sender<ToOwner>>,
    is_connecting: bool,
    /// Whether the feature level allows one frame to carry the parts of a broadcast for several shards.
    takes_broadcast_parts: bool,
    broadcast_copies: BroadcastCopyCounter,
    last_frame_number: u64,
    /// The shard of each unanswered frame, by frame number.
    in_flight: HashMap<u64, ShardId>,
    open_frame: Option<OpenFrame>,
    last_reply_at: Option<Instant>,
}

/// A frame that further parts of the same broadcast may still join.
struct OpenFrame {
    frame: ToOwner,
    push_number: u64,
    recipient_bytes: usize,
}

impl Peer {
    /// Adds an item to the open frame, or begins another frame. Either way the item gets the next frame number.
    /// Returns `false`, without adding the item, if the link is full.
    fn add(&mut self, router: &Router, item: &QueuedForward, shard: ShardId, starts_retransmission: bool) -> bool {
        let (ingress, stanza, recipients, term) = match &item.forward {
            ForwardItem::Single(routed) => (routed.ingress, &routed.stanza, Vec::new(), Term(0)),
            ForwardItem::Broadcast(part) => (None, &part.stanza, part.recipients.to_vec(), part.term),
        };
        let recipient_bytes = recipients.iter().map(|it| it.as_str().len()).sum();
        // Parts of one broadcast have the same push number, the serial number of the `Lanes::push` that queued them.
        // They share a frame if their flags and keys agree too. An item that a local leader gave back has the number 0,
        // and never shares a frame.
        if let Some(open) = &mut self.open_frame
            && let ToOwner::Stanza { stanza: first, further_parts, .. } = &mut open.frame
            && item.push_number > 0
            && open.push_number == item.push_number
            && first.flags == stanza.flags
            && first.dedup_key() == stanza.dedup_key()
            && open.recipient_bytes < FRAME_RECIPIENT_BYTES_MAX
            && self.takes_broadcast_parts
        {
            open.recipient_bytes += recipient_bytes;
            further_parts.push(BroadcastPart { shard, starts_retransmission, recipients });
        } else {
            self.send_open_frame();
            let has_room = self.sender.as_ref().is_some_and(|sender| sender.capacity() > 0);
            if !has_room {
                return false;
            }
            router.metrics.stanzas_forwarded.inc();
            self.broadcast_copies.count_sent(stanza);
            let frame = ToOwner::Stanza {
                request_number: self.last_frame_number + 1,
                shard,
                ingress,
                starts_retransmission,
                stanza: stanza.clone(),
                recipients,
                term,
                trace: item.forward.guard().trace(),
                further_parts: Vec::new(),
            };
            self.open_frame = Some(OpenFrame { frame, push_number: item.push_number, recipient_bytes });
        }
        self.last_frame_number += 1;
        self.in_flight.insert(self.last_frame_number, shard);
        true
    }

    fn send_open_frame(&mut self) {
        let Some(open) = self.open_frame.take() else { return };
        let Some(sender) = &self.sender else { return };
        // The link had room, and has no other sender. If it has closed, `Event::LinkDown` requeues the items.
        let _ = sender.try_send(open.frame);
    }
}

/// Forwards the stanzas of the shards that `slot` covers, until the router stops.
pub async fn run(router: Arc<Router>, lanes: Arc<Lanes>, slot: PoolSlot) {
    let (sender, mut events) = mpsc::channel(4 * BATCH_SIZE);
    let mut task = Forwarder {
        slot,
        router,
        lanes: lanes.clone(),
        events: sender,
        peers: HashMap::default(),
        waiting_for_link: Vec::new(),
        last_progress_at: HashMap::default(),
    };
    let mut tick = tokio::time::interval(TICK_INTERVAL);
    tick.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            biased;
            _ = tick.tick() => task.tick(clock::monotonic_now()),
            Some(event) = events.recv() => task.handle_event(event),
            () = lanes.wait_until_ready(slot) => task.flush(),
        }
        task.router.metrics.forward_queue_length.set(lanes.pending_count() as i64);
    }
}

/// The result of an attempt to send a lane's first item.
enum SendOutcome {
    /// The item has left the lane, so the next one can follow.
    Dispatched,
    /// The lane cannot advance now.
    Blocked,
}

impl Forwarder {
    fn shards(&self) -> impl Iterator<Item = ShardId> + use<> {
        let slot = self.slot;
        self.lanes.shards().filter(move |shard| slot.covers(*shard))
    }

    /// Sends the ready lanes' items in the order in which they were queued, so that the parts of a broadcast are
    /// consecutive.
    fn flush(&mut self) {
        let ReadyLanes { mut shards, last_push_number } = self.lanes.take_ready(self.slot);
        shards.append(&mut self.waiting_for_link);
        shards.sort_unstable();
        shards.dedup();
        // A lane's first item as a key for a min-heap. `None` if the lane is empty or the item was pushed after this
        // flush began.
        let head = |lanes: &Lanes, shard| {
            let number = lanes.with_lane(shard, |lane| lane.peek().map(|it| it.push_number))?;
            (number <= last_push_number).then_some(Reverse((number, shard)))
        };
        let mut heads = BinaryHeap::from_iter(shards.into_iter().filter_map(|shard| head(&self.lanes, shard)));
        while let Some(Reverse((_, shard))) = heads.pop() {
            let outcome = self.send_next(shard);
            if let SendOutcome::Dispatched = outcome
                && let Some(next_head) = head(&self.lanes, shard)
            {
                heads.push(next_head);
            }
        }
        self.peers.values_mut().for_each(Peer::send_open_frame);
    }

    /// Sends a lane's first item to the shard's leader, on this router or on another one.
    fn send_next(&mut self, shard: ShardId) -> SendOutcome {
        if let Some(local_leader) = self.router.active_shard_leader(shard) {
            return self.submit_next(&local_leader);
        }
        let Some(node) = self.leader(shard) else { return SendOutcome::Blocked };
        self.forward_next(shard, node)
    }

    fn submit_next(&mut self, local_leader: &Arc<ShardLeader>) -> SendOutcome {
        let Some(forward) = self.lanes.take_next_for_local_leader(&**local_leader) else { return SendOutcome::Blocked };
        let is_taken = local_leader.accept_forward(forward);
        if is_taken { SendOutcome::Dispatched } else { SendOutcome::Blocked }
    }

    /// Sends a lane's first item on the link to `node`. Starts to connect if that link is down.
    fn forward_next(&mut self, shard: ShardId, node: NodeId) -> SendOutcome {
        let peer = self.peers.entry(node).or_default();
        if peer.sender.is_none() {
            self.connect(node);
            return SendOutcome::Blocked;
        }
        peer.takes_broadcast_parts =
            peer.takes_broadcast_parts || self.router.feature_level() >= levels::BROADCAST_PARTS;
        let destination = Destination { node: Some(node), term: self.router.leader(shard).term };
        self.lanes.with_lane(shard, |lane| {
            let Some(item) = lane.peek_next_for(destination) else { return SendOutcome::Blocked };
            let starts_retransmission = lane.needs_restart_flag(node);
            let was_added = peer.add(&self.router, item, shard, starts_retransmission);
            if !was_added {
                self.waiting_for_link.push(shard);
                return SendOutcome::Blocked;
            }
            if let Some(item) = lane.take_next() {
                lane.mark_sent(destination, peer.last_frame_number, item.mark_sent());
            }
            SendOutcome::Dispatched
        })
    }

    /// The node to send a shard's stanzas to: its leader, or one of its voters if the leader is unknown and there is no
    /// local replica. A voter replies with the leader.
    fn leader(&self, shard: ShardId) -> Option<NodeId> {
        let own = self.router.node_id();
        if let Some(known) = self.router.leader(shard).node {
            return if known == own { None } else { Some(known) };
        }
        let has_local_replica = self.router.shard_group(shard).is_some();
        if has_local_replica {
            return None;
        }
        let meta = self.router.meta_group()?;
        let voters = meta.read(|machine| machine.0.placement(shard).map_or(Vec::new(), |it| it.voters.clone()));
        let is_linked = |node: &NodeId| self.peers.get(node).is_some_and(|peer| peer.sender.is_some());
        voters.iter().copied().find(is_linked).or_else(|| voters.iter().copied().find(|node| *node != own))
    }

    fn handle_event(&mut self, event: Event) {
        match event {
            Event::LinkUp(node, sender) => {
                let peer = self.peers.entry(node).or_default();
                peer.sender = Some(sender);
                peer.broadcast_copies = self.router.metrics.new_copy_counter();
                self.wake_all();
            }
            Event::LinkDown(node) => self.handle_link_down(node),
            Event::Replies(node, answers) => {
                self.peers.entry(node).or_default().last_reply_at = Some(clock::monotonic_now());
                for answer in answers {
                    self.handle_reply(node, answer);
                }
                // The link may have capacity again. Waking one shard causes a flush, which tries all waiting shards.
                if let Some(shard) = self.waiting_for_link.first() {
                    self.lanes.wake_shard(*shard);
                }
            }
        }
    }

    /// Requeues the items that were in flight on a lost link.
    fn handle_link_down(&mut self, node: NodeId) {
        if let Some(peer) = self.peers.get_mut(&node) {
            peer.sender = None;
            peer.is_connecting = false;
            peer.in_flight.clear();
        }
        for shard in self.shards() {
            self.lanes.with_lane(shard, |lane| {
                lane.in_flight_to(node).for_each(QueuedForward::mark_link_lost);
                lane.on_link_lost(node);
            });
        }
        // Without a local replica, another voter must be asked for the leader.
        self.router.forget_leader(node);
    }

    fn handle_reply(&mut self, node: NodeId, answer: FromOwner) {
        match answer {
            FromOwner::Done { request_numbers } => {
                for request_number in request_numbers {
                    if let Some(pending) = self.complete_frame(node, request_number) {
                        pending.forward.mark_done();
                    }
                }
            }
            FromOwner::Failed { request_number, error } => {
                if let Some(pending) = self.complete_frame(node, request_number) {
                    pending.forward.fail(&self.router, &error);
                }
            }
            // Retransmitted on the next tick, or immediately if the reply names a new leader.
            FromOwner::NotLeader { request_number, leader } => {
                if let Some(shard) = self.take_in_flight(node, request_number) {
                    self.lanes.mark_refused(shard, request_number);
                    self.router.learn_leader(leader);
                }
            }
        }
    }

    fn take_in_flight(&mut self, node: NodeId, number: u64) -> Option<ShardId> {
        self.peers.get_mut(&node)?.in_flight.remove(&number)
    }

    /// Removes an answered frame from its shard's forwarding queue once the reply is final, and wakes that queue if it
    /// has more stanzas.
    fn complete_frame(&mut self, node: NodeId, number: u64) -> Option<QueuedForward> {
        let shard = self.take_in_flight(node, number)?;
        if let Some(replied_at) = self.peers.get(&node).and_then(|peer| peer.last_reply_at) {
            self.last_progress_at.insert(shard, replied_at);
        }
        let (pending, has_queued) = self.lanes.with_lane(shard, |lane| (lane.complete(number), lane.has_queued()));
        if has_queued {
            self.lanes.wake_shard(shard);
        }
        pending
    }

    fn tick(&mut self, now: Instant) {
        for shard in self.shards() {
            if !self.lanes.is_idle(shard) {
                self.expire_queued_forwards(shard, now);
            }
        }
        self.wake_all();
        for (from, to) in self.lanes.take_deferred_probes() {
            self.router.send_presence_probe(from, to);
        }
    }

    /// Bounces a lane's expired items, unless the shard has made progress within the stanza timeout.
    fn expire_queued_forwards(&mut self, shard: ShardId, now: Instant) {
        // A lane may wait for a full link whose router still answers. That router is merely busy, so its replies count
        // as the lane's progress. The recorded time also protects the lane during a short loss of the leader.
        let last_reply_at = self.router.leader(shard).node.and_then(|node| self.peers.get(&node)?.last_reply_at);
        if self.waiting_for_link.contains(&shard)
            && let Some(replied_at) = last_reply_at
        {
            self.last_progress_at.insert(shard, replied_at);
        }
        let has_recent_progress =
            self.last_progress_at.get(&shard).is_some_and(|&at| now < at + queued::STANZA_TIMEOUT);
        if has_recent_progress {
            return;
        }
        let is_resolved = self.router.resolve_in_doubt(shard, now);
        self.router.relieve_if_stalled(shard, now);
        // A message that was in flight on a lost link may have arrived. Nothing bounces until the lookup in the
        // database has shown whether it has.
        if !is_resolved {
            return;
        }
        let timeout_error = StanzaError::new(Condition::ResourceConstraint)
            .with_text("The responsible server node does not respond. Try again later.");
        let expired = self.lanes.with_lane(shard, |lane| queued::take_expired(lane, now));
        for pending in expired {
            pending.forward.fail(&self.router, &timeout_error);
        }
    }

    fn wake_all(&mut self) {
        for shard in self.shards() {
            if !self.lanes.is_idle(shard) {
                self.lanes.wake_shard(shard);
            }
        }
    }

    /// Starts the task of a link to `node`, unless one is running. That task ends with `Event::LinkDown`.
    fn connect(&mut self, node: NodeId) {
        let peer = self.peers.entry(node).or_default();
        if peer.is_connecting {
            return;
        }
        let Some(info) = self.router.router_info(node) else { return };
        peer.is_connecting = true;
        let router = self.router.clone();
        let events = self.events.clone();
        self.router.spawn(async move {
            match router.dialers.forward.forward(&info).await {
                Ok(mut link) => run_link(&router, node, link.sender, &mut link.receiver, &events).await,
                Err(error) => {
                    tracing::warn!(%error, router = %info.name, "cannot connect to another router; retrying");
                    tokio::time::sleep(TICK_INTERVAL).await;
                }
            }
            // Sending fails only when the router stops, because the forwarding task runs until then.
            let _ = events.send(Event::LinkDown(node)).await;
        });
    }
}

/// Greets the other router and hands `sender` to the forwarding task. Then reads replies until the link ends or this
/// router applies a resharding.
async fn run_link(
    router: &Router,
    node: NodeId,
    sender: mpsc::Sender<ToOwner>,
    receiver: &mut mpsc::Receiver<FromOwner>,
    events: &mpsc::Sender<Event>,
) {
    wait_for_known_leadership(router).await;
    let layout = router.layout_generation();
    let hello = ToOwner::Hello { node: router.node_id(), version: PROTOCOL_VERSION, layout };
    let Ok(()) = sender.send(hello).await else { return };
    let Ok(()) = events.send(Event::LinkUp(node, sender)).await else { return };
    tokio::select! {
        biased;
        () = router.wait_for_other_layout(layout) => {}
        () = read_replies(node, receiver, events) => {}
    }
}

/// Passes a link's replies to the forwarding task, until the link ends.
async fn read_replies(node: NodeId, receiver: &mut mpsc::Receiver<FromOwner>, events: &mpsc::Sender<Event>) {
    let mut answers = Vec::new();
    while receiver.recv_many(&mut answers, BATCH_SIZE).await > 0 {
        if events.send(Event::Replies(node, std::mem::take(&mut answers))).await.is_err() {
            return;
        }
    }
}

/// Waits briefly until this router, after a partition, knows whether it still leads its shards. If it was deposed, some
/// of its queued stanzas are stale.
async fn wait_for_known_leadership(router: &Router) {
    for _ in 0..LEADERSHIP_WAIT_TICKS {
        if !router.all_shard_leaders().iter().any(|local_leader| local_leader.may_be_deposed()) {
            return;
        }
        tokio::time::sleep(TICK_INTERVAL).await;
    }
}
