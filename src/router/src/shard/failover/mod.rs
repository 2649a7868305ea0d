//! Keeps sessions and their stanzas intact when a connection, a connection manager or the shard's leader is lost.
//!
//! - `detached`: sessions that have lost their connection or their manager, and their expiry
//! - `resumption`: XEP-0198 resumption, also after a leader change
//! - `checkpoint`: stream management counts, replicated while no manager knows them
//! - `hand_over`: the session state sent to the next leader in a transfer
//! - `hibernation`: sessions that stay resumable for days
//! - `archived`, `unarchived`: messages that only the leader holds (P1): it replicates their ids, or else the stanzas
//! - `reordered`: messages left on a leader that was cut off, whose senders get an error
//! - `deduplication`: how far back a new leader recognises retransmitted stanzas
//! - [`quorum_recovery`]: a shard that has lost its majority permanently
//! - `rollback`: sessions that are older than a rollback of the database

mod archived;
mod checkpoint;
mod deduplication;
mod detached;
mod hand_over;
mod hibernation;
pub mod quorum_recovery;
mod reordered;
mod resumption;
mod rollback;
mod unarchived;

use std::future::Future;
use std::sync::{Arc, Weak};
use std::time::Instant;

use futures_util::future::BoxFuture;
use vesta_engine::dedup::DedupTable;
use vesta_engine::hooks::Activity;
use vesta_engine::{Session, SessionKey};
use vesta_wire::Sequence;
use vesta_wire::attach::InboundEvent;
use vesta_xmpp::{BareJid, Envelope, StanzaError, StreamError};

use crate::clock;
use crate::routing::RouterCore;
use crate::shard::delivery::{ShardDelivery, UnconfirmedStanza};
use crate::shard::state::{ReplicatedState, ShardState};

pub use detached::ExpiryAction;
pub use resumption::{ResumeRequest, make_resumable_command};

/// Failover work that runs in an account's event queue, so that it is ordered with the account's stanzas.
#[derive(Debug)]
pub enum FailoverEvent {
    /// A new stream takes over a session whose old stream has no frames left in progress.
    Resume { key: SessionKey, resume: ResumeRequest },
    /// A resumable session has lost its connection.
    Detach(SessionKey),
    /// A session's manager, presumed lost, has announced it again.
    Attach(SessionKey),
    /// A session has begun to hibernate, and needs a checkpoint.
    Hibernate(SessionKey),
    /// The session with this number needs the stored messages that an earlier leader held for it.
    Redeliver(u64),
    /// A session's client has missed presence.
    RefreshPresence(SessionKey),
    /// A session's activity has changed, and modules must be notified.
    Activity(SessionKey, Activity),
    /// The shard is draining, and these unacked stanzas of a session become offline messages.
    StoreUnacked(Arc<Session>, Vec<UnconfirmedStanza>),
}

/// The operations that failover needs from the shard's leader.
pub trait Leader: Send + Sync {
    /// Adds an event to an account's queue.
    fn enqueue(self: Arc<Self>, account: &BareJid, event: FailoverEvent);
    /// Adds an event to an account's queue after a pause, because Raft could not commit.
    fn enqueue_later(self: Arc<Self>, account: &BareJid, event: FailoverEvent);
    /// Runs a task, and keeps the leader alive until it ends.
    fn spawn_task(self: Arc<Self>, task: BoxFuture<'static, ()>);
    /// Ends a session with `error`. Without an error, the session is ended as lost, but only if it still has no manager
    /// or is still expired when the event runs.
    fn end_session(self: Arc<Self>, account: &BareJid, key: SessionKey, error: Option<StreamError>);
    /// Puts a stanza into a session's outbox.
    fn redeliver(self: Arc<Self>, key: SessionKey, stanza: &Arc<Envelope>);
    /// Processes a client's frame that an earlier leader did not finish.
    fn replay_frame(self: Arc<Self>, key: SessionKey, sequence: Sequence, frame: InboundEvent);
    /// Notifies the leader that one of the account's sessions is no longer detached.
    fn on_session_reattached(self: Arc<Self>, account: &BareJid);
    /// Whether a stream may resume a session, given the version (generation) of the account's credentials with which it
    /// authenticated.
    fn check_access(
        self: Arc<Self>,
        account: BareJid,
        generation: Option<u64>,
    ) -> BoxFuture<'static, Result<(), StanzaError>>;
    /// The time since which the leader has had a quorum.
    fn active_since(&self) -> Instant;
}

/// The failover logic of one leadership. Each field after `leader` is the state of one submodule.
pub struct Failover {
    router: Arc<RouterCore>,
    state: Arc<ReplicatedState>,
    delivery: Arc<ShardDelivery>,
    leader: Weak<dyn Leader>,
    detached_sessions: detached::DetachedSessions,
    handed_over_sessions: hand_over::HandedOverSessions,
    hibernating_sessions: hibernation::HibernatingSessions,
    invalidated_sessions: rollback::InvalidatedSessions,
    resumptions: resumption::Resumptions,
    unacked_sessions: unarchived::UnackedSessions,
    pub dedup_window: deduplication::DedupWindow,
}

impl Failover {
    pub fn new(
        router: Arc<RouterCore>,
        state: Arc<ReplicatedState>,
        delivery: Arc<ShardDelivery>,
        dedup_table: Arc<DedupTable>,
        leader: Weak<dyn Leader>,
    ) -> Self {
        let dedup_window =
            deduplication::DedupWindow::new(state.shard, state.read(ShardState::dedup_window_start), dedup_table);
        Self {
            router,
            state,
            delivery,
            leader,
            detached_sessions: Default::default(),
            handed_over_sessions: Default::default(),
            hibernating_sessions: Default::default(),
            invalidated_sessions: Default::default(),
            resumptions: Default::default(),
            unacked_sessions: Default::default(),
            dedup_window,
        }
    }

    /// Runs the periodic work. A full scan checks every session, not only those known to need it.
    pub fn sweep(self: &Arc<Self>, now: Instant, is_full_scan: bool) {
        self.sweep_handed_over_sessions(now);
        self.end_invalidated_sessions();
        for key in self.expired_sessions(now, is_full_scan) {
            if let Some(account) = self.state.account_of(key) {
                // Without an error, the session is ended as lost, and only if it is still expired when the event runs.
                let error = None;
                self.end_session(&account, key, error);
            }
        }
        self.replicate_abandoned_sessions(now, is_full_scan);
        if is_full_scan {
            self.remove_completed_redeliveries();
        }
        self.drop_confirmed_messages();
        self.advance_dedup_window(now);
    }

    /// Whether a session is detached, inactive or active.
    pub fn session_activity(&self, key: SessionKey) -> Activity {
        if self.state.is_presumed_lost(key) {
            Activity::Detached
        } else if self.delivery.is_inactive(key) {
            Activity::Inactive
        } else {
            Activity::Active
        }
    }

    /// Reports a change in a session's activity to the modules, if any of them observes activity.
    pub fn report_activity(&self, key: SessionKey, activity: Activity) {
        if self.router.engine().observes_activity()
            && let Some(account) = self.state.account_of(key)
        {
            self.enqueue(&account, FailoverEvent::Activity(key, activity));
        }
    }

    /// Calls `action` with the leader, if it still exists. The leader is dropped only after its last task ends, so
    /// skipping is safe.
    fn with_leader(&self, action: impl FnOnce(Arc<dyn Leader>)) {
        if let Some(leader) = self.leader.upgrade() {
            action(leader);
        }
    }

    fn enqueue(&self, account: &BareJid, event: FailoverEvent) {
        self.with_leader(|leader| leader.enqueue(account, event));
    }

    fn enqueue_later(&self, account: &BareJid, event: FailoverEvent) {
        self.with_leader(|leader| leader.enqueue_later(account, event));
    }

    fn end_session(&self, account: &BareJid, key: SessionKey, error: Option<StreamError>) {
        self.with_leader(|leader| leader.end_session(account, key, error));
    }

    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.with_leader(|leader| leader.spawn_task(Box::pin(task)));
    }

    fn active_since(&self) -> Instant {
        self.leader.upgrade().map_or_else(clock::monotonic_now, |leader| leader.active_since())
    }
}
