//! A simulated disk: synced data survives a crash, and unsynced writes do not. Its latency runs on the runtime's timers.

use std::collections::BTreeMap;
use std::io;
use std::iter;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use vesta_wire::raft::GroupId;

use super::{Change, Done, GroupDisk, Order, QUEUE, Write};
use crate::raft::OpenError;
use crate::raft::codec;
use crate::raft::database::{Record, Recovered};
use crate::raft::host::Storage;

/// How long a sync takes.
const SYNC: Duration = Duration::from_millis(2);

/// A disk's persistent content, independent of the node that uses it. Clones share the same disk.
#[derive(Clone, Default)]
pub(crate) struct Platter(Arc<Mutex<Content>>);

#[derive(Default)]
struct Content {
    records: BTreeMap<(GroupId, Record), Vec<u8>>,
    /// Overrides [`SYNC_LATENCY`].
    slow: Option<Duration>,
    forgets_votes: bool,
    forgets_logs: bool,
}

impl Platter {
    /// Sets the duration of later syncs. `None` restores the default.
    pub(crate) fn set_slow(&self, sync: Option<Duration>) {
        self.0.lock().slow = sync;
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
    pub(crate) fn replace(&self) {
        self.0.lock().records.clear();
    }

    /// Opens the disk for a node. Cancelling `crash` simulates a crash.
    pub(crate) fn open(&self, crashes: CancellationToken) -> SimulatedDisk {
        let mut content = self.0.lock();
        if content.forgets_logs {
            content.records.retain(|(_, record), _| matches!(record, Record::Identity(_)));
        }
        drop(content);
        let (orders, queue) = mpsc::channel(QUEUE);
        TaskTracker::new().spawn(spin(self.clone(), queue, crashes));
        SimulatedDisk { platter: self.clone(), orders }
    }

    fn write(&self, writes: &[Write]) {
        let mut content = self.0.lock();
        for (group, change) in writes.iter().flat_map(|write| write.changes.iter().map(|it| (write.group, it))) {
            let Change { record, value } = change;
            let place = (group, record.clone());
            match value {
                _ if *record == Record::Vote && content.forgets_votes => {}
                Some(value) => drop(content.records.insert(place, value.clone())),
                None => drop(content.records.remove(&place)),
            }
        }
    }

    fn read<T>(
        &self,
        group: GroupId,
        record: Record,
        decode: impl Fn(&[u8]) -> Result<T, codec::Damaged>,
    ) -> Option<T> {
        let content = self.0.lock();
        content.records.get(&(group, record)).map(|stored| decode(stored).expect("a stored record decodes"))
    }
}

/// The disk's task: buffers writes, and syncs when a caller waits for durability.
async fn spin(platter: Platter, mut queue: mpsc::Receiver<Order>, crashes: CancellationToken) {
    // Unsynced writes, which a crash loses.
    let mut written = Vec::new();
    while let Some(Some(first)) = crashes.run_until_cancelled(queue.recv()).await {
        let mut stops = false;
        for order in iter::once(first).chain(iter::from_fn(|| queue.try_recv().ok())) {
            match order {
                Order::Write(write) => written.push(write),
                Order::Stop => stops = true,
            }
        }
        if !stops && written.iter().all(|write| matches!(write.done, Done::Nobody)) {
            continue;
        }
        let sync = platter.0.lock().slow.unwrap_or(SYNC);
        crashes.run_until_cancelled(tokio::time::sleep(sync)).await;
        // A crash wins even if the sync completes at the same instant, because the disk may have been replaced by now.
        if crashes.is_cancelled() {
            break;
        }
        platter.write(&written);
        written.drain(..).for_each(|write| write.done.succeed());
        if stops {
            return;
        }
    }
    written.into_iter().for_each(|write| write.done.fail(&"the node has crashed"));
}

/// A simulated disk that a node has opened.
pub(crate) struct SimulatedDisk {
    platter: Platter,
    orders: mpsc::Sender<Order>,
}

impl SimulatedDisk {
    fn group(&self, group: GroupId) -> GroupDisk {
        GroupDisk { group, orders: self.orders.clone() }
    }
}

#[async_trait]
impl Storage for SimulatedDisk {
    fn open(&self, group: GroupId) -> Result<Option<(GroupDisk, Recovered)>, OpenError> {
        let entries = (group, Record::Entry(0))..=(group, Record::Entry(u64::MAX));
        let entries =
            self.platter.0.lock().records.range(entries).map(|(_, stored)| stored.clone()).collect::<Vec<_>>();
        let entries = entries.iter().map(|stored| codec::decode_entry(stored).expect("a stored record decodes"));
        let found = Recovered {
            vote: self.platter.read(group, Record::Vote, codec::decode_vote),
            committed: self.platter.read(group, Record::Committed, codec::decode_log_id),
            purged: self.platter.read(group, Record::Purged, codec::decode_log_id),
            entries: entries.map(|entry| (entry.log_id.index(), entry)).collect(),
            snapshot: self.platter.read(group, Record::Snapshot, codec::decode_snapshot),
        };
        Ok(Some((self.group(group), found)))
    }

    async fn sync(&self) -> io::Result<()> {
        self.group(GroupId::META).write_durably(Vec::new()).await
    }

    fn recall(&self, name: &str) -> Result<Option<Bytes>, OpenError> {
        Ok(self.platter.read(GroupId::META, Record::Identity(name.to_owned()), codec::decode_value))
    }

    async fn remember(&self, name: &str, value: Bytes) -> io::Result<()> {
        let change = Change { record: Record::Identity(name.to_owned()), value: Some(codec::encode_value(&value)) };
        self.group(GroupId::META).write_durably(vec![change]).await
    }

    async fn stop(&self) {
        // Sending fails if the disk has crashed.
        let _ = self.orders.send(Order::Stop).await;
        self.orders.closed().await;
    }
}
