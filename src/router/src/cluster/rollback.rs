//! Suspends and resets the shards after the database has lost committed writes. The server detects that, and sets the
//! [`DatabaseState`].
//!
//! Each shard gets a new Raft group in a new generation, which fences its earlier leaders. The group starts without
//! room occupants. It inherits the sessions only to end them, so that their queued messages become offline messages.
//! `meta` keeps the cluster's members.
//!
//! Every session ends, because every client may hold data that is gone. The cluster is reset and not bootstrapped
//! again, because a bootstrap would reuse node and group ids, under which a paused router could still send Raft
//! messages.

use std::time::Duration;

use vesta_engine::StoreError;
use vesta_wire::{NodeId, levels};

use crate::clock;
use crate::meta::state::MetaCommand;
use crate::meta::{MetaMachine, propose};
use crate::raft::Group;
use crate::router::{DatabaseState, Router, UNREACHABLE_AFTER, end_detached_sessions};

/// How long a reset waits for a shard whose voters are all unreachable. The shard then starts empty.
const VOTER_TIMEOUT: Duration = Duration::from_secs(20);
const VOTER_POLL_INTERVAL: Duration = Duration::from_millis(100);

impl Router {
    /// Whether the database matches the shards' state.
    pub fn database_state(&self) -> DatabaseState {
        *self.database_state.borrow()
    }

    /// Publishes the database's state, which suspends or resumes this router's leaderships. Returns whether the state
    /// has changed.
    pub fn set_database_state(&self, new: DatabaseState) -> bool {
        self.database_state.send_if_modified(|state| std::mem::replace(state, new) != new)
    }

    /// The highest generation of any shard, as far as this router knows.
    pub fn newest_generation(&self) -> u64 {
        self.meta_group().map_or(0, |meta| meta.read(|machine| machine.0.newest_generation()))
    }

    /// Takes a generation above `known` and those of all shards, even if the database's counter has gone back.
    ///
    /// # Errors
    /// The database is unavailable.
    pub async fn take_generation_after(&self, known: u64) -> Result<u64, StoreError> {
        loop {
            let generation = self.store.next_generation().await?;
            if generation > known.max(self.newest_generation()) {
                return Ok(generation);
            }
        }
    }

    /// Whether this router leads `meta`, or has caught up with its leader.
    pub fn has_meta_quorum(&self) -> bool {
        self.meta_group().is_some_and(|meta| {
            meta.is_leader_now() || (meta.has_caught_up() && meta.had_leader_contact_within(UNREACHABLE_AFTER))
        })
    }

    /// Whether the database allows this router to lead a shard of this generation. Below the feature level `RESET`,
    /// outdated shards cannot be reset, so they keep running.
    pub(super) fn may_lead(&self, generation: u64) -> bool {
        match self.database_state() {
            DatabaseState::ValidFrom(oldest) => generation >= oldest || self.feature_level() < levels::RESET,
            DatabaseState::Invalid(_) => false,
        }
    }

    /// The generation of the last rollback, if a shard of this generation was started after it.
    pub(super) fn rollback_before(&self, generation: u64) -> Option<u64> {
        match self.database_state() {
            DatabaseState::ValidFrom(oldest) if oldest <= generation => Some(oldest),
            _ => None,
        }
    }

    /// Ends the detached sessions of a single process, so that their queued messages are stored in the restored
    /// database. All sessions are invalidated first, so that none can send while the leaders run again.
    pub async fn store_queued_messages_after_rollback(&self) {
        if self.config.is_single_node() {
            let leaders = self.all_shard_leaders();
            for leader in &leaders {
                let next_generation = leader.state.fence.generation + 1;
                leader.failover.invalidate_sessions_before(next_generation);
                leader.resume();
            }
            end_detached_sessions(&leaders).await;
        }
    }

    /// Why a rollback keeps the shards suspended, if it does.
    pub(super) fn rollback_problem(&self) -> Option<&'static str> {
        if let DatabaseState::Invalid(reason) = self.database_state() {
            return Some(reason);
        }
        let generation = self.meta_group()?.read(|machine| machine.0.bootstrap_generation());
        if self.may_lead(generation) {
            return None;
        }
        Some("the database was rolled back, and the shards have not been reset yet")
    }
}

/// Resets the shards if they are older than the database's last rollback. No placement step may run meanwhile, because
/// it would record an old group's voters for the new one.
pub(super) async fn reset_outdated_shards(router: &Router, meta: &Group<MetaMachine>) -> Result<(), String> {
    let oldest_valid = match router.database_state() {
        DatabaseState::ValidFrom(generation) => generation,
        DatabaseState::Invalid(reason) => return Err(reason.into()),
    };
    let are_shards_valid = meta.read(|machine| machine.0.bootstrap_generation()) >= oldest_valid;
    if are_shards_valid || router.feature_level() < levels::RESET {
        return Ok(());
    }
    let nodes = wait_for_voters(meta).await;
    let generation = router.take_generation_after(oldest_valid).await.map_err(|error| error.to_string())?;
    tracing::warn!(generation, "resetting all shards after a rollback of the database; clients log in again");
    let reset = MetaCommand::ResetShards { generation, nodes };
    propose(meta, &reset).await.map_err(|error| error.to_string())?;
    Ok(())
}

/// Waits until each shard has a reachable voter, or for `VOTER_TIMEOUT`, and returns the reachable routers. This
/// router comes first in the list, because the others may still have to restart.
async fn wait_for_voters(meta: &Group<MetaMachine>) -> Vec<NodeId> {
    let deadline = clock::monotonic_now() + VOTER_TIMEOUT;
    let is_reachable = |node: &NodeId| meta.time_since_reply(*node).is_some_and(|silence| silence < UNREACHABLE_AFTER);
    loop {
        let state = meta.read(|machine| machine.0.clone());
        let others = state.router_entries().map(|entry| entry.info.node).filter(|node| *node != meta.node());
        let mut nodes = vec![meta.node()];
        nodes.extend(others.filter(is_reachable));
        let has_every_shard_a_voter =
            state.placements().all(|(_, placement)| placement.voters.iter().any(|voter| nodes.contains(voter)));
        if has_every_shard_a_voter || clock::monotonic_now() >= deadline {
            return nodes;
        }
        tokio::time::sleep(VOTER_POLL_INTERVAL).await;
    }
}
