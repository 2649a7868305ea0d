//! Runs a batch of writes in one fenced transaction on the coordinator, which changes at most one worker and claims its
//! accounts there. Citus then commits on the worker first, in one phase. So an acknowledged message is visible to every
//! later read.
//!
//! A *claim* lets the leader's later writes go to the worker directly (see `claims`). A write *changes owners* if it
//! creates, removes or renames an account, and so changes which message store a name has.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use vesta_engine::StoreError;

use super::changes::{self, Options, messages};
use super::claims;
use super::fences::{self, FenceLock, StoredFences};
use crate::database::{ArchiveLayout, Claim, Connection, Value, WorkerId};
use crate::fault::DatabaseFault;
use crate::statements::citus::call::Call;
use crate::statements::citus::location::Locations;
use crate::statements::citus::settings;
use crate::statements::message_store::holders::{HolderCache, Holders};
use crate::statements::message_store::state::WorkerReader;
use crate::writes::apply::{ACCEPTED, Batch, Distributed};
use crate::writes::queue::{QueuedWrite, WriteOutcome};

/// A worker, and a transaction's id on it.
pub(super) type WorkerTransaction = (WorkerId, i64);

/// The result of a transaction's statements.
pub(super) enum Executed {
    /// The writes are applied, with these outcomes. The claims are valid after the commit.
    Applied { outcomes: Vec<WriteOutcome>, on_worker: Option<WorkerTransaction>, claimed: Locations },
    /// Nothing is applied, because the accounts are on several workers.
    SpansWorkers(Locations),
}

/// Runs a transaction up to, but not including, its commit. The writes must be sorted by shard, and all or none must
/// change owners.
pub(super) async fn execute(
    connection: &mut Connection,
    writes: &[QueuedWrite],
    workers: WorkerReader<'_>,
    has_search_index: bool,
) -> Result<Executed, DatabaseFault> {
    let shards = BTreeSet::from_iter(writes.iter().map(|write| write.fence.shard));
    let (fences, allows_claims) = begin(connection, writes, &shards, workers.layout).await?;
    let options = Options { has_search_index, allows_claims, skips_coordinator: false };

    let worker_writes = unfenced_worker_writes(writes, &fences);
    let accounts = Vec::from_iter(worker_writes.iter().map(|write| &write.account));
    let mut locations = Locations::find(connection, &accounts).await?;
    locations.cache(workers.layout, &accounts);
    let worker_ids = BTreeSet::from_iter(locations.iter().map(|it| it.worker));
    if worker_ids.len() > 1 {
        return Ok(Executed::SpansWorkers(locations));
    }
    let worker = worker_ids.first().copied();

    // Ordinary writes change the worker before the coordinator. Writes that change owners do so afterwards, because
    // only those that had an effect on the coordinator may change the worker.
    let changes_owners = writes.iter().any(|write| write.operation.changes_owner());
    let mut on_worker = None;
    if let Some(worker) = worker
        && !changes_owners
    {
        let call = claiming_call(connection, &worker_writes, &shards, &mut locations, options).await?;
        on_worker = call.run(connection, worker).await?.map(|id| (worker, id));
    }
    let distributed = Distributed { workers, locations: &locations, allows_claims };
    let outcomes = apply_on_coordinator(connection, writes, &fences, distributed).await?;
    if let Some(worker) = worker
        && changes_owners
    {
        let call = call_for_effective_writes(writes, &outcomes, &locations, options);
        locations.release(connection).await?;
        call.run(connection, worker).await?;
        // Caching no locations removes the accounts' old ones.
        Locations::default().cache(workers.layout, &accounts);
    }

    let lock = fence_lock(writes, worker, allows_claims);
    if StoredFences::read(connection, &shards, lock).await? != fences {
        return Err(DatabaseFault::Contended("a shard's leader has changed during the transaction".into()));
    }
    // The lane caches the returned claims, and uses them to bypass the coordinator.
    locations.0.retain(|_, it| allows_claims && it.claim.is_some());
    Ok(Executed::Applied { outcomes, on_worker, claimed: locations })
}

/// The writes that involve a worker and come from their shard's current leader.
fn unfenced_worker_writes<'a>(writes: &'a [QueuedWrite], fences: &StoredFences) -> Vec<&'a QueuedWrite> {
    writes.iter().filter(|write| write.operation.uses_worker() && fences.compare(write.fence).is_eq()).collect()
}

/// Applies the coordinator's part of the writes, and returns their outcomes.
async fn apply_on_coordinator(
    connection: &mut Connection,
    writes: &[QueuedWrite],
    fences: &StoredFences,
    distributed: Distributed<'_>,
) -> Result<Vec<WriteOutcome>, DatabaseFault> {
    let outcomes = Vec::from_iter(writes.iter().map(|write| admit(write, fences, distributed.locations)));
    let mut holders = HolderCache::default();
    let mut batch = Batch { writes, outcomes, is_retry: false, distributed: Some(distributed), holders: &mut holders };
    batch.apply(connection).await?;
    Ok(batch.outcomes)
}

/// Prepares the worker's call for those writes that had an effect on the coordinator.
fn call_for_effective_writes<'a>(
    writes: &'a [QueuedWrite],
    outcomes: &[WriteOutcome],
    locations: &Locations,
    options: Options,
) -> Call<'a> {
    let mut effective = Vec::new();
    for (write, outcome) in writes.iter().zip(outcomes) {
        if *outcome == ACCEPTED {
            effective.push(write);
        }
    }
    let mut call = Call::default();
    changes::add_writes(&mut call, &effective, locations, options);
    call
}

/// The lock that the transaction needs on its fences. Only the fences protect the coordinator's data, which includes
/// the messages until their copy to the workers is complete.
fn fence_lock(writes: &[QueuedWrite], worker: Option<WorkerId>, allows_claims: bool) -> FenceLock {
    let has_remote_worker = worker.is_some_and(|it| it != WorkerId::COORDINATOR);
    let changes_only_worker =
        has_remote_worker && writes.iter().all(|write| write.operation.uses_only_worker(allows_claims));
    if !changes_only_worker {
        FenceLock::Strict
    } else if allows_claims {
        FenceLock::None
    } else {
        FenceLock::Bypassable
    }
}

/// Begins a transaction in which no write's fence is newer than the stored one. A new leader's fence is committed
/// beforehand, so that its exclusive lock never waits for a worker. Also returns whether claims are allowed. If the
/// cached flag says no, the database is asked, because an earlier leader may already have used claims.
async fn begin(
    connection: &mut Connection,
    writes: &[QueuedWrite],
    shards: &BTreeSet<u32>,
    layout: &ArchiveLayout,
) -> Result<(StoredFences, bool), DatabaseFault> {
    loop {
        connection.begin_with(&settings::for_workers(&settings::WRITE)).await?;
        let stored = StoredFences::read(connection, shards, FenceLock::None).await?;
        let allows_claims = layout.allows_claims.load(Ordering::Relaxed)
            || !connection.fetch_rows("SELECT 1 WHERE archive_allows_claims()", &[]).await?.is_empty();
        let mut newer = Vec::from_iter(writes.iter().map(|write| write.fence).filter(|it| stored.compare(*it).is_gt()));
        if newer.is_empty() {
            return Ok((stored, allows_claims));
        }
        newer.dedup();
        fences::advance(connection, &newer, allows_claims).await?;
        connection.commit().await?;
    }
}

/// A write's initial outcome: refused if its leader is stale or if it needs an account that is missing, and otherwise
/// accepted.
fn admit(
    QueuedWrite { fence, account, operation, .. }: &QueuedWrite,
    fences: &StoredFences,
    locations: &Locations,
) -> WriteOutcome {
    if fences.compare(*fence).is_lt() {
        return Err(StoreError::Fenced);
    }
    if operation.uses_worker() && operation.needs_account() {
        locations.require(account)?;
    }
    ACCEPTED
}

/// Prepares the call that claims the writes' accounts and changes their worker.
async fn claiming_call<'a>(
    connection: &mut Connection,
    writes: &[&'a QueuedWrite],
    shards: &BTreeSet<u32>,
    locations: &mut Locations,
    options: Options,
) -> Result<Call<'a>, DatabaseFault> {
    let mut call = Call::default();
    let mut holders = Holders::of(writes.iter().copied().flat_map(messages));
    for write in writes {
        let Some(location) = locations.0.get_mut(write.account.as_str()) else { continue };
        location.claim = Some(Claim { fence: write.fence, token: random_token()? });
        if write.operation.data_changes().iter().any(|change| claims::delivers_expired(change, location)) {
            // Pruning has skipped this expired message while it was undelivered, so it must visit the store again.
            location.oldest_id = 0;
            connection
                .execute("UPDATE logs SET oldest_id = 0 WHERE number = $1", &[Value::Integer(location.owner)])
                .await?;
        }
    }
    if let Some(location) = locations.iter().next()
        && !options.allows_claims
    {
        fences::add_legacy_locks(&mut call, location.owner, shards);
    }
    claims::add_claims(&mut call, locations, options.allows_claims);
    if options.allows_claims {
        claims::move_inboxes(connection, &mut call, locations).await?;
    }
    changes::add_writes(&mut call, writes, locations, options);
    holders.resolve_rooms(connection).await?;
    changes::add_holders(&mut call, holders, locations);
    claims::add_check(&mut call, locations);
    Ok(call)
}

/// A new token for a claim.
fn random_token() -> Result<i64, DatabaseFault> {
    let mut bytes = [0; 8];
    aws_lc_rs::rand::fill(&mut bytes)
        .map_err(|_| DatabaseFault::Unavailable("the system has no random numbers".into()))?;
    Ok(i64::from_be_bytes(bytes))
}
