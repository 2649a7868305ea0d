//! Runs a batch of writes in one fenced transaction that changes at most one worker. Citus then commits on the worker first, in one
//! phase, while the coordinator still holds the fences. So an acknowledged message is visible to every later read.

use std::collections::BTreeSet;

use vesta_engine::StoreError;

use super::fences::{self, FenceLock, SharedFences};
use super::search_index;
use super::worker::WorkerTransaction;
use crate::database::{Connection, WorkerId};
use crate::fault::DatabaseFault;
use crate::statements::citus::location::{Locations, WorkerHints};
use crate::statements::citus::settings;
use crate::statements::message_store::holders::HolderCache;
use crate::writes::apply::{ACCEPTED, Batch};
use crate::writes::queue::{QueuedWrite, WriteOutcome};

/// The result of a transaction's statements.
pub(super) enum Executed {
    /// The writes are applied, with these outcomes.
    Applied { outcomes: Vec<WriteOutcome>, on_worker: Option<WorkerTransaction> },
    /// Nothing is applied, because the accounts are on several workers.
    SpansWorkers(Locations),
}

/// Runs a transaction up to, but not including, its commit. The writes must be sorted by shard.
pub(super) async fn execute(
    connection: &mut Connection,
    writes: &[QueuedWrite],
    hints: &WorkerHints,
    has_search_index: bool,
) -> Result<Executed, DatabaseFault> {
    let lock = fence_lock_for(writes, hints);
    let fences = begin(connection, writes, lock).await?;
    let archive_writes: Vec<_> =
        writes.iter().filter(|it| it.operation.uses_archive() && fences.compare(it.fence).is_eq()).collect();
    let accounts: Vec<_> = archive_writes.iter().map(|write| &write.account).collect();
    let locations = Locations::find(connection, &accounts).await?;
    hints.update(&accounts, &locations);
    if BTreeSet::from_iter(locations.iter().map(|it| it.worker)).len() > 1 {
        return Ok(Executed::SpansWorkers(locations));
    }
    let any_location = locations.iter().next();
    let on_worker = match any_location {
        Some(location) => Some(WorkerTransaction::begin(connection, location, &shards_of(archive_writes)).await?),
        None => None,
    };
    let outcomes = apply(connection, writes, &fences, &locations, has_search_index).await?;
    if let Some(transaction) = on_worker {
        transaction.check_placements(connection, &locations).await?;
    }
    if lock == FenceLock::Bypassable && SharedFences::lock(connection, &shards_of(writes), lock).await? != fences {
        return Err(DatabaseFault::Contended("a shard's leader has changed during the transaction".into()));
    }
    Ok(Executed::Applied { outcomes, on_worker })
}

/// Only the fences protect the coordinator's data. That includes the messages until their copy to the workers is complete.
fn fence_lock_for(writes: &[QueuedWrite], hints: &WorkerHints) -> FenceLock {
    let uses_only_worker = |write: &QueuedWrite| {
        write.operation.uses_only_archive() && hints.get(&write.account).is_some_and(|it| it != WorkerId::COORDINATOR)
    };
    if writes.iter().all(uses_only_worker) { FenceLock::Bypassable } else { FenceLock::Strict }
}

/// Begins a transaction in which no write's fence is newer than the stored one. A new leader's fence is committed beforehand, so that its
/// exclusive lock never waits for a worker.
async fn begin(
    connection: &mut Connection,
    writes: &[QueuedWrite],
    lock: FenceLock,
) -> Result<SharedFences, DatabaseFault> {
    loop {
        connection.begin_with(&settings::for_workers(&settings::WRITE)).await?;
        let stored = SharedFences::lock(connection, &shards_of(writes), lock).await?;
        let mut newer: Vec<_> =
            writes.iter().map(|write| write.fence).filter(|it| stored.compare(*it).is_gt()).collect();
        if newer.is_empty() {
            return Ok(stored);
        }
        connection.rollback().await?;
        newer.dedup();
        fences::advance(connection, &newer).await?;
    }
}

fn shards_of<'a>(writes: impl IntoIterator<Item = &'a QueuedWrite>) -> Vec<u32> {
    let mut shards: Vec<_> = writes.into_iter().map(|write| write.fence.shard).collect();
    shards.dedup();
    shards
}

async fn apply(
    connection: &mut Connection,
    writes: &[QueuedWrite],
    fences: &SharedFences,
    locations: &Locations,
    has_search_index: bool,
) -> Result<Vec<WriteOutcome>, DatabaseFault> {
    let mut outcomes = Vec::with_capacity(writes.len());
    for QueuedWrite { fence, account, operation, .. } in writes {
        outcomes.push(if fences.compare(*fence).is_lt() {
            Err(StoreError::Fenced)
        } else if operation.uses_archive()
            && operation.needs_account()
            && let Err(missing) = locations.require(account)
        {
            Err(missing.into())
        } else {
            ACCEPTED
        });
    }
    let holders = &mut HolderCache::default();
    let mut batch = Batch { writes, outcomes, is_retry: false, locations: Some(locations), holders };
    let applied = batch.apply(connection).await?;
    search_index::update(connection, &applied, locations, has_search_index).await?;
    Ok(batch.outcomes)
}
