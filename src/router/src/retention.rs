//! Prunes expired archive entries. Each host and service is pruned by the leader of its domain's shard.

use std::sync::Arc;
use std::time::Duration;

use vesta_engine::DomainKind;
use vesta_wire::ids::shard_of;

use crate::clock;
use crate::router::Router;

const EVERY: Duration = Duration::from_secs(60);
/// Entries per batch.
const STEP: u32 = 500;
/// The pause between batches.
const REST: Duration = Duration::from_millis(200);

/// Periodically prunes the archives of every host and service until shutdown.
pub async fn run(router: Arc<Router>) {
    router.founded().await;
    let mut tick = tokio::time::interval(EVERY);
    loop {
        tick.tick().await;
        let routes = router.engine().routes().clone();
        for domain in routes.domains(DomainKind::Host).chain(routes.domains(DomainKind::Service)) {
            prune(&router, domain).await;
        }
    }
}

async fn prune(router: &Router, domain: &str) {
    let is_ours = || router.leading(shard_of(domain, router.shards())).is_some();
    while is_ours() {
        match router.engine().prune(domain, &*router.store, clock::now(), STEP).await {
            Ok(taken) => {
                router.metrics.pruned(taken);
                if taken < u64::from(STEP) {
                    return;
                }
            }
            Err(error) => return tracing::warn!(domain, %error, "cannot prune the archives; will retry"),
        }
        tokio::time::sleep(REST).await;
    }
}
