//! Tracks a group's leader, and the period in which this node may act as leader.
//!
//! A leader may act for one lease after it sent the last heartbeat that a quorum answered. Each follower withholds its
//! vote from other routers for one lease after it received that heartbeat. Both use their own monotonic clocks, so two
//! leaders overlap by at most the lease times the difference of the clocks' rates: 0.2 s for a lease of 2 s and a clock
//! that is 10 % slow.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::Fatal;
use openraft::type_config::alias::WatchReceiverOf;
use openraft::{Instant, ServerState};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use vesta_wire::{NodeId, Term};

use super::types::{Metrics, Types};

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
        let remaining = remaining_lease(&metrics, self.lease);
        let is_leader =
            is_elected && has_applied_own_entry && remaining.is_some() && !self.transfer_term.is_in_progress(term);
        let remaining = if is_leader { remaining } else { None };
        (Leadership { term: Term(term), leader, is_leader }, remaining)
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

/// The time until the lease expires, or `None` if it has expired. The lease of a group's only voter never expires.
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
