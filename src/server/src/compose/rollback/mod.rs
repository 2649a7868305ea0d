//! Detects that the database has lost committed writes or was replaced, and recovers from that.
//!
//! 1. A router finds the database behind its [`Witness`], and suspends its shards.
//! 2. Once the restore is complete, one router records the rollback in the database, with a new generation.
//! 3. Each router that sees the record restarts its process, which drops every cache and migrates an older schema.
//! 4. The leader of `meta` resets the shards of earlier generations. A single process has lost them in the restart.

mod metrics;
mod witness;

use std::time::Duration;

use tokio::time::{sleep, timeout};
use vesta_engine::StoreError;
use vesta_router::cluster::join::{BOOTSTRAP_MARKER_KEY, JoinError};
use vesta_router::raft::RaftHost;
use vesta_router::router::DatabaseState;
use vesta_storage::rollback::{INCOMPLETE, Position, Rollback};

pub use self::metrics::register_metrics;
use self::witness::{Verdict, Witness};
use super::error::ComposeError;
use super::recovery::{ClusterLiveness, ClusterSilence};
use super::router::RunningRouter;
use crate::{clock, signals};

/// The witness's name among the parts of the node's identity.
const WITNESS_KEY: &str = "database";
/// The pause between checks while this process writes. A rollback by less than this can go unnoticed.
const BUSY_INTERVAL: Duration = Duration::from_millis(200);
const IDLE_INTERVAL: Duration = Duration::from_secs(1);
/// How long a silent database may delay the start.
const FIRST_CHECK_TIMEOUT: Duration = Duration::from_secs(5);

// The reasons for suspending the sessions.
const ROLLED_BACK: &str = "the database was rolled back: it is older than this router's state";
const FOREIGN: &str = "the database belongs to another cluster. Correct storage.url, or set cluster.auto_recover = true \
    to take the database over once that cluster has stopped";

/// Whether this router has worked with a database before. An empty one then awaits a restore, or is the wrong one.
pub fn has_used_a_database(raft: &RaftHost) -> Result<bool, ComposeError> {
    Ok(raft.read_identity(WITNESS_KEY)?.is_some())
}

#[derive(Debug, thiserror::Error)]
enum CheckError {
    #[error(transparent)]
    Database(#[from] StoreError),
    #[error("cannot write to the Raft directory: {0}")]
    Disk(#[from] std::io::Error),
}

/// Compares the database with this router's witness, for as long as the router runs.
pub struct RollbackWatch {
    node: RunningRouter,
    /// The key of this router's progress row in the database.
    progress_key: String,
    witness: Witness,
    /// Whether this process may hold data that it has read from the database.
    has_started: bool,
    is_restarting: bool,
    /// Whether this process has written since the progress last rose.
    has_written: bool,
    /// Whether this router may claim the database of a cluster that has stopped (`cluster.auto_recover`).
    may_take_over: bool,
    /// Tracks how long the cluster that owns a foreign database has been silent.
    other_cluster: ClusterSilence,
}

impl RollbackWatch {
    /// Checks the database before the router leads any shard, and keeps checking it. An unavailable database does not
    /// stop the start.
    pub async fn start(node: &RunningRouter, may_take_over: bool) -> Result<(), ComposeError> {
        let stored = node.raft.read_identity(WITNESS_KEY)?.map(|bytes| serde_json::from_slice(&bytes));
        let witness = stored.transpose().map_err(|error| JoinError::UnreadableIdentity(error.to_string()))?;
        let config = &node.router.config;
        let mut watch = Self {
            node: node.clone(),
            progress_key: if config.is_single_node() { "progress".into() } else { format!("progress:{}", config.name) },
            witness: witness.unwrap_or_default(),
            has_started: false,
            is_restarting: false,
            has_written: true,
            may_take_over,
            other_cluster: ClusterSilence::default(),
        };
        node.router.set_database_state(DatabaseState::ValidFrom(watch.witness.rollback_generation));
        if timeout(FIRST_CHECK_TIMEOUT, watch.check()).await.is_err() {
            tracing::debug!("the database has not answered the check for a rollback; retrying");
        }
        watch.has_started = true;
        node.router.spawn(watch.run());
        Ok(())
    }

    async fn run(mut self) {
        while !self.is_restarting {
            sleep(BUSY_INTERVAL).await;
            // A write ends this wait early, so a busy process checks more often than an idle one.
            let has_changed = timeout(IDLE_INTERVAL - BUSY_INTERVAL, self.node.store.wait_for_change()).await.is_ok();
            self.has_written |= has_changed;
            self.check().await;
        }
        tracing::warn!("restarting after a rollback of the database; clients log in again");
        self.node.router.store_queued_messages_after_rollback().await;
        signals::restart_unless_stopping();
    }

    async fn check(&mut self) {
        let Err(error) = self.try_check().await else { return };
        self.other_cluster = ClusterSilence::default();
        match error {
            // The store logs an outage itself.
            CheckError::Database(StoreError::Unavailable(_)) => tracing::debug!(%error, "cannot check for a rollback"),
            _ => tracing::warn!(%error, "cannot check the database for a rollback; retrying"),
        }
    }

    /// Compares the database with the witness once, and acts on the verdict.
    async fn try_check(&mut self) -> Result<(), CheckError> {
        let Some(position) = self.read_position().await? else {
            self.suspend(INCOMPLETE);
            return Ok(());
        };
        match self.witness.compare(&position) {
            // This process may hold data from before the rollback, so it must restart.
            Verdict::RollbackRecorded if self.has_started => {
                self.suspend(ROLLED_BACK);
                self.is_restarting = self.advance(&position).await?;
            }
            Verdict::Current | Verdict::RollbackRecorded => self.accept(&position).await?,
            Verdict::RolledBack => {
                self.suspend(ROLLED_BACK);
                self.record_rollback(&position).await?;
            }
            Verdict::Foreign if !self.may_take_over => self.suspend(FOREIGN),
            Verdict::Foreign => {
                self.suspend(FOREIGN);
                let liveness = ClusterLiveness::read(&self.node).await?;
                if self.other_cluster.abandoned_marker(liveness) == position.bootstrap_marker {
                    self.record_rollback(&position).await?;
                }
            }
        }
        Ok(())
    }

    /// The database's position, or `None` during a restore. Restarting then would create tables that the restore is
    /// about to create.
    async fn read_position(&self) -> Result<Option<Position>, StoreError> {
        let read = || self.node.store.position(&self.progress_key, BOOTSTRAP_MARKER_KEY);
        // Usually the database is current, and one read suffices. Otherwise, check for a restore before reading again.
        if let DatabaseState::ValidFrom(_) = self.node.router.database_state() {
            match read().await {
                Ok(position) if self.witness.compare(&position) == Verdict::Current => return Ok(Some(position)),
                Ok(_) | Err(StoreError::Broken(_)) => {}
                Err(error) => return Err(error),
            }
        }
        if self.node.store.is_being_restored().await? { Ok(None) } else { read().await.map(Some) }
    }

    fn suspend(&self, reason: &'static str) {
        metrics::report_time(clock::now());
        if self.node.router.set_database_state(DatabaseState::Invalid(reason)) {
            tracing::error!("suspending all sessions, because {reason}");
        }
    }

    /// Lets the router work with the database.
    async fn accept(&mut self, position: &Position) -> Result<(), CheckError> {
        let router = &self.node.router;
        router.set_database_state(DatabaseState::ValidFrom(position.rollback.map_or(0, |it| it.generation)));
        if let Some(rollback) = position.rollback {
            metrics::report_rollback(rollback);
        }
        // A router that waits for admission may have a member's name, and must not write that member's row.
        let is_member = self.witness.progress > 0 || router.config.is_single_node() || router.meta_group().is_some();
        // An idle process leaves its SQLite file alone.
        let needs_progress = self.has_written || self.node.store.is_shared();
        if is_member && needs_progress {
            self.advance(position).await?;
        }
        Ok(())
    }

    /// Raises the progress in the database, and only then in the witness. Returns `false` if the row has changed since
    /// `position`.
    async fn advance(&mut self, position: &Position) -> Result<bool, CheckError> {
        // The clock keeps the value above those in backups that this process has never seen.
        let progress = position.progress.max(self.witness.progress).saturating_add(1).max(clock::now().0);
        if !self.node.store.advance_progress(&self.progress_key, position.progress, progress).await? {
            return Ok(false);
        }
        let rollback_generation = position.rollback.map_or(0, |it| it.generation);
        self.has_written = false;
        self.witness = Witness {
            progress,
            generation: self.witness.generation.max(self.node.router.newest_generation()).max(rollback_generation),
            rollback_generation,
            rollback_count: position.rollback.map_or(0, |it| it.count),
            bootstrap_marker: if self.node.router.config.is_single_node() {
                None
            } else {
                position.bootstrap_marker.clone()
            },
        };
        let bytes = serde_json::to_vec(&self.witness).map_err(std::io::Error::from)?;
        self.node.raft.write_identity(WITNESS_KEY, bytes.into()).await?;
        Ok(true)
    }

    /// Records a rollback, and claims the database for this cluster. The next check shows whether this router or
    /// another has succeeded.
    async fn record_rollback(&self, position: &Position) -> Result<(), StoreError> {
        let RunningRouter { router, store, .. } = &self.node;
        // A router without a quorum may be the remnant of a cluster that has been replaced.
        if !router.has_meta_quorum() {
            return Ok(());
        }
        let rollback = Rollback {
            generation: router.take_generation_after(self.witness.generation).await?,
            recorded_at: clock::now(),
            count: self.witness.rollback_count + 1,
        };
        if store.record_rollback(position.rollback, rollback).await?
            && let Some(marker) = &self.witness.bootstrap_marker
        {
            store.replace_deployment_secret(BOOTSTRAP_MARKER_KEY, position.bootstrap_marker.as_deref(), marker).await?;
        }
        Ok(())
    }
}
