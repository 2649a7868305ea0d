//! What a group's leader knows about each other member, beyond openraft's metrics.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;
use vesta_wire::NodeId;

/// The members' answers. A group's connections, its leadership observer and the shared heartbeats use the same value.
#[derive(Clone, Default)]
pub(crate) struct Followers(Arc<Mutex<BTreeMap<NodeId, Follower>>>);

/// A member's answers to this node as the leader of `term`.
#[derive(Clone, Copy, Default)]
struct Follower {
    term: u64,
    /// The last entry that the member has.
    acknowledged_index: Option<u64>,
    /// The last entry that the member knows to be committed.
    committed_index: Option<u64>,
    /// When this node sent the newest shared heartbeat that the member has accepted.
    heartbeat_sent_at: Option<Instant>,
}

impl Followers {
    fn get(&self, node: NodeId, term: u64) -> Follower {
        self.0.lock().get(&node).copied().filter(|it| it.term == term).unwrap_or_default()
    }

    /// Changes a member's record, unless the member has answered in a later term.
    fn update(&self, node: NodeId, term: u64, change: impl FnOnce(&mut Follower)) {
        let mut followers = self.0.lock();
        let follower = followers.entry(node).or_default();
        if follower.term < term {
            *follower = Follower { term, ..Follower::default() };
        }
        if follower.term == term {
            change(follower);
        }
    }

    /// Records a successful AppendEntries, after which the member has the entries up to `last_index`.
    pub(crate) fn record_append(&self, node: NodeId, term: u64, last_index: u64, leader_commit: Option<u64>) {
        // A member commits only the entries that it has.
        let committed_index = leader_commit.min(Some(last_index));
        self.update(node, term, |follower| {
            follower.acknowledged_index = follower.acknowledged_index.max(Some(last_index));
            follower.committed_index = follower.committed_index.max(committed_index);
        });
    }

    pub(crate) fn has_acknowledged(&self, node: NodeId, term: u64, index: u64) -> bool {
        self.get(node, term).acknowledged_index >= Some(index)
    }

    /// Whether an AppendEntries would tell the member nothing new.
    pub(crate) fn is_up_to_date(&self, node: NodeId, term: u64, last_log_index: Option<u64>) -> bool {
        last_log_index.is_some() && self.get(node, term).committed_index == last_log_index
    }

    /// Makes the group send its own heartbeats, until every member has answered one.
    pub(crate) fn require_appends(&self) {
        for follower in self.0.lock().values_mut() {
            follower.committed_index = None;
        }
    }

    pub(crate) fn record_shared_heartbeat(&self, node: NodeId, term: u64, sent_at: Instant) {
        self.update(node, term, |follower| follower.heartbeat_sent_at = follower.heartbeat_sent_at.max(Some(sent_at)));
    }

    /// When this node sent the newest shared heartbeat that the member has accepted.
    pub(crate) fn last_shared_heartbeat(&self, node: NodeId, term: u64) -> Option<Instant> {
        self.get(node, term).heartbeat_sent_at
    }
}
