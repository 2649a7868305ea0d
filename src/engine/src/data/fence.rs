//! Fencing, which keeps a deposed leader from writing.

/// The fencing token that accompanies every write of a shard's leader. A write fails if a newer generation or term has
/// written for the shard, so a paused leader can do no harm when it resumes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fence {
    /// The shard.
    pub shard: u32,
    /// The incarnation of the shard's Raft group. Terms restart in each generation.
    pub generation: u64,
    /// The Raft term of the leader.
    pub term: u64,
}
