//! The simulated network between routers and connection managers, which can be partitioned.

use std::collections::{HashMap, HashSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use vesta_wire::administration::{AccountCommand, AdministrationError, ClusterCommand, CommandOutcome, SessionRecord};
use vesta_wire::attach::{Leader, RouterInfo};
use vesta_wire::cluster::{
    Admission, AdmitRequest, ClusterAcceptor, ClusterDialer, RouterIdentity, SessionHandOver, ShardChange,
};
use vesta_wire::grpc::testing::MeteredTransport;
use vesta_wire::link::{
    self, AttachAcceptor, ForwardAcceptor, ForwardDialer, ForwardLink, Link, LinkError, ManagerLink,
};
use vesta_wire::raft::{
    AppendReply, AppendRequest, HeartbeatReply, LeadershipTransferRequest, RaftAcceptor, RaftCallError, RaftDialer,
    SharedHeartbeat, SnapshotRequest, Vote, VoteReply, VoteRequest,
};

use super::simulation::epochs::EpochRewriter;
use super::simulation::log_durability::AckedEntries;
use crate::raft::RaftHost;
use crate::{LinkAcceptor, Router};

/// A router and its replicas.
#[derive(Clone)]
pub(super) struct Node {
    pub(super) router: Arc<Router>,
    pub(super) raft: RaftHost,
    /// Cancelled when the router dies. It then reaches no other node, even if a new router takes its name.
    pub(super) kill_token: CancellationToken,
}

/// Routers by their names, and the links between them and to connection managers.
#[derive(Default)]
pub(super) struct Network {
    pub(super) nodes: Mutex<HashMap<String, Node>>,
    pub(super) partitioned_nodes: Mutex<HashSet<String>>,
    /// Nodes that receive traffic, but whose outgoing traffic is dropped.
    nodes_dropping_outgoing: Mutex<HashSet<String>>,
    /// Per node, the token that ends its links when it is partitioned.
    link_tokens: Mutex<HashMap<String, CancellationToken>>,
    /// Set to plant the bug `EpochNotChecked`: frames from old session epochs then look like current ones.
    pub(super) epoch_rewriter: OnceLock<Arc<EpochRewriter>>,
    /// The Raft entries that routers have acked to each other.
    pub(super) acked_entries: AckedEntries,
    /// Returns the delay for a frame, which also holds up the frames after it. There is no delay if unset.
    pub(super) frame_delay: OnceLock<Box<dyn Fn() -> Duration + Send + Sync>>,
    /// The two nodes between which each frame takes [`SLOW_LINK_LATENCY`].
    slow_link: Mutex<Option<[String; 2]>>,
    /// Refuses new forwarding links, and no others, so that every shard keeps its leader.
    pub(super) refuses_forwarding: AtomicBool,
    /// If set, carries all links and Raft appends. Faults do not affect its open links.
    pub(super) metered: Option<MeteredTransport>,
    pub(super) tasks: TaskTracker,
}

/// The latency of a slow link.
const SLOW_LINK_LATENCY: Duration = Duration::from_millis(20);
/// A real link breaks after this time without traffic, because its HTTP/2 ping is not answered.
const KEEPALIVE_TIMEOUT: Duration = Duration::from_millis(4_500);

impl Network {
    /// A network that batches frames like a real one, and counts them.
    pub(super) fn with_meter() -> Self {
        Self { metered: Some(MeteredTransport::default()), ..Self::default() }
    }

    /// Delays all further frames between these two nodes.
    pub(super) fn set_slow_link(&self, one: &str, other: &str) {
        *self.slow_link.lock() = Some([one.to_owned(), other.to_owned()]);
    }

    /// Partitions a node from all others.
    pub(super) fn partition(&self, name: &str) {
        self.partitioned_nodes.lock().insert(name.to_owned());
        if let Some(links) = self.link_tokens.lock().remove(name) {
            links.cancel();
        }
    }

    /// Ends a node's partition.
    pub(super) fn heal(&self, name: &str) {
        self.partitioned_nodes.lock().remove(name);
    }

    /// Breaks a node's links, like a connection reset. They can be reopened immediately.
    pub(super) fn break_links(&self, name: &str) {
        self.partition(name);
        self.heal(name);
    }

    /// Starts a one-way partition. The node still receives, but its frames wait until their link breaks, and its RPC
    /// requests and responses are lost.
    pub(super) fn drop_outgoing(&self, name: &str) {
        self.nodes_dropping_outgoing.lock().insert(name.to_owned());
    }

    /// Ends the one-way partition started by `drop_outgoing`.
    pub(super) fn restore_outgoing(&self, name: &str) {
        self.nodes_dropping_outgoing.lock().remove(name);
    }

    fn drops_outgoing(&self, name: &str) -> bool {
        self.nodes_dropping_outgoing.lock().contains(name)
    }

    pub(super) fn reachable_node(&self, from: &str, to: &str) -> Result<Node, LinkError> {
        let partitioned = self.partitioned_nodes.lock();
        let is_reachable = !partitioned.contains(from) && !partitioned.contains(to) && !self.drops_outgoing(from);
        let node = self.nodes.lock().get(to).cloned();
        // A router that is stopping accepts no more links.
        node.filter(|node| is_reachable && !node.router.cancel.is_cancelled())
            .ok_or_else(|| LinkError::Unreachable { address: to.to_owned(), reason: "cut".into() })
    }

    fn link_token(&self, name: &str) -> CancellationToken {
        self.link_tokens.lock().entry(name.to_owned()).or_default().clone()
    }

    /// Creates a link between two nodes that breaks when either is partitioned.
    fn new_link_pair<A: Send + 'static, B: Send + 'static>(
        self: &Arc<Self>,
        from: &str,
        to: &str,
    ) -> (Link<A, B>, Link<B, A>) {
        let (near, relay_near) = link::pair();
        let (relay_far, far) = link::pair();
        let one = self.link_token(from);
        let other = self.link_token(to);
        let network = self.clone();
        let ends = [from.to_owned(), to.to_owned()];
        self.tasks.spawn(async move {
            tokio::select! {
                () = one.cancelled() => {}
                () = other.cancelled() => {}
                () = network.relay(&ends, 0, relay_near.receiver, relay_far.sender) => {}
                () = network.relay(&ends, 1, relay_far.receiver, relay_near.sender) => {}
            }
        });
        (near, far)
    }

    /// Relays frames in one direction, from the end at `sender_index`, until either end closes.
    async fn relay<T>(
        &self,
        ends: &[String; 2],
        sender_index: usize,
        mut from: mpsc::Receiver<T>,
        to: mpsc::Sender<T>,
    ) {
        while let Some(frame) = from.recv().await {
            let dead_at = tokio::time::Instant::now() + KEEPALIVE_TIMEOUT;
            while self.drops_outgoing(&ends[sender_index]) {
                if tokio::time::Instant::now() >= dead_at {
                    return;
                }
                tokio::time::sleep(SLOW_LINK_LATENCY).await;
            }
            if self.slow_link.lock().as_ref() == Some(ends) {
                tokio::time::sleep(SLOW_LINK_LATENCY).await;
            }
            if let Some(frame_delay) = self.frame_delay.get().map(|it| it()).filter(|it| !it.is_zero()) {
                tokio::time::sleep(frame_delay).await;
            }
            if to.send(frame).await.is_err() {
                return;
            }
        }
    }

    /// Opens a link from a connection manager to a router.
    pub(super) fn open_manager_link(self: &Arc<Self>, manager: &str, router: &str) -> Result<ManagerLink, LinkError> {
        let node = self.reachable_node(manager, router)?;
        let (near, far) = match &self.metered {
            Some(transport) => transport.attach(manager, router),
            None => self.new_link_pair(manager, router),
        };
        let far = match self.epoch_rewriter.get() {
            Some(epochs) => epochs.wrap_link(far, &self.tasks),
            None => far,
        };
        AttachAcceptor::accept(&LinkAcceptor(node.router), far, None);
        Ok(near)
    }

    /// Opens a forwarding link for a router that the test simulates.
    pub(super) fn open_forward_link(self: &Arc<Self>, from: &str, to: &str) -> Result<ForwardLink, LinkError> {
        let node = self.reachable_node(from, to)?;
        if self.refuses_forwarding.load(Ordering::Relaxed) {
            return Err(LinkError::Unreachable { address: to.to_owned(), reason: "refused".into() });
        }
        let (near, far) = match &self.metered {
            Some(transport) => transport.forward(from, to),
            None => self.new_link_pair(from, to),
        };
        ForwardAcceptor::accept(&LinkAcceptor(node.router), far, None);
        Ok(near)
    }
}

/// One router's dialer on the simulated network.
pub(super) struct RouterDialer {
    pub(super) from: String,
    pub(super) network: Arc<Network>,
    pub(super) kill_token: CancellationToken,
}

impl RouterDialer {
    fn reachable_node(&self, address: &str) -> Result<Node, LinkError> {
        if self.kill_token.is_cancelled() {
            return Err(LinkError::Unreachable { address: address.to_owned(), reason: "dead".into() });
        }
        self.network.reachable_node(&self.from, address)
    }

    fn raft_host(&self, to: &RouterInfo) -> Result<RaftHost, LinkError> {
        Ok(self.reachable_node(&to.address)?.raft)
    }

    /// Checks whether a response can get back. The request may have taken effect even if it cannot.
    fn check_reply_path(&self, from: &RouterInfo) -> Result<(), LinkError> {
        self.reachable_node(&from.address)?;
        if self.network.drops_outgoing(&from.address) {
            Err(LinkError::Unreachable { address: from.address.to_string(), reason: "mute".into() })
        } else {
            Ok(())
        }
    }

    fn acceptor(&self, address: &str) -> Result<LinkAcceptor, LinkError> {
        Ok(LinkAcceptor(self.reachable_node(address)?.router))
    }
}

#[async_trait]
impl RaftDialer for RouterDialer {
    async fn append(&self, to: &RouterInfo, request: AppendRequest) -> Result<AppendReply, RaftCallError> {
        if let Some(transport) = &self.network.metered {
            let host = Arc::new(self.raft_host(to)?);
            return transport.append(&self.from, &to.address, host, request).await;
        }
        let check_reply = self.network.acked_entries.observe_append(&request);
        let host = self.raft_host(to)?;
        let reply = host.append(request).await;
        // A router that notices its lost entries refuses the request instead of reporting the conflict.
        let conflict = futures_util::FutureExt::now_or_never(host.wait_for_rollback()).map(|()| &AppendReply::Conflict);
        if let Some(reply) = reply.as_ref().ok().or(conflict) {
            check_reply(reply);
        }
        let reply = reply?;
        self.check_reply_path(to)?;
        Ok(reply)
    }

    async fn heartbeat(&self, to: &RouterInfo, heartbeat: SharedHeartbeat) -> Result<HeartbeatReply, RaftCallError> {
        let host = self.raft_host(to)?;
        if let Some(transport) = &self.network.metered {
            return transport.heartbeat(&self.from, &to.address, Arc::new(host), heartbeat).await;
        }
        let reply = host.heartbeat(&heartbeat);
        self.check_reply_path(to)?;
        Ok(reply)
    }

    async fn vote(&self, to: &RouterInfo, request: VoteRequest) -> Result<VoteReply, RaftCallError> {
        let reply = self.raft_host(to)?.vote(request).await?;
        self.check_reply_path(to)?;
        Ok(reply)
    }

    async fn install_snapshot(&self, to: &RouterInfo, request: SnapshotRequest) -> Result<Vote, RaftCallError> {
        let reply = self.raft_host(to)?.install_snapshot(request).await?;
        self.check_reply_path(to)?;
        Ok(reply)
    }

    async fn transfer_leadership(
        &self,
        to: &RouterInfo,
        request: LeadershipTransferRequest,
    ) -> Result<(), RaftCallError> {
        Ok(self.raft_host(to)?.transfer_leadership(request).await?)
    }
}

#[async_trait]
impl ForwardDialer for RouterDialer {
    async fn forward(&self, router: &RouterInfo) -> Result<ForwardLink, LinkError> {
        self.reachable_node(&router.address)?;
        self.network.open_forward_link(&self.from, &router.address)
    }
}

type CommandReply = Result<Result<CommandOutcome, AdministrationError>, LinkError>;

#[async_trait]
impl ClusterDialer for RouterDialer {
    async fn identify(&self, address: &str) -> Result<RouterIdentity, LinkError> {
        Ok(self.acceptor(address)?.identify().await)
    }

    async fn admit(&self, address: &str, request: AdmitRequest) -> Result<Admission, LinkError> {
        Ok(self.acceptor(address)?.admit(request).await)
    }

    async fn resolve(&self, name: &str) -> Result<Vec<String>, LinkError> {
        Ok(vec![name.to_owned()])
    }

    async fn exchange_leaders(&self, address: &str, leaders: Vec<Leader>) -> Result<Vec<Leader>, LinkError> {
        Ok(self.acceptor(address)?.exchange_leaders(leaders).await)
    }

    async fn change_shard(&self, address: &str, change: ShardChange) -> CommandReply {
        Ok(self.acceptor(address)?.change_shard(change).await)
    }

    async fn hand_over_sessions(&self, address: &str, sessions: SessionHandOver) -> CommandReply {
        Ok(self.acceptor(address)?.hand_over_sessions(sessions).await)
    }

    async fn run_cluster_command(&self, address: &str, command: ClusterCommand) -> CommandReply {
        Ok(self.acceptor(address)?.run_cluster_command(command).await)
    }

    async fn run_account_command(&self, address: &str, command: AccountCommand) -> CommandReply {
        Ok(self.acceptor(address)?.run_account_command(command).await)
    }

    async fn sessions(&self, address: &str, host: Option<&str>, limit: u32) -> Result<Vec<SessionRecord>, LinkError> {
        Ok(self.acceptor(address)?.sessions(host, limit).await)
    }
}
