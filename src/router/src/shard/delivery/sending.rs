//! A stanza to some of the sessions, as one frame for each connection manager; and what waits for room on a link.

use std::sync::Arc;

use smallvec::SmallVec;
use tokio::sync::mpsc;
use vesta_engine::SessionKey;
use vesta_telemetry::Trace;
use vesta_wire::attach::{Target, ToManager};
use vesta_wire::heard::BroadcastEntry;
use vesta_xmpp::hash::HashMap;
use vesta_xmpp::{Envelope, Flags};

use super::mailbox::Mailbox;
use super::{AckGuard, Delivery, MessageId, Overflowing};
use crate::links::managers::ManagerHandle;

/// A stanza that is being sent.
#[derive(Clone, Copy)]
struct Outgoing<'a> {
    stanza: &'a Arc<Envelope>,
    /// Its number, where a room says it.
    entry: Option<BroadcastEntry>,
    /// To how many sessions it goes.
    targets: usize,
    /// Who waits until a manager has it.
    guard: &'a AckGuard,
}

/// The sessions behind each link.
type Frames = SmallVec<[(Arc<ManagerHandle>, Vec<Target>); 2]>;

impl Delivery {
    /// Puts a stanza into the outboxes of sessions and sends it: one frame for each connection manager. Returns the sessions that
    /// have to end, once each; `None`: the leadership is over, nobody gets the stanza.
    /// `guard`: of what brought the stanza forth. It is not done before a manager has the stanza, so that the next leader sees to it otherwise.
    pub fn deliver(&self, targets: &[SessionKey], stanza: &Arc<Envelope>, guard: &AckGuard) -> Option<Overflowing> {
        // A manager that has just died must not let presence fill the lanes of other routers (P7).
        let guard = if stanza.is_fleeting() && guard.is_in_crowd() { &AckGuard::none() } else { guard };
        let outgoing = Outgoing { stanza, entry: BroadcastEntry::of(stanza), targets: targets.len(), guard };
        let (mut overflowing, mut frames) = (Overflowing::new(), Frames::new());
        let mut asked = Vec::new();
        let mut sessions = self.sessions.lock();
        let sessions = sessions.as_mut()?;
        for key in targets {
            // Whatever its epoch: the session is the same when another stream takes it over meanwhile.
            let mailbox = sessions.entry(key.number).or_insert_with(|| Mailbox::inherited(*key));
            if self.is_passed_over(key.number, mailbox, outgoing) {
                if guard.is_awaited() {
                    self.await_first(mailbox, outgoing, &mut asked);
                }
                continue;
            }
            if mailbox.csi_buffer.as_mut().is_some_and(|csi_buffer| csi_buffer.keep(stanza)) {
                continue;
            }
            mailbox.flush_csi_buffer(self.id(key.number));
            if !mailbox.take(stanza, targets.len() - 1) {
                if !std::mem::replace(&mut mailbox.overflowing, true) {
                    overflowing.push(*key);
                }
                continue;
            }
            if let Some((link, target)) = place(key.number, mailbox, outgoing) {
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
    fn is_passed_over(&self, number: u64, mailbox: &mut Mailbox, outgoing: Outgoing<'_>) -> bool {
        let Outgoing { stanza, entry, .. } = outgoing;
        if let Some(postmark) = stanza.unlogged() {
            let has_come = mailbox.outbox.has_had(postmark);
            if has_come && outgoing.targets == 1 {
                mailbox.outbox.answer_for(MessageId::Unlogged(postmark));
            }
            return has_come;
        }
        if stanza.flags.has(Flags::WELCOME) {
            return false;
        }
        if entry.is_some_and(|entry| mailbox.is_late(stanza, entry)) {
            return true;
        }
        let is_again = stanza.flags.has(Flags::AGAIN);
        // What has waited in the log may come once more from whoever sent it, from a session that was handed it before, or from the log: who
        // handed it on may have been over before that was written there. What a room says may come from its next leader, while nobody
        // knows yet what the session has heard.
        let is_early = entry.is_some() && mailbox.inbox.is_none();
        let has_waited = stanza.flags.has(Flags::DELAY) && stanza.logged > 0;
        if !is_again && !is_early && !has_waited {
            return false;
        }
        let name = self.recent.name((number, entry.map(|entry| entry.source), stanza.logged));
        let may_have_come = is_again || (has_waited && entry.is_none());
        let has_come = may_have_come && (mailbox.has_got(stanza, entry) || self.recent.contains(name));
        if !has_come {
            self.recent.insert(name);
            return false;
        }
        if entry.is_none() && outgoing.targets == 1 {
            mailbox.outbox.answer_for(MessageId::Logged(stanza.logged));
        }
        true
    }

    /// A session is passed over. While the first copy has not come to its manager, this one is not done either: who has sent that may be lost by
    /// now, and what follows would overtake it at the next leader. `asked`: the links on which it has been looked for.
    fn await_first(&self, mailbox: &mut Mailbox, outgoing: Outgoing<'_>, asked: &mut Vec<Arc<ManagerHandle>>) {
        let Some(message) = outgoing.entry.map(MessageId::Broadcast).or_else(|| MessageId::to_account(outgoing.stanza))
        else {
            return;
        };
        if let Some(waiting) = mailbox.outbox.guard_of(message) {
            waiting.join(outgoing.guard);
        } else if let Some(link) = mailbox.link.as_ref().filter(|_| !asked.iter().any(|link| mailbox.is_behind(link))) {
            link.await_message(self.shard, message, outgoing.guard);
            asked.push(link.clone());
        }
    }

    fn send(&self, frames: Frames, sessions: &mut HashMap<u64, Mailbox>, outgoing: Outgoing<'_>) {
        for (link, targets) in frames {
            let numbers: SmallVec<[u64; 2]> = targets.iter().map(|target| target.session).collect();
            if link.try_deliver(self.frame(targets, outgoing.stanza.clone()), outgoing.guard) {
                continue;
            }
            for number in numbers {
                if let Some(mailbox) = sessions.get_mut(&number) {
                    mailbox.outbox.unsend();
                    mailbox.outbox.hold(outgoing.guard.clone());
                    mailbox.lagging = true;
                    link.lag(self.id(number));
                }
            }
        }
    }

    /// A message has come again that was sent to a session: where somebody waits until a manager has it, this token does too.
    pub fn await_message(&self, number: u64, message: MessageId, guard: &AckGuard) {
        let mut sessions = self.sessions.lock();
        let Some(mailbox) = sessions.as_mut().and_then(|sessions| sessions.get_mut(&number)) else { return };
        match mailbox.outbox.guard_of(message) {
            Some(waiting) => waiting.join(guard),
            None => mailbox.link.iter().for_each(|link| link.await_message(self.shard, message, guard)),
        }
    }

    /// The same where nobody knows which stanzas it were: the token waits for the last one that is waited for.
    pub fn await_last(&self, number: u64, guard: &AckGuard) {
        let mut sessions = self.sessions.lock();
        let Some(mailbox) = sessions.as_mut().and_then(|sessions| sessions.get_mut(&number)) else { return };
        match mailbox.outbox.last_guard() {
            Some(waiting) => waiting.join(guard),
            None => mailbox.link.iter().for_each(|link| link.await_last(self.id(number), guard)),
        }
    }

    /// Sends the next stanza of a lagging session, for its link's writer. Returns who has waited for that; `None`: it lags no longer.
    pub fn send_next(
        &self,
        number: u64,
        link: &Arc<ManagerHandle>,
        permit: mpsc::Permit<'_, ToManager>,
    ) -> Option<AckGuard> {
        let mut sessions = self.sessions.lock();
        let mailbox =
            sessions.as_mut()?.get_mut(&number).filter(|mailbox| mailbox.is_behind(link) && mailbox.lagging)?;
        let Some((sequence, stanza)) = mailbox.outbox.next_unsent() else {
            mailbox.lagging = false;
            return None;
        };
        let target = Target { session: number, epoch: mailbox.epoch, sequence };
        let guard = mailbox.outbox.take_guard();
        // Under the lock, so that who waits for it as well finds it here or on its way. The writer ends before its link is said to be gone.
        let _is_sent = link.deliver(permit, self.frame(vec![target], stanza), &guard);
        Some(guard)
    }

    fn frame(&self, targets: Vec<Target>, stanza: Arc<Envelope>) -> ToManager {
        ToManager::Deliver { shard: self.shard, term: self.term, targets, stanza, receipt: 0, trace: Trace::NONE }
    }
}

/// A session's outbox has taken the stanza: the place at which that goes over the session's link. `None`: it waits, and who waits for it.
fn place<'a>(
    number: u64,
    mailbox: &'a mut Mailbox,
    outgoing: Outgoing<'_>,
) -> Option<(&'a Arc<ManagerHandle>, Target)> {
    let Outgoing { stanza, entry, guard, .. } = outgoing;
    if let Some(entry) = entry {
        mailbox.hear(stanza, entry);
    }
    let Some(link) = mailbox.link.as_ref().filter(|_| !mailbox.lagging) else {
        if !mailbox.is_away || MessageId::to_account(stanza).is_some() {
            mailbox.outbox.hold(guard.clone());
        }
        return None;
    };
    let (sequence, _) = mailbox.outbox.next_unsent()?;
    Some((link, Target { session: number, epoch: mailbox.epoch, sequence }))
}
