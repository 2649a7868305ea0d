//! The state that all parts of a router share.

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use arc_swap::{ArcSwap, Guard};
use bytes::Bytes;
use tokio::sync::{Semaphore, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use vesta_common::pool::{Budget, Pool};
use vesta_engine::archive_ids::ArchiveIds;
use vesta_engine::login::CredentialGeneration;
use vesta_engine::{Engine, Slot, Store};
use vesta_wire::attach::{RequestId, RouterInfo, ToManager};
use vesta_wire::cluster::{ClusterDialer, ClusterId};
use vesta_wire::link::ForwardDialer;
use vesta_wire::raft::RaftDialer;
use vesta_wire::{NodeId, levels};
use vesta_xmpp::sasl::SaslCondition;
use vesta_xmpp::sasl::login::Verdict;

use super::lanes::Lanes;
use super::leaders::LeaderTable;
use super::manager_registry::ManagerRegistry;
use super::managers::ManagerHandle;
use crate::clock;
use crate::config::RouterConfig;
use crate::inspection::Inspection;
use crate::meta::MetaMachine;
use crate::metrics::RouterMetrics;
use crate::raft::Group;

/// The limit on concurrent connection attempts to other servers. A connection manager sets up 512 connections at a
/// time, and attempts to reach a dead server are slow.
const DIAL_BUDGET: Budget = Budget { capacity: 512, per_party_max: 64 };
/// How many batches all draining shards store at a time. They must fit into the store's queue, which refuses further
/// writes.
const DRAIN_BATCHES_MAX: usize = 128;
pub(crate) const TEMPORARY_AUTH_FAILURE: Verdict = Verdict::Denied(SaslCondition::TemporaryAuthFailure);

/// The dialers with which a router connects to other routers.
#[derive(Clone)]
pub struct Dialers {
    /// Connects for Raft calls.
    pub raft: Arc<dyn RaftDialer>,
    /// Connects for forwarding stanzas.
    pub forward: Arc<dyn ForwardDialer>,
    /// Connects for cluster management requests.
    pub cluster: Arc<dyn ClusterDialer>,
}

/// The components from which a router is built.
pub struct RouterParts {
    /// The router's configuration.
    pub config: RouterConfig,
    /// The initial stanza-processing engine.
    pub engine: Arc<Engine>,
    /// The database.
    pub store: Arc<dyn Store>,
    /// The dialers for other routers.
    pub dialers: Dialers,
    /// The router's metrics.
    pub metrics: Arc<RouterMetrics>,
}

/// A node's cluster and its Raft id in that cluster. `None` while its disk is empty.
type Membership = Option<(ClusterId, NodeId)>;

/// The part of a [`Router`](crate::Router) that the shards use. It reaches the shard leaders only through the
/// `LocalLeader` trait.
pub struct RouterCore {
    /// The router's configuration.
    pub config: RouterConfig,
    /// The stanza-processing engine. It is replaced when hosts or settings change at run time.
    engine: ArcSwap<Engine>,
    /// Usage counts, traced stanzas, and the handler for administrative requests.
    pub inspection: Inspection,
    /// The database.
    pub store: Arc<dyn Store>,
    /// The deployment's archive id codec, once its key has been read from the store.
    pub archive_ids: OnceLock<ArchiveIds>,
    /// The connection managers.
    pub managers: ManagerRegistry,
    /// The router's metrics.
    pub metrics: Arc<RouterMetrics>,
    /// Dialers for other routers.
    pub dialers: Dialers,
    /// Cancelled to shut the router down.
    pub cancel: CancellationToken,
    /// Every task of this router that does not belong to a leadership.
    pub tasks: TaskTracker,
    /// This node's cluster membership as stored on disk. `None` until the disk has been read.
    membership: watch::Sender<Option<Membership>>,
    meta_group: OnceLock<Group<MetaMachine>>,
    /// The number of shards by which this router routes. After a resharding it follows `meta` once the old leaders have
    /// stopped.
    shard_count: AtomicU32,
    /// The [generation](crate::meta::layout::Layout::generation) that belongs to `shard_count`.
    layout_generation: watch::Sender<u64>,
    pub(super) leaders: LeaderTable,
    /// The forwarding queues to the leaders of all shards.
    pub lanes: Arc<Lanes>,
    /// Limits the concurrent attempts to connect to other servers, with a share for each sender.
    pub(crate) peer_dial_permits: Pool<String>,
    /// One permit per batch of unacked stanzas that a draining shard is storing.
    pub(crate) drain_permits: Semaphore,
    pub(crate) started_at: Instant,
}

impl RouterCore {
    pub(crate) fn new(parts: RouterParts) -> Arc<Self> {
        Arc::new(Self {
            lanes: Arc::new(Lanes::new(parts.config.queue_limits.pending_stanzas)),
            config: parts.config,
            engine: ArcSwap::new(parts.engine),
            inspection: Inspection::default(),
            store: parts.store,
            archive_ids: OnceLock::new(),
            managers: ManagerRegistry::default(),
            metrics: parts.metrics,
            dialers: parts.dialers,
            cancel: CancellationToken::new(),
            tasks: TaskTracker::new(),
            membership: watch::Sender::new(None),
            meta_group: OnceLock::new(),
            shard_count: AtomicU32::new(0),
            layout_generation: watch::Sender::new(0),
            leaders: LeaderTable::default(),
            peer_dial_permits: Pool::new(DIAL_BUDGET),
            drain_permits: Semaphore::new(DRAIN_BATCHES_MAX),
            started_at: clock::monotonic_now(),
        })
    }

    /// Waits until the stored cluster membership has been read from disk, then returns
    /// [`RouterCore::cluster_and_node_id`].
    pub(crate) async fn wait_for_stored_membership(&self) -> Option<(ClusterId, NodeId)> {
        let mut receiver = self.membership.subscribe();
        let once_read = receiver.wait_for(Option::is_some).await.ok()?;
        once_read.flatten()
    }

    /// The current engine.
    pub fn engine(&self) -> Guard<Arc<Engine>> {
        self.engine.load()
    }

    /// Installs another stanza-processing engine, and returns the former one. Work that has already begun keeps that.
    pub(crate) fn swap_engine(&self, engine: Arc<Engine>) -> Arc<Engine> {
        self.engine.swap(engine)
    }

    /// Spawns a task that ends with the router.
    pub fn spawn(&self, future: impl Future<Output = ()> + Send + 'static) {
        self.spawn_boxed(Box::pin(future));
    }

    /// Not generic, because Tokio's task code would be compiled again for each caller.
    fn spawn_boxed(&self, future: futures_util::future::BoxFuture<'static, ()>) {
        let cancel = self.cancel.clone();
        self.tasks.spawn(async move {
            let _ = cancel.run_until_cancelled_owned(future).await;
        });
    }

    /// Sets this node's cluster membership as stored on disk.
    pub fn set_membership(&self, membership: Option<(ClusterId, NodeId)>) {
        self.membership.send_replace(Some(membership));
    }

    /// Installs the `meta` group once the router has joined the cluster. Called once.
    pub fn set_meta_group(&self, meta: Group<MetaMachine>) {
        let is_first = self.meta_group.set(meta).is_ok();
        debug_assert!(is_first, "a router joins only one cluster, once");
    }

    /// The cluster's id and this node's Raft id, once the node has joined a cluster.
    pub fn cluster_and_node_id(&self) -> Option<(ClusterId, NodeId)> {
        self.membership.borrow().flatten()
    }

    /// This node's Raft id; 0 before it is in a cluster.
    pub fn node_id(&self) -> NodeId {
        self.cluster_and_node_id().map_or(NodeId(0), |(_, node)| node)
    }

    /// The group `meta`, once this node is in a cluster.
    pub fn meta_group(&self) -> Option<&Group<MetaMachine>> {
        self.meta_group.get()
    }

    /// The number of shards, or 0 before the cluster is bootstrapped.
    pub fn shard_count(&self) -> u32 {
        self.shard_count.load(Ordering::Acquire)
    }

    /// The generation of the last resharding that this router has applied, or 0.
    pub(crate) fn layout_generation(&self) -> u64 {
        *self.layout_generation.borrow()
    }

    /// Routes by this number of shards from now on.
    pub(crate) fn set_layout(&self, generation: u64, shard_count: u32) {
        self.shard_count.store(shard_count, Ordering::Release);
        self.layout_generation.send_replace(generation);
    }

    /// Waits until [`RouterCore::layout_generation`] differs from `generation`.
    pub(crate) async fn wait_for_other_layout(&self, generation: u64) {
        // The sender lives as long as the router.
        let _ = self.layout_generation.subscribe().wait_for(|current| *current != generation).await;
    }

    /// All routers of the cluster.
    pub fn routers(&self) -> Vec<RouterInfo> {
        self.meta_group.get().map_or_else(Vec::new, |meta| meta.read(|machine| machine.0.routers().cloned().collect()))
    }

    /// The other routers of the cluster.
    pub fn other_routers(&self) -> Vec<RouterInfo> {
        let own = self.node_id();
        self.routers().into_iter().filter(|router| router.node != own).collect()
    }

    /// Looks up a router of the cluster by id.
    pub fn router_info(&self, node: NodeId) -> Option<RouterInfo> {
        self.meta_group.get()?.read(|machine| machine.0.router(node).cloned())
    }

    /// The oldest version of the inter-node protocol among the routers. Nothing newer may be written to a Raft log.
    pub fn feature_level(&self) -> u32 {
        self.meta_group().map_or(0, |meta| meta.read(|machine| machine.0.feature_level()))
    }

    /// Sends the verdict on a login attempt to the manager that has asked, and counts it.
    pub(crate) fn send_login_verdict(
        &self,
        manager: &ManagerHandle,
        request: RequestId,
        verdict: Verdict,
        generation: Option<CredentialGeneration>,
    ) {
        self.metrics.count_authentication(match &verdict {
            Verdict::Salt { .. } => "salt",
            Verdict::Granted(_) => "accepted",
            Verdict::Denied(condition) => condition.name(),
            Verdict::Redirect(_) => "redirected",
        });
        manager.send(ToManager::Verdict {
            request,
            verdict: Box::new(verdict),
            credential_generation: generation.map(|it| it.0),
        });
    }

    /// Returns a session's login data if it can be replicated. Returns empty bytes if some router is too old to read
    /// the data, or if the data is too large.
    pub(crate) fn replicable_login(&self, login: Bytes) -> Bytes {
        if self.feature_level() >= levels::LOGIN && login.len() <= Slot::BYTES_MAX { login } else { Bytes::new() }
    }
}
