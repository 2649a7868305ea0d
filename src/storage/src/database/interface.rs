//! The types that run a statement on either database.

use std::fs::File;
use std::future::Future;
use std::io;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use sqlx::pool::PoolConnection;
use sqlx::postgres::{PgRow, Postgres};
use sqlx::query::Query;
use sqlx::sqlite::{Sqlite, SqliteConnectOptions, SqliteJournalMode, SqlitePoolOptions, SqliteRow, SqliteSynchronous};
use sqlx::{Arguments, ConnectOptions, Decode, Encode, Executor, Row as _, Type};
use tokio::time::timeout;
use vesta_xmpp::{BareJid, Jid};

use super::session::{DedicatedConnection, Profile};
use super::{PostgresOptions, postgres};
use crate::fault::{DatabaseFault, OpenError};
use crate::metrics::METRICS;

/// The client-side timeout for one statement, or for one transaction of a writer.
pub(crate) const OPERATION_TIMEOUT: Duration = Duration::from_secs(15);

/// The size of the read connection pool on SQLite.
const SQLITE_READER_COUNT: u32 = 4;
/// How long SQLite waits for another writer.
const SQLITE_BUSY_TIMEOUT: Duration = Duration::from_secs(5);

/// The page cache of each SQLite reader, in KiB (hence negative). It holds the upper levels of the B-trees. The
/// kernel's page cache holds the rest, shared by all readers.
const SQLITE_READER_CACHE_SIZE: &str = "-512";

/// The page cache of the SQLite writer, in KiB (hence negative). It holds more than the pages that a maximum-size batch
/// changes. With a smaller cache, pages spill to the write-ahead log and are read back within one transaction.
const SQLITE_WRITER_CACHE_SIZE: &str = "-16384";

/// The size of the write-ahead log, in pages, at which the writer checkpoints the remaining pages and restarts the log.
/// This is 64 MiB, about one second of writes at full load. See also [`crate::writes::checkpoint`].
const SQLITE_CHECKPOINT_PAGES: &str = "16000";

/// A parameter of a statement.
#[derive(Clone, Copy)]
pub(crate) enum Value<'a> {
    Integer(i64),
    Boolean(bool),
    /// A JID, bound as text without copying.
    Jid(&'a Jid),
    Text(&'a str),
    OptionalText(Option<&'a str>),
    Bytes(&'a [u8]),
    OptionalBytes(Option<&'a [u8]>),
}

impl Value<'_> {
    /// Converts to an SQL integer, saturating at 2^63−1. Larger numbers occur only as "no upper bound".
    pub(crate) fn from_u64(number: u64) -> Self {
        Value::Integer(i64::try_from(number).unwrap_or(i64::MAX))
    }

    /// The value's approximate encoded size in bytes.
    pub(super) fn size_bytes(&self) -> usize {
        /// An allowance for a length prefix and a value of fixed size.
        const FIXED_BYTES: usize = 12;
        let variable_bytes = match self {
            Value::Integer(_) | Value::Boolean(_) => 0,
            Value::Jid(jid) => jid.as_str().len(),
            Value::Text(text) => text.len(),
            Value::OptionalText(text) => text.map_or(0, str::len),
            Value::Bytes(bytes) => bytes.len(),
            Value::OptionalBytes(bytes) => bytes.map_or(0, <[u8]>::len),
        };
        variable_bytes + FIXED_BYTES
    }
}

/// A row of a result.
pub(crate) enum Row {
    Sqlite(SqliteRow),
    Postgres(PgRow),
}

impl Row {
    /// The value of a column.
    pub(crate) fn get<T>(&self, column: &'static str) -> Result<T, DatabaseFault>
    where
        T: Type<Sqlite> + Type<Postgres>,
        T: for<'r> Decode<'r, Sqlite> + for<'r> Decode<'r, Postgres>,
    {
        Ok(match self {
            Row::Sqlite(row) => row.try_get(column)?,
            Row::Postgres(row) => row.try_get(column)?,
        })
    }

    /// The value of a non-negative integer column.
    pub(crate) fn get_u64(&self, column: &'static str) -> Result<u64, DatabaseFault> {
        let number: i64 = self.get(column)?;
        u64::try_from(number)
            .map_err(|_| DatabaseFault::Broken(format!("the column {column} holds the number {number}")))
    }
}

/// The connection options and pool of a SQLite or PostgreSQL database.
pub(crate) enum Database {
    Sqlite { options: Box<SqliteConnectOptions>, pool: sqlx::SqlitePool, file: SyncHandle },
    Postgres(postgres::Server),
}

impl Database {
    /// A SQLite database. The file is created if it is missing.
    pub(crate) fn sqlite(path: &Path) -> Self {
        let options = SqliteConnectOptions::new()
            .filename(path)
            .create_if_missing(true)
            .journal_mode(SqliteJournalMode::Wal)
            // In WAL mode, `synchronous = NORMAL` loses the last commits on power loss. Each commit must be on disk
            // before it is acknowledged (P1).
            .synchronous(SqliteSynchronous::Full)
            .busy_timeout(SQLITE_BUSY_TIMEOUT)
            // Overwrites deleted rows, so that an erased account's data does not stay in free pages.
            .pragma("secure_delete", "ON")
            .foreign_keys(true);
        let readers = options.clone().pragma("cache_size", SQLITE_READER_CACHE_SIZE);
        let options = options
            .pragma("cache_size", SQLITE_WRITER_CACHE_SIZE)
            .pragma("wal_autocheckpoint", SQLITE_CHECKPOINT_PAGES)
            // A statement that changes many rows journals the original pages in case it fails. By default, that journal
            // spills to a file above 64 KiB, which costs a quarter of a busy writer's CPU. See also
            // `BulkStatement::new`.
            .pragma("temp_store", "MEMORY");
        let pool = SqlitePoolOptions::new()
            .max_connections(SQLITE_READER_COUNT)
            .test_before_acquire(false)
            .after_connect(|connection, _| Box::pin(count_steps(connection)))
            .connect_lazy_with(readers);
        Database::Sqlite { options: Box::new(options), pool, file: SyncHandle::default() }
    }

    /// A PostgreSQL database. The server need not be reachable yet.
    pub(crate) fn postgres(url: &str, options: &PostgresOptions) -> Result<Self, OpenError> {
        postgres::Server::new(url, options).map(Database::Postgres)
    }

    /// Opens a connection for a writer.
    pub(crate) async fn connect(&self) -> Result<Connection, DatabaseFault> {
        match self {
            Database::Sqlite { options, .. } => {
                let mut connection = options.connect().await?;
                count_steps(&mut connection).await?;
                Ok(Connection::Sqlite(Box::new(connection)))
            }
            Database::Postgres(server) => Ok(Connection::Postgres(Box::new(server.connect().await?))),
        }
    }

    /// Runs a statement in its own transaction and returns all rows.
    pub(crate) async fn fetch_rows(&self, sql: &'static str, values: &[Value<'_>]) -> Result<Vec<Row>, DatabaseFault> {
        self.fetch_rows_with(&Profile::DEFAULT, sql, values).await
    }

    /// Like [`Database::fetch_rows`], with other settings on PostgreSQL. In session mode, they cost two more round
    /// trips.
    pub(crate) async fn fetch_rows_with(
        &self,
        profile: &Profile,
        sql: &'static str,
        values: &[Value<'_>],
    ) -> Result<Vec<Row>, DatabaseFault> {
        Ok(match self {
            Database::Sqlite { pool, .. } => {
                let connection = pool.acquire().await?;
                let query = bind::<Sqlite>(sql, values)?;
                let rows = fetch_on_pooled_connection(connection, query, profile.timeout).await?;
                rows.into_iter().map(Row::Sqlite).collect()
            }
            Database::Postgres(server) => {
                let connection = server.acquire().await?;
                let query = bind::<Postgres>(sql, values)?;
                let rows = server.session.fetch(connection, profile, query).await?;
                rows.into_iter().map(Row::Postgres).collect()
            }
        })
    }

    /// Runs a statement in its own transaction and returns the first row.
    pub(crate) async fn fetch_optional_row(
        &self,
        sql: &'static str,
        values: &[Value<'_>],
    ) -> Result<Option<Row>, DatabaseFault> {
        Ok(self.fetch_rows(sql, values).await?.into_iter().next())
    }

    /// Syncs the SQLite file to disk. This call blocks.
    pub(crate) fn sync(&self) -> io::Result<()> {
        match self {
            Database::Sqlite { options, file, .. } => file.get_or_open(options.get_filename())?.sync_data(),
            Database::Postgres { .. } => Ok(()),
        }
    }

    /// Closes the pool's connections. sqlx bounds the wait.
    pub(crate) async fn close(&self) {
        match self {
            Database::Sqlite { pool, .. } => pool.close().await,
            Database::Postgres(postgres::Server { pool, .. }) => pool.close().await,
        }
    }
}

/// Counts the steps of SQLite's virtual machine on this connection in the metrics.
async fn count_steps(connection: &mut sqlx::SqliteConnection) -> sqlx::Result<()> {
    const STEPS_PER_CALL: u8 = 100;
    connection.lock_handle().await?.set_progress_handler(STEPS_PER_CALL.into(), || {
        METRICS.sqlite_steps.inc_by(STEPS_PER_CALL.into());
        // `false` would interrupt the statement.
        true
    });
    Ok(())
}

/// A second handle to the SQLite file. It stays open as long as the database, because closing a file releases all of
/// the process's locks on it, including SQLite's.
#[derive(Default)]
pub(crate) struct SyncHandle(OnceLock<File>);

impl SyncHandle {
    /// Returns the file, opening it on first use. Must not be called concurrently: the caller that lost the race would
    /// close its handle.
    fn get_or_open(&self, path: &Path) -> io::Result<&File> {
        if let Some(file) = self.0.get() {
            return Ok(file);
        }
        let file = File::open(path)?;
        Ok(self.0.get_or_init(|| file))
    }
}

/// A writer's connection. Dropping it rolls back the open transaction.
pub(crate) enum Connection {
    Sqlite(Box<sqlx::SqliteConnection>),
    Postgres(Box<DedicatedConnection>),
}

impl Connection {
    /// Whether the connection may lead to a former primary, and must be dropped.
    pub(crate) fn is_retired(&self) -> bool {
        matches!(self, Connection::Postgres(connection) if connection.retired.is_cancelled())
    }

    /// Begins a transaction. On SQLite it takes the write lock immediately, because its reads could otherwise become
    /// stale.
    pub(crate) async fn begin(&mut self) -> Result<(), DatabaseFault> {
        self.begin_with(&Profile::DEFAULT).await
    }

    /// Like [`Connection::begin`], with other settings on PostgreSQL. The caller applies the client-side timeout.
    pub(crate) async fn begin_with(&mut self, profile: &Profile) -> Result<(), DatabaseFault> {
        METRICS.statements.inc();
        match self {
            Connection::Sqlite(connection) => connection.execute("BEGIN IMMEDIATE").await.map(drop)?,
            Connection::Postgres(connection) => connection.begin(profile).await?,
        }
        Ok(())
    }

    /// Commits. After an error, it is unknown whether the commit took effect.
    pub(crate) async fn commit(&mut self) -> Result<(), DatabaseFault> {
        self.end("COMMIT").await
    }

    /// Rolls back after a refused statement, so that the connection can be used again.
    pub(crate) async fn rollback(&mut self) -> Result<(), DatabaseFault> {
        self.end("ROLLBACK").await
    }

    async fn end(&mut self, sql: &'static str) -> Result<(), DatabaseFault> {
        METRICS.statements.inc();
        match self {
            Connection::Sqlite(connection) => connection.execute(sql).await.map(drop)?,
            Connection::Postgres(connection) => connection.end(sql).await?,
        }
        Ok(())
    }

    /// Runs a statement and returns the number of changed rows.
    pub(crate) async fn execute(&mut self, sql: &'static str, values: &[Value<'_>]) -> Result<u64, DatabaseFault> {
        Ok(match self {
            Connection::Sqlite(connection) => {
                bind::<Sqlite>(sql, values)?.execute(&mut **connection).await?.rows_affected()
            }
            Connection::Postgres(connection) => connection.execute(bind::<Postgres>(sql, values)?).await?,
        })
    }

    /// Runs a statement and returns all rows.
    pub(crate) async fn fetch_rows(
        &mut self,
        sql: &'static str,
        values: &[Value<'_>],
    ) -> Result<Vec<Row>, DatabaseFault> {
        Ok(match self {
            Connection::Sqlite(connection) => {
                let rows = bind::<Sqlite>(sql, values)?.fetch_all(&mut **connection).await?;
                rows.into_iter().map(Row::Sqlite).collect()
            }
            Connection::Postgres(connection) => {
                let rows = connection.fetch(bind::<Postgres>(sql, values)?).await?;
                rows.into_iter().map(Row::Postgres).collect()
            }
        })
    }

    /// Closes the connection gracefully, ignoring errors.
    pub(crate) async fn close(self) {
        use sqlx::Connection as _;
        let _ = match self {
            Connection::Sqlite(connection) => connection.close().await,
            Connection::Postgres(dedicated) => dedicated.connection.close().await,
        };
    }
}

/// Runs a query on a pooled connection. If the query hangs, the connection is closed instead of returned to the pool,
/// where it would block other queries.
pub(super) async fn fetch_on_pooled_connection<DB>(
    mut connection: PoolConnection<DB>,
    query: Query<'_, DB, DB::Arguments>,
    limit: Duration,
) -> Result<Vec<DB::Row>, DatabaseFault>
where
    DB: sqlx::Database,
    DB::Arguments: sqlx::IntoArguments<DB>,
    for<'c> &'c mut DB::Connection: Executor<'c, Database = DB>,
{
    let outcome = timeout(limit, query.fetch_all(&mut *connection)).await;
    match outcome {
        Ok(rows) => Ok(rows?),
        Err(_) => {
            connection.close_on_drop();
            Err(DatabaseFault::timed_out("a query"))
        }
    }
}

/// Binds the parameters to a statement, and counts it as sent.
pub(super) fn bind<'q, DB>(sql: &'static str, values: &[Value<'_>]) -> Result<Query<'q, DB, DB::Arguments>, sqlx::Error>
where
    DB: sqlx::Database,
    DB::Arguments: sqlx::IntoArguments<DB>,
    i64: for<'t> Encode<'t, DB> + Type<DB>,
    bool: for<'t> Encode<'t, DB> + Type<DB>,
    Arc<str>: for<'t> Encode<'t, DB> + Type<DB>,
    for<'t> &'t str: Encode<'t, DB> + Type<DB>,
    for<'t> Option<&'t str>: Encode<'t, DB> + Type<DB>,
    for<'t> &'t [u8]: Encode<'t, DB> + Type<DB>,
    for<'t> Option<&'t [u8]>: Encode<'t, DB> + Type<DB>,
{
    METRICS.statements.inc();
    let mut arguments = DB::Arguments::default();
    Arguments::reserve(&mut arguments, values.len(), values.iter().map(Value::size_bytes).sum());
    let mut query = sqlx::query_with::<DB, _>(sql, arguments);
    for value in values {
        let bound = match *value {
            Value::Integer(value) => query.try_bind(value),
            Value::Boolean(value) => query.try_bind(value),
            Value::Jid(value) => query.try_bind(value.to_text()),
            Value::Text(value) => query.try_bind(value),
            Value::OptionalText(value) => query.try_bind(value),
            Value::Bytes(value) => query.try_bind(value),
            Value::OptionalBytes(value) => query.try_bind(value),
        };
        bound.map_err(sqlx::Error::Encode)?;
    }
    Ok(query)
}

/// Runs a database operation with a time limit. `operation_name` names it in the timeout error.
pub(super) async fn with_timeout<T>(
    limit: Duration,
    operation_name: &str,
    operation: impl Future<Output = Result<T, sqlx::Error>>,
) -> Result<T, DatabaseFault> {
    match timeout(limit, operation).await {
        Ok(outcome) => Ok(outcome?),
        Err(_) => Err(DatabaseFault::timed_out(operation_name)),
    }
}

/// Parses the row's column `account`.
pub(crate) fn read_account_jid(row: &Row) -> Result<BareJid, DatabaseFault> {
    let account = row.get::<String>("account")?;
    BareJid::parse(&account).map_err(|error| DatabaseFault::Broken(format!("account {account}: {error}")))
}
