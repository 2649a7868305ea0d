//! Sends one heartbeat per pair of nodes for all idle groups, so that such a group costs no openraft work.
//!
//! A group is idle while this node may act as its leader, and every member knows that the whole log is committed. Any
//! other group sends its own heartbeats through openraft ([`super::timers`]), as does one whose shared heartbeat a
//! member has refused.
//!
//! A shared heartbeat only prolongs a promise that an AppendEntries has begun: the follower accepts it from the same
//! leader in the same term, and only while it still withholds its vote from other candidates. So it cannot overlap
//! with a vote.
//!
//! openraft knows nothing of shared heartbeats, and its own leases lapse in an idle group. The replica therefore
//! refuses votes itself ([`super::group`]), and a leader renews openraft's lease before it writes
//! ([`super::leadership`]).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver;
use tokio::sync::{Notify, watch};
use tokio::time::{MissedTickBehavior, timeout};
use vesta_wire::NodeId;
use vesta_wire::attach::RouterInfo;
use vesta_wire::raft::{GroupId, RaftDialer, SharedHeartbeat};

use super::convert;
use super::leadership::{Leadership, LeadershipObserver};
use crate::clock;

/// The parts of a replica that its heartbeats need.
pub(crate) struct HeartbeatSource {
    pub(crate) group: GroupId,
    pub(crate) node: NodeId,
    pub(crate) observer: LeadershipObserver,
    pub(crate) leadership: watch::Receiver<Leadership>,
    pub(crate) dialer: Arc<dyn RaftDialer>,
    /// Makes the group's timers send a heartbeat through openraft.
    pub(crate) own_heartbeat_due: Arc<Notify>,
}

/// The idle groups that one node follows, each with its term.
struct Batch {
    follower: RouterInfo,
    groups: Vec<(Arc<HeartbeatSource>, u64)>,
}

/// Sends a round of heartbeats in each interval. `sources` returns the node's replicas, or `None` to end.
pub(crate) async fn run(interval: Duration, sources: impl Fn() -> Option<Vec<Arc<HeartbeatSource>>>) {
    let mut ticks = tokio::time::interval(interval);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let Some(sources) = sources() else { return };
        let mut batches = BTreeMap::new();
        for source in sources {
            schedule(&source, &mut batches);
        }
        join_all(batches.into_values().map(|batch| send(batch, interval))).await;
    }
}

/// Adds a group that this node leads to its followers' batches, or has it send its own heartbeat.
fn schedule(source: &Arc<HeartbeatSource>, batches: &mut BTreeMap<NodeId, Batch>) {
    // The published state is used, because only an answer through openraft makes the observer publish a renewed lease.
    let may_act = source.leadership.borrow().is_leader;
    let metrics = source.observer.metrics.borrow_watched();
    if metrics.state != ServerState::Leader {
        return;
    }
    let term = metrics.current_term;
    let others = || metrics.membership_config.nodes().filter(|(node, _)| **node != source.node.0);
    let is_up_to_date = |node| source.observer.followers.is_up_to_date(NodeId(node), term, metrics.last_log_index);
    let is_idle = may_act && others().all(|(node, _)| is_up_to_date(*node));
    if !is_idle {
        source.own_heartbeat_due.notify_one();
        return;
    }
    for (node, member) in others() {
        let new_batch = || Batch { follower: convert::router_from_member(*node, member), groups: Vec::new() };
        batches.entry(NodeId(*node)).or_insert_with(new_batch).groups.push((source.clone(), term));
    }
}

async fn send(Batch { follower, groups }: Batch, time_limit: Duration) {
    let Some((first, _)) = groups.first() else { return };
    let heartbeat = SharedHeartbeat {
        sender: first.node,
        receiver: follower.node,
        groups: groups.iter().map(|(source, term)| (source.group, *term)).collect(),
    };
    let sent_at = clock::monotonic_now();
    // Without an answer no lease is renewed. A group that thereby loses its quorum stops being idle.
    let Ok(Ok(mut reply)) = timeout(time_limit, first.dialer.heartbeat(&follower, heartbeat)).await else { return };
    reply.refused_groups.sort_unstable();
    for (source, term) in groups {
        if reply.refused_groups.binary_search(&source.group).is_ok() {
            source.observer.followers.require_appends();
            source.own_heartbeat_due.notify_one();
        } else {
            source.observer.followers.record_shared_heartbeat(follower.node, term, sent_at);
        }
    }
}
