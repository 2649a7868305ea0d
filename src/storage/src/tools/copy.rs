//! Takes snapshots of an SQLite database, and copies them into PostgreSQL.

use std::fmt::Write;
use std::path::Path;

use futures_util::TryStreamExt;
use sqlx::sqlite::{SqliteConnectOptions, SqliteRow};
use sqlx::{AssertSqlSafe, ConnectOptions, Connection, Executor, PgConnection, Row, SqliteConnection};

use crate::database::Database;
use crate::database::session::LIFT_TIMEOUTS;
use crate::fault::{DatabaseFault, OpenError};
use crate::store::SqlStore;
use crate::store::message_holders::backfill::RESTART_BACKFILL;

/// The tables to copy, in an order that satisfies their foreign keys. `fences` is left out, because its fencing tokens
/// apply only to the old cluster's shard leaders.
const COPIED_TABLES: &[&str] = &[
    "accounts",
    "account_ids",
    "credentials",
    "roster_items",
    "account_data",
    "collection_items",
    "logs",
    "log_entries",
    "message_holders",
    "search_entries",
    "pending_removals",
    "pending_renames",
    "recent_renames",
    "account_locks",
    "account_properties",
    "account_activity",
    "login_history",
    "recovery_emails",
    "admin_roles",
    "sso_roles",
    "admin_tokens",
    "admin_counters",
    "audit_log",
    "pending_erasures",
    "runtime_settings",
    "statistics",
    "directory_state",
    "webhook_deliveries",
    "idempotency_keys",
    "bridge_reports",
    "deployment_secrets",
];
/// The tables that are never copied, because the target's triggers fill them or they concern only running routers.
pub(crate) const DERIVED_TABLES: &[&str] = &[
    "account_counts",
    "account_states",
    "audit_mentions",
    "cache_invalidations",
    "catalog_entries",
    "catalog_sizes",
    "group_changes",
    "group_members",
    "group_sizes",
    "group_viewers",
    "inbox_chats",
    "inbox_domains",
    "inbox_totals",
    "settings_changes",
    "user_index",
    "value_mentions",
];
/// The name of the deployment secret that ties a database to its cluster's Raft logs. It is not copied.
pub(crate) const CLUSTER_SECRET_NAME: &str = "cluster";
const CHUNK_BYTES: usize = 1 << 20;

/// Why a snapshot or a copy has failed.
#[derive(Debug, thiserror::Error)]
pub enum CopyError {
    /// The SQLite database cannot be brought to this version's schema.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// A statement has failed.
    #[error(transparent)]
    Sql(#[from] sqlx::Error),
    /// The target is not PostgreSQL.
    #[error("the target must be PostgreSQL: set storage.url")]
    NotPostgres,
    /// The target database already has accounts.
    #[error(
        "the PostgreSQL database has accounts already; use an empty database, or --overwrite to delete all that is in it"
    )]
    NotEmpty,
}

impl From<DatabaseFault> for CopyError {
    fn from(fault: DatabaseFault) -> Self {
        Self::Open(fault.into())
    }
}

/// Writes a consistent copy of an SQLite database to a new or empty file, also while a server uses the database.
pub async fn snapshot(database: &Path, to: &Path) -> Result<(), CopyError> {
    let mut source = SqliteConnectOptions::new().filename(database).read_only(true).connect().await?;
    sqlx::query("VACUUM INTO $1").bind(to.to_string_lossy()).execute(&mut source).await?;
    Ok(source.close().await?)
}

/// An SQLite database that is about to be copied.
pub struct SqliteCopy {
    source: SqliteConnection,
    /// Each table with its number of rows.
    pub tables: Vec<(&'static str, u64)>,
}

impl SqliteCopy {
    /// Opens a [`snapshot`], and migrates it to this version's schema.
    pub async fn open(snapshot: &Path) -> Result<Self, CopyError> {
        Database::sqlite(snapshot).migrate().await?;
        let mut source = SqliteConnectOptions::new().filename(snapshot).connect().await?;
        let mut tables = Vec::new();
        sqlx::query("DELETE FROM deployment_secrets WHERE name = $1")
            .bind(CLUSTER_SECRET_NAME)
            .execute(&mut source)
            .await?;
        for &table in COPIED_TABLES {
            let count: i64 =
                source.fetch_one(AssertSqlSafe(format!("SELECT COUNT(*) FROM {table}"))).await?.try_get(0)?;
            tables.push((table, count.unsigned_abs()));
        }
        Ok(Self { source, tables })
    }

    /// Copies all tables in one transaction. `progress` is called with the number of rows sent since its previous call.
    pub async fn run(
        mut self,
        target: &SqlStore,
        overwrite: bool,
        dry_run: bool,
        progress: &dyn Fn(u64),
    ) -> Result<(), CopyError> {
        let Database::Postgres(server) = &*target.database else { return Err(CopyError::NotPostgres) };
        let mut target = server.connect_unconfigured().await?;
        if !overwrite && target.fetch_optional("SELECT 1 FROM accounts LIMIT 1").await?.is_some() {
            return Err(CopyError::NotEmpty);
        }
        if !dry_run {
            target.execute("BEGIN").await?;
            target.execute(LIFT_TIMEOUTS).await?;
            self.replace_tables(&mut target, progress).await?;
            target.execute("COMMIT").await?;
        }
        self.source.close().await?;
        Ok(target.close().await?)
    }

    /// Replaces the content of all tables, in the caller's transaction.
    pub(crate) async fn replace_tables(
        &mut self,
        target: &mut PgConnection,
        progress: &dyn Fn(u64),
    ) -> Result<(), sqlx::Error> {
        clear_tables(target).await?;
        for &table in COPIED_TABLES {
            copy_table(&mut self.source, target, table, progress).await?;
        }
        // The source may have messages that an earlier release has written without adding them to the index
        // `message_holders`, so that index is filled again.
        target.execute(RESTART_BACKFILL).await?;
        raise_counters(&mut self.source, target).await?;
        raise_sequences(target).await
    }
}

/// Deletes all data in the target, except for the secret that ties it to its cluster.
async fn clear_tables(target: &mut PgConnection) -> Result<(), sqlx::Error> {
    // The old content's retention must not expire the new content, and work tables must not keep its messages.
    target.execute("SELECT archive_discard_rewrite(); DELETE FROM archive_cutoffs").await?;
    let mut tables = [COPIED_TABLES, DERIVED_TABLES].concat();
    tables.retain(|table| *table != "deployment_secrets");
    tables.extend(["archive_cutoffs", "inbox_values", "message_claims", "login_attempts", "pending_activity"]);
    let truncate = format!("TRUNCATE {}", tables.join(", "));
    target.execute(AssertSqlSafe(truncate)).await?;
    sqlx::query("DELETE FROM deployment_secrets WHERE name <> $1")
        .persistent(false)
        .bind(CLUSTER_SECRET_NAME)
        .execute(&mut *target)
        .await?;
    Ok(())
}

/// Raises the target's counters to the source's values. They never fall: for example, temporary rooms record the
/// generation of the Raft group that they were created in, so the new cluster must continue with a higher one.
async fn raise_counters(source: &mut SqliteConnection, target: &mut PgConnection) -> Result<(), sqlx::Error> {
    let counters: Vec<(String, i64)> =
        sqlx::query_as("SELECT name, value FROM deployment_counters").fetch_all(source).await?;
    for (name, value) in counters {
        let sql = "INSERT INTO deployment_counters VALUES ($1, $2) \
                       ON CONFLICT (name) DO UPDATE SET value = GREATEST(deployment_counters.value, excluded.value)";
        sqlx::query(sql).persistent(false).bind(name).bind(value).execute(&mut *target).await?;
    }
    Ok(())
}

/// Moves the target's sequences past the copied rows. A rollback does not undo `setval`, so a sequence is never
/// lowered.
async fn raise_sequences(target: &mut PgConnection) -> Result<(), sqlx::Error> {
    for (table, column) in [("logs", "number"), ("audit_log", "id")] {
        let sequence = format!("pg_get_serial_sequence('{table}', '{column}')");
        let sql = format!("SELECT setval({sequence}, GREATEST(MAX({column}), nextval({sequence}))) FROM {table}");
        target.execute(AssertSqlSafe(sql)).await?;
    }
    Ok(())
}

/// Streams one table to PostgreSQL with `COPY`.
async fn copy_table(
    source: &mut SqliteConnection,
    target: &mut PgConnection,
    table: &str,
    progress: &dyn Fn(u64),
) -> Result<(), sqlx::Error> {
    let sql = "SELECT attname::text, atttypid::regtype::text FROM pg_attribute WHERE attrelid = $1::regclass AND attnum > 0 AND NOT attisdropped";
    let columns: Vec<(String, String)> =
        sqlx::query_as(sql).persistent(false).bind(table).fetch_all(&mut *target).await?;
    let names = Vec::from_iter(columns.iter().map(|(name, _)| format!("\"{name}\""))).join(", ");
    let mut copy = target.copy_in_raw(&format!("COPY {table} ({names}) FROM STDIN")).await?;
    let mut rows = source.fetch(AssertSqlSafe(format!("SELECT {names} FROM {table}")));
    let mut chunk = String::new();
    let mut count = 0;
    while let Some(row) = rows.try_next().await? {
        for (index, (_, kind)) in columns.iter().enumerate() {
            write_value(&mut chunk, &row, index, kind)?;
            let is_last_column = index + 1 == columns.len();
            chunk.push(if is_last_column { '\n' } else { '\t' });
        }
        count += 1;
        if chunk.len() >= CHUNK_BYTES {
            copy.send(std::mem::take(&mut chunk).into_bytes()).await?;
            progress(std::mem::take(&mut count));
        }
    }
    copy.send(chunk.into_bytes()).await?;
    progress(count);
    copy.finish().await.map(drop)
}

/// Appends a value in the text format of PostgreSQL's `COPY`. SQLite's 0 and 1 are valid booleans there, and the search
/// index's word lists are valid `tsvector`s.
fn write_value(out: &mut String, row: &SqliteRow, index: usize, kind: &str) -> Result<(), sqlx::Error> {
    match row.try_get_unchecked::<Option<&[u8]>, _>(index)? {
        None => out.push_str("\\N"),
        Some(bytes) if kind == "bytea" => {
            out.push_str("\\\\x");
            for byte in bytes {
                let hex_digits = [byte >> 4, byte & 15];
                out.extend(hex_digits.into_iter().filter_map(|digit| char::from_digit(digit.into(), 16)));
            }
        }
        Some(bytes) => {
            for character in String::from_utf8_lossy(bytes).chars() {
                match character {
                    '\\' | '\t' | '\n' | '\r' => {
                        write!(out, "{}", character.escape_default()).expect("writing to a String cannot fail")
                    }
                    _ => out.push(character),
                }
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn every_table_of_the_schema_is_copied_or_left_out_on_purpose() {
        let directory = tempfile::tempdir().unwrap();
        let mut copy = SqliteCopy::open(&directory.path().join("vesta.db")).await.unwrap();
        let sql = "SELECT name FROM sqlite_schema WHERE type = 'table' AND name NOT LIKE '%sql%' AND name NOT LIKE 'search_words%' ORDER BY name";
        let mut tables: Vec<String> = sqlx::query_scalar(sql).fetch_all(&mut copy.source).await.unwrap();
        tables.retain(|table| COPIED_TABLES.iter().chain(DERIVED_TABLES).all(|it| it != table));
        assert_eq!(
            tables,
            [
                "backfills",
                "catalog_suffixes",
                "deployment_counters",
                "fences",
                "member_suffixes",
                "user_index_suffixes"
            ]
        );
    }
}
