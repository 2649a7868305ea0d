//! Prunes expired archive entries. Each host and service is pruned by the leader of its domain's shard.

use std::sync::Arc;
use std::time::Duration;

use vesta_engine::DomainKind;
use vesta_wire::ids::shard_of;

use crate::clock;
use crate::router::Router;

const PRUNE_INTERVAL: Duration = Duration::from_secs(60);
/// Entries per batch.
const PRUNE_BATCH_SIZE: u32 = 500;
/// The pause between batches.
const BATCH_PAUSE: Duration = Duration::from_millis(200);

/// Periodically prunes the archives of every host and service until shutdown.
pub async fn run(router: Arc<Router>) {
    router.wait_until_bootstrapped().await;
    let mut tick = tokio::time::interval(PRUNE_INTERVAL);
    loop {
        tick.tick().await;
        let routes = router.engine().routes().clone();
        for domain in routes.domains(DomainKind::Host).chain(routes.domains(DomainKind::Service)) {
            prune_archives(&router, domain).await;
        }
    }
}

async fn prune_archives(router: &Router, domain: &str) {
    let is_leader = || router.active_shard_leader(shard_of(domain, router.shard_count())).is_some();
    while is_leader() {
        match router.engine().prune(domain, &*router.store, clock::now(), PRUNE_BATCH_SIZE).await {
            Ok(deleted) => {
                router.metrics.count_pruned_entries(deleted);
                if deleted < u64::from(PRUNE_BATCH_SIZE) {
                    return;
                }
            }
            Err(error) => return tracing::warn!(domain, %error, "cannot prune the archives; will retry"),
        }
        tokio::time::sleep(BATCH_PAUSE).await;
    }
}
