//! Tracks which stored messages a session has received, from its account's message store and from the rooms that it is
//! in.
//!
//! After a leader change, a shard retransmits the messages that the old leader may not have delivered, because it
//! cannot know who received them. Sessions that already have a message are skipped (`Flags::MAYBE_DELIVERED`). Ids only
//! grow and a room's messages arrive in order, so one high-water mark per room is enough. An account's messages are
//! retransmitted by their senders, so an older one may arrive after newer ones: see [`ReceivedMessages`].
//!
//! Frames from a room's old leader may still arrive after those of the new one, because they were delayed or the old
//! leader was partitioned. They are not flagged as retransmissions ([`HighWaterMarks::is_stale`]).

use std::collections::VecDeque;

use vesta_xmpp::hash::digest128;
use vesta_xmpp::postmark::Postmark;
use vesta_xmpp::{Envelope, Flags, MessageType, StanzaType};

use crate::dedup_keys::DedupKeys;

/// How many of the newest message store ids are remembered individually per session.
const NEWER_IDS_MAX: usize = 32;
/// How many ids of the most recently received offline messages are remembered per session. A leader sends no more than
/// this many before the store records them as delivered. The next leader therefore knows for each remaining offline
/// message whether the session has received it.
pub const OFFLINE_IDS_MAX: usize = 32;

/// The messages that a session has received: entries of its account's message store, and messages that are not stored.
/// An empty set takes the space of one pointer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReceivedMessages(Option<Box<ReceivedIds>>);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct ReceivedIds {
    /// All ids up to and including this one count as received.
    received_up_to: u64,
    /// The received ids above `received_up_to`, in ascending order.
    newer_ids: VecDeque<u64>,
    /// The ids of offline messages, in order of arrival. They are tracked separately because all other ids may be
    /// newer.
    offline_ids: VecDeque<u64>,
    unstored_dedup_keys: DedupKeys,
}

impl ReceivedMessages {
    /// Creates a set of all ids up to and including `up_to`, plus the ids in `newer`.
    pub fn new(up_to: u64, newer: impl IntoIterator<Item = u64>) -> Self {
        let mut received = Self::default();
        if up_to > 0 {
            received.ids_mut().received_up_to = up_to;
        }
        for id in newer {
            received.record_id(id);
        }
        received
    }

    /// The set's content, which is allocated on first use.
    fn ids_mut(&mut self) -> &mut ReceivedIds {
        self.0.get_or_insert_default()
    }

    /// Adds the ids of offline messages, in order of arrival.
    #[must_use]
    pub fn with_offline_ids(mut self, offline_ids: impl IntoIterator<Item = u64>) -> Self {
        for id in offline_ids {
            self.record_offline_id(id);
        }
        self
    }

    /// Adds the deduplication keys of messages that are not stored.
    #[must_use]
    pub fn with_unstored_dedup_keys(mut self, unstored: DedupKeys) -> Self {
        if unstored != DedupKeys::NONE {
            self.ids_mut().unstored_dedup_keys.merge(unstored);
        }
        self
    }

    /// The deduplication keys of received messages that are not stored.
    pub fn unstored_dedup_keys(&self) -> &DedupKeys {
        static NO_DEDUP_KEYS: DedupKeys = DedupKeys::NONE;
        self.0.as_ref().map_or(&NO_DEDUP_KEYS, |received| &received.unstored_dedup_keys)
    }

    /// Records a stanza as received. A room's messages to its subscribers (`Flags::FEED`) are skipped, because their
    /// ids belong to the room's store, and not to the account's.
    pub fn record_stanza(&mut self, stanza: &Envelope) {
        if stanza.flags.has(Flags::FEED) {
            return;
        }
        if let Some(dedup_key) = stanza.unstored_dedup_key() {
            self.ids_mut().unstored_dedup_keys.record(dedup_key);
            return;
        }
        let id = stanza.account_stored_id();
        self.record_id(id);
        // An offline message is delivered with a delay stamp.
        if stanza.flags.has(Flags::DELAY) {
            self.record_offline_id(id);
        }
        // A client may resend a stored message from a new session, so the origin id is recorded too. A copy for this
        // session, such as a carbon, is not the message itself, so it must not suppress the original.
        if let Some(received) = &mut self.0
            && !stanza.flags.has(Flags::SESSION_COPY)
        {
            received.unstored_dedup_keys.record_origin(stanza.dedup_key().origin);
        }
    }

    fn record_offline_id(&mut self, id: u64) {
        if id == 0 || self.offline_ids().any(|known| known == id) {
            return;
        }
        let ReceivedIds { offline_ids, .. } = self.ids_mut();
        if offline_ids.len() == OFFLINE_IDS_MAX {
            offline_ids.pop_front();
        }
        offline_ids.push_back(id);
    }

    /// Records a stored message as received, by its id. The id 0, which means that a message is not stored, is ignored.
    pub fn record_id(&mut self, id: u64) {
        if id <= self.received_up_to() {
            return;
        }
        let ReceivedIds { received_up_to, newer_ids, .. } = self.ids_mut();
        let is_newest = newer_ids.back().is_none_or(|last| *last < id);
        if is_newest {
            newer_ids.push_back(id);
        } else {
            let Err(index) = newer_ids.binary_search(&id) else { return };
            newer_ids.insert(index, id);
        }
        // To bound the list, its oldest id and all ids below it count as received from now on.
        if newer_ids.len() > NEWER_IDS_MAX {
            *received_up_to = newer_ids.pop_front().unwrap_or(*received_up_to);
        }
    }

    /// Whether the stored message with this id counts as received.
    pub fn contains(&self, id: u64) -> bool {
        id <= self.received_up_to() || self.contains_explicitly(id)
    }

    /// Whether this message id is individually recorded as received. Ignores `received_up_to`, because an undelivered
    /// offline message may be older than many received messages.
    pub fn contains_explicitly(&self, id: u64) -> bool {
        let Some(received) = &self.0 else { return false };
        received.newer_ids.binary_search(&id).is_ok() || received.offline_ids.contains(&id)
    }

    /// The id up to and including which all entries count as received.
    pub fn received_up_to(&self) -> u64 {
        self.0.as_ref().map_or(0, |received| received.received_up_to)
    }

    /// The received ids above `received_up_to`, oldest first.
    pub fn newer_ids(&self) -> impl Iterator<Item = u64> {
        self.0.iter().flat_map(|received| received.newer_ids.iter().copied())
    }

    /// The ids of received offline messages, in order of arrival.
    pub fn offline_ids(&self) -> impl Iterator<Item = u64> {
        self.0.iter().flat_map(|received| received.offline_ids.iter().copied())
    }

    /// Merges `others` into this set. This set's entries count as having arrived later.
    pub fn merge(&mut self, others: &Self) {
        let up_to = self.received_up_to().max(others.received_up_to());
        let newer_ids = others.newer_ids().chain(self.newer_ids());
        let offline_ids = others.offline_ids().chain(self.offline_ids());
        let merged = Self::new(up_to, newer_ids).with_offline_ids(offline_ids);
        *self = merged
            .with_unstored_dedup_keys(others.unstored_dedup_keys().clone())
            .with_unstored_dedup_keys(self.unstored_dedup_keys().clone());
    }

    /// Returns a copy without the ids in `excluded`, and without the keys of messages that are not stored.
    pub fn without_ids(&self, excluded: &[u64]) -> Self {
        // `received_up_to` must stay below every excluded id.
        let up_to_limit = excluded.iter().min().map_or(u64::MAX, |oldest_excluded| oldest_excluded - 1);
        let is_kept = |id: &u64| !excluded.contains(id);
        Self::new(self.received_up_to().min(up_to_limit), self.newer_ids().filter(is_kept))
            .with_offline_ids(self.offline_ids().filter(is_kept))
    }
}

/// How many rooms are remembered per session, at 16 bytes each, which bounds its memory (guarantee P7). The most
/// recently active ones are kept.
const TRACKED_ROOMS_MAX: usize = 20_480;

/// Identifies a broadcast message by its source, such as a room, and its id in that source's message store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BroadcastEntry {
    /// A hash of the address of the message's source, such as a room.
    pub sender_hash: u64,
    /// The message's id in the source's message store.
    pub stored_id: u64,
}

impl BroadcastEntry {
    /// Returns a stanza's room and stored id, or `None` if it is not a stored groupchat message.
    pub fn from_envelope(stanza: &Envelope) -> Option<Self> {
        if stanza.stored_id() == 0 || stanza.kind != StanzaType::Message(MessageType::Groupchat) {
            return None;
        }
        let sender_hash = match Postmark::of(stanza) {
            Postmark::ForSubscribers { mark_key, .. } => mark_key,
            _ => digest128(&[stanza.from.as_ref()?.bare_str().as_bytes()]) as u64,
        };
        Some(Self { sender_hash, stored_id: stanza.stored_id() })
    }
}

/// The id of the newest message that a session has received from each room. The most recently active room comes last.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HighWaterMarks(pub Vec<BroadcastEntry>);

impl HighWaterMarks {
    /// Records `stanza`, identified by `entry`, as received. On a join, the room sends its newest message id in a
    /// stanza flagged [`Flags::SESSION_COPY`]. That id replaces the earlier high-water mark, because a recreated room
    /// may start with lower ids. If that stanza may be a retransmission, the mark is kept, because more messages may
    /// have arrived since.
    pub fn record_stanza(&mut self, stanza: &Envelope, entry: BroadcastEntry) {
        if stanza.flags.has(Flags::SESSION_COPY) && !stanza.flags.has(Flags::MAYBE_DELIVERED) {
            self.0.retain(|it| it.sender_hash != entry.sender_hash);
        }
        self.record(entry);
    }

    /// Records a room's message as received.
    pub fn record(&mut self, entry: BroadcastEntry) {
        // A fast path: the room is already the most recently active one.
        if let Some(last) = self.0.last_mut()
            && last.sender_hash == entry.sender_hash
        {
            last.stored_id = last.stored_id.max(entry.stored_id);
            return;
        }
        // Take the room's mark out, so that it is added again as the most recently active one.
        let mut stored_id = entry.stored_id;
        if let Some(index) = self.0.iter().rposition(|it| it.sender_hash == entry.sender_hash) {
            let previous = self.0.remove(index);
            stored_id = stored_id.max(previous.stored_id);
        }
        if self.0.len() == TRACKED_ROOMS_MAX {
            self.0.remove(0);
        }
        self.0.push(BroadcastEntry { stored_id, ..entry });
    }

    /// Moves a source's mark back, to before a message that the session lacks.
    pub fn rewind_before(&mut self, entry: BroadcastEntry) {
        let marks = self.0.iter_mut().filter(|it| it.sender_hash == entry.sender_hash);
        for mark in marks {
            mark.stored_id = mark.stored_id.min(entry.stored_id - 1);
        }
    }

    /// The id of the newest message from a source.
    pub fn newest_id(&self, sender_hash: u64) -> Option<u64> {
        self.0.iter().rfind(|it| it.sender_hash == sender_hash).map(|it| it.stored_id)
    }

    /// Whether a room's retransmitted message was already received. True for a room without a high-water mark, because
    /// every occupant gets a mark (the room's newest message id) on joining.
    pub fn covers(&self, entry: BroadcastEntry) -> bool {
        let mark = self.0.iter().find(|it| it.sender_hash == entry.sender_hash);
        mark.is_none_or(|mark| entry.stored_id <= mark.stored_id)
    }

    /// Whether a message that is not flagged as a retransmission is at or below its room's high-water mark. The room's
    /// new leader has then already sent it. False for a room without a high-water mark, and for the stanza that sets
    /// the mark on a join.
    pub fn is_stale(&self, stanza: &Envelope, entry: BroadcastEntry) -> bool {
        if stanza.flags.has(Flags::SESSION_COPY) {
            return false;
        }
        self.newest_id(entry.sender_hash).is_some_and(|newest_id| entry.stored_id <= newest_id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recent_entry_ids_are_tracked_individually() {
        let mut received = ReceivedMessages::default();
        assert!(!received.contains(1));
        for id in [30, 10, 40, 30] {
            received.record_id(id);
        }
        assert!(
            received.contains(10)
                && !received.contains(20)
                && received.contains(30)
                && received.contains(40)
                && !received.contains(50)
        );
        assert_eq!(received.newer_ids().collect::<Vec<_>>(), [10, 30, 40]);
        assert_eq!(received.without_ids(&[30]), ReceivedMessages::new(0, [10, 40]));
        let many = 100..100 + NEWER_IDS_MAX as u64;
        many.clone().for_each(|id| received.record_id(id));
        assert_eq!(received, ReceivedMessages::new(40, many), "the oldest ids are folded into `up_to`");
        assert!(received.contains(20) && !received.contains_explicitly(20) && received.contains_explicitly(100));
        assert_eq!(received.without_ids(&[35, 101]).received_up_to(), 34);
        let mut merged = ReceivedMessages::new(7, [9, 120]);
        merged.merge(&ReceivedMessages::new(8, [10, 110]));
        assert_eq!(merged, ReceivedMessages::new(8, [9, 10, 110, 120]));
    }

    /// Offline messages are older than the messages received since, but their retransmissions are still recognized as
    /// duplicates (P2).
    #[test]
    fn offline_message_ids_are_not_evicted_by_newer_messages() {
        let stanza = |stored_id, flags| Envelope {
            logged: stored_id,
            flags,
            ..Envelope::new(StanzaType::Message(MessageType::Chat))
        };
        let mut received = ReceivedMessages::default();
        let offline_ids = 1..=OFFLINE_IDS_MAX as u64;
        let later_ids = 1_000..1_000 + 3 * NEWER_IDS_MAX as u64;
        offline_ids.clone().for_each(|id| received.record_stanza(&stanza(id, Flags::DELAY)));
        later_ids.for_each(|id| received.record_stanza(&stanza(id, Flags::default())));
        assert!(offline_ids.clone().all(|id| received.contains_explicitly(id)) && !received.contains_explicitly(1_000));
        received.record_stanza(&stanza(500, Flags::DELAY));
        assert!(
            !received.contains_explicitly(1) && received.contains_explicitly(2) && received.contains_explicitly(500)
        );
        assert_eq!(
            received.without_ids(&[500, 7]).offline_ids().collect::<Vec<_>>(),
            (2..7).chain(8..=32).collect::<Vec<_>>()
        );
        let mut later = ReceivedMessages::default().with_offline_ids([500, 600]);
        later.merge(&received);
        assert_eq!(later.offline_ids().collect::<Vec<_>>(), (3..=32).chain([500, 600]).collect::<Vec<_>>());
    }

    #[test]
    fn high_water_mark_is_tracked_per_room() {
        let entry = |room, stored_id| BroadcastEntry { sender_hash: room, stored_id };
        let mut marks = HighWaterMarks::default();
        assert!(marks.covers(entry(1, 7)), "a room without a mark counts as received");
        for (room, logged) in [(1, 5), (2, 9), (1, 7), (1, 6)] {
            marks.record(entry(room, logged));
        }
        assert!(marks.covers(entry(1, 7)) && !marks.covers(entry(1, 8)));
        assert!(marks.covers(entry(2, 9)) && !marks.covers(entry(2, 10)));
        for room in 10..10 + TRACKED_ROOMS_MAX as u64 {
            marks.record(entry(room, 1));
        }
        assert_eq!(marks.0.len(), TRACKED_ROOMS_MAX);
        assert!(marks.covers(entry(2, 10)), "the room's mark was evicted");
    }
}
