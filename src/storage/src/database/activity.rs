//! Detects other Vesta processes, before a command replaces data that they may have cached.
//!
//! It looks for their *backends*, the PostgreSQL processes that serve their connections. Behind a pooler that shares
//! backends, it instead watches the *progress rows*, which each running router keeps raising.

use std::time::Duration;

use sqlx::Row as _;
use tokio::time::{Instant, sleep};

use super::postgres::Server;
use super::session::PoolMode;
use super::{Database, Value};
use crate::fault::DatabaseFault;

/// The time between two reads of the routers' progress rows.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The rows are watched for five seconds in total. A running router raises its progress at least once per second (see
/// [`crate::store::rollback`]).
const POLL_COUNT: usize = 20;
/// A backend counts as older than an instant only if it has started at least this much earlier.
const AGE_MARGIN_MILLIS: u64 = 100;

impl Database {
    /// Whether a pooler lends each backend to other clients between transactions.
    pub(crate) fn shares_backends(&self) -> bool {
        matches!(self, Database::Postgres(server) if server.session.pool_mode == PoolMode::Transaction)
    }

    /// Whether a process that started before `opened_at` is running. This process must not have used its writers yet.
    pub(crate) async fn is_used_by_other_processes(&self, opened_at: Instant) -> Result<bool, DatabaseFault> {
        let Database::Postgres(server) = self else { return Ok(false) };
        if self.shares_backends() {
            return self.has_running_router().await;
        }
        if self.backends_older_than(opened_at).await?.is_empty() {
            return Ok(false);
        }
        // A pooler in session mode lends old backends to this process too, and takes a moment to reset those that it
        // gets back.
        sleep(POLL_INTERVAL).await;
        let older = self.backends_older_than(opened_at).await?;
        let own = pooled_backends(server).await?;
        Ok(older.iter().any(|pid| !own.contains(pid)))
    }

    /// The process ids of the backends that serve Vesta and started before `instant`.
    async fn backends_older_than(&self, instant: Instant) -> Result<Vec<i32>, DatabaseFault> {
        let sql = "SELECT pid FROM pg_stat_activity WHERE datname = current_database() \
                   AND application_name = 'vesta' AND backend_start < now() - $1 * interval '1 millisecond'";
        let age = Value::from_u64(instant.elapsed().as_millis() as u64 + AGE_MARGIN_MILLIS);
        self.fetch_rows(sql, &[age]).await?.iter().map(|row| row.get("pid")).collect()
    }

    /// Whether any router raises its progress. If backends are shared, `pg_stat_activity` cannot tell: a backend
    /// outlives its clients, and a router may use the caller's.
    pub(crate) async fn has_running_router(&self) -> Result<bool, DatabaseFault> {
        let first = self.progress_values().await?;
        if first.is_empty() {
            return Ok(false);
        }
        for _ in 0..POLL_COUNT {
            sleep(POLL_INTERVAL).await;
            if self.progress_values().await? != first {
                return Ok(true);
            }
        }
        Ok(false)
    }

    async fn progress_values(&self) -> Result<Vec<Vec<u8>>, DatabaseFault> {
        let sql =
            "SELECT value FROM deployment_secrets WHERE name = 'progress' OR name LIKE 'progress:%' ORDER BY name";
        self.fetch_rows(sql, &[]).await?.iter().map(|row| row.get("value")).collect()
    }
}

/// The process ids of the backends of this process's pool.
async fn pooled_backends(server: &Server) -> Result<Vec<i32>, DatabaseFault> {
    // Each connection is held until the end, so that the pool hands out a different one every time.
    let mut held = Vec::new();
    let mut pids = Vec::new();
    while held.len() < server.pool.size() {
        let mut connection = server.acquire().await?;
        pids.push(server.pool.probe(&mut connection, "SELECT pg_backend_pid()").await?.try_get(0)?);
        held.push(connection);
    }
    Ok(pids)
}
