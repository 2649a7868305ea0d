//! Records in the database when all routers can use a distributed archive, and when all can bypass its coordinator.

use std::time::Duration;

use vesta_engine::StoreError;
use vesta_wire::levels;

use super::router::RunningRouter;

const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Returns once the support is recorded. The feature level never falls, so no older router can join afterwards.
pub(super) async fn record_support(node: RunningRouter) {
    if node.store.is_shared() {
        record_at_level(&node, levels::CITUS, || node.store.allow_distribution()).await;
        record_at_level(&node, levels::WORKER_CLAIMS, || node.store.allow_claims()).await;
    }
}

/// Waits until the cluster has the feature level `level`, and then calls `record` until it succeeds.
async fn record_at_level<F: Future<Output = Result<(), StoreError>>>(
    node: &RunningRouter,
    level: u32,
    record: impl Fn() -> F,
) {
    loop {
        if node.router.feature_level() >= level {
            match record().await {
                Ok(()) => return,
                // The store logs an outage itself.
                Err(error) => tracing::debug!(%error, "cannot record the support for Citus; retrying"),
            }
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}
