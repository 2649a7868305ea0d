//! Tells `vesta database distribute`, through the database, when the last router without Citus support has been upgraded.

use std::time::Duration;

use vesta_wire::levels;

use super::router::RunningRouter;

const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Returns once the support is recorded. The feature level never falls, so no older router can join afterwards.
pub(super) async fn record_support(node: RunningRouter) {
    while node.store.is_shared() {
        if node.router.feature_level() >= levels::CITUS {
            match node.store.allow_distribution().await {
                Ok(()) => return,
                // The store logs an outage itself.
                Err(error) => tracing::debug!(%error, "cannot record the support for Citus; retrying"),
            }
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}
