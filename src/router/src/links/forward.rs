//! The task that sends the queued stanzas of the [`Lanes`] to their shards' leaders. Refused and lost stanzas are retransmitted in order,
//! and bounced after a timeout.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::mpsc;
use vesta_wire::attach::VERSION;
use vesta_wire::forward::{FromOwner, ToOwner};
use vesta_wire::{NodeId, ShardId, Term};
use vesta_xmpp::StanzaError;
use vesta_xmpp::hash::HashMap;
use vesta_xmpp::stanza_error::Condition;

use crate::clock;
use crate::metrics::Copies;
use crate::router::Router;
use crate::routing::AckGuard;
use crate::routing::lane::Place;
use crate::routing::lanes::{BATCH, Lanes};
use crate::routing::queued::{self, Forward, Pending};
use crate::shard::leader::ShardLeader;

/// The interval of timeouts, reconnections and retransmissions.
const TICK: Duration = Duration::from_millis(250);
/// How many ticks a new link spends at most in [`wait_for_known_leadership`].
const DOUBT_TICKS: u32 = 4;

enum Event {
    Up(NodeId, mpsc::Sender<ToOwner>),
    Down(NodeId),
    Answers(NodeId, Vec<FromOwner>),
}

struct Task {
    router: Arc<Router>,
    lanes: Arc<Lanes>,
    events: mpsc::Sender<Event>,
    peers: HashMap<NodeId, Peer>,
}

#[derive(Default)]
struct Peer {
    sender: Option<mpsc::Sender<ToOwner>>,
    connecting: bool,
    /// Whether a failure to connect to this router has already been logged.
    is_missed: bool,
    copies: Copies,
    last_number: u64,
    /// The shard of each unanswered frame, by frame number.
    in_flight: HashMap<u64, ShardId>,
}

pub async fn run(router: Arc<Router>, lanes: Arc<Lanes>) {
    let (sender, mut events) = mpsc::channel(4 * BATCH);
    let mut task = Task { router, lanes: lanes.clone(), events: sender, peers: HashMap::default() };
    let mut tick = tokio::time::interval(TICK);
    loop {
        tokio::select! {
            biased;
            Some(event) = events.recv() => task.event(event),
            stirred = lanes.stirred_shards() => task.go_on(stirred),
            _ = tick.tick() => task.tick(clock::instant()),
        }
        task.router.metrics.forward_queue.set(lanes.pending() as i64);
    }
}

enum Sent {
    OnItsWay,
    NotNow,
}

impl Task {
    /// Sends the queued stanzas of these shards round-robin, one stanza or broadcast per shard. A broadcast's frames are then consecutive,
    /// so a link carries the stanza only once.
    fn go_on(&mut self, mut shards: Vec<ShardId>) {
        shards.sort_unstable();
        shards.dedup();
        while !shards.is_empty() {
            shards.retain(|shard| matches!(self.send_next(*shard), Sent::OnItsWay));
        }
    }

    fn send_next(&mut self, shard: ShardId) -> Sent {
        if let Some(leading) = self.router.leading(shard) {
            return self.submit_next(&leading);
        }
        let Some(node) = self.leader(shard) else { return Sent::NotNow };
        self.forward_next(shard, node)
    }

    fn submit_next(&mut self, leading: &Arc<ShardLeader>) -> Sent {
        let is_taken = self.lanes.next_own(&**leading).is_some_and(|forward| leading.take_forward(forward));
        if is_taken { Sent::OnItsWay } else { Sent::NotNow }
    }

    fn forward_next(&mut self, shard: ShardId, node: NodeId) -> Sent {
        let peer = self.peers.entry(node).or_default();
        let Some(sender) = &peer.sender else {
            if !self.lanes.is_idle(shard) {
                self.connect(node);
            }
            return Sent::NotNow;
        };
        let number = peer.last_number + 1;
        let place = Place { node: Some(node), term: self.router.leader(shard).term };
        let is_sent = self.lanes.with(shard, |lane| {
            let is_restart = lane.restarts(node);
            let Some(pending) = lane.next_for(place) else { return false };
            let (ingress, stanza, recipients, term) = match &pending.forward {
                Forward::One(arrived) => (arrived.ingress, arrived.stanza.clone(), Vec::new(), Term(0)),
                Forward::Broadcast(broadcast) => {
                    (None, broadcast.stanza.clone(), broadcast.recipients.to_vec(), broadcast.term)
                }
            };
            let Ok(permit) = sender.try_reserve() else { return false };
            peer.copies.sent(&stanza);
            let trace = pending.forward.guard().trace();
            permit.send(ToOwner::Stanza { number, shard, ingress, is_restart, stanza, recipients, term, trace });
            if let Some(pending) = lane.take_next() {
                lane.sent(place, number, pending.leaves());
            }
            true
        });
        if !is_sent {
            return Sent::NotNow;
        }
        peer.last_number = number;
        peer.in_flight.insert(number, shard);
        self.router.metrics.forwarded();
        Sent::OnItsWay
    }

    /// The shard's leader. If it is unknown and there is no local replica, one of the shard's voters, which knows the leader.
    fn leader(&self, shard: ShardId) -> Option<NodeId> {
        let own = self.router.node();
        if let Some(known) = self.router.leader(shard).node {
            return Some(known).filter(|node| *node != own);
        }
        if self.router.group(shard).is_some() {
            return None;
        }
        let voters =
            self.router.meta()?.read(|machine| machine.0.placement(shard).map_or(Vec::new(), |it| it.voters.clone()));
        let is_linked = |node: &NodeId| self.peers.get(node).is_some_and(|peer| peer.sender.is_some());
        voters.iter().copied().find(is_linked).or_else(|| voters.iter().copied().find(|node| *node != own))
    }

    fn event(&mut self, event: Event) {
        match event {
            Event::Up(node, sender) => {
                let peer = self.peers.entry(node).or_default();
                peer.sender = Some(sender);
                peer.is_missed = false;
                peer.copies = self.router.metrics.copies();
                self.go_on_with_all();
            }
            Event::Down(node) => {
                if let Some(peer) = self.peers.get_mut(&node) {
                    peer.sender = None;
                    peer.connecting = false;
                    peer.in_flight.clear();
                }
                for shard in self.lanes.all() {
                    self.lanes.with(shard, |lane| {
                        lane.sent_to(node).for_each(Pending::comes_back);
                        lane.lost(node);
                    });
                }
                // Without a local replica, another voter must be asked for the leader.
                self.router.forget_leader(node);
            }
            Event::Answers(node, answers) => answers.into_iter().for_each(|answer| self.answer(node, answer)),
        }
    }

    fn answer(&mut self, node: NodeId, answer: FromOwner) {
        match answer {
            FromOwner::Done { numbers } => {
                for number in numbers {
                    if let Some(pending) = self.answered(node, number) {
                        pending.forward.done();
                    }
                }
            }
            FromOwner::Failed { number, error } => {
                if let Some(pending) = self.answered(node, number) {
                    pending.forward.fail(&self.router, &error);
                }
            }
            // Retransmitted on the next tick, or immediately if the reply names a new leader.
            FromOwner::NotLeader { number, leader } => {
                if let Some(shard) = self.in_flight(node, number) {
                    self.lanes.refused(shard, number);
                    self.router.learn_leader(leader);
                }
            }
        }
    }

    fn in_flight(&mut self, node: NodeId, number: u64) -> Option<ShardId> {
        self.peers.get_mut(&node)?.in_flight.remove(&number)
    }

    /// Removes a frame that got its final reply from its lane, and wakes the lane if more stanzas are queued.
    fn answered(&mut self, node: NodeId, number: u64) -> Option<Pending> {
        let shard = self.in_flight(node, number)?;
        let (pending, is_followed) = self.lanes.with(shard, |lane| (lane.answered(number), lane.is_followed()));
        if is_followed {
            self.lanes.stir(shard);
        }
        pending
    }

    fn tick(&mut self, now: Instant) {
        self.lanes.all().filter(|shard| !self.lanes.is_idle(*shard)).for_each(|shard| self.expire(shard, now));
        self.go_on_with_all();
        self.lanes.take_questions().into_iter().for_each(|(from, to)| self.router.probe(from, to));
    }

    fn expire(&self, shard: ShardId, now: Instant) {
        let late = StanzaError::new(Condition::ResourceConstraint)
            .with_text("The responsible server node does not respond. Try again later.");
        let is_crowded = self.lanes.is_crowded();
        let (released, given_up) =
            self.lanes.with(shard, |lane| (queued::release(lane, now), queued::give_up(lane, now, is_crowded)));
        // Outside the lock, because completing a guard may touch a lane.
        released.into_iter().for_each(AckGuard::done);
        given_up.into_iter().for_each(|pending| pending.forward.fail(&self.router, &late));
    }

    fn go_on_with_all(&mut self) {
        let waiting = self.lanes.all().filter(|shard| !self.lanes.is_idle(*shard)).collect();
        self.go_on(waiting);
    }

    fn connect(&mut self, node: NodeId) {
        let peer = self.peers.entry(node).or_default();
        if peer.connecting {
            return;
        }
        let Some(info) = self.router.router(node) else { return };
        peer.connecting = true;
        let is_missed = std::mem::replace(&mut peer.is_missed, true);
        let (router, events) = (self.router.clone(), self.events.clone());
        self.router.spawn(async move {
            match router.dialers.forward.forward(&info).await {
                Ok(mut link) => {
                    out_of_doubt(&router).await;
                    let hello = ToOwner::Hello { node: router.node(), version: VERSION };
                    if link.sender.send(hello).await.is_ok() && events.send(Event::Up(node, link.sender)).await.is_ok()
                    {
                        let mut answers = Vec::new();
                        while link.receiver.recv_many(&mut answers, BATCH).await > 0 {
                            if events.send(Event::Answers(node, std::mem::take(&mut answers))).await.is_err() {
                                return;
                            }
                        }
                    }
                }
                Err(error) => {
                    match is_missed {
                        false => {
                            tracing::warn!(%error, router = %info.name, "cannot connect to another router; retrying")
                        }
                        true => tracing::debug!(%error, router = %info.name, "still cannot connect to another router"),
                    }
                    tokio::time::sleep(TICK).await;
                }
            }
            // The task ends only with the router.
            let _ = events.send(Event::Down(node)).await;
        });
    }
}

/// Waits briefly until a router that was partitioned knows whether it still leads its shards. If it does not, some queued stanzas are
/// stale.
async fn out_of_doubt(router: &Router) {
    for _ in 0..DOUBT_TICKS {
        if !router.held_shards().iter().any(|leading| leading.is_in_doubt()) {
            return;
        }
        tokio::time::sleep(TICK).await;
    }
}
