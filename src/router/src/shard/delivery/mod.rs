//! What a shard's leader holds of each session in memory: inbox, outbox, and the link that the session's stream is behind.

mod held;
mod resumption;
mod sending;
mod taken;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use parking_lot::Mutex;
use smallvec::SmallVec;
use vesta_engine::SessionKey;
use vesta_engine::recent::Recent;
use vesta_telemetry::Level;
use vesta_wire::attach::Target;
use vesta_wire::heard::{Entries, Heard};
use vesta_wire::{Epoch, Sequence, SessionId, ShardId, Term};
use vesta_xmpp::Envelope;
use vesta_xmpp::client_state::ClientState;
use vesta_xmpp::hash::HashMap;

use super::held_back::HeldBack;
use super::inbox::{Arrival, Inbox};
use super::outbox::{Released, Same, Unconfirmed, is_for_all, outlives_session};
use super::work::Token;
use crate::links::managers::{ManagerHandle, OnItsWay};
use held::Held;
pub use resumption::Settled;

/// The sessions of one shard, for as long as this node leads it.
#[derive(Debug)]
pub struct Delivery {
    shard: ShardId,
    term: Term,
    /// What was sent though an earlier leader may have sent it. Two may see to one such stanza: that leader, when it is back after having been
    /// cut off, and the stanza's sender.
    recent: Arc<Recent>,
    /// By number; `None` once the leadership is over.
    sessions: Mutex<Option<HashMap<u64, Held>>>,
}

/// What a session comes to when it is announced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Announcement {
    /// Its inbound frames up to here are done.
    pub accepted: Sequence,
    /// What was sent to its client and not acknowledged is not known here.
    pub lacks: bool,
}

/// What is left of a session that has ended.
#[derive(Debug, Default)]
pub struct Remains {
    /// The link that its stream was behind.
    pub link: Option<Arc<ManagerHandle>>,
    /// What its client has not taken, oldest first.
    pub undelivered: Vec<Unconfirmed>,
    /// Its inbound frames up to here were done, where that is known.
    pub accepted: Option<Sequence>,
}

/// What a leadership that is over has for a session, and no manager that is linked.
#[derive(Debug)]
pub struct Left {
    /// The session.
    pub key: SessionKey,
    /// Oldest first.
    pub stanzas: Vec<Unconfirmed>,
    /// How many of them were sent to a manager whose link is lost.
    pub sent: usize,
}

/// How far a session has come at its manager, in both directions.
#[derive(Clone, Debug, Default)]
pub struct Progress {
    /// The last stanza for the client that the manager has.
    pub received: Sequence,
    /// The last of them that the client has.
    pub delivered: Sequence,
    /// The last frame of the client that was accepted, as far as the manager knows.
    pub accepted: Sequence,
    /// The last one that a leader may have been sent.
    pub sent: Sequence,
    /// The entries of the account's log that the manager has.
    pub entries: Entries,
    /// The same of the rooms that the session is in.
    pub heard: Heard,
}

/// Sessions whose outbox is full: they have to end.
pub type Overflowing = SmallVec<[SessionKey; 1]>;

impl Delivery {
    /// Nothing yet.
    pub fn new(shard: ShardId, term: Term, recent: Arc<Recent>) -> Self {
        Self { shard, term, recent, sessions: Mutex::new(Some(HashMap::default())) }
    }

    fn id(&self, number: u64) -> SessionId {
        SessionId { shard: self.shard, number }
    }

    /// How full the sessions' outboxes and their CSI buffers are.
    pub fn levels(&self) -> (Level, Level) {
        let sessions = self.sessions.lock();
        let all = || sessions.iter().flat_map(HashMap::values);
        let buffers = all().filter_map(|held| held.held_back.as_ref()).map(|buffer| buffer.level());
        (all().map(|held| held.outbox.level()).collect(), buffers.collect())
    }

    /// A session that was bound over `link`: its stream has sent nothing and received nothing, whatever was sent to an earlier
    /// link that the manager did not live to hear of it on.
    pub fn bound(&self, key: SessionKey, link: Arc<ManagerHandle>) {
        let mut sessions = self.sessions.lock();
        let Some(held) = sessions.as_mut().map(|sessions| sessions.entry(key.number)) else { return };
        let held = held.or_insert_with(|| Held::inherited(key));
        held.inbox = Some(Inbox::default());
        let released = self.attach(held, key, Some(link), Progress::default());
        drop(sessions);
        end_all(released);
    }

    /// A manager says what it has of a session. `None`: the leadership is over.
    pub fn announced(&self, key: SessionKey, link: Arc<ManagerHandle>, progress: Progress) -> Option<Announcement> {
        let mut sessions = self.sessions.lock();
        let held = sessions.as_mut()?.entry(key.number).or_insert_with(|| Held::inherited(key));
        let inbox = Inbox::inherited(progress.accepted, progress.sent);
        held.dismiss_witness();
        let released = self.attach(held, key, Some(link), progress);
        let accepted = held.inbox.get_or_insert(inbox).accepted();
        held.moved();
        let announcement = Announcement { accepted, lacks: held.outbox.lacks() };
        drop(sessions);
        end_all(released);
        Some(announcement)
    }

    /// A manager gives back what another leader had sent to a session: see [`Outbox::restore`](super::outbox::Outbox::restore).
    pub fn restore(&self, number: u64, epoch: Epoch, last: Sequence, stanzas: Vec<Arc<Envelope>>) {
        self.with(number, epoch, |held| {
            held.outbox.restore(last, stanzas);
            held.moved();
        });
    }

    /// A session's client has become active or inactive. Returns whether it has missed presence, which was held back by an earlier
    /// leader, and is to be told anew.
    pub fn set_state(&self, number: u64, epoch: Epoch, state: ClientState, since_before: bool) -> bool {
        let mut missed = false;
        self.with(number, epoch, |held| match state {
            ClientState::Inactive => {
                held.held_back.get_or_insert_with(|| Box::new(HeldBack::new(since_before)));
            }
            ClientState::Active => {
                missed = held.take_held_back();
                held.lag(self.id(number));
            }
        });
        missed
    }

    fn attach(
        &self,
        held: &mut Held,
        key: SessionKey,
        link: Option<Arc<ManagerHandle>>,
        progress: Progress,
    ) -> Released {
        // Only the first time: what has come since is known here, and need not have come in the order of the log.
        if held.inbox.is_none() {
            held.announced = progress.entries.clone();
        }
        let mut released = held.outbox.announced(&progress.entries, &progress.heard);
        progress.heard.0.into_iter().for_each(|entry| held.heard.get_or_insert_default().note(entry));
        // On the same link, its writer finds what is to be sent from now on where it looks next.
        let is_queued = held.lagging && link.as_ref().is_some_and(|link| held.is_behind(link));
        released.extend(held.outbox.resynchronise(progress.received, progress.delivered));
        held.lagging = link.is_some() && held.outbox.has_unsent() && !held.overflowing;
        if let Some(link) = link.as_ref().filter(|_| held.lagging && !is_queued) {
            link.lag(self.id(key.number));
        }
        // A link that went before this was known is told of to nobody: see `link_lost`.
        held.link = link.filter(|link| !link.is_gone());
        held.is_away &= held.link.is_none();
        released
    }

    /// Whether the session's manager has bound or announced it here.
    pub fn knows(&self, key: SessionKey) -> bool {
        let sessions = self.sessions.lock();
        sessions.as_ref().and_then(|held| held.get(&key.number)).is_some_and(|held| held.link.is_some())
    }

    /// Whether a message to its account is known to have been handed to a session.
    pub fn has_had(&self, key: SessionKey, stanza: &Envelope) -> bool {
        let has_had = |held: &mut Held| match stanza.unlogged() {
            Some(postmark) => held.outbox.has_had(postmark),
            None => held.outbox.names(stanza.logged),
        };
        self.with(key.number, Epoch(key.epoch), has_had).unwrap_or(false)
    }

    /// Whether what a session is handed now would go to its manager at once.
    pub fn is_prompt(&self, key: SessionKey) -> bool {
        self.with(key.number, Epoch(key.epoch), |held| held.link.is_some() && !held.lagging).unwrap_or(false)
    }

    /// A link has gone: its sessions wait for their manager to come back. `on_their_way`: the stanzas of which nobody knows whether they
    /// have come; what is waited for on their account goes on being so. `false`: the leadership is over.
    pub fn link_lost(&self, link: &Arc<ManagerHandle>, on_their_way: &[OnItsWay]) -> bool {
        let mut guard = self.sessions.lock();
        let Some(sessions) = guard.as_mut() else { return false };
        for lost in on_their_way.iter().filter(|lost| self.has_sent(lost)) {
            hold_again(sessions, lost);
        }
        let mut released = Released::new();
        for held in sessions.values_mut().filter(|held| held.is_behind(link)) {
            held.link = None;
            held.lagging = false;
            if held.is_away {
                released.extend(held.outbox.release_unowed());
            }
        }
        drop(guard);
        end_all(released);
        true
    }

    /// A manager has not taken a stanza: it knows of a later leader, lacks what came before, or the session has ended there. It is sent again with
    /// the session's next announcement, or goes elsewhere, and is waited for until then. `false`: the leadership that has sent it is over.
    pub fn refused(&self, refused: &OnItsWay) -> bool {
        self.has_sent(refused) && self.sessions.lock().as_mut().map(|sessions| hold_again(sessions, refused)).is_some()
    }

    /// Whether a stanza was sent by this leadership. What an earlier one of this router has sent is held by nobody here.
    pub fn has_sent(&self, sent: &OnItsWay) -> bool {
        (sent.shard, sent.term) == (self.shard, self.term)
    }

    /// Whether a session has room for more of what has waited for its client. After the leadership none has.
    pub fn has_room(&self, key: SessionKey) -> bool {
        let sessions = self.sessions.lock();
        let held = sessions.as_ref().and_then(|held| held.get(&key.number));
        // Without a link only this leader would have it.
        held.is_some_and(|held| held.link.is_some() && held.outbox.has_room())
    }

    /// A session's stream is over, and its manager takes nothing more for it: what comes from now on stays here.
    pub fn left(&self, key: SessionKey) {
        self.with(key.number, Epoch(key.epoch), |held| held.leave_manager(self.id(key.number)));
    }

    /// A session's client is away: nothing is waited for any longer but what is addressed to its account and can be recognised.
    pub fn detached(&self, key: SessionKey) {
        let mut sessions = self.sessions.lock();
        let held = sessions.as_mut().and_then(|sessions| sessions.get_mut(&key.number));
        let released = held.map(Held::go_away).unwrap_or_default();
        drop(sessions);
        end_all(released);
    }

    /// Messages to an account that nobody but these sessions was handed, each once. From now on they count as if another one was.
    pub fn share(&self, keys: &[SessionKey]) -> Vec<Arc<Envelope>> {
        let mut guard = self.sessions.lock();
        let Some(sessions) = guard.as_mut() else { return Vec::new() };
        let mut holders: Same<usize> = Same::new();
        for Held { outbox, .. } in keys.iter().filter_map(|key| sessions.get(&key.number)) {
            for stanza in outbox.sent().chain(outbox.unsent()).filter(|stanza| is_for_all(stanza)) {
                *holders.entry(Arc::as_ptr(stanza)).or_default() += 1;
            }
        }
        let mut shared = Vec::new();
        for key in keys {
            if let Some(held) = sessions.get_mut(&key.number) {
                merge(&mut shared, held.outbox.share(&holders));
            }
        }
        shared
    }

    /// A session has ended. What its client has not taken is left to those `others` of its account that hold the same.
    pub fn ended(&self, key: SessionKey, others: &[SessionKey]) -> Remains {
        let mut guard = self.sessions.lock();
        let Some(sessions) = guard.as_mut() else { return Remains::default() };
        let Some(mut held) = sessions.remove(&key.number) else { return Remains::default() };
        let link = held.leave_manager(self.id(key.number));
        let mut undelivered = held.outbox.into_unconfirmed();
        leave(&mut undelivered, others, sessions);
        Remains { accepted: held.inbox.map(|inbox| inbox.accepted()), link, undelivered }
    }

    /// All that follows from a session's end is done. A room that had looked for its people just before may have had one more word for it:
    /// nobody waits for that to come.
    pub fn forget(&self, key: SessionKey) {
        self.ended(key, &[]).undelivered.into_iter().for_each(|it| it.token.done());
    }

    /// The leadership is over: nothing is delivered or accepted from now on. Returns what no manager has, by session.
    pub fn close(&self) -> Vec<Left> {
        let sessions = self.sessions.lock().take().unwrap_or_default();
        let left = sessions.into_iter().map(|(number, held)| held.into_left(number));
        left.filter(|left| !left.stanzas.is_empty()).collect()
    }

    /// An inbound frame has come. `None`: the session is not held here in this epoch, was not announced yet, or is being resumed.
    pub fn arrive(&self, number: u64, epoch: Epoch, sequence: Sequence) -> Option<Arrival> {
        let mut sessions = self.sessions.lock();
        let held = sessions.as_mut()?.get_mut(&number).filter(|held| held.epoch == epoch && held.fence.is_none())?;
        Some(held.inbox.as_mut()?.arrive(sequence))
    }

    /// An inbound frame is done with: the manager is told when the prefix has grown.
    pub fn finish(&self, number: u64, epoch: Epoch, sequence: Sequence) {
        self.with(number, epoch, |held| {
            let Some(accepted) = held.inbox.as_mut().and_then(|inbox| inbox.finish(sequence)) else { return };
            if let Some(link) = &held.link {
                link.accept(self.id(number), epoch, accepted);
            }
            held.moved();
        });
    }

    /// The manager confirms what it has delivered.
    pub fn confirm(&self, number: u64, epoch: Epoch, sequence: Sequence) {
        let released = self.with(number, epoch, |held| held.outbox.confirm(sequence));
        end_all(released.unwrap_or_default());
    }

    fn with<R>(&self, number: u64, epoch: Epoch, act: impl FnOnce(&mut Held) -> R) -> Option<R> {
        let mut sessions = self.sessions.lock();
        let held = sessions.as_mut()?.get_mut(&number)?;
        (held.epoch == epoch).then(|| act(held))
    }
}

/// A stanza that was sent need not have come: whoever waits for that does so until its sessions' managers tell.
fn hold_again(sessions: &mut HashMap<u64, Held>, sent: &OnItsWay) {
    // A resumption replicates which stored messages are still to be delivered, and sends them again. The new manager may have
    // confirmed them already, so no receipt would release their senders.
    let is_settled = |held: &Held, target: &Target| held.epoch > target.epoch && sent.stanza.logged_by_account() > 0;
    for target in &sent.targets {
        if let Some(held) = sessions.get_mut(&target.session).filter(|held| !is_settled(held, target)) {
            held.outbox.hold_sent(target.sequence, &sent.stanza, &sent.token);
        }
    }
}

/// Adds what another session holds, each once: what that one alone has goes before the next one that it has in common with others (P3).
fn merge(shared: &mut Vec<Arc<Envelope>>, held: Vec<Arc<Envelope>>) {
    let places: Same<usize> = shared.iter().enumerate().map(|(place, it)| (Arc::as_ptr(it), place)).collect();
    let (mut others, mut taken, mut alone) = (std::mem::take(shared).into_iter(), 0, Vec::new());
    for stanza in held {
        match places.get(&Arc::as_ptr(&stanza)) {
            Some(place) if *place >= taken => {
                shared.extend(others.by_ref().take(place - taken));
                shared.append(&mut alone);
                taken = *place;
            }
            // It came later there, since it was held back while the client was inactive.
            Some(_) => {}
            None => alone.push(stanza),
        }
    }
    shared.extend(others);
    shared.append(&mut alone);
}

/// What a session that ends has not taken is left to those of these `heirs` that hold the same.
fn leave(undelivered: &mut [Unconfirmed], heirs: &[SessionKey], sessions: &mut HashMap<u64, Held>) {
    let messages = undelivered.iter_mut().filter(|it| outlives_session(&it.stanza));
    let mut left: Same<_> = messages.map(|it| (Arc::as_ptr(&it.stanza), &mut it.others)).collect();
    if left.is_empty() {
        return;
    }
    for heir in heirs {
        if let Some(held) = sessions.get_mut(&heir.number) {
            held.outbox.inherit(&mut left);
        }
    }
}

fn end_all(released: Released) {
    released.into_iter().for_each(Token::done);
}
