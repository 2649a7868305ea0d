//! A group's Raft log and vote, held entirely in memory and mirrored to the disk if there is one.
//!
//! The snapshot policy bounds memory: all but a few of the entries that a snapshot covers are purged. Reads never touch
//! the disk.

use std::collections::{BTreeMap, VecDeque};
use std::fmt::Debug;
use std::io;
use std::ops::RangeBounds;
use std::sync::Arc;

use bytes::Bytes;
use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::{EntryPayload, LogState, OptionalSend, RaftLogReader};
use parking_lot::Mutex;

use super::codec;
use super::database::StoredGroup;
use super::disk::{Change, GroupDisk, Waiter};
use super::types::{Entry, LogId, Types, Vote};

/// The log of one group, for openraft. Clones share it.
#[derive(Clone)]
pub(crate) struct LogStore {
    log: Arc<Mutex<Log>>,
    disk: Option<GroupDisk>,
}

#[derive(Default)]
struct Log {
    vote: Option<Vote>,
    last_committed: Option<LogId>,
    last_purged: Option<LogId>,
    entries: BTreeMap<u64, Entry>,
    /// The purged entries that are still on disk, oldest first. Each append deletes some, because deleting a long log
    /// at once would stall the writer thread of all groups. After a restart they are part of the log again.
    undeleted: VecDeque<LogId>,
}

impl Log {
    /// The changes that delete up to `count` purged entries from the disk, and leave no gap there.
    fn take_deletions(&mut self, count: usize) -> Vec<Change> {
        let count = count.min(self.undeleted.len());
        let deleted: Vec<LogId> = self.undeleted.drain(..count).collect();
        let Some(last_deleted) = deleted.last() else { return Vec::new() };
        let mut changes = vec![Change::set_last_purged(last_deleted)];
        changes.extend(deleted.iter().map(|id| Change::remove(id.index())));
        changes
    }

    /// Removes the entries up to and including `upto` from memory. Returns the changes for the disk.
    fn purge(&mut self, upto: LogId) -> Vec<Change> {
        self.last_purged = Some(upto);
        let kept = self.entries.split_off(&(upto.index() + 1));
        let removed = std::mem::replace(&mut self.entries, kept);
        self.undeleted.extend(removed.into_values().map(|entry| entry.log_id));
        let had_last_purged_entry = self.undeleted.back() == Some(&upto);
        if had_last_purged_entry {
            return self.take_deletions(DELETIONS_PER_PURGE);
        }
        // A snapshot from the leader has replaced the log, so the next entry will not follow the stored ones. They are
        // all deleted at once, because the log on disk must have no gap.
        let mut changes = vec![Change::set_last_purged(&upto)];
        changes.extend(self.undeleted.drain(..).map(|id| Change::remove(id.index())));
        changes
    }
}

impl LogStore {
    /// A log that is lost when the process exits.
    pub(crate) fn in_memory() -> Self {
        LogStore { log: Arc::default(), disk: None }
    }

    /// A log that continues from the data recovered from disk.
    pub(crate) fn on_disk(disk: GroupDisk, stored: StoredGroup) -> Self {
        let StoredGroup { vote, last_committed, last_purged, entries, snapshot: _ } = stored;
        let log = Log { vote, last_committed, last_purged, entries, undeleted: VecDeque::new() };
        LogStore { log: Arc::new(Mutex::new(log)), disk: Some(disk) }
    }

    /// The entries after `index`, or all entries if it is `None`.
    pub(crate) fn entries_after(&self, index: Option<u64>) -> Vec<Entry> {
        let first = index.map_or(0, |index| index + 1);
        self.log.lock().entries.range(first..).map(|(_, entry)| entry.clone()).collect()
    }

    /// Queues changes without waiting. They become durable with the next synced write.
    async fn write_without_sync(&self, changes: Vec<Change>) -> Result<(), io::Error> {
        match &self.disk {
            Some(disk) => disk.write(changes, Waiter::None).await,
            None => Ok(()),
        }
    }
}

impl RaftLogReader<Types> for LogStore {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: R,
    ) -> Result<Vec<Entry>, io::Error> {
        Ok(self.log.lock().entries.range(range).map(|(_, entry)| entry.clone()).collect())
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, io::Error> {
        Ok(self.log.lock().vote)
    }

    /// Returns the entries for one AppendEntries: at least one, then as many as fit into [`APPEND_ENTRIES_BYTES_MAX`].
    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> Result<Vec<Entry>, io::Error> {
        let mut budget = APPEND_ENTRIES_BYTES_MAX;
        let log = self.log.lock();
        let mut entries = Vec::new();
        for (_, entry) in log.entries.range(start..end) {
            if budget == 0 {
                break;
            }
            budget = budget.saturating_sub(size_of_payload(entry));
            entries.push(entry.clone());
        }
        Ok(entries)
    }
}

impl RaftLogStorage<Types> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<Types>, io::Error> {
        let log = self.log.lock();
        let last = log.entries.last_key_value().map(|(_, entry)| entry.log_id);
        Ok(LogState { last_purged_log_id: log.last_purged, last_log_id: last.or(log.last_purged) })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        self.log.lock().vote = Some(*vote);
        match &self.disk {
            Some(disk) => disk.write_durably(vec![Change::set_vote(vote)]).await,
            None => Ok(()),
        }
    }

    /// The committed id is written with the next entries. Losing it only delays applying entries until the leader
    /// reports them as committed again.
    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), io::Error> {
        self.log.lock().last_committed = committed;
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, io::Error> {
        Ok(self.log.lock().last_committed)
    }

    async fn append<I>(&mut self, entries: I, flushed: IOFlushed<Types>) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<Entry> = entries.into_iter().collect();
        let mut changes: Vec<Change> = Vec::new();
        if self.disk.is_some() {
            changes.extend(entries.iter().map(Change::append));
        }
        let committed = {
            let mut log = self.log.lock();
            changes.extend(log.take_deletions(DELETIONS_PER_APPENDED_ENTRY * entries.len()));
            log.entries.extend(entries.into_iter().map(|entry| (entry.log_id.index(), entry)));
            log.last_committed
        };
        match &self.disk {
            Some(disk) => {
                changes.push(Change::set_committed(committed));
                disk.write(changes, Waiter::Flushed(flushed)).await
            }
            None => {
                flushed.io_completed(Ok(()));
                Ok(())
            }
        }
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> Result<(), io::Error> {
        let first_removed = last.map_or(0, |last| last.index() + 1);
        let removed = self.log.lock().entries.split_off(&first_removed);
        self.write_without_sync(removed.into_keys().map(Change::remove).collect()).await
    }

    async fn purge(&mut self, upto: LogId) -> Result<(), io::Error> {
        let changes = {
            let mut log = self.log.lock();
            if log.last_purged >= Some(upto) {
                return Ok(());
            }
            log.purge(upto)
        };
        self.write_without_sync(changes).await
    }
}

/// The commands of some entries, in their order.
pub(crate) fn commands_of(entries: impl IntoIterator<Item = Entry>) -> Vec<Bytes> {
    let batches = entries.into_iter().filter_map(|entry| match entry.payload {
        EntryPayload::Normal(batch) => Some(batch),
        EntryPayload::Blank | EntryPayload::Membership(_) => None,
    });
    // No batch here can be damaged, because each is verified when it is received or read from disk.
    batches.flat_map(|batch| codec::decode_batch(&batch).unwrap_or_default()).collect()
}

pub(super) fn size_of_payload(entry: &Entry) -> usize {
    match &entry.payload {
        EntryPayload::Normal(batch) => batch.0.len(),
        EntryPayload::Blank | EntryPayload::Membership(_) => 0,
    }
}

/// Limit on the bytes of commands in one AppendEntries. The last entry may exceed it.
const APPEND_ENTRIES_BYTES_MAX: usize = 1024 * 1024;

/// How many entries a purge deletes from the disk at once.
const DELETIONS_PER_PURGE: usize = 2048;
/// How many of the remaining purged entries are deleted with each new entry.
const DELETIONS_PER_APPENDED_ENTRY: usize = 16;
