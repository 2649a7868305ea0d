//! Forwards stanzas to the leaders of their shards, through one [`Lane`] per shard.
//!
//! A local leader gets them at once, and one task sends the rest to other routers. Refused and lost stanzas are
//! retransmitted in order, and bounced after a timeout.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, RwLock, RwLockWriteGuard};
use tokio::sync::{Notify, mpsc};
use vesta_telemetry::Level;
use vesta_wire::attach::VERSION;
use vesta_wire::forward::{FromOwner, ToOwner};
use vesta_wire::{NodeId, ShardId, Term};
use vesta_xmpp::hash::HashMap;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Jid, StanzaError};

use super::lane::{Lane, Place};
use super::parcel::{self, Parcel, Pending};
use crate::clock;
use crate::metrics::{Copies, queues};
use crate::router::Router;
use crate::shard::delivery::{AckGuard, Arrived};
use crate::shard::leader::ShardLeader;

/// The limit for all lanes together (P7). Further stanzas are bounced.
pub const PENDING_MAX: usize = 65_536;
/// The load at which optional work is deferred or dropped.
const CROWD: usize = PENDING_MAX / 4;
/// The interval of timeouts, reconnections and retransmissions.
const TICK: Duration = Duration::from_millis(250);
/// How many ticks a new link waits for leaderships to be [`out_of_doubt`].
const DOUBT_TICKS: u32 = 4;
/// Frames to local leaders are numbered from here, which no link reaches.
const OWN_NUMBERS: u64 = 1 << 63;
const BATCH: usize = 256;

#[derive(Debug, Default)]
pub struct Lanes {
    lanes: RwLock<Vec<Way>>,
    /// The stanzas that are queued or with other routers.
    total: AtomicUsize,
    emptied: Notify,
    sent_own: AtomicU64,
    /// Shards whose lanes may be able to continue.
    stirred: Mutex<Vec<ShardId>>,
    /// Deferred presence probes.
    questions: Mutex<BTreeSet<(Jid, Jid)>>,
    wake: Notify,
}

#[derive(Debug, Default)]
struct Way {
    lane: Mutex<Lane<Pending>>,
    /// [`Lane::pending`], to be read without the lock.
    pending: AtomicUsize,
}

impl Lanes {
    fn with<R>(&self, shard: ShardId, act: impl FnOnce(&mut Lane<Pending>) -> R) -> R {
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

    fn all(&self) -> impl Iterator<Item = ShardId> + use<> {
        (0..self.lanes.read().len() as u32).map(ShardId)
    }

    /// Whether a stanza for a shard would overtake nothing.
    pub fn is_idle(&self, shard: ShardId) -> bool {
        self.lanes.read().get(shard.0 as usize).is_none_or(|way| way.pending.load(Ordering::SeqCst) == 0)
    }

    /// The pending stanzas, and the deferred presence probes.
    pub fn levels(&self) -> (Level, Level) {
        (Level::of(self.total.load(Ordering::Relaxed), PENDING_MAX), Level::of(self.questions.lock().len(), CROWD))
    }

    pub fn is_crowded(&self) -> bool {
        self.total.load(Ordering::Relaxed) > CROWD
    }

    /// Whether this number of additional probes would be sent, now or later.
    pub fn takes_questions(&self, count: usize) -> bool {
        !self.is_crowded() || self.questions.lock().len() + count <= CROWD
    }

    /// Defers a probe, or drops it if too many are deferred (P7).
    pub fn put_off(&self, from: Jid, to: Jid) {
        let mut questions = self.questions.lock();
        if questions.len() < CROWD {
            questions.insert((from, to));
        } else {
            queues::PRESENCE_PROBE.overflowed();
        }
    }

    /// Some of the deferred probes, if there is capacity for them.
    fn take_questions(&self) -> Vec<(Jid, Jid)> {
        if self.is_crowded() {
            return Vec::new();
        }
        let mut questions = self.questions.lock();
        std::iter::from_fn(|| questions.pop_first()).take(BATCH).collect()
    }

    /// Queues a parcel, or returns it if the lanes are full.
    pub fn push(&self, shard: ShardId, parcel: Parcel) -> Result<(), Parcel> {
        if self.total.load(Ordering::SeqCst) >= PENDING_MAX {
            queues::FORWARD.overflowed();
            return Err(parcel);
        }
        self.with(shard, |lane| lane.push(Pending::new(parcel)));
        self.stir(shard);
        Ok(())
    }

    /// Queues what an ended local leadership held, ahead of newer stanzas.
    pub fn push_left(&self, shard: ShardId, arrived: Arrived) {
        self.with(shard, |lane| lane.push_left(Pending::new(Parcel::One(arrived))));
        self.stir(shard);
    }

    /// Passes a parcel to the local leader, with a guard that has the lane retransmit it. Returns it if others must go
    /// first.
    pub fn pass(self: &Arc<Self>, leading: &ShardLeader, parcel: Parcel) -> Result<Parcel, Parcel> {
        self.with(leading.shard, |lane| {
            if !lane.is_clear_for(own_place(leading)) {
                return Err(parcel);
            }
            Ok(self.send_own(leading, lane, Pending::new(parcel)))
        })
    }

    fn next_own(self: &Arc<Self>, leading: &ShardLeader) -> Option<Parcel> {
        self.with(leading.shard, |lane| {
            lane.next_for(own_place(leading))?;
            let pending = lane.take_next()?;
            Some(self.send_own(leading, lane, pending))
        })
    }

    fn send_own(self: &Arc<Self>, leading: &ShardLeader, lane: &mut Lane<Pending>, pending: Pending) -> Parcel {
        let number = OWN_NUMBERS + self.sent_own.fetch_add(1, Ordering::Relaxed);
        let (lanes, shard, is_let_go) = (Arc::downgrade(self), leading.shard, AtomicBool::new(false));
        let guard = AckGuard::of_lane(Own { lanes, shard, number, is_let_go }, pending.parcel.guard().trace());
        let parcel = pending.for_leader(guard);
        lane.sent(own_place(leading), number, pending.leaves());
        parcel
    }

    fn refused(&self, shard: ShardId, number: u64) {
        self.with(shard, |lane| {
            lane.sent_mut(number).into_iter().for_each(Pending::comes_back);
            lane.refused(number);
        });
    }

    /// Drops the matching queued stanzas without completing their guards.
    pub fn discard(&self, is_it: impl Fn(&Arrived) -> bool) {
        let is_it = |pending: &Pending| matches!(&pending.parcel, Parcel::One(arrived) if is_it(arrived));
        // Repeated, because dropping a guard can put its cause back into a lane.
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

    /// Wakes the task for a shard.
    pub fn stir(&self, shard: ShardId) {
        let mut stirred = self.stirred.lock();
        if stirred.last() != Some(&shard) {
            stirred.push(shard);
        }
        drop(stirred);
        self.wake.notify_one();
    }
}

fn own_place(leading: &ShardLeader) -> Place {
    Place { node: None, term: leading.state.term() }
}

/// A stanza on its way to a local leader.
#[derive(Debug)]
pub struct Own {
    /// Weak, because the lanes may hold the stanzas that it causes.
    lanes: Weak<Lanes>,
    pub shard: ShardId,
    number: u64,
    is_let_go: AtomicBool,
}

impl Own {
    /// It now waits only for stanzas that it has caused.
    pub fn let_go(&self) {
        if !self.is_let_go.swap(true, Ordering::Relaxed) {
            self.tell(|lane| lane.let_go(self.number));
        }
    }

    pub fn done(&self) {
        if let Some(Some(pending)) = self.tell(|lane| lane.answered(self.number)) {
            pending.parcel.done();
        }
    }

    /// Removes it from the lane, and returns the guard that it had before.
    pub fn take_back(&self) -> AckGuard {
        let pending = self.tell(|lane| lane.answered(self.number)).flatten();
        pending.map(|pending| pending.parcel.into_guard()).unwrap_or_default()
    }

    /// It is retransmitted with the next tick or to the next leader.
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
    /// Whether its being unreachable has been logged.
    is_missed: bool,
    copies: Copies,
    last_number: u64,
    /// The shards of the unanswered frames.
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
            () = lanes.wake.notified() => {
                // Outside the lock, because sending may wake other lanes.
                let stirred = std::mem::take(&mut *lanes.stirred.lock());
                task.go_on(stirred);
            }
            _ = tick.tick() => task.tick(clock::instant()),
        }
        task.router.metrics.forward_queue.set(lanes.total.load(Ordering::Relaxed) as i64);
    }
}

enum Sent {
    OnItsWay,
    NotNow,
}

impl Task {
    /// Sends what waits for these shards, taking one parcel from each in turn. A broadcast's frames then follow each
    /// other, and share the stanza on a link.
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
        let is_taken = self.lanes.next_own(leading).is_some_and(|parcel| self.router.submit(leading, parcel));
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
            let restarts = lane.restarts(node);
            let Some(pending) = lane.next_for(place) else { return false };
            let (ingress, stanza, recipients, term) = match &pending.parcel {
                Parcel::One(arrived) => (arrived.ingress, arrived.stanza.clone(), Vec::new(), Term(0)),
                Parcel::Broadcast(broadcast) => {
                    (None, broadcast.stanza.clone(), broadcast.recipients.to_vec(), broadcast.term)
                }
            };
            let Ok(permit) = sender.try_reserve() else { return false };
            peer.copies.sent(&stanza);
            let trace = pending.parcel.guard().trace();
            permit.send(ToOwner::Stanza { number, shard, ingress, restarts, stanza, recipients, term, trace });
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

    /// The shard's leader, or (where no replica here tells) one of its voters, who will know.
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
                        pending.parcel.done();
                    }
                }
            }
            FromOwner::Failed { number, error } => {
                if let Some(pending) = self.answered(node, number) {
                    pending.parcel.fail(&self.router, &error);
                }
            }
            // Sent again with the next tick, or at once if that is news of another leader.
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

    /// A frame is finally answered, so its lane may continue.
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
            .with_text("The part of the server that is in charge does not answer. Try again later.");
        let is_crowded = self.lanes.is_crowded();
        let (released, given_up) =
            self.lanes.with(shard, |lane| (parcel::release(lane, now), parcel::give_up(lane, now, is_crowded)));
        // Outside the lock, because completing a guard may touch a lane.
        released.into_iter().for_each(AckGuard::done);
        given_up.into_iter().for_each(|pending| pending.parcel.fail(&self.router, &late));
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

/// A router that was cut off first learns whether it still leads. If not, some queued stanzas are out of date.
async fn out_of_doubt(router: &Router) {
    for _ in 0..DOUBT_TICKS {
        if !router.held_shards().iter().any(|leading| leading.is_in_doubt()) {
            return;
        }
        tokio::time::sleep(TICK).await;
    }
}

#[cfg(test)]
mod tests {
    use vesta_xmpp::{Envelope, PresenceType, StanzaType};

    use super::*;

    /// Else somebody who has gone is seen for ever.
    #[test]
    fn what_somebody_has_missed_is_asked_for_when_less_is_pending() {
        let (lanes, shard) = (Lanes::default(), ShardId(0));
        let probe = || Arc::new(Envelope::new(StanzaType::Presence(PresenceType::Probe)));
        for _ in 0..=CROWD {
            let arrived = Arrived { stanza: probe(), ingress: None, guard: AckGuard::none() };
            lanes.push(shard, Parcel::One(arrived)).expect("room");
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
