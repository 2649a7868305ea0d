//! Joins messages with their corrections (XEP-0308), which are later entries of the same archive.
//!
//! Pages run backwards, so a correction is read before its original. The cursor carries the corrections whose originals
//! are on later pages. A correction without an original is a message of its own, as clients show it.

use std::collections::{BTreeMap, HashMap};

use vesta_engine::message_store::{StoredId, StoredMessage};
use vesta_engine::retraction::{self, author, corrected_id, sender_assigned_ids};
use vesta_xmpp::{Element, ns};

use crate::retraction::is_retracted_correction;

/// Keeps a cursor short enough for a URL. The newest correction of each message has priority.
const CARRIED_MAX: usize = 200;

/// A message and its corrections.
pub(super) type Versions = BTreeMap<StoredId, Element>;

pub(super) struct PageBuilder {
    /// Earlier pages have listed the messages from this id on.
    pub(super) before: StoredId,
    limit: usize,
    by_first_id: BTreeMap<StoredId, Versions>,
    /// The corrections that lack their original, by author and corrected id.
    unmatched: HashMap<[String; 3], Vec<StoredId>>,
}

/// Retractions, read markers and receipts are no messages.
fn is_listed(message: &Element) -> bool {
    let is_signal = message
        .children()
        .any(|it| it.is(ns::RECEIPTS, "received") || (it.namespace() == ns::MARKERS && it.name() != "markable"));
    let is_empty = message.child(ns::CLIENT, "body").is_none() && (is_signal || is_retracted_correction(message));
    !is_empty && retraction::target(message).is_none() && message.attribute("type") != Some("error")
}

impl PageBuilder {
    /// Parses a cursor, which is the id before which the page starts and the ids of the carried corrections, in
    /// hexadecimal and separated by dots. Also returns those corrections, which must be added first. `None` for an
    /// invalid cursor.
    pub(super) fn new(cursor: &str, limit: usize) -> Option<(Self, Vec<StoredId>)> {
        let mut ids = cursor.split_terminator('.').map(|it| u64::from_str_radix(it, 16).ok().map(StoredId));
        let before = ids.next().unwrap_or(Some(StoredId(u64::MAX)))?;
        Some((
            Self { before, limit, by_first_id: BTreeMap::new(), unmatched: HashMap::new() },
            ids.take(CARRIED_MAX).collect::<Option<_>>()?,
        ))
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
            let key = |id: &str| [from, occupant_id, id].map(str::to_owned);
            // Clients show a correction that follows a retraction as a new message.
            let ids = if retraction::is_tombstone(&entry.stanza) {
                Vec::new()
            } else {
                sender_assigned_ids(&message).collect()
            };
            // The corrections of this message were entries of their own so far. They now become its versions.
            let mut versions = Versions::new();
            for id in ids {
                for correction in self.unmatched.remove(&key(id)).unwrap_or_default() {
                    versions.extend(self.by_first_id.remove(&correction).unwrap_or_default());
                }
            }
            if let Some(id) = corrected_id(&message) {
                self.unmatched.entry(key(id)).or_default().push(entry.id);
            }
            versions.insert(entry.id, message);
            self.by_first_id.insert(entry.id, versions);
        }
    }

    /// Whether older entries cannot change the page.
    pub(super) fn is_complete(&self) -> bool {
        let mut newest = self.by_first_id.range(..self.before).rev();
        newest.by_ref().take(self.limit).all(|(id, versions)| corrected_id(&versions[id]).is_none())
            && newest.next().is_some()
    }

    /// The page, newest first, and the next cursor. `unread_before` is the oldest id that was read, if the archive may
    /// have older ones.
    pub(super) fn finish(mut self, unread_before: Option<StoredId>) -> (Vec<(StoredId, Versions)>, Option<String>) {
        let first_unlisted = self.by_first_id.range(..self.before).nth_back(self.limit);
        let next = first_unlisted.map(|(id, _)| StoredId(id.0 + 1)).or(unread_before);
        let mut page = Vec::from_iter(self.by_first_id.extract_if(next.unwrap_or_default()..self.before, |_, _| true));
        page.reverse();
        let cursor = next.map(|next| {
            // Each message's corrections are numbered from its newest, so sorting puts every message's newest one
            // first.
            let mut carried = Vec::from_iter(
                self.by_first_id.values().flat_map(|it| it.range(next..).rev().map(|(id, _)| *id).enumerate()),
            );
            carried.sort();
            carried.iter().take(CARRIED_MAX).fold(next.to_string(), |cursor, (_, id)| format!("{cursor}.{id}"))
        });
        (page, cursor)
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
                let (mut builder, carried) = PageBuilder::new(&cursor, limit).unwrap();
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
                listed.extend(page.iter().map(|(_, it)| Vec::from_iter(it.keys().map(|id| id.0))));
            }
            assert_eq!(listed, [&[7][..], &[5], &[4], &[2, 8], &[1, 3, 6]], "{limit}");
        }
    }
}
