//! The migration lock: an advisory lock in an open transaction, on a connection of its own.
//!
//! A pooler keeps an open transaction on one backend, which it does not promise for a session lock. Between its
//! statements the transaction has no snapshot, so it does not delay vacuum. Waiting nodes poll for the same reason.

use std::time::Duration;

use sqlx::postgres::PgRow;
use sqlx::{AssertSqlSafe, Executor, PgConnection, Row};
use tokio::time::{Instant, sleep};
use tracing::{debug, info};

use crate::database::{OPERATION_TIMEOUT, with_timeout};
use crate::fault::DatabaseFault;

/// Begins a transaction without the role's time limits. `transaction_timeout` exists from PostgreSQL 17 on. Returns no
/// rows.
pub(super) const BEGIN: &str = "BEGIN ISOLATION LEVEL READ COMMITTED; \
    SET LOCAL statement_timeout = 0; SET LOCAL lock_timeout = 0; SET LOCAL client_min_messages = warning; SET LOCAL jit = off; \
    SELECT WHERE CASE WHEN current_setting('transaction_timeout', true) <> '0' \
    THEN set_config('transaction_timeout', '0', true) IS NULL END;";

/// The first half of the lock's key: "vest" in ASCII.
const LOCK_CLASS: i32 = 0x7665_7374;
/// The second half of the lock's key.
const SCHEMA_OID: &str = "COALESCE((SELECT oid FROM pg_namespace WHERE nspname = current_schema()), 0)";
/// A frozen or partitioned migrator loses the lock after this time without a statement.
const LEASE: &str = "30s";
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Describes the session `holder`, without its statement, which may contain users' data. Other roles' addresses and
/// times may be hidden.
const DESCRIBE_HOLDER: &str = "concat_ws(', ', 'pid ' || holder.pid, \
    COALESCE(NULLIF(holder.application_name, ''), NULLIF(holder.backend_type, 'client backend')), \
    COALESCE('role ' || holder.usename, 'autovacuum'), 'from ' || host(holder.client_addr), \
    'in a transaction for ' || date_trunc('second', clock_timestamp() - holder.xact_start))";

/// A session for which the migrator waits.
pub(super) struct Blocker {
    pub(super) description: String,
    /// The quoted name of the table, if the lock is on one.
    pub(super) table: Option<String>,
    /// The virtual id of the session's transaction.
    pub(super) transaction: Option<String>,
    pub(super) is_autovacuum: bool,
}

impl Blocker {
    fn from_row(row: &PgRow) -> Result<Self, DatabaseFault> {
        Ok(Self {
            description: row.try_get("description")?,
            table: row.try_get("table_name")?,
            transaction: row.try_get("transaction_id")?,
            is_autovacuum: row.try_get("is_autovacuum")?,
        })
    }
}

/// Paces the log lines about a long wait.
pub(super) struct Reminder {
    due_at: Instant,
}

impl Reminder {
    const DELAY: Duration = Duration::from_secs(1);
    const INTERVAL: Duration = Duration::from_secs(30);

    pub(super) fn start() -> Self {
        Self { due_at: Instant::now() + Self::DELAY }
    }

    /// Whether the caller should log now. If so, the next reminder is scheduled.
    pub(super) fn is_due(&mut self) -> bool {
        let is_due = self.due_at <= Instant::now();
        if is_due {
            self.due_at = Instant::now() + Self::INTERVAL;
        }
        is_due
    }
}

/// The held lock. Dropping it closes the connection, which releases it.
pub(super) struct MigrationLock {
    pub(super) connection: PgConnection,
    /// A comment that starts the migrator's statements. It identifies their backend, which a pooler may change.
    pub(super) tag: String,
}

impl MigrationLock {
    /// Waits for the lock without a time limit.
    pub(super) async fn acquire(mut connection: PgConnection) -> Result<Self, DatabaseFault> {
        let try_lock = format!(
            "{BEGIN} SET LOCAL idle_in_transaction_session_timeout = '{LEASE}'; \
             SELECT pg_backend_pid() WHERE pg_try_advisory_xact_lock({LOCK_CLASS}, {SCHEMA_OID}::int)"
        );
        let select_holder = format!(
            "SELECT {DESCRIBE_HOLDER} FROM pg_locks JOIN pg_stat_activity holder USING (pid) WHERE locktype = 'advisory' \
             AND classid = {LOCK_CLASS} AND objid = {SCHEMA_OID} AND datname = current_database()"
        );
        let mut reminder = Reminder::start();
        loop {
            if let Some(row) = fetch(&mut connection, &try_lock).await?.first() {
                let backend_pid: i32 = row.try_get(0)?;
                return Ok(Self { connection, tag: format!("/* vesta migration {backend_pid} */") });
            }
            fetch(&mut connection, "ROLLBACK").await?;
            if reminder.is_due()
                && let Some(row) = fetch(&mut connection, &select_holder).await?.first()
            {
                let migrator: String = row.try_get(0)?;
                info!(migrator, "another node is migrating the database; waiting for it");
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Renews the lease. Fails if the lock is lost.
    ///
    /// An index build that has seen the snapshot of one of this transaction's statements waits for the transaction's
    /// end. The lock therefore moves to a new transaction. A session lock bridges the gap within one message, which a
    /// pooler does not split.
    pub(super) async fn renew(&mut self) -> Result<(), DatabaseFault> {
        let key = format!("{LOCK_CLASS}, {SCHEMA_OID}::int");
        let sql = format!(
            "SELECT pg_advisory_lock({key}); COMMIT; {BEGIN} SET LOCAL idle_in_transaction_session_timeout = '{LEASE}'; \
             SELECT pg_advisory_xact_lock({key}); SELECT pg_advisory_unlock({key})"
        );
        fetch(&mut self.connection, &sql).await.map(drop)
    }

    /// The sessions that block the migrator's current statement. Also renews the lease.
    pub(super) async fn blockers(&mut self) -> Result<Vec<Blocker>, DatabaseFault> {
        self.renew().await?;
        let sql = format!(
            "SELECT CASE blocking.pid WHEN 0 THEN 'a prepared transaction' ELSE {DESCRIBE_HOLDER} END AS description, \
                 holder.pid IS NOT NULL AND holder.usesysid IS NULL AS is_autovacuum, \
                 (SELECT min(relation::regclass::text) FROM pg_locks JOIN pg_class ON oid = relation \
                  WHERE pid = migrator.pid AND NOT granted AND relkind IN ('r', 'p')) AS table_name, \
                 (SELECT min(virtualxid) FROM pg_locks WHERE pid = holder.pid AND granted) AS transaction_id \
             FROM pg_stat_activity migrator CROSS JOIN unnest(pg_blocking_pids(migrator.pid)) blocking (pid) \
             LEFT JOIN pg_stat_activity holder ON holder.pid = blocking.pid \
             WHERE migrator.wait_event_type = 'Lock' AND starts_with(migrator.query, '{}')",
            self.tag
        );
        fetch(&mut self.connection, &sql).await?.iter().map(Blocker::from_row).collect()
    }

    pub(super) async fn release(mut self) {
        if let Err(fault) = fetch(&mut self.connection, "ROLLBACK").await {
            debug!(%fault, "the migration lock ends with its connection");
        }
    }
}

/// Runs statements that wait for no lock.
pub(super) async fn fetch(connection: &mut PgConnection, sql: &str) -> Result<Vec<PgRow>, DatabaseFault> {
    with_timeout(OPERATION_TIMEOUT, "a query", connection.fetch_all(AssertSqlSafe(sql))).await
}
