//! Scaling under Kubernetes: the cluster follows its StatefulSet's size, and surplus routers hand over their shards
//! before they exit.
//!
//! Kubernetes signals all surplus pods at once and says nothing about why. So a router that gets SIGTERM reads the
//! StatefulSet to tell a scale-down from a restart.
//!
//! A Helm hook could not replace this module, because it does not see `kubectl scale`.

use std::ops::Range;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use vesta_wire::administration::{Administration, ClusterCommand};

use super::router::RunningRouter;
use crate::kubernetes::{Api, ApiError};

/// How often the leader of `meta` reads the StatefulSet.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// A departing router gives up if it has been unready for this long. Without a quorum, no shard can move.
const UNREADY_TIMEOUT: Duration = Duration::from_secs(30);
/// How often a connection manager updates its pod's deletion cost.
const DELETION_COST_INTERVAL: Duration = Duration::from_secs(30);

/// The routers' StatefulSet.
#[derive(Clone)]
pub struct StatefulSet {
    pub api: Api,
    pub name: String,
}

impl StatefulSet {
    /// The numbers of the pods that should exist. Empty if the StatefulSet is scaled to zero or deleted.
    async fn ordinals(&self) -> Result<Range<u64>, ApiError> {
        self.api.desired_ordinals(&self.name).await
    }

    /// Keeps the cluster size equal to the replica count while this router leads `meta`. This also removes surplus
    /// routers that died without a signal. Zero replicas means that the cluster is stopped, not shrunk.
    pub async fn sync_cluster_size(self, running_router: RunningRouter) {
        loop {
            sleep(POLL_INTERVAL).await;
            let Some(meta) = running_router.router.meta_group().filter(|meta| meta.is_leader_now()) else { continue };
            let resize = match self.ordinals().await {
                // The cluster is being stopped.
                Ok(ordinals) if ordinals.is_empty() => continue,
                Ok(ordinals) => {
                    let size = replica_count(&ordinals);
                    let current_size = meta.read(|machine| machine.0.desired_router_count());
                    if current_size == size {
                        continue;
                    }
                    tracing::info!(size, "setting the cluster size from the StatefulSet");
                    run_cluster_command(&running_router, ClusterCommand::Resize { size }).await
                }
                Err(error) => Err(error.to_string()),
            };
            if let Err(error) = resize {
                tracing::error!(%error, "cannot follow the StatefulSet's size; scaling down is unsafe until this is fixed");
            }
        }
    }

    /// Asks the cluster to remove this router if its pod is surplus. Returns whether it is.
    async fn decommission_if_surplus(&self, running_router: &RunningRouter) -> Result<bool, String> {
        let ordinals = self.ordinals().await.map_err(|error| error.to_string())?;
        let name = &running_router.router.config.name;
        if !is_surplus(&self.name, name, &ordinals) {
            return Ok(false);
        }
        run_cluster_command(running_router, ClusterCommand::Resize { size: replica_count(&ordinals) }).await?;
        // Decommission explicitly: with only a resize, a later scale-up would cancel the removal although this pod is
        // terminating.
        run_cluster_command(running_router, ClusterCommand::Decommission { router: name.clone() }).await?;
        Ok(true)
    }
}

fn replica_count(ordinals: &Range<u64>) -> Option<u32> {
    u32::try_from(ordinals.end - ordinals.start).ok()
}

/// Whether a scale-down removes the pod, whose name is `STATEFULSET-ORDINAL`. No pod is surplus in a stopped cluster.
fn is_surplus(statefulset: &str, pod: &str, ordinals: &Range<u64>) -> bool {
    let Some(suffix) = pod.strip_prefix(&format!("{statefulset}-")) else { return false };
    let Ok(ordinal) = suffix.parse::<u64>() else { return false };
    !ordinals.is_empty() && !ordinals.contains(&ordinal)
}

async fn run_cluster_command(running_router: &RunningRouter, command: ClusterCommand) -> Result<(), String> {
    running_router.administration.run_cluster_command(command).await.map(drop).map_err(|error| error.to_string())
}

/// Called after a stop signal. If this router is being removed, waits until its shards have moved, for at most
/// `timeout`.
pub async fn finish_leaving(running_router: &RunningRouter, statefulset: Option<&StatefulSet>, timeout: Duration) {
    let leaving = running_router.router.cancel.run_until_cancelled(wait_while_leaving(running_router, statefulset));
    if tokio::time::timeout(timeout, leaving).await.is_err() {
        tracing::warn!(?timeout, "exiting before all shards have moved; the other routers finish the removal");
    }
}

/// Waits while this router is leaving the cluster. Its removal cancels the router, and with it this future.
async fn wait_while_leaving(running_router: &RunningRouter, statefulset: Option<&StatefulSet>) {
    let router = &running_router.router;
    let is_surplus = match statefulset {
        Some(statefulset) => statefulset.decommission_if_surplus(running_router).await.unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot tell from the StatefulSet whether this router is surplus");
            false
        }),
        None => false,
    };
    if !is_surplus && !router.is_leaving() {
        return;
    }
    tracing::info!("this router is being removed; handing over its shards before it exits");
    let mut last_ready = Instant::now();
    while is_surplus || router.is_leaving() {
        if router.not_ready_reason().is_none() {
            last_ready = Instant::now();
        }
        let is_stopped = match statefulset {
            Some(statefulset) => statefulset.ordinals().await.is_ok_and(|ordinals| ordinals.is_empty()),
            None => false,
        };
        if is_stopped || last_ready.elapsed() > UNREADY_TIMEOUT {
            return tracing::warn!("the cluster is stopping or has no quorum; exiting without handing over");
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Keeps the deletion cost of a connection manager's pod near its connection count.
pub async fn publish_deletion_cost(api: Api, pod: String, connections: impl Fn() -> usize) {
    let mut published: Option<usize> = None;
    loop {
        let count = connections();
        // Every update is a write to etcd, so changes below a tenth are skipped.
        if published.is_none_or(|old| old.abs_diff(count) > old / 10) {
            match api.set_deletion_cost(&pod, count).await {
                Ok(()) => published = Some(count),
                Err(error) => tracing::warn!(%error, "cannot set the pod's deletion cost"),
            }
        }
        sleep(DELETION_COST_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_pod_outside_the_desired_ordinals_is_surplus() {
        for (pod, ordinals, expected) in [
            ("vesta-router-2", 0..3, false),
            ("vesta-router-3", 0..3, true),
            ("vesta-router-0", 1..4, true),
            ("vesta-router-3", 0..0, false),
            ("other-3", 0..3, false),
        ] {
            assert_eq!(is_surplus("vesta-router", pod, &ordinals), expected, "{pod} in {ordinals:?}");
        }
    }
}
