//! Tracks a group's leader, and the period in which this node may act as leader.
//!
//! A leader may act for one lease after it sent the last heartbeat that a quorum answered. Each follower withholds its
//! vote from other routers for one lease after it received that heartbeat. Both use their own monotonic clocks, so two
//! leaders overlap by at most the lease times the difference of the clocks' rates: 0.2 s for a lease of 2 s and a clock
//! that is 10 % slow.

use std::cmp::Reverse;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::Fatal;
use openraft::type_config::alias::WatchReceiverOf;
use openraft::{Instant, Raft, ServerState};
use smallvec::SmallVec;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use vesta_wire::{NodeId, Term};

use super::followers::Followers;
use super::machine::{Machine, StateMachine};
use super::types::{Metrics, Types};
use crate::clock;

/// A node's view of a group's leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Leadership {
    /// The newest term that this node has seen.
    pub term: Term,
    /// The leader of that term, where it is known.
    pub leader: Option<NodeId>,
    /// Whether this node leads and may act: it has applied all entries that earlier leaders committed (up to and
    /// including the first entry of its own term), a quorum has answered within the lease, and no leadership transfer
    /// is in progress. The end of this state is published immediately. A paused process learns of it late, so its
    /// external writes are fenced by the term (D3).
    pub is_leader: bool,
}

/// Computes a group's [`Leadership`] from openraft's metrics.
#[derive(Clone)]
pub(crate) struct LeadershipObserver {
    pub(crate) metrics: WatchReceiverOf<Types, Metrics>,
    pub(crate) followers: Followers,
    pub(crate) lease: Duration,
    pub(crate) transfer_term: TransferTerm,
}

/// The term in which a leadership transfer has started. openraft then accepts no proposals until the next term.
#[derive(Clone, Default)]
pub(crate) struct TransferTerm(Arc<AtomicU64>);

impl TransferTerm {
    /// Records that a transfer has started in `term`. Terms start at 1.
    pub(crate) fn begin(&self, term: u64) {
        self.0.store(term, Ordering::SeqCst);
    }

    pub(crate) fn is_in_progress(&self, term: u64) -> bool {
        self.0.load(Ordering::SeqCst) == term
    }
}

impl LeadershipObserver {
    /// The current leadership, and how much longer a leader's lease lasts without another answer from a quorum.
    pub(crate) fn current_leadership(&self) -> (Leadership, Option<Duration>) {
        let metrics = self.metrics.borrow_watched();
        let term = metrics.current_term;
        let leader = metrics.current_leader.map(NodeId);
        let is_elected = metrics.running_state.is_ok() && metrics.state == ServerState::Leader;
        let has_applied_own_entry = metrics.last_applied.is_some_and(|last| last.committed_leader_id().term == term);
        let remaining = remaining_lease(&metrics, self.lease).max(self.remaining_shared_lease(&metrics));
        let is_leader =
            is_elected && has_applied_own_entry && remaining.is_some() && !self.transfer_term.is_in_progress(term);
        let remaining = if is_leader { remaining } else { None };
        (Leadership { term: Term(term), leader, is_leader }, remaining)
    }

    /// The time until the lease from shared heartbeats expires, or `None` if it has expired.
    fn remaining_shared_lease(&self, metrics: &Metrics) -> Option<Duration> {
        let now = clock::monotonic_now();
        let last_heartbeat = |voter: &u64| {
            if *voter == metrics.id {
                return Some(now);
            }
            self.followers.last_shared_heartbeat(NodeId(*voter), metrics.current_term)
        };
        // During a membership change there are two sets of voters, and each needs a majority.
        let voter_sets = metrics.membership_config.membership().get_joint_config();
        let majority_times = voter_sets.iter().map(|voters| {
            let mut newest_first = SmallVec::<[_; 5]>::from_iter(voters.iter().map(last_heartbeat));
            newest_first.sort_unstable_by_key(|time| Reverse(*time));
            newest_first.get(voters.len() / 2).copied().flatten()
        });
        let quorum_time = majority_times.min()??;
        let remaining = (quorum_time + self.lease).saturating_duration_since(now);
        if remaining.is_zero() { None } else { Some(remaining) }
    }

    /// Lets an idle group's leader write again. openraft refuses writes while its own lease has lapsed, so this waits
    /// for a quorum's answer to a heartbeat through openraft. If none comes, the write reports that.
    pub(crate) async fn prepare_to_write<M: Machine>(&self, raft: &Raft<Types, StateMachine<M>>) {
        let margin = self.lease / 4;
        let can_write = |metrics: &Metrics| remaining_lease(metrics, self.lease) > Some(margin);
        let is_prepared = can_write(&self.metrics.borrow_watched());
        if is_prepared || !self.current_leadership().0.is_leader {
            return;
        }
        self.followers.require_appends();
        if raft.trigger().heartbeat().await.is_ok() {
            let is_decided = |metrics: &Metrics| can_write(metrics) || metrics.state != ServerState::Leader;
            let _ = raft.wait(Some(self.lease)).metrics(is_decided, "lease for a write").await;
        }
    }

    /// Publishes leadership changes until the group stops. Calls `on_failure` if the group stops because of an error.
    pub(crate) async fn run(
        mut self,
        leadership: watch::Sender<Leadership>,
        stop: CancellationToken,
        on_failure: impl FnOnce(&str),
    ) {
        loop {
            let (current, remaining) = self.current_leadership();
            leadership.send_if_modified(|known| std::mem::replace(known, current) != current);
            let fatal = self.metrics.borrow_watched().running_state.clone().err();
            if let Some(error) = fatal {
                if error != Fatal::Stopped {
                    on_failure(&error.to_string());
                }
                break;
            }
            tokio::select! {
                () = stop.cancelled() => break,
                changed = self.metrics.changed() => if changed.is_err() { break },
                () = wait_for_lease_expiry(remaining) => {}
            }
        }
        leadership.send_modify(|known| known.is_leader = false);
    }
}

/// The time until openraft's lease expires, or `None` if it has expired. That of a group's only voter never expires.
fn remaining_lease(metrics: &Metrics, lease: Duration) -> Option<Duration> {
    let is_only_voter = metrics.membership_config.voter_ids().all(|voter| voter == metrics.id);
    if is_only_voter {
        return Some(Duration::MAX);
    }
    let since_quorum_acked = metrics.last_quorum_acked?.elapsed();
    if since_quorum_acked < lease { Some(lease - since_quorum_acked) } else { None }
}

/// Waits for ever if there is no lease, or if the lease never expires.
async fn wait_for_lease_expiry(remaining: Option<Duration>) {
    match remaining {
        Some(remaining) if remaining < Duration::MAX => tokio::time::sleep(remaining).await,
        _ => std::future::pending().await,
    }
}
