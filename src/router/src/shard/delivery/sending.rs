//! A stanza to some of the sessions, as one frame for each connection manager; and what waits for room on a link.

use std::sync::Arc;

use smallvec::SmallVec;
use tokio::sync::mpsc;
use vesta_engine::SessionKey;
use vesta_telemetry::Trace;
use vesta_wire::attach::{Target, ToManager};
use vesta_wire::heard::RoomEntry;
use vesta_xmpp::hash::HashMap;
use vesta_xmpp::{Envelope, Flags};

use super::held::Held;
use super::{Delivery, Overflowing};
use crate::links::managers::ManagerHandle;
use crate::shard::message_id::MessageId;
use crate::shard::work::Token;

/// A stanza that is being sent.
#[derive(Clone, Copy)]
struct Outgoing<'a> {
    stanza: &'a Arc<Envelope>,
    /// Its number, where a room says it.
    entry: Option<RoomEntry>,
    /// To how many sessions it goes.
    targets: usize,
    /// Who waits until a manager has it.
    token: &'a Token,
}

/// The sessions behind each link.
type Frames = SmallVec<[(Arc<ManagerHandle>, Vec<Target>); 2]>;

impl Delivery {
    /// Puts a stanza into the outboxes of sessions and sends it: one frame for each connection manager. Returns the sessions that
    /// have to end, once each; `None`: the leadership is over, nobody gets the stanza.
    /// `token`: of what brought the stanza forth. It is not done before a manager has the stanza, so that the next leader sees to it otherwise.
    pub fn deliver(&self, targets: &[SessionKey], stanza: &Arc<Envelope>, token: &Token) -> Option<Overflowing> {
        // A manager that has just died must not let presence fill the lanes of other routers (P7).
        let token = if stanza.is_fleeting() && token.is_in_crowd() { &Token::none() } else { token };
        let outgoing = Outgoing { stanza, entry: RoomEntry::of(stanza), targets: targets.len(), token };
        let (mut overflowing, mut frames) = (Overflowing::new(), Frames::new());
        let mut asked = Vec::new();
        let mut sessions = self.sessions.lock();
        let sessions = sessions.as_mut()?;
        for key in targets {
            // Whatever its epoch: the session is the same when another stream takes it over meanwhile.
            let held = sessions.entry(key.number).or_insert_with(|| Held::inherited(*key));
            if self.is_passed_over(key.number, held, outgoing) {
                if token.is_awaited() {
                    self.await_first(held, outgoing, &mut asked);
                }
                continue;
            }
            if held.held_back.as_mut().is_some_and(|held_back| held_back.keep(stanza)) {
                continue;
            }
            held.send_held_back(self.id(key.number));
            if !held.take(stanza, targets.len() - 1) {
                if !std::mem::replace(&mut held.overflowing, true) {
                    overflowing.push(*key);
                }
                continue;
            }
            if let Some((link, target)) = place(key.number, held, outgoing) {
                match frames.iter_mut().find(|(it, _)| Arc::ptr_eq(it, link)) {
                    Some((_, targets)) => targets.push(target),
                    None => frames.push((link.clone(), vec![target])),
                }
            }
        }
        // Under the lock, so that two threads can't turn the numbers of a session around. Sending never waits.
        self.send(frames, sessions, outgoing);
        Some(overflowing)
    }

    /// Whether a session is not sent a stanza, because that has come to it, or comes late from a leader of its room that is over.
    fn is_passed_over(&self, number: u64, held: &mut Held, outgoing: Outgoing<'_>) -> bool {
        let Outgoing { stanza, entry, .. } = outgoing;
        if let Some(postmark) = stanza.unlogged() {
            let has_come = held.outbox.has_had(postmark);
            if has_come && outgoing.targets == 1 {
                held.outbox.answer_for(MessageId::Unlogged(postmark));
            }
            return has_come;
        }
        if stanza.flags.has(Flags::WELCOME) {
            return false;
        }
        if entry.is_some_and(|entry| held.is_late(stanza, entry)) {
            return true;
        }
        let is_again = stanza.flags.has(Flags::AGAIN);
        // What has waited in the log may come once more from whoever sent it, from a session that was handed it before, or from the log: who
        // handed it on may have been over before that was written there. What a room says may come from its next leader, while nobody
        // knows yet what the session has heard.
        let is_early = entry.is_some() && held.inbox.is_none();
        let has_waited = stanza.flags.has(Flags::DELAY) && stanza.logged > 0;
        if !is_again && !is_early && !has_waited {
            return false;
        }
        let name = self.recent.name((number, entry.map(|entry| entry.room), stanza.logged));
        let may_have_come = is_again || (has_waited && entry.is_none());
        let has_come = may_have_come && (held.has_got(stanza, entry) || self.recent.contains(name));
        if !has_come {
            self.recent.insert(name);
            return false;
        }
        if entry.is_none() && outgoing.targets == 1 {
            held.outbox.answer_for(MessageId::Logged(stanza.logged));
        }
        true
    }

    /// A session is passed over. While the first copy has not come to its manager, this one is not done either: who has sent that may be lost by
    /// now, and what follows would overtake it at the next leader. `asked`: the links on which it has been looked for.
    fn await_first(&self, held: &mut Held, outgoing: Outgoing<'_>, asked: &mut Vec<Arc<ManagerHandle>>) {
        let Some(message) = outgoing.entry.map(MessageId::Said).or_else(|| MessageId::to_account(outgoing.stanza))
        else {
            return;
        };
        if let Some(waiting) = held.outbox.token_of(message) {
            waiting.join(outgoing.token);
        } else if let Some(link) = held.link.as_ref().filter(|_| !asked.iter().any(|link| held.is_behind(link))) {
            link.await_message(self.shard, message, outgoing.token);
            asked.push(link.clone());
        }
    }

    fn send(&self, frames: Frames, sessions: &mut HashMap<u64, Held>, outgoing: Outgoing<'_>) {
        for (link, targets) in frames {
            let numbers: SmallVec<[u64; 2]> = targets.iter().map(|target| target.session).collect();
            if link.try_deliver(self.frame(targets, outgoing.stanza.clone()), outgoing.token) {
                continue;
            }
            for number in numbers {
                if let Some(held) = sessions.get_mut(&number) {
                    held.outbox.unsend();
                    held.outbox.hold(outgoing.token.clone());
                    held.lagging = true;
                    link.lag(self.id(number));
                }
            }
        }
    }

    /// A message has come again that was sent to a session: where somebody waits until a manager has it, this token does too.
    pub fn await_message(&self, number: u64, message: MessageId, token: &Token) {
        let mut sessions = self.sessions.lock();
        let Some(held) = sessions.as_mut().and_then(|sessions| sessions.get_mut(&number)) else { return };
        match held.outbox.token_of(message) {
            Some(waiting) => waiting.join(token),
            None => held.link.iter().for_each(|link| link.await_message(self.shard, message, token)),
        }
    }

    /// The same where nobody knows which stanzas it were: the token waits for the last one that is waited for.
    pub fn await_last(&self, number: u64, token: &Token) {
        let mut sessions = self.sessions.lock();
        let Some(held) = sessions.as_mut().and_then(|sessions| sessions.get_mut(&number)) else { return };
        match held.outbox.last_token() {
            Some(waiting) => waiting.join(token),
            None => held.link.iter().for_each(|link| link.await_last(self.id(number), token)),
        }
    }

    /// Sends the next stanza of a lagging session, for its link's writer. Returns who has waited for that; `None`: it lags no longer.
    pub fn send_next(
        &self,
        number: u64,
        link: &Arc<ManagerHandle>,
        permit: mpsc::Permit<'_, ToManager>,
    ) -> Option<Token> {
        let mut sessions = self.sessions.lock();
        let held = sessions.as_mut()?.get_mut(&number).filter(|held| held.is_behind(link) && held.lagging)?;
        let Some((sequence, stanza)) = held.outbox.next_unsent() else {
            held.lagging = false;
            return None;
        };
        let target = Target { session: number, epoch: held.epoch, sequence };
        let token = held.outbox.take_token();
        // Under the lock, so that who waits for it as well finds it here or on its way. The writer ends before its link is said to be gone.
        let _is_sent = link.deliver(permit, self.frame(vec![target], stanza), &token);
        Some(token)
    }

    fn frame(&self, targets: Vec<Target>, stanza: Arc<Envelope>) -> ToManager {
        ToManager::Deliver { shard: self.shard, term: self.term, targets, stanza, receipt: 0, trace: Trace::NONE }
    }
}

/// A session's outbox has taken the stanza: the place at which that goes over the session's link. `None`: it waits, and who waits for it.
fn place<'a>(number: u64, held: &'a mut Held, outgoing: Outgoing<'_>) -> Option<(&'a Arc<ManagerHandle>, Target)> {
    let Outgoing { stanza, entry, token, .. } = outgoing;
    if let Some(entry) = entry {
        held.hear(stanza, entry);
    }
    let Some(link) = held.link.as_ref().filter(|_| !held.lagging) else {
        if !held.is_away || MessageId::to_account(stanza).is_some() {
            held.outbox.hold(token.clone());
        }
        return None;
    };
    let (sequence, _) = held.outbox.next_unsent()?;
    Some((link, Target { session: number, epoch: held.epoch, sequence }))
}
