//! Connections to a PostgreSQL server.

use std::sync::Arc;

use sqlx::pool::PoolConnection;
use sqlx::postgres::Postgres;
use sqlx::{Executor, PgConnection};

use super::archive_layout::ArchiveLayout;
use super::catch_up::{self, Unusable};
use super::pool::Pool;
use super::session::{DedicatedConnection, Session};
use super::{migrations, with_timeout};
use crate::PostgresOptions;
use crate::connector::HostList;
use crate::fault::{DatabaseFault, OpenError};
use crate::store::rollback::{INCOMPLETE, SELECT_IF_BEING_RESTORED};

/// A PostgreSQL server: whichever host of a URL is the primary, or one replica.
pub(crate) struct Server {
    pub(crate) pool: Arc<Pool>,
    pub(crate) session: Session,
    pub(crate) archive: ArchiveLayout,
    /// For a replica, the server that it must have caught up with.
    primary: Option<Arc<Pool>>,
    options: PostgresOptions,
}

impl Server {
    /// Creates the pool without opening a connection.
    pub(crate) fn new(url: &str, options: &PostgresOptions) -> Result<Self, OpenError> {
        Self::for_hosts(HostList::parse(url, options.password.as_deref())?, options, None)
    }

    /// A replica of this server.
    pub(crate) fn replica(&self, host: HostList) -> Result<Self, OpenError> {
        Self::for_hosts(host, &self.options, Some(self.pool.clone()))
    }

    fn for_hosts(hosts: HostList, options: &PostgresOptions, primary: Option<Arc<Pool>>) -> Result<Self, OpenError> {
        let session = Session { pool_mode: options.pool_mode, accepts_standby: primary.is_some() };
        Ok(Self {
            archive: ArchiveLayout::new(options),
            pool: Arc::new(Pool::new(hosts, options, session)?),
            session,
            primary,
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
        Ok(self.pool.connect().await?.0)
    }

    /// Checks that the database is usable, and applies the missing migrations. If none is missing, the role needs no right to change the
    /// schema.
    pub(crate) async fn migrate(&self) -> Result<(), DatabaseFault> {
        self.migrate_announced(|| ()).await
    }

    /// Like [`Server::migrate`], and calls `announce` before it applies or waits for a migration.
    pub(crate) async fn migrate_announced(&self, announce: impl FnOnce()) -> Result<(), DatabaseFault> {
        let mut connection = self.connect_checked().await?;
        if migrations::missing(&mut connection).await?.is_empty() {
            return Ok(());
        }
        if self.options.expects_schema && connection.fetch_optional(SELECT_IF_BEING_RESTORED).await?.is_some() {
            return Err(DatabaseFault::Unavailable(INCOMPLETE.into()));
        }
        drop(connection);
        announce();
        Box::pin(migrations::run(self)).await
    }
}
