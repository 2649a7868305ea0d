//! Notices that Citus has distributed the archive, which may happen while this process runs, and then follows its
//! workers.
//!
//! Citus is a PostgreSQL extension that spreads a table over several servers, the *workers*. Vesta's URL names their
//! *coordinator*. A *claim* lets a shard's leader write an account's messages directly to its worker (see
//! `citus_locations`).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Semaphore, watch};
use tokio::time::sleep;
use tracing::{debug, info};

use super::citus_locations::LocationCache;
use super::citus_workers::{WorkerId, Workers};
use super::postgres::Server;
use super::{Database, PostgresOptions, Readiness};
use crate::fault::DatabaseFault;

/// How often the layout is checked. A statement that Citus rejects causes a check at once, so the periodic check is for
/// statements that Citus accepts but runs slowly.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// The interval if the database has the extension.
const CITUS_CHECK_INTERVAL: Duration = Duration::from_secs(3);

/// How often a router with direct links checks that the workers' metadata is still synced. A worker cannot tell, so
/// this must be shorter than the move of a shard.
const SYNC_CHECK_INTERVAL: Duration = Duration::from_millis(200);

const SELECT_UNSYNCED_WORKERS: &str =
    "SELECT groupid::bigint FROM pg_dist_node WHERE noderole = 'primary' AND NOT (hasmetadata AND metadatasynced)";
const SELECT_IF_HAS_EXTENSION: &str = "SELECT 1 FROM pg_extension WHERE extname = 'citus'";
const SELECT_IF_DISTRIBUTED: &str = "SELECT 1 FROM pg_dist_partition WHERE logicalrelid = to_regclass('log_entries')";
/// Selects the active workers. Each row also says whether routers may write to workers directly, and identifies the
/// coordinator's last rollback.
const SELECT_WORKERS: &str = "SELECT groupid::bigint, nodename, nodeport, (SELECT archive_allows_claims()) AS allows_claims, \
    (SELECT value FROM deployment_secrets WHERE name = 'rollback') AS last_rollback FROM pg_dist_node \
    WHERE groupid <> 0 AND isactive AND noderole = 'primary' AND nodecluster = 'default'";

/// What this process knows about the archive of one PostgreSQL server.
pub(crate) struct ArchiveLayout {
    /// Whether the Citus extension is installed.
    has_extension: AtomicBool,
    /// Never cleared, because the routers are stopped before a distribution is undone.
    is_distributed: AtomicBool,
    /// Whether the SQL function `archive_allows_claims()` has returned true, so that routers may write to workers
    /// directly. Other routers may learn that before this one does.
    pub(crate) allows_claims: AtomicBool,
    pub(crate) workers: Workers,
    pub(crate) locations: Mutex<LocationCache>,
    /// Admits one refresh of the workers at a time.
    refreshes: Semaphore,
}

impl ArchiveLayout {
    pub(crate) fn new(options: &PostgresOptions) -> Self {
        Self {
            has_extension: false.into(),
            is_distributed: false.into(),
            allows_claims: false.into(),
            workers: Workers::new(options),
            locations: Mutex::new(LocationCache::new()),
            refreshes: Semaphore::new(1),
        }
    }
}

impl Database {
    /// The archive's layout, if an earlier check has found it distributed.
    pub(crate) fn distributed_layout(&self) -> Option<&Arc<ArchiveLayout>> {
        let Database::Postgres(server) = self else { return None };
        server.archive.is_distributed.load(Ordering::Relaxed).then_some(&server.archive)
    }

    /// Whether the archive is distributed. Asks the database, unless it is already known to be.
    pub(crate) async fn check_distribution(&self) -> Result<bool, DatabaseFault> {
        let Database::Postgres(server) = self else { return Ok(false) };
        if self.distributed_layout().is_some() {
            return Ok(true);
        }
        // The extension is checked first, because Citus's catalog does not exist without it.
        if self.fetch_rows(SELECT_IF_HAS_EXTENSION, &[]).await?.is_empty() {
            return Ok(false);
        }
        server.archive.has_extension.store(true, Ordering::Relaxed);
        if self.fetch_rows(SELECT_IF_DISTRIBUTED, &[]).await?.is_empty() {
            return Ok(false);
        }
        server.archive.is_distributed.store(true, Ordering::Relaxed);
        info!("the archive is distributed; writing to each Citus worker separately");
        Ok(true)
    }

    /// Like [`Database::check_distribution`], for a caller that will check again. A failure counts as not distributed.
    pub(crate) async fn poll_distribution(&self) -> bool {
        self.check_distribution().await.unwrap_or_else(|fault| {
            debug!(reason = %fault, "cannot check whether the archive is distributed");
            false
        })
    }

    /// Connects to the current workers, if routers may bypass the coordinator.
    pub(crate) async fn refresh_workers(&self) -> Result<(), DatabaseFault> {
        let Database::Postgres(server) = self else { return Ok(()) };
        if !self.check_distribution().await? {
            return Ok(());
        }
        let _permit = server.archive.refreshes.acquire().await;
        let mut addresses = BTreeMap::new();
        for row in self.fetch_rows(SELECT_WORKERS, &[]).await? {
            server.archive.allows_claims.fetch_or(row.get("allows_claims")?, Ordering::Relaxed);
            server.archive.locations.lock().clear_after(row.get("last_rollback")?);
            let id = WorkerId(row.get("groupid")?);
            let host = row.get("nodename")?;
            let port = row.get::<i32>("nodeport")? as u16;
            addresses.insert(id, (host, port));
        }
        let unsynced = self.unsynced_workers().await?;
        Box::pin(server.archive.workers.connect(server, addresses, &unsynced)).await;
        Ok(())
    }

    /// The workers that the coordinator does not tell when a shard moves. Such a worker goes on accepting writes for a
    /// shard that has left it.
    async fn unsynced_workers(&self) -> Result<Vec<WorkerId>, DatabaseFault> {
        let rows = self.fetch_rows(SELECT_UNSYNCED_WORKERS, &[]).await?;
        rows.iter().map(|row| row.get("groupid").map(WorkerId)).collect()
    }
}

/// Checks the archive and its workers periodically.
pub(crate) async fn watch(database: Arc<Database>, readiness: watch::Receiver<Readiness>) {
    let Database::Postgres(server) = &*database else { return };
    // These are separate loops, because the first waits for workers that do not answer.
    tokio::select! {
        () = watch_layout(&database, server, readiness) => {}
        () = watch_metadata(&database, &server.archive.workers) => {}
    }
}

/// Ends the link to a worker as soon as its metadata is no longer synced.
async fn watch_metadata(database: &Database, workers: &Workers) {
    loop {
        while workers.links().is_empty() {
            workers.link_opened.notified().await;
        }
        sleep(SYNC_CHECK_INTERVAL).await;
        match database.unsynced_workers().await {
            Ok(unsynced) => workers.end_links(&unsynced),
            Err(fault) => debug!(reason = %fault, "cannot check the metadata of the Citus workers"),
        }
    }
}

async fn watch_layout(database: &Database, server: &Server, mut readiness: watch::Receiver<Readiness>) {
    while readiness.wait_for(|it| *it == Readiness::Ready).await.is_ok() {
        let has_extension = server.archive.has_extension.load(Ordering::Relaxed);
        sleep(if has_extension { CITUS_CHECK_INTERVAL } else { CHECK_INTERVAL }).await;
        if let Err(fault) = database.refresh_workers().await {
            debug!(reason = %fault, "cannot check the archive's layout");
        }
    }
}
