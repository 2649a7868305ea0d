//! A member never forgets (P6): what a router has confirmed under its Raft id it has for as long as it has that id. Majorities mean nothing
//! without that. It is seen on the wires, and of `meta`, since the replica of a shard may be given up and begun anew.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use tokio::sync::SetOnce;
use vesta_wire::NodeId;
use vesta_wire::raft::{AppendReply, AppendRequest, GroupId, Vote};

use super::runs::Breach;

/// What members have told their leaders.
#[derive(Default)]
pub(in crate::tests) struct Members {
    /// The index of the last entry that each has confirmed to each leadership.
    confirmed: Mutex<BTreeMap<(NodeId, Vote), u64>>,
    breach: SetOnce<Breach>,
}

impl Members {
    /// A member is asked to append. Returns what is to be told its answer.
    pub(in crate::tests) fn asked(&self, request: &AppendRequest) -> impl FnOnce(&AppendReply) + use<'_> {
        let (member, is_meta) = ((request.receiver.node, request.vote), request.receiver.group == GroupId::META);
        let previous = request.previous.map(|id| id.index);
        let last = request.entries.last().map(|entry| entry.id.index).or(previous);
        let known = self.confirmed.lock().get(&member).copied();
        move |reply| match (reply, last) {
            _ if !is_meta => {}
            (AppendReply::Success, Some(last)) => {
                self.confirmed.lock().entry(member).and_modify(|it| *it = last.max(*it)).or_insert(last);
            }
            (AppendReply::Conflict, _) if previous.is_some() && previous <= known => {
                let what = format!("node {} had confirmed entry {known:?}, and lacks {previous:?}", member.0);
                // The first one tells enough.
                let _ = self.breach.set(Breach::new("NothingForgotten", what));
            }
            _ => {}
        }
    }

    /// Waits until somebody has forgotten something. Raft does not go on after that.
    pub(super) async fn breach(&self) -> Breach {
        self.breach.wait().await.clone()
    }
}
