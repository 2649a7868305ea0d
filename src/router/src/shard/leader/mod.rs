//! The leader of one shard for one Raft term, from when this node has applied the term's first entry until another term
//! begins.
//!
//! While the leader has no quorum it is *suspended* and events wait. No other node can lead in this term, so the
//! leader's in-memory state is still valid if the quorum returns.
//!
//! | file | subject |
//! |---|---|
//! | `frames`, `arrivals` | turning client frames and routed stanzas into events |
//! | `work`, `queues`, `events` | an account's events, their queue, and the loop that runs them |
//! | `offline_cache` | the cached data of accounts without sessions |
//! | `process`, `ports` | event handlers, and the engine's view of the cluster |
//! | `session_changes`, `record_changes` | changes that take effect before their commit |
//! | `writes`, `offline` | completed database writes; flushes of offline messages |
//! | `fan_out`, `feed`, `departures` | broadcasts; messages to subscribers; ended sessions |
//! | `catch_up`, `outbox_limits` | sessions that are behind: their backlogs, and backpressure on their senders |
//! | `peer_calls` | stanzas from other servers and components |
//! | `submissions` | messages from administration commands |
//! | `withdrawn`, `erasure` | keeping deleted and erased stanzas from being sent |
//! | `inspections` | stanzas that wait for a plug-in |
//! | `forwarding` | forwarding events to the next leader |
//! | `drain` | ending all sessions for resharding |

mod arrivals;
mod catch_up;
mod departures;
mod drain;
mod erasure;
mod events;
mod fan_out;
mod feed;
mod forwarding;
mod frames;
mod inspections;
mod offline;
mod offline_cache;
mod outbox_limits;
mod peer_calls;
mod ports;
mod process;
mod queues;
mod record_changes;
mod session_changes;
mod submissions;
mod withdrawn;
mod work;
mod writes;

use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use futures_util::future::join;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use vesta_engine::dedup::DedupTable;
use vesta_engine::store::Fence;
use vesta_wire::ShardId;

use self::queues::{AccountQueues, LeadershipPhase};
use crate::clock;
use crate::federation::PeerQueues;
use crate::raft::Group;
use crate::routing::RouterCore;
use crate::routing::credits::Credits;
use crate::shard::delivery::{MailboxSnapshot, SendWindow, ShardDelivery};
use crate::shard::failover::Failover;
use crate::shard::state::{ReplicatedState, ShardMachine, session_number_offset};

pub use events::SubmitError;
pub use fan_out::NotLeading;
pub use ports::ShardPorts;
#[cfg(test)]
pub use queues::QUEUED_EVENTS_PER_SENDER_MAX;
pub use queues::{catch_panic, run_inline};
pub use work::AccountEvent;

/// How long a suspended leadership keeps stanzas that another router may be able to take.
const SUSPENSION_TIMEOUT: Duration = Duration::from_secs(2);
/// How long an ending leadership waits for its tasks.
const TASK_SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

/// One leadership of a shard. Each private field from `queues` on is the state of one submodule.
pub struct ShardLeader {
    pub router: Arc<RouterCore>,
    pub shard: ShardId,
    pub state: Arc<ReplicatedState>,
    pub delivery: Arc<ShardDelivery>,
    pub failover: Arc<Failover>,
    lifecycle: Lifecycle,
    queues: AccountQueues,
    credits: Credits,
    pipelines: record_changes::Pipelines,
    departures: departures::DepartedSessionTracker,
    drain: drain::Drain,
    inspections: inspections::PendingInspections,
    deferred_flushes: offline::DeferredFlushes,
    store_writes: writes::StoreWrites,
    watcher_permits: feed::WatcherPermits,
    final_marks: departures::FinalMarks,
    pub peers: PeerQueues,
}

/// Tracks a leadership's quorum, its tasks, and the steps of its end.
struct Lifecycle {
    /// The time since which a quorum has responded without interruption.
    has_quorum_since: Mutex<Instant>,
    /// Whether the leadership is suspended because it is being transferred.
    is_transferring: AtomicBool,
    /// Whether managers may still be retransmitting the frames that they had sent to the previous leader.
    is_new: AtomicBool,
    tasks: TaskTracker,
    /// Ends the tasks when the router stops.
    cancel: CancellationToken,
    /// Cancelled when the leadership has ended and the accounts' queued events have been forwarded to the next leader.
    events_forwarded: CancellationToken,
    /// Cancelled when the next leader has the sessions.
    sessions_handed_over: CancellationToken,
}

/// A new leadership's access to its shard's Raft group.
fn replicated_state(router: &RouterCore, fence: Fence, group: Group<ShardMachine>) -> ReplicatedState {
    let bootstrap_generation = match router.meta_group() {
        Some(meta) => meta.read(|machine| machine.0.bootstrap_generation()),
        None => fence.generation,
    };
    let session_number_offset = match router.cluster_and_node_id() {
        Some((cluster, _)) => session_number_offset(cluster, clock::now()),
        None => 0,
    };
    ReplicatedState {
        shard: ShardId(fence.shard),
        fence,
        bootstrap_generation,
        session_number_offset,
        group,
        leadership_ended: CancellationToken::new(),
    }
}

impl ShardLeader {
    /// Begins to lead. Redeliveries are queued first, so that no new stanza overtakes them (P3).
    pub fn begin_leadership(router: Arc<RouterCore>, fence: Fence, group: Group<ShardMachine>) -> Arc<Self> {
        let shard = ShardId(fence.shard);
        let dedup_table = Arc::<DedupTable>::default();
        let state = Arc::new(replicated_state(&router, fence, group));
        let window = SendWindow(router.config.queue_limits.send_window);
        let delivery = Arc::new(ShardDelivery::new(shard, state.term(), dedup_table.clone(), window, router.clone()));
        let has_quorum_since = Mutex::new(clock::monotonic_now());
        let cancel = router.cancel.child_token();
        let leader = Arc::new_cyclic(|leader: &std::sync::Weak<Self>| Self {
            peers: PeerQueues::new(router.clone(), fence, state.leadership_ended.clone(), dedup_table.clone()),
            failover: Arc::new(Failover::new(
                router.clone(),
                state.clone(),
                delivery.clone(),
                dedup_table,
                leader.clone(),
            )),
            lifecycle: Lifecycle {
                is_new: true.into(),
                has_quorum_since,
                is_transferring: Default::default(),
                tasks: Default::default(),
                cancel,
                events_forwarded: Default::default(),
                sessions_handed_over: Default::default(),
            },
            queues: AccountQueues::default(),
            credits: Credits::default(),
            pipelines: Default::default(),
            departures: Default::default(),
            drain: Default::default(),
            inspections: Default::default(),
            deferred_flushes: Default::default(),
            store_writes: Default::default(),
            watcher_permits: Default::default(),
            final_marks: Default::default(),
            router,
            shard,
            state,
            delivery,
        });
        let cache_share = leader.router.config.cache_bytes / leader.router.shard_count().max(1) as usize;
        leader.resize_cache(cache_share);
        leader.continue_inherited_work();
        leader
    }

    /// Continues the work that earlier leaders have left in the replicated state and in the store.
    fn continue_inherited_work(self: &Arc<Self>) {
        self.failover.inherit_hibernating_sessions();
        self.start_catching_up();
        self.failover.redeliver_all();
        if !self.is_draining() {
            self.flush_all_offline_messages();
        }
        self.as_federation_leadership().recover_stored_queues();
    }

    /// Spawns a task that is cancelled when the router stops.
    pub fn spawn(&self, future: impl Future<Output = ()> + Send + 'static) {
        let cancel = self.lifecycle.cancel.clone();
        self.lifecycle.tasks.spawn(async move {
            let _ = cancel.run_until_cancelled_owned(future).await;
        });
    }

    /// Suspends the accounts' event queues, because the quorum is lost. After `SUSPENSION_TIMEOUT`, inbound stanzas go
    /// back to the routers' forwarding queues.
    pub fn suspend(self: &Arc<Self>) {
        self.queues.set_phase(LeadershipPhase::Suspended);
        let leader = self.clone();
        self.spawn(async move {
            let timeout = tokio::time::sleep(SUSPENSION_TIMEOUT);
            let is_still_leading = leader.state.leadership_ended.run_until_cancelled(timeout).await.is_some();
            if is_still_leading {
                leader.set_phase(LeadershipPhase::SuspendedTooLong);
            }
        });
    }

    /// Notes that the leadership is being transferred.
    pub fn set_transferring(&self) {
        self.lifecycle.is_transferring.store(true, Ordering::Relaxed);
    }

    /// Whether another router may have taken over without this one knowing.
    pub fn may_be_deposed(&self) -> bool {
        self.queues.phase().is_suspended() && !self.lifecycle.is_transferring.load(Ordering::Relaxed)
    }

    /// Resumes event processing, because the quorum is back. Restarts the managers' grace period.
    pub fn resume(self: &Arc<Self>) {
        *self.lifecycle.has_quorum_since.lock() = clock::monotonic_now();
        self.set_phase(LeadershipPhase::Active);
    }

    /// Ends the leadership and forwards the queued events. Tasks that outlast the timeout are harmless: they cannot
    /// propose, and their writes are fenced.
    pub async fn end_leadership(self: &Arc<Self>) {
        // Read first, because the answer depends on the phase, which changes below.
        let may_be_deposed = self.may_be_deposed();
        let is_transfer = self.lifecycle.is_transferring.load(Ordering::Relaxed);
        if is_transfer {
            // Sessions that no manager has announced yet must be restored, so that the hand-over includes them.
            self.failover.restore_inherited_sessions();
        }
        self.leave_rooms_for_older_leader();
        self.state.leadership_ended.cancel();
        let is_resumable = |key| self.state.read(|state| state.record(key).is_some_and(|it| it.resumption.is_some()));
        let (all_orphaned, snapshots) = self.delivery.close(|key| is_transfer && is_resumable(key));
        self.spawn_hand_over(snapshots);
        for mut orphaned in all_orphaned {
            if may_be_deposed {
                // Another leader may have delivered newer messages already. The messages that exist only here would
                // arrive out of order, so they are bounced.
                self.failover.extract_reordered_messages(&mut orphaned);
            }
            self.forward_unsent(orphaned.key, orphaned.stanzas);
        }
        self.set_phase(LeadershipPhase::Ended);
        self.queues.clear_cache();
        if may_be_deposed {
            self.discard_stale_presence();
        }
        self.lifecycle.tasks.close();
        let _ = tokio::time::timeout(TASK_SHUTDOWN_TIMEOUT, self.lifecycle.tasks.wait()).await;
        self.lifecycle.events_forwarded.cancel();
    }

    /// Sends the sessions to the next leader in a separate router task, so that the router can meanwhile learn who
    /// leads next.
    fn spawn_hand_over(&self, snapshots: Vec<MailboxSnapshot>) {
        let failover = self.failover.clone();
        let handed_over = self.lifecycle.sessions_handed_over.clone();
        self.router.spawn(async move {
            failover.hand_over_sessions(snapshots).await;
            handed_over.cancel();
        });
    }

    /// Waits until the leadership has ended, and its queued work and sessions have been forwarded to the next leader.
    pub async fn wait_until_forwarded(&self) {
        let Lifecycle { events_forwarded, sessions_handed_over, .. } = &self.lifecycle;
        let _ = tokio::time::timeout(
            TASK_SHUTDOWN_TIMEOUT,
            join(events_forwarded.cancelled(), sessions_handed_over.cancelled()),
        )
        .await;
    }

    /// Sets the leadership's phase, and restarts the accounts whose queues can run in the new phase.
    fn set_phase(self: &Arc<Self>, phase: LeadershipPhase) {
        for caches in self.queues.set_phase(phase) {
            let first_step = None;
            self.start_account_task(caches, first_step);
        }
    }
}
