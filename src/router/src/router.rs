//! A router: its [core](RouterCore), its place in the cluster, and the shards that it holds.

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, RwLock};
use tokio::sync::{Semaphore, watch};
use vesta_wire::cluster::Identity;
use vesta_wire::{NodeId, ShardId};

use crate::clock;
use crate::meta::addresses::Announcements;
use crate::raft::Group;
pub use crate::routing::SHARDS_MAX;
use crate::routing::{LocalLeader, Parts, RouterCore};
use crate::shard::leader::ShardLeader;
use crate::shard::state::ShardMachine;

/// How many SASL questions are worked at. More wait; [`ASKED_MAX`] bounds them.
const ASKED_AT_ONCE: usize = 256;
/// How many SASL questions may wait. More are answered `temporary-auth-failure`.
pub(crate) const ASKED_MAX: usize = 8_192;
/// A router that no peer has called for this long counts as unreachable.
pub(crate) const UNREACHABLE_AFTER: Duration = Duration::from_secs(10);
/// How long a router that stops waits for the others to take what is on its way to them.
const STOP_PATIENCE: Duration = Duration::from_secs(2);

/// See the module's documentation.
pub struct Router {
    pub(crate) core: Arc<RouterCore>,
    /// The shards of which this node has a replica.
    replicas: RwLock<BTreeMap<u32, Group<ShardMachine>>>,
    standing: Standing,
    /// New addresses of other routers that `meta` has not committed yet.
    pub announcements: Announcements,
    /// The state behind [`Router::problem`].
    pub readiness: Readiness,
    pub(crate) asked: Arc<Semaphore>,
    pub(crate) asking: Semaphore,
}

/// The router's standing in the cluster.
#[derive(Default)]
struct Standing {
    /// Whether the cluster is founded, as far as this node knows.
    founded: watch::Sender<bool>,
    /// Routers that don't answer the leader of `meta`, where this node is it.
    lost: RwLock<BTreeSet<NodeId>>,
    /// Whether this node is about to stop: it should not be given anything to lead.
    stops: AtomicBool,
    /// Whether the cluster has removed this node.
    left: AtomicBool,
}

/// The state behind [`Router::problem`].
#[derive(Default)]
pub struct Readiness {
    last_probe: Mutex<Option<Instant>>,
    /// Stays set: a replica that the router is given later does not vote until it has caught up.
    pub(crate) has_caught_up: AtomicBool,
}

impl Readiness {
    /// Records that another router has called this one.
    pub fn record_probe(&self) {
        *self.last_probe.lock() = Some(clock::instant());
    }

    pub(crate) fn was_probed_recently(&self) -> bool {
        self.last_probe.lock().is_some_and(|last| clock::instant() < last + UNREACHABLE_AFTER)
    }
}

impl std::ops::Deref for Router {
    type Target = Arc<RouterCore>;

    fn deref(&self) -> &Arc<RouterCore> {
        &self.core
    }
}

/// [`Router::lead`] is the only source of local leaders.
fn shard_leader(leader: Arc<dyn LocalLeader>) -> Option<Arc<ShardLeader>> {
    (leader as Arc<dyn Any + Send + Sync>).downcast().ok()
}

impl Router {
    pub(crate) fn without_tasks(parts: Parts) -> Self {
        let (replicas, standing, announcements, readiness) = Default::default();
        let (asked, asking) = (Arc::new(Semaphore::new(ASKED_MAX)), Semaphore::new(ASKED_AT_ONCE));
        Self { core: RouterCore::new(parts), replicas, standing, announcements, readiness, asked, asking }
    }

    /// This node holds a replica of the shard.
    pub fn hold(&self, shard: ShardId, group: Group<ShardMachine>) {
        self.replicas.write().insert(shard.0, group);
    }

    /// This node has no replica of the shard any more. Whoever leads it tells.
    pub fn release(&self, shard: ShardId) {
        self.replicas.write().remove(&shard.0);
    }

    /// The replica of a shard, if this node has one.
    pub fn group(&self, shard: ShardId) -> Option<Group<ShardMachine>> {
        self.replicas.read().get(&shard.0).cloned()
    }

    /// Begins to lead a shard (`leading` acts at once), or has ended to.
    pub fn lead(&self, shard: ShardId, leading: Option<Arc<ShardLeader>>) {
        self.set_local_leader(shard, leading.map(|it| it as _));
    }

    /// The leadership of a shard, if this node leads it.
    pub fn leading(&self, shard: ShardId) -> Option<Arc<ShardLeader>> {
        shard_leader(self.local_leader(shard, true)?)
    }

    /// The leadership of a shard, also while it is in doubt or coming to its end.
    pub fn holding(&self, shard: ShardId) -> Option<Arc<ShardLeader>> {
        shard_leader(self.local_leader(shard, false)?)
    }

    /// Every shard that this node leads.
    pub fn led_shards(&self) -> Vec<Arc<ShardLeader>> {
        self.local_leaders(true).into_iter().filter_map(shard_leader).collect()
    }

    /// Every leadership of this node, also those in doubt.
    pub fn held_shards(&self) -> Vec<Arc<ShardLeader>> {
        self.local_leaders(false).into_iter().filter_map(shard_leader).collect()
    }

    /// A router can't be reached: where no replica here tells who leads, somebody else is to be asked.
    pub fn forget_leader(&self, node: NodeId) {
        let held = BTreeSet::from_iter(self.replicas.read().keys().copied());
        self.forget_leader_of(node, |shard| !held.contains(&shard.0));
    }

    /// Who this is. Waits until the disk has been read: a router that is only starting must not be taken for a new one, or a
    /// founder that has lost its own disk would found a second cluster.
    pub async fn identity(&self) -> Identity {
        let member = self.stored_member().await;
        Identity {
            name: self.config.name.clone(),
            member,
            stops: self.standing.stops.load(Ordering::Relaxed),
            problem: self.problem(),
        }
    }

    /// This node is about to stop.
    pub fn set_stops(&self) {
        self.standing.stops.store(true, Ordering::Relaxed);
    }

    /// The cluster has let this node go: it ends.
    pub fn leave(&self) {
        self.standing.left.store(true, Ordering::Relaxed);
        self.cancel.cancel();
    }

    /// Whether the cluster has let this node go.
    pub fn has_left(&self) -> bool {
        self.standing.left.load(Ordering::Relaxed)
    }

    /// Takes note of the routers that don't answer the leader of `meta`, this node.
    pub fn set_lost(&self, lost: BTreeSet<NodeId>) {
        *self.standing.lost.write() = lost;
    }

    /// Whether a router has not answered the leader of `meta`, this node, for long.
    pub fn is_lost(&self, node: NodeId) -> bool {
        self.standing.lost.read().contains(&node)
    }

    /// Whether this router is being decommissioned and still belongs to the cluster.
    pub fn is_leaving(&self) -> bool {
        let own = self.node();
        self.meta().is_some_and(|meta| meta.read(|machine| machine.0.router(own).is_some() && !machine.0.stays(own)))
    }

    /// The cluster is founded: its number of shards is known.
    pub fn set_founded(&self) {
        self.standing.founded.send_replace(true);
    }

    /// Waits until the cluster is founded.
    pub async fn founded(&self) {
        // The sender lives as long as the router.
        let _ = self.standing.founded.subscribe().wait_for(|founded| *founded).await;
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
