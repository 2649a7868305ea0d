//! What each router does with the state of [`meta`](crate::meta).
//!
//! | file | subject |
//! |---|---|
//! | [`join`] | how a router founds a cluster, is admitted to one, or comes back |
//! | [`placer`] | what the leader of `meta` does: carries the plan out, removes routers |
//! | [`shards`] | what each router does with the placement: replicas, leaderships |
//! | [`leaders`] | how routers tell each other who leads |
//! | `located` | where the members of Raft groups are reached |
//! | [`readiness`] | whether this router is reachable and has caught up |
//!
//! Whoever carries a step out remembers nothing. A step in progress is in the replicated state, and the current leader of `meta` completes
//! it. A shard's own log says who its voters are.

pub mod join;
pub mod leaders;
mod located;
pub mod placer;
pub mod readiness;
pub mod shards;
