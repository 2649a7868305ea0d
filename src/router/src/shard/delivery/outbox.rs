//! What a session has been sent and has not yet confirmed.
//!
//! The router's half of a twin: the connection manager holds the same stanzas until its client has them. Numbers are given in
//! order without gaps; the manager confirms them cumulatively. After a change of leader the numbers are unknown until the
//! manager announces the session; stanzas that come meanwhile wait without one.
//!
//! Until a manager has a stanza it is only here: whoever waits for it ([`AckGuard`]) goes on waiting, and has it sent again to the next
//! leader should this one be lost.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use vesta_engine::log::LogId;
use vesta_wire::Sequence;
use vesta_wire::heard::{BroadcastEntry, Entries, Heard};
use vesta_xmpp::{Envelope, Flags, MessageType, Postmark, StanzaType};

use super::{AckGuard, MessageId};

/// The limit of an outbox: a client that is further behind loses its session, its stanzas are routed again (P7).
pub const STANZAS_MAX: usize = 2_000;
/// The limit of an outbox in bytes, see [`Envelope::weight`].
pub const BYTES_MAX: usize = 4 * 1024 * 1024;
/// The limit with what [comes in bulk](comes_in_bulk), which may weigh as much once more.
const WITH_BULK_MAX: usize = 5 * STANZAS_MAX;

/// The outbox is full: its session has to end.
#[derive(Debug, PartialEq, Eq)]
pub struct Full;

/// A stanza that is not confirmed, and who waits until a manager has it.
#[derive(Clone, Debug)]
pub struct Unconfirmed {
    /// The stanza.
    pub stanza: Arc<Envelope>,
    /// Of what brought it forth; of nothing where nobody waits for it any more.
    pub guard: AckGuard,
    /// How many other sessions were handed it, but for those that have ended without having got it. Where there is one, it has it or answers
    /// for it.
    pub others: usize,
}

/// Messages that may be held for several sessions of an account, and something about each: the same one is at the same place in memory.
pub type Same<T> = BTreeMap<*const Envelope, T>;

/// A stanza is sent that a session may have got by another way: marks it, so that it is passed over there.
pub fn again(mut stanza: Arc<Envelope>) -> Arc<Envelope> {
    // A postmark is looked at in any case.
    if stanza.logged > 0 && !stanza.flags.has(Flags::AGAIN) {
        Arc::make_mut(&mut stanza).flags.set(Flags::AGAIN);
    }
    stanza
}

/// Whether a stanza is a message that goes to others where the session that it was for ends without having got it.
pub fn outlives_session(stanza: &Envelope) -> bool {
    matches!(stanza.kind, StanzaType::Message(MessageType::Chat | MessageType::Normal))
}

/// Whether a stanza is a message that each session of an account is handed that takes some.
pub fn is_for_all(stanza: &Envelope) -> bool {
    outlives_session(stanza) && stanza.to.as_ref().is_some_and(|to| to.resource().is_none())
}

/// Whether a stanza is one of more than a client reads at once: it has waited for the client, or tells who is in a room. Many clients enter
/// all their rooms in one go.
fn comes_in_bulk(stanza: &Envelope) -> bool {
    let is_presence = matches!(stanza.kind, StanzaType::Presence(_));
    stanza.flags.has(Flags::DELAY) || (is_presence && stanza.flags.has(Flags::MUC_USER))
}

/// What the stanzas of an outbox weigh.
#[derive(Clone, Copy, Debug, Default)]
struct Load {
    bytes: usize,
    /// How many of them [come in bulk](comes_in_bulk).
    bulk: usize,
    /// What those weigh.
    bulk_bytes: usize,
}

impl Load {
    fn add(&mut self, stanza: &Envelope) {
        let weight = stanza.weight();
        self.bytes += weight;
        if comes_in_bulk(stanza) {
            self.bulk += 1;
            self.bulk_bytes += weight;
        }
    }

    fn remove(&mut self, stanza: &Envelope) {
        let weight = stanza.weight();
        self.bytes -= weight;
        if comes_in_bulk(stanza) {
            self.bulk -= 1;
            self.bulk_bytes -= weight;
        }
    }
}

/// Those of stanzas that a manager has. To be ended outside of any lock: what they stand for may be done with that.
pub type Released = Vec<AckGuard>;

/// See the module's documentation. An idle one owns no heap memory.
#[derive(Debug, Default)]
pub struct Outbox {
    /// Stanzas not yet confirmed, oldest first.
    stanzas: VecDeque<Unconfirmed>,
    /// What they weigh.
    load: Load,
    /// The number of the first of them; `None` until the manager has announced the session.
    first: Option<u64>,
    /// How many of them have been handed to the link.
    sent: usize,
    /// The place of the last stanza that the client is known to have.
    delivered: u64,
    /// The entries of the account's log that were ever in it, or that the manager has announced.
    entries: Entries,
}

impl Outbox {
    /// How full the outbox is.
    pub fn level(&self) -> vesta_telemetry::Level {
        vesta_telemetry::Level::of(self.stanzas.len(), STANZAS_MAX)
    }

    /// The outbox of a session that was bound just now: the first stanza gets number 1.
    #[cfg(test)]
    pub fn fresh() -> Self {
        Self { first: Some(1), ..Self::default() }
    }

    /// The outbox of a session that another leader has served before: numbers follow with [`Outbox::resynchronise`].
    pub fn inherited() -> Self {
        Self::default()
    }

    /// Adds a stanza at the end. So many other sessions are handed it.
    ///
    /// # Errors
    /// [`Full`]: nothing was added.
    pub fn push(&mut self, stanza: Arc<Envelope>, others: usize) -> Result<(), Full> {
        if self.is_full_for(&stanza) {
            return Err(Full);
        }
        self.append(stanza, others);
        Ok(())
    }

    fn is_full_for(&self, stanza: &Envelope) -> bool {
        let Load { bulk, bulk_bytes, .. } = self.load;
        let (stanzas, bytes) = (self.stanzas.len(), self.load.bytes + stanza.weight());
        let is_full_without_bulk = stanzas - bulk >= STANZAS_MAX || bytes - bulk_bytes > BYTES_MAX;
        is_full_without_bulk || stanzas >= WITH_BULK_MAX || bytes > 2 * BYTES_MAX
    }

    /// Whether its client keeps up: what has waited for it is handed on only then. While something is missing here, nobody knows what the client
    /// has got of that.
    pub fn has_capacity(&self) -> bool {
        !self.lacks() && self.stanzas.len() < STANZAS_MAX / 4 && self.load.bytes < BYTES_MAX / 4
    }

    /// Adds a stanza of a session that ends because it is full: that one and what follows until the end are not to be lost.
    ///
    /// # Errors
    /// [`Full`], far beyond the limit.
    pub fn push_over(&mut self, stanza: Arc<Envelope>, others: usize) -> Result<(), Full> {
        if self.is_far_too_full_for(1, stanza.weight()) {
            return Err(Full);
        }
        self.append(stanza, others);
        Ok(())
    }

    /// Whether so many more stanzas are too much also for a session that is about to end.
    fn is_far_too_full_for(&self, stanzas: usize, bytes: usize) -> bool {
        self.stanzas.len() + stanzas > WITH_BULK_MAX + STANZAS_MAX || self.load.bytes + bytes > 3 * BYTES_MAX
    }

    fn append(&mut self, stanza: Arc<Envelope>, others: usize) {
        self.load.add(&stanza);
        self.entries.hear(&stanza);
        self.stanzas.push_back(Unconfirmed { stanza, guard: AckGuard::none(), others });
    }

    /// Whoever had a message gives it up, since it is here already: should the session end before its client has got it, nobody else has.
    pub fn answer_for(&mut self, message: MessageId) {
        let same = self.stanzas.iter_mut().filter(|it| message.is(&it.stanza));
        same.for_each(|it| it.others = 0);
    }

    /// Another session has ended without having got what it has `left`, each with the number of others that were handed it. What is here as well is
    /// this one's to answer for.
    pub fn inherit(&mut self, left: &mut Same<&mut usize>) {
        for it in &mut self.stanzas {
            if let Some(others) = left.get_mut(&Arc::as_ptr(&it.stanza)) {
                **others = usize::max(**others, 1);
                it.others = it.others.saturating_sub(1);
            }
        }
    }

    /// Those of some messages that were handed to no more sessions than there are `holders` of them. From now on they count as if one more was.
    pub fn share(&mut self, holders: &Same<usize>) -> Vec<Arc<Envelope>> {
        let mut shared = Vec::new();
        for it in &mut self.stanzas {
            if holders.get(&Arc::as_ptr(&it.stanza)).is_some_and(|holders| it.others < *holders) {
                it.others += 1;
                shared.push(it.stanza.clone());
            }
        }
        shared
    }

    /// Somebody waits until a manager has the last stanza.
    pub fn hold(&mut self, guard: AckGuard) {
        if let Some(last) = self.stanzas.back_mut() {
            last.guard = guard;
        }
    }

    /// Who waits until a manager has a message, if somebody does.
    pub fn guard_of(&mut self, message: MessageId) -> Option<&mut AckGuard> {
        let mailbox = self.stanzas.iter_mut().find(|it| message.is(&it.stanza))?;
        Some(&mut mailbox.guard).filter(|guard| guard.is_awaited())
    }

    /// Who waits for the last stanza that is waited for.
    pub fn last_guard(&mut self) -> Option<&mut AckGuard> {
        self.stanzas.iter_mut().map(|it| &mut it.guard).rfind(|guard| guard.is_awaited())
    }

    /// A stanza that was sent at this place need not have come: it is waited for again, unless it is confirmed.
    pub fn hold_sent(&mut self, sequence: Sequence, stanza: &Arc<Envelope>, guard: &AckGuard) {
        let at = self.first.and_then(|first| usize::try_from(sequence.0.checked_sub(first)?).ok());
        if let Some(sent) = at.and_then(|at| self.stanzas.get_mut(at)).filter(|it| Arc::ptr_eq(&it.stanza, stanza)) {
            match sent.guard.is_awaited() {
                true => sent.guard.join(guard),
                false => sent.guard = guard.clone(),
            }
        }
    }

    /// Nobody waits any longer for what the shard could not keep for the session: what was said in rooms, and what nobody would recognise.
    pub fn release_unowed(&mut self) -> Released {
        self.release(|stanza| MessageId::to_account(stanza).is_none())
    }

    /// Who waits for the last [`Outbox::next_unsent`]: from now on that is for the link to know.
    pub fn take_guard(&mut self) -> AckGuard {
        let last = self.sent.checked_sub(1).and_then(|last| self.stanzas.get_mut(last));
        last.map(|last| std::mem::take(&mut last.guard)).unwrap_or_default()
    }

    /// Takes the next stanza to hand to the link, with its number. `None`: all are sent, or the numbers are not known.
    pub fn next_unsent(&mut self) -> Option<(Sequence, Arc<Envelope>)> {
        let number = self.first? + self.sent as u64;
        let stanza = self.stanzas.get(self.sent)?.stanza.clone();
        self.sent += 1;
        Some((Sequence(number), stanza))
    }

    /// Takes back the last [`Outbox::next_unsent`]: the link had no room.
    pub fn unsend(&mut self) {
        self.sent -= 1;
    }

    /// Whether there is something that can be sent.
    pub fn has_unsent(&self) -> bool {
        self.first.is_some() && self.sent < self.stanzas.len()
    }

    /// Forgets what the manager has confirmed. Numbers never sent are ignored: only a faulty manager confirms them.
    pub fn confirm(&mut self, up_to: Sequence) -> Released {
        let Some(first) = self.first else { return Released::new() };
        self.delivered = self.delivered.max(up_to.0.min(first - 1 + self.sent as u64));
        let confirmed = up_to.0.saturating_add(1).saturating_sub(first).min(self.sent as u64) as usize;
        let mut released = Released::new();
        for Unconfirmed { stanza, guard, .. } in self.stanzas.drain(..confirmed) {
            self.load.remove(&stanza);
            released.extend(Some(guard).filter(AckGuard::is_awaited));
        }
        self.first = Some(first + confirmed as u64);
        self.sent -= confirmed;
        if self.stanzas.is_empty() {
            self.stanzas = VecDeque::new();
        }
        released
    }

    /// The manager says that it has everything up to `received`, of which its client has what comes up to `delivered`: what is
    /// behind the first is sent again, what is behind the second is kept.
    pub fn resynchronise(&mut self, received: Sequence, delivered: Sequence) -> Released {
        let mut released = self.confirm(delivered);
        let first = *self.first.get_or_insert(received.0.saturating_add(1));
        self.delivered = self.delivered.max(delivered.0.min(received.0));
        let kept = received.0.saturating_add(1).saturating_sub(first);
        self.sent = usize::try_from(kept).unwrap_or(usize::MAX).min(self.sent);
        let come = self.stanzas.iter_mut().take(self.sent).map(|come| std::mem::take(&mut come.guard));
        released.extend(come.filter(AckGuard::is_awaited));
        released
    }

    /// The manager says which entries of the account's log have come to it, and what it has `heard` of rooms. Forgets what another leader
    /// may have sent ([`Flags::AGAIN`], or what has waited) and has, and what a room's old leader has said late.
    pub fn announced(&mut self, entries: &Entries, heard: &Heard) -> Released {
        self.entries.join(entries);
        if self.first.is_some() {
            return Released::new();
        }
        let has_come = |stanza: &Envelope| match (BroadcastEntry::of(stanza), stanza.flags.has(Flags::AGAIN)) {
            _ if stanza.flags.has(Flags::WELCOME) => false,
            (Some(entry), true) => heard.has(entry),
            (Some(entry), false) => heard.is_late(stanza, entry),
            (None, _) if let Some(postmark) = stanza.unlogged() => entries.unlogged().has(postmark),
            (None, true) => entries.has(stanza.logged),
            (None, false) => stanza.flags.has(Flags::DELAY) && entries.names(stanza.logged),
        };
        let (come, open) = std::mem::take(&mut self.stanzas).into_iter().partition(|it| has_come(&it.stanza));
        self.stanzas = open;
        self.load = Load::default();
        self.stanzas.iter().for_each(|it| self.load.add(&it.stanza));
        let come: VecDeque<Unconfirmed> = come;
        come.into_iter().map(|come| come.guard).collect()
    }

    /// Whether an entry of the account's log is known by itself to have been in it, or at the manager.
    pub fn names(&self, entry: u64) -> bool {
        self.entries.names(entry)
    }

    /// The same of a message that is in no log.
    pub fn has_had(&self, postmark: Postmark) -> bool {
        self.entries.unlogged().has(postmark)
    }

    /// Whether the client has yet to get an entry, and of that a copy alone is here: should the session end, nobody gets it.
    pub fn has_copy_alone(&self, entry: u64) -> bool {
        let mut open = self.stanzas.iter().filter(|it| it.stanza.logged_by_account() == entry).peekable();
        open.peek().is_some() && open.all(|it| it.stanza.flags.has(Flags::COPY))
    }

    /// The messages that the client has got, if it has got everything up to `delivered`.
    pub fn got(&self, delivered: Sequence) -> Entries {
        let mut unlogged = self.entries.unlogged().clone();
        self.behind(delivered).filter_map(|stanza| stanza.unlogged()).for_each(|open| unlogged.forget(open));
        let open: Vec<_> = self.open(delivered).map(|entry| entry.0).collect();
        self.entries.without(&open).with_unlogged(unlogged)
    }

    /// Whether something between what the client has got and what is held here is missing: only the manager has it.
    pub fn lacks(&self) -> bool {
        self.first.is_some_and(|first| first > self.delivered.saturating_add(1))
    }

    /// Takes stanzas that another leader had sent and the client has not acknowledged: `last` is the place of the last of them. What
    /// is not joined to what is held here is ignored, and what would be far too much: the client can't resume then.
    pub fn restore(&mut self, last: Sequence, stanzas: Vec<Arc<Envelope>>) {
        let Some(first) = self.first.filter(|first| *first == last.0.saturating_add(1)) else { return };
        let bytes: usize = stanzas.iter().map(|stanza| stanza.weight()).sum();
        if self.is_far_too_full_for(stanzas.len(), bytes) {
            return;
        }
        let count = stanzas.len() as u64;
        if count >= first {
            return; // More than there were: only a faulty manager says so.
        }
        self.first = Some(first - count);
        self.sent += stanzas.len();
        stanzas.iter().for_each(|stanza| self.load.add(stanza));
        // Nobody knows any more who else was handed them, so that each session answers for them alone. Others that have them pass them over
        // should they come again.
        let restored = stanzas.into_iter().map(|stanza| Unconfirmed { stanza, guard: AckGuard::none(), others: 0 });
        restored.rev().for_each(|stanza| self.stanzas.push_front(stanza));
    }

    /// The place of the last stanza that was handed to a link, and of the last one confirmed; `None`: numbers are not known, or something
    /// that the client has not got is not here.
    pub fn progress(&self) -> Option<(Sequence, Sequence)> {
        let first = self.first.filter(|_| !self.lacks())?;
        Some((Sequence(first - 1 + self.sent as u64), Sequence(first - 1)))
    }

    /// What was handed to a link and is not confirmed, oldest first.
    pub fn sent(&self) -> impl Iterator<Item = &Arc<Envelope>> {
        self.stanzas.iter().take(self.sent).map(|it| &it.stanza)
    }

    /// What was not.
    pub fn unsent(&self) -> impl Iterator<Item = &Arc<Envelope>> {
        self.stanzas.iter().skip(self.sent).map(|it| &it.stanza)
    }

    /// The manager has what was sent, and knows its numbers better.
    pub fn forget_sent(&mut self) {
        for Unconfirmed { stanza, .. } in self.stanzas.drain(..self.sent) {
            self.load.remove(&stanza);
        }
        (self.first, self.sent, self.delivered) = (None, 0, 0);
    }

    /// Everything that was not sent, or was and need not have come ([`Outbox::hold_sent`]), oldest first.
    pub fn into_untaken(self) -> Vec<Unconfirmed> {
        let sent = self.sent;
        let untaken = self.stanzas.into_iter().enumerate().filter(|(at, it)| *at >= sent || it.guard.is_awaited());
        untaken.map(|(_, it)| it).collect()
    }

    /// Everything that was not confirmed, oldest first.
    pub fn into_unconfirmed(self) -> Vec<Unconfirmed> {
        self.stanzas.into()
    }

    /// The entries of the account's log that somebody waits for until a manager has them, by their ids.
    pub fn awaited(&self) -> Vec<LogId> {
        let awaited = self.stanzas.iter().filter(|it| it.guard.is_awaited() && it.stanza.logged_by_account() > 0);
        let mut awaited: Vec<_> = awaited.map(|it| LogId(it.stanza.logged_by_account())).collect();
        awaited.sort_unstable();
        awaited
    }

    /// Nobody waits for these any longer.
    pub fn release(&mut self, is_safe: impl Fn(&Envelope) -> bool) -> Released {
        let safe = self.stanzas.iter_mut().filter(|it| is_safe(&it.stanza));
        safe.map(|it| std::mem::take(&mut it.guard)).filter(AckGuard::is_awaited).collect()
    }

    /// What the client has not got, if it has got everything up to `delivered`.
    pub fn behind(&self, delivered: Sequence) -> impl Iterator<Item = &Arc<Envelope>> {
        let got = self.first.map_or(0, |first| delivered.0.saturating_add(1).saturating_sub(first));
        self.stanzas.iter().skip(usize::try_from(got).unwrap_or(usize::MAX)).map(|it| &it.stanza)
    }

    /// The entries of the account's log among that.
    pub fn open(&self, delivered: Sequence) -> impl Iterator<Item = LogId> {
        self.behind(delivered).map(|stanza| LogId(stanza.logged_by_account())).filter(|logged| *logged > LogId(0))
    }
}
