//! Connections to a PostgreSQL server.

use std::sync::Arc;
use std::time::Duration;

use sqlx::PgConnection;
use sqlx::pool::PoolConnection;
use sqlx::postgres::Postgres;

use super::catch_up::{self, Unusable};
use super::citus_layout::ArchiveLayout;
use super::pool::Pool;
use super::session::{DedicatedConnection, PoolMode, Session};
use super::with_timeout;
use crate::connector::HostList;
use crate::fault::{DatabaseFault, OpenError};

/// Options of a store on PostgreSQL. Not `Debug`, because of the password.
#[derive(Clone, PartialEq, Eq)]
pub struct PostgresOptions {
    /// Takes precedence over a password in the URL.
    pub password: Option<String>,
    /// Connections for reads, at least one. Two more are kept for writes. Default: 12.
    pub pool_size: u32,
    /// The mode of the connection pooler, if there is one. Default: [`PoolMode::Session`].
    pub pool_mode: PoolMode,
    /// The timeout for acquiring a connection in one read attempt, and for opening a connection. Default: 3 s.
    pub connect_timeout: Duration,
    /// How long the database may be unavailable before reads and writes fail. Default: 30 s.
    pub patience: Duration,
    /// Waits for a restore if the database is empty or half restored. Creating the tables would make that restore fail.
    /// Default: `false`.
    pub expects_schema: bool,
}

impl Default for PostgresOptions {
    fn default() -> Self {
        Self {
            password: None,
            pool_size: 12,
            pool_mode: PoolMode::Session,
            connect_timeout: Duration::from_secs(3),
            patience: Duration::from_secs(30),
            expects_schema: false,
        }
    }
}

/// A PostgreSQL server: whichever host of a URL is the primary, one replica, or one Citus worker.
pub(crate) struct Server {
    pub(crate) pool: Arc<Pool>,
    pub(crate) session: Session,
    pub(crate) archive: Arc<ArchiveLayout>,
    /// For a replica, the server that it must have caught up with.
    primary: Option<Arc<Pool>>,
    pub(super) options: PostgresOptions,
}

impl Server {
    /// Creates the pool without opening a connection.
    pub(crate) fn new(url: &str, options: &PostgresOptions) -> Result<Self, OpenError> {
        let session = Session { pool_mode: options.pool_mode, ..Session::default() };
        Self::for_hosts(HostList::parse(url, options.password.as_deref())?, options, session)
    }

    /// A replica of this server.
    pub(crate) fn replica(&self, host: HostList) -> Result<Self, OpenError> {
        let session = Session { accepts_standby: true, ..self.session };
        let replica = Self::for_hosts(host, &self.options, session)?;
        Ok(Self { primary: Some(self.pool.clone()), ..replica })
    }

    /// A Citus worker of this server.
    pub(super) fn worker(&self, host: HostList, pool_size: u32) -> Result<Self, OpenError> {
        let session = Session { is_worker: true, ..Session::default() };
        Self::for_hosts(host, &PostgresOptions { pool_size, ..self.options.clone() }, session)
    }

    fn for_hosts(hosts: HostList, options: &PostgresOptions, session: Session) -> Result<Self, OpenError> {
        Ok(Self {
            archive: Arc::new(ArchiveLayout::new(options)),
            pool: Arc::new(Pool::new(hosts, options, session)?),
            session,
            primary: None,
            options: options.clone(),
        })
    }

    /// Uses another URL and password for new connections.
    pub(crate) fn set_credentials(&self, url: &str, password: Option<&str>) -> Result<(), OpenError> {
        let hosts = HostList::parse(url, password)?;
        hosts.check_allows_writes()?;
        Ok(self.pool.set_hosts(hosts)?)
    }

    /// A connection from the pool. Also on a replica, it sees every commit from before this call.
    pub(super) async fn acquire(&self) -> Result<PoolConnection<Postgres>, DatabaseFault> {
        let Some(primary) = &self.primary else { return Box::pin(self.pool.acquire()).await };
        Box::pin(catch_up::acquire(&self.pool, primary)).await.map_err(|reason| match reason {
            Unusable::Fault(fault) => fault,
            reason => DatabaseFault::Unsuitable(reason.to_string()),
        })
    }

    /// A connection outside the pool, for a writer.
    pub(super) async fn connect(&self) -> Result<DedicatedConnection, DatabaseFault> {
        let (mut connection, retired) = self.pool.connect().await?;
        with_timeout(self.options.connect_timeout, "connecting", self.session.configure(&mut connection)).await?;
        Ok(DedicatedConnection::new(connection, self.session, retired))
    }

    /// A connection without the timeouts and planner settings.
    pub(crate) async fn connect_unconfigured(&self) -> Result<PgConnection, DatabaseFault> {
        let (connection, _retired) = self.pool.connect().await?;
        Ok(connection)
    }
}
