//! Tracks each Citus worker: its *link* (a pool of direct connections), and its recent failures. Without a link, reads
//! reach the worker through the coordinator, and their number is limited.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore};
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};
use vesta_engine::StoreError;

use super::citus_link::{Address, Link};
use super::postgres::Server;
use super::retry::RetryPolicy;
use super::{PostgresOptions, Row};
use crate::fault::DatabaseFault;
use crate::metrics::METRICS;

/// After a failure, reads through the coordinator fail for this long without taking a connection.
const FAIL_FAST_PERIOD: Duration = Duration::from_millis(250);
/// After a failure, operations that can do without a worker avoid it for this long.
const AVOIDANCE_PERIOD: Duration = Duration::from_secs(10);
/// How long an operation that can do without a worker waits for its answer. This must stay below
/// `idle_in_transaction_session_timeout`.
const OPTIONAL_READ_TIMEOUT: Duration = Duration::from_secs(2);

const UNSYNCED: &str = "its Citus metadata is not synced. Run start_metadata_sync_to_node on the coordinator";

/// A worker's `groupid` in `pg_dist_node`. It stays the same after a failover.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct WorkerId(pub(crate) i64);

impl WorkerId {
    pub(crate) const COORDINATOR: Self = Self(0);
}

/// The state of all Citus workers of one coordinator.
pub(crate) struct Workers {
    by_id: Mutex<HashMap<WorkerId, Arc<Worker>>>,
    /// The number of each link's connections for reads. With 0, there are no links.
    pub(crate) pool_size: AtomicU32,
    pub(super) link_opened: Notify,
    forwarded_reads_max: usize,
    outage_timeout: Duration,
}

impl Workers {
    pub(super) fn new(options: &PostgresOptions) -> Self {
        let forwarded_reads_max = (options.pool_size as usize / 2).max(1);
        Self {
            by_id: Mutex::default(),
            pool_size: 0.into(),
            link_opened: Notify::new(),
            forwarded_reads_max,
            outage_timeout: options.patience,
        }
    }

    /// A worker's state, which is created on first use.
    pub(crate) fn get(&self, id: WorkerId) -> Arc<Worker> {
        let new_worker = || Worker {
            link: Mutex::default(),
            forwarded_reads: Semaphore::new(self.forwarded_reads_max),
            last_failure: Mutex::default(),
            retry_policy: RetryPolicy::new(self.outage_timeout, CancellationToken::new()),
        };
        self.by_id.lock().entry(id).or_insert_with(|| Arc::new(new_worker())).clone()
    }

    /// Opens the missing links to these workers, except to the `unsynced` ones, and ends all others.
    pub(super) async fn connect(&self, server: &Server, addresses: BTreeMap<WorkerId, Address>, unsynced: &[WorkerId]) {
        self.end_outdated_links(server, &addresses);
        self.end_links(unsynced);
        let pool_size = self.pool_size.load(Ordering::Relaxed);
        let missing = || addresses.iter().filter(|(id, _)| self.get(**id).link().is_none());
        let uses_links = pool_size > 0 && server.archive.allows_claims.load(Ordering::Relaxed);
        if uses_links {
            let attempts = Vec::from_iter(missing().map(|(id, address)| async move {
                let link = if unsynced.contains(id) {
                    Err(DatabaseFault::Unsuitable(UNSYNCED.into()))
                } else {
                    Link::open(server, id.0, address.clone(), pool_size).await
                };
                self.store_link(*id, address, link);
            }));
            join_all(attempts).await;
        }
        let unlinked = missing().count();
        let linked = addresses.len() - unlinked;
        let failed = if uses_links { unlinked } else { 0 };
        let not_attempted = unlinked - failed;
        METRICS.record_workers([linked, not_attempted, failed]);
    }

    /// Ends the link of each worker that is gone, or whose address or credentials have changed.
    fn end_outdated_links(&self, server: &Server, addresses: &BTreeMap<WorkerId, Address>) {
        for (id, worker) in self.by_id.lock().iter() {
            let is_outdated = match (worker.link(), addresses.get(id)) {
                (_, None) => true,
                (Some(link), Some(address)) => !link.is_current(server, address),
                (None, Some(_)) => false,
            };
            if is_outdated && let Some(Ok(link)) = worker.link.lock().take() {
                link.ended.cancel();
            }
        }
    }

    pub(super) fn end_links(&self, workers: &[WorkerId]) {
        for link in workers.iter().filter_map(|id| self.get(*id).link()) {
            link.ended.cancel();
        }
    }

    /// Stores a worker's new link, or the reason why it has none.
    fn store_link(&self, id: WorkerId, address: &Address, link: Result<Link, DatabaseFault>) {
        let worker = self.get(id);
        let (host, port) = address;
        match (&link, &*worker.link.lock()) {
            (Ok(_), _) => info!(host, port, "connected to a Citus worker"),
            // The previous attempt has failed too, and has logged that.
            (Err(_), Some(Err(_))) => {}
            (Err(reason), _) => {
                warn!(%reason, host, port, "cannot connect to a Citus worker; trying through the coordinator")
            }
        }
        if link.is_ok() {
            *worker.last_failure.lock() = None;
        }
        // The reason begins with the address exactly once, whether or not the fault names it.
        let prefix = format!("{host}:{port}: ");
        let outcome = match link {
            Ok(link) => Ok(Arc::new(link)),
            Err(fault) => Err(format!("{prefix}{}", fault.to_string().trim_start_matches(&prefix))),
        };
        *worker.link.lock() = Some(outcome);
        self.link_opened.notify_one();
    }

    /// Why links could not be opened, with their addresses.
    pub(crate) fn link_failures(&self) -> Vec<String> {
        self.by_id.lock().values().filter_map(|worker| worker.link.lock().clone()?.err()).collect()
    }

    pub(crate) fn links(&self) -> Vec<Arc<Link>> {
        self.by_id.lock().values().filter_map(|worker| worker.link()).collect()
    }
}

pub(crate) struct Worker {
    /// The outcome of the last attempt to connect.
    link: Mutex<Option<Result<Arc<Link>, String>>>,
    /// Limits the reads through the coordinator, so that a hung worker leaves connections for logins and other workers.
    forwarded_reads: Semaphore,
    last_failure: Mutex<Option<(Instant, StoreError)>>,
    /// Tracks this worker's outages apart from the coordinator's.
    pub(crate) retry_policy: RetryPolicy,
}

impl Worker {
    /// The direct link to this worker, if one is open.
    pub(crate) fn link(&self) -> Option<Arc<Link>> {
        match &*self.link.lock() {
            Some(Ok(link)) if !link.ended.is_cancelled() => Some(link.clone()),
            _ => None,
        }
    }

    fn record_failure(&self, error: StoreError) {
        *self.last_failure.lock() = Some((Instant::now(), error));
    }

    /// Fails if an operation that can do without this worker should avoid it.
    pub(crate) fn check_health(&self) -> Result<(), StoreError> {
        self.check_failures_within(AVOIDANCE_PERIOD)
    }

    /// Runs a read for an operation that can do without this worker, and gives up early.
    pub(crate) async fn read_briefly<T>(
        &self,
        read: impl Future<Output = Result<T, StoreError>>,
    ) -> Result<T, StoreError> {
        timeout(OPTIONAL_READ_TIMEOUT, read).await.unwrap_or_else(|_| {
            let error = StoreError::Unavailable("a Citus worker does not answer".into());
            self.record_failure(error.clone());
            Err(error)
        })
    }

    fn check_failures_within(&self, period: Duration) -> Result<(), StoreError> {
        match &*self.last_failure.lock() {
            Some((failed_at, error)) if failed_at.elapsed() < period => Err(error.clone()),
            _ => Ok(()),
        }
    }

    /// Runs one attempt at a read through the coordinator.
    pub(crate) async fn admit(
        &self,
        read: impl Future<Output = Result<Vec<Row>, StoreError>>,
    ) -> Result<Vec<Row>, StoreError> {
        let _permit = self.forwarded_reads.acquire().await;
        self.check_failures_within(FAIL_FAST_PERIOD)?;
        let outcome = read.await;
        match &outcome {
            Err(error @ StoreError::Unavailable(_)) => self.record_failure(error.clone()),
            _ => *self.last_failure.lock() = None,
        }
        outcome
    }
}
