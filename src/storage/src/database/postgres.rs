//! Connections to PostgreSQL: their session settings, the checks at start-up, and migrations.

use std::time::Duration;

use sqlx::migrate::{Migrate, Migrator};
use sqlx::pool::PoolConnection;
use sqlx::postgres::{PgPoolOptions, Postgres};
use sqlx::{Executor, PgConnection, PgPool, Row};

use super::{OPERATION_TIMEOUT, ignoring_unknown_migrations, with_timeout};
use crate::fault::{DatabaseFault, OpenError};
use crate::rollback::{INCOMPLETE, SELECT_IF_BEING_RESTORED};
use crate::{PostgresConnector, PostgresOptions};

static MIGRATIONS: Migrator = sqlx::migrate!("migrations/postgres");
const MIGRATIONS_TABLE: &str = "_sqlx_migrations";
/// A pooled connection that has been idle for longer is checked before use. The pool also checks each connection that is returned to it.
const PING_AFTER_IDLE: Duration = Duration::from_millis(250);

/// Server-side timeouts in milliseconds, each below [`OPERATION_TIMEOUT`]. They release the locks of a paused or partitioned
/// router before the next leaders of its shards give up waiting for those locks.
const TIMEOUT_SETTINGS: [(&str, &str); 3] =
    [("idle_in_transaction_session_timeout", "4000"), ("lock_timeout", "5000"), ("statement_timeout", "10000")];

/// Planner settings for every session. Every statement scans an index from a key, so one generic plan suits all values. The planner cannot
/// know how much accounts differ in size: an archive of a million rows is read as fast as one of ten only if the plan never collects rows
/// to sort them. JIT is off because the disabled plan types inflate cost estimates past its threshold, and it would then compile on every
/// execution.
pub(crate) const PLANNER_SETTINGS: [(&str, &str); 7] = [
    ("plan_cache_mode", "force_generic_plan"),
    ("enable_seqscan", "off"),
    ("enable_bitmapscan", "off"),
    ("enable_sort", "off"),
    ("enable_hashjoin", "off"),
    ("enable_mergejoin", "off"),
    ("jit", "off"),
];

/// A PostgreSQL server. The pool uses the options with which the connector last succeeded.
pub(crate) struct Server {
    pub(crate) pool: PgPool,
    connector: PostgresConnector,
    connect_timeout: Duration,
    expects_schema: bool,
}

impl Server {
    /// Creates the pool without opening a connection.
    pub(super) fn new(url: &str, options: &PostgresOptions) -> Result<Self, OpenError> {
        let connector = PostgresConnector::new(url, options.password.as_deref())?;
        let pool = PgPoolOptions::new()
            .max_connections(options.pool_size.max(1))
            .acquire_timeout(options.connect_timeout)
            .test_before_acquire(false)
            .before_acquire(|connection, metadata| {
                Box::pin(async move {
                    if metadata.idle_for > PING_AFTER_IDLE {
                        sqlx::Connection::ping(connection).await?;
                    }
                    Ok(true)
                })
            })
            .after_connect(|connection, _| {
                Box::pin(async {
                    configure(connection).await?;
                    refuse_standby(connection).await
                })
            })
            .connect_lazy_with(connector.initial_options()?);
        Ok(Self { pool, connector, connect_timeout: options.connect_timeout, expects_schema: options.expects_schema })
    }

    /// Uses another URL and password for new connections.
    pub(crate) fn set_credentials(&self, url: &str, password: Option<&str>) -> Result<(), OpenError> {
        self.connector.set_url(url, password)?;
        self.pool.set_connect_options(self.connector.initial_options()?);
        Ok(())
    }

    /// A connection from the pool. After a refusal, TLS is negotiated again, because the server's certificate or rules may have changed.
    pub(super) async fn acquire(&self) -> Result<PoolConnection<Postgres>, DatabaseFault> {
        match self.pool.acquire().await.map_err(DatabaseFault::from_connect_error) {
            Err(DatabaseFault::Refused(_)) => {}
            outcome => return outcome,
        }
        drop(self.connect_unconfigured().await?);
        self.pool.acquire().await.map_err(DatabaseFault::from_connect_error)
    }

    /// A connection outside the pool, for a writer.
    pub(super) async fn connect(&self) -> Result<PgConnection, DatabaseFault> {
        let mut connection = self.connect_unconfigured().await?;
        with_timeout(self.connect_timeout, "connecting", configure(&mut connection)).await?;
        Ok(connection)
    }

    /// A connection without the timeouts and planner settings.
    pub(crate) async fn connect_unconfigured(&self) -> Result<PgConnection, DatabaseFault> {
        let connecting = Box::pin(self.connector.negotiate(|options| self.pool.set_connect_options(options)));
        let outcome = tokio::time::timeout(self.connect_timeout, connecting).await;
        outcome.map_err(|_| DatabaseFault::timed_out("connecting"))?
    }

    /// Checks that the database is usable, and applies the missing migrations. An advisory lock serialises concurrent callers, and
    /// closing the connection releases it. If no migration is missing, the role needs no right to change the schema.
    pub(super) async fn migrate(&self) -> Result<(), DatabaseFault> {
        let (mut connection, mut second) = (self.connect_unconfigured().await?, self.connect_unconfigured().await?);
        if with_timeout(OPERATION_TIMEOUT, "a query", pooler_shares_backends(&mut connection, &mut second)).await? {
            return Err(DatabaseFault::Unsuitable(
                "the connection pooler is in transaction or statement mode, which loses session settings and prepared \
                 statements. Set pool_mode = session in PgBouncer, or connect directly"
                    .into(),
            ));
        }
        drop(second);
        let encoding: String = connection.fetch_one("SHOW server_encoding").await?.try_get(0)?;
        // SQL_ASCII stores bytes without conversion.
        if !["UTF8", "SQL_ASCII"].contains(&encoding.as_str()) {
            return Err(DatabaseFault::Unsuitable(format!(
                "its encoding is {encoding}, which cannot store all addresses and names. Create the database with ENCODING 'UTF8'"
            )));
        }
        if is_migrated(&mut connection).await? {
            return Ok(());
        }
        if self.expects_schema && connection.fetch_optional(SELECT_IF_BEING_RESTORED).await?.is_some() {
            return Err(DatabaseFault::Unavailable(INCOMPLETE.into()));
        }
        // Disable the timeouts: a migration may take long, and so may waiting for another node's migration.
        connection.execute("SET statement_timeout = 0; SET lock_timeout = 0").await?;
        match ignoring_unknown_migrations(&MIGRATIONS)
            .run_direct(None, &mut connection, false)
            .await
            .map_err(DatabaseFault::from)
        {
            Err(DatabaseFault::Refused(reason)) => Err(DatabaseFault::Unsuitable(format!(
                "its schema is missing or out of date, and this role may not change it ({reason}). Run `vesta migrate` as the \
                 role that owns the schema"
            ))),
            outcome => outcome,
        }
    }
}

/// Applies the session settings. They are statements and not start-up parameters, because PgBouncer refuses or drops those.
async fn configure(connection: &mut PgConnection) -> Result<(), sqlx::Error> {
    let settings =
        TIMEOUT_SETTINGS.iter().chain(&PLANNER_SETTINGS).map(|(name, value)| format!("SET {name} = '{value}';"));
    connection.execute(sqlx::AssertSqlSafe(settings.collect::<String>())).await.map(drop)
}

/// Refuses a read-only connection. After a failover the address may lead to a standby that has not applied all its WAL yet, where a shard
/// leader would read a stale last id of an archive. The pool retries until its timeout. Writers need no check: their writes fail.
async fn refuse_standby(connection: &mut PgConnection) -> Result<(), sqlx::Error> {
    let read_only: String = sqlx::query_scalar("SHOW transaction_read_only").fetch_one(connection).await?;
    match read_only.as_str() {
        "off" => Ok(()),
        _ => Err(sqlx::Error::Protocol("the server is read-only or a standby".into())),
    }
}

/// Whether a connection pooler moves connections between PostgreSQL backend processes. In session mode, each keeps its own backend.
async fn pooler_shares_backends(first: &mut PgConnection, second: &mut PgConnection) -> Result<bool, sqlx::Error> {
    async fn backend_pid(connection: &mut PgConnection) -> Result<i32, sqlx::Error> {
        connection.fetch_one("SELECT pg_backend_pid()").await?.try_get(0)
    }
    let (first_pid, first_pid_again) = (backend_pid(first).await?, backend_pid(first).await?);
    let second_pid = backend_pid(second).await?;
    Ok(first_pid != first_pid_again
        || first_pid == second_pid
        || backend_pid(first).await? != first_pid
        || backend_pid(second).await? != second_pid)
}

async fn is_migrated(connection: &mut PgConnection) -> Result<bool, DatabaseFault> {
    let has_table: bool =
        connection.fetch_one("SELECT to_regclass('_sqlx_migrations') IS NOT NULL").await?.try_get(0)?;
    if !has_table || connection.dirty_version(MIGRATIONS_TABLE).await?.is_some() {
        return Ok(false);
    }
    let applied = connection.list_applied_migrations(MIGRATIONS_TABLE).await?;
    Ok(MIGRATIONS
        .iter()
        .all(|known| applied.iter().any(|it| it.version == known.version && it.checksum == known.checksum)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hung_transaction_ends_before_its_lock_waiters_give_up() {
        let [idle, lock, statement] = TIMEOUT_SETTINGS.map(|(_, limit)| limit.parse::<u128>().expect("milliseconds"));
        assert!(idle < lock && lock < statement && statement < OPERATION_TIMEOUT.as_millis());
    }
}
