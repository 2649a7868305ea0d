//! Writes to the database with group commit. A writer takes all queued writes, runs them in one transaction, and
//! answers them once it is on disk. The next batch accumulates during the commit, so batches grow with the load.
//!
//! One write must neither fail nor delay the others. A write from a stale leader is left out of the transaction. A
//! transaction that the database refuses is retried once: the retry omits writes for missing accounts, and tolerates
//! messages that are already stored. If it is refused again, it is split by shard and then in halves until the refused
//! write is alone.
//!
//! The first attempt assumes that every row is new, because checking would cost PostgreSQL a lookup, a lock and a WAL
//! record for each row.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::TryFutureExt;
use tokio::sync::{Notify, mpsc};
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;
use tracing::warn;
use vesta_engine::store::Change;
use vesta_engine::{Fence, StoreError};

use super::apply::{ACCEPTED, Batch};
use super::checkpoint;
use super::commit_batches::Batches;
use super::operation::Operation;
use super::queue::{ByteBudget, QueuedWrite, WriteOutcome, WriteQueue};
use crate::database::retry::RetryPolicy;
use crate::database::{Connection, Database, OPERATION_TIMEOUT};
use crate::fault::DatabaseFault;
use crate::metrics::METRICS;
use crate::statements::fence;
use crate::statements::message_store::fenced_append::{self, FencedEntry};
use crate::statements::message_store::holders::{HolderCache, Holders};

/// Owns one connection and runs the writes from its queue, in order for each account.
pub(crate) struct Writer {
    database: Arc<Database>,
    has_search_index: Arc<AtomicBool>,
    retry_policy: RetryPolicy,
    batches: Batches,
    /// The idle connection between transactions. `None` if the last transaction left it in an unknown state.
    connection: Option<Connection>,
    /// The fencing token that the database holds for each shard, as far as this writer knows.
    stored_fences: vesta_xmpp::hash::HashMap<u32, Fence>,
    /// The rows of the index `message_holders` that are known to be stored.
    holders: HolderCache,
    /// Whether the database has already rejected the current batch once. The retry tolerates message store entries that
    /// already exist, as they may after a commit with an unknown outcome.
    is_retry: bool,
    /// The number of writes since `checkpoint_due` was last notified.
    writes_since_checkpoint: usize,
    /// Notified when the write-ahead log has pages to checkpoint.
    checkpoint_due: Arc<Notify>,
}

/// Why a transaction failed.
pub(crate) struct BatchFailure {
    pub(crate) fault: DatabaseFault,
    /// Whether the commit itself failed, in which case it may have taken effect.
    pub(crate) is_commit_outcome_unknown: bool,
}

impl Writer {
    /// Creates a writer and its queue. The writer exits once `stop` is cancelled and all queued writes are answered.
    pub(crate) fn new(
        database: Arc<Database>,
        retry_policy: RetryPolicy,
        stop: CancellationToken,
        budget: ByteBudget,
        checkpoint_due: Arc<Notify>,
    ) -> (WriteQueue, Self) {
        let (sender, queue) = WriteQueue::new(budget);
        let writer = Self {
            database,
            has_search_index: Arc::default(),
            retry_policy,
            batches: Batches::new(queue, stop),
            connection: None,
            stored_fences: Default::default(),
            holders: HolderCache::default(),
            is_retry: false,
            writes_since_checkpoint: 0,
            checkpoint_due,
        };
        (sender, writer)
    }

    /// Commits batches of queued writes until the writer is stopped. Notifies `changed` after each batch. Once the
    /// archive is distributed, forwards all writes to `dispatcher` instead.
    pub(crate) async fn run(mut self, changed: Arc<Notify>, dispatcher: mpsc::Sender<QueuedWrite>) {
        // The writes that were left over when the archive turned out to be distributed.
        let mut unwritten = None;
        while unwritten.is_none()
            && let Some(batch) = self.batches.next().await
        {
            unwritten = self.write_batch(batch).await;
            changed.notify_one();
        }
        if let Some(connection) = self.connection.take() {
            connection.close().await;
        }
        while let Some(writes) = unwritten {
            for write in writes {
                if dispatcher.send(write).await.is_err() {
                    return;
                }
            }
            unwritten = self.batches.next_without_delay().await;
        }
    }

    /// Answers a batch's writes. If the archive turns out to be distributed, returns the remaining ones in order.
    async fn write_batch(&mut self, batch: Vec<QueuedWrite>) -> Option<Vec<QueuedWrite>> {
        self.is_retry = false;
        // A stack: the last part is written next.
        let mut parts = vec![batch];
        while self.database.distributed_layout().is_none() {
            let sub_batch = parts.pop()?;
            match self.attempt_with_retries(&sub_batch).await {
                Ok(outcomes) => {
                    for (write, outcome) in sub_batch.into_iter().zip(outcomes) {
                        write.reply.send(outcome);
                    }
                }
                // `Broken` means that the database has refused a statement. Retry once with the tolerant statements.
                Err(BatchFailure { fault: DatabaseFault::Broken(_), .. }) if !self.is_retry => {
                    self.is_retry = true;
                    parts.push(sub_batch);
                }
                // The failure may come from a distribution of the archive to Citus. The loop then ends, and the caller
                // forwards these writes.
                Err(BatchFailure { fault: DatabaseFault::Broken(_) | DatabaseFault::Contended(_), .. })
                    if self.database.poll_distribution().await =>
                {
                    parts.push(sub_batch)
                }
                Err(failure) => match split_failed_batch(sub_batch, &failure.fault) {
                    Ok(smaller) => parts.extend(smaller.into_iter().rev()),
                    Err(sub_batch) => fail_writes(sub_batch, failure.fault),
                },
            }
        }
        Some(parts.into_iter().rev().flatten().collect())
    }

    /// Runs the transaction, retrying while the database is unavailable if a retry is safe.
    async fn attempt_with_retries(&mut self, sub_batch: &[QueuedWrite]) -> Result<Vec<WriteOutcome>, BatchFailure> {
        let retry = self.retry_policy.clone();
        let mut retry_state = retry.begin_operation();
        loop {
            let started = Instant::now();
            let outcome = self.try_write_batch(sub_batch).await;
            // The cache may now list index rows that were not committed.
            if outcome.is_err() {
                self.holders.clear();
            }
            METRICS.record_operation("write", started.elapsed(), outcome.is_ok());
            let fault = outcome.as_ref().err().map(|failure| &failure.fault);
            retry.write_failures.record_attempt(fault);
            retry_state.record_attempt(fault);
            match outcome {
                Err(failure) if failure.is_retryable(sub_batch) && retry_state.wait_before_retry().await => {}
                outcome => return outcome,
            }
        }
    }

    /// Adds new archive entries to the search index while the flag is set.
    pub(crate) fn with_indexing_flag(self, has_search_index: Arc<AtomicBool>) -> Self {
        Self { has_search_index, ..self }
    }

    /// Makes one attempt at a batch: with a single statement if possible, and otherwise with a transaction.
    async fn try_write_batch(&mut self, sub_batch: &[QueuedWrite]) -> Result<Vec<WriteOutcome>, BatchFailure> {
        let connection = self.connection.take().filter(|connection| !connection.is_retired());
        let has_unknown_fence = |write: &QueuedWrite| self.stored_fences.get(&write.fence.shard) != Some(&write.fence);
        // The cache of index rows is valid only for the same connection and the same leaders.
        if connection.is_none() || sub_batch.iter().any(has_unknown_fence) {
            self.holders.clear();
        }
        let connection = match connection {
            Some(connection) => connection,
            None => self.database.connect().await.map_err(BatchFailure::before_commit)?,
        };
        let outcomes = match self.entries_for_one_statement(sub_batch) {
            Some((entries, holders)) => {
                self.run_statement(connection, &entries, holders).await?;
                vec![ACCEPTED; sub_batch.len()]
            }
            None => self.run_transaction(connection, sub_batch).await?,
        };
        METRICS.writes.inc_by(sub_batch.len() as u64);
        self.writes_since_checkpoint += sub_batch.len();
        if self.writes_since_checkpoint >= checkpoint::WRITES_PER_CHECKPOINT {
            self.writes_since_checkpoint = 0;
            self.checkpoint_due.notify_one();
        }
        Ok(outcomes)
    }

    /// The batch's messages and their rows for the index `message_holders`, if [`fenced_append`] can write the whole
    /// batch. That statement only inserts new archived messages, under fences that are already stored.
    fn entries_for_one_statement<'a>(
        &self,
        sub_batch: &'a [QueuedWrite],
    ) -> Option<(Vec<FencedEntry<'a>>, Holders<'a>)> {
        if self.is_retry
            || self.has_search_index.load(Ordering::Relaxed)
            || sub_batch.len() > fenced_append::ENTRIES_PER_STATEMENT_MAX
        {
            return None;
        }
        let mut entries: Vec<FencedEntry<'a>> = Vec::with_capacity(sub_batch.len());
        for QueuedWrite { fence, account, operation, .. } in sub_batch {
            let Operation::Change(changes) = operation else { return None };
            match &changes[..] {
                [Change::Log(entry)] if entry.archived && self.stored_fences.get(&fence.shard) == Some(fence) => {
                    entries.push((*fence, account, entry));
                }
                // A write without changes needs only its fencing token checked, and the previous entry has the same
                // token.
                [] if entries.last().is_some_and(|(checked, ..)| checked == fence) => {}
                _ => return None,
            }
        }
        let holders = Holders::of(entries.iter().map(|&(_, account, entry)| (account, entry)));
        holders.fit_into(entries.len()).then_some((entries, holders))
    }

    /// Stores and commits messages with a single statement.
    async fn run_statement(
        &mut self,
        mut connection: Connection,
        entries: &[FencedEntry<'_>],
        holders: Holders<'_>,
    ) -> Result<(), BatchFailure> {
        let outcome =
            in_time("a commit", fenced_append::commit(&mut connection, entries, holders, &mut self.holders)).await;
        // A refused statement leaves the connection usable. After any other error, its state is unknown.
        if matches!(outcome, Ok(()) | Err(DatabaseFault::Broken(_))) {
            self.connection = Some(connection);
        }
        outcome.map_err(|fault| BatchFailure { fault, is_commit_outcome_unknown: true })
    }

    /// Runs and commits a transaction, and remembers which fences the database has accepted.
    async fn run_transaction(
        &mut self,
        mut connection: Connection,
        sub_batch: &[QueuedWrite],
    ) -> Result<Vec<WriteOutcome>, BatchFailure> {
        let has_search_index = self.has_search_index.load(Ordering::Relaxed);
        let executed = in_time(
            "a transaction",
            execute_batch(&mut connection, sub_batch, self.is_retry, has_search_index, &mut self.holders),
        )
        .await;
        let outcomes = match executed {
            Ok(outcomes) => outcomes,
            Err(fault) => {
                // After a rejected statement, roll back and keep the connection, because reconnecting is expensive.
                if matches!(fault, DatabaseFault::Broken(_))
                    && let Ok(Ok(())) = timeout(OPERATION_TIMEOUT, connection.rollback()).await
                {
                    self.connection = Some(connection);
                }
                return Err(BatchFailure::before_commit(fault));
            }
        };
        let committed = in_time("a commit", connection.commit()).await;
        committed.map_err(|fault| BatchFailure { fault, is_commit_outcome_unknown: true })?;
        self.connection = Some(connection);
        for (write, outcome) in sub_batch.iter().zip(&outcomes) {
            match outcome {
                Err(StoreError::Fenced) => self.stored_fences.remove(&write.fence.shard),
                _ => self.stored_fences.insert(write.fence.shard, write.fence),
            };
        }
        Ok(outcomes)
    }
}

impl BatchFailure {
    pub(crate) fn before_commit(fault: DatabaseFault) -> Self {
        Self { fault, is_commit_outcome_unknown: false }
    }

    /// Whether the database was unavailable, and a retry cannot apply a write twice.
    pub(crate) fn is_retryable(&self, sub_batch: &[QueuedWrite]) -> bool {
        let is_unavailable = matches!(self.fault, DatabaseFault::Unavailable(_));
        let is_safe_to_repeat =
            !self.is_commit_outcome_unknown || sub_batch.iter().all(|write| write.operation.is_idempotent());
        is_unavailable && is_safe_to_repeat
    }
}

/// Limits an operation to [`OPERATION_TIMEOUT`]. `name` appears in the error.
fn in_time<T>(
    name: &'static str,
    operation: impl Future<Output = Result<T, DatabaseFault>>,
) -> impl Future<Output = Result<T, DatabaseFault>> {
    timeout(OPERATION_TIMEOUT, operation).unwrap_or_else(move |_| Err(DatabaseFault::timed_out(name)))
}

/// Runs a transaction up to, but not including, its commit. The writes must be sorted by shard.
async fn execute_batch(
    connection: &mut Connection,
    sub_batch: &[QueuedWrite],
    is_retry: bool,
    has_search_index: bool,
    holders: &mut HolderCache,
) -> Result<Vec<WriteOutcome>, DatabaseFault> {
    connection.begin().await?;
    let fences = Vec::from_iter(sub_batch.iter().map(|write| write.fence));
    let passed = fence::check(connection, &fences).await?;
    let outcomes = passed.into_iter().map(|passed| if passed { ACCEPTED } else { Err(StoreError::Fenced) }).collect();
    let mut batch = Batch { writes: sub_batch, outcomes, is_retry, distributed: None, holders };
    let applied = batch.apply(connection).await?;
    super::search_index::update_index(connection, &applied, has_search_index).await?;
    Ok(batch.outcomes)
}

/// Splits a failed batch if smaller batches may succeed: by shard, because shards' locks are independent, and within a
/// shard in halves, if the database refuses one of the writes. Returns the batch as the error if splitting cannot help.
pub(crate) fn split_failed_batch(
    mut sub_batch: Vec<QueuedWrite>,
    fault: &DatabaseFault,
) -> Result<Vec<Vec<QueuedWrite>>, Vec<QueuedWrite>> {
    let one_shard = sub_batch.iter().all(|write| write.fence.shard == sub_batch[0].fence.shard);
    match fault {
        DatabaseFault::Contended(_) | DatabaseFault::Broken(_) if !one_shard => {
            let mut parts: Vec<Vec<QueuedWrite>> = Vec::new();
            for write in sub_batch {
                match parts.last_mut() {
                    Some(last) if last[0].fence.shard == write.fence.shard => last.push(write),
                    _ => parts.push(vec![write]),
                }
            }
            Ok(parts)
        }
        DatabaseFault::Broken(_) if sub_batch.len() > 1 => {
            let second_half = sub_batch.split_off(sub_batch.len() / 2);
            Ok(vec![sub_batch, second_half])
        }
        _ => Err(sub_batch),
    }
}

/// Answers all writes with the fault.
pub(crate) fn fail_writes(sub_batch: Vec<QueuedWrite>, fault: DatabaseFault) {
    warn!(writes = sub_batch.len(), reason = %fault, "database write failed and the senders get errors; check the database");
    let error = StoreError::from(fault);
    for write in sub_batch {
        write.reply.send(Err(error.clone()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::writes::commit_batches::tests::write_for_shard;

    fn shards_per_batch(parts: &[Vec<QueuedWrite>]) -> Vec<Vec<u32>> {
        parts.iter().map(|sub_batch| sub_batch.iter().map(|write| write.fence.shard).collect()).collect()
    }

    #[test]
    fn a_failed_batch_is_split_by_shard_and_then_in_halves() {
        let broken = DatabaseFault::Broken(String::new());
        let parts = split_failed_batch([1, 1, 2, 3, 3].map(write_for_shard).into(), &broken).unwrap_or_default();
        assert_eq!(shards_per_batch(&parts), [vec![1, 1], vec![2], vec![3, 3]]);
        let parts = split_failed_batch([1, 1, 1].map(write_for_shard).into(), &broken).unwrap_or_default();
        assert_eq!(shards_per_batch(&parts), [vec![1], vec![1, 1]]);
        assert!(
            split_failed_batch([1].map(write_for_shard).into(), &broken).is_err(),
            "a batch of one write cannot be split"
        );
    }

    #[test]
    fn lock_contention_fails_all_writes_of_that_shard_only() {
        let contended = DatabaseFault::Contended(String::new());
        let parts = split_failed_batch([1, 1, 2].map(write_for_shard).into(), &contended).unwrap_or_default();
        assert_eq!(shards_per_batch(&parts), [vec![1, 1], vec![2]]);
        assert!(split_failed_batch([1, 1].map(write_for_shard).into(), &contended).is_err());
    }

    #[test]
    fn unavailable_database_fails_the_whole_batch() {
        assert!(
            split_failed_batch([1, 2].map(write_for_shard).into(), &DatabaseFault::Unavailable(String::new())).is_err()
        );
    }

    #[test]
    fn commit_with_unknown_outcome_is_retried_only_if_idempotent() {
        let failure =
            BatchFailure { fault: DatabaseFault::Unavailable(String::new()), is_commit_outcome_unknown: true };
        let mut sub_batch = vec![write_for_shard(1)];
        assert!(failure.is_retryable(&sub_batch));
        sub_batch[0].operation = Operation::Remove;
        assert!(!failure.is_retryable(&sub_batch));
    }
}
