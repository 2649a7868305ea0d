//! Raft group 0, `meta`, which records the cluster's members and the routers that hold each shard. [`crate::cluster`]
//! acts on it.
//!
//! | file | subject |
//! |---|---|
//! | [`state`], [`codec`] | the replicated state and its encoding |
//! | [`layout`], `layout_codec` | the phases of a change of the shard count, and their encoding |
//! | [`plan`] | the target placement of each shard, and the next steps toward it |
//! | [`addresses`] | routers' new addresses that are not committed yet |

pub mod addresses;
pub mod codec;
pub mod layout;
mod layout_codec;
pub mod plan;
pub mod state;

use bytes::Bytes;
use state::{MetaCommand, MetaOutcome, MetaState};

use crate::raft::{Machine, RestoreError};

/// The Raft state machine of `meta`.
#[derive(Debug, Default)]
pub struct MetaMachine(pub MetaState);

impl Machine for MetaMachine {
    // One command per log entry, because an entry's index becomes the id of the router that it admits.
    const COMMANDS_PER_ENTRY: usize = 1;

    fn apply(&mut self, index: u64, command: &[u8]) -> Bytes {
        match MetaCommand::decode(command) {
            Ok(command) => self.0.apply(index, command).encode(),
            Err(error) => crate::unreadable::exit_on_unreadable_state(&error),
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
/// This node is not the leader, or the group can't commit the command.
pub async fn propose(
    meta: &crate::raft::Group<MetaMachine>,
    command: &MetaCommand,
) -> Result<MetaOutcome, crate::raft::ProposeError> {
    let reply = meta.propose(command.encode()).await?;
    MetaOutcome::decode(&reply).map_err(|error| {
        tracing::error!(%error, "cannot decode the meta group's reply; report this bug");
        crate::raft::ProposeError::OutcomeUnknown
    })
}
