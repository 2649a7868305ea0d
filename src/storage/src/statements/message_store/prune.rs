//! Deletes expired entries and the message stores of removed accounts, in small steps.
//!
//! A step handles one page of the stores that `due` finds: those that may have expired entries. Several routers take
//! steps at once, each in its own `part`. On PostgreSQL, `store/partitions` drops most entries instead.

use std::collections::{HashMap, HashSet};
use std::mem::{Discriminant, discriminant};

use parking_lot::Mutex;
use vesta_engine::StoreError;
use vesta_engine::message_store::StoredId;
use vesta_engine::store::{Expiry, PruningPart, PruningStep, PruningTask};

use super::{due, part};
use crate::database::reads::Reader;
use crate::database::{Row, Value};

/// Citus has no foreign keys from its workers' tables to `logs`.
const DELETE_ON_WORKER: [&str; 3] = [
    "DELETE FROM inbox_values WHERE owner = $1",
    "DELETE FROM message_holders WHERE owner = $1",
    "DELETE FROM message_claims WHERE owner = $1",
];

/// A domain, and whose retention is applied to it.
type Pass = (String, Discriminant<Expiry>);

/// The progress of the pruning passes.
#[derive(Default)]
pub(crate) struct Pruner {
    /// The numbers of the message stores whose deletions have used up a step's `limit`. They wait for the other due
    /// stores, so that one backlog does not delay those.
    deferred: Mutex<HashMap<Pass, HashSet<u64>>>,
}

impl Pruner {
    /// Deletes at most `limit` of a task's entries, from one page of stores.
    pub(crate) async fn step(
        &self,
        reader: &Reader,
        task: &PruningTask,
        part: &PruningPart,
        limit: u64,
    ) -> Result<PruningStep, StoreError> {
        match task {
            PruningTask::RemovedAccounts => prune_removed_accounts(reader, part, limit).await,
            PruningTask::Expired(domain, expiry) => self.prune_expired(reader, domain, *expiry, part, limit).await,
        }
    }

    async fn prune_expired(
        &self,
        reader: &Reader,
        domain: &str,
        expiry: Expiry,
        part: &PruningPart,
        limit: u64,
    ) -> Result<PruningStep, StoreError> {
        let pass = (domain.to_owned(), discriminant(&expiry));
        let mut deferred = self.deferred.lock().remove(&pass).unwrap_or_default();
        due::reset_future_bounds(reader, domain).await?;
        let window = due::most_overdue(reader, domain, expiry, part::window_size(part)).await?;
        let mut stores = part::choose_page(part, window, |store| store.number);
        if stores.is_empty() {
            return Ok(PruningStep::default());
        }
        // If only deferred stores are left, it is their turn again.
        if stores.iter().all(|it| deferred.contains(&it.number)) {
            deferred.clear();
        }
        stores.retain(|it| !deferred.contains(&it.number));
        // `raised` counts the stores that had nothing to delete, and are no longer due.
        let (raised, expired) = due::examine(reader, stores).await?;
        if raised == 0 && expired.is_empty() {
            // Other transactions have locked these stores.
            return Ok(PruningStep::default());
        }
        let mut deleted = 0;
        for store in expired {
            deleted += delete_expired(reader, store.number, store.cutoff, limit - deleted).await?;
            if deleted == limit {
                deferred.insert(store.number);
                break;
            }
        }
        self.deferred.lock().insert(pass, deferred);
        Ok(PruningStep { deleted, has_more: true })
    }
}

/// Deletes up to `limit` of an account's oldest expired entries.
async fn delete_expired(reader: &Reader, number: u64, before: StoredId, limit: u64) -> Result<u64, StoreError> {
    let number = Value::from_u64(number);
    record_last_id(reader, number, before).await?;
    // Delete a range, so that the primary key finds it however large the store is. An entry that becomes an offline
    // message meanwhile is kept.
    let sql = "DELETE FROM log_entries WHERE owner = $1 AND NOT waiting AND id <= (SELECT MAX(id) FROM (SELECT id \
               FROM log_entries WHERE owner = $1 AND id < $2 AND NOT waiting ORDER BY id LIMIT $3) AS oldest) RETURNING id";
    let deleted = reader.fetch_archive_rows(sql, &[number, Value::from_u64(before.0), Value::from_u64(limit)]).await?;
    remove_from_search_index(reader, number, &deleted).await?;
    Ok(deleted.len() as u64)
}

/// Records the id of the newest entry if that has expired, to prevent its reuse. This is harmless if the deletion does
/// not follow.
async fn record_last_id(reader: &Reader, number: Value<'_>, before: StoredId) -> Result<(), StoreError> {
    let Some(newest) = newest_id(reader, number).await? else { return Ok(()) };
    if newest < before.0 {
        let sql = "UPDATE logs SET last_id = $2 WHERE number = $1 AND last_id < $2";
        reader.fetch_rows(sql, &[number, Value::from_u64(newest)]).await?;
    }
    Ok(())
}

async fn newest_id(reader: &Reader, number: Value<'_>) -> Result<Option<u64>, StoreError> {
    let sql = "SELECT id FROM log_entries WHERE owner = $1 ORDER BY id DESC LIMIT 1";
    let newest = reader.fetch_archive_rows(sql, &[number]).await?.pop();
    Ok(newest.map(|row| row.get_u64("id")).transpose()?)
}

/// Removes deleted entries, and any older ones, from the search index.
async fn remove_from_search_index(reader: &Reader, number: Value<'_>, deleted: &[Row]) -> Result<(), StoreError> {
    if let Some(last) = deleted.iter().filter_map(|row| row.get_u64("id").ok()).max() {
        let sql = "DELETE FROM search_entries WHERE owner = $1 AND id <= $2";
        reader.fetch_archive_rows(sql, &[number, Value::from_u64(last)]).await?;
    }
    Ok(())
}

/// Removes an emptied message store from the search index. An interrupted or concurrent pruning step may have left
/// index entries.
async fn clear_search_index(reader: &Reader, number: Value<'_>) -> Result<(), StoreError> {
    const BATCH_SIZE: u64 = 500;
    let sql = "DELETE FROM search_entries WHERE owner = $1 AND id IN \
               (SELECT id FROM search_entries WHERE owner = $1 ORDER BY id LIMIT $2) RETURNING id";
    loop {
        let deleted = reader.fetch_archive_rows(sql, &[number, Value::from_u64(BATCH_SIZE)]).await?;
        if deleted.len() as u64 != BATCH_SIZE {
            return Ok(());
        }
    }
}

/// Deletes entries from one page of the message stores of removed accounts, and the stores that become empty.
async fn prune_removed_accounts(reader: &Reader, part: &PruningPart, limit: u64) -> Result<PruningStep, StoreError> {
    /// Deleting a store takes several statements, so a step ends after this many.
    const STORES_PER_STEP_MAX: usize = 32;
    let sql = "SELECT CAST(number AS BIGINT) AS number FROM logs WHERE account IS NULL ORDER BY account LIMIT $1 + 0";
    let rows = reader.fetch_rows(sql, &[Value::from_u64(part::window_size(part))]).await?;
    let window = rows.iter().map(|row| row.get_u64("number")).collect::<Result<Vec<_>, _>>()?;
    let has_more = !window.is_empty();
    let mut deleted = 0;
    for number in part::choose_page(part, window, |number| *number).into_iter().take(STORES_PER_STEP_MAX) {
        let number = Value::from_u64(number);
        deleted += delete_oldest(reader, number, limit - deleted).await?;
        if deleted == limit {
            break;
        }
        // A low count does not prove that the store is empty, because another router may have deleted the same rows.
        if newest_id(reader, number).await?.is_none() {
            delete_empty_store(reader, number).await?;
        }
    }
    Ok(PruningStep { deleted, has_more })
}

/// Deletes up to `limit` of a store's oldest entries, whether or not they have expired. Returns the count.
async fn delete_oldest(reader: &Reader, number: Value<'_>, limit: u64) -> Result<u64, StoreError> {
    let sql = "DELETE FROM log_entries WHERE owner = $1 AND id <= (SELECT MAX(id) FROM (SELECT id \
               FROM log_entries WHERE owner = $1 ORDER BY id LIMIT $2) AS oldest) RETURNING id";
    let deleted = reader.fetch_archive_rows(sql, &[number, Value::from_u64(limit)]).await?;
    remove_from_search_index(reader, number, &deleted).await?;
    Ok(deleted.len() as u64)
}

/// Deletes a removed account's emptied store, and the rows that refer to it.
async fn delete_empty_store(reader: &Reader, number: Value<'_>) -> Result<(), StoreError> {
    clear_search_index(reader, number).await?;
    if reader.ready_database()?.distributed_layout().is_some() {
        for sql in DELETE_ON_WORKER {
            reader.fetch_archive_rows(sql, &[number]).await?;
        }
    }
    reader.fetch_rows("DELETE FROM logs WHERE number = $1 AND account IS NULL", &[number]).await?;
    Ok(())
}
