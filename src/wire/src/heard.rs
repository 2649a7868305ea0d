//! Tracks which stored messages a session has received, from its account's message store and from the rooms that it is in.
//!
//! After a leader change, a shard retransmits the messages that the old leader may not have delivered, because it cannot know who received
//! them. Sessions that already have a message are skipped (`Flags::AGAIN`). Ids only grow and a room's messages arrive in order, so one
//! high-water mark per room is enough. An account's messages are retransmitted by their senders, so an older one may arrive after newer
//! ones: see [`ReceivedMessages`].
//!
//! Frames from a room's old leader may still arrive after those of the new one, because they were delayed or the old leader was
//! partitioned. They are not flagged as retransmissions ([`HighWaterMarks::is_late`]).

use std::collections::VecDeque;

use vesta_xmpp::hash::digest128;
use vesta_xmpp::{Envelope, Flags, MessageType, StanzaType};

use crate::postmarks::Postmarks;

/// How many of the newest message store ids are remembered individually per session.
const ENTRIES_MAX: usize = 32;
/// How many of the most recently received offline messages are remembered in addition. A leader flushes no more than this before the store
/// records them as delivered. The next leader therefore knows for each remaining offline message whether the session has received it.
pub const WAITED_MAX: usize = 32;

/// The messages that a session has received: entries of its account's message store, and messages that are not stored. An empty set takes
/// the space of one pointer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Entries(Option<Box<Got>>);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Got {
    /// All ids up to and including this one count as received.
    up_to: u64,
    /// The received ids above `up_to`, in ascending order.
    newest: VecDeque<u64>,
    /// The ids of offline messages, in order of arrival. They are tracked separately because all other ids may be newer.
    waited: VecDeque<u64>,
    unlogged: Postmarks,
}

impl Entries {
    /// Creates a set of all ids up to and including `up_to`, plus the ids in `newer`.
    pub fn new(up_to: u64, younger: impl IntoIterator<Item = u64>) -> Self {
        let mut entries = Self((up_to > 0).then(|| Box::new(Got { up_to, ..Got::default() })));
        younger.into_iter().for_each(|id| entries.note(id));
        entries
    }

    /// Adds the ids of offline messages, in order of arrival.
    #[must_use]
    pub fn with_waited(mut self, waited: impl IntoIterator<Item = u64>) -> Self {
        waited.into_iter().for_each(|id| self.note_waited(id));
        self
    }

    /// Adds the deduplication keys of messages that are not stored.
    #[must_use]
    pub fn with_unlogged(mut self, unlogged: Postmarks) -> Self {
        if unlogged != Postmarks::NONE {
            self.0.get_or_insert_default().unlogged.join(unlogged);
        }
        self
    }

    /// The deduplication keys of received messages that are not stored.
    pub fn unlogged(&self) -> &Postmarks {
        static NONE: Postmarks = Postmarks::NONE;
        self.0.as_ref().map_or(&NONE, |got| &got.unlogged)
    }

    /// Records a stanza as received.
    pub fn hear(&mut self, stanza: &Envelope) {
        if let Some(postmark) = stanza.unstored_dedup_key() {
            return self.0.get_or_insert_default().unlogged.note(postmark);
        }
        let id = stanza.account_stored_id();
        self.note(id);
        if stanza.flags.has(Flags::DELAY) {
            self.note_waited(id);
        }
        if let Some(got) = &mut self.0
            && !stanza.flags.has(Flags::COPY)
        {
            got.unlogged.note_origin(stanza.postmark.origin);
        }
    }

    fn note_waited(&mut self, id: u64) {
        if id == 0 || self.waited().any(|known| known == id) {
            return;
        }
        let Got { waited, .. } = &mut **self.0.get_or_insert_default();
        if waited.len() == WAITED_MAX {
            waited.pop_front();
        }
        waited.push_back(id);
    }

    /// Records an entry as received. The id 0 means no entry.
    pub fn note(&mut self, id: u64) {
        if id <= self.up_to() {
            return;
        }
        let Got { up_to, newest, .. } = &mut **self.0.get_or_insert_default();
        match newest.back() {
            Some(last) if *last >= id => match newest.binary_search(&id) {
                Ok(_) => return,
                Err(place) => newest.insert(place, id),
            },
            _ => newest.push_back(id),
        }
        if newest.len() > ENTRIES_MAX {
            *up_to = newest.pop_front().unwrap_or(*up_to);
        }
    }

    /// Whether an entry counts as received.
    pub fn has(&self, id: u64) -> bool {
        id <= self.up_to() || self.names(id)
    }

    /// Whether an entry is individually recorded as received. An undelivered offline message may be older than many received entries.
    pub fn names(&self, id: u64) -> bool {
        self.0.as_ref().is_some_and(|got| got.newest.binary_search(&id).is_ok() || got.waited.contains(&id))
    }

    /// The id up to and including which all entries count as received.
    pub fn up_to(&self) -> u64 {
        self.0.as_ref().map_or(0, |got| got.up_to)
    }

    /// The received ids above `up_to`, oldest first.
    pub fn younger(&self) -> impl Iterator<Item = u64> {
        self.0.iter().flat_map(|got| got.newest.iter().copied())
    }

    /// The ids of received offline messages, in order of arrival.
    pub fn waited(&self) -> impl Iterator<Item = u64> {
        self.0.iter().flat_map(|got| got.waited.iter().copied())
    }

    /// Merges `others` into this set. This set's entries count as having arrived later.
    pub fn join(&mut self, others: &Self) {
        let joined = Self::new(self.up_to().max(others.up_to()), others.younger().chain(self.younger()));
        let joined = joined.with_waited(others.waited().chain(self.waited()));
        *self = joined.with_unlogged(others.unlogged().clone()).with_unlogged(self.unlogged().clone());
    }

    /// Returns only the message store entries, excluding the ids in `excluded`.
    pub fn without(&self, open: &[u64]) -> Self {
        let least = open.iter().min().map_or(u64::MAX, |least| least - 1);
        let is_got = |id: &u64| !open.contains(id);
        Self::new(self.up_to().min(least), self.younger().filter(is_got)).with_waited(self.waited().filter(is_got))
    }
}

/// How many rooms are remembered per session (P7), at 16 bytes each. The most recently active ones are kept.
const ROOMS_MAX: usize = 256;

/// Identifies a broadcast message by its source, such as a room, and its id in that source's message store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BroadcastEntry {
    /// A hash of the sending entity's address.
    pub source: u64,
    /// The entry's id.
    pub logged: u64,
}

impl BroadcastEntry {
    /// Returns the entry of a stanza, if it is a stored groupchat message.
    pub fn of(stanza: &Envelope) -> Option<Self> {
        if stanza.logged == 0 || stanza.kind != StanzaType::Message(MessageType::Groupchat) {
            return None;
        }
        let source = digest128(&[stanza.from.as_ref()?.bare_str().as_bytes()]) as u64;
        Some(Self { source, logged: stanza.logged })
    }
}

/// A session's per-room high-water marks. The most recently active room comes last.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Heard(pub Vec<BroadcastEntry>);

impl Heard {
    /// Records `stanza`, whose entry is `entry`. A joining occupant is told the room's current position ([`Flags::COPY`]), which replaces
    /// the earlier high-water mark, because a recreated room may start with lower ids. If that stanza may be a retransmission, the mark is
    /// kept, because more messages may have arrived since.
    pub fn hear(&mut self, stanza: &Envelope, entry: BroadcastEntry) {
        if stanza.flags.has(Flags::COPY) && !stanza.flags.has(Flags::MAYBE_DELIVERED) {
            self.0.retain(|it| it.source != entry.source);
        }
        self.note(entry);
    }

    /// Records a room's message as received.
    pub fn note(&mut self, entry: BroadcastEntry) {
        if let Some(last) = self.0.last_mut().filter(|last| last.source == entry.source) {
            last.logged = last.logged.max(entry.logged);
            return;
        }
        let before = self.0.iter().position(|it| it.source == entry.source).map(|at| self.0.remove(at));
        if self.0.len() == ROOMS_MAX {
            self.0.remove(0);
        }
        let logged = before.map_or(0, |before| before.logged).max(entry.logged);
        self.0.push(BroadcastEntry { logged, ..entry });
    }

    /// Whether a retransmitted message was already received. True for a room without a high-water mark, because occupants are told the
    /// room's position when they join.
    pub fn has(&self, entry: BroadcastEntry) -> bool {
        self.0.iter().find(|it| it.source == entry.source).is_none_or(|it| entry.logged <= it.logged)
    }

    /// Whether a message that is not flagged as a retransmission is a duplicate or arrives after newer ones, because the room's new leader
    /// has already sent it. False for a room without a high-water mark, and for the position that a joining occupant is told.
    pub fn is_late(&self, stanza: &Envelope, entry: BroadcastEntry) -> bool {
        let known = self.0.iter().rev().find(|it| it.source == entry.source);
        !stanza.flags.has(Flags::COPY) && known.is_some_and(|it| entry.logged <= it.logged)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recent_entry_ids_are_tracked_individually() {
        let mut got = Entries::default();
        assert!(!got.has(1));
        for id in [30, 10, 40, 30] {
            got.note(id);
        }
        assert!(got.has(10) && !got.has(20) && got.has(30) && got.has(40) && !got.has(50));
        assert_eq!(got.younger().collect::<Vec<_>>(), [10, 30, 40]);
        assert_eq!(got.without(&[30]), Entries::new(0, [10, 40]));
        let many = 100..100 + ENTRIES_MAX as u64;
        many.clone().for_each(|id| got.note(id));
        assert_eq!(got, Entries::new(40, many), "the oldest ids are folded into `up_to`");
        assert!(got.has(20) && !got.names(20) && got.names(100));
        assert_eq!(got.without(&[35, 101]).up_to(), 34);
        let mut joined = Entries::new(7, [9, 120]);
        joined.join(&Entries::new(8, [10, 110]));
        assert_eq!(joined, Entries::new(8, [9, 10, 110, 120]));
    }

    /// P2: offline messages are older than the messages received since, but are still recognized.
    #[test]
    fn offline_message_ids_are_not_evicted_by_newer_messages() {
        let stanza =
            |logged, flags| Envelope { logged, flags, ..Envelope::new(StanzaType::Message(MessageType::Chat)) };
        let mut got = Entries::default();
        let (waited, since) = (1..=WAITED_MAX as u64, 1_000..1_000 + 3 * ENTRIES_MAX as u64);
        waited.clone().for_each(|id| got.hear(&stanza(id, Flags::DELAY)));
        since.for_each(|id| got.hear(&stanza(id, Flags::default())));
        assert!(waited.clone().all(|id| got.names(id)) && !got.names(1_000));
        got.hear(&stanza(500, Flags::DELAY));
        assert!(!got.names(1) && got.names(2) && got.names(500));
        assert_eq!(got.without(&[500, 7]).waited().collect::<Vec<_>>(), (2..7).chain(8..=32).collect::<Vec<_>>());
        let mut later = Entries::default().with_waited([500, 600]);
        later.join(&got);
        assert_eq!(later.waited().collect::<Vec<_>>(), (3..=32).chain([500, 600]).collect::<Vec<_>>());
    }

    #[test]
    fn high_water_mark_is_tracked_per_room() {
        let entry = |room, logged| BroadcastEntry { source: room, logged };
        let mut heard = Heard::default();
        assert!(heard.has(entry(1, 7)), "a room without a mark counts as received");
        for (room, logged) in [(1, 5), (2, 9), (1, 7), (1, 6)] {
            heard.note(entry(room, logged));
        }
        assert!(heard.has(entry(1, 7)) && !heard.has(entry(1, 8)));
        assert!(heard.has(entry(2, 9)) && !heard.has(entry(2, 10)));
        for room in 10..10 + ROOMS_MAX as u64 {
            heard.note(entry(room, 1));
        }
        assert_eq!(heard.0.len(), ROOMS_MAX);
        assert!(heard.has(entry(2, 10)), "the room's mark was evicted");
    }
}
