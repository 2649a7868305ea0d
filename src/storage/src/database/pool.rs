//! A pool of PostgreSQL connections that follows the primary from host to host.
//!
//! sqlx's pool knows one address. So all connections lead to one host, and are *retired* together when that host turns
//! read-only or the connector finds another. Reads then wait for the next host. Only the writers and
//! [`Pool::follow_primary`] search for it.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use sqlx::pool::PoolConnection;
use sqlx::postgres::{PgPoolOptions, PgRow, Postgres};
use sqlx::{Connection, Executor, PgConnection, PgPool};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tracing::{debug, info, warn};

use super::PostgresOptions;
use super::session::Session;
use crate::connector::{Endpoint, HostList, PostgresConnector, Role};
use crate::fault::DatabaseFault;
use crate::metrics::METRICS;

/// A pooled connection that has been idle for longer is checked before use. The pool also checks each connection that
/// is returned to it.
const PING_AFTER_IDLE: Duration = Duration::from_millis(250);
/// The pause between checks that the host is still the primary.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The connections to one host.
struct HostPool {
    host: String,
    connections: PgPool,
    retired: CancellationToken,
}

impl HostPool {
    fn new(endpoint: Endpoint, options: PgPoolOptions, session: Session) -> Arc<Self> {
        let retired = CancellationToken::new();
        let token = retired.clone();
        let connections = options
            .after_connect(move |connection, _| Box::pin(configure_or_retire(connection, session, token.clone())))
            .connect_lazy_with(endpoint.options);
        Arc::new(Self { host: endpoint.name, connections, retired })
    }
}

/// Applies the session's settings to a new connection. Retires the host's connections if the host is read-only.
async fn configure_or_retire(
    connection: &mut PgConnection,
    session: Session,
    retired: CancellationToken,
) -> sqlx::Result<()> {
    let outcome = session.configure(connection).await;
    if let Err(sqlx::Error::Protocol(reason)) = &outcome {
        debug!(reason, "dropping the connections to a database host");
        // The server is read-only. sqlx would log an error and reconnect in a loop, so wait until `retired` cancels
        // this future.
        retired.cancel();
        return std::future::pending().await;
    }
    outcome
}

/// The connections to the primary, or to one replica.
pub(crate) struct Pool {
    pub(crate) connector: PostgresConnector,
    session: Session,
    options: PgPoolOptions,
    current: watch::Sender<Arc<HostPool>>,
    /// Why the last search found no host.
    search_failure: Mutex<Option<DatabaseFault>>,
}

impl Pool {
    /// Creates the pool without opening a connection.
    pub(super) fn new(hosts: HostList, options: &PostgresOptions, session: Session) -> Result<Self, DatabaseFault> {
        let connector = PostgresConnector::for_hosts(hosts, options.connect_timeout);
        let options = PgPoolOptions::new()
            .max_connections(options.pool_size.max(1))
            .acquire_timeout(options.connect_timeout)
            .test_before_acquire(false)
            .before_acquire(|connection, metadata| {
                Box::pin(async move {
                    if metadata.idle_for > PING_AFTER_IDLE {
                        connection.ping().await?;
                    }
                    Ok(true)
                })
            });
        let current = watch::Sender::new(HostPool::new(connector.initial_endpoint()?, options.clone(), session));
        Ok(Self { connector, session, options, current, search_failure: Mutex::default() })
    }

    fn current(&self) -> Arc<HostPool> {
        self.current.borrow().clone()
    }

    fn role(&self) -> Role {
        if self.session.accepts_standby { Role::Any } else { Role::ReadWrite }
    }

    /// The host and port in use.
    pub(crate) fn host(&self) -> String {
        self.current().host.clone()
    }

    /// Uses other hosts and credentials. Open connections stay, unless their host is no longer listed and a listed one
    /// works.
    pub(super) fn set_hosts(&self, hosts: HostList) -> Result<(), DatabaseFault> {
        self.connector.set_hosts(hosts);
        let endpoint = self.connector.initial_endpoint()?;
        let current = self.current();
        if endpoint.name == current.host {
            current.connections.set_connect_options(endpoint.options);
        }
        Ok(())
    }

    /// A pooled connection. After a refusal, TLS is negotiated again, because the server's certificate or rules may
    /// have changed.
    pub(crate) async fn acquire(&self) -> Result<PoolConnection<Postgres>, DatabaseFault> {
        match self.acquire_once().await {
            Err(DatabaseFault::Refused(_)) => {}
            outcome => return outcome,
        }
        drop(self.connect().await?);
        self.acquire_once().await
    }

    async fn acquire_once(&self) -> Result<PoolConnection<Postgres>, DatabaseFault> {
        let outcome = timeout(self.options.get_acquire_timeout(), self.acquire_from_next_usable_host()).await;
        let error = match outcome {
            Ok(Ok(connection)) => return Ok(connection),
            Ok(Err(error)) => error,
            Err(_) => sqlx::Error::PoolTimedOut,
        };
        let fault = DatabaseFault::from_connect_error(error);
        // A failed search for a host explains an outage better than the pool's own error.
        match (fault, self.search_failure.lock().as_ref()) {
            (DatabaseFault::Unavailable(_), Some(cause)) => Err(DatabaseFault::Unavailable(cause.to_string())),
            (fault, _) => Err(fault),
        }
    }

    async fn acquire_from_next_usable_host(&self) -> sqlx::Result<PoolConnection<Postgres>> {
        loop {
            let pool = self.current();
            if let Some(outcome) = pool.retired.run_until_cancelled(pool.connections.acquire()).await {
                return outcome;
            }
            // This host's connections are retired. Wait until a search has found the next host.
            let mut changes = self.current.subscribe();
            changes.wait_for(|next| !Arc::ptr_eq(next, &pool)).await.map_err(|_| sqlx::Error::PoolClosed)?;
        }
    }

    /// Searches the hosts, and moves the pool to the one found. Returns an unconfigured connection outside the pool,
    /// and a token that is cancelled when the connections to its host are retired.
    pub(crate) async fn connect(&self) -> Result<(PgConnection, CancellationToken), DatabaseFault> {
        let found = Box::pin(self.connector.find(self.role())).await;
        let mut failure = self.search_failure.lock();
        let (connection, endpoint) = found.inspect_err(|fault| *failure = Some(fault.clone()))?;
        // After an outage, the same address may lead to another machine, and the old connections would hang.
        let follows_outage = matches!(failure.take(), Some(DatabaseFault::Unavailable(_)));
        let current = self.current();
        let needs_new_pool = follows_outage || current.retired.is_cancelled() || current.host != endpoint.name;
        if needs_new_pool {
            self.current.send_replace(HostPool::new(endpoint, self.options.clone(), self.session));
            current.retired.cancel();
        } else {
            current.connections.set_connect_options(endpoint.options);
        }
        Ok((connection, self.current().retired.clone()))
    }

    /// Runs a quick statement without parameters. A connection that hangs does not return to the pool.
    pub(crate) async fn probe(
        &self,
        connection: &mut PoolConnection<Postgres>,
        sql: &'static str,
    ) -> Result<PgRow, DatabaseFault> {
        let Ok(rows) = timeout(self.options.get_acquire_timeout(), connection.fetch_all(sql)).await else {
            connection.close_on_drop();
            return Err(DatabaseFault::timed_out("a query"));
        };
        Ok(rows?.pop().ok_or(sqlx::Error::RowNotFound)?)
    }

    /// Searches for a host unless the current one is usable.
    pub(crate) async fn check(&self) -> Result<(), DatabaseFault> {
        let pool = self.current();
        if pool.host == self.connector.first_host() {
            match pool.retired.run_until_cancelled(Box::pin(self.check_host(&pool))).await {
                Some(Ok(())) => {
                    *self.search_failure.lock() = None;
                    return Ok(());
                }
                Some(Err(fault)) => debug!(%fault, host = pool.host, "a database host has failed its check"),
                None => {}
            }
        }
        // The search moves the pool to the host that it finds. Its connection is not needed.
        let (connection, _retired) = self.connect().await?;
        Ok(connection.close().await?)
    }

    /// Checks that the host answers and still has the required role. Retires its connections if the role has changed.
    async fn check_host(&self, pool: &HostPool) -> Result<(), DatabaseFault> {
        let mut connection = super::with_timeout(CHECK_INTERVAL, "connecting", pool.connections.acquire()).await?;
        let state = self.probe(&mut connection, Role::SELECT_STATE).await?;
        let Some(mismatch) = self.role().mismatch(&state)? else { return Ok(()) };
        pool.retired.cancel();
        Err(DatabaseFault::Unavailable(mismatch.into()))
    }

    /// Checks the host every second, and logs outages and failovers. Never returns.
    pub(crate) async fn follow_primary(&self) {
        let mut previous = self.host();
        let mut has_failed = false;
        loop {
            sleep(CHECK_INTERVAL).await;
            match self.check().await {
                Err(reason) => {
                    has_failed = true;
                    warn!(%reason, "cannot connect to a writable database host; retrying")
                }
                Ok(()) if has_failed => {
                    has_failed = false;
                    info!("the database is available again")
                }
                Ok(()) => {}
            }
            let host = self.host();
            if host != previous {
                info!(host, previous, "the database has a new primary");
                METRICS.primary_changes.inc();
                previous = host;
            }
        }
    }

    /// The number of open connections.
    pub(super) fn size(&self) -> usize {
        self.current().connections.size() as usize
    }

    /// Samples the connections for the metrics.
    pub(crate) fn report_load(&self) {
        METRICS.record_pool(&self.current().connections);
    }

    /// Closes the connections, without waiting long for a silent host.
    pub(crate) async fn close(&self) {
        let pool = self.current();
        if timeout(self.options.get_acquire_timeout(), pool.connections.close()).await.is_err() {
            debug!(host = pool.host, "dropping database connections that are still busy");
        }
    }
}
