//! Prunes expired archive entries. Each host and service is pruned by the leader of its domain's shard.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use vesta_common::jobs::Schedule;
use vesta_engine::DomainKind;
use vesta_wire::ids::shard_of;

use crate::clock;
use crate::router::Router;

const PRUNE_INTERVAL: Duration = Duration::from_secs(60);
/// Entries per batch.
const PRUNE_BATCH_SIZE: u32 = 500;
/// The pause between batches.
const BATCH_PAUSE: Duration = Duration::from_millis(200);

/// Whose retention a batch applies.
#[derive(Clone, Copy)]
enum Retention {
    /// The retention period of the whole domain.
    Domain,
    /// The retention periods of the rooms and other service entities that have their own.
    Entities,
}

/// Periodically prunes the archives of every host and service until shutdown.
pub async fn run(router: Arc<Router>) {
    router.wait_until_bootstrapped().await;
    let schedule = Schedule::new("retention");
    let mut next_pass = Instant::now();
    loop {
        schedule.wait(next_pass.saturating_duration_since(Instant::now())).await;
        next_pass = Instant::now() + PRUNE_INTERVAL;
        let routes = router.engine().routes().clone();
        let domains = routes.domains(DomainKind::Host).chain(routes.domains(DomainKind::Service));
        let mut jobs = VecDeque::from_iter(domains.map(|domain| (domain, Retention::Domain)));
        jobs.extend(routes.domains(DomainKind::Service).map(|service| (service, Retention::Entities)));
        prune_round_robin(jobs, |(domain, retention)| prune_batch(&router, domain, retention)).await;
    }
}

/// Prunes one batch of each domain, and further ones until the next pass is due. A batch also tells the store the
/// domain's cutoff, by which it hides expired messages and drops partitions, so one domain's backlog must not delay the
/// others.
async fn prune_round_robin<D: Copy, F: Future<Output = bool>>(
    mut domains: VecDeque<D>,
    mut prune_batch: impl FnMut(D) -> F,
) {
    let next_pass = Instant::now() + PRUNE_INTERVAL;
    while let Some(domain) = domains.pop_front() {
        let has_more = prune_batch(domain).await;
        if has_more {
            sleep(BATCH_PAUSE).await;
            if Instant::now() < next_pass {
                domains.push_back(domain);
            }
        }
    }
}

/// Prunes one batch, if this router leads the domain's shard. Returns whether it has more to prune in the domain.
async fn prune_batch(router: &Router, domain: &str, retention: Retention) -> bool {
    if router.active_shard_leader(shard_of(domain, router.shard_count())).is_none() {
        return false;
    }
    let outcome = match retention {
        Retention::Domain => router.engine().prune(domain, &*router.store, clock::now(), PRUNE_BATCH_SIZE).await,
        Retention::Entities => router.store.prune_entities(domain, clock::now(), PRUNE_BATCH_SIZE).await,
    };
    match outcome {
        Ok(deleted) => {
            router.metrics.archive_entries_pruned.inc_by(deleted);
            deleted >= u64::from(PRUNE_BATCH_SIZE)
        }
        Err(error) => {
            tracing::warn!(domain, %error, "cannot prune the archives; will retry");
            false
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn backlog_delays_neither_other_domains_nor_the_next_pass() {
        let mut batches = Vec::new();
        let pass = prune_round_robin(["endless", "small"].into(), |domain| {
            batches.push(domain);
            std::future::ready(domain == "endless")
        });
        tokio::time::timeout(PRUNE_INTERVAL + 2 * BATCH_PAUSE, pass).await.expect("the pass ends");
        assert_eq!(batches[..4], ["endless", "small", "endless", "endless"]);
    }
}
