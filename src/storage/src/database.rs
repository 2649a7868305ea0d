//! The two databases behind one face: the same SQL with the same parameters runs on both, and only this module knows
//! the difference.
//!
//! Reads take a connection from a pool. Each writer keeps a [`Connection`] of its own, which it keeps after a refused
//! statement and drops after any other error: the database then rolls back.

mod bulk;
pub(crate) mod postgres;
mod postgres_url;

use std::fs::File;
use std::future::Future;
use std::io;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use sqlx::migrate::{MigrateError, Migrator};
use sqlx::pool::PoolConnection;
use sqlx::postgres::{PgRow, Postgres};
use sqlx::query::Query;
use sqlx::sqlite::{Sqlite, SqliteConnectOptions, SqliteJournalMode, SqlitePoolOptions, SqliteRow, SqliteSynchronous};
use sqlx::{Arguments, ConnectOptions, Decode, Encode, Executor, Row as _, Type};
use tokio::time::timeout;
use vesta_xmpp::Jid;

pub(crate) use bulk::{Bulk, Kind};

use crate::fault::{Fault, OpenError};
use crate::{PostgresOptions, SQLITE_READERS};

static SQLITE_MIGRATIONS: Migrator = sqlx::migrate!("migrations/sqlite");

/// How long one statement, or one transaction of a writer, may take as seen from here.
pub(crate) const OPERATION_TIMEOUT: Duration = Duration::from_secs(15);

/// How long SQLite waits for another writer.
const SQLITE_BUSY_TIMEOUT: Duration = Duration::from_secs(5);

/// The pages that each reader of SQLite keeps, in KiB, negated: the upper levels of the trees. The kernel has the rest, once for
/// all readers.
const SQLITE_READER_CACHE: &str = "-512";

/// The pages that the writer of SQLite keeps, in KiB, negated: what a batch of the largest size changes, and more. With less, pages
/// go to the write-ahead log and come back within one transaction.
const SQLITE_WRITER_CACHE: &str = "-16384";

/// How many pages come to the write-ahead log before the writer begins it anew, for which it has to copy what is left: about a second's under a full
/// load, 64 MiB. See also [`crate::checkpoint`].
const SQLITE_CHECKPOINT_PAGES: &str = "16000";

/// A parameter of a statement.
#[derive(Clone, Copy)]
pub(crate) enum Value<'a> {
    Integer(i64),
    Boolean(bool),
    /// As a text, which need not be copied.
    Jid(&'a Jid),
    Text(&'a str),
    OptionalText(Option<&'a str>),
    Bytes(&'a [u8]),
    OptionalBytes(Option<&'a [u8]>),
}

impl Value<'_> {
    /// A number as SQL has it. What lies above 2^63−1 becomes that: such numbers only occur as "up to any".
    pub(crate) fn number(number: u64) -> Self {
        Value::Integer(i64::try_from(number).unwrap_or(i64::MAX))
    }

    /// About how many bytes it takes on its way to the database.
    fn size(&self) -> usize {
        let text = match self {
            Value::Integer(_) | Value::Boolean(_) => 0,
            Value::Jid(jid) => jid.as_str().len(),
            Value::Text(text) => text.len(),
            Value::OptionalText(text) => text.map_or(0, str::len),
            Value::Bytes(bytes) => bytes.len(),
            Value::OptionalBytes(bytes) => bytes.map_or(0, <[u8]>::len),
        };
        text + 12
    }
}

/// A row of a result.
pub(crate) enum Row {
    Sqlite(SqliteRow),
    Postgres(PgRow),
}

impl Row {
    /// The value of a column.
    pub(crate) fn get<T>(&self, column: &'static str) -> Result<T, Fault>
    where
        T: Type<Sqlite> + Type<Postgres>,
        T: for<'r> Decode<'r, Sqlite> + for<'r> Decode<'r, Postgres>,
    {
        Ok(match self {
            Row::Sqlite(row) => row.try_get(column)?,
            Row::Postgres(row) => row.try_get(column)?,
        })
    }

    /// The value of a column that holds a number which is never negative.
    pub(crate) fn number(&self, column: &'static str) -> Result<u64, Fault> {
        let number: i64 = self.get(column)?;
        u64::try_from(number).map_err(|_| Fault::Broken(format!("the column {column} holds the number {number}")))
    }
}

/// Where connections come from.
pub(crate) enum Database {
    Sqlite { options: Box<SqliteConnectOptions>, pool: sqlx::SqlitePool, file: KeptOpen },
    Postgres(postgres::Server),
}

impl Database {
    /// A file, made if it is not there.
    pub(crate) fn sqlite(path: &Path) -> Self {
        let options = SqliteConnectOptions::new()
            .filename(path)
            .create_if_missing(true)
            .journal_mode(SqliteJournalMode::Wal)
            // WAL with NORMAL loses the last commits at a power cut; P1 needs each on disk before it is acknowledged.
            .synchronous(SqliteSynchronous::Full)
            .busy_timeout(SQLITE_BUSY_TIMEOUT)
            // Overwrites deleted rows, so that an erased account's data does not stay in free pages.
            .pragma("secure_delete", "ON")
            .foreign_keys(true);
        let readers = options.clone().pragma("cache_size", SQLITE_READER_CACHE);
        let options = options
            .pragma("cache_size", SQLITE_WRITER_CACHE)
            .pragma("wal_autocheckpoint", SQLITE_CHECKPOINT_PAGES)
            // A statement that changes many rows keeps each page as it was, in case it fails: above 64 KiB in a file, if not told
            // otherwise. That was a quarter of the CPU of a busy writer. See also `Bulk::new`.
            .pragma("temp_store", "MEMORY");
        let pool = SqlitePoolOptions::new().max_connections(SQLITE_READERS).connect_lazy_with(readers);
        Database::Sqlite { options: Box::new(options), pool, file: KeptOpen::default() }
    }

    /// A server, which need not be there yet.
    pub(crate) fn postgres(url: &str, options: &PostgresOptions) -> Result<Self, OpenError> {
        postgres::Server::new(url, options).map(Database::Postgres)
    }

    /// Brings the tables to this version's form. Many nodes may do so at once: on PostgreSQL an advisory lock lets one go first.
    /// Migrations that only a newer version knows are left alone, so that old and new nodes live together.
    pub(crate) async fn migrate(&self) -> Result<(), Fault> {
        match self {
            Database::Sqlite { options, .. } => {
                // What a migration sorts may be a long archive: that goes to files.
                let mut connection = options.clone().pragma("temp_store", "FILE").connect().await?;
                forgiving(&SQLITE_MIGRATIONS).run_direct(None, &mut connection, false).await?;
            }
            Database::Postgres(server) => server.migrate().await?,
        }
        Ok(())
    }

    /// A connection for a writer.
    pub(crate) async fn connect(&self) -> Result<Connection, Fault> {
        match self {
            Database::Sqlite { options, .. } => Ok(Connection::Sqlite(Box::new(options.connect().await?))),
            Database::Postgres(server) => Ok(Connection::Postgres(Box::new(server.connect().await?))),
        }
    }

    /// All rows that a statement yields, in a transaction of its own.
    pub(crate) async fn rows(&self, sql: &'static str, values: &[Value<'_>]) -> Result<Vec<Row>, Fault> {
        Ok(match self {
            Database::Sqlite { pool, .. } => {
                let rows = on_pooled(pool.acquire().await?, bind::<Sqlite>(sql, values)?).await?;
                rows.into_iter().map(Row::Sqlite).collect()
            }
            Database::Postgres(postgres::Server { pool, .. }) => {
                let rows = on_pooled(pool.acquire().await?, bind::<Postgres>(sql, values)?).await?;
                rows.into_iter().map(Row::Postgres).collect()
            }
        })
    }

    /// The first row that a statement yields, in a transaction of its own.
    pub(crate) async fn row(&self, sql: &'static str, values: &[Value<'_>]) -> Result<Option<Row>, Fault> {
        Ok(self.rows(sql, values).await?.into_iter().next())
    }

    /// Has all that was written to SQLite's file brought to the disk. Blocks.
    pub(crate) fn sync(&self) -> io::Result<()> {
        match self {
            Database::Sqlite { options, file, .. } => file.of(options.get_filename())?.sync_data(),
            Database::Postgres { .. } => Ok(()),
        }
    }

    /// Closes the pool's connections. Bounded by sqlx.
    pub(crate) async fn close(&self) {
        match self {
            Database::Sqlite { pool, .. } => pool.close().await,
            Database::Postgres(postgres::Server { pool, .. }) => pool.close().await,
        }
    }
}

/// SQLite's file, opened beside SQLite. Closed only with the database: a process that closes a file loses all its locks on it, also
/// those that SQLite took.
#[derive(Default)]
pub(crate) struct KeptOpen(OnceLock<File>);

impl KeptOpen {
    /// The file, opened the first time that it is asked for. By one at a time: who comes second would close it again.
    fn of(&self, path: &Path) -> io::Result<&File> {
        if let Some(file) = self.0.get() {
            return Ok(file);
        }
        let file = File::open(path)?;
        Ok(self.0.get_or_init(|| file))
    }
}

/// A writer's connection. To drop it is to roll back.
pub(crate) enum Connection {
    Sqlite(Box<sqlx::SqliteConnection>),
    Postgres(Box<sqlx::PgConnection>),
}

impl Connection {
    /// Begins a transaction. On SQLite it is the writing one from the start, or its reads could turn out stale.
    pub(crate) async fn begin(&mut self) -> Result<(), Fault> {
        match self {
            Connection::Sqlite(connection) => connection.execute("BEGIN IMMEDIATE").await.map(drop)?,
            Connection::Postgres(connection) => connection.execute("BEGIN").await.map(drop)?,
        }
        Ok(())
    }

    /// Commits. After an error it is unknown whether it did.
    pub(crate) async fn commit(&mut self) -> Result<(), Fault> {
        match self {
            Connection::Sqlite(connection) => connection.execute("COMMIT").await.map(drop)?,
            Connection::Postgres(connection) => connection.execute("COMMIT").await.map(drop)?,
        }
        Ok(())
    }

    /// Rolls back after a refused statement, so that the connection can be used again.
    pub(crate) async fn rollback(&mut self) -> Result<(), Fault> {
        self.execute("ROLLBACK", &[]).await.map(drop)
    }

    /// Runs a statement and tells how many rows it changed.
    pub(crate) async fn execute(&mut self, sql: &'static str, values: &[Value<'_>]) -> Result<u64, Fault> {
        Ok(match self {
            Connection::Sqlite(connection) => {
                bind::<Sqlite>(sql, values)?.execute(&mut **connection).await?.rows_affected()
            }
            Connection::Postgres(connection) => {
                bind::<Postgres>(sql, values)?.execute(&mut **connection).await?.rows_affected()
            }
        })
    }

    /// All rows that a statement yields.
    pub(crate) async fn rows(&mut self, sql: &'static str, values: &[Value<'_>]) -> Result<Vec<Row>, Fault> {
        Ok(match self {
            Connection::Sqlite(connection) => {
                let rows = bind::<Sqlite>(sql, values)?.fetch_all(&mut **connection).await?;
                rows.into_iter().map(Row::Sqlite).collect()
            }
            Connection::Postgres(connection) => {
                let rows = bind::<Postgres>(sql, values)?.fetch_all(&mut **connection).await?;
                rows.into_iter().map(Row::Postgres).collect()
            }
        })
    }

    /// Says goodbye. Nothing depends on it.
    pub(crate) async fn close(self) {
        use sqlx::Connection as _;
        let _ = match self {
            Connection::Sqlite(connection) => connection.close().await,
            Connection::Postgres(connection) => connection.close().await,
        };
    }
}

/// Runs a query on a pooled connection, which is closed instead of going back when it hangs: it would hang there for others.
async fn on_pooled<DB>(
    mut connection: PoolConnection<DB>,
    query: Query<'_, DB, DB::Arguments>,
) -> Result<Vec<DB::Row>, Fault>
where
    DB: sqlx::Database,
    DB::Arguments: sqlx::IntoArguments<DB>,
    for<'c> &'c mut DB::Connection: Executor<'c, Database = DB>,
{
    let outcome = timeout(OPERATION_TIMEOUT, query.fetch_all(&mut *connection)).await;
    match outcome {
        Ok(rows) => Ok(rows?),
        Err(_) => {
            connection.close_on_drop();
            Err(Fault::timed_out("a query"))
        }
    }
}

/// A statement with its parameters.
fn bind<'q, DB>(sql: &'static str, values: &[Value<'_>]) -> Result<Query<'q, DB, DB::Arguments>, sqlx::Error>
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
    let mut arguments = DB::Arguments::default();
    Arguments::reserve(&mut arguments, values.len(), values.iter().map(Value::size).sum());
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

async fn within<T>(
    limit: Duration,
    what: &str,
    operation: impl Future<Output = Result<T, sqlx::Error>>,
) -> Result<T, Fault> {
    match timeout(limit, operation).await {
        Ok(outcome) => Ok(outcome?),
        Err(_) => Err(Fault::timed_out(what)),
    }
}

fn forgiving(migrations: &Migrator) -> Migrator {
    let mut migrations = Migrator { migrations: migrations.migrations.clone(), ..Migrator::DEFAULT };
    migrations.set_ignore_missing(true);
    migrations
}

impl From<MigrateError> for Fault {
    fn from(error: MigrateError) -> Self {
        match error {
            MigrateError::Execute(error) | MigrateError::ExecuteMigration(error, _) => error.into(),
            other => Fault::Broken(other.to_string()),
        }
    }
}
