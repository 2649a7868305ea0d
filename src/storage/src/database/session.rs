//! The timeouts and planner settings under which statements run on PostgreSQL.
//!
//! In session mode, a connection sets them once and keeps its prepared statements. Behind a pooler in transaction mode,
//! each transaction may get another backend, which other clients use too. Each transaction then begins with
//! `SET LOCAL`, and statements are unnamed. sqlx sends Sync between Parse and Bind, so even a single statement needs a
//! transaction to stay on its backend. That takes four round trips. Values written into the SQL would take one, but
//! would put credentials and messages into the server's log.
//!
//! [`Database`](super::Database) and [`Connection`](super::Connection) work in both modes. Code with a bare
//! [`PgConnection`] must:
//!
//! - send only plain strings outside a transaction, and only queries with `persistent(false)` inside one;
//! - take settings and locks only for a transaction;
//! - not wait for a second connection during a transaction, because the pooler may have only one backend.

use std::time::Duration;

use sqlx::pool::PoolConnection;
use sqlx::postgres::{PgArguments, PgRow, Postgres};
use sqlx::{AssertSqlSafe, Executor, PgConnection, Row};
use tokio_util::sync::CancellationToken;

use super::{OPERATION_TIMEOUT, fetch_on_pooled_connection, with_timeout};
use crate::fault::DatabaseFault;

type Query<'q> = sqlx::query::Query<'q, Postgres, PgArguments>;

/// Server-side timeouts in milliseconds, each below [`OPERATION_TIMEOUT`]. They release the locks of a paused or
/// partitioned router before the next leaders of its shards give up waiting for those locks.
pub(crate) const TIMEOUT_SETTINGS: [(&str, &str); 3] =
    [("idle_in_transaction_session_timeout", "4000"), ("lock_timeout", "5000"), ("statement_timeout", "10000")];

/// Planner settings for every session. Every statement scans an index from a key, so one generic plan suits all values.
/// The planner cannot know how much accounts differ in size: an archive of a million rows is read as fast as one of ten
/// only if the plan never collects rows to sort them. JIT is off because the disabled plan types inflate cost estimates
/// past its threshold, and it would then compile on every execution.
pub(crate) const PLANNER_SETTINGS: [(&str, &str); 7] = [
    ("plan_cache_mode", "force_generic_plan"),
    ("enable_seqscan", "off"),
    ("enable_bitmapscan", "off"),
    ("enable_sort", "off"),
    ("enable_hashjoin", "off"),
    ("enable_mergejoin", "off"),
    ("jit", "off"),
];

/// Citus 14.0 leaks memory whenever it runs a cached plan on a local shard. The timeout applies when a worker forwards
/// a statement.
const WORKER_SETTINGS: [(&str, &str); 2] =
    [("plan_cache_mode", "force_custom_plan"), ("citus.node_connection_timeout", "2000")];

/// Lifts the role's timeouts until the end of the transaction. `transaction_timeout` exists since PostgreSQL 17.
pub(crate) const LIFT_TIMEOUTS: &str = "SELECT set_config(name, '0', true) FROM pg_settings \
    WHERE name IN ('statement_timeout', 'transaction_timeout', 'idle_in_transaction_session_timeout')";

/// How long a connection keeps its PostgreSQL backend. The names are those of PgBouncer's `pool_mode`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PoolMode {
    /// Until it closes: a direct connection, or a pooler in session mode.
    #[default]
    Session,
    /// Until the end of each transaction.
    Transaction,
}

/// Other settings for one transaction, for [`fetch_rows_with`](super::Database::fetch_rows_with) and
/// [`begin_with`](super::Connection::begin_with). A prepared statement keeps its plan, so always run it with the same
/// profile.
pub(crate) struct Profile {
    /// These take precedence over the usual settings.
    pub(crate) settings: &'static [(&'static str, &'static str)],
    /// The client-side timeout of `fetch_rows_with`. It should exceed `statement_timeout`.
    pub(crate) timeout: Duration,
}

impl Profile {
    pub(crate) const DEFAULT: Self = Self { settings: &[], timeout: OPERATION_TIMEOUT };
}

/// How the connections to one server get their settings.
#[derive(Clone, Copy, Default)]
pub(crate) struct Session {
    pub(crate) pool_mode: PoolMode,
    /// Whether the server may be read-only.
    pub(crate) accepts_standby: bool,
    /// Whether the server is a Citus worker.
    pub(crate) is_worker: bool,
}

impl Session {
    /// Prepares a new connection. The settings are statements and not start-up parameters, because PgBouncer refuses or
    /// drops those.
    pub(crate) async fn configure(self, connection: &mut PgConnection) -> sqlx::Result<()> {
        match self.pool_mode {
            PoolMode::Session => {
                let mut sql = usual_settings_sql("SESSION");
                if self.is_worker {
                    sql += &settings_sql("SESSION", &WORKER_SETTINGS);
                }
                self.execute_and_check_server(connection, sql).await
            }
            PoolMode::Transaction => Ok(()),
        }
    }

    /// Runs a statement in its own transaction, and returns all rows.
    pub(crate) async fn fetch(
        self,
        connection: PoolConnection<Postgres>,
        profile: &Profile,
        query: Query<'_>,
    ) -> Result<Vec<PgRow>, DatabaseFault> {
        if self.pool_mode == PoolMode::Session && profile.settings.is_empty() {
            return fetch_on_pooled_connection(connection, query, profile.timeout).await;
        }
        // Boxed, so that the futures of all other reads stay small.
        Box::pin(with_timeout(profile.timeout, "a query", self.fetch_in_transaction(connection, profile, query))).await
    }

    async fn fetch_in_transaction(
        self,
        connection: PoolConnection<Postgres>,
        profile: &Profile,
        query: Query<'_>,
    ) -> sqlx::Result<Vec<PgRow>> {
        let mut guard = TransactionGuard { connection, has_ended: false };
        self.begin(&mut guard.connection, profile).await?;
        let outcome = self.adapt(query).fetch_all(&mut *guard.connection).await;
        // `?` returns only if the transaction could not be ended. The query's own error is returned below.
        let outcome = end_transaction(&mut guard.connection, outcome).await?;
        guard.has_ended = true;
        outcome
    }

    /// Begins a transaction, in one round trip.
    async fn begin(self, connection: &mut PgConnection, profile: &Profile) -> sqlx::Result<()> {
        let overrides = overrides_sql(profile);
        match self.pool_mode {
            PoolMode::Session => connection.execute(AssertSqlSafe(format!("BEGIN;{overrides}"))).await.map(drop),
            PoolMode::Transaction => {
                let sql = format!("BEGIN;{}{overrides}", usual_settings_sql("LOCAL"));
                self.execute_and_check_server(connection, sql).await
            }
        }
    }

    /// Runs `sql`, and refuses a read-only server in the same round trip. After a failover the address may lead to a
    /// standby that has not applied all its WAL yet, where a shard leader would read a stale last id of an archive.
    async fn execute_and_check_server(self, connection: &mut PgConnection, sql: String) -> sqlx::Result<()> {
        let read_only = connection.fetch_one(AssertSqlSafe(sql + "SHOW transaction_read_only")).await?;
        if self.accepts_standby || read_only.try_get::<&str, _>(0)? == "off" {
            return Ok(());
        }
        Err(sqlx::Error::Protocol("the server is read-only or a standby".into()))
    }

    /// Leaves the statement unnamed if the backend is shared.
    fn adapt(self, query: Query<'_>) -> Query<'_> {
        query.persistent(self.pool_mode == PoolMode::Session)
    }
}

/// The statements that apply a profile's settings. If Citus forwards them to its workers, they are wrapped in a `DO`
/// block. Citus would otherwise forward the whole message, including its `BEGIN`, for each `SET LOCAL`.
fn overrides_sql(profile: &Profile) -> String {
    let sql = settings_sql("LOCAL", profile.settings);
    let is_forwarded = profile.settings.iter().any(|(name, _)| *name == "citus.propagate_set_commands");
    if is_forwarded { format!("DO $$BEGIN {sql} END$$;") } else { sql }
}

fn usual_settings_sql(scope: &str) -> String {
    settings_sql(scope, &TIMEOUT_SETTINGS) + &settings_sql(scope, &PLANNER_SETTINGS)
}

/// A `SET` statement for each setting. `scope` is `SESSION` or `LOCAL`.
fn settings_sql(scope: &str, settings: &[(&str, &str)]) -> String {
    settings.iter().map(|(name, value)| format!("SET {scope} {name} = '{value}';")).collect()
}

/// Commits if `outcome` is a success, rolls back otherwise, and returns it. After the outer error, the transaction may
/// still be open.
async fn end_transaction<T>(connection: &mut PgConnection, outcome: sqlx::Result<T>) -> sqlx::Result<sqlx::Result<T>> {
    match outcome {
        Ok(value) => connection.execute("COMMIT").await.map(|_| Ok(value)),
        Err(error) if connection.execute("ROLLBACK").await.is_ok() => Ok(Err(error)),
        Err(error) => Err(error),
    }
}

/// Closes a pool's connection if its transaction has not ended, as when the future is cancelled. The server then rolls
/// back.
struct TransactionGuard {
    connection: PoolConnection<Postgres>,
    has_ended: bool,
}

impl Drop for TransactionGuard {
    fn drop(&mut self) {
        if !self.has_ended {
            self.connection.close_on_drop();
        }
    }
}

/// A configured connection outside the pool. Its owner must drop it after cancelling a call.
pub(crate) struct DedicatedConnection {
    pub(crate) connection: PgConnection,
    session: Session,
    is_in_transaction: bool,
    /// Cancelled once the host may no longer be the primary.
    pub(super) retired: CancellationToken,
}

impl DedicatedConnection {
    pub(super) fn new(connection: PgConnection, session: Session, retired: CancellationToken) -> Self {
        Self { connection, session, is_in_transaction: false, retired }
    }

    pub(super) async fn begin(&mut self, profile: &Profile) -> sqlx::Result<()> {
        self.is_in_transaction = true;
        self.session.begin(&mut self.connection, profile).await
    }

    /// Ends the transaction with `COMMIT` or `ROLLBACK`.
    pub(super) async fn end(&mut self, sql: &'static str) -> sqlx::Result<()> {
        self.is_in_transaction = false;
        self.connection.execute(sql).await.map(drop)
    }

    /// Runs a statement and returns the number of changed rows.
    pub(super) async fn execute(&mut self, query: Query<'_>) -> sqlx::Result<u64> {
        self.before_statement().await?;
        let outcome = self.session.adapt(query).execute(&mut self.connection).await;
        Ok(self.after_statement(outcome).await?.rows_affected())
    }

    /// Runs a statement and returns all rows.
    pub(crate) async fn fetch(&mut self, query: Query<'_>) -> sqlx::Result<Vec<PgRow>> {
        self.before_statement().await?;
        let outcome = self.session.adapt(query).fetch_all(&mut self.connection).await;
        self.after_statement(outcome).await
    }

    /// Whether a statement must get a transaction of its own, to stay on one backend of the pooler.
    fn statement_needs_transaction(&self) -> bool {
        self.session.pool_mode == PoolMode::Transaction && !self.is_in_transaction
    }

    async fn before_statement(&mut self) -> sqlx::Result<()> {
        if self.statement_needs_transaction() {
            self.session.begin(&mut self.connection, &Profile::DEFAULT).await?;
        }
        Ok(())
    }

    async fn after_statement<T>(&mut self, outcome: sqlx::Result<T>) -> sqlx::Result<T> {
        if self.statement_needs_transaction() { end_transaction(&mut self.connection, outcome).await? } else { outcome }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    #[ignore = "needs PostgreSQL: tests/run --full postgres"]
    async fn each_transaction_refuses_a_read_only_backend() {
        let url = std::env::var("VESTA_TEST_POSTGRES").expect("VESTA_TEST_POSTGRES is set: use tests/run");
        let mut connection = <PgConnection as sqlx::Connection>::connect(&url).await.unwrap();
        let session = Session { pool_mode: PoolMode::Transaction, ..Session::default() };
        session.begin(&mut connection, &Profile::DEFAULT).await.unwrap();
        connection.execute("SET default_transaction_read_only = on; COMMIT").await.unwrap();
        let error = session.begin(&mut connection, &Profile::DEFAULT).await.unwrap_err();
        assert!(matches!(DatabaseFault::from(error), DatabaseFault::Unavailable(_)));
    }

    #[test]
    fn hung_transaction_ends_before_its_lock_waiters_give_up() {
        let [idle, lock, statement] = TIMEOUT_SETTINGS.map(|(_, limit)| limit.parse::<u128>().expect("milliseconds"));
        assert!(idle < lock && lock < statement && statement < OPERATION_TIMEOUT.as_millis());
    }
}
