//! Detects running routers behind a pooler in transaction mode, where `pg_stat_activity` cannot: a backend outlives its clients, and a
//! router may share the caller's.

use std::time::Duration;

use super::Database;
use super::session::PoolMode;
use crate::fault::DatabaseFault;

/// A router raises its progress at least once per second (see [`crate::rollback`]). The rows are watched for five seconds.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
const POLL_COUNT: usize = 20;

impl Database {
    /// Whether a pooler lends each backend to other clients between transactions.
    pub(crate) fn shares_backends(&self) -> bool {
        matches!(self, Database::Postgres(server) if server.session.pool_mode == PoolMode::Transaction)
    }

    /// Whether any router raises its progress.
    pub(crate) async fn has_running_router(&self) -> Result<bool, DatabaseFault> {
        let first = self.progress_values().await?;
        if first.is_empty() {
            return Ok(false);
        }
        for _ in 0..POLL_COUNT {
            tokio::time::sleep(POLL_INTERVAL).await;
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
