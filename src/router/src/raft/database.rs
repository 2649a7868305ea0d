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

use super::codec::{self, DecodeError};
use super::failure::OpenError;
use super::marks::{self, IntegrityMark};
use super::types::{Entry, LogId, Snapshot, Vote};

/// The open database. Clones share it.
#[derive(Clone)]
pub(crate) struct Database {
    db: fjall::Database,
    node_keyspace: Keyspace,
    log_keyspace: Keyspace,
    snapshot_keyspace: Keyspace,
}

/// Identifies a record in the Raft database. Each kind of record exists once per node, per Raft group or per log entry.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RecordId {
    /// A named part of the node's identity, such as its disk id.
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
pub(crate) enum KeyspaceId {
    Node,
    Log,
    Snapshots,
}

/// A record's keyspace and key.
pub(crate) type RecordKey = (KeyspaceId, Vec<u8>);

/// A batch's changes by key: a new value, or `None` to delete.
pub(crate) type Changes<'a> = BTreeMap<RecordKey, Option<&'a [u8]>>;

/// A group's stored data.
#[derive(Default)]
pub(crate) struct StoredGroup {
    pub(crate) vote: Option<Vote>,
    pub(crate) last_committed: Option<LogId>,
    pub(crate) last_purged: Option<LogId>,
    pub(crate) entries: BTreeMap<u64, Entry>,
    pub(crate) snapshot: Option<Snapshot>,
}

// The byte that follows the group in a key of the log keyspace.
const TAG_VOTE: u8 = 0;
const TAG_COMMITTED: u8 = 1;
const TAG_PURGED: u8 = 2;
const TAG_ENTRY: u8 = 3;

impl RecordId {
    /// The key of this record of `group`. Numbers are big-endian, so that key order equals log order.
    pub(crate) fn key(&self, group: GroupId) -> RecordKey {
        let of_group = |rest: &[u8]| [&group.0.to_be_bytes(), rest].concat();
        match self {
            RecordId::Identity(name) => (KeyspaceId::Node, [b"identity/", name.as_bytes()].concat()),
            RecordId::Vote => (KeyspaceId::Log, of_group(&[TAG_VOTE])),
            RecordId::Committed => (KeyspaceId::Log, of_group(&[TAG_COMMITTED])),
            RecordId::Purged => (KeyspaceId::Log, of_group(&[TAG_PURGED])),
            RecordId::Entry(index) => {
                let tag_and_index = [&[TAG_ENTRY], &index.to_be_bytes()[..]].concat();
                (KeyspaceId::Log, of_group(&tag_and_index))
            }
            RecordId::Snapshot => (KeyspaceId::Snapshots, of_group(&[])),
        }
    }
}

impl Database {
    /// Opens or creates the database in `directory`, and returns it with its newest integrity mark. Its content is then
    /// durable and verified.
    pub(crate) fn open(directory: &Path) -> Result<(Self, IntegrityMark), ReadError> {
        let durable = marks::last_durable_batch(directory)?;
        let builder = fjall::Database::builder(directory.join(marks::DATABASE_DIRECTORY))
            // No compression, because start-up searches the raw journal for integrity marks.
            .journal_compression(CompressionType::None)
            .max_journaling_size(JOURNAL_BYTES_MAX)
            .cache_size(CACHE_BYTES)
            .worker_threads(1);
        // Recovering a damaged journal may fail an assertion in fjall.
        let opened = std::panic::catch_unwind(AssertUnwindSafe(|| builder.open()));
        let open_result = opened.map_err(|_| ReadError::RecoveryPanicked)?;
        let db = open_result?;
        let keyspace = |name| db.keyspace(name, || KeyspaceCreateOptions::default().max_memtable_size(MEMTABLE_BYTES));
        let node_keyspace = keyspace("node")?;
        let log_keyspace = keyspace("log")?;
        let snapshot_keyspace = keyspace("snapshots")?;
        let database = Database { db, node_keyspace, log_keyspace, snapshot_keyspace };
        let mark = database.verify_integrity(durable)?;
        // Sync the writes that a killed process left unsynced. They are now readable, and will be reported to other
        // nodes.
        database.db.persist(PersistMode::SyncAll)?;
        Ok((database, mark))
    }

    /// Checks that batch `durable` is readable and that the data matches its digest. Returns the newest mark.
    fn verify_integrity(&self, durable: u64) -> Result<IntegrityMark, ReadError> {
        let newest = self
            .node_keyspace
            .get(marks::INTEGRITY_MARK_KEY)?
            .and_then(|mark| marks::decode(&mark))
            .unwrap_or_default();
        if durable > newest.batch_number {
            return Err(ReadError::DurableBatchLost { durable, reached: newest.batch_number });
        }
        if self.digest()? == newest.digest { Ok(newest) } else { Err(ReadError::DigestMismatch) }
    }

    /// The digest of all database records except the integrity mark, which stores this digest.
    fn digest(&self) -> Result<u64, fjall::Error> {
        let mut digest = 0;
        for keyspace_id in [KeyspaceId::Node, KeyspaceId::Log, KeyspaceId::Snapshots] {
            for record in self.keyspace(keyspace_id).iter() {
                let (key, value) = record.into_inner()?;
                if *key != *marks::INTEGRITY_MARK_KEY {
                    digest ^= marks::fingerprint(keyspace_id as u8, &key, &value);
                }
            }
        }
        Ok(digest)
    }

    /// The value to XOR into the digest for these changes. It removes the old records and adds the new ones.
    pub(crate) fn digest_delta(&self, changes: &Changes<'_>) -> Result<u64, fjall::Error> {
        let mut delta = 0;
        for ((keyspace_id, key), value) in changes {
            if let Some(old) = self.keyspace(*keyspace_id).get(key)? {
                delta ^= marks::fingerprint(*keyspace_id as u8, key, &old);
            }
            if let Some(new) = value {
                delta ^= marks::fingerprint(*keyspace_id as u8, key, new);
            }
        }
        Ok(delta)
    }

    /// Writes changes and their integrity mark atomically. With `sync` they are durable on return.
    pub(crate) fn write(&self, changes: Changes<'_>, mark: IntegrityMark, sync: bool) -> Result<(), fjall::Error> {
        let mode = if sync { PersistMode::SyncData } else { PersistMode::Buffer };
        let mut batch = self.db.batch().durability(Some(mode));
        batch.insert(&self.node_keyspace, marks::INTEGRITY_MARK_KEY, marks::encode(mark));
        for ((keyspace_id, key), value) in changes {
            match value {
                Some(value) => batch.insert(self.keyspace(keyspace_id), key, value),
                None => batch.remove(self.keyspace(keyspace_id), key),
            }
        }
        batch.commit()
    }

    /// Loads all stored data of a group. Fails if its log has gaps.
    pub(crate) fn load(&self, group: GroupId) -> Result<StoredGroup, ReadError> {
        let mut stored_group = StoredGroup {
            vote: self.read(&RecordId::Vote, group, codec::decode_vote)?,
            last_committed: self.read(&RecordId::Committed, group, codec::decode_log_id)?,
            last_purged: self.read(&RecordId::Purged, group, codec::decode_log_id)?,
            entries: BTreeMap::new(),
            snapshot: self.read(&RecordId::Snapshot, group, codec::decode_snapshot)?,
        };
        let first = stored_group.last_purged.map_or(0, |purged| purged.index() + 1);
        let (_, first_key) = RecordId::Entry(first).key(group);
        let (_, last_key) = RecordId::Entry(u64::MAX).key(group);
        let key_range = (Bound::Included(first_key), Bound::Included(last_key));
        for (expected, stored) in (first..).zip(self.log_keyspace.range(key_range)) {
            let entry = codec::decode_entry(&stored.value()?)?;
            if entry.log_id.index() != expected {
                return Err(ReadError::LogGap { expected, found: entry.log_id.index() });
            }
            stored_group.entries.insert(expected, entry);
        }
        Ok(stored_group)
    }

    /// Reads one part of the node's identity, such as its disk id.
    pub(crate) fn read_identity(&self, name: &str) -> Result<Option<Bytes>, ReadError> {
        self.read(&RecordId::Identity(name.to_owned()), GroupId::META, codec::decode_value)
    }

    fn read<T>(
        &self,
        record: &RecordId,
        group: GroupId,
        decode: impl FnOnce(&[u8]) -> Result<T, DecodeError>,
    ) -> Result<Option<T>, ReadError> {
        let (keyspace_id, key) = record.key(group);
        match self.keyspace(keyspace_id).get(key)? {
            Some(stored) => Ok(Some(decode(&stored)?)),
            None => Ok(None),
        }
    }

    /// Starts to move the memtables' content to tables, in the background.
    pub(crate) fn rotate_memtables(&self) -> Result<(), fjall::Error> {
        for keyspace_id in [KeyspaceId::Node, KeyspaceId::Log, KeyspaceId::Snapshots] {
            self.keyspace(keyspace_id).rotate_memtable()?;
        }
        Ok(())
    }

    #[cfg(test)]
    pub(crate) fn flush_memtables(&self) -> Result<(), fjall::Error> {
        [KeyspaceId::Node, KeyspaceId::Log, KeyspaceId::Snapshots]
            .iter()
            .try_for_each(|keyspace_id| self.keyspace(*keyspace_id).rotate_memtable_and_wait())
    }

    fn keyspace(&self, keyspace: KeyspaceId) -> &Keyspace {
        match keyspace {
            KeyspaceId::Node => &self.node_keyspace,
            KeyspaceId::Log => &self.log_keyspace,
            KeyspaceId::Snapshots => &self.snapshot_keyspace,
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
    Record(#[from] DecodeError),
    #[error("the journal can't be recovered")]
    RecoveryPanicked,
    #[error("batch {durable} was durable, but the readable data ends at batch {reached}")]
    DurableBatchLost { durable: u64, reached: u64 },
    #[error("the stored data is corrupt")]
    DigestMismatch,
    #[error("found entry {found} where entry {expected} was expected")]
    LogGap { expected: u64, found: u64 },
}

impl ReadError {
    /// Converts this into an error for the operator. Data loss also marks the directory as unusable, because the
    /// database has truncated its journal where it stopped reading and the next start would not detect the loss.
    pub(crate) fn into_open_error(self, directory: &Path) -> OpenError {
        let reason = self.to_string();
        if matches!(self, ReadError::DurableBatchLost { .. }) {
            marks::mark_damaged(directory, &reason);
        }
        let directory = directory.display().to_string();
        match self {
            ReadError::Database(fjall::Error::Locked) => OpenError::InUse { directory },
            ReadError::Io(_) | ReadError::Database(fjall::Error::Io(_) | fjall::Error::Storage(LsmError::Io(_))) => {
                OpenError::Io { directory, reason }
            }
            ReadError::Record(DecodeError::Version(_)) | ReadError::Database(fjall::Error::InvalidVersion(_)) => {
                OpenError::IncompatibleFormat { directory, reason }
            }
            _ => OpenError::Damaged { directory, reason },
        }
    }
}

/// Maximum size of the journal in bytes before its content is flushed to tables.
const JOURNAL_BYTES_MAX: u64 = 128 * 1024 * 1024;

/// Memtable size per keyspace. Memtables hold old snapshots and purged entries that are never read. An existing
/// database keeps its own limit (64 MiB by default).
const MEMTABLE_BYTES: u64 = 8 * 1024 * 1024;

/// Size of the block cache. The log is held in memory ([`super::log`]). After start-up, a record is read only to update
/// the digest when it is replaced or deleted, so the cache fills with purged entries.
const CACHE_BYTES: u64 = 1024 * 1024;
