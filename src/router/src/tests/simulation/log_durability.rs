//! Checks Raft log durability (P6): a router keeps every entry that it has acked for as long as it has the same Raft
//! id. Quorums depend on that. The check watches the network traffic of `meta` only, because a shard's replica may be
//! dropped and recreated.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use tokio::sync::SetOnce;
use vesta_wire::NodeId;
use vesta_wire::raft::{AppendReply, AppendRequest, GroupId, Vote};

use super::runs::RuleViolation;

/// The Raft log entries that followers have acked to their leaders.
#[derive(Default)]
pub(in crate::tests) struct AckedEntries {
    /// The last index that each member has acked, per leader vote.
    last_acked: Mutex<BTreeMap<(NodeId, Vote), u64>>,
    violation: SetOnce<RuleViolation>,
}

impl AckedEntries {
    /// Observes an append request. Returns a callback that must be given the member's reply.
    pub(in crate::tests) fn observe_append(&self, request: &AppendRequest) -> impl FnOnce(&AppendReply) + use<'_> {
        let member = (request.receiver.node, request.vote);
        let is_meta = request.receiver.group == GroupId::META;
        let previous = request.prev_log_id.map(|id| id.index);
        let last = request.entries.last().map(|entry| entry.id.index).or(previous);
        let known = self.last_acked.lock().get(&member).copied();
        move |reply| match (reply, last) {
            _ if !is_meta => {}
            (AppendReply::Success, Some(last)) => {
                self.last_acked.lock().entry(member).and_modify(|it| *it = last.max(*it)).or_insert(last);
            }
            (AppendReply::Conflict, _) if previous.is_some() && previous <= known => {
                let details = format!("node {} had confirmed entry {known:?}, and lacks {previous:?}", member.0);
                // The first violation is enough.
                let _ = self.violation.set(RuleViolation::new("NothingForgotten", details));
            }
            _ => {}
        }
    }

    /// Waits until a member has lost an acked entry. Raft makes no progress after that.
    pub(super) async fn wait_for_violation(&self) -> RuleViolation {
        self.violation.wait().await.clone()
    }
}
