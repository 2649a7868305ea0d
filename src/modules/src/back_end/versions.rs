//! Joins messages with their corrections (XEP-0308), which are later entries of the same archive.
//!
//! Pages run backwards, so a correction is read before its original. The cursor carries the corrections whose originals
//! are on later pages. A correction without an original is a message of its own, as clients show it.
//!
//! A retraction may have a text for clients that cannot apply it, which the recipient may have seen as an ordinary
//! message. If a tombstone shows that the retraction has removed a message, it joins that tombstone, and the cursor
//! carries it like a correction. Any other retraction with content is a message of its own.

use std::collections::{BTreeMap, HashMap};

use vesta_engine::message_store::{StoredId, StoredMessage};
use vesta_engine::retraction::{self, author, corrected_id, sender_assigned_ids};
use vesta_xmpp::{Element, ns};

use crate::retraction::{EarlierOwners, is_retracted_correction};

/// The most corrections that a cursor carries, which keeps it short enough for a URL. The newest correction of each
/// message has priority.
const CARRIED_CORRECTIONS_MAX: usize = 200;
/// The most retractions that a cursor carries. Further ones are listed as messages of their own.
const CARRIED_RETRACTIONS_MAX: usize = 200;

/// A message with the later entries that belong to it.
pub(super) struct Item {
    /// The entry of the oldest known version.
    pub(super) first: StoredMessage,
    /// That version and its corrections.
    pub(super) versions: BTreeMap<StoredId, Element>,
    /// The retraction that has turned the message into a tombstone, if it has content.
    pub(super) retraction: Option<Box<Item>>,
}

impl Item {
    /// Whether the item is a retraction to which no correction has given further content.
    fn is_plain_retraction(&self) -> bool {
        self.versions.len() == 1 && self.versions.values().all(|it| retraction::target(it).is_some())
    }
}

/// An id that an author has given a message.
#[derive(PartialEq, Eq, Hash)]
struct Key {
    address: String,
    occupant_id: String,
    is_earlier_owner: bool,
    id: String,
}

/// Collects an archive's entries, newest first, into one page of messages with their versions.
pub(super) struct PageBuilder {
    /// Earlier pages have listed the messages from this id on.
    pub(super) before: StoredId,
    /// The number of messages on a full page.
    limit: usize,
    earlier_owners: Option<EarlierOwners>,
    /// The messages read so far, by the id of their oldest known version.
    by_first_id: BTreeMap<StoredId, Item>,
    /// The corrections that lack their original, by the corrected id.
    unmatched: HashMap<Key, Vec<StoredId>>,
    /// The retractions with content that lack their tombstone, by their own id. Of several with one id, only the oldest
    /// can have removed a message.
    unconfirmed: HashMap<Key, StoredId>,
}

/// Whether an entry may appear in the list. Errors do not, and neither do retractions, read markers and receipts
/// without content.
fn is_listed(message: &Element) -> bool {
    let is_acknowledgement = message
        .children()
        .any(|it| it.is(ns::RECEIPTS, "received") || (it.namespace() == ns::MARKERS && it.name() != "markable"));
    let is_signal = is_acknowledgement || is_retracted_correction(message) || retraction::target(message).is_some();
    let is_only_signal = is_signal && !retraction::has_content(message);
    !is_only_signal && message.attribute("type") != Some("error")
}

/// Whether an older entry can change how a message is listed: a correction's original, or a retraction's tombstone.
fn depends_on_older_entry(message: &Element) -> bool {
    corrected_id(message).is_some() || retraction::target(message).is_some()
}

impl PageBuilder {
    /// Parses a cursor, which is the id before which the page starts and the ids of the carried entries, in hexadecimal
    /// and separated by dots. Also returns those entries, which must be added first. `None` for an invalid cursor.
    pub(super) fn new(
        cursor: &str,
        limit: usize,
        earlier_owners: Option<EarlierOwners>,
    ) -> Option<(Self, Vec<StoredId>)> {
        let parse_id = |text: &str| u64::from_str_radix(text, 16).ok().map(StoredId);
        let mut parts = cursor.split_terminator('.');
        let before = match parts.next() {
            Some(text) => parse_id(text)?,
            // The first page has an empty cursor, and starts at the newest entry.
            None => StoredId(u64::MAX),
        };
        let carried =
            parts.take(CARRIED_CORRECTIONS_MAX + CARRIED_RETRACTIONS_MAX).map(parse_id).collect::<Option<Vec<_>>>()?;
        let builder = Self {
            before,
            limit,
            earlier_owners,
            by_first_id: BTreeMap::new(),
            unmatched: HashMap::new(),
            unconfirmed: HashMap::new(),
        };
        Some((builder, carried))
    }

    /// Adds entries in id order. They must be older than those of earlier calls.
    pub(super) fn add(&mut self, entries: &[StoredMessage]) {
        for entry in entries.iter().rev() {
            // Routing accepts deeper nesting than the parser. Such a message is listed without content.
            let message = Element::parse(&entry.stanza).unwrap_or_else(|_| Element::new(ns::CLIENT, "message"));
            if !is_listed(&message) {
                continue;
            }
            let (from, occupant_id) = author(&message);
            let is_earlier_owner = self.earlier_owners.as_ref().is_some_and(|it| it.have_written(entry, &message));
            let key = |id: &str| Key {
                address: from.into(),
                occupant_id: occupant_id.into(),
                is_earlier_owner,
                id: id.into(),
            };
            let is_tombstone = retraction::is_parsed_tombstone(&message);
            let mut retraction = None;
            if is_tombstone
                && let Some(retraction_id) =
                    message.child(ns::RETRACTION, "retracted").and_then(|it| it.attribute("id"))
            {
                retraction = self.take_retraction(&key(retraction_id));
            }
            if let Some(target) = retraction::target(&message) {
                // A tombstone names a retraction without an id by its target.
                self.unconfirmed.insert(key(message.attribute("id").unwrap_or(target)), entry.id);
            }
            // Clients show a correction that follows a retraction as a new message. So no correction joins a tombstone.
            let ids = if is_tombstone { Vec::new() } else { sender_assigned_ids(&message).collect() };
            // The corrections of this message were entries of their own so far. They now become its versions.
            let mut versions = BTreeMap::new();
            for id in ids {
                for correction in self.unmatched.remove(&key(id)).unwrap_or_default() {
                    versions.extend(self.by_first_id.remove(&correction).map(|it| it.versions).unwrap_or_default());
                }
            }
            if let Some(id) = corrected_id(&message) {
                self.unmatched.entry(key(id)).or_default().push(entry.id);
            }
            versions.insert(entry.id, message);
            self.by_first_id.insert(entry.id, Item { first: entry.clone(), versions, retraction });
        }
    }

    /// Takes the retraction that a tombstone names out of the list, unless corrections have given it further content.
    fn take_retraction(&mut self, key: &Key) -> Option<Box<Item>> {
        let id = self.unconfirmed.remove(key)?;
        if !self.by_first_id.get(&id)?.is_plain_retraction() {
            return None;
        }
        self.by_first_id.remove(&id).map(Box::new)
    }

    /// Whether older entries cannot change the page.
    pub(super) fn is_complete(&self) -> bool {
        let mut newest_first = self.by_first_id.range(..self.before).rev();
        let is_settled =
            newest_first.by_ref().take(self.limit).all(|(id, item)| !depends_on_older_entry(&item.versions[id]));
        // One message beyond the page must be known too, because it determines where the next page starts.
        is_settled && newest_first.next().is_some()
    }

    /// The page, newest first, and the next cursor. `unread_before` is the oldest id that was read, if the archive may
    /// have older ones.
    pub(super) fn finish(mut self, unread_before: Option<StoredId>) -> (Vec<Item>, Option<String>) {
        let mut next_before = self.next_before(unread_before);
        // The retractions that join the page push other items off it, which may have retractions too.
        while next_before.is_some_and(|id| self.list_excess_retractions(id)) {
            next_before = self.next_before(unread_before);
        }
        let listed_ids = next_before.unwrap_or_default()..self.before;
        let mut page = Vec::from_iter(self.by_first_id.extract_if(listed_ids, |_, _| true).map(|(_, item)| item));
        page.reverse();
        let cursor = next_before.map(|next_before| self.cursor(next_before));
        (page, cursor)
    }

    /// The bound of the next page, if there is one.
    fn next_before(&self, unread_before: Option<StoredId>) -> Option<StoredId> {
        let first_unlisted = self.by_first_id.range(..self.before).nth_back(self.limit);
        // A page has the ids below its bound, so the next page's bound is one above the first id that it must list.
        first_unlisted.map(|(id, _)| StoredId(id.0 + 1)).or(unread_before)
    }

    /// The retractions that later pages need but will not read, newest first.
    fn carried_retractions(&self, next_before: StoredId) -> Vec<StoredId> {
        let joined = self.by_first_id.range(..next_before).filter_map(|(_, item)| item.retraction.as_deref());
        // An earlier page has found the tombstones of these, but this one has not read as far.
        let passed_on =
            self.by_first_id.range(self.before..).map(|(_, item)| item).filter(|it| it.is_plain_retraction());
        let mut ids = Vec::from_iter(joined.chain(passed_on).map(|it| it.first.id).filter(|id| *id >= next_before));
        ids.sort_unstable_by(|a, b| b.cmp(a));
        ids
    }

    /// Turns the retractions that the cursor cannot carry into items of their own. Returns whether there were any.
    fn list_excess_retractions(&mut self, next_before: StoredId) -> bool {
        let Some(&newest_excess) = self.carried_retractions(next_before).get(CARRIED_RETRACTIONS_MAX) else {
            return false;
        };
        let excess_ids = next_before..=newest_excess;
        let mut excess = Vec::new();
        for (_, item) in self.by_first_id.range_mut(..next_before) {
            excess.extend(item.retraction.take_if(|it| excess_ids.contains(&it.first.id)));
        }
        let has_excess = !excess.is_empty();
        self.by_first_id.extend(excess.into_iter().map(|item| (item.first.id, *item)));
        has_excess
    }

    /// The cursor of the page that lists the ids below `next_before`. It carries the corrections and retractions which
    /// that page needs but will not read, because they are newer.
    fn cursor(&self, next_before: StoredId) -> String {
        // Each message's corrections are ranked from its newest, so sorting puts every message's newest one first.
        let mut corrections = Vec::new();
        for item in self.by_first_id.values().filter(|it| !it.is_plain_retraction()) {
            for (rank, (id, _)) in item.versions.range(next_before..).rev().enumerate() {
                corrections.push((rank, *id));
            }
        }
        corrections.sort();
        let mut parts = vec![next_before.to_string()];
        parts.extend(corrections.iter().take(CARRIED_CORRECTIONS_MAX).map(|(_rank, id)| id.to_string()));
        parts.extend(self.carried_retractions(next_before).iter().map(StoredId::to_string));
        parts.join(".")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn corrections_join_their_authors_message_at_any_page_size() {
        // The author and the corrected id of the entries 1 to 8.
        let entries = [("a", 0), ("b", 0), ("a", 1), ("b", 1), ("a", 0), ("a", 3), ("a", 99), ("b", 2)];
        let archive = Vec::from_iter((1..).zip(entries).map(|(id, (from, corrected))| {
            let replace =
                (corrected > 0).then(|| Element::new(ns::CORRECTION, "replace").with("id", corrected.to_string()));
            let message = Element::new(ns::CLIENT, "message")
                .with("from", from)
                .with("id", id.to_string())
                .with_children(replace);
            StoredMessage { id: StoredId(id), archived: true, stanza: message.to_bytes("") }
        }));
        for limit in 1..7 {
            let mut next = Some(String::new());
            let mut listed = Vec::new();
            while let Some(cursor) = next {
                let (mut builder, carried) = PageBuilder::new(&cursor, limit, None).unwrap();
                let mut unread = Vec::from_iter(
                    archive.iter().filter(|it| it.id < builder.before || carried.contains(&it.id)).cloned(),
                );
                while !builder.is_complete()
                    && let Some(entry) = unread.pop()
                {
                    builder.add(&[entry]);
                }
                let page;
                (page, next) = builder.finish(None);
                listed.extend(page.iter().map(|it| Vec::from_iter(it.versions.keys().map(|id| id.0))));
            }
            assert_eq!(listed, [&[7][..], &[5], &[4], &[2, 8], &[1, 3, 6]], "{limit}");
        }
    }
}
