//! Reports the load on the queues and connections.

use vesta_engine::StoreError;

use super::SqlStore;
use crate::database::Database;
use crate::metrics;
use crate::writes::queue::WriteQueue;

impl SqlStore {
    /// The number of writes awaiting commit, for the metric. The limit is 65,536 per writer. SQLite has one writer and
    /// PostgreSQL two.
    pub fn queued_writes(&self) -> usize {
        self.writers.iter().map(WriteQueue::queued_writes).sum()
    }

    /// Samples the queues and the connection pool for the metrics.
    pub fn report_load(&self) {
        let writes: vesta_telemetry::QueueLevel = self.writers.iter().map(WriteQueue::queue_level).collect();
        vesta_telemetry::capacity::record("database_writes", writes.utilization, 1.0);
        metrics::WRITE_QUEUE.report_level(writes);
        metrics::LOGIN_READ_QUEUE.report_level(self.verifiers.queue_level());
        metrics::ACCOUNT_READ_QUEUE.report_level(self.account_reads.queue_level());
        match &*self.database {
            Database::Postgres(server) => server.pool.report_load(),
            Database::Sqlite { pool, .. } => metrics::METRICS.record_pool(pool),
        }
    }

    /// Samples how many of PostgreSQL's connections are in use, by all of its clients.
    ///
    /// # Errors
    /// The database is unavailable.
    pub async fn report_server_load(&self) -> Result<(), StoreError> {
        let sql = "SELECT COUNT(datid) AS used, CAST(current_setting('max_connections') AS BIGINT) AS allowed FROM pg_stat_activity";
        if self.is_shared() {
            for row in self.query(sql, &[]).await? {
                vesta_telemetry::capacity::record(
                    "database_connections",
                    row.number("used")? as f64,
                    row.number("allowed")? as f64,
                );
            }
        }
        Ok(())
    }
}
