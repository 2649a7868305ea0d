//! The direct connections to one Citus worker, which bypass the coordinator. They use the coordinator's role, password,
//! database name and TLS settings.

use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;
use tracing::warn;

use super::postgres::Server;
use super::{Database, Row, Value};
use crate::connector::HostList;
use crate::fault::DatabaseFault;
use crate::metrics::METRICS;

/// Returns a row if the server is the worker with the group id `$1`. This must be checked, because a worker's address
/// can lead a router to another server than it leads the coordinator to.
const SELECT_IF_WORKER: &str = "SELECT 1 FROM pg_dist_local_group, pg_dist_partition \
    WHERE groupid = $1 AND logicalrelid = to_regclass('message_claims')";

/// A worker's host and port in `pg_dist_node`.
pub(super) type Address = (String, u16);

/// A pool of connections that reach one Citus worker without the coordinator.
pub(crate) struct Link {
    pub(crate) database: Database,
    address: Address,
    /// The coordinator's URL when the link was opened. The link's credentials come from it.
    coordinator: HostList,
    /// Reads queue here and not in the pool, whose timeout would end a link that is only busy.
    read_permits: Semaphore,
    /// Cancelled after a failed connection or a change of address. Statements then go through the coordinator until
    /// there is a new link.
    pub(crate) ended: CancellationToken,
}

impl Link {
    /// Connects to the worker with the id `group`, and checks that `address` really leads to that worker.
    pub(super) async fn open(
        server: &Server,
        group: i64,
        address: Address,
        pool_size: u32,
    ) -> Result<Self, DatabaseFault> {
        let coordinator = server.pool.connector.hosts();
        let (host, port) = &address;
        let worker = coordinator.with_address(host, *port).and_then(|hosts| server.worker(hosts, pool_size));
        let worker = worker.map_err(|error| DatabaseFault::Unsuitable(error.to_string()))?;
        // Try one connection outside the pool first, because the pool's error would not name the cause of a failure.
        sqlx::Connection::close(worker.connect_unconfigured().await?).await?;
        let database = Database::Postgres(worker);
        let group = [Value::Integer(group)];
        let rows = timeout(server.options.connect_timeout, database.fetch_rows(SELECT_IF_WORKER, &group)).await;
        let rows = rows.map_err(|_| DatabaseFault::timed_out("a query"))??;
        if rows.is_empty() {
            let reason = "the server is not this worker, lacks Citus's metadata, or has another search_path";
            return Err(DatabaseFault::Unsuitable(reason.into()));
        }
        let read_permits = Semaphore::new(pool_size as usize);
        Ok(Self { database, address, coordinator, read_permits, ended: CancellationToken::new() })
    }

    /// Whether a new link would have the same address and credentials.
    pub(super) fn is_current(&self, server: &Server, address: &Address) -> bool {
        self.address == *address && self.coordinator.is_from_same_url(&server.pool.connector.hosts())
    }

    /// Makes one attempt at an operation on this link's connections.
    pub(crate) async fn run<T>(
        &self,
        operation: impl Future<Output = Result<T, DatabaseFault>>,
    ) -> Result<T, DatabaseFault> {
        let Some(outcome) = self.ended.run_until_cancelled(operation).await else {
            return Err(DatabaseFault::Unavailable("the connection to a Citus worker has ended".into()));
        };
        if let Err(
            DatabaseFault::Unavailable(reason) | DatabaseFault::Refused(reason) | DatabaseFault::Unsuitable(reason),
        ) = &outcome
        {
            let (host, port) = &self.address;
            warn!(host, port, reason, "lost the connection to a Citus worker; trying through the coordinator");
            self.ended.cancel();
        }
        outcome
    }

    /// Makes one attempt at a read on the worker.
    pub(crate) async fn fetch_rows(&self, sql: &'static str, values: &[Value<'_>]) -> Result<Vec<Row>, DatabaseFault> {
        let started = Instant::now();
        let _permit = self.read_permits.acquire().await;
        let rows = self.run(self.database.fetch_rows(sql, values)).await;
        METRICS.record_operation("read", started.elapsed(), rows.is_ok());
        rows
    }
}
