//! Prunes expired archive entries, and those of removed accounts.
//!
//! Once a minute, each router asks the store which domains have messages to prune. It then works on the message stores
//! of the shards that it leads, so the rate grows with the routers. Only the database's speed limits a router's rate:
//! it rests after each step in proportion to the step's time.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use vesta_common::jobs::Schedule;
use vesta_common::pacing::rest_after;
use vesta_engine::message_store::StoredId;
use vesta_engine::store::{DomainRetention, Expiry, PruningPart, PruningTask};
use vesta_engine::{DomainKind, StoreError, Timestamp};
use vesta_wire::ids::shard_of;

use crate::clock;
use crate::router::Router;

const PRUNE_INTERVAL: Duration = Duration::from_secs(60);
/// A pass visits each domain that has a retention. Beyond this many, passes get rarer, so that their cost per minute
/// stays the same.
const DOMAINS_PER_INTERVAL: usize = 500;
/// The store ignores a cutoff that is a day old.
const INTERVALS_PER_PASS_MAX: usize = 60;
/// The most entries that one step deletes. On SQLite, messages wait for each of its statements.
const ENTRIES_PER_STEP: u32 = 1_000;

/// Periodically prunes the archives of every host and service until shutdown.
pub async fn run(router: Arc<Router>) {
    router.wait_until_bootstrapped().await;
    let schedule = Schedule::new("retention");
    let mut next_pass = Instant::now();
    loop {
        schedule.wait(next_pass.saturating_duration_since(Instant::now())).await;
        let now = clock::now();
        next_pass = Instant::now() + pass_interval(count_domains_with_retention(&router, now));
        match find_tasks(&router, now).await {
            Ok(tasks) => work_round_robin(tasks.iter().collect(), next_pass, |task| step(&router, task, now)).await,
            Err(error) => tracing::warn!(%error, "cannot find the archives to prune; will retry"),
        }
    }
}

fn count_domains_with_retention(router: &Router, now: Timestamp) -> usize {
    let engine = router.engine();
    let domains = [DomainKind::Host, DomainKind::Service].into_iter().flat_map(|kind| engine.routes().domains(kind));
    domains.filter(|domain| engine.archive_cutoff(domain, now) > StoredId(0)).count()
}

fn pass_interval(domain_count: usize) -> Duration {
    let intervals = domain_count.div_ceil(DOMAINS_PER_INTERVAL).clamp(1, INTERVALS_PER_PASS_MAX);
    PRUNE_INTERVAL * intervals as u32
}

fn own_part(router: &Router) -> PruningPart {
    let shards = router.active_shard_leaders().iter().map(|leader| leader.shard.0).collect();
    PruningPart { shards, shard_count: router.shard_count() }
}

/// Tells the store the domains' cutoffs, by which it hides expired messages and drops partitions. Returns the tasks
/// that are due.
async fn find_tasks(router: &Router, now: Timestamp) -> Result<Vec<PruningTask>, StoreError> {
    let part = own_part(router);
    if part.shards.is_empty() {
        return Ok(Vec::new());
    }
    let engine = router.engine();
    let mut domains = Vec::new();
    for kind in [DomainKind::Host, DomainKind::Service] {
        for domain in engine.routes().domains(kind) {
            domains.push(DomainRetention {
                domain,
                cutoff: engine.archive_cutoff(domain, now),
                is_service: kind == DomainKind::Service,
                is_led: part.shards.contains(&shard_of(domain, part.shard_count).0),
            });
        }
    }
    router.store.due_pruning(&domains, now).await
}

/// Takes one step of each task, and further ones until the next pass is due. So one domain's backlog delays neither
/// the other domains nor the next cutoffs.
async fn work_round_robin<T: Copy, F: Future<Output = bool>>(
    mut tasks: VecDeque<T>,
    next_pass: Instant,
    mut step: impl FnMut(T) -> F,
) {
    while let Some(task) = tasks.pop_front() {
        let started = Instant::now();
        let has_more = step(task).await;
        if has_more {
            rest_after(started.elapsed()).await;
            if Instant::now() < next_pass {
                tasks.push_back(task);
            }
        }
    }
}

/// Takes one step of a task from the pass that began at `planned_at`. Returns whether the task needs another.
async fn step(router: &Router, task: &PruningTask, planned_at: Timestamp) -> bool {
    let part = own_part(router);
    if part.shards.is_empty() || is_outdated(router, task, planned_at) {
        return false;
    }
    match router.store.prune_step(task, &part, ENTRIES_PER_STEP).await {
        Ok(step) => {
            router.metrics.archive_entries_pruned.inc_by(step.deleted);
            step.has_more
        }
        Err(error) => {
            tracing::warn!(?task, %error, "cannot prune the archives; will retry");
            false
        }
    }
}

/// Whether an administrator has extended the domain's retention since the task was planned.
fn is_outdated(router: &Router, task: &PruningTask, planned_at: Timestamp) -> bool {
    match task {
        PruningTask::Expired(domain, Expiry::Before(id) | Expiry::Survivors(id)) => {
            router.engine().archive_cutoff(domain, planned_at) < *id
        }
        PruningTask::Expired(_, Expiry::PerEntity(_)) | PruningTask::RemovedAccounts => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs a pass in which each step takes `step_time`, and returns the task of each step.
    async fn pass(step_time: Duration) -> Vec<&'static str> {
        let mut steps = Vec::new();
        let pass = work_round_robin(["endless", "small"].into(), Instant::now() + PRUNE_INTERVAL, |task| {
            steps.push(task);
            async move {
                tokio::time::sleep(step_time).await;
                task == "endless"
            }
        });
        tokio::time::timeout(PRUNE_INTERVAL + 4 * step_time, pass).await.expect("the pass ends");
        steps
    }

    #[test]
    fn passes_get_rarer_with_many_domains() {
        let minutes = [0, 500, 501, 5_000, 1_000_000].map(|count| pass_interval(count).as_secs() / 60);
        assert_eq!(minutes, [1, 1, 2, 10, 60]);
    }

    #[tokio::test(start_paused = true)]
    async fn backlog_delays_neither_other_domains_nor_the_next_pass() {
        assert_eq!(pass(Duration::from_secs(1)).await[..4], ["endless", "small", "endless", "endless"]);
    }

    #[tokio::test(start_paused = true)]
    async fn pass_uses_a_third_of_the_time_however_fast_the_database_is() {
        assert!((20..=22).contains(&pass(Duration::from_millis(1_000)).await.len()));
        assert!((1_800..=2_002).contains(&pass(Duration::from_millis(10)).await.len()));
    }
}
