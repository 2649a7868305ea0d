//! A lane commits one queue's writes on its own connection. Each worker has a lane, so a worker that is down, or blocked by a shard move,
//! delays only its own accounts.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::{Notify, mpsc};
use tokio::time::{Instant, timeout};
use tracing::error;

use super::order::{Finished, LaneId};
use super::transaction::{self, Executed};
use super::worker::WorkerTransaction;
use crate::database::retry::RetryPolicy;
use crate::database::{Connection, Database, OPERATION_TIMEOUT};
use crate::fault::DatabaseFault;
use crate::metrics::METRICS;
use crate::statements::citus::location::{Locations, WorkerHints};
use crate::writes::commit_batches::Batches;
use crate::writes::queue::{QueuedWrite, WriteOutcome};
use crate::writes::writer::{BatchFailure, fail_writes, split_failed_batch};

/// What all lanes of a store share.
#[derive(Clone)]
pub(crate) struct LaneContext {
    pub(crate) database: Arc<Database>,
    /// Tracks the coordinator's outages.
    pub(crate) retry_policy: RetryPolicy,
    pub(crate) has_search_index: Arc<AtomicBool>,
    /// Notified after each batch.
    pub(crate) changed: Arc<Notify>,
}

pub(super) struct Lane {
    id: LaneId,
    context: LaneContext,
    hints: WorkerHints,
    /// Tracks this lane's outages. A worker's outage must not mark the whole database as unavailable.
    retry_policy: RetryPolicy,
    /// The idle connection between transactions. `None` if the last transaction left it in an unknown state.
    connection: Option<Connection>,
    /// The last transaction that stored data on a worker.
    last_commit: Option<WorkerTransaction>,
}

impl Lane {
    pub(super) fn new(id: LaneId, context: LaneContext, hints: WorkerHints) -> Self {
        let retry_policy = context.retry_policy.independent();
        Self { id, context, hints, retry_policy, connection: None, last_commit: None }
    }

    /// Commits batches until the queue is closed, and reports each to `finished` once its writes are answered.
    pub(super) async fn run(mut self, mut batches: Batches, finished: mpsc::Sender<Finished>) {
        while let Some(batch) = batches.next().await {
            let report = Finished::new(self.id, &batch);
            self.write_batch(batch).await;
            self.context.changed.notify_one();
            if finished.send(report).await.is_err() {
                break;
            }
        }
        if let Some(connection) = self.connection.take() {
            connection.close().await;
        }
    }

    async fn write_batch(&mut self, batch: Vec<QueuedWrite>) {
        let mut parts = split_at_leader_changes(batch);
        while let Some(writes) = parts.pop() {
            match self.attempt_with_retries(&writes).await {
                Ok(Executed::Applied { outcomes, on_worker }) => self.answer(writes, outcomes, on_worker),
                Ok(Executed::SpansWorkers(locations)) => parts.extend(split_by_worker(writes, &locations)),
                Err(failure) if self.retries_singly(&writes, &failure) => {
                    parts.extend(writes.into_iter().rev().map(|write| vec![write]));
                }
                Err(BatchFailure { fault: fault @ DatabaseFault::Broken(_), .. }) => {
                    match split_failed_batch(writes, &fault) {
                        Ok(smaller) => parts.extend(smaller.into_iter().rev()),
                        Err(writes) => fail_writes(writes, fault),
                    }
                }
                Err(failure) => fail_writes(writes, failure.fault),
            }
        }
    }

    /// Each attempt to create an account draws another owner number and asks that number's worker. While a worker is down, a single
    /// account soon gets a number on another one, but a whole batch would not.
    fn retries_singly(&self, writes: &[QueuedWrite], failure: &BatchFailure) -> bool {
        self.id == LaneId::Accounts && writes.len() > 1 && !failure.is_commit_outcome_unknown
    }

    async fn attempt_with_retries(&mut self, writes: &[QueuedWrite]) -> Result<Executed, BatchFailure> {
        let coordinator_policy = self.context.retry_policy.clone();
        let lane_policy = self.retry_policy.clone();
        let mut retry_state = lane_policy.begin_operation();
        loop {
            let started = Instant::now();
            let coordinator_attempt = coordinator_policy.begin_operation();
            let outcome = self.attempt(writes).await;
            METRICS.record_operation("write", started.elapsed(), outcome.is_ok());
            coordinator_policy.write_failures.record_attempt(outcome.as_ref().err().map(|failure| &failure.fault));
            coordinator_attempt.record_attempt(outcome.as_ref().err().map(|failure| &failure.fault));
            let outcome = outcome.map_err(contention_as_outage);
            retry_state.record_attempt(outcome.as_ref().err().map(|failure| &failure.fault));
            match outcome {
                Err(failure) if self.retries_singly(writes, &failure) => return Err(failure),
                Err(failure) if failure.is_retryable(writes) && retry_state.wait_before_retry().await => {}
                outcome => return outcome,
            }
        }
    }

    async fn attempt(&mut self, writes: &[QueuedWrite]) -> Result<Executed, BatchFailure> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.context.database.connect().await.map_err(BatchFailure::before_commit)?,
        };
        let has_search_index = self.context.has_search_index.load(Ordering::Relaxed);
        let executed =
            in_time("a transaction", transaction::execute(&mut connection, writes, &self.hints, has_search_index))
                .await;
        let is_reusable = match &executed {
            Ok(_) => {
                let committed = in_time("a commit", connection.commit()).await;
                committed.map_err(|fault| BatchFailure { fault, is_commit_outcome_unknown: true })?;
                true
            }
            Err(DatabaseFault::Broken(_) | DatabaseFault::Contended(_)) => {
                in_time("a rollback", connection.rollback()).await.is_ok()
            }
            Err(_) => false,
        };
        self.connection = is_reusable.then_some(connection);
        executed.map_err(BatchFailure::before_commit)
    }

    fn answer(&mut self, writes: Vec<QueuedWrite>, outcomes: Vec<WriteOutcome>, on_worker: Option<WorkerTransaction>) {
        METRICS.writes.inc_by(writes.len() as u64);
        if let Some(transaction) = on_worker {
            METRICS.worker_transactions.inc();
            self.check_for_lost_commits(transaction);
            // PostgreSQL does not flush a commit without changes, and may use its id again after a crash.
            if writes.iter().any(|write| write.operation.archives_message()) {
                self.last_commit = Some(transaction);
            }
        }
        for (write, outcome) in writes.into_iter().zip(outcomes) {
            write.reply.send(outcome);
        }
    }

    fn check_for_lost_commits(&mut self, transaction: WorkerTransaction) {
        if self.last_commit.take_if(|earlier| transaction.reveals_loss_of(*earlier)).is_some() {
            METRICS.worker_rollbacks.inc();
            error!(
                group_id = transaction.worker.0,
                "a Citus worker has lost committed messages, in a restore or a failover; give each worker a synchronous standby"
            );
        }
    }
}

/// A lane waits out a worker's failure, a shard move and a deadlock like an outage.
fn contention_as_outage(failure: BatchFailure) -> BatchFailure {
    match failure.fault {
        DatabaseFault::Contended(reason) => BatchFailure { fault: DatabaseFault::Unavailable(reason), ..failure },
        _ => failure,
    }
}

async fn in_time<T>(name: &str, operation: impl Future<Output = Result<T, DatabaseFault>>) -> Result<T, DatabaseFault> {
    timeout(OPERATION_TIMEOUT, operation).await.unwrap_or_else(|_| Err(DatabaseFault::timed_out(name)))
}

/// Splits a batch so that a leader does not fence writes that were queued before its own. The last part is the oldest.
fn split_at_leader_changes(mut writes: Vec<QueuedWrite>) -> Vec<Vec<QueuedWrite>> {
    let is_change = |pair: &[QueuedWrite]| pair[0].fence.shard == pair[1].fence.shard && pair[0].fence != pair[1].fence;
    let mut parts = Vec::new();
    while let Some(index) = writes.windows(2).rposition(is_change) {
        parts.push(writes.split_off(index + 1));
    }
    parts.push(writes);
    parts
}

/// Splits a batch whose hints were stale. Each account's writes stay together and in order.
fn split_by_worker(writes: Vec<QueuedWrite>, locations: &Locations) -> Vec<Vec<QueuedWrite>> {
    let mut parts: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for write in writes {
        parts.entry(locations.get(&write.account).map(|it| it.worker)).or_default().push(write);
    }
    parts.into_values().collect()
}
