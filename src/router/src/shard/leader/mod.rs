//! One leadership of one shard: from the moment when this node has applied everything of its own term until another term begins.
//!
//! Between the two it may be *held*: no majority has answered for a while. Nobody else can have led in this term, so that all
//! that is in memory still holds when a majority answers again; until then events wait.

mod departures;
mod events;
mod fan_out;
mod forwarding;
mod offline;
mod ports;
mod process;
mod queues;
mod work;
mod writes;

use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use vesta_engine::recent::Recent;
use vesta_engine::store::Fence;
use vesta_wire::ShardId;

use self::queues::{Phase, Queues};
use crate::clock;
use crate::raft::Group;
use crate::router::Router;
use crate::shard::delivery::Delivery;
use crate::shard::failover::Failover;
use crate::shard::state::{Replicated, ShardMachine};

pub use events::Refused;
pub use fan_out::NotNow;
pub use ports::ShardPorts;
#[cfg(test)]
pub use queues::WAITING_MAX;
pub use queues::{contain, run_inline};
pub use work::{Work, overloaded};

/// How long a leadership that is in doubt keeps stanzas that another router may be able to take.
const STRANDED_AFTER: Duration = Duration::from_secs(2);
/// How long the end of a leadership waits for what is under way.
const END_TIMEOUT: Duration = Duration::from_secs(5);

/// One leadership of one shard.
pub struct ShardLeader {
    pub router: Arc<Router>,
    pub shard: ShardId,
    pub state: Arc<Replicated>,
    pub delivery: Arc<Delivery>,
    pub failover: Arc<Failover>,
    lifecycle: Lifecycle,
    queues: Queues,
    departures: departures::Departures,
    offline: offline::Deferred,
    writes: writes::Writes,
}

struct Lifecycle {
    /// Since when a quorum has responded without a break.
    since: Mutex<Instant>,
    /// Whether the leadership is suspended because it is being transferred.
    hands_over: AtomicBool,
    tasks: TaskTracker,
    /// Ends the tasks when the router stops.
    cancel: CancellationToken,
    /// Cancelled when the leadership has ended and its events have been forwarded.
    handed_on: CancellationToken,
}

impl ShardLeader {
    /// Begins to lead. Redeliveries are queued first, so that no new stanza overtakes them (P3).
    pub fn begin(router: Arc<Router>, fence: Fence, group: Group<ShardMachine>) -> Arc<Self> {
        let (shard, recent) = (ShardId(fence.shard), Arc::<Recent>::default());
        let life = router.meta().map_or(fence.generation, |meta| meta.read(|meta| meta.0.founded_in()));
        let state = Arc::new(Replicated { shard, fence, life, group, over: CancellationToken::new() });
        let delivery = Arc::new(Delivery::new(shard, state.term(), recent.clone()));
        let (hands_over, tasks, handed_on) = Default::default();
        let (since, cancel) = (Mutex::new(clock::instant()), router.cancel.child_token());
        let leader = Arc::new_cyclic(|leader: &std::sync::Weak<Self>| Self {
            failover: Arc::new(Failover::new(router.clone(), state.clone(), delivery.clone(), recent, leader.clone())),
            lifecycle: Lifecycle { since, hands_over, tasks, cancel, handed_on },
            queues: Queues::default(),
            departures: Default::default(),
            offline: Default::default(),
            writes: Default::default(),
            router,
            shard,
            state,
            delivery,
        });
        leader.failover.redeliver_all();
        leader.flush_all_offline();
        leader
    }

    /// Spawns a task that ends with the process at the latest.
    pub fn spawn(&self, future: impl Future<Output = ()> + Send + 'static) {
        let cancel = self.lifecycle.cancel.clone();
        self.lifecycle.tasks.spawn(async move {
            let _ = cancel.run_until_cancelled_owned(future).await;
        });
    }

    /// No majority answers: from now on events wait. If that lasts, stanzas to accounts wait elsewhere.
    pub fn suspend(self: &Arc<Self>) {
        self.queues.enter(Phase::Suspended);
        let leader = self.clone();
        self.spawn(async move {
            if leader.state.over.run_until_cancelled(tokio::time::sleep(STRANDED_AFTER)).await.is_some() {
                leader.enter(Phase::Stranded);
            }
        });
    }

    /// It is about to end of its own accord.
    pub fn set_hands_over(&self) {
        self.lifecycle.hands_over.store(true, Ordering::Relaxed);
    }

    /// Whether another router may have led for some time, unknown to this one.
    pub fn is_in_doubt(&self) -> bool {
        self.queues.phase().is_in_doubt() && !self.lifecycle.hands_over.load(Ordering::Relaxed)
    }

    /// A majority answers again: events are worked at, those that waited first. Managers that were away meanwhile get their time
    /// to come back.
    pub fn resume(self: &Arc<Self>) {
        *self.lifecycle.since.lock() = clock::instant();
        self.enter(Phase::Open);
    }

    /// Ends. What waits goes where it can go: stanzas for accounts to the next leader, clients' frames back to their managers. What
    /// is under way is waited for, but not for ever: it can do no harm, since it proposes nothing any more and its writes are
    /// fenced.
    pub async fn end(self: &Arc<Self>) {
        let was_in_doubt = self.is_in_doubt();
        self.state.over.cancel();
        for mut left in self.delivery.close() {
            if was_in_doubt {
                self.failover.set_aside_reordered(&mut left);
            }
            self.send_after(left.key, left.stanzas);
        }
        self.enter(Phase::Over);
        if was_in_doubt {
            self.take_back_presence();
        }
        self.lifecycle.tasks.close();
        let _ = tokio::time::timeout(END_TIMEOUT, self.lifecycle.tasks.wait()).await;
        self.lifecycle.handed_on.cancel();
    }

    /// Waits until the leadership has ended and what waited is handed on.
    pub async fn handed_on(&self) {
        let _ = tokio::time::timeout(END_TIMEOUT, self.lifecycle.handed_on.cancelled()).await;
    }

    fn enter(self: &Arc<Self>, phase: Phase) {
        for caches in self.queues.enter(phase) {
            self.start(caches, None);
        }
    }
}
