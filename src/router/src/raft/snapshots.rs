//! Encodes and stores a group's snapshots, while the group applies further entries.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use openraft::RaftSnapshotBuilder;
use parking_lot::{Mutex, RwLock};

use super::disk::{Change, GroupDisk};
use super::settings::RaftSettings;
use super::types::{LogId, Snapshot, SnapshotMeta, Types};
use crate::clock;
use crate::metrics::raft::RAFT_METRICS;

/// Many times what encoding and writing take, so that two replicas rarely overlap.
const STAGGER_PER_MEBIBYTE: Duration = Duration::from_millis(400);
const STAGGER_MAX: Duration = Duration::from_secs(8);

/// Encodes a captured state.
pub type SnapshotEncoder = Box<dyn FnOnce() -> Bytes + Send + Sync>;

/// A captured state that is due to become the group's snapshot.
pub(crate) struct SnapshotBuilder {
    captured: Option<(SnapshotMeta, SnapshotEncoder)>,
    snapshots: SnapshotStore,
}

impl SnapshotBuilder {
    pub(super) fn new(meta: SnapshotMeta, encoder: SnapshotEncoder, snapshots: SnapshotStore) -> Self {
        Self { captured: Some((meta, encoder)), snapshots }
    }
}

impl RaftSnapshotBuilder<Types> for SnapshotBuilder {
    type SnapshotData = Bytes;

    async fn build_snapshot(&mut self) -> Result<Snapshot, io::Error> {
        let (meta, encoder) = self.captured.take().ok_or_else(|| io::Error::other("the snapshot is built already"))?;
        self.snapshots.stagger().await;
        let snapshot = self.snapshots.save(meta, encoder).await?;
        RAFT_METRICS.snapshot_bytes.inc_by(snapshot.snapshot.len() as u64);
        Ok(snapshot)
    }
}

/// The newest snapshot of a group, in memory and, where there is one, on the disk.
#[derive(Clone)]
pub(crate) struct SnapshotStore {
    /// The newest durable snapshot.
    current: Arc<RwLock<Option<Snapshot>>>,
    /// The `last_log_id` of the newest snapshot queued for the disk. The outer `None` means no snapshot.
    last_queued_log_id: Arc<Mutex<Option<Option<LogId>>>>,
    disk: Option<GroupDisk>,
    encodes_in_background: bool,
}

impl SnapshotStore {
    /// `stored` is the snapshot that `disk` has.
    pub(crate) fn new(disk: Option<GroupDisk>, stored: Option<Snapshot>, settings: &RaftSettings) -> Self {
        Self {
            last_queued_log_id: Arc::new(Mutex::new(stored.as_ref().map(|stored| stored.meta.last_log_id))),
            current: Arc::new(RwLock::new(stored)),
            disk,
            encodes_in_background: settings.encodes_snapshots_in_background,
        }
    }

    pub(super) fn current(&self) -> Option<Snapshot> {
        self.current.read().clone()
    }

    /// Waits for a random time that grows with the state. All replicas capture at the same entry, and a commit would
    /// find no quorum with an idle disk if they all wrote at once.
    async fn stagger(&self) {
        let previous_bytes = self.current().map_or(0, |current| current.snapshot.len());
        let mebibytes = u32::try_from(previous_bytes >> 20).unwrap_or(u32::MAX);
        if mebibytes > 0 {
            let longest = STAGGER_PER_MEBIBYTE.saturating_mul(mebibytes).min(STAGGER_MAX);
            tokio::time::sleep(clock::random_duration(Duration::ZERO, longest)).await;
        }
    }

    /// Returns the snapshot when it, or a newer one, is durable: only then may the entries it covers be purged.
    ///
    /// openraft builds and installs snapshots concurrently, so an older one can arrive after a newer one whose entries
    /// are purged.
    pub(super) async fn save(&self, meta: SnapshotMeta, encoder: SnapshotEncoder) -> Result<Snapshot, io::Error> {
        // The outer `Some` makes any snapshot compare as newer than no snapshot.
        let position = Some(meta.last_log_id);
        let (snapshot, change) = self.encode(meta, encoder).await?;
        if let Some(disk) = &self.disk {
            let reservation = disk.reserve().await?;
            // Compared and queued under one lock, so that the disk gets snapshots in ascending order.
            let durable = {
                let mut last_queued_log_id = self.last_queued_log_id.lock();
                let is_newest = position > *last_queued_log_id;
                // An older snapshot writes nothing, but still waits until the newer one is durable.
                let changes = if is_newest { Vec::from_iter(change) } else { Vec::new() };
                *last_queued_log_id = position.max(*last_queued_log_id);
                reservation.write_durably(changes)
            };
            durable.await?;
        }
        let mut current = self.current.write();
        if position > current.as_ref().map(|current| current.meta.last_log_id) {
            *current = Some(snapshot.clone());
        }
        Ok(snapshot)
    }

    /// Encodes the snapshot and, if there is a disk, its record. For a large state that would stall every task that
    /// shares the thread.
    async fn encode(&self, meta: SnapshotMeta, encoder: SnapshotEncoder) -> io::Result<(Snapshot, Option<Change>)> {
        let has_disk = self.disk.is_some();
        let encode = move || {
            let snapshot = Snapshot { meta, snapshot: encoder() };
            let change = if has_disk { Some(Change::set_snapshot(&snapshot).map_err(io::Error::other)?) } else { None };
            Ok((snapshot, change))
        };
        if self.encodes_in_background { tokio::task::spawn_blocking(encode).await? } else { encode() }
    }
}
