//! The stored state of a conversation: a message counter, and the archive ids of the newest messages.
//!
//! The counter counts *instant* messages, which have content of their own, unlike corrections, retractions and
//! reactions. A reader's unread count is the counter minus its value at the reader's [`Position`]. A room therefore
//! needs one timeline for all its readers. Values are stored as hexadecimal numbers with spaces between them.

use bytes::Bytes;
use vesta_engine::message_store::StoredId;

use super::message::{Kind, Summary};

/// How many of the newest messages a read marker can name without a query of the archive.
const RECENT_MAX: usize = 8;
/// How many retracted messages are left out of the unread counts.
const RETRACTED_MAX: usize = 64;

/// The place up to which a user has read a conversation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Position {
    pub(super) id: StoredId,
    /// The value of [`Timeline::count`] at that message.
    pub(super) count: u64,
}

/// One of the newest instant messages.
#[derive(Clone, Copy, Debug)]
struct Recent {
    id: StoredId,
    /// Only the author may correct or retract the message.
    author: u64,
    id_hashes: [u64; 2],
}

/// A conversation's instant messages since the inbox began to count them.
#[derive(Clone, Debug, Default)]
pub(super) struct Timeline {
    /// The first counted message. A position before it belongs to an earlier timeline.
    pub(super) first: StoredId,
    /// The number of instant messages so far, including retracted ones.
    pub(super) count: u64,
    /// The newest archived message of any kind.
    pub(super) newest: StoredId,
    /// The last instant message, or its newest correction, or its retraction.
    pub(super) shown: StoredId,
    shown_id_hashes: [u64; 2],
    /// The values of `count` at the retracted messages.
    retracted: Vec<u64>,
    /// The newest instant messages, oldest first.
    recent: Vec<Recent>,
}

impl Timeline {
    /// Adds an archived message. Returns whether the timeline has changed.
    pub(super) fn record(&mut self, id: StoredId, author: u64, summary: &Summary) -> bool {
        let Summary { kind, id_hashes, .. } = *summary;
        if kind == Kind::Instant {
            self.push_instant(Recent { id, author, id_hashes });
        } else if self.recent.is_empty() {
            // A timeline begins only with an instant message.
            return false;
        }
        // The author's correction or retraction of the last message is shown in its place.
        if kind == Kind::Instant || self.amends_last(author, kind) {
            self.shown = id;
            self.shown_id_hashes = id_hashes;
        }
        self.newest = id;
        true
    }

    /// Counts an instant message, and adds it to the recent ones.
    fn push_instant(&mut self, message: Recent) {
        if self.recent.is_empty() {
            self.first = message.id;
        }
        self.count = self.count.saturating_add(1);
        self.keep_recent(RECENT_MAX as u64 - 1);
        self.recent.push(message);
    }

    /// Whether a message corrects or retracts the last instant message, and has the same author. It may name that
    /// message, or the correction that is shown in its place.
    fn amends_last(&self, author: u64, kind: Kind) -> bool {
        let (Kind::Correction(target) | Kind::Retraction(target)) = kind else { return false };
        let Some(last) = self.recent.last() else { return false };
        author == last.author && (last.id_hashes.contains(&target) || self.shown_id_hashes.contains(&target))
    }

    /// Stops counting the recent message that has an id with the hash `target`, and returns whether it counted. Call it
    /// before [`Timeline::record`].
    ///
    /// `author` is `None` if the room itself retracts, which may name any message by its stanza id. `stanza_id_hash`
    /// returns the hash of a message's stanza id, or `None` if retractions cannot name stanza ids.
    pub(super) fn retract(
        &mut self,
        author: Option<u64>,
        target: u64,
        stanza_id_hash: impl Fn(StoredId) -> Option<u64>,
    ) -> bool {
        let is_target = |message: &Recent| {
            let is_own = author.unwrap_or_default() == message.author;
            let names_message = message.id_hashes.contains(&target);
            let names_correction = Some(message.id) == self.last() && self.shown_id_hashes.contains(&target);
            if is_own && (names_message || names_correction) {
                return true;
            }
            let is_by_room = author.is_none();
            (is_own || is_by_room) && stanza_id_hash(message.id) == Some(target)
        };
        let newer = self.recent.iter().rev().position(is_target);
        self.stop_counting(newer)
    }

    /// Stops counting a recent message that is deleted, and returns whether it counted.
    pub(super) fn remove(&mut self, id: StoredId) -> bool {
        self.stop_counting(self.recent.iter().rev().position(|it| it.id == id))
    }

    /// Records a message as retracted, and returns whether it was counted until now. `newer` is the number of messages
    /// after that message, or `None` if it is not among the recent ones.
    fn stop_counting(&mut self, newer: Option<usize>) -> bool {
        let mut was_counted = false;
        if let Some(newer) = newer {
            let count_at_message = self.count.saturating_sub(newer as u64);
            was_counted = !self.retracted.contains(&count_at_message);
            if was_counted {
                self.retracted.push(count_at_message);
            }
        }
        let excess = self.retracted.len().saturating_sub(RETRACTED_MAX);
        self.retracted.drain(..excess);
        was_counted
    }

    /// Forgets the ids of all but the newest `length` messages. The last message always stays.
    pub(super) fn keep_recent(&mut self, length: u64) {
        self.recent.drain(..self.recent.len().saturating_sub(length.max(1) as usize));
    }

    /// The last instant message, by which the inbox is sorted.
    pub(super) fn last(&self) -> Option<StoredId> {
        self.recent.last().map(|it| it.id)
    }

    /// Whether the timeline is empty, or all its messages are before `cutoff`.
    pub(super) fn is_expired(&self, cutoff: StoredId) -> bool {
        self.last().is_none_or(|last| last < cutoff)
    }

    /// The position of a reader who has read everything.
    pub(super) fn end(&self) -> Position {
        Position { id: self.newest, count: self.count }
    }

    /// `read`, or the start of this timeline if `read` is before it.
    pub(super) fn clamp(&self, read: Position) -> Position {
        if read.id < self.first { Position { id: StoredId(self.first.0 - 1), count: 0 } } else { read }
    }

    /// The number of messages after `read`. Those before `cutoff` are left out as far as the recent ids show them.
    pub(super) fn unread(&self, read: Position, cutoff: StoredId) -> u64 {
        let newest_expired_id = StoredId(cutoff.0.saturating_sub(1));
        let expired = self.position_of_id(newest_expired_id).unwrap_or_default();
        let read = self.clamp(read).count.max(expired.count);
        let retracted = self.retracted.iter().filter(|count| **count > read).count();
        self.count.saturating_sub(read).saturating_sub(retracted as u64)
    }

    /// The position of an archive id, unless it is before the recent messages.
    pub(super) fn position_of_id(&self, id: StoredId) -> Option<Position> {
        let newer = self.recent.iter().rev().position(|it| it.id <= id)?;
        Some(Position { id, count: self.count.saturating_sub(newer as u64) })
    }

    /// The position of the newest recent message whose `id` attribute or origin id has this hash.
    pub(super) fn position_of_hash(&self, hash: u64) -> Option<Position> {
        self.position_of_id(self.recent.iter().rfind(|it| it.id_hashes.contains(&hash))?.id)
    }

    /// The stored form: a head of seven numbers, the retracted counts, and four numbers for each recent message.
    pub(super) fn numbers(&self) -> impl Iterator<Item = u64> {
        let recent = self.recent.iter().flat_map(|it| [it.id.0, it.author, it.id_hashes[0], it.id_hashes[1]]);
        let head = [self.first.0, self.count, self.newest.0, self.shown.0, self.retracted.len() as u64];
        head.into_iter().chain(self.shown_id_hashes).chain(self.retracted.iter().copied()).chain(recent)
    }

    pub(super) fn from_numbers(numbers: &[u64]) -> Option<Self> {
        let (&[first, count, newest, shown, retracted_count, id_hash, origin_id_hash], rest) =
            numbers.split_first_chunk::<7>()?;
        let [first, newest, shown] = [first, newest, shown].map(StoredId);
        let (retracted, rest) = rest.split_at_checked(retracted_count as usize)?;
        let (chunks, _) = rest.as_chunks::<4>();
        let recent =
            chunks.iter().map(|&[id, author, id_hashes @ ..]| Recent { id: StoredId(id), author, id_hashes }).collect();
        Some(Self {
            first,
            count,
            newest,
            shown,
            shown_id_hashes: [id_hash, origin_id_hash],
            retracted: retracted.to_vec(),
            recent,
        })
    }
}

impl Position {
    pub(super) fn numbers(self) -> [u64; 2] {
        [self.id.0, self.count]
    }

    pub(super) fn from_numbers(numbers: &[u64]) -> Option<Self> {
        numbers.first_chunk::<2>().map(|&[id, count]| Self { id: StoredId(id), count })
    }
}

pub(super) fn encode(numbers: impl IntoIterator<Item = u64>) -> Bytes {
    Vec::from_iter(numbers.into_iter().map(|number| format!("{number:x}"))).join(" ").into()
}

/// Reads a stored value. A corrupt one counts as missing, so that it cannot block the conversation's messages.
pub(super) fn decode<T: Default>(value: Option<&Bytes>, from_numbers: fn(&[u64]) -> Option<T>) -> T {
    let Some(value) = value else { return T::default() };
    let numbers: Option<Vec<_>> =
        String::from_utf8_lossy(value).split(' ').map(|word| u64::from_str_radix(word, 16).ok()).collect();
    numbers.as_deref().and_then(from_numbers).unwrap_or_else(|| {
        tracing::warn!("ignoring a corrupt inbox value; check the database");
        T::default()
    })
}
