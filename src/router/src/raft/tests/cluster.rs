//! Fixtures for the Raft tests: a state machine that records its commands, nodes, and the network between them.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::future::select_all;
use parking_lot::RwLock;
use tempfile::TempDir;
use vesta_wire::NodeId;
use vesta_wire::attach::RouterInfo;
use vesta_wire::link::LinkError;
use vesta_wire::raft::{
    AppendReply, AppendRequest, GroupId, HeartbeatReply, LeadershipTransferRequest, RaftAcceptor, RaftCallError,
    RaftDialer, SharedHeartbeat, SnapshotRequest, Vote, VoteReply, VoteRequest,
};

use crate::raft::codec;
use crate::raft::types::CommandBatch;
use crate::raft::{FailureHandler, Group, Leadership, Machine, RaftHost, RaftSettings, RestoreError};

pub(super) const GROUP: GroupId = GroupId(1);

/// A state machine that records all commands and replies with their count.
#[derive(Default)]
pub(super) struct RecordingMachine {
    pub(super) commands: Vec<Bytes>,
}

impl Machine for RecordingMachine {
    fn apply(&mut self, _index: u64, command: &[u8]) -> Bytes {
        self.commands.push(Bytes::copy_from_slice(command));
        Bytes::from(self.commands.len().to_string())
    }

    fn snapshot(&self) -> Bytes {
        codec::encode_batch(&self.commands).0
    }

    fn restore(&mut self, state: &[u8]) -> Result<(), RestoreError> {
        let commands = codec::decode_batch(&CommandBatch(Bytes::copy_from_slice(state)));
        self.commands = commands.map_err(|error| RestoreError(error.to_string()))?;
        Ok(())
    }
}

/// Timeouts that are short enough for a test and long enough for a busy machine.
pub(super) fn settings() -> RaftSettings {
    RaftSettings {
        heartbeat_interval: Duration::from_millis(100),
        election_timeout: (Duration::from_millis(600), Duration::from_millis(1200)),
        proposal_timeout: Duration::from_secs(3),
        ..RaftSettings::default()
    }
}

/// A failure handler that panics.
pub(super) fn panic_on_failure() -> FailureHandler {
    Arc::new(|reason| panic!("the host failed: {reason}"))
}

pub(super) fn router(node: u64) -> RouterInfo {
    RouterInfo { node: NodeId(node), name: format!("router-{node}").into(), address: "".into() }
}

/// The in-process network between the hosts of a test.
#[derive(Default)]
pub(super) struct TestNetwork {
    hosts: RwLock<HashMap<NodeId, RaftHost>>,
    partitioned_nodes: RwLock<HashSet<NodeId>>,
    /// How many snapshots were sent.
    pub(super) snapshots_sent: AtomicUsize,
    /// The total number of calls of all kinds.
    pub(super) call_count: AtomicUsize,
}

impl TestNetwork {
    /// Partitions a node from all others.
    pub(super) fn partition(&self, node: u64) {
        self.partitioned_nodes.write().insert(NodeId(node));
    }

    /// Ends a node's partition.
    pub(super) fn heal(&self, node: u64) {
        self.partitioned_nodes.write().remove(&NodeId(node));
    }

    fn count_and_route_call(&self, from: NodeId, to: NodeId) -> Result<RaftHost, RaftCallError> {
        self.call_count.fetch_add(1, Ordering::SeqCst);
        self.reachable_host(from, to)
    }

    fn reachable_host(&self, from: NodeId, to: NodeId) -> Result<RaftHost, RaftCallError> {
        let partitioned = self.partitioned_nodes.read();
        let host = self.hosts.read().get(&to).cloned();
        match host {
            Some(host) if !partitioned.contains(&from) && !partitioned.contains(&to) => Ok(host),
            _ => Err(LinkError::Unreachable { address: to.to_string(), reason: "cut".to_owned() }.into()),
        }
    }
}

struct TestDialer {
    from: NodeId,
    network: Arc<TestNetwork>,
}

#[async_trait]
impl RaftDialer for TestDialer {
    async fn append(&self, to: &RouterInfo, request: AppendRequest) -> Result<AppendReply, RaftCallError> {
        let reply = self.network.count_and_route_call(self.from, to.node)?.append(request).await?;
        self.network.reachable_host(self.from, to.node)?;
        Ok(reply)
    }

    async fn heartbeat(&self, to: &RouterInfo, heartbeat: SharedHeartbeat) -> Result<HeartbeatReply, RaftCallError> {
        let reply = self.network.count_and_route_call(self.from, to.node)?.heartbeat(&heartbeat);
        self.network.reachable_host(self.from, to.node)?;
        Ok(reply)
    }

    async fn vote(&self, to: &RouterInfo, request: VoteRequest) -> Result<VoteReply, RaftCallError> {
        let reply = self.network.count_and_route_call(self.from, to.node)?.vote(request).await?;
        self.network.reachable_host(self.from, to.node)?;
        Ok(reply)
    }

    async fn install_snapshot(&self, to: &RouterInfo, request: SnapshotRequest) -> Result<Vote, RaftCallError> {
        self.network.snapshots_sent.fetch_add(1, Ordering::SeqCst);
        Ok(self.network.count_and_route_call(self.from, to.node)?.install_snapshot(request).await?)
    }

    async fn transfer_leadership(
        &self,
        to: &RouterInfo,
        request: LeadershipTransferRequest,
    ) -> Result<(), RaftCallError> {
        Ok(self.network.count_and_route_call(self.from, to.node)?.transfer_leadership(request).await?)
    }

    async fn has_exited(&self, to: &RouterInfo) -> bool {
        !self.network.hosts.read().contains_key(&to.node)
    }
}

/// The dialer of a node that is alone in its network.
pub(super) fn no_peers() -> Arc<dyn RaftDialer> {
    Arc::new(TestDialer { from: NodeId(1), network: Arc::default() })
}

/// A node: its host and its replica of [`GROUP`].
pub(super) struct Node {
    pub(super) host: RaftHost,
    pub(super) group: Group<RecordingMachine>,
}

/// A test cluster: its nodes by id, and their data directories if they are on disk.
pub(super) struct Cluster {
    pub(super) nodes: HashMap<u64, Node>,
    pub(super) network: Arc<TestNetwork>,
    settings: RaftSettings,
    directories: Option<TempDir>,
}

impl Cluster {
    /// Starts nodes 1 to `size` in memory. Nodes 1 to `members` form the Raft group.
    pub(super) async fn in_memory(size: u64, members: u64, settings: RaftSettings) -> Self {
        Cluster::new(None, settings).with_nodes(size, members).await
    }

    /// Nodes 1 to `size`, all in the group, each with a data directory.
    pub(super) async fn on_disk(size: u64, settings: RaftSettings) -> Self {
        let directories = tempfile::tempdir().unwrap();
        Cluster::new(Some(directories), settings).with_nodes(size, size).await
    }

    fn new(directories: Option<TempDir>, settings: RaftSettings) -> Self {
        Cluster { nodes: HashMap::new(), network: Arc::default(), settings, directories }
    }

    async fn with_nodes(mut self, size: u64, members: u64) -> Self {
        for node in 1..=size {
            self.start(node).await;
        }
        let list: Vec<_> = (1..=members).map(router).collect();
        for node in 1..=members {
            self.nodes[&node].group.initialize(&list).await.unwrap();
        }
        self
    }

    /// Starts a node from the content of its directory, if it has one.
    pub(super) async fn start(&mut self, node: u64) {
        let host = match &self.directories {
            None => RaftHost::in_memory(self.settings.clone(), panic_on_failure()),
            Some(root) => {
                let directory = root.path().join(node.to_string());
                RaftHost::on_disk(&directory, self.settings.clone(), panic_on_failure()).unwrap()
            }
        };
        self.network.hosts.write().insert(NodeId(node), host.clone());
        let dialer = Arc::new(TestDialer { from: NodeId(node), network: self.network.clone() });
        let group = host.open_group(GROUP, NodeId(node), RecordingMachine::default(), dialer).await.unwrap();
        self.nodes.insert(node, Node { host, group });
    }

    /// Starts a further group on all nodes, and returns its replicas.
    pub(super) async fn add_group(&self, id: GroupId) -> Vec<Group<RecordingMachine>> {
        let members = Vec::from_iter(self.nodes.keys().copied().map(router));
        let mut replicas = Vec::new();
        for member in &members {
            let dialer = Arc::new(TestDialer { from: member.node, network: self.network.clone() });
            let host = &self.nodes[&member.node.0].host;
            replicas.push(host.open_group(id, member.node, RecordingMachine::default(), dialer).await.unwrap());
        }
        replicas[0].initialize(&members).await.unwrap();
        replicas
    }

    /// Stops a node; its directory stays.
    pub(super) async fn stop(&mut self, node: u64) {
        let stopped = self.nodes.remove(&node).unwrap();
        self.network.hosts.write().remove(&NodeId(node));
        stopped.host.stop().await;
    }

    pub(super) async fn stop_all(&mut self) {
        let nodes: Vec<u64> = self.nodes.keys().copied().collect();
        for node in nodes {
            self.stop(node).await;
        }
    }

    pub(super) fn group(&self, node: u64) -> &Group<RecordingMachine> {
        &self.nodes[&node].group
    }

    /// Waits until one of the nodes leads.
    pub(super) async fn leader(&self) -> u64 {
        self.leader_other_than(0).await
    }

    /// Waits until a node other than `other` leads, and returns its id.
    pub(super) async fn leader_other_than(&self, other: u64) -> u64 {
        let candidates = self.nodes.iter().filter(|(node, _)| **node != other);
        let leading = candidates.map(|(node, member)| {
            Box::pin(async {
                wait_for_leadership(&member.group, |leadership| leadership.is_leader).await;
                *node
            })
        });
        select_all(leading).await.0
    }

    /// Proposes `command` at the current leader, and retries until a proposal succeeds.
    pub(super) async fn propose(&self, command: &'static str) -> Bytes {
        loop {
            let leader = self.leader().await;
            if let Ok(reply) = self.group(leader).propose(Bytes::from_static(command.as_bytes())).await {
                return reply;
            }
        }
    }
}

/// Waits until the replica's leadership state satisfies `condition`.
pub(super) async fn wait_for_leadership(
    group: &Group<RecordingMachine>,
    condition: impl Fn(&Leadership) -> bool,
) -> Leadership {
    *group.watch_leadership().wait_for(|leadership| condition(leadership)).await.unwrap()
}

/// Waits until a replica has applied `count` commands.
pub(super) async fn wait_for_commands(group: &Group<RecordingMachine>, count: usize) {
    group.watch_applied_index().wait_for(|_| group.read(|machine| machine.commands.len() >= count)).await.unwrap();
}
