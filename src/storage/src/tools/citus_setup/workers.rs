//! Asks each worker for its state, through the coordinator.

use sqlx::postgres::PgRow;
use sqlx::{Executor, PgConnection, Row};

/// An active primary worker.
pub(crate) struct Worker {
    /// The host and port.
    pub(crate) address: String,
    /// The number of the archive's shards on this worker.
    pub(crate) shards: i64,
    /// `false` after `citus_drain_node`.
    pub(crate) accepts_shards: bool,
    /// The size of the worker's database with its unit, or why the worker did not answer.
    pub(crate) size: Result<String, String>,
}

impl Worker {
    /// Waits 5 s for a worker that hangs, instead of Citus's 30 s.
    pub(crate) async fn list(connection: &mut PgConnection) -> sqlx::Result<Vec<Self>> {
        let sql = "DO 'BEGIN SET LOCAL citus.node_connection_timeout = 5000; END'; \
            SELECT nodename || ':' || nodeport AS address, shouldhaveshards, success, result, \
                (SELECT count(*) FROM pg_dist_placement p JOIN pg_dist_shard USING (shardid) \
                 WHERE p.groupid = n.groupid AND logicalrelid = to_regclass('log_entries')) AS shards \
            FROM pg_dist_node n JOIN run_command_on_workers('SELECT pg_size_pretty(pg_database_size(current_database()))') \
            USING (nodename, nodeport) ORDER BY nodeid";
        // `run_command_on_workers` fails without a worker.
        if connection.fetch_optional("SELECT FROM citus_get_active_worker_nodes()").await?.is_none() {
            return Ok(Vec::new());
        }
        connection.fetch_all(sql).await?.iter().map(Self::from_row).collect()
    }

    fn from_row(row: &PgRow) -> sqlx::Result<Self> {
        let result = row.try_get("result")?;
        Ok(Self {
            address: row.try_get("address")?,
            shards: row.try_get("shards")?,
            accepts_shards: row.try_get("shouldhaveshards")?,
            size: if row.try_get("success")? { Ok(result) } else { Err(result) },
        })
    }
}
