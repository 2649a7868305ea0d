//! A router: its place in the cluster, the shards that it holds, and whom it takes for the leaders of the others.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use arc_swap::{ArcSwap, Guard};
use parking_lot::RwLock;
use tokio::sync::{Semaphore, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use vesta_common::pool::{Budget, Pool};
use vesta_engine::archive_ids::ArchiveIds;
use vesta_engine::{Engine, Store};
use vesta_telemetry::{Level, Span, Trace, Value};
use vesta_wire::attach::{Leader, RequestId, RouterInfo, ToManager};
use vesta_wire::cluster::{ClusterDialer, ClusterId, Identity};
use vesta_wire::link::{AttachAcceptor, ForwardAcceptor, ForwardDialer, OwnerLink, RouterLink};
use vesta_wire::raft::RaftDialer;
use vesta_wire::{NodeId, ShardId, Term};
use vesta_xmpp::sasl::{Answer, Question, SaslCondition};

use crate::config::RouterConfig;
use crate::inspection::Inspection;
use crate::links::forward::Lanes;
use crate::links::managers::{ManagerHandle, Managers};
use crate::links::{attach, forward, owner};
use crate::meta::MetaMachine;
use crate::meta::addresses::Announcements;
use crate::meta::readiness::Readiness;
use crate::metrics::{RouterMetrics, queues};
use crate::raft::Group;
use crate::shard::leader::{ShardLeader, ShardPorts, contain, run_inline};
use crate::shard::state::ShardMachine;

/// How many shards a cluster may have.
pub const SHARDS_MAX: u32 = 4096;
/// How many SASL questions are worked at. More wait; [`ASKED_MAX`] bounds them.
const ASKED_AT_ONCE: usize = 256;
/// How many SASL questions may wait. More are answered `temporary-auth-failure`.
const ASKED_MAX: usize = 8_192;
/// A connection manager sets up 512 connections at a time, and unreachable servers take long.
const DIALS: Budget = Budget { capacity: 512, share: 64 };
/// How long a router that stops waits for the others to take what is on its way to them.
const STOP_PATIENCE: Duration = Duration::from_secs(2);

/// How a router reaches others.
#[derive(Clone)]
pub struct Dialers {
    /// For Raft.
    pub raft: Arc<dyn RaftDialer>,
    /// For stanzas.
    pub forward: Arc<dyn ForwardDialer>,
    /// For the cluster's own business.
    pub cluster: Arc<dyn ClusterDialer>,
}

/// See the module's documentation.
pub struct Router {
    /// What it was told.
    pub config: RouterConfig,
    /// Replaced when hosts or settings change at run time.
    engine: ArcSwap<Engine>,
    /// What administration observes of the traffic, and how it is reached.
    pub inspection: Inspection,
    /// Durable data.
    pub store: Arc<dyn Store>,
    /// The deployment's archive id codec, once its key has been read from the store.
    pub archive_ids: OnceLock<ArchiveIds>,
    /// The connection managers.
    pub managers: Managers,
    /// What is counted.
    pub metrics: Arc<RouterMetrics>,
    /// How others are reached.
    pub dialers: Dialers,
    /// Ends everything.
    pub cancel: CancellationToken,
    /// Every task of this router that is not a leadership's.
    pub tasks: TaskTracker,
    /// What the disk says of this node's place in a cluster; `None` until it has been read.
    membership: watch::Sender<Option<Membership>>,
    meta: OnceLock<Group<MetaMachine>>,
    shards: RwLock<Vec<Slot>>,
    /// Whether the cluster is founded, as far as this node knows.
    founded: watch::Sender<bool>,
    /// Counts changes of what is known of leaders.
    leaders_changed: watch::Sender<u64>,
    /// Routers that don't answer the leader of `meta`, where this node is it.
    lost: RwLock<BTreeSet<NodeId>>,
    /// Whether this node is about to stop: it should not be given anything to lead.
    stops: AtomicBool,
    /// Whether the cluster has let this node go.
    left: AtomicBool,
    /// New addresses of other routers that `meta` has not committed yet.
    pub announcements: Announcements,
    /// The state behind [`Router::problem`].
    pub readiness: Readiness,
    /// The ways to the leaders of all shards.
    pub lanes: Arc<Lanes>,
    pub(crate) asked: Arc<Semaphore>,
    asking: Arc<Semaphore>,
    /// Attempts to connect to other servers, by sender.
    pub(crate) dials: Pool<String>,
}

/// Where a node belongs: the cluster and its Raft id there; `None` while its disk is empty.
type Membership = Option<(ClusterId, NodeId)>;

/// What this node knows of and has of one shard.
#[derive(Default)]
struct Slot {
    group: Option<Group<ShardMachine>>,
    leading: Option<Arc<ShardLeader>>,
    /// Whether `leading` may act just now.
    acts: bool,
    leader: Option<NodeId>,
    term: Term,
}

/// What a router is made of.
pub struct Parts {
    /// See [`Router::config`].
    pub config: RouterConfig,
    /// See [`Router::engine`].
    pub engine: Arc<Engine>,
    /// See [`Router::store`].
    pub store: Arc<dyn Store>,
    /// See [`Router::dialers`].
    pub dialers: Dialers,
    /// See [`Router::metrics`].
    pub metrics: Arc<RouterMetrics>,
}

impl Router {
    /// A router that is in no cluster yet. [`crate::meta::join`] brings it into one.
    pub fn new(parts: Parts) -> Arc<Self> {
        let router = Arc::new(Self {
            config: parts.config,
            engine: ArcSwap::new(parts.engine),
            inspection: Inspection::default(),
            store: parts.store,
            archive_ids: OnceLock::new(),
            managers: Managers::default(),
            metrics: parts.metrics,
            dialers: parts.dialers,
            cancel: CancellationToken::new(),
            tasks: TaskTracker::new(),
            membership: watch::Sender::new(None),
            meta: OnceLock::new(),
            shards: RwLock::default(),
            founded: watch::Sender::new(false),
            leaders_changed: watch::Sender::new(0),
            lost: RwLock::default(),
            stops: AtomicBool::new(false),
            left: AtomicBool::new(false),
            announcements: Announcements::default(),
            readiness: Readiness::default(),
            lanes: Arc::default(),
            asked: Arc::new(Semaphore::new(ASKED_MAX)),
            asking: Arc::new(Semaphore::new(ASKED_AT_ONCE)),
            dials: Pool::new(DIALS),
        });
        router.spawn(forward::run(router.clone(), router.lanes.clone()));
        router.spawn(crate::sweep::run(router.clone()));
        router.spawn(crate::retention::run(router.clone()));
        router.spawn(crate::leftovers::run(router.clone()));
        router.spawn(crate::removals::run(router.clone()));
        router
    }

    /// The current engine.
    pub fn engine(&self) -> Guard<Arc<Engine>> {
        self.engine.load()
    }

    /// Uses another engine for all events that begin from now on.
    pub fn replace_engine(&self, engine: Arc<Engine>) {
        self.engine.store(engine);
    }

    /// Spawns a task that ends with the router.
    pub fn spawn(&self, future: impl Future<Output = ()> + Send + 'static) {
        let cancel = self.cancel.clone();
        self.tasks.spawn(async move {
            let _ = cancel.run_until_cancelled_owned(future).await;
        });
    }

    /// What the disk says of this node's place in a cluster.
    pub fn set_membership(&self, membership: Option<(ClusterId, NodeId)>) {
        self.membership.send_replace(Some(membership));
    }

    /// Takes the router's place in the cluster. Called once.
    pub fn enter(&self, meta: Group<MetaMachine>) {
        let first = self.meta.set(meta).is_ok();
        debug_assert!(first, "a router enters one cluster, once");
    }

    /// The cluster and this node's Raft id there, once it is in one.
    pub fn member(&self) -> Option<(ClusterId, NodeId)> {
        self.membership.borrow().flatten()
    }

    /// Who this is. Waits until the disk has been read: a router that is only starting must not be taken for a new one, or a
    /// founder that has lost its own disk would found a second cluster.
    pub async fn identity(&self) -> Identity {
        let known = self.membership.subscribe().wait_for(Option::is_some).await.map(|known| known.flatten());
        Identity {
            name: self.config.name.clone(),
            member: known.ok().flatten(),
            stops: self.stops.load(Ordering::Relaxed),
            problem: self.problem(),
        }
    }

    /// This node is about to stop.
    pub fn set_stops(&self) {
        self.stops.store(true, Ordering::Relaxed);
    }

    /// The cluster has let this node go: it ends.
    pub fn leave(&self) {
        self.left.store(true, Ordering::Relaxed);
        self.cancel.cancel();
    }

    /// Whether the cluster has let this node go.
    pub fn has_left(&self) -> bool {
        self.left.load(Ordering::Relaxed)
    }

    /// Takes note of the routers that don't answer the leader of `meta`, this node.
    pub fn set_lost(&self, lost: BTreeSet<NodeId>) {
        *self.lost.write() = lost;
    }

    /// Whether a router has not answered the leader of `meta`, this node, for long.
    pub fn is_lost(&self, node: NodeId) -> bool {
        self.lost.read().contains(&node)
    }

    /// Whether this router is being decommissioned and still belongs to the cluster.
    pub fn is_leaving(&self) -> bool {
        let own = self.node();
        self.meta().is_some_and(|meta| meta.read(|machine| machine.0.router(own).is_some() && !machine.0.stays(own)))
    }

    /// This node's Raft id; 0 before it is in a cluster.
    pub fn node(&self) -> NodeId {
        self.member().map_or(NodeId(0), |(_, node)| node)
    }

    /// The group `meta`, once this node is in a cluster.
    pub fn meta(&self) -> Option<&Group<MetaMachine>> {
        self.meta.get()
    }

    /// The number of shards; 0 before the cluster is founded.
    pub fn shards(&self) -> u32 {
        self.meta.get().map_or(0, |meta| meta.read(|machine| machine.0.shards()))
    }

    /// The cluster is founded: its number of shards is known.
    pub fn set_founded(&self) {
        self.founded.send_replace(true);
    }

    /// Waits until the cluster is founded.
    pub async fn founded(&self) {
        // The sender lives as long as the router.
        let _ = self.founded.subscribe().wait_for(|founded| *founded).await;
    }

    /// All routers of the cluster.
    pub fn routers(&self) -> Vec<RouterInfo> {
        self.meta.get().map_or_else(Vec::new, |meta| meta.read(|machine| machine.0.routers().cloned().collect()))
    }

    /// The other routers of the cluster.
    pub fn others(&self) -> Vec<RouterInfo> {
        let own = self.node();
        self.routers().into_iter().filter(|router| router.node != own).collect()
    }

    /// One router of the cluster.
    pub fn router(&self, node: NodeId) -> Option<RouterInfo> {
        self.meta.get()?.read(|machine| machine.0.router(node).cloned())
    }

    /// This node holds a replica of the shard.
    pub fn hold(&self, shard: ShardId, group: Group<ShardMachine>) {
        self.with_slot(shard, |slot| slot.group = Some(group));
    }

    /// This node has no replica of the shard any more. Whoever leads it tells.
    pub fn release(&self, shard: ShardId) {
        self.with_slot(shard, |slot| slot.group = None);
    }

    /// The replica of a shard, if this node has one.
    pub fn group(&self, shard: ShardId) -> Option<Group<ShardMachine>> {
        self.shards.read().get(shard.0 as usize)?.group.clone()
    }

    /// Begins to lead a shard (`leading` acts at once), or has ended to.
    pub fn lead(&self, shard: ShardId, leading: Option<Arc<ShardLeader>>) {
        self.with_slot(shard, |slot| {
            slot.acts = leading.is_some();
            slot.leading = leading;
        });
        self.metrics.led_shards.set(self.led_shards().len() as i64);
        self.lanes.stir(shard);
    }

    /// Whether the leadership of a shard may act, as far as Raft knows. Returns whether it is a change.
    pub fn set_acts(&self, shard: ShardId, acts: bool) -> bool {
        let is_change = self.with_slot(shard, |slot| std::mem::replace(&mut slot.acts, acts) != acts);
        self.metrics.led_shards.set(self.led_shards().len() as i64);
        if acts && is_change {
            self.lanes.stir(shard);
        }
        is_change
    }

    /// The leadership of a shard, if this node leads it.
    pub fn leading(&self, shard: ShardId) -> Option<Arc<ShardLeader>> {
        let slots = self.shards.read();
        let slot = slots.get(shard.0 as usize).filter(|slot| slot.acts)?;
        slot.leading.clone()
    }

    /// The leadership of a shard, also while it is in doubt or coming to its end.
    pub fn holding(&self, shard: ShardId) -> Option<Arc<ShardLeader>> {
        self.shards.read().get(shard.0 as usize)?.leading.clone()
    }

    /// Every shard that this node leads.
    pub fn led_shards(&self) -> Vec<Arc<ShardLeader>> {
        self.shards.read().iter().filter(|slot| slot.acts).filter_map(|slot| slot.leading.clone()).collect()
    }

    /// Every leadership of this node, also those in doubt.
    pub fn held_shards(&self) -> Vec<Arc<ShardLeader>> {
        self.shards.read().iter().filter_map(|slot| slot.leading.clone()).collect()
    }

    /// What this node's own replica knows of a shard's leader.
    pub fn set_leader(&self, leader: Leader) {
        self.update_leader(leader, |slot| leader.term > slot.term || leader.node != slot.leader);
    }

    /// What another router says of a shard's leader. That it knows none in a term whose leader is known is no news: a leader
    /// that has yet to apply what came before it, or that nobody answers for a while, says so too.
    pub fn learn_leader(&self, leader: Leader) {
        self.update_leader(leader, |slot| leader.term > slot.term || (slot.leader.is_none() && leader.node.is_some()));
    }

    /// A router can't be reached: where no replica here tells who leads, somebody else is to be asked.
    pub fn forget_leader(&self, node: NodeId) {
        let mut is_news = false;
        for slot in self.shards.write().iter_mut().filter(|slot| slot.group.is_none() && slot.leader == Some(node)) {
            slot.leader = None;
            is_news = true;
        }
        // Not under the lock: whoever listens takes that.
        if is_news {
            self.leaders_changed.send_modify(|count| *count += 1);
        }
    }

    fn update_leader(&self, leader: Leader, is_news: impl FnOnce(&Slot) -> bool) {
        // No cluster has more, whoever says so.
        if leader.shard.0 >= SHARDS_MAX {
            return;
        }
        let changed = self.with_slot(leader.shard, |slot| {
            let is_news = leader.term >= slot.term && is_news(slot);
            if is_news {
                slot.term = leader.term;
                slot.leader = leader.node;
            }
            is_news
        });
        if changed {
            attach::tell_leader(self, leader.shard);
            self.lanes.stir(leader.shard);
            self.leaders_changed.send_modify(|count| *count += 1);
        }
    }

    /// Told whenever something changes in what is known of leaders.
    pub fn leaders_changed(&self) -> watch::Receiver<u64> {
        self.leaders_changed.subscribe()
    }

    /// Whom this node takes for a shard's leader.
    pub fn leader(&self, shard: ShardId) -> Leader {
        let slots = self.shards.read();
        let (node, term) = slots.get(shard.0 as usize).map_or((None, Term(0)), |slot| (slot.leader, slot.term));
        Leader { shard, term, node }
    }

    /// Tells a manager to repeat its request at the shard's leader, which may be this router again.
    pub fn redirect(&self, shard: ShardId, manager: &ManagerHandle, request: RequestId) {
        manager.send(ToManager::NotLeader { request, leader: self.leader(shard) });
    }

    /// The oldest protocol version among the routers. Nothing newer may be written to a Raft log.
    pub fn feature_level(&self) -> u32 {
        self.meta().map_or(0, |meta| meta.read(|machine| machine.0.level()))
    }

    /// Whom this node takes for the leaders of all shards.
    pub fn leaders(&self) -> Vec<Leader> {
        (0..self.shards()).map(|shard| self.leader(ShardId(shard))).collect()
    }

    fn with_slot<R>(&self, shard: ShardId, act: impl FnOnce(&mut Slot) -> R) -> R {
        let mut slots = self.shards.write();
        let at = shard.0 as usize;
        if slots.len() <= at {
            slots.resize_with(at + 1, Slot::default);
        }
        act(&mut slots[at])
    }

    /// Answers a step of SASL. Runs beside the account's other events: deriving keys takes milliseconds.
    pub fn authenticate(
        self: &Arc<Self>,
        leading: Arc<ShardLeader>,
        manager: Arc<ManagerHandle>,
        request: RequestId,
        question: Question,
        trace: Trace,
    ) {
        let Ok(asked) = self.asked.clone().try_acquire_owned() else {
            self.metrics.authentication("overloaded");
            queues::AUTHENTICATION.overflowed();
            let answer = Answer::Denied(SaslCondition::TemporaryAuthFailure);
            return manager.send(ToManager::Answered { request, answer, generation: None });
        };
        let (router, span, step) = (self.clone(), Span::child_of(trace), question.name());
        let work = Box::pin(async move {
            // The semaphore is never closed.
            let _turn = router.asking.acquire().await;
            let ports = ShardPorts::new(&leading);
            let answer = contain("a step of SASL", router.engine().authenticate_stream(question, &ports)).await;
            let (answer, generation) = answer.unwrap_or((Answer::Denied(SaslCondition::TemporaryAuthFailure), None));
            router.metrics.authentication(match &answer {
                Answer::Salt { .. } => "salt",
                Answer::Accepted { .. } => "accepted",
                Answer::Denied(condition) => condition.name(),
            });
            let error = if let Answer::Denied(condition) = &answer { Some(condition.name()) } else { None };
            span.end("authenticate", error, &[("xmpp.sasl.step", Value::Text(step))]);
            manager.send(ToManager::Answered { request, answer, generation: generation.map(|it| it.0) });
            drop(asked);
        });
        if let Some(rest) = run_inline(work) {
            self.spawn(rest);
        }
    }

    /// The SASL steps that wait or are in progress.
    pub fn authentication_level(&self) -> Level {
        Level::of(ASKED_MAX - self.asked.available_permits(), ASKED_MAX)
    }

    /// Stores the messages that wait for detached sessions as offline messages, if those sessions end with this process.
    pub async fn store_queued_messages(&self) {
        const TIMEOUT: Duration = Duration::from_secs(10);
        let shards = if self.config.is_alone() { self.led_shards() } else { Vec::new() };
        let ended = futures_util::future::join_all(shards.iter().map(ShardLeader::end_detached_sessions));
        if tokio::time::timeout(TIMEOUT, ended).await.is_err() {
            tracing::warn!(
                "stopping before all messages for detached sessions were stored as offline messages; check the database"
            );
        }
    }

    /// Stops: what is on its way to other routers goes there, leaderships end, links close, tasks are waited for.
    pub async fn stop(&self) {
        // What is left then is a client's, whose manager sends it again, or it is presence.
        let _ = tokio::time::timeout(STOP_PATIENCE, self.lanes.drained()).await;
        self.cancel.cancel();
        for leading in self.held_shards() {
            leading.end().await;
            self.lead(leading.shard, None);
        }
        self.tasks.close();
        self.tasks.wait().await;
    }
}

/// What takes the links that others make to a router.
pub struct Acceptor(pub Arc<Router>);

impl AttachAcceptor for Acceptor {
    fn accept(&self, link: RouterLink, peer: Option<String>) {
        self.0.spawn(attach::serve(self.0.clone(), link, peer));
    }
}

impl ForwardAcceptor for Acceptor {
    fn accept(&self, link: OwnerLink, peer: Option<String>) {
        self.0.spawn(owner::serve(self.0.clone(), link, peer));
    }
}
