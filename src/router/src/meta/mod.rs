//! Group 0, `meta`: who belongs to the cluster and which routers hold which shard; and what follows from it on each node.
//!
//! | file | subject |
//! |---|---|
//! | [`state`], [`codec`] | the replicated state, and how it is written |
//! | [`join`] | how a router founds a cluster, is admitted to one, or comes back |
//! | [`plan`] | where each shard should be, and the next steps there |
//! | [`placer`] | what the leader of `meta` does: carries the plan out, lets routers go |
//! | [`shards`] | what each router does with the placement: replicas, leaderships |
//! | [`leaders`] | how routers tell each other who leads |
//! | `located`, [`addresses`] | where the members of Raft groups are reached |
//! | [`readiness`] | whether this router is reachable and has caught up |
//!
//! Nothing is remembered by whoever carries a step out. What is under way stands in the replicated state, where it is brought to its end by
//! whoever leads `meta` then; the truth about a shard's voters is in the shard's own log.

pub mod addresses;
pub mod codec;
pub mod join;
pub mod leaders;
mod located;
pub mod placer;
pub mod plan;
pub mod readiness;
pub mod shards;
pub mod state;

use bytes::Bytes;
use state::{MetaCommand, MetaOutcome, MetaState};

use crate::raft::{Machine, RestoreError};

/// The state of `meta` as a Raft group applies it.
#[derive(Debug, Default)]
pub struct MetaMachine(pub MetaState);

impl Machine for MetaMachine {
    // The index of an entry becomes the id of the router that it admits.
    const COMMANDS_PER_ENTRY: usize = 1;

    fn apply(&mut self, index: u64, command: &[u8]) -> Bytes {
        match MetaCommand::decode(command) {
            Ok(command) => self.0.apply(index, command).encode(),
            Err(error) => crate::unreadable(&error),
        }
    }

    fn snapshot(&self) -> Bytes {
        self.0.encode()
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), RestoreError> {
        self.0 = MetaState::decode(snapshot).map_err(|error| RestoreError(error.to_string()))?;
        Ok(())
    }
}

/// Proposes a command to `meta`, if this node leads it.
///
/// # Errors
/// It does not, or the group can't agree.
pub async fn propose(
    meta: &crate::raft::Group<MetaMachine>,
    command: &MetaCommand,
) -> Result<MetaOutcome, crate::raft::ProposeError> {
    let reply = meta.propose(command.encode()).await?;
    MetaOutcome::decode(&reply).map_err(|error| {
        tracing::error!(%error, "cannot decode the meta group's reply; report this bug");
        crate::raft::ProposeError::Undecided
    })
}
