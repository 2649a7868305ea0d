//! Changes the schema without stalling other sessions.
//!
//! While a statement waits for a table lock, all later statements on that table queue behind it. The editor therefore
//! gives up quickly, and waits outside the queue until the blocking transactions have ended.

use std::time::Duration;

use sqlx::postgres::PgRow;
use sqlx::{AssertSqlSafe, Executor, PgConnection};
use tokio::time::{Instant, sleep, timeout};
use tracing::{info, warn};
use vesta_common::backoff::Backoff;

use super::lock::{BEGIN, Blocker, MigrationLock, Reminder, fetch};
use crate::database::postgres::Server;
use crate::database::{OPERATION_TIMEOUT, PoolMode};
use crate::fault::DatabaseFault;

/// The longest time for which other sessions queue behind one lock request.
const LOCK_TIMEOUT: &str = "200ms";
/// Autovacuum yields only to a request that has waited for `deadlock_timeout`, by default 1 s.
const AUTOVACUUM_LOCK_TIMEOUT: &str = "10s";
const BACKOFF_MIN: Duration = Duration::from_millis(100);
const BACKOFF_MAX: Duration = Duration::from_secs(3);
/// How often a running statement is checked for blockers. The interval grows with the statement's age.
const CHECK_INTERVAL_MIN: Duration = Duration::from_millis(50);
const CHECK_INTERVAL_MAX: Duration = Duration::from_secs(1);

// PostgreSQL's error codes.
const LOCK_NOT_AVAILABLE: &str = "55P03";
const DEADLOCK_DETECTED: &str = "40P01";
const QUERY_CANCELED: &str = "57014";

/// Holds the migration lock and runs schema changes: call [`lock`](Self::lock), [`transaction`](Self::transaction) for
/// each step, and [`unlock`](Self::unlock). The lock expires after 30 s between two calls.
pub(crate) struct SchemaEditor {
    /// `None` while a new schema is created. `connection` then holds the lock, and runs all steps in one transaction.
    lock: Option<MigrationLock>,
    pub(crate) connection: PgConnection,
    /// When `run_monitored` last renewed the lock's lease.
    renewed_at: Instant,
}

/// The state of one step across its attempts.
pub(super) struct Attempts<'a> {
    purpose: &'a str,
    blockers: Vec<Blocker>,
    backoff: Backoff,
    reminder: Reminder,
}

impl<'a> Attempts<'a> {
    pub(super) fn new(purpose: &'a str) -> Self {
        Self {
            purpose,
            blockers: Vec::new(),
            backoff: Backoff::new(BACKOFF_MIN, BACKOFF_MAX),
            reminder: Reminder::start(),
        }
    }

    fn log_blockers(&self) {
        let sessions: Vec<_> = self.blockers.iter().map(|it| it.description.as_str()).collect();
        let blocked_by = if sessions.is_empty() { None } else { Some(sessions.join("; ")) };
        warn!(
            step = self.purpose,
            table = self.blockers.iter().find_map(|it| it.table.as_deref()),
            blocked_by,
            "the migration waits for another database session; running nodes keep working"
        );
    }

    /// Statements that make a blocking autovacuum yield. Reads and writes do not queue behind this lock mode.
    fn interrupt_autovacuum(&self) -> String {
        let autovacuum = self.blockers.iter().find(|it| it.is_autovacuum);
        let Some(Blocker { table: Some(table), .. }) = autovacuum else { return String::new() };
        format!(
            "SET LOCAL lock_timeout = '{AUTOVACUUM_LOCK_TIMEOUT}'; LOCK TABLE {table} IN SHARE UPDATE EXCLUSIVE MODE;"
        )
    }
}

impl SchemaEditor {
    /// Waits until no other node changes the schema.
    pub(crate) async fn lock(server: &Server) -> Result<Self, DatabaseFault> {
        let lock = MigrationLock::acquire(server.connect_unconfigured().await?).await?;
        Self::with_lock(server, lock).await
    }

    /// An editor for a lock that is already held. It opens a second connection for the changes.
    pub(super) async fn with_lock(server: &Server, lock: MigrationLock) -> Result<Self, DatabaseFault> {
        let connection = connect_again(server).await.map_err(|fault| {
            DatabaseFault::Unavailable(format!(
                "a schema change needs two connections, and the second failed ({fault}). Behind a connection pooler, raise its \
                 pool size or run `vesta migrate` with a direct URL"
            ))
        })?;
        Ok(Self { lock: Some(lock), connection, renewed_at: Instant::now() })
    }

    /// An editor for a schema that nobody uses yet. It needs no second connection. The caller commits.
    pub(super) fn in_transaction_of(lock: MigrationLock) -> Self {
        Self { lock: None, connection: lock.connection, renewed_at: Instant::now() }
    }

    /// Releases the migration lock.
    pub(crate) async fn unlock(self) {
        if let Some(lock) = self.lock {
            lock.release().await;
        }
    }

    /// Runs statements in one transaction, retries until it gets its locks, and returns its rows. `purpose` names it in
    /// the log.
    ///
    /// The whole transaction is one message, so its locks never wait for this process. Citus passes the lock timeout to
    /// its workers.
    pub(crate) async fn transaction(&mut self, purpose: &str, sql: &str) -> Result<Vec<PgRow>, DatabaseFault> {
        if self.lock.is_none() {
            return fetch(&mut self.connection, sql).await;
        }
        let mut attempts = Attempts::new(purpose);
        loop {
            // Citus forwards the whole text that contains a SET. In a DO block, that is only the statement itself.
            let transaction = format!(
                "{BEGIN} {} DO $$ BEGIN SET LOCAL citus.propagate_set_commands = 'local'; \
                 SET LOCAL lock_timeout = '{LOCK_TIMEOUT}'; SET LOCAL citus.propagate_set_commands = 'none'; END $$;\n\
                 {sql}\n; COMMIT",
                attempts.interrupt_autovacuum()
            );
            if let Some(rows) = self.attempt(&mut attempts, &transaction).await? {
                return Ok(rows);
            }
        }
    }

    /// Runs one statement that refuses a transaction block, and retries until it gets its locks.
    pub(crate) async fn statement(&mut self, purpose: &str, sql: &str) -> Result<(), DatabaseFault> {
        let mut attempts = Attempts::new(purpose);
        while self.attempt(&mut attempts, sql).await?.is_none() {}
        Ok(())
    }

    /// Runs statements once. If they fail to get a lock, returns `None` when it is time for the next attempt.
    pub(super) async fn attempt(
        &mut self,
        attempts: &mut Attempts<'_>,
        sql: &str,
    ) -> Result<Option<Vec<PgRow>>, DatabaseFault> {
        let error = match self.run_monitored(attempts, sql).await? {
            Ok(rows) => return Ok(Some(rows)),
            Err(error) => error,
        };
        // A failed transaction must be rolled back first. If even that fails, the original error is the better report.
        let is_transaction = sql.starts_with(BEGIN);
        if is_transaction && fetch(&mut self.connection, "ROLLBACK").await.is_err() {
            return Err(error.into());
        }
        let code = error.as_database_error().and_then(|it| it.code()).unwrap_or_default().into_owned();
        match code.as_str() {
            LOCK_NOT_AVAILABLE | DEADLOCK_DETECTED => self.wait_for_blockers(attempts).await.map(|()| None),
            QUERY_CANCELED => Err(DatabaseFault::Unsuitable(format!(
                "{} was cancelled ({error}). Run `vesta migrate` to continue. Behind a pooler in transaction mode, give it a \
                 direct URL or a role without statement_timeout",
                attempts.purpose
            ))),
            _ => Err(error.into()),
        }
    }

    /// Runs statements, and meanwhile notes who blocks them. The outer error means that the migration lock is lost.
    async fn run_monitored(
        &mut self,
        attempts: &mut Attempts<'_>,
        sql: &str,
    ) -> Result<sqlx::Result<Vec<PgRow>>, DatabaseFault> {
        let Some(lock) = &mut self.lock else { return fetch(&mut self.connection, sql).await.map(Ok) };
        let started = Instant::now();
        // The checks for blockers below also renew the lease. But a backfill runs many statements that each end before
        // their first check, so the lease must be renewed here too.
        if self.renewed_at.elapsed() > CHECK_INTERVAL_MAX {
            lock.renew().await?;
            self.renewed_at = started;
        }
        attempts.blockers.clear();
        let mut running = self.connection.fetch_all(AssertSqlSafe(format!("{} {sql}", lock.tag)));
        loop {
            let interval = (started.elapsed() / 10).clamp(CHECK_INTERVAL_MIN, CHECK_INTERVAL_MAX);
            if let Ok(outcome) = timeout(interval, &mut running).await {
                return Ok(outcome);
            }
            let blockers = lock.blockers().await?;
            if !blockers.is_empty() {
                attempts.blockers = blockers;
                if attempts.reminder.is_due() {
                    attempts.log_blockers();
                }
            } else if started.elapsed() > OPERATION_TIMEOUT && attempts.reminder.is_due() {
                info!(step = attempts.purpose, seconds = started.elapsed().as_secs(), "the migration is still running");
            }
        }
    }

    /// Backs off at least once, and until the transactions that blocked the last attempt have ended.
    async fn wait_for_blockers(&mut self, attempts: &mut Attempts<'_>) -> Result<(), DatabaseFault> {
        let sessions = attempts.blockers.iter().filter(|it| !it.is_autovacuum);
        let transactions: Vec<_> = sessions.filter_map(|it| it.transaction.as_deref()).collect();
        let select_open = format!("SELECT FROM pg_locks WHERE virtualxid = ANY ('{{{}}}')", transactions.join(","));
        loop {
            if attempts.reminder.is_due() {
                attempts.log_blockers();
            }
            sleep(attempts.backoff.next_delay()).await;
            if let Some(lock) = &mut self.lock {
                lock.renew().await?;
            }
            if fetch(&mut self.connection, &select_open).await?.is_empty() {
                return Ok(());
            }
        }
    }
}

/// Opens the connection for the changes. A concurrent index build runs outside a transaction, so only session settings
/// can lift the role's time limits for it. A pooler in transaction mode would leak those to its other clients.
async fn connect_again(server: &Server) -> Result<PgConnection, DatabaseFault> {
    let sql = match server.session.pool_mode {
        PoolMode::Session => {
            "SELECT set_config(name, '0', false) FROM pg_settings \
             WHERE name IN ('statement_timeout', 'lock_timeout', 'transaction_timeout', 'idle_session_timeout')"
        }
        PoolMode::Transaction => "SELECT 1",
    };
    let mut connection = server.connect_unconfigured().await?;
    fetch(&mut connection, sql).await?;
    Ok(connection)
}
