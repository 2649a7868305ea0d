//! Migrates PostgreSQL's schema while other nodes use it. `docs/developers/migrations.md` describes how to write a
//! migration.
//!
//! - [`steps`] splits a migration into transactions, index builds and backfills.
//! - [`lock`] admits one migrator at a time, and finds the sessions that block it.
//! - [`editor`] runs a transaction with a short lock timeout until it succeeds.
//! - [`index`] builds an index concurrently.
//!
//! Applied migrations are recorded in sqlx's table, which earlier releases read. All statements use the simple query
//! protocol, so they pass any connection pooler.

mod editor;
mod index;
mod lock;
#[cfg(test)]
mod rules;
mod steps;

use sqlx::migrate::Migration;
use sqlx::{Executor, PgConnection, Row};
use tokio::time::Instant;
use tracing::{debug, info};

pub(crate) use editor::SchemaEditor;
use lock::{MigrationLock, fetch};
use steps::{Step, isolated};

use super::Database;
use super::postgres::Server;
use super::schema::{POSTGRES_MIGRATIONS, migrate_sqlite};
use crate::fault::DatabaseFault;

/// Earlier releases apply the migrations up to this one with sqlx's migrator. Each must therefore stay one transaction.
const LAST_SQLX_VERSION: i64 = 8;
/// The key of sqlx's advisory lock is this factor times the CRC-32 of the database's name.
const SQLX_LOCK_FACTOR: i64 = 0x3d32_ad9e;

const CREATE_HISTORY: &str = "CREATE TABLE _sqlx_migrations (version BIGINT PRIMARY KEY, \
    description TEXT NOT NULL, installed_on TIMESTAMPTZ NOT NULL DEFAULT now(), success BOOLEAN NOT NULL, \
    checksum BYTEA NOT NULL, execution_time BIGINT NOT NULL)";

/// Returns a row while `pg_restore` is connected or the schema is incomplete. A dump adds its foreign keys after all
/// rows and indexes.
pub(crate) const SELECT_IF_BEING_RESTORED: &str = "SELECT 1 \
    WHERE NOT EXISTS (SELECT 1 FROM pg_constraint WHERE conrelid = to_regclass('roster_items') AND contype = 'f') \
    OR EXISTS (SELECT 1 FROM pg_stat_activity WHERE datname = current_database() AND application_name = 'pg_restore')";
/// Why a router waits for a database without a complete schema, and the remedies.
pub const INCOMPLETE: &str = "the database is empty or being restored. Complete the restore, correct storage.url, \
    or run `vesta migrate` to continue without data";

impl Database {
    /// Migrates the schema to this version. Several nodes may do so at once: on PostgreSQL an advisory lock serializes
    /// them. Migrations applied by a newer version are ignored, so that old and new nodes can run together.
    pub(crate) async fn migrate(&self) -> Result<(), DatabaseFault> {
        self.migrate_announced(|| ()).await
    }

    /// Like [`Database::migrate`], and calls `announce` before it applies or waits for a migration.
    pub(crate) async fn migrate_announced(&self, announce: impl FnOnce()) -> Result<(), DatabaseFault> {
        match self {
            Database::Sqlite { options, .. } => {
                announce();
                migrate_sqlite(options).await
            }
            Database::Postgres(server) => server.migrate(announce).await,
        }
    }
}

impl Server {
    /// Checks that the database is usable, and applies the missing migrations. If none is missing, the role needs no
    /// right to change the schema.
    pub(crate) async fn migrate(&self, announce: impl FnOnce()) -> Result<(), DatabaseFault> {
        let mut connection = self.connect_checked().await?;
        if missing(&mut connection).await?.is_empty() {
            return Ok(());
        }
        if self.options.expects_schema && connection.fetch_optional(SELECT_IF_BEING_RESTORED).await?.is_some() {
            return Err(DatabaseFault::Unavailable(INCOMPLETE.into()));
        }
        drop(connection);
        announce();
        Box::pin(run(self)).await
    }
}

/// Whether the table of applied migrations exists.
async fn has_history(connection: &mut PgConnection) -> Result<bool, DatabaseFault> {
    // Unlike `to_regclass`, a scan of the catalog sees a table that was created during this transaction.
    let sql =
        "SELECT FROM pg_tables WHERE tablename = '_sqlx_migrations' AND schemaname = ANY (current_schemas(false))";
    Ok(!fetch(connection, sql).await?.is_empty())
}

/// The migrations that the database lacks. Those of newer releases are ignored.
pub(crate) async fn missing(connection: &mut PgConnection) -> Result<Vec<&'static Migration>, DatabaseFault> {
    let mut missing: Vec<_> = POSTGRES_MIGRATIONS.iter().collect();
    if !has_history(connection).await? {
        return Ok(missing);
    }
    for row in fetch(connection, "SELECT version, success, checksum FROM _sqlx_migrations").await? {
        let version: i64 = row.try_get("version")?;
        let Some(position) = missing.iter().position(|it| it.version == version) else { continue };
        let checksum: Vec<u8> = row.try_get("checksum")?;
        let has_succeeded: bool = row.try_get("success")?;
        let migration = missing.remove(position);
        if !has_succeeded || checksum != *migration.checksum {
            return Err(DatabaseFault::Broken(format!(
                "migration {version} is recorded in _sqlx_migrations as failed or with another checksum. Check that \
                 storage.url names the database of a Vesta release, or restore a backup"
            )));
        }
    }
    Ok(missing)
}

/// Applies the missing migrations, however long they take. Several nodes may call this at once, and any of them may be
/// killed.
async fn run(server: &Server) -> Result<(), DatabaseFault> {
    match create_or_upgrade(server).await {
        Err(DatabaseFault::Refused(reason)) => Err(DatabaseFault::Unsuitable(format!(
            "its schema is missing or out of date, and this role may not change it ({reason}). Run `vesta migrate` as the \
             role that owns the schema"
        ))),
        outcome => outcome,
    }
}

/// Upgrades an existing schema step by step, or creates a new one in a single transaction. If an earlier release
/// creates the schema at the same time, this starts again and upgrades that schema.
async fn create_or_upgrade(server: &Server) -> Result<(), DatabaseFault> {
    loop {
        let mut lock = MigrationLock::acquire(server.connect_unconfigured().await?).await?;
        let sqlx_lock = sqlx_lock_statement(&mut lock.connection).await?;
        if missing(&mut lock.connection).await?.is_empty() {
            lock.release().await;
            return Ok(());
        }
        if has_history(&mut lock.connection).await? {
            let mut editor = SchemaEditor::with_lock(server, lock).await?;
            let outcome = upgrade(&mut editor, &sqlx_lock).await;
            editor.unlock().await;
            return outcome;
        }
        fetch(&mut lock.connection, &sqlx_lock).await?;
        // An earlier release may have created its schema meanwhile.
        if !has_history(&mut lock.connection).await? {
            return create(&mut SchemaEditor::in_transaction_of(lock)).await;
        }
        lock.release().await;
    }
}

/// Applies all migrations to an empty database, and commits the editor's transaction.
async fn create(editor: &mut SchemaEditor) -> Result<(), DatabaseFault> {
    fetch(&mut editor.connection, CREATE_HISTORY).await?;
    for migration in POSTGRES_MIGRATIONS.iter() {
        apply(editor, migration, "").await?;
    }
    fetch(&mut editor.connection, "COMMIT").await.map(drop)
}

/// Applies the missing migrations one by one. `sqlx_lock` comes from [`sqlx_lock_statement`].
async fn upgrade(editor: &mut SchemaEditor, sqlx_lock: &str) -> Result<(), DatabaseFault> {
    for migration in missing(&mut editor.connection).await? {
        let version = migration.version;
        info!(version, name = %migration.description, "applying a migration");
        let lock_statement = if version <= LAST_SQLX_VERSION { sqlx_lock } else { "" };
        match apply(editor, migration, lock_statement).await {
            // The failure is harmless if the migrator of an earlier release has applied this migration meanwhile.
            Err(DatabaseFault::Broken(reason)) => {
                let is_still_missing = missing(&mut editor.connection).await?.iter().any(|it| it.version == version);
                if is_still_missing {
                    return Err(DatabaseFault::Broken(format!(
                        "migration {version} failed: {reason}. Remove the cause, and run `vesta migrate` to continue"
                    )));
                }
                debug!(version, reason, "another node has applied the migration");
            }
            outcome => outcome?,
        }
    }
    Ok(())
}

/// Excludes the migrators of earlier releases for one transaction. They hold a snapshot while they wait for this lock,
/// and a concurrent index build waits for older snapshots, so holding the lock during a build would deadlock.
async fn sqlx_lock_statement(connection: &mut PgConnection) -> Result<String, DatabaseFault> {
    let database: String = connection.fetch_one("SELECT current_database()::text").await?.try_get(0)?;
    let key = SQLX_LOCK_FACTOR * i64::from(crc32fast::hash(database.as_bytes()));
    Ok(format!("SELECT pg_advisory_xact_lock({key});"))
}

/// Runs a migration's steps. If the last one is a transaction, it also records the migration, and so runs only once.
async fn apply(editor: &mut SchemaEditor, migration: &Migration, sqlx_lock: &str) -> Result<(), DatabaseFault> {
    let started = Instant::now();
    let purpose = format!("migration {}", migration.version);
    let mut steps = steps::parse(migration.sql.as_str()).map_err(DatabaseFault::Broken)?;
    let last_transaction = match steps.pop_if(|step| matches!(step, Step::Transaction(_))) {
        Some(Step::Transaction(sql)) => isolated(&sql),
        _ => String::new(),
    };
    for step in &steps {
        match step {
            Step::Transaction(sql) => drop(editor.transaction(&purpose, &isolated(sql)).await?),
            Step::Index(index) => index::build(editor, index).await?,
            Step::Batches(sql) => backfill(editor, &purpose, sql).await?,
        }
    }
    let record = record_statement(migration, started);
    editor.transaction(&purpose, &format!("{sqlx_lock} {record}\n{last_transaction}")).await.map(drop)
}

/// Repeats a statement that reads the setting `vesta.cursor` and returns its next value, until that is NULL.
async fn backfill(editor: &mut SchemaEditor, purpose: &str, sql: &str) -> Result<(), DatabaseFault> {
    let mut next = Some(String::new());
    while let Some(cursor) = next {
        let batch = format!("SET LOCAL vesta.cursor = {};\n{sql}", literal(&cursor));
        let rows = editor.transaction(purpose, &batch).await?;
        next = match rows.last() {
            Some(row) => row.try_get(0)?,
            None => None,
        };
    }
    Ok(())
}

/// The statement that records a migration as applied.
fn record_statement(migration: &Migration, started: Instant) -> String {
    let checksum = hex::encode(&migration.checksum);
    format!(
        "INSERT INTO _sqlx_migrations (version, description, success, checksum, execution_time) \
         VALUES ({}, {}, TRUE, decode('{checksum}', 'hex'), {});",
        migration.version,
        literal(&migration.description),
        started.elapsed().as_nanos()
    )
}

/// Quotes text for SQL, whatever `standard_conforming_strings` is.
pub(crate) fn literal(text: &str) -> String {
    format!("E'{}'", text.replace('\\', "\\\\").replace('\'', "''"))
}
