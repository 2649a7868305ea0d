//! The stanzas for a session that its client has not confirmed.
//!
//! The connection manager holds the same stanzas in its unacked queue. Sequence numbers have no gaps and are confirmed
//! cumulatively. After a leader change they are unknown until the manager announces the session.
//!
//! Until a manager has a stanza, its [`AckGuard`] stays here, so that the sender retransmits it if this leader is lost.
//!
//! A *placeholder* takes the place of a sent stanza that was dropped, so that the later stanzas keep their numbers.

mod placeholders;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use vesta_engine::message_store::StoredId;
use vesta_wire::Sequence;
use vesta_wire::high_water::{BroadcastEntry, HighWaterMarks, ReceivedMessages};
use vesta_xmpp::{DedupKey, Envelope, Flags, MessageType, StanzaType};

pub(super) use self::placeholders::is_placeholder;
use crate::routing::{AckGuard, MessageId};

/// The most stanzas in an outbox (P7). Only those that can be neither deferred nor refused get this far, and the
/// session then ends.
pub const OUTBOX_STANZAS_MAX: usize = 10_000;
/// The most bytes in an outbox, as measured by [`Envelope::estimated_size`].
pub const OUTBOX_BYTES_MAX: usize = 8 << 20;
/// The hard limits, up to which an overflowed outbox still keeps stanzas so that they can be rerouted.
const HARD_LIMIT_STANZAS: usize = OUTBOX_STANZAS_MAX * 6 / 5;
const HARD_LIMIT_BYTES: usize = OUTBOX_BYTES_MAX * 3 / 2;
/// The unconfirmed bytes from which a session is behind. `is_nearly_filled_by` and `is_nearly_full` use multiples of
/// this value, which stay below the 4 MiB that a manager buffers for a client.
const WINDOW_BYTES: usize = 2 << 20;

/// The number of unconfirmed stanzas from which a session is behind.
#[derive(Clone, Copy, Debug)]
pub struct SendWindow(pub usize);

impl SendWindow {
    fn stanza_count(self) -> usize {
        self.0
    }
}

/// The outbox is full, and its session must end.
#[derive(Debug, PartialEq, Eq)]
pub struct OutboxFull;

#[derive(Clone, Debug)]
pub struct UnconfirmedStanza {
    pub stanza: Arc<Envelope>,
    /// Holds back the ack to the sender until a connection manager has the stanza.
    pub guard: AckGuard,
    /// How many of the account's other sessions also have the stanza. If none has, it is rerouted when this session
    /// ends.
    pub other_recipient_count: usize,
}

/// A map keyed by a message's address in memory, which all sessions' copies of that message share.
pub type MapByMessagePointer<T> = BTreeMap<*const Envelope, T>;

/// Whether a stanza is rerouted if its session ends without receiving it.
pub fn is_rerouted_on_session_end(stanza: &Envelope) -> bool {
    matches!(stanza.kind, StanzaType::Message(MessageType::Chat | MessageType::Normal))
}

/// Whether a stanza is a message to the bare JID.
pub fn is_to_bare_jid(stanza: &Envelope) -> bool {
    is_rerouted_on_session_end(stanza) && stanza.to.as_ref().is_some_and(|to| to.resource().is_none())
}

/// How many sequence numbers there are from `first` up to and including `last`. 0 if `last` is before `first`.
fn count_up_to(first: u64, last: Sequence) -> u64 {
    last.0.saturating_add(1).saturating_sub(first)
}

/// Whether a manager's announcement shows that a queued stanza is a duplicate, or a delayed broadcast from an earlier
/// leader. `entries` and `high_water_marks` are from that announcement.
fn is_already_at_manager(stanza: &Envelope, entries: &ReceivedMessages, high_water_marks: &HighWaterMarks) -> bool {
    // A client waits for the whole response to a join, so a duplicate is better than a missing part.
    if stanza.flags.has(Flags::JOIN_RESPONSE) {
        return false;
    }
    let is_retransmitted = stanza.flags.has(Flags::MAYBE_DELIVERED);
    if let Some(entry) = BroadcastEntry::from_envelope(stanza) {
        if is_retransmitted { high_water_marks.covers(entry) } else { high_water_marks.is_stale(stanza, entry) }
    } else if let Some(dedup_key) = stanza.unstored_dedup_key() {
        entries.unstored_dedup_keys().contains(dedup_key)
    } else if is_retransmitted {
        entries.contains(stanza.stored_id())
    } else {
        let is_offline_message = stanza.flags.has(Flags::DELAY);
        is_offline_message && entries.contains_explicitly(stanza.stored_id())
    }
}

/// The size of an outbox's stanzas.
#[derive(Clone, Copy, Debug, Default)]
struct OutboxUsage {
    total_bytes: usize,
    /// The number of placeholders for dropped stanzas. They count only towards the hard limit.
    placeholder_count: usize,
}

impl OutboxUsage {
    fn add(&mut self, stanza: &Envelope) {
        if is_placeholder(stanza) {
            self.placeholder_count += 1;
        } else {
            self.total_bytes += stanza.estimated_size();
        }
    }

    fn remove(&mut self, stanza: &Envelope) {
        if is_placeholder(stanza) {
            self.placeholder_count -= 1;
        } else {
            self.total_bytes -= stanza.estimated_size();
        }
    }
}

/// Ack guards that the caller must complete outside any lock, because completing a guard may ack its frame.
pub type ReleasedGuards = Vec<AckGuard>;

/// A session's queue of unconfirmed outbound stanzas. It owns no heap memory while it is idle.
#[derive(Debug, Default)]
pub struct Outbox {
    /// The unconfirmed stanzas, oldest first.
    stanzas: VecDeque<UnconfirmedStanza>,
    usage: OutboxUsage,
    /// The first stanza's number. `None` until the manager has announced the session.
    first_sequence: Option<u64>,
    /// How many of `stanzas` were sent to the link.
    sent_count: usize,
    /// The last stanza that the client is known to have.
    delivered_up_to: u64,
    /// The ids of the stored messages that this outbox has ever held, or that the manager announced.
    seen_messages: ReceivedMessages,
}

impl Outbox {
    pub fn queue_level(&self) -> vesta_telemetry::QueueLevel {
        vesta_telemetry::QueueLevel::new(self.stanza_count(), OUTBOX_STANZAS_MAX)
    }

    /// The outbox of a new session.
    #[cfg(test)]
    pub fn for_new_session() -> Self {
        Self { first_sequence: Some(1), ..Self::default() }
    }

    /// The outbox of a session taken over from another leader. [`Outbox::resynchronise`] supplies the numbers.
    pub fn for_inherited_session() -> Self {
        Self::default()
    }

    /// Appends a stanza. `other_holders` is the number of other sessions that also get it.
    pub fn push(&mut self, stanza: Arc<Envelope>, other_holders: usize) -> Result<(), OutboxFull> {
        if self.is_full_for(&stanza) {
            return Err(OutboxFull);
        }
        self.append(stanza, other_holders);
        Ok(())
    }

    fn is_full_for(&self, stanza: &Envelope) -> bool {
        self.stanza_count() >= OUTBOX_STANZAS_MAX || self.size_bytes() + stanza.estimated_size() > OUTBOX_BYTES_MAX
    }

    /// The number of stanzas, without the placeholders.
    pub fn stanza_count(&self) -> usize {
        self.stanzas.len() - self.usage.placeholder_count
    }

    pub fn size_bytes(&self) -> usize {
        self.usage.total_bytes
    }

    /// The last stanza that the client is known to have.
    pub fn last_confirmed(&self) -> Sequence {
        Sequence(self.delivered_up_to)
    }

    /// Whether the client keeps up, so that a burst of stored messages may follow.
    pub fn has_capacity(&self, window: SendWindow) -> bool {
        !self.is_incomplete() && self.stanza_count() < window.stanza_count() / 4 && self.size_bytes() < WINDOW_BYTES / 2
    }

    /// Whether a burst of stored messages must end, so that other stanzas still fit into the window.
    pub fn is_half_full(&self, window: SendWindow) -> bool {
        self.is_incomplete()
            || self.stanza_count() >= window.stanza_count() / 2
            || self.size_bytes() >= WINDOW_BYTES * 3 / 4
    }

    /// Whether the unconfirmed stanzas fill the window, by count or by size, so that the session is behind.
    pub fn is_beyond(&self, window: SendWindow) -> bool {
        self.stanza_count() >= window.stanza_count() || self.size_bytes() >= WINDOW_BYTES
    }

    /// Whether the outbox is far beyond its window, and the selected stanzas are at least half of its load. The
    /// remaining capacity is reserved for other senders.
    pub fn is_nearly_filled_by(&self, window: SendWindow, is_selected: impl Fn(&Envelope) -> bool) -> bool {
        let selected = || self.stanzas.iter().map(|it| &it.stanza).filter(|it| is_selected(it));
        if self.stanza_count() >= 3 * window.stanza_count() && 2 * selected().count() >= self.stanza_count() {
            return true;
        }
        self.size_bytes() >= WINDOW_BYTES * 5 / 4
            && 2 * selected().map(|it| it.estimated_size()).sum::<usize>() >= self.size_bytes()
    }

    /// Whether the remaining capacity is reserved for stanzas that cannot be refused.
    pub fn is_nearly_full(&self, window: SendWindow) -> bool {
        self.stanza_count() >= 4 * window.stanza_count() || self.size_bytes() >= WINDOW_BYTES * 7 / 4
    }

    /// Appends beyond the limit, up to a hard one, so that an overflowed session's stanzas can be rerouted.
    pub fn push_over_limit(&mut self, stanza: Arc<Envelope>, other_holders: usize) -> Result<(), OutboxFull> {
        let added_stanzas = 1;
        if self.would_exceed_hard_limit(added_stanzas, stanza.estimated_size()) {
            return Err(OutboxFull);
        }
        self.append(stanza, other_holders);
        Ok(())
    }

    fn would_exceed_hard_limit(&self, stanzas: usize, bytes: usize) -> bool {
        self.stanzas.len() + stanzas > HARD_LIMIT_STANZAS || self.size_bytes() + bytes > HARD_LIMIT_BYTES
    }

    fn append(&mut self, stanza: Arc<Envelope>, other_recipient_count: usize) {
        self.usage.add(&stanza);
        self.seen_messages.record_stanza(&stanza);
        self.stanzas.push_back(UnconfirmedStanza { stanza, guard: AckGuard::none(), other_recipient_count });
    }

    /// Makes this session solely responsible for a message, after a duplicate was dropped because this outbox holds the
    /// message.
    pub fn mark_sole_recipient(&mut self, message: MessageId) {
        for unconfirmed in self.stanzas.iter_mut().filter(|it| message.matches(&it.stanza)) {
            unconfirmed.other_recipient_count = 0;
        }
    }

    /// Takes over responsibility for an ended session's messages that are also in this outbox. `undelivered` maps each
    /// of those messages to the ended session's count of other recipients.
    pub fn inherit_reroute_responsibility(&mut self, undelivered: &mut MapByMessagePointer<&mut usize>) {
        for it in &mut self.stanzas {
            if let Some(other_holders) = undelivered.get_mut(&Arc::as_ptr(&it.stanza)) {
                // The ended session must not reroute the message, and this session no longer counts it as a recipient.
                **other_holders = usize::max(**other_holders, 1);
                it.other_recipient_count = it.other_recipient_count.saturating_sub(1);
            }
        }
    }

    /// Returns the messages that only a given group of sessions holds, and counts one more recipient for each.
    /// `holders` says how many sessions of that group hold each message.
    pub fn copy_messages_for_other_session(&mut self, holders: &MapByMessagePointer<usize>) -> Vec<Arc<Envelope>> {
        let mut shared = Vec::new();
        for it in &mut self.stanzas {
            let Some(holders_in_group) = holders.get(&Arc::as_ptr(&it.stanza)) else { continue };
            let is_held_only_by_group = it.other_recipient_count < *holders_in_group;
            if is_held_only_by_group {
                it.other_recipient_count += 1;
                shared.push(it.stanza.clone());
            }
        }
        shared
    }

    /// Sets the last stanza's guard.
    pub fn set_last_guard(&mut self, guard: AckGuard) {
        if let Some(last) = self.stanzas.back_mut() {
            last.guard = guard;
        }
    }

    /// A message's ack guard, if a sender is waiting on it.
    pub fn guard_of(&mut self, message: MessageId) -> Option<&mut AckGuard> {
        let unconfirmed = self.stanzas.iter_mut().find(|it| message.matches(&it.stanza))?;
        if unconfirmed.guard.is_awaited() { Some(&mut unconfirmed.guard) } else { None }
    }

    /// The newest ack guard that a sender is waiting on.
    pub fn last_guard(&mut self) -> Option<&mut AckGuard> {
        self.stanzas.iter_mut().map(|it| &mut it.guard).rfind(|guard| guard.is_awaited())
    }

    /// Attaches an ack guard to a stanza that has none. Does nothing if the stanza has been sent.
    pub fn set_unsent_guard(&mut self, stanza: &Arc<Envelope>, guard: &AckGuard) {
        if let Some(unsent) = self.stanzas.iter_mut().skip(self.sent_count).rfind(|it| Arc::ptr_eq(&it.stanza, stanza))
        {
            unsent.guard = guard.clone();
        }
    }

    /// Attaches an ack guard to a sent stanza that may not have arrived. Does nothing if the client has confirmed the
    /// stanza.
    pub fn set_sent_guard(&mut self, sequence: Sequence, stanza: &Arc<Envelope>, guard: &AckGuard) {
        let Some(sent) = self.stanza_with_sequence(sequence) else { return };
        if !Arc::ptr_eq(&sent.stanza, stanza) {
            return;
        }
        if sent.guard.is_awaited() { sent.guard.join(guard) } else { sent.guard = guard.clone() }
    }

    /// The unconfirmed stanza with this sequence number. `None` if there is none, or if the numbers are unknown.
    fn stanza_with_sequence(&mut self, sequence: Sequence) -> Option<&mut UnconfirmedStanza> {
        let offset = sequence.0.checked_sub(self.first_sequence?)?;
        self.stanzas.get_mut(usize::try_from(offset).ok()?)
    }

    /// Releases the guards of stanzas that cannot be replicated: broadcasts, and stanzas without an id.
    pub fn release_unreplicable_guards(&mut self) -> ReleasedGuards {
        self.release_guards(|stanza| MessageId::from_account_message(stanza).is_none())
    }

    /// Takes the ack guard of the stanza from the last [`Outbox::next_unsent`], so that the link can hold it until the
    /// receipt arrives.
    pub fn take_guard(&mut self) -> AckGuard {
        let Some(index) = self.sent_count.checked_sub(1) else { return AckGuard::default() };
        let Some(last_sent) = self.stanzas.get_mut(index) else { return AckGuard::default() };
        std::mem::take(&mut last_sent.guard)
    }

    /// Marks the next stanza as sent, and returns it with its sequence number. `None` if all are sent, or if the
    /// sequence numbers are still unknown.
    pub fn next_unsent(&mut self) -> Option<(Sequence, Arc<Envelope>)> {
        let number = self.first_sequence? + self.sent_count as u64;
        let stanza = self.stanzas.get(self.sent_count)?.stanza.clone();
        self.sent_count += 1;
        Some((Sequence(number), stanza))
    }

    /// Marks the stanza from the last [`Outbox::next_unsent`] as unsent again, because the link was full.
    pub fn undo_send(&mut self) {
        self.sent_count -= 1;
    }

    pub fn has_unsent(&self) -> bool {
        self.first_sequence.is_some() && self.sent_count < self.stanzas.len()
    }

    /// Drops the confirmed stanzas. Numbers that were never sent are ignored.
    pub fn confirm_up_to(&mut self, up_to: Sequence) -> ReleasedGuards {
        let Some(first) = self.first_sequence else { return ReleasedGuards::new() };
        let last_sent = first - 1 + self.sent_count as u64;
        self.delivered_up_to = self.delivered_up_to.max(up_to.0.min(last_sent));
        let confirmed = count_up_to(first, up_to).min(self.sent_count as u64) as usize;
        let mut released = ReleasedGuards::new();
        for UnconfirmedStanza { stanza, guard, .. } in self.stanzas.drain(..confirmed) {
            self.usage.remove(&stanza);
            if guard.is_awaited() {
                released.push(guard);
            }
        }
        self.first_sequence = Some(first + confirmed as u64);
        self.sent_count -= confirmed;
        if self.stanzas.is_empty() {
            self.stanzas = VecDeque::new();
        }
        released
    }

    /// Aligns the sequence numbers with the manager, which has all stanzas up to `received`. Its client has those up to
    /// `delivered`. Later stanzas are sent again.
    pub fn resynchronise(&mut self, received: Sequence, delivered: Sequence) -> ReleasedGuards {
        let mut released = self.confirm_up_to(delivered);
        // An inherited outbox has no numbers yet. Its stanzas are all unsent, so they follow the manager's last one.
        let first = *self.first_sequence.get_or_insert(received.0.saturating_add(1));
        self.delivered_up_to = self.delivered_up_to.max(delivered.0.min(received.0));
        let received_count = count_up_to(first, received);
        self.sent_count = usize::try_from(received_count).unwrap_or(usize::MAX).min(self.sent_count);
        // The manager has the stanzas that still count as sent, so their senders need not wait.
        let at_manager = self.stanzas.iter_mut().take(self.sent_count);
        let guards = at_manager.map(|it| std::mem::take(&mut it.guard));
        released.extend(guards.filter(AckGuard::is_awaited));
        self.remove_unsent_placeholders();
        released
    }

    /// Drops the queued stanzas that the manager reports it already has, and delayed broadcasts from an earlier leader.
    pub fn apply_announcement(
        &mut self,
        entries: &ReceivedMessages,
        high_water_marks: &HighWaterMarks,
    ) -> ReleasedGuards {
        self.seen_messages.merge(entries);
        let was_announced_before = self.first_sequence.is_some();
        // Only stanzas that were queued before the first announcement can be undetected duplicates.
        if was_announced_before {
            return ReleasedGuards::new();
        }
        let is_duplicate = |stanza: &Envelope| is_already_at_manager(stanza, entries, high_water_marks);
        let (duplicates, remaining): (VecDeque<UnconfirmedStanza>, _) =
            std::mem::take(&mut self.stanzas).into_iter().partition(|it| is_duplicate(&it.stanza));
        self.stanzas = remaining;
        self.usage = OutboxUsage::default();
        for unconfirmed in &self.stanzas {
            self.usage.add(&unconfirmed.stanza);
        }
        duplicates.into_iter().map(|duplicate| duplicate.guard).collect()
    }

    /// Whether this outbox or the manager is known to have had this stored message.
    pub fn has_seen_stored_message(&self, entry: u64) -> bool {
        self.seen_messages.contains_explicitly(entry)
    }

    /// Whether this outbox or the manager is known to have had the unstored message with this deduplication key.
    pub fn has_seen_unstored_message(&self, dedup_key: DedupKey) -> bool {
        self.seen_messages.unstored_dedup_keys().contains(dedup_key)
    }

    /// Whether the outbox holds a stored message only as a carbon copy (XEP-0280). A carbon copy is not rerouted if the
    /// session ends.
    pub fn has_only_carbon_copy(&self, entry: u64) -> bool {
        let mut matching = self.stanzas.iter().filter(|it| it.stanza.account_stored_id() == entry).peekable();
        matching.peek().is_some() && matching.all(|it| it.stanza.flags.has(Flags::SESSION_COPY))
    }

    /// The ids of the messages that the client has, given that it has received all stanzas up to `delivered`.
    pub fn delivered_messages(&self, delivered: Sequence) -> ReceivedMessages {
        let mut unstored = self.seen_messages.unstored_dedup_keys().clone();
        for dedup_key in self.stanzas_after(delivered).filter_map(|stanza| stanza.unstored_dedup_key()) {
            unstored.forget(dedup_key);
        }
        let undelivered: Vec<_> = self.undelivered_ids(delivered).map(|entry| entry.0).collect();
        self.seen_messages.without_ids(&undelivered).with_unstored_dedup_keys(unstored)
    }

    /// Whether some unacked stanzas are only at the manager, because an earlier leader sent them and `restore` has not
    /// added them yet.
    pub fn is_incomplete(&self) -> bool {
        self.first_sequence.is_some_and(|first| first > self.delivered_up_to.saturating_add(1))
    }

    /// Prepends unacked stanzas that an earlier leader sent, ending at `last`. They are ignored if that leaves a gap or
    /// exceeds the hard limit, and then the client cannot resume.
    pub fn restore(&mut self, last: Sequence, stanzas: Vec<Arc<Envelope>>) {
        let Some(first) = self.first_sequence else { return };
        let is_adjacent = first == last.0.saturating_add(1);
        if !is_adjacent {
            return;
        }
        let bytes: usize = stanzas.iter().map(|stanza| stanza.estimated_size()).sum();
        if self.would_exceed_hard_limit(stanzas.len(), bytes) {
            return;
        }
        let count = stanzas.len() as u64;
        if count >= first {
            return; // More stanzas than were ever sent: the manager is faulty.
        }
        self.first_sequence = Some(first - count);
        self.drop_unsent_copies_of(&stanzas);
        self.sent_count += stanzas.len();
        stanzas.iter().for_each(|stanza| self.usage.add(stanza));
        // It is unknown which other sessions got the restored stanzas, so each session counts as their only recipient.
        // Duplicates are skipped later.
        for stanza in stanzas.into_iter().rev() {
            self.stanzas.push_front(UnconfirmedStanza { stanza, guard: AckGuard::none(), other_recipient_count: 0 });
        }
    }

    /// Drops the unsent copies of the unstored messages among `stanzas`. Such a copy comes from the replicated state,
    /// and may be too old for the deduplication window to catch.
    fn drop_unsent_copies_of(&mut self, stanzas: &[Arc<Envelope>]) {
        let key_of = |stanza: &Envelope| stanza.unstored_dedup_key().map(|key| (key.sender, key.sequence));
        let keys: BTreeSet<_> = stanzas.iter().filter_map(|stanza| key_of(stanza)).collect();
        if !keys.is_empty() {
            self.take_unsent(|stanza| key_of(stanza).is_some_and(|key| keys.contains(&key)));
        }
    }

    /// Like [`Outbox::restore`], but the stanzas may overlap with those that are here.
    pub fn restore_missing(&mut self, last: Sequence, mut stanzas: Vec<Arc<Envelope>>) {
        if !self.is_incomplete() {
            return;
        }
        let Some(first) = self.first_sequence else { return };
        let Some(overlap) = last.0.saturating_add(1).checked_sub(first) else { return };
        stanzas.truncate(stanzas.len().saturating_sub(overlap as usize));
        // Of the stanzas before this outbox's first one, keep only those that the client does not have.
        let missing_count = (first - 1 - self.delivered_up_to) as usize;
        stanzas.drain(..stanzas.len().saturating_sub(missing_count));
        self.restore(Sequence(first - 1), stanzas);
    }

    /// The sequence numbers of the last stanza sent and the last one confirmed. `None` if they are unknown, or if
    /// unacked stanzas are missing.
    pub fn last_sent_and_confirmed(&self) -> Option<(Sequence, Sequence)> {
        if self.is_incomplete() {
            return None;
        }
        let first = self.first_sequence?;
        Some((Sequence(first - 1 + self.sent_count as u64), Sequence(first - 1)))
    }

    /// The sent but unconfirmed stanzas, oldest first.
    pub fn sent_stanzas(&self) -> impl Iterator<Item = &Arc<Envelope>> {
        self.stanzas.iter().take(self.sent_count).map(|it| &it.stanza)
    }

    pub fn unsent_stanzas(&self) -> impl Iterator<Item = &Arc<Envelope>> {
        self.stanzas.iter().skip(self.sent_count).map(|it| &it.stanza)
    }

    /// Removes the unsent stanzas that match `is_taken` and that no sender waits for.
    pub fn take_unsent(&mut self, is_taken: impl Fn(&Envelope) -> bool) -> Vec<Arc<Envelope>> {
        let mut taken = Vec::new();
        for unsent in self.stanzas.split_off(self.sent_count) {
            if unsent.guard.is_awaited() || !is_taken(&unsent.stanza) {
                self.stanzas.push_back(unsent);
                continue;
            }
            self.usage.remove(&unsent.stanza);
            taken.push(unsent.stanza);
        }
        self.stanzas.shrink_to_fit();
        taken
    }

    /// Drops the sent stanzas and the sequence numbers, so that the manager's newer state can replace them.
    pub fn forget_sent(&mut self) {
        for UnconfirmedStanza { stanza, .. } in self.stanzas.drain(..self.sent_count) {
            self.usage.remove(&stanza);
        }
        self.first_sequence = None;
        self.sent_count = 0;
        self.delivered_up_to = 0;
    }

    /// The stanzas that were not sent or may not have arrived, oldest first. A sent stanza has a guard here only if its
    /// link was lost or its manager refused it.
    pub fn into_unreceived(self) -> Vec<UnconfirmedStanza> {
        let sent = self.sent_count;
        let unreceived = self.stanzas.into_iter().enumerate().filter(|(at, it)| *at >= sent || it.guard.is_awaited());
        unreceived.map(|(_, it)| it).collect()
    }

    pub fn into_unconfirmed(self) -> Vec<UnconfirmedStanza> {
        self.stanzas.into()
    }

    /// The sorted ids of the stored messages whose senders still wait for an ack.
    pub fn stored_ids_awaiting_ack(&self) -> Vec<StoredId> {
        let awaited = self.stanzas.iter().filter(|it| it.guard.is_awaited() && it.stanza.account_stored_id() > 0);
        let mut awaited: Vec<_> = awaited.map(|it| StoredId(it.stanza.account_stored_id())).collect();
        awaited.sort_unstable();
        awaited
    }

    /// Releases the guards of the stanzas that match `is_safe`.
    pub fn release_guards(&mut self, is_safe: impl Fn(&Envelope) -> bool) -> ReleasedGuards {
        let safe = self.stanzas.iter_mut().filter(|it| is_safe(&it.stanza));
        safe.map(|it| std::mem::take(&mut it.guard)).filter(AckGuard::is_awaited).collect()
    }

    /// The stanzas after `delivered`.
    pub fn stanzas_after(&self, delivered: Sequence) -> impl Iterator<Item = &Arc<Envelope>> {
        let delivered_count = self.first_sequence.map_or(0, |first| count_up_to(first, delivered));
        self.stanzas.iter().skip(usize::try_from(delivered_count).unwrap_or(usize::MAX)).map(|it| &it.stanza)
    }

    /// The ids of the stored messages after `delivered`.
    pub fn undelivered_ids(&self, delivered: Sequence) -> impl Iterator<Item = StoredId> {
        self.stanzas_after(delivered)
            .map(|stanza| StoredId(stanza.account_stored_id()))
            .filter(|stored_id| *stored_id > StoredId(0))
    }
}
