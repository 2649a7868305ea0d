//! A simulated disk: synced data survives a crash, and unsynced writes do not. Its latency runs on the runtime's
//! timers.

use std::collections::BTreeMap;
use std::io;
use std::iter;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use openraft::EntryPayload;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use vesta_wire::raft::GroupId;

use super::{Change, GroupDisk, QUEUE_CAPACITY, Waiter, Write, WriterCommand};
use crate::raft::OpenError;
use crate::raft::codec;
use crate::raft::database::{RecordId, StoredGroup};
use crate::raft::host::Storage;

/// How long a sync takes.
const SYNC_LATENCY: Duration = Duration::from_millis(2);

/// A disk's persistent content, independent of the node that uses it. Clones share the same disk.
#[derive(Clone, Default)]
pub(crate) struct DiskImage(Arc<Mutex<DiskContent>>);

#[derive(Default)]
struct DiskContent {
    records: BTreeMap<(GroupId, RecordId), Vec<u8>>,
    /// Overrides [`SYNC_LATENCY`].
    sync_latency: Option<Duration>,
    /// See [`DiskImage::forget_votes`].
    forgets_votes: bool,
    /// See [`DiskImage::forget_logs`].
    forgets_logs: bool,
    /// `None` until [`DiskImage::take_activity`] is first called.
    activity: Option<DiskActivity>,
}

/// The work of a disk during some period.
#[derive(Default)]
pub(crate) struct DiskActivity {
    pub(crate) syncs: usize,
    /// The commands of each synced log entry, by group and index.
    pub(crate) entries: BTreeMap<(GroupId, u64), Vec<Bytes>>,
}

/// Each change in `writes`, with the group that it belongs to.
fn changes_with_group(writes: &[Write]) -> impl Iterator<Item = (GroupId, &Change)> {
    writes.iter().flat_map(|write| write.changes.iter().map(move |change| (write.group, change)))
}

impl DiskActivity {
    fn add_sync(&mut self, writes: &[Write]) {
        self.syncs += 1;
        for (group, change) in changes_with_group(writes) {
            if let Change { record: RecordId::Entry(index), value: Some(stored) } = change
                && let EntryPayload::Normal(batch) = codec::decode_entry(stored).expect("an entry decodes").payload
            {
                self.entries.insert((group, *index), codec::decode_batch(&batch).expect("a batch decodes"));
            }
        }
    }
}

impl DiskImage {
    /// Returns the activity since the last call. The first call starts the recording.
    pub(crate) fn take_activity(&self) -> DiskActivity {
        self.0.lock().activity.replace(DiskActivity::default()).unwrap_or_default()
    }

    /// Sets the duration of later syncs. `None` restores the default.
    pub(crate) fn set_sync_latency(&self, sync: Option<Duration>) {
        self.0.lock().sync_latency = sync;
    }

    /// A planted bug: from now on, votes are reported as durable but are lost in a crash.
    pub(crate) fn forget_votes(&self) {
        self.0.lock().forgets_votes = true;
    }

    /// A planted bug: from now on, a node that starts with this disk finds only its identity.
    pub(crate) fn forget_logs(&self) {
        self.0.lock().forgets_logs = true;
    }

    /// Replaces the disk with an empty one.
    pub(crate) fn wipe(&self) {
        self.0.lock().records.clear();
    }

    /// Opens the disk for a node. Cancelling `crash` simulates a crash.
    pub(crate) fn open(&self, crash: CancellationToken) -> SimulatedDisk {
        let mut content = self.0.lock();
        if content.forgets_logs {
            content.records.retain(|(_, record), _| matches!(record, RecordId::Identity(_)));
        }
        drop(content);
        let (commands, queue) = mpsc::channel(QUEUE_CAPACITY);
        TaskTracker::new().spawn(run_disk(self.clone(), queue, crash));
        SimulatedDisk { image: self.clone(), commands }
    }

    /// Makes the writes durable, as one sync.
    fn write(&self, writes: &[Write]) {
        let mut content = self.0.lock();
        if let Some(activity) = &mut content.activity {
            activity.add_sync(writes);
        }
        for (group, change) in changes_with_group(writes) {
            let Change { record, value } = change;
            if *record == RecordId::Vote && content.forgets_votes {
                continue;
            }
            let key = (group, record.clone());
            match value {
                Some(value) => drop(content.records.insert(key, value.clone())),
                None => drop(content.records.remove(&key)),
            }
        }
    }

    fn read<T>(
        &self,
        group: GroupId,
        record: RecordId,
        decode: impl Fn(&[u8]) -> Result<T, codec::DecodeError>,
    ) -> Option<T> {
        let content = self.0.lock();
        content.records.get(&(group, record)).map(|stored| decode(stored).expect("a stored record decodes"))
    }
}

/// The disk's task: buffers writes, and syncs when a caller waits for durability.
async fn run_disk(image: DiskImage, mut queue: mpsc::Receiver<WriterCommand>, crash: CancellationToken) {
    // Unsynced writes, which a crash loses.
    let mut unsynced = Vec::new();
    while let Some(Some(first)) = crash.run_until_cancelled(queue.recv()).await {
        let mut should_stop = false;
        for command in iter::once(first).chain(iter::from_fn(|| queue.try_recv().ok())) {
            match command {
                WriterCommand::Write(write) => unsynced.push(write),
                WriterCommand::Stop => should_stop = true,
            }
        }
        let has_waiter = unsynced.iter().any(|write| !matches!(write.waiter, Waiter::None));
        if !should_stop && !has_waiter {
            continue;
        }
        let sync = image.0.lock().sync_latency.unwrap_or(SYNC_LATENCY);
        crash.run_until_cancelled(tokio::time::sleep(sync)).await;
        // A crash wins even if the sync completes at the same instant, because the disk may have been replaced by now.
        if crash.is_cancelled() {
            break;
        }
        image.write(&unsynced);
        unsynced.drain(..).for_each(|write| write.waiter.succeed());
        if should_stop {
            return;
        }
    }
    unsynced.into_iter().for_each(|write| write.waiter.fail(&"the node has crashed"));
}

/// A simulated disk that a node has opened.
pub(crate) struct SimulatedDisk {
    image: DiskImage,
    commands: mpsc::Sender<WriterCommand>,
}

impl SimulatedDisk {
    fn for_group(&self, group: GroupId) -> GroupDisk {
        GroupDisk { group, commands: self.commands.clone() }
    }
}

#[async_trait]
impl Storage for SimulatedDisk {
    fn open(&self, group: GroupId) -> Result<Option<(GroupDisk, StoredGroup)>, OpenError> {
        let entry_keys = (group, RecordId::Entry(0))..=(group, RecordId::Entry(u64::MAX));
        let encoded: Vec<_> = self.image.0.lock().records.range(entry_keys).map(|(_, stored)| stored.clone()).collect();
        let entries = encoded.iter().map(|stored| codec::decode_entry(stored).expect("a stored record decodes"));
        let stored_group = StoredGroup {
            vote: self.image.read(group, RecordId::Vote, codec::decode_vote),
            last_committed: self.image.read(group, RecordId::Committed, codec::decode_log_id),
            last_purged: self.image.read(group, RecordId::Purged, codec::decode_log_id),
            entries: entries.map(|entry| (entry.log_id.index(), entry)).collect(),
            snapshot: self.image.read(group, RecordId::Snapshot, codec::decode_snapshot),
        };
        Ok(Some((self.for_group(group), stored_group)))
    }

    async fn sync(&self) -> io::Result<()> {
        self.for_group(GroupId::META).write_durably(Vec::new()).await
    }

    fn read_identity(&self, name: &str) -> Result<Option<Bytes>, OpenError> {
        Ok(self.image.read(GroupId::META, RecordId::Identity(name.to_owned()), codec::decode_value))
    }

    async fn write_identity(&self, name: &str, value: Bytes) -> io::Result<()> {
        let change = Change { record: RecordId::Identity(name.to_owned()), value: Some(codec::encode_value(&value)) };
        self.for_group(GroupId::META).write_durably(vec![change]).await
    }

    async fn stop(&self) {
        // Sending fails if the disk has crashed.
        let _ = self.commands.send(WriterCommand::Stop).await;
        self.commands.closed().await;
    }
}
