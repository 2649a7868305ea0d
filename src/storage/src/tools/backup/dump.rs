//! Copies PostgreSQL's tables to a new SQLite file. The tables and columns come from the catalogs, so a new one is
//! copied too.

use std::path::Path;

use futures_util::TryStreamExt;
use futures_util::stream::TryChunksError;
use sqlx::postgres::PgRow;
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{AssertSqlSafe, ConnectOptions, Connection, Executor, PgConnection, Row, SqliteConnection};

use crate::database::SQLITE_MIGRATIONS;
use crate::store::message_holders::backfill::RESTART_BACKFILL;
use crate::tools::citus_setup::layout::{self, Layout};
use crate::tools::copy::DERIVED_TABLES;

/// SQLite has its own migrations, fences apply only to the running cluster, and triggers fill the other tables.
const SKIPPED_TABLES: &[&str] = &[
    "_sqlx_migrations",
    "fences",
    "catalog_suffixes",
    "member_suffixes",
    "search_words_deletions",
    "user_index_suffixes",
];
const ROWS_PER_INSERT: usize = 64;
const OWNERS_PER_READ: usize = 200;

/// How SQLite stores a column.
enum StorageClass {
    Integer,
    Blob,
    Text,
}

struct Column {
    quoted_name: String,
    /// Converts the column to its storage class, in PostgreSQL's dialect.
    expression: String,
    class: StorageClass,
}

impl Column {
    fn new(name: &str, postgres_type: &str) -> Self {
        let quoted_name = quote(name);
        let (expression, class) = match postgres_type {
            "boolean" => (format!("{quoted_name}::integer::bigint"), StorageClass::Integer),
            "smallint" | "integer" | "bigint" => (format!("{quoted_name}::bigint"), StorageClass::Integer),
            "bytea" => (quoted_name.clone(), StorageClass::Blob),
            "tsvector" => (format!("array_to_string(tsvector_to_array({quoted_name}), ' ')"), StorageClass::Text),
            _ => (format!("{quoted_name}::text"), StorageClass::Text),
        };
        Self { quoted_name, expression, class }
    }
}

fn quote(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// Creates the schema of `version` in `to`, and fills it. Returns the source's tables that this schema does not have.
pub(super) async fn copy_tables(source: &mut PgConnection, version: i64, to: &Path) -> sqlx::Result<Vec<String>> {
    let mut target = create_target(to, version).await?;
    let sql = "SELECT name FROM pragma_table_list WHERE type = 'table' AND name NOT LIKE 'sqlite%'";
    let tables: Vec<String> = sqlx::query_scalar(sql).fetch_all(&mut target).await?;
    target.execute("BEGIN").await?;
    for table in &tables {
        let is_copied = SKIPPED_TABLES.iter().chain(DERIVED_TABLES).all(|skipped| skipped != table);
        if is_copied {
            copy_table(source, &mut target, table).await?;
        }
    }
    if layout::is_true(source, "to_regclass('inbox_values') IS NOT NULL").await? {
        merge_worker_tables(source, &mut target).await?;
    }
    if layout::is_true(source, "to_regclass('login_attempts') IS NOT NULL").await? {
        merge_login_attempts(source, &mut target).await?;
    }
    // On Citus, the workers' messages can be newer than their index, so the restored database must index them again.
    let has_holders_index = tables.iter().any(|table| table == "message_holders");
    if has_holders_index && Layout::read(source, layout::MESSAGES).await? != Layout::Local {
        target.execute(RESTART_BACKFILL).await?;
    }
    target.execute("COMMIT").await?;
    target.close().await?;
    find_foreign_tables(source, tables).await
}

/// Creates an SQLite file with the schema of `version`.
async fn create_target(path: &Path, version: i64) -> sqlx::Result<SqliteConnection> {
    // PostgreSQL has enforced the foreign keys. The caller syncs the file when it is complete.
    let options = SqliteConnectOptions::new().filename(path).create_if_missing(true).foreign_keys(false);
    let mut target = options.pragma("synchronous", "OFF").pragma("cache_size", "-32768").connect().await?;
    SQLITE_MIGRATIONS.run_direct(Some(version), &mut target, false).await?;
    Ok(target)
}

/// The tables in Vesta's PostgreSQL schema that are neither among `tables` nor one of Vesta's PostgreSQL-only tables.
async fn find_foreign_tables(source: &mut PgConnection, tables: Vec<String>) -> sqlx::Result<Vec<String>> {
    let sql = "SELECT relname::text FROM pg_class WHERE relkind IN ('r', 'p') AND NOT relispartition AND relname::text <> ALL($1) \
               AND relname NOT IN ('archive_cutoffs', 'archive_maintenance', 'inbox_values', 'message_claims', \
               'login_attempts', 'pending_activity') \
               AND obj_description(oid, 'pg_class') IS DISTINCT FROM 'vesta: work table' \
               AND relnamespace = (SELECT relnamespace FROM pg_class WHERE oid = 'accounts'::regclass) ORDER BY 1";
    sqlx::query_scalar(sql).persistent(false).bind(tables).fetch_all(source).await
}

/// Copies the rows that only Citus keeps apart into the tables where other databases have them.
async fn merge_worker_tables(source: &mut PgConnection, target: &mut SqliteConnection) -> sqlx::Result<()> {
    let sql =
        "CREATE TABLE inbox_values (owner, key, value); CREATE TABLE message_claims (owner, account, token, last_id)";
    target.execute(sql).await?;
    for table in layout::CLAIMED_TABLES {
        copy_table(source, target, table).await?;
    }
    // The workers' inbox values and last message ids take precedence over the coordinator's. `secure_delete` overwrites
    // the two temporary tables, so that the file keeps no second copy of their rows.
    let sql = "INSERT INTO account_data SELECT account, key, value FROM inbox_values JOIN logs ON number = owner WHERE account IS NOT NULL \
               ON CONFLICT DO UPDATE SET value = excluded.value; \
               UPDATE logs SET last_id = c.last_id FROM message_claims c WHERE number = owner AND logs.last_id < c.last_id; \
               PRAGMA secure_delete = ON; DROP TABLE inbox_values; DROP TABLE message_claims";
    target.execute(sql).await.map(drop)
}

/// Adds the attempts that only PostgreSQL appends to the entries of `login_history`. A view with a trigger merges each
/// row as it arrives, so that the file does not hold them all.
async fn merge_login_attempts(source: &mut PgConnection, target: &mut SqliteConnection) -> sqlx::Result<()> {
    let sql = "CREATE TEMP VIEW login_attempts (owner, address, method, outcome, attempts, last_at, was_delayed, generation) \
               AS SELECT 0, '', '', '', 0, 0, 0, 0; \
               CREATE TEMP TRIGGER attempt_added INSTEAD OF INSERT ON login_attempts BEGIN \
               INSERT INTO login_history SELECT account, new.last_at / 3600000, new.address, new.method, new.outcome, \
               new.attempts, new.last_at, new.was_delayed, new.generation FROM logs WHERE number = new.owner AND account IS NOT NULL \
               ON CONFLICT DO UPDATE SET attempts = attempts + excluded.attempts, last_at = max(last_at, excluded.last_at), \
               was_delayed = iif(excluded.last_at < last_at, was_delayed, excluded.was_delayed), \
               generation = iif(excluded.last_at < last_at, generation, excluded.generation); END";
    target.execute(sql).await?;
    copy_rows(source, target, "login_attempts", "TRUE").await
}

/// Copies one table. A table that Citus has distributed is read a few owners at a time, because the coordinator buffers
/// each result on its disk. The workers' snapshots are newer than the coordinator's, so this also leaves out owners
/// that the copy of `logs` lacks. A restored database would give their numbers to new accounts.
async fn copy_table(source: &mut PgConnection, target: &mut SqliteConnection, table: &str) -> sqlx::Result<()> {
    let is_by_owner = layout::TABLES.contains(&table) || layout::CLAIMED_TABLES.contains(&table);
    if !is_by_owner || Layout::read(source, table).await? == Layout::Local {
        return copy_rows(source, target, &quote(table), "TRUE").await;
    }
    let mut after = 0;
    loop {
        let sql = format!("SELECT number FROM logs WHERE number > {after} ORDER BY number LIMIT {OWNERS_PER_READ}");
        let owners: Vec<i32> = sqlx::query_scalar(AssertSqlSafe(sql)).persistent(false).fetch_all(&mut *source).await?;
        let Some(last) = owners.last() else { return Ok(()) };
        after = *last;
        let list = Vec::from_iter(owners.iter().map(i32::to_string)).join(", ");
        copy_rows(source, target, table, &format!("owner IN ({list})")).await?;
    }
}

/// Copies the rows of a table that satisfy an SQL condition.
async fn copy_rows(
    source: &mut PgConnection,
    target: &mut SqliteConnection,
    table: &str,
    condition: &str,
) -> sqlx::Result<()> {
    let sql = "SELECT attname::text, atttypid::regtype::text FROM pg_attribute \
               WHERE attrelid = $1::regclass AND attnum > 0 AND NOT attisdropped";
    let columns: Vec<(String, String)> =
        sqlx::query_as(sql).persistent(false).bind(table).fetch_all(&mut *source).await?;
    let columns = Vec::from_iter(columns.iter().map(|(name, postgres_type)| Column::new(name, postgres_type)));
    let expressions = Vec::from_iter(columns.iter().map(|column| column.expression.as_str())).join(", ");
    let sql = format!("SELECT {expressions} FROM {table} WHERE {condition}");
    let rows = sqlx::query(AssertSqlSafe(sql)).persistent(false).fetch(source);
    let mut batches = rows.try_chunks(ROWS_PER_INSERT);
    while let Some(batch) = batches.try_next().await.map_err(|TryChunksError(_rows, error)| error)? {
        insert(target, table, &columns, &batch).await?;
    }
    Ok(())
}

/// Inserts PostgreSQL's rows into SQLite with one statement.
async fn insert(target: &mut SqliteConnection, table: &str, columns: &[Column], rows: &[PgRow]) -> sqlx::Result<()> {
    let names = Vec::from_iter(columns.iter().map(|column| column.quoted_name.as_str())).join(", ");
    let placeholders = format!("({})", vec!["?"; columns.len()].join(", "));
    let values = vec![placeholders; rows.len()].join(", ");
    let mut query =
        sqlx::query::<sqlx::Sqlite>(AssertSqlSafe(format!("INSERT INTO {table} ({names}) VALUES {values}")));
    for row in rows {
        for (index, column) in columns.iter().enumerate() {
            query = match column.class {
                StorageClass::Integer => query.bind(row.try_get::<Option<i64>, _>(index)?),
                StorageClass::Blob => query.bind(row.try_get::<Option<Vec<u8>>, _>(index)?),
                StorageClass::Text => query.bind(row.try_get::<Option<String>, _>(index)?),
            };
        }
    }
    query.execute(target).await.map(drop)
}
