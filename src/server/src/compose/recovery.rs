//! Bootstraps a new cluster on a database whose routers have all lost their disks (`cluster.auto_recover`).
//!
//! The database records which cluster it belongs to, so that routers with empty disks never start a second one by
//! accident. That record (the bootstrap marker) may be deleted only if the old cluster is gone. That cluster could be
//! running out of reach of `cluster.join`, for example in another namespace, so members also write a heartbeat to the
//! database.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use vesta_engine::StoreError;
use vesta_router::cluster::join::{BOOTSTRAP_MARKER_KEY, can_reach_member};
use vesta_router::router::DatabaseState;

use super::router::RunningRouter;
use crate::clock;

const HEARTBEAT_KEY: &str = "cluster-heartbeat";
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(5);
/// How long the old cluster's heartbeat must stay unchanged before the cluster counts as abandoned.
const ABANDONED_CLUSTER_TIMEOUT: Duration = Duration::from_secs(20);
const HEARTBEAT_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Writes the heartbeat until the router ends. To be started once the router is a member.
pub async fn write_heartbeats(running_router: RunningRouter) {
    loop {
        // Write only to a valid database: one that belongs to another cluster must show only that cluster's heartbeat.
        // Readers only check whether the value changes, so clocks need not agree.
        if let DatabaseState::ValidFrom(_) = running_router.router.database_state()
            && let Err(error) =
                running_router.store.set_deployment_secret(HEARTBEAT_KEY, &clock::now().0.to_be_bytes()).await
        {
            tracing::debug!(%error, "cannot write the cluster heartbeat");
        }
        sleep(HEARTBEAT_INTERVAL).await;
    }
}

/// Deletes the bootstrap marker of an abandoned cluster, so that a new one can bootstrap. Returns once this router is a
/// cluster member.
pub async fn release_abandoned_database(running_router: RunningRouter) {
    let mut silence = ClusterSilence::default();
    loop {
        sleep(HEARTBEAT_CHECK_INTERVAL).await;
        if running_router.router.cluster_and_node_id().is_some() {
            return;
        }
        let liveness = match ClusterLiveness::read(&running_router).await {
            Ok(liveness) if !can_reach_member(&running_router.router).await => liveness,
            // The join loop logs why the router is waiting.
            _ => None,
        };
        if let Some(marker) = silence.abandoned_marker(liveness) {
            tracing::warn!("the database's previous cluster is gone; bootstrapping a new one with the stored data");
            // Delete the marker only if it is unchanged, because another router may have bootstrapped in the meantime.
            if let Err(error) =
                running_router.store.delete_deployment_secret_if_equal(BOOTSTRAP_MARKER_KEY, &marker).await
            {
                tracing::warn!(%error, "cannot release the database; retrying");
            }
        }
    }
}

/// The last sign of life of the database's cluster, and when it was first seen.
#[derive(Default)]
pub struct ClusterSilence {
    last_seen: Option<(ClusterLiveness, Instant)>,
}

impl ClusterSilence {
    /// Notes an observation, and returns the cluster's bootstrap marker if it has been silent for long enough. The
    /// wait restarts when `liveness` changes or is `None`, and after a marker has been returned.
    pub fn abandoned_marker(&mut self, liveness: Option<ClusterLiveness>) -> Option<Vec<u8>> {
        let has_changed = self.last_seen.as_ref().map(|(before, _)| before) != liveness.as_ref();
        if has_changed {
            self.last_seen = liveness.map(|liveness| (liveness, Instant::now()));
        }
        let (abandoned, _) = self.last_seen.take_if(|(_, since)| since.elapsed() >= ABANDONED_CLUSTER_TIMEOUT)?;
        Some(abandoned.bootstrap_marker)
    }
}

/// The bootstrap marker in the database, and the latest heartbeat of the cluster that wrote it.
#[derive(PartialEq, Eq)]
pub struct ClusterLiveness {
    bootstrap_marker: Vec<u8>,
    heartbeat: Option<Vec<u8>>,
}

impl ClusterLiveness {
    /// `None` if the database belongs to no cluster.
    pub async fn read(running_router: &RunningRouter) -> Result<Option<Self>, StoreError> {
        // Ping first. It fails at once during a database outage, whereas reads would retry and make the outage look
        // like a dead cluster.
        vesta_engine::Store::ping(&*running_router.store).await?;
        let Some(bootstrap_marker) = running_router.store.find_deployment_secret(BOOTSTRAP_MARKER_KEY).await? else {
            return Ok(None);
        };
        Ok(Some(Self {
            bootstrap_marker,
            heartbeat: running_router.store.find_deployment_secret(HEARTBEAT_KEY).await?,
        }))
    }
}
