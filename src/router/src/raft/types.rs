//! The types with which openraft is instantiated. They do not leave this module. Other code uses the types of
//! `vesta_wire::raft`, and [`super::convert`] translates.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use openraft::TokioRuntime;
use openraft::vote::leader_id_std;

openraft::declare_raft_types!(
    /// Standard Raft, with at most one leader per term. Stores fence their transactions by term alone, so openraft's
    /// variant with several leaders per term would be unsafe.
    pub(crate) Types:
        D = CommandBatch,
        R = Vec<Bytes>,
        NodeId = u64,
        Node = Member,
        LeaderId = leader_id_std::LeaderId<u64, u64>,
        AsyncRuntime = TokioRuntime,
);

pub(crate) type LeaderId = leader_id_std::LeaderId<u64, u64>;
pub(crate) type CommittedLeaderId = leader_id_std::CommittedLeaderId<u64>;
pub(crate) type Vote = openraft::Vote<LeaderId>;
pub(crate) type LogId = openraft::LogId<CommittedLeaderId>;
pub(crate) type Payload = openraft::EntryPayload<CommandBatch, Membership>;
pub(crate) type Entry = openraft::Entry<CommittedLeaderId, Payload>;
pub(crate) type Membership = openraft::Membership<u64, Member>;
pub(crate) type StoredMembership = openraft::StoredMembership<CommittedLeaderId, Membership>;
pub(crate) type SnapshotMeta = openraft::SnapshotMeta<CommittedLeaderId, Membership>;
pub(crate) type Snapshot = openraft::Snapshot<CommittedLeaderId, Membership, Bytes>;
pub(crate) type Metrics = openraft::RaftMetrics<Types>;

/// The commands of one entry, encoded by [`super::codec::encode_batch`].
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct CommandBatch(pub(crate) Bytes);

// Commands carry user content, so diagnostics show only their size.
impl fmt::Display for CommandBatch {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} bytes", self.0.len())
    }
}

impl fmt::Debug for CommandBatch {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, formatter)
    }
}

/// A member's data in a membership entry, besides its id.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Member {
    /// The member's configured name.
    pub(crate) name: Arc<str>,
    /// The member's address, as `host:port`.
    pub(crate) address: Arc<str>,
}

/// An invalid membership in a message or a record. No member of a group writes one.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BadMembership {
    #[error("the membership has an empty set of voters")]
    NoVoters,
    #[error("the membership has a voter without an address")]
    NoAddress,
}

/// Builds a membership from its sets of voters, of which there are two during a change.
pub(crate) fn membership(
    voters: Vec<BTreeSet<u64>>,
    members: BTreeMap<u64, Member>,
) -> Result<Membership, BadMembership> {
    if voters.iter().any(BTreeSet::is_empty) {
        return Err(BadMembership::NoVoters);
    }
    Membership::new(voters, members).map_err(|_| BadMembership::NoAddress)
}

/// Builds the id of a log entry.
pub(crate) fn log_id(term: u64, index: u64) -> LogId {
    LogId::new(CommittedLeaderId::new(term), index)
}
