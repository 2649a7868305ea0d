//! Hosts a node's Raft replicas: provides their storage and dispatches incoming requests to them.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, HashMap};
use std::path::Path;
use std::sync::{Arc, Once};

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::future::join_all;
use parking_lot::RwLock;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::{error, info};
use vesta_wire::NodeId;
use vesta_wire::raft::{
    AppendReply, AppendRequest, GroupId, HeartbeatReply, LeadershipTransferRequest, RaftAcceptor, RaftDialer,
    RaftRefusal, SharedHeartbeat, SnapshotRequest, TargetReplica, Vote, VoteReply, VoteRequest,
};

use super::database::StoredGroup;
use super::disk::{Change, Disk, GroupDisk};
use super::failure::{FailureHandler, OpenError};
use super::group::{AnyReplica, Group, StartError, StartParams};
use super::heartbeats;
use super::log::{LogStore, commands_of};
use super::machine::{Machine, Replica, StateMachine};
use super::pacer::Pacer;
use super::settings::RaftSettings;

/// The replicas of one node. Clones are handles to the same host.
#[derive(Clone)]
pub struct RaftHost {
    inner: Arc<Inner>,
}

struct Inner {
    settings: RaftSettings,
    storage: Box<dyn Storage>,
    /// The replica of each group. The value is `None` while the replica is being opened or closed.
    replicas: RwLock<BTreeMap<GroupId, Option<Arc<dyn AnyReplica>>>>,
    on_failure: FailureHandler,
    pacer: Pacer,
    /// Cancelled when a replica lacks an entry that it has acknowledged.
    rolled_back: CancellationToken,
    /// The first replica starts the task that sends heartbeats.
    heartbeats_started: Once,
    tasks: TaskTracker,
    stop: CancellationToken,
}

/// Storage for the persistent state of a node's groups.
#[async_trait]
pub(crate) trait Storage: Send + Sync {
    /// Returns a group's write handle and its recovered data, or `None` if the storage is in memory.
    fn open(&self, group: GroupId) -> Result<Option<(GroupDisk, StoredGroup)>, OpenError>;

    /// Waits until all earlier writes are durable.
    async fn sync(&self) -> std::io::Result<()>;

    /// Reads one part of the node's identity, such as its disk id.
    fn read_identity(&self, name: &str) -> Result<Option<Bytes>, OpenError>;

    /// Stores one part of the node's identity, such as its disk id, and returns when it is durable.
    async fn write_identity(&self, name: &str, value: Bytes) -> std::io::Result<()>;

    /// Makes all writes durable and releases the storage.
    async fn stop(&self);
}

/// Storage that is lost when the process exits.
#[derive(Default)]
struct MemoryStorage(RwLock<HashMap<String, Bytes>>);

#[async_trait]
impl Storage for MemoryStorage {
    fn open(&self, _: GroupId) -> Result<Option<(GroupDisk, StoredGroup)>, OpenError> {
        Ok(None)
    }

    async fn sync(&self) -> std::io::Result<()> {
        Ok(())
    }

    fn read_identity(&self, name: &str) -> Result<Option<Bytes>, OpenError> {
        Ok(self.0.read().get(name).cloned())
    }

    async fn write_identity(&self, name: &str, value: Bytes) -> std::io::Result<()> {
        self.0.write().insert(name.to_owned(), value);
        Ok(())
    }

    async fn stop(&self) {}
}

#[async_trait]
impl Storage for Disk {
    fn open(&self, group: GroupId) -> Result<Option<(GroupDisk, StoredGroup)>, OpenError> {
        Ok(Some((self.for_group(group), self.load(group)?)))
    }

    async fn sync(&self) -> std::io::Result<()> {
        self.for_group(GroupId::META).write_durably(Vec::new()).await
    }

    fn read_identity(&self, name: &str) -> Result<Option<Bytes>, OpenError> {
        Disk::read_identity(self, name)
    }

    async fn write_identity(&self, name: &str, value: Bytes) -> std::io::Result<()> {
        Disk::write_identity(self, name, &value).await
    }

    async fn stop(&self) {
        Disk::stop(self).await;
    }
}

/// A group's data on disk.
#[derive(Debug)]
pub struct SurvivingState {
    /// The state as of the newest snapshot, or `None` if there is no snapshot.
    pub snapshot: Option<Bytes>,
    /// The commands after the snapshot, oldest first. The last ones may not be known to be committed.
    pub commands: Vec<Bytes>,
}

impl RaftHost {
    /// A host whose groups are lost when the process exits, for a cluster of one process.
    pub fn in_memory(settings: RaftSettings, on_failure: FailureHandler) -> Self {
        RaftHost::new(settings, Box::new(MemoryStorage::default()), on_failure)
    }

    /// A host that keeps its groups in `directory`, which is created if it doesn't exist. Blocks while it reads.
    pub fn on_disk(directory: &Path, settings: RaftSettings, on_failure: FailureHandler) -> Result<Self, OpenError> {
        let disk = Disk::open(directory, on_failure.clone())?;
        Ok(RaftHost::new(settings, Box::new(disk), on_failure))
    }

    pub(crate) fn new(settings: RaftSettings, storage: Box<dyn Storage>, on_failure: FailureHandler) -> Self {
        RaftHost {
            inner: Arc::new(Inner {
                settings,
                storage,
                replicas: RwLock::default(),
                on_failure,
                pacer: Pacer::new(),
                rolled_back: CancellationToken::new(),
                heartbeats_started: Once::new(),
                tasks: TaskTracker::new(),
                stop: CancellationToken::new(),
            }),
        }
    }

    /// Starts this node's replica of a group from its data on disk. `node` must be the id under which the group knows
    /// this node, and never one that belonged to another disk (D1).
    pub async fn open_group<M: Machine>(
        &self,
        group: GroupId,
        node: NodeId,
        machine: M,
        dialer: Arc<dyn RaftDialer>,
    ) -> Result<Group<M>, OpenError> {
        let is_reserved = self.try_reserve_group(group);
        if !is_reserved {
            return Err(OpenError::AlreadyOpen(group));
        }
        let opened = self.start_replica(group, node, machine, dialer).await;
        if let Ok(replica) = &opened {
            self.inner.replicas.write().insert(group, Some(Arc::new(replica.clone())));
            self.inner.heartbeats_started.call_once(|| self.start_heartbeats());
        } else {
            self.inner.replicas.write().remove(&group);
        }
        opened
    }

    fn start_heartbeats(&self) {
        if self.inner.settings.is_standalone {
            return;
        }
        let host = Arc::downgrade(&self.inner);
        let sources = move || {
            let host = host.upgrade()?;
            let replicas = host.replicas.read();
            Some(replicas.values().flatten().map(|replica| replica.heartbeat_source()).collect())
        };
        let sending = heartbeats::run(self.inner.settings.heartbeat_interval, sources);
        self.inner.tasks.spawn(self.inner.stop.clone().run_until_cancelled_owned(sending));
    }

    /// Reserves a group's entry in `replicas`. Returns `false` if the group already has a replica.
    fn try_reserve_group(&self, group: GroupId) -> bool {
        match self.inner.replicas.write().entry(group) {
            Entry::Occupied(_) => false,
            Entry::Vacant(slot) => {
                slot.insert(None);
                true
            }
        }
    }

    async fn start_replica<M: Machine>(
        &self,
        group: GroupId,
        node: NodeId,
        machine: M,
        dialer: Arc<dyn RaftDialer>,
    ) -> Result<Group<M>, OpenError> {
        let replica = Arc::new(Replica::new(machine));
        let (log, state_machine) = self.open_stores(group, replica.clone())?;
        let start = StartParams {
            id: group,
            node,
            settings: self.inner.settings.clone(),
            replica,
            state_machine,
            log,
            dialer,
            on_failure: self.inner.on_failure.clone(),
            pacer: self.inner.pacer.clone(),
        };
        let refused = |error: StartError| OpenError::Start { group, reason: error.to_string() };
        Group::start(start).await.map_err(refused)
    }

    fn open_stores<M: Machine>(
        &self,
        group: GroupId,
        replica: Arc<Replica<M>>,
    ) -> Result<(LogStore, StateMachine<M>), OpenError> {
        let Some((disk, mut stored)) = self.inner.storage.open(group)? else {
            return Ok((LogStore::in_memory(), StateMachine::in_memory(replica, &self.inner.settings)));
        };
        let snapshot = stored.snapshot.take();
        Ok((
            LogStore::on_disk(disk.clone(), stored),
            StateMachine::on_disk(replica, disk, snapshot, &self.inner.settings),
        ))
    }

    /// Stops a group's replica, if there is one. Its stored data is kept, and it may be opened again.
    pub async fn close_group(&self, group: GroupId) {
        // The group's entry stays reserved until the replica has stopped, so that it cannot be opened meanwhile.
        let replica = self.inner.replicas.write().get_mut(&group).and_then(Option::take);
        let Some(replica) = replica else { return };
        replica.stop().await;
        if let Err(error) = self.inner.storage.sync().await {
            error!(group = group.0, %error, "cannot flush the last writes of a closed Raft group; check the disk");
        }
        self.inner.replicas.write().remove(&group);
    }

    /// Deletes the data of a closed group that is never opened again. Returns whether it had any.
    pub async fn delete_group(&self, group: GroupId) -> std::io::Result<bool> {
        let Some((disk, stored)) = self.inner.storage.open(group).map_err(std::io::Error::other)? else {
            return Ok(false);
        };
        let changes = Change::remove_group(&stored);
        if changes.is_empty() {
            return Ok(false);
        }
        disk.write_durably(changes).await?;
        Ok(true)
    }

    /// Reads the data of a group whose replica is not open. Returns `None` if the storage is in memory. Blocks while it
    /// reads.
    pub fn read_closed_replica_state(&self, group: GroupId) -> Result<Option<SurvivingState>, OpenError> {
        let Some((_, stored)) = self.inner.storage.open(group)? else { return Ok(None) };
        let last_in_snapshot = stored.snapshot.as_ref().and_then(|snapshot| snapshot.meta.last_log_id);
        let first = last_in_snapshot.map_or(0, |last| last.index() + 1);
        let after_snapshot = stored.entries.into_iter().filter(|(index, _)| *index >= first).map(|(_, entry)| entry);
        let commands = commands_of(after_snapshot);
        Ok(Some(SurvivingState { snapshot: stored.snapshot.map(|snapshot| snapshot.snapshot), commands }))
    }

    /// Reads a value of the node's identity (its cluster, its Raft id, the number of its disk) that
    /// [`RaftHost::write_identity`] stored.
    pub fn read_identity(&self, name: &str) -> Result<Option<Bytes>, OpenError> {
        self.inner.storage.read_identity(name)
    }

    /// Stores one part of the node's identity, such as its disk id, and returns when it is durable.
    pub async fn write_identity(&self, name: &str, value: Bytes) -> std::io::Result<()> {
        self.inner.storage.write_identity(name, value).await
    }

    /// Returns once this node's Raft data has turned out to be an older copy, as from a volume snapshot. The node may
    /// have forgotten votes too, so it answers no more requests, and must join again under a new id (D1).
    pub async fn wait_for_rollback(&self) {
        self.inner.rolled_back.cancelled().await;
    }

    /// Stops all replicas, makes their writes durable, and releases the directory.
    pub async fn stop(&self) {
        let replicas = std::mem::take(&mut *self.inner.replicas.write());
        self.inner.stop.cancel();
        for replica in replicas.into_values().flatten() {
            replica.stop().await;
        }
        self.inner.tasks.close();
        self.inner.tasks.wait().await;
        self.inner.storage.stop().await;
    }

    /// The replicas that follow a leader.
    fn replicas_following(&self, leader: NodeId) -> Vec<Arc<dyn AnyReplica>> {
        self.inner.replicas.read().values().flatten().filter(|it| it.follows(leader)).cloned().collect()
    }

    /// Finds the replica that a request addresses. Refuses a request for another node, as when an address was
    /// reassigned, because the sender counts votes and entries by node.
    fn replica(&self, receiver: TargetReplica) -> Result<Arc<dyn AnyReplica>, RaftRefusal> {
        if self.inner.rolled_back.is_cancelled() {
            return Err(rolled_back_refusal());
        }
        let TargetReplica { group, node } = receiver;
        let replica = self.inner.replicas.read().get(&group).cloned().flatten();
        let replica = replica.ok_or(RaftRefusal::NoReplica(group))?;
        let own = replica.node();
        if own != node {
            return Err(RaftRefusal::OtherNode(format!("the request is for node {node}, but this is node {own}")));
        }
        Ok(replica)
    }
}

fn rolled_back_refusal() -> RaftRefusal {
    RaftRefusal::Stopped("its Raft log was rolled back".into())
}

#[async_trait]
impl RaftAcceptor for RaftHost {
    async fn append(&self, request: AppendRequest) -> Result<AppendReply, RaftRefusal> {
        let is_prev_acknowledged = request.is_prev_acknowledged;
        let reply = self.replica(request.receiver)?.append(request).await?;
        // This replica lacks an entry that it has acknowledged, so its data must be an older copy.
        if is_prev_acknowledged && reply == AppendReply::Conflict {
            self.inner.rolled_back.cancel();
            return Err(rolled_back_refusal());
        }
        Ok(reply)
    }

    fn heartbeat(&self, heartbeat: &SharedHeartbeat) -> HeartbeatReply {
        let mut reply = HeartbeatReply::default();
        for &(group, term) in &heartbeat.groups {
            let replica = self.replica(TargetReplica { group, node: heartbeat.receiver });
            let is_renewed = replica.is_ok_and(|replica| replica.renew_lease(heartbeat.sender, term));
            if !is_renewed {
                reply.refused_groups.push(group);
            }
        }
        reply
    }

    async fn vote(&self, request: VoteRequest) -> Result<VoteReply, RaftRefusal> {
        self.replica(request.receiver)?.vote(request).await
    }

    async fn install_snapshot(&self, request: SnapshotRequest) -> Result<Vote, RaftRefusal> {
        self.replica(request.receiver)?.install_snapshot(request).await
    }

    async fn transfer_leadership(&self, request: LeadershipTransferRequest) -> Result<(), RaftRefusal> {
        self.replica(request.receiver)?.transfer_leadership(request).await
    }

    /// One replica probes the leader on behalf of all local replicas that follow that leader.
    async fn on_leader_link_lost(&self, leader: NodeId) {
        let followers = self.replicas_following(leader);
        if let Some(first) = followers.first()
            && first.has_exited(leader).await
        {
            info!(%leader, groups = followers.len(), "a leader's process has exited; starting elections");
            join_all(followers.iter().map(|follower| follower.on_leader_link_lost(leader))).await;
        }
    }
}
