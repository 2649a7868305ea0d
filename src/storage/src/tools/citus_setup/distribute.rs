//! Moves the archive's tables from the Citus coordinator to its workers. A *shard* here is a Citus shard of a table. An
//! *online* copy lets routers keep writing, and a copy under a lock blocks them.
//!
//! Each step commits by itself, and Citus's catalogs show which steps remain, so another run continues an interrupted
//! one.

use sqlx::{Executor, PgConnection};

use super::layout::{self, Layout, MESSAGES, TABLES};
use super::{DistributeError, requirements};
use crate::database::migrations::SchemaEditor;
use crate::database::postgres::Server;
use crate::database::{PoolMode, PostgresOptions};
use crate::fault::OpenError;

/// Each shard has a table for every partition, and a batch of writes takes a statement for each shard that it touches.
/// The default is therefore low, but lets the number of workers grow fourfold.
const SHARDS_PER_WORKER: u32 = 4;
const DEFAULT_SHARDS_MIN: u32 = 16;
/// An archive with at most this many messages is copied under a lock, which takes no longer than the last phase of an
/// online copy.
const SMALL_ARCHIVE_ROWS: u32 = 10_000;
/// How long an online copy waits for running writes at its end. After a timeout, the copy begins again.
const ONLINE_LOCK_TIMEOUT: &str = "4s";
/// The statements that begin a transaction which hands tables to Citus. They make Citus use one connection for each
/// worker instead of one for each shard. They also abandon a rewrite of partitions, whose triggers Citus refuses, and
/// drop a foreign key that cannot span nodes.
const PRELUDE: &str = "SET LOCAL citus.multi_shard_modify_mode = 'sequential'; SET LOCAL citus.shard_replication_factor = 1; \
    SELECT archive_discard_rewrite(); DO 'BEGIN ALTER TABLE message_holders DROP CONSTRAINT IF EXISTS message_holders_owner_fkey; END';";

type Result<T> = std::result::Result<T, DistributeError>;

/// How to distribute the archive.
#[derive(Clone, Copy, Debug, Default)]
pub struct DistributeOptions {
    /// The number of shards. By default, it follows from the number of workers.
    pub shards: Option<u32>,
    /// Blocks writes during the copy, also while routers run.
    pub blocks_writes: bool,
}

/// A step that is about to begin.
#[derive(Clone, Copy, Debug)]
pub enum Step {
    /// Copies all tables while writes wait.
    CopyUnderLock,
    /// Copies this table while writes continue.
    CopyOnline(&'static str),
    /// Deletes the coordinator's copy of this table.
    FreeLocalCopy(&'static str),
}

/// Migrates the schema and distributes the archive, unless that is done. Returns the number of shards.
pub async fn distribute(
    url: &str,
    postgres: &PostgresOptions,
    options: DistributeOptions,
    report: &(dyn Fn(Step) + Sync),
) -> Result<u32> {
    let server = Server::new(url, postgres)?;
    let mut connection = server.connect_unconfigured().await.map_err(OpenError::from)?;
    requirements::check_coordinator(&mut connection).await?;
    requirements::check_role(&mut connection).await?;
    server.migrate(|| ()).await.map_err(OpenError::from)?;
    let is_done = remaining_tables(&mut connection).await?.is_empty();
    let has_routers = !is_done && requirements::check_routers(&mut connection).await?;
    drop(connection);

    let mut distributor = Distributor { editor: SchemaEditor::lock(&server).await?, options, has_routers, report };
    let outcome = distributor.run(postgres.pool_mode).await;
    distributor.editor.unlock().await;
    outcome
}

/// The tables that are not distributed yet.
async fn remaining_tables(connection: &mut PgConnection) -> Result<Vec<&'static str>> {
    let mut remaining = Vec::new();
    for table in TABLES {
        match Layout::read(connection, table).await? {
            Layout::Local | Layout::Registered => remaining.push(table),
            Layout::Distributed { .. } => {}
            Layout::Foreign => return Err(DistributeError::ForeignLayout(table)),
        }
    }
    Ok(remaining)
}

/// Runs the steps of a distribution while it holds the schema's lock.
struct Distributor<'a> {
    editor: SchemaEditor,
    options: DistributeOptions,
    has_routers: bool,
    report: &'a (dyn Fn(Step) + Sync),
}

impl Distributor<'_> {
    async fn run(&mut self, pool_mode: PoolMode) -> Result<u32> {
        if pool_mode == PoolMode::Session {
            // Lifts the role's time limits, and makes the server cancel a copy if this process is killed.
            let sql = "SET client_connection_check_interval = '1s'; SELECT set_config(name, '0', false) FROM pg_settings \
                       WHERE name IN ('statement_timeout', 'transaction_timeout')";
            self.editor.connection.execute(sql).await?;
        }
        if !remaining_tables(&mut self.editor.connection).await?.is_empty() {
            requirements::check_workers(&mut self.editor.connection).await?;
            // The backend of a killed run may still be copying. This lock waits for it, and blocks no reads or writes.
            let sql = format!("LOCK TABLE {} IN SHARE UPDATE EXCLUSIVE MODE", TABLES.join(", "));
            self.editor.transaction("waiting for an earlier run", &sql).await?;
        }
        let shards = self.shard_count().await?;
        self.copy(shards).await?;
        self.editor.transaction("distributing the archive", "SELECT archive_complete_distribution()").await?;
        self.free_local_copies().await?;
        Ok(shards)
    }

    /// The number of shards: that of an earlier run, the requested one, or the default.
    async fn shard_count(&mut self) -> Result<u32> {
        match (Layout::read(&mut self.editor.connection, MESSAGES).await?, self.options.shards) {
            (Layout::Distributed { shards }, Some(wanted)) if wanted != shards => {
                Err(DistributeError::OtherShardCount(shards))
            }
            (Layout::Distributed { shards }, _) | (_, Some(shards)) => Ok(shards),
            (_, None) => {
                let workers = requirements::check_workers(&mut self.editor.connection).await?;
                Ok(DEFAULT_SHARDS_MIN.max(workers * SHARDS_PER_WORKER))
            }
        }
    }

    /// Copies the remaining tables to the workers. Blocks writes only if that is requested, brief or harmless.
    async fn copy(&mut self, shards: u32) -> Result<()> {
        let tables = remaining_tables(&mut self.editor.connection).await?;
        if tables.is_empty() {
            return Ok(());
        }
        let is_small = format!("NOT EXISTS (SELECT 1 FROM {MESSAGES} LIMIT 1 OFFSET {SMALL_ARCHIVE_ROWS})");
        if self.options.blocks_writes || layout::is_true(&mut self.editor.connection, &is_small).await? {
            return self.copy_under_lock(&tables, shards).await;
        }
        match self.copy_online(&tables, shards).await {
            // Without running routers, blocking writes does no harm.
            Err(DistributeError::NotOnline(_)) if !self.has_routers => self.copy_under_lock(&tables, shards).await,
            outcome => outcome,
        }
    }

    async fn copy_under_lock(&mut self, tables: &[&'static str], shards: u32) -> Result<()> {
        (self.report)(Step::CopyUnderLock);
        // Take all locks first, so that a lock timeout does not waste a copy.
        let mut sql = format!("{PRELUDE} LOCK TABLE {} IN EXCLUSIVE MODE;", tables.join(", "));
        for table in tables {
            sql += &format!("SELECT create_distributed_table({});", arguments(table, shards));
        }
        self.editor.transaction("distributing the archive", &sql).await?;
        Ok(())
    }

    async fn copy_online(&mut self, tables: &[&'static str], shards: u32) -> Result<()> {
        requirements::check_online_copy(&mut self.editor.connection).await?;
        self.register(tables).await?;
        for table in tables {
            (self.report)(Step::CopyOnline(table));
            let sql = format!(
                "SELECT set_config('lock_timeout', '{ONLINE_LOCK_TIMEOUT}', true), \
                 set_config('citus.shard_replication_factor', '1', true), create_distributed_table_concurrently({})",
                arguments(table, shards)
            );
            self.editor.statement("distributing the archive", &sql).await?;
        }
        Ok(())
    }

    /// Turns each table into one shard. An online copy would do this itself, but on another connection and without a
    /// lock timeout.
    async fn register(&mut self, tables: &[&'static str]) -> Result<()> {
        let mut sql = PRELUDE.to_owned();
        for table in tables {
            if Layout::read(&mut self.editor.connection, table).await? == Layout::Local {
                sql += &format!("SELECT citus_add_local_table_to_metadata('{table}');");
            }
        }
        self.editor.transaction("registering the archive with Citus", &sql).await?;
        Ok(())
    }

    /// Deletes the rows that the distributed tables have left on the coordinator.
    async fn free_local_copies(&mut self) -> Result<()> {
        let purpose = "deleting the coordinator's copy";
        for table in TABLES {
            if layout::has_local_copy(&mut self.editor.connection, table).await? {
                (self.report)(Step::FreeLocalCopy(table));
                let sql = format!("SELECT truncate_local_data_after_distributing_table('{table}')");
                self.editor.transaction(purpose, &sql).await?;
            }
        }
        // Drops the shard that an online copy has read. If that is still in use, Citus drops it later by itself.
        Ok(self.editor.statement(purpose, "CALL citus_cleanup_orphaned_resources()").await?)
    }
}

/// The arguments of `create_distributed_table` and of its concurrent form.
fn arguments(table: &str, shards: u32) -> String {
    match table {
        MESSAGES => format!("'{table}', 'owner', colocate_with => 'none', shard_count => {shards}"),
        _ => format!("'{table}', 'owner', colocate_with => '{MESSAGES}'"),
    }
}
