//! Deletes expired entries and the message stores of removed accounts, in small steps.
//!
//! A *pass* goes through the stores of one domain that `due` finds: those that may have expired entries. On PostgreSQL,
//! `store/partitions` drops most entries instead.

use std::collections::{HashMap, HashSet};
use std::mem::{Discriminant, discriminant};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep};
use vesta_engine::StoreError;
use vesta_engine::message_store::StoredId;

use super::due::{self, Expiry};
use crate::database::reads::Reader;
use crate::database::{Row, Value};

/// A domain's first pass examines all its stores. It yields after this time, so that other domains are pruned too.
const BATCH_DURATION_MAX: Duration = Duration::from_secs(20);
/// After a page of stores with nothing to delete, a pass pauses for this multiple of the page's time, to leave the
/// database to messages.
const PAUSE_FACTOR: u32 = 5;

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
    /// The numbers of the message stores whose deletions have used up a batch's `limit`. They wait for the other due
    /// stores, so that one backlog does not delay those.
    deferred: Mutex<HashMap<Pass, HashSet<u64>>>,
}

impl Pruner {
    /// Deletes at most `limit` entries and returns the count. A count below `limit` means that none are left, or that
    /// the time is up.
    pub(crate) async fn prune_batch(
        &self,
        reader: &Reader,
        host: &str,
        expiry: Expiry,
        limit: u32,
    ) -> Result<u64, StoreError> {
        let limit = u64::from(limit);
        let deleted = prune_removed_accounts(reader, limit).await?;
        // No id is below 0, so nothing has expired.
        if matches!(expiry, Expiry::Before(StoredId(0))) {
            return Ok(deleted);
        }
        Ok(deleted + self.prune_expired(reader, host, expiry, limit - deleted).await?)
    }

    /// Deletes at most `limit` expired entries from the host's due stores, one page of stores at a time. Returns the
    /// count.
    pub(crate) async fn prune_expired(
        &self,
        reader: &Reader,
        host: &str,
        expiry: Expiry,
        limit: u64,
    ) -> Result<u64, StoreError> {
        let pass = (host.to_owned(), discriminant(&expiry));
        let started = Instant::now();
        let mut deleted = 0;
        let mut deferred = self.deferred.lock().remove(&pass).unwrap_or_default();
        due::reset_future_bounds(reader, host).await?;
        while deleted < limit && started.elapsed() < BATCH_DURATION_MAX {
            let mut stores = due::next_page(reader, host, expiry).await?;
            if stores.is_empty() {
                break;
            }
            // If only deferred stores are left, it is their turn again.
            if stores.iter().all(|it| deferred.contains(&it.number)) {
                deferred.clear();
            }
            stores.retain(|it| !deferred.contains(&it.number));
            let examined_at = Instant::now();
            // `raised` counts the stores that had nothing to delete, and are no longer due.
            let (raised, expired) = due::examine(reader, stores).await?;
            if raised == 0 && expired.is_empty() {
                // Other transactions have locked these stores.
                break;
            }
            if expired.is_empty() {
                sleep(examined_at.elapsed() * PAUSE_FACTOR).await;
            }
            for store in expired {
                deleted += delete_expired(reader, store.number, store.cutoff, limit - deleted).await?;
                if deleted == limit {
                    deferred.insert(store.number);
                    self.deferred.lock().insert(pass, deferred);
                    return Ok(deleted);
                }
            }
        }
        Ok(deleted)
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
    let sql = "SELECT id FROM log_entries WHERE owner = $1 ORDER BY id DESC LIMIT 1";
    let Some(newest) = reader.fetch_archive_rows(sql, &[number]).await?.pop() else { return Ok(()) };
    let newest = newest.get_u64("id")?;
    if newest < before.0 {
        let sql = "UPDATE logs SET last_id = $2 WHERE number = $1 AND last_id < $2";
        reader.fetch_rows(sql, &[number, Value::from_u64(newest)]).await?;
    }
    Ok(())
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
async fn clear_search_index(reader: &Reader, number: Value<'_>, batch_size: u64) -> Result<(), StoreError> {
    let sql = "DELETE FROM search_entries WHERE owner = $1 AND id IN \
               (SELECT id FROM search_entries WHERE owner = $1 ORDER BY id LIMIT $2) RETURNING id";
    loop {
        let deleted = reader.fetch_archive_rows(sql, &[number, Value::from_u64(batch_size)]).await?;
        if deleted.len() as u64 != batch_size {
            return Ok(());
        }
    }
}

/// Deletes entries from the message stores of removed accounts.
async fn prune_removed_accounts(reader: &Reader, limit: u64) -> Result<u64, StoreError> {
    let mut deleted = 0;
    while deleted < limit {
        let sql = "SELECT CAST(number AS BIGINT) AS number FROM logs WHERE account IS NULL ORDER BY account LIMIT 1";
        let Some(row) = reader.fetch_optional_row(sql, &[]).await? else { break };
        let number = Value::from_u64(row.get_u64("number")?);
        let remaining = limit - deleted;
        let count = delete_oldest(reader, number, remaining).await?;
        deleted += count;
        let is_store_empty = count < remaining;
        if is_store_empty {
            delete_empty_store(reader, number, limit).await?;
        }
    }
    Ok(deleted)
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
async fn delete_empty_store(reader: &Reader, number: Value<'_>, batch_size: u64) -> Result<(), StoreError> {
    clear_search_index(reader, number, batch_size).await?;
    if reader.ready_database()?.distributed_layout().is_some() {
        for sql in DELETE_ON_WORKER {
            reader.fetch_archive_rows(sql, &[number]).await?;
        }
    }
    reader.fetch_rows("DELETE FROM logs WHERE number = $1 AND account IS NULL", &[number]).await?;
    Ok(())
}
