//! Finds rows that have the key of an earlier row, of which the database can store only one.
//!
//! Only recent keys are kept, so that memory does not grow with the input. The database rejects a more distant
//! duplicate, and the writer reports that.

use std::collections::HashMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};

use vesta_engine::message_store::{MessageEntry, StoredId};
use vesta_engine::store::Change;
use vesta_storage::import::Row;
use vesta_xmpp::BareJid;
use vesta_xmpp::hash::digest128;

use crate::Report;

/// The report's kind for rows that are dropped after their importer has counted them.
pub(crate) const COUNTED_ROWS: &str = "rows that are counted as imported";
const DUPLICATE: &str = "duplicate entry in the input; the first one is kept";
const KEYS_PER_GENERATION: usize = 200_000;
/// The first of a millisecond's message numbers that no `MessageCategory` uses, and their count.
const SPARE_NUMBERS_START: u64 = 3 << 17;
const SPARE_NUMBERS: u64 = 1 << 17;
const ID_ATTEMPTS_MAX: u8 = 32;
/// Stands for the content of a message that is both offline and archived. Vesta's export has it in both lists.
const LISTED_TWICE: u64 = 0;

fn hash(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(value)
}

/// The hashes of recent rows' contents, by the hashes of their keys. When `current` is full, it replaces `previous`.
#[derive(Default)]
pub(crate) struct RecentRows {
    current: HashMap<u64, u64>,
    previous: HashMap<u64, u64>,
}

impl RecentRows {
    /// Returns whether to write the row. A message whose id is taken gets another one.
    pub(crate) fn admit(&mut self, owner: &BareJid, row: &mut Row, report: &mut Report) -> bool {
        // The content is `None` for rows that are not compared. Their duplicates are always reported.
        let (key, content) = match row {
            Row::Change(Change::Log(entry)) => return self.admit_message(owner, entry, report),
            Row::Change(Change::RosterPut { item, .. }) => (["contact", "", item.contact.as_str()], None),
            Row::Change(Change::DataPut { key, value }) => (["value", "", key.as_str()], Some(hash(value))),
            Row::Change(Change::ItemPut { collection, key, .. }) => (["item", collection.as_str(), key.as_str()], None),
            Row::Properties(json) => (["properties", "", ""], Some(hash(json))),
            _ => return true,
        };
        let earlier = self.insert_if_new(hash((owner, key)), content.unwrap_or_default());
        let Some(earlier) = earlier else { return true };
        let is_identical = content == Some(earlier);
        if !is_identical {
            let name = Vec::from_iter(key.into_iter().filter(|part| !part.is_empty())).join(" ");
            report.record_skipped(COUNTED_ROWS, format_args!("{owner} {name}"), DUPLICATE);
        }
        false
    }

    /// Returns whether to write the message. A repeated message is dropped. If a different message has its id, it tries
    /// spare ids until one is free.
    fn admit_message(&mut self, owner: &BareJid, entry: &mut MessageEntry, report: &mut Report) -> bool {
        let content = if entry.archived && entry.waiting { LISTED_TWICE } else { hash(&entry.stanza) };
        let time = entry.id.arrival_time();
        let subject = || format!("{owner} message at {} ms", time.0);
        for attempt in 0..ID_ATTEMPTS_MAX {
            let earlier_content = self.insert_if_new(hash((owner, entry.id.0)), content);
            match earlier_content {
                None if attempt == 0 => return true,
                None => {
                    let reason = "another message has the same time and number; both are kept, in either order";
                    report.record_changed("messages", subject(), reason);
                    return true;
                }
                Some(LISTED_TWICE) => return false,
                Some(earlier) if earlier == content => {
                    // A note to oneself arrives once as sent and once as received.
                    let is_note_to_self = entry.peer.bare_str() == owner.as_str() && !entry.waiting;
                    if !is_note_to_self {
                        report.record_skipped(COUNTED_ROWS, subject(), DUPLICATE);
                    }
                    return false;
                }
                Some(_) => entry.id = spare_id(entry, attempt),
            }
        }
        report.record_skipped(COUNTED_ROWS, subject(), "too many messages have the same time");
        false
    }

    /// Records a new key, and returns `None`. For a known key, returns the content of the row that has it.
    fn insert_if_new(&mut self, key: u64, content: u64) -> Option<u64> {
        if let Some(earlier) = self.current.get(&key).or_else(|| self.previous.get(&key)) {
            return Some(*earlier);
        }
        if self.current.len() >= KEYS_PER_GENERATION {
            self.previous = std::mem::take(&mut self.current);
        }
        self.current.insert(key, content);
        None
    }
}

/// Another id in the same millisecond. It depends only on the message, so that a resumed import finds it again.
fn spare_id(entry: &MessageEntry, attempt: u8) -> StoredId {
    let number = digest128(&[&entry.stanza[..], &entry.id.0.to_be_bytes(), &[attempt]]) as u64 % SPARE_NUMBERS;
    let StoredId(first_of_millisecond) = StoredId::first_at_or_after(entry.id.arrival_time());
    StoredId(first_of_millisecond + SPARE_NUMBERS_START + number).opaque()
}
