//! Optional read replicas, for searches, analytics and exports. See
//! [`Reader::prefer_replica`](super::reader::Reader::prefer_replica).
//!
//! Each read checks that its replica has caught up. The periodic check here only keeps reads from waiting for one that
//! is down or lags.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use tracing::{info, warn};

use crate::connector::HostList;
use crate::database::catch_up::{self, Unusable};
use crate::database::pool::Pool;
use crate::database::postgres::Server;
use crate::database::{Database, StatusLine};
use crate::fault::{DatabaseFault, OpenError};
use crate::metrics::METRICS;

const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// One host of the replicas' URL.
pub(crate) struct Replica {
    pub(crate) database: Database,
    pool: Arc<Pool>,
    is_usable: AtomicBool,
    /// Whether a warning has been logged, so that the recovery is logged too.
    has_failed: AtomicBool,
}

impl Replica {
    fn new(server: Server) -> Self {
        Self {
            pool: server.pool.clone(),
            database: Database::Postgres(server),
            is_usable: true.into(),
            has_failed: false.into(),
        }
    }

    pub(crate) fn is_usable(&self) -> bool {
        self.is_usable.load(Ordering::Relaxed)
    }

    /// Keeps reads away until the next successful check.
    pub(crate) fn exclude(&self, reason: &Unusable) {
        self.is_usable.store(false, Ordering::Relaxed);
        // The URL may list all hosts of a cluster. If a read finds a host unsuitable, the next check decides whether to
        // warn.
        let is_expected = matches!(reason, Unusable::Primary | Unusable::Fault(DatabaseFault::Unsuitable(_)));
        if !is_expected {
            self.has_failed.store(true, Ordering::Relaxed);
            warn!(host = self.pool.host(), %reason, "not reading from a database replica");
        }
    }

    /// Checks that the replica answers and has caught up, and admits or excludes it accordingly.
    async fn check(&self, primary: &Pool) -> ReplicaStatus {
        let caught_up = async {
            self.pool.check().await?;
            catch_up::acquire(&self.pool, primary).await
        };
        let status = ReplicaStatus { host: self.pool.host(), problem: caught_up.await.err() };
        if let Some(reason) = &status.problem {
            self.exclude(reason);
        } else {
            self.is_usable.store(true, Ordering::Relaxed);
            if self.has_failed.swap(false, Ordering::Relaxed) {
                info!(host = status.host, "reading from a database replica again");
            }
        }
        status
    }
}

/// The result of a replica's check.
struct ReplicaStatus {
    host: String,
    problem: Option<Unusable>,
}

impl ReplicaStatus {
    fn line(&self) -> StatusLine {
        let host = &self.host;
        match &self.problem {
            None => StatusLine::new("replica", format!("{host}, up to date")),
            Some(Unusable::Primary) => StatusLine::new("replica", format!("{host}, not used while it is a primary")),
            Some(Unusable::Fault(fault)) if fault.to_string().starts_with(host) => {
                StatusLine::problem("replica", fault.to_string())
            }
            Some(reason) => StatusLine::problem("replica", format!("{host}: {reason}")),
        }
    }

    /// The label in the metric.
    fn state(&self) -> &'static str {
        match self.problem {
            None => "usable",
            Some(Unusable::Primary) => "primary",
            Some(Unusable::Lagging(_)) => "lagging",
            Some(_) => "unavailable",
        }
    }
}

#[derive(Default)]
struct ReplicaList {
    replicas: Vec<Arc<Replica>>,
    /// Whether a read chooses a random usable replica instead of the first.
    is_balanced: bool,
}

/// A store's replicas. By default there are none.
#[derive(Default)]
pub(crate) struct Replicas(Mutex<ReplicaList>);

impl Replicas {
    /// Replaces the replicas with the hosts of `url`.
    pub(crate) fn set_url(&self, primary: &Server, url: Option<&str>, password: Option<&str>) -> Result<(), OpenError> {
        let mut list = ReplicaList::default();
        if let Some(url) = url {
            let hosts = HostList::parse(url, password)?;
            list.is_balanced = hosts.is_balanced;
            for host in hosts.split() {
                list.replicas.push(Arc::new(Replica::new(primary.replica(host)?)));
            }
        }
        *self.0.lock() = list;
        Ok(())
    }

    /// The replica for the next read. It is unusable only if all are.
    pub(crate) fn choose(&self) -> Option<Arc<Replica>> {
        let list = self.0.lock();
        let usable = Vec::from_iter(list.replicas.iter().filter(|replica| replica.is_usable()));
        let chosen = if list.is_balanced { fastrand::choice(usable) } else { usable.first().copied() };
        chosen.or(list.replicas.first()).cloned()
    }

    fn all(&self) -> Vec<Arc<Replica>> {
        self.0.lock().replicas.clone()
    }

    /// A line for the primary, and one for each replica.
    pub(crate) async fn status_lines(&self, primary: &Pool) -> Vec<StatusLine> {
        let mut lines = vec![StatusLine::new("primary", primary.host())];
        lines.extend(self.check(primary).await.iter().map(ReplicaStatus::line));
        lines
    }

    /// Checks all replicas at once.
    async fn check(&self, primary: &Pool) -> Vec<ReplicaStatus> {
        let replicas = self.all();
        join_all(replicas.iter().map(|replica| replica.check(primary))).await
    }

    /// Checks the replicas periodically. Never returns.
    pub(crate) async fn watch(&self, primary: &Pool) {
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            // Without the primary's position, a check would blame healthy replicas.
            if !self.all().is_empty() && primary.acquire().await.is_err() {
                continue;
            }
            let statuses = self.check(primary).await;
            METRICS.record_replicas(&Vec::from_iter(statuses.iter().map(ReplicaStatus::state)));
        }
    }

    pub(crate) async fn close(&self) {
        let replicas = self.all();
        join_all(replicas.iter().map(|replica| replica.pool.close())).await;
    }
}
