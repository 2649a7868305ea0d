//! A node's Raft database: its key layout, and how it is opened, read and verified.
//!
//! ```text
//! area       key                                        record (see `codec`)
//! node       "identity/" · name                         value
//! node       "mark"                                     the newest integrity mark (see `marks`)
//! log        group (u32 big-endian) · 0                 vote
//! log        group · 1                                  log id: the last entry known to be committed
//! log        group · 2                                  log id: the last entry purged
//! log        group · 3 · index (u64 big-endian)         entry
//! snapshots  group                                      snapshot
//! ```

use std::collections::BTreeMap;
use std::ops::Bound;
use std::panic::AssertUnwindSafe;
use std::path::Path;

use bytes::Bytes;
use fjall::{CompressionType, Keyspace, KeyspaceCreateOptions, LsmError, PersistMode};
use vesta_wire::raft::GroupId;

use super::codec::{self, Damaged};
use super::failure::OpenError;
use super::marks::{self, Mark};
use super::types::{Entry, LogId, Snapshot, Vote};

/// The open database. Clones share it.
#[derive(Clone)]
pub(crate) struct Database {
    whole: fjall::Database,
    node: Keyspace,
    log: Keyspace,
    snapshots: Keyspace,
}

/// Identifies a record, which exists once per node, per group or per entry.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Record {
    /// A value of the node's identity.
    Identity(String),
    /// A group's vote.
    Vote,
    /// The last entry known to be committed.
    Committed,
    /// The last entry purged.
    Purged,
    /// The entry of this index.
    Entry(u64),
    /// The group's newest snapshot.
    Snapshot,
}

/// A keyspace of the database.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Area {
    Node,
    Log,
    Snapshots,
}

/// A record's keyspace and key.
pub(crate) type Place = (Area, Vec<u8>);

/// A batch's changes by key: a new value, or `None` to delete.
pub(crate) type Changes<'a> = BTreeMap<Place, Option<&'a [u8]>>;

/// A group's stored data.
#[derive(Default)]
pub(crate) struct Recovered {
    pub(crate) vote: Option<Vote>,
    pub(crate) committed: Option<LogId>,
    pub(crate) purged: Option<LogId>,
    pub(crate) entries: BTreeMap<u64, Entry>,
    pub(crate) snapshot: Option<Snapshot>,
}

impl Record {
    /// The key of this record of `group`. Numbers are big-endian, so that key order equals log order.
    pub(crate) fn place(&self, group: GroupId) -> Place {
        let of_group = |rest: &[u8]| [&group.0.to_be_bytes(), rest].concat();
        match self {
            Record::Identity(name) => (Area::Node, [b"identity/", name.as_bytes()].concat()),
            Record::Vote => (Area::Log, of_group(&[0])),
            Record::Committed => (Area::Log, of_group(&[1])),
            Record::Purged => (Area::Log, of_group(&[2])),
            Record::Entry(index) => (Area::Log, of_group(&[&[3], &index.to_be_bytes()[..]].concat())),
            Record::Snapshot => (Area::Snapshots, of_group(&[])),
        }
    }
}

impl Database {
    /// Opens or creates the database in `directory`, and returns it with its newest integrity mark. Its content is then durable and
    /// verified.
    pub(crate) fn open(directory: &Path) -> Result<(Self, Mark), ReadError> {
        let durable = marks::durable_before(directory)?;
        let whole = fjall::Database::builder(directory.join(marks::DATABASE))
            // No compression, because start-up searches the raw journal for integrity marks.
            .journal_compression(CompressionType::None)
            .max_journaling_size(JOURNAL_BYTES)
            .cache_size(CACHE_BYTES)
            .worker_threads(1);
        // Recovering a damaged journal may fail an assertion in fjall.
        let opened = std::panic::catch_unwind(AssertUnwindSafe(|| whole.open()));
        let whole = opened.map_err(|_| ReadError::Tripped)??;
        let keyspace = |name| whole.keyspace(name, || KeyspaceCreateOptions::default().max_memtable_size(MEMORY_BYTES));
        let (node, log, snapshots) = (keyspace("node")?, keyspace("log")?, keyspace("snapshots")?);
        let database = Database { whole, node, log, snapshots };
        let mark = database.checked(durable)?;
        // Sync the writes that a killed process left unsynced. They are now readable, and will be reported to other nodes.
        database.whole.persist(PersistMode::SyncAll)?;
        Ok((database, mark))
    }

    fn checked(&self, durable: u64) -> Result<Mark, ReadError> {
        let newest = self.node.get(marks::KEY)?.and_then(|mark| marks::decode(&mark)).unwrap_or_default();
        if durable > newest.round {
            return Err(ReadError::Lost { durable, reached: newest.round });
        }
        if self.digest()? == newest.digest { Ok(newest) } else { Err(ReadError::Changed) }
    }

    /// The digest of all records except the integrity mark.
    fn digest(&self) -> Result<u64, fjall::Error> {
        let mut digest = 0;
        for area in [Area::Node, Area::Log, Area::Snapshots] {
            for record in self.area(area).iter() {
                let (key, value) = record.into_inner()?;
                if *key != *marks::KEY {
                    digest ^= marks::fingerprint(area as u8, &key, &value);
                }
            }
        }
        Ok(digest)
    }

    /// The value to XOR into the digest for these changes. It removes the old records and adds the new ones.
    pub(crate) fn effect(&self, changes: &Changes<'_>) -> Result<u64, fjall::Error> {
        let mut effect = 0;
        for ((area, key), value) in changes {
            if let Some(old) = self.area(*area).get(key)? {
                effect ^= marks::fingerprint(*area as u8, key, &old);
            }
            if let Some(new) = value {
                effect ^= marks::fingerprint(*area as u8, key, new);
            }
        }
        Ok(effect)
    }

    /// Writes changes and their integrity mark atomically. With `sync` they are durable on return.
    pub(crate) fn write(&self, changes: Changes<'_>, mark: Mark, sync: bool) -> Result<(), fjall::Error> {
        let mode = if sync { PersistMode::SyncData } else { PersistMode::Buffer };
        let mut batch = self.whole.batch().durability(Some(mode));
        batch.insert(&self.node, marks::KEY, marks::encode(mark));
        for ((area, key), value) in changes {
            match value {
                Some(value) => batch.insert(self.area(area), key, value),
                None => batch.remove(self.area(area), key),
            }
        }
        batch.commit()
    }

    /// Loads all stored data of a group. Fails if its log has gaps.
    pub(crate) fn load(&self, group: GroupId) -> Result<Recovered, ReadError> {
        let mut found = Recovered {
            vote: self.read(&Record::Vote, group, codec::decode_vote)?,
            committed: self.read(&Record::Committed, group, codec::decode_log_id)?,
            purged: self.read(&Record::Purged, group, codec::decode_log_id)?,
            entries: BTreeMap::new(),
            snapshot: self.read(&Record::Snapshot, group, codec::decode_snapshot)?,
        };
        let first = found.purged.map_or(0, |purged| purged.index() + 1);
        let [from, to] = [first, u64::MAX].map(|index| Bound::Included(Record::Entry(index).place(group).1));
        for (expected, stored) in (first..).zip(self.log.range((from, to))) {
            let entry = codec::decode_entry(&stored.value()?)?;
            if entry.log_id.index() != expected {
                return Err(ReadError::Hole { expected, found: entry.log_id.index() });
            }
            found.entries.insert(expected, entry);
        }
        Ok(found)
    }

    /// A value of the node's identity.
    pub(crate) fn identity(&self, name: &str) -> Result<Option<Bytes>, ReadError> {
        self.read(&Record::Identity(name.to_owned()), GroupId::META, codec::decode_value)
    }

    fn read<T>(
        &self,
        record: &Record,
        group: GroupId,
        decode: impl FnOnce(&[u8]) -> Result<T, Damaged>,
    ) -> Result<Option<T>, ReadError> {
        let (area, key) = record.place(group);
        match self.area(area).get(key)? {
            Some(stored) => Ok(Some(decode(&stored)?)),
            None => Ok(None),
        }
    }

    #[cfg(test)]
    pub(crate) fn settle(&self) -> Result<(), fjall::Error> {
        [Area::Node, Area::Log, Area::Snapshots].iter().try_for_each(|area| self.area(*area).rotate_memtable_and_wait())
    }

    fn area(&self, area: Area) -> &Keyspace {
        match area {
            Area::Node => &self.node,
            Area::Log => &self.log,
            Area::Snapshots => &self.snapshots,
        }
    }
}

/// The stored data can't be read or can't be trusted.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReadError {
    #[error(transparent)]
    Io(#[from] std::io::Error),
    #[error(transparent)]
    Database(#[from] fjall::Error),
    #[error(transparent)]
    Record(#[from] Damaged),
    #[error("the journal can't be recovered")]
    Tripped,
    #[error("batch {durable} was durable, but the readable data ends at batch {reached}")]
    Lost { durable: u64, reached: u64 },
    #[error("the stored data is corrupt")]
    Changed,
    #[error("found entry {found} where entry {expected} was expected")]
    Hole { expected: u64, found: u64 },
}

impl ReadError {
    /// Converts this into an error for the operator. Data loss also marks the directory as unusable, because the database has truncated
    /// its journal where it stopped reading and the next start would not detect the loss.
    pub(crate) fn into_open_error(self, directory: &Path) -> OpenError {
        let reason = self.to_string();
        if matches!(self, ReadError::Lost { .. }) {
            marks::condemn(directory, &reason);
        }
        let directory = directory.display().to_string();
        match self {
            ReadError::Database(fjall::Error::Locked) => OpenError::InUse { directory },
            ReadError::Io(_) | ReadError::Database(fjall::Error::Io(_) | fjall::Error::Storage(LsmError::Io(_))) => {
                OpenError::Io { directory, reason }
            }
            ReadError::Record(Damaged::Version(_)) | ReadError::Database(fjall::Error::InvalidVersion(_)) => {
                OpenError::OtherRelease { directory, reason }
            }
            _ => OpenError::Damaged { directory, reason },
        }
    }
}

/// Maximum size of the journal in bytes before its content is flushed to tables.
const JOURNAL_BYTES: u64 = 128 * 1024 * 1024;

/// Memtable size per keyspace. Memtables hold old snapshots and purged entries that are never read. An existing database keeps its own
/// limit (64 MiB by default).
const MEMORY_BYTES: u64 = 8 * 1024 * 1024;

/// Size of the block cache. The log is held in memory ([`super::log`]), so the database is read only at start-up.
const CACHE_BYTES: u64 = 4 * 1024 * 1024;
