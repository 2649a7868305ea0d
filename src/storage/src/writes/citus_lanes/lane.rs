//! A lane commits one queue's writes on its own connections. Each worker has a lane, so a worker that is down, or
//! blocked by a shard move, delays only its own accounts.
//!
//! A write takes one of two paths. If the leader has already claimed its account on the worker (see `claims`), and the
//! write needs nothing from the coordinator, the claim *covers* it, and one call to the worker stores it. All other
//! writes, and those whose call fails, run in a transaction on the coordinator.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::{Notify, mpsc};
use tokio::time::{Instant, timeout};
use tracing::{debug, error};

use super::changes::messages;
use super::claims;
use super::order::{Finished, LaneId};
use super::transaction::{self, Executed, WorkerTransaction};
use crate::database::reads::Reader;
use crate::database::retry::RetryPolicy;
use crate::database::{ArchiveLayout, Connection, Database, Link, OPERATION_TIMEOUT, WorkerId};
use crate::fault::DatabaseFault;
use crate::metrics::METRICS;
use crate::statements::citus::call::Call;
use crate::statements::citus::location::Locations;
use crate::statements::citus::settings;
use crate::statements::message_store::holders::HolderCache;
use crate::statements::message_store::state::WorkerReader;
use crate::writes::apply::ACCEPTED;
use crate::writes::commit_batches::Batches;
use crate::writes::queue::{QueuedWrite, WriteOutcome};
use crate::writes::writer::{BatchFailure, fail_writes, split_failed_batch};

/// What all lanes of a store share.
#[derive(Clone)]
pub(crate) struct LaneContext {
    pub(crate) database: Arc<Database>,
    pub(crate) reader: Reader,
    /// Tracks the coordinator's outages.
    pub(crate) retry_policy: RetryPolicy,
    pub(crate) has_search_index: Arc<AtomicBool>,
    /// Notified after each transaction that may have changed the coordinator.
    pub(crate) changed: Arc<Notify>,
}

pub(super) struct Lane {
    id: LaneId,
    context: LaneContext,
    layout: Arc<ArchiveLayout>,
    /// Tracks this lane's outages. A worker's outage must not mark the whole database as unavailable.
    retry_policy: RetryPolicy,
    /// The idle connection to the coordinator. `None` if the last transaction left it in an unknown state.
    connection: Option<Connection>,
    /// The idle connection to the worker, with the link that has opened it.
    worker_connection: Option<(Arc<Link>, Connection)>,
    /// The rows of the index `message_holders` that are known to be stored.
    holders: HolderCache,
    /// The last transaction that stored data on a worker.
    last_commit: Option<WorkerTransaction>,
}

/// A batch, split by whether its accounts' claims cover the writes.
#[derive(Default)]
struct Coverage {
    covered: Vec<QueuedWrite>,
    others: Vec<QueuedWrite>,
    /// The locations of the covered writes' accounts.
    locations: Locations,
}

impl Lane {
    pub(super) fn new(id: LaneId, context: LaneContext, layout: Arc<ArchiveLayout>) -> Self {
        let retry_policy = context.retry_policy.independent();
        Self {
            id,
            context,
            layout,
            retry_policy,
            connection: None,
            worker_connection: None,
            holders: HolderCache::default(),
            last_commit: None,
        }
    }

    /// Commits batches until the queue is closed, and reports each to `finished` once its writes are answered.
    pub(super) async fn run(mut self, mut batches: Batches, finished: mpsc::Sender<Finished>) {
        while let Some(batch) = batches.next().await {
            let report = Finished::new(self.id, &batch);
            self.write_batch(batch).await;
            if finished.send(report).await.is_err() {
                break;
            }
        }
        if let Some(connection) = self.connection {
            connection.close().await;
        }
        if let Some((_, connection)) = self.worker_connection {
            connection.close().await;
        }
    }

    /// Answers all writes of a batch. Writes without a valid claim go through a transaction on the coordinator.
    async fn write_batch(&mut self, batch: Vec<QueuedWrite>) {
        // A stack: the last part is written next.
        let mut parts = split_batch(batch);
        while let Some(writes) = parts.pop() {
            let writes = self.write_claimed(writes).await;
            if writes.is_empty() {
                continue;
            }
            match self.attempt_with_retries(&writes).await {
                Ok(Executed::Applied { outcomes, on_worker, claimed }) => {
                    for (account, location) in &claimed.0 {
                        self.layout.locations.lock().set(account, Some(*location));
                    }
                    self.answer(writes, outcomes, on_worker);
                    self.context.changed.notify_one();
                }
                Ok(Executed::SpansWorkers(locations)) => parts.extend(split_by_worker(writes, &locations)),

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

    /// Makes one attempt at the writes that their accounts' claims cover. Returns the unanswered writes.
    async fn write_claimed(&mut self, writes: Vec<QueuedWrite>) -> Vec<QueuedWrite> {
        let LaneId::Worker(worker) = self.id else { return writes };
        let Coverage { mut covered, others, locations } = self.split_by_coverage(writes, worker);
        if covered.is_empty() {
            return others;
        }
        let started = Instant::now();
        let has_search_index = self.context.has_search_index.load(Ordering::Relaxed);
        let call = claims::claimed_call(&covered, &locations, has_search_index, &mut self.holders);
        let outcome = match self.layout.workers.get(worker).link() {
            Some(link) => link.run(in_time("a commit", self.call_worker(&link, &call, worker))).await,
            None => in_time("a commit", self.call_through_coordinator(&call, worker)).await,
        };
        match outcome {
            Ok(transaction_id) => {
                let is_success = true;
                METRICS.record_operation("write", started.elapsed(), is_success);
                self.retry_policy.begin_operation().record_attempt(None);
                let outcomes = vec![ACCEPTED; covered.len()];
                self.answer(covered, outcomes, transaction_id.map(|id| (worker, id)));
                others
            }
            Err(reason) => {
                debug!(%reason, "a write on a Citus worker has failed; claiming its accounts again");
                for account in locations.0.keys() {
                    self.layout.locations.lock().forget_claim(account);
                }
                covered.extend(others);
                // A transaction on the coordinator needs its writes sorted by shard.
                covered.sort_by_key(|write| write.fence.shard);
                covered
            }
        }
    }

    /// Separates the writes that their accounts' claims on `worker` cover from the others.
    fn split_by_coverage(&self, writes: Vec<QueuedWrite>, worker: WorkerId) -> Coverage {
        let mut coverage = Coverage::default();
        // Once a write is not covered, the later writes of its account count as uncovered too, so that they stay in
        // order.
        let mut uncovered_accounts = HashSet::new();
        for write in writes {
            let location = self.layout.locations.lock().get(write.account.as_str());
            if let Some(location) = location
                && location.worker == worker
                && !uncovered_accounts.contains(&write.account)
                && claims::covers(&location, &write)
            {
                coverage.locations.0.insert(write.account.to_string(), location);
                coverage.covered.push(write);
            } else {
                uncovered_accounts.insert(write.account.clone());
                coverage.others.push(write);
            }
        }
        coverage
    }

    /// Runs a call on a direct connection to the worker. Returns its transaction id there.
    async fn call_worker(
        &mut self,
        link: &Arc<Link>,
        call: &Call<'_>,
        worker: WorkerId,
    ) -> Result<Option<i64>, DatabaseFault> {
        let mut connection = match self.worker_connection.take().filter(|(opened_by, _)| Arc::ptr_eq(opened_by, link)) {
            Some((_, connection)) => connection,
            None => link.database.connect().await?,
        };
        let outcome = call.run(&mut connection, worker).await;
        METRICS.direct_transactions.inc_by(outcome.is_ok().into());
        // Keep the connection even after an error. If it has failed, its link ends, and the check above discards it.
        self.worker_connection = Some((link.clone(), connection));
        outcome
    }

    /// Runs a call for a worker to which this lane has no direct link. Returns its transaction id on the worker.
    async fn call_through_coordinator(
        &mut self,
        call: &Call<'_>,
        worker: WorkerId,
    ) -> Result<Option<i64>, DatabaseFault> {
        self.worker_connection = None;
        let mut connection = self.take_connection().await?;
        connection.begin_with(&settings::for_workers(&settings::WRITE)).await?;
        let outcome = call.run(&mut connection, worker).await;
        if outcome.is_ok() {
            connection.commit().await?
        } else {
            connection.rollback().await?
        }
        self.connection = Some(connection);
        outcome
    }

    async fn take_connection(&mut self) -> Result<Connection, DatabaseFault> {
        match self.connection.take().filter(|connection| !connection.is_retired()) {
            Some(connection) => Ok(connection),
            None => self.context.database.connect().await,
        }
    }

    /// Runs a transaction on the coordinator, and retries it during an outage if that is safe.
    async fn attempt_with_retries(&mut self, writes: &[QueuedWrite]) -> Result<Executed, BatchFailure> {
        let coordinator_policy = self.context.retry_policy.clone();
        let lane_policy = self.retry_policy.clone();
        let mut retry_state = lane_policy.begin_operation();
        loop {
            let started = Instant::now();
            let coordinator_attempt = coordinator_policy.begin_operation();
            let outcome = self.attempt(writes).await;
            METRICS.record_operation("write", started.elapsed(), outcome.is_ok());
            let fault = outcome.as_ref().err().map(|failure| &failure.fault);
            coordinator_policy.write_failures.record_attempt(fault);
            coordinator_attempt.record_attempt(fault);
            let outcome = outcome.map_err(contention_as_outage);
            retry_state.record_attempt(outcome.as_ref().err().map(|failure| &failure.fault));
            match outcome {
                Err(failure) if failure.is_retryable(writes) && retry_state.wait_before_retry().await => {}
                outcome => return outcome,
            }
        }
    }

    /// Runs and commits one transaction. Keeps the connection only if its state is known afterwards.
    async fn attempt(&mut self, writes: &[QueuedWrite]) -> Result<Executed, BatchFailure> {
        let mut connection = self.take_connection().await.map_err(BatchFailure::before_commit)?;
        let has_search_index = self.context.has_search_index.load(Ordering::Relaxed);
        let workers = WorkerReader { layout: &self.layout, reader: &self.context.reader };
        let executed =
            in_time("a transaction", transaction::execute(&mut connection, writes, workers, has_search_index)).await;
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

    /// Records a committed batch in the metrics, and sends each write its outcome.
    fn answer(&mut self, writes: Vec<QueuedWrite>, outcomes: Vec<WriteOutcome>, on_worker: Option<WorkerTransaction>) {
        METRICS.writes.inc_by(writes.len() as u64);
        let mut archived = 0;
        let mut offline = 0;
        for (write, outcome) in writes.iter().zip(&outcomes) {
            if outcome.is_err() {
                continue;
            }
            for (_, entry) in messages(write) {
                archived += usize::from(entry.archived);
                offline += usize::from(entry.waiting);
            }
        }
        METRICS.record_messages(archived, offline);
        if let Some(transaction) = on_worker {
            METRICS.worker_transactions.inc();
            self.check_for_lost_commits(transaction);
            // Remember only a transaction that has stored messages. PostgreSQL does not flush a commit without changes,
            // and may use its id again after a crash, which would look like a lost commit.
            if archived > 0 {
                self.last_commit = Some(transaction);
            }
        }
        for (write, outcome) in writes.into_iter().zip(outcomes) {
            write.reply.send(outcome);
        }
    }

    /// Reports a worker that has lost commits. A worker's transaction ids only grow, so an id at or below that of an
    /// earlier commit reveals the loss.
    fn check_for_lost_commits(&mut self, (worker, id): WorkerTransaction) {
        let lost_commit =
            self.last_commit.take_if(|(earlier_worker, earlier_id)| *earlier_worker == worker && id <= *earlier_id);
        if lost_commit.is_some() {
            METRICS.worker_rollbacks.inc();
            error!(
                group_id = worker.0,
                "a Citus worker has lost committed messages, in a restore or a failover; give each worker a synchronous standby"
            );
        }
    }
}

/// A lane waits out a worker's failure and a shard move like an outage.
fn contention_as_outage(failure: BatchFailure) -> BatchFailure {
    match failure.fault {
        DatabaseFault::Contended(reason) => BatchFailure { fault: DatabaseFault::Unavailable(reason), ..failure },
        _ => failure,
    }
}

/// Limits an operation to [`OPERATION_TIMEOUT`]. `name` appears in the error.
async fn in_time<T>(name: &str, operation: impl Future<Output = Result<T, DatabaseFault>>) -> Result<T, DatabaseFault> {
    timeout(OPERATION_TIMEOUT, operation).await.unwrap_or_else(|_| Err(DatabaseFault::timed_out(name)))
}

/// Splits a batch at two kinds of boundary. Between two leaders of one shard, the newer one's fence would reject the
/// writes that were queued before its own. Between ordinary writes and those that create, remove or rename accounts,
/// the owner numbers that a transaction has looked up would become stale. The parts are returned newest first.
fn split_batch(mut writes: Vec<QueuedWrite>) -> Vec<Vec<QueuedWrite>> {
    let is_boundary = |pair: &[QueuedWrite]| {
        let has_other_leader = pair[0].fence.shard == pair[1].fence.shard && pair[0].fence != pair[1].fence;
        has_other_leader || pair[0].operation.changes_owner() != pair[1].operation.changes_owner()
    };
    let mut parts = Vec::new();
    while let Some(index) = writes.windows(2).rposition(is_boundary) {
        parts.push(writes.split_off(index + 1));
    }
    parts.push(writes);
    parts
}

/// Splits a batch whose cached locations were stale. Each account's writes stay together and in order.
fn split_by_worker(writes: Vec<QueuedWrite>, locations: &Locations) -> Vec<Vec<QueuedWrite>> {
    let mut parts: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for write in writes {
        parts.entry(locations.get(&write.account).map(|it| it.worker)).or_default().push(write);
    }
    parts.into_values().collect()
}
