//! Numbers and stores messages. Openfire's own numbers can be missing or repeated, so they only order the messages of
//! one millisecond.

use serde::{Deserialize, Serialize};
use vesta_engine::Timestamp;
use vesta_engine::message_store::{MessageEntry, StoredId};
use vesta_engine::store::Change;
use vesta_xmpp::{BareJid, Envelope, Jid};

use super::sorter::Sorter;
use crate::importer::{MessageCategory, message_entry};
use crate::openfire::RowResult;
use crate::openfire::tables::Row;
use crate::{Error, Importer, Result};

/// A message's place in its history.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Position {
    pub(super) time_ms: u64,
    pub(super) number: i64,
}

impl Position {
    /// Reads a row's time and number. Fails if the time is in the future.
    pub(super) fn read(importer: &Importer, row: &Row<'_>, time_column: &str) -> RowResult<Self> {
        let time = row.time(time_column)?;
        // Only the check of the time matters here. `Timeline::save` assigns the real id.
        let any_number = 0;
        importer.message_id(MessageCategory::Archive, time, any_number)?;
        Ok(Self { time_ms: time.0, number: row.number("messageid").unwrap_or(0) })
    }

    pub(super) fn time(self) -> Timestamp {
        Timestamp(self.time_ms)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum List {
    Archive,
    Offline,
    Room,
}

/// A validated message that lacks only its id. Entries sort by all their fields, so a resumed import assigns the same
/// ids.
#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Entry {
    pub(super) owner: String,
    pub(super) position: Position,
    list: List,
    pub(super) peer: String,
    stanza: String,
}

impl Entry {
    pub(super) fn new(position: Position, list: List, owner: &BareJid, message: Envelope) -> RowResult<Self> {
        let (category, peer) = match list {
            List::Archive => (MessageCategory::Archive, None),
            List::Offline => (MessageCategory::Offline, None),
            List::Room => (MessageCategory::RoomHistory, message.from.clone()),
        };
        let placeholder_id = StoredId::default();
        let entry = message_entry(owner, placeholder_id, message, peer, category)?;
        let stanza = String::from_utf8(entry.stanza.to_vec()).map_err(|error| error.to_string())?;
        Ok(Self { owner: owner.to_string(), position, list, peer: entry.peer.to_string(), stanza })
    }

    pub(super) fn heap_bytes(&self) -> usize {
        self.owner.len() + self.peer.len() + self.stanza.len()
    }

    fn save(self, importer: &mut Importer, id: StoredId) -> Result<()> {
        let parse = |jid: &str| Jid::from_prepared(jid).map_err(|error| Error::Input(format!("{jid}: {error}")));
        let entry = MessageEntry {
            id,
            peer: parse(&self.peer)?,
            ingress: None,
            origin: None,
            archived: self.list != List::Offline,
            waiting: self.list == List::Offline,
            stanza: self.stanza.into(),
        };
        importer.add_changes(&parse(&self.owner)?.to_bare(), [Change::Log(entry)])
    }
}

/// All messages of the import, which it sorts by owner and time.
#[derive(Default)]
pub(super) struct Timeline {
    entries: Sorter<Entry>,
    count: u64,
}

impl Timeline {
    pub(super) fn push(&mut self, entry: Entry) -> Result<()> {
        let bytes = entry.heap_bytes();
        self.count += 1;
        self.entries.push(entry, bytes)
    }

    /// Stores the messages, and advances the progress display by `work` in all.
    pub(super) fn save(self, importer: &mut Importer, work: u64) -> Result<()> {
        let mut owner = String::new();
        let mut id = StoredId::default();
        let mut saved = 0;
        self.entries.for_each(&mut |entry| {
            // Each owner's messages are numbered separately.
            if entry.owner != owner {
                owner.clone_from(&entry.owner);
                id = StoredId::default();
            }
            id = StoredId::next(id, entry.position.time()).opaque();
            // Advancing by the difference of two totals keeps rounding errors from adding up.
            let work_before = saved * work / self.count;
            let work_after = (saved + 1) * work / self.count;
            importer.progress.advance(work_after - work_before);
            saved += 1;
            entry.save(importer, id)
        })
    }
}
