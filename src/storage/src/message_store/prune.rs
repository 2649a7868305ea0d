//! Deletes expired entries and the message stores of removed accounts, in small steps.
//!
//! A host's entries are found account by account, because an index by time would slow every write for the sake of an occasional job. The
//! position of the pass over a host's accounts is kept between calls.

use std::collections::HashMap;

use parking_lot::Mutex;
use vesta_engine::StoreError;
use vesta_engine::message_store::StoredId;

use crate::database::{Row, Value};
use crate::reader::Reader;

/// The number of accounts that one statement examines.
const ACCOUNTS_PER_STATEMENT: i64 = 256;

/// The progress of the pruning passes.
#[derive(Default)]
pub(crate) struct Pruner {
    /// The last account that the pass has reached, for each host with a pass in progress.
    cursors: Mutex<HashMap<String, String>>,
}

impl Pruner {
    /// Deletes at most `limit` entries and returns the count. A count below `limit` means that none are left.
    pub(crate) async fn prune_batch(
        &self,
        reader: &Reader,
        host: &str,
        before: StoredId,
        limit: u32,
    ) -> Result<u64, StoreError> {
        let limit = u64::from(limit);
        let deleted = prune_removed_accounts(reader, limit).await?;
        Ok(deleted + self.prune_expired(reader, host, before, limit - deleted).await?)
    }

    async fn prune_expired(
        &self,
        reader: &Reader,
        host: &str,
        before: StoredId,
        limit: u64,
    ) -> Result<u64, StoreError> {
        let mut cursor = self.cursors.lock().get(host).cloned().unwrap_or_default();
        let mut deleted = 0;
        while deleted < limit {
            let accounts = next_accounts(reader, host, &cursor, before).await?;
            let last_page = accounts.len() < ACCOUNTS_PER_STATEMENT as usize;
            for row in accounts {
                if row.get("aged")? {
                    deleted += delete_expired(reader, row.get_u64("number")?, before, limit - deleted).await?;
                    if deleted == limit {
                        break;
                    }
                }
                cursor = row.get("account")?;
            }
            if last_page && deleted < limit {
                self.cursors.lock().remove(host);
                return Ok(deleted);
            }
        }
        self.cursors.lock().insert(host.to_owned(), cursor);
        Ok(deleted)
    }
}

/// The next accounts of a host, each with whether it has expired entries.
async fn next_accounts(reader: &Reader, host: &str, after: &str, before: StoredId) -> Result<Vec<Row>, StoreError> {
    let sql = "SELECT a.account, CAST(COALESCE(l.number, 0) AS BIGINT) AS number, \
               EXISTS (SELECT 1 FROM log_entries e WHERE e.owner = l.number AND e.id < $3 AND NOT e.waiting) AS aged \
               FROM (SELECT account FROM accounts WHERE domain = $1 AND account > $2 ORDER BY account LIMIT $4) a \
               LEFT JOIN logs l ON l.account = a.account ORDER BY a.account";
    let values =
        [Value::Text(host), Value::Text(after), Value::from_u64(before.0), Value::Integer(ACCOUNTS_PER_STATEMENT)];
    reader.fetch_rows(sql, &values).await
}

/// Deletes up to `limit` of an account's oldest expired entries.
async fn delete_expired(reader: &Reader, number: u64, before: StoredId, limit: u64) -> Result<u64, StoreError> {
    let number = Value::from_u64(number);
    // The newest entry may be deleted, so record its id to prevent reuse. The update is harmless if the deletion does not follow.
    let sql = "UPDATE logs SET last_id = (SELECT MAX(id) FROM log_entries WHERE owner = $1) WHERE number = $1 \
               AND (SELECT MAX(id) FROM log_entries WHERE owner = $1) BETWEEN last_id + 1 AND $2";
    reader.fetch_rows(sql, &[number, Value::from_u64(before.0)]).await?;
    // Delete a range, so that the primary key finds it however large the store is. An entry that becomes an offline message meanwhile is
    // kept.
    let sql = "DELETE FROM log_entries WHERE owner = $1 AND NOT waiting AND id <= (SELECT MAX(id) FROM (SELECT id \
               FROM log_entries WHERE owner = $1 AND id < $2 AND NOT waiting ORDER BY id LIMIT $3) AS oldest) RETURNING id";
    let deleted = reader.fetch_rows(sql, &[number, Value::from_u64(before.0), Value::from_u64(limit)]).await?;
    remove_from_search_index(reader, number, &deleted).await?;
    Ok(deleted.len() as u64)
}

/// Removes deleted entries, and any older ones, from the search index.
async fn remove_from_search_index(reader: &Reader, number: Value<'_>, deleted: &[Row]) -> Result<(), StoreError> {
    if let Some(last) = deleted.iter().filter_map(|row| row.get_u64("id").ok()).max() {
        reader
            .fetch_rows("DELETE FROM search_entries WHERE owner = $1 AND id <= $2", &[number, Value::from_u64(last)])
            .await?;
    }
    Ok(())
}

/// Removes an emptied message store from the search index. An interrupted or concurrent pruning step may have left index entries.
async fn clear_search_index(reader: &Reader, number: Value<'_>, batch_size: u64) -> Result<(), StoreError> {
    let sql = "DELETE FROM search_entries WHERE owner = $1 AND id IN \
               (SELECT id FROM search_entries WHERE owner = $1 ORDER BY id LIMIT $2) RETURNING id";
    while reader.fetch_rows(sql, &[number, Value::from_u64(batch_size)]).await?.len() as u64 == batch_size {}
    Ok(())
}

/// Deletes entries from the message stores of removed accounts.
async fn prune_removed_accounts(reader: &Reader, limit: u64) -> Result<u64, StoreError> {
    let mut deleted = 0;
    while deleted < limit {
        let sql = "SELECT CAST(number AS BIGINT) AS number FROM logs WHERE account IS NULL ORDER BY number LIMIT 1";
        let Some(row) = reader.fetch_optional_row(sql, &[]).await? else { break };
        let number = Value::from_u64(row.get_u64("number")?);
        let sql = "DELETE FROM log_entries WHERE owner = $1 AND id <= (SELECT MAX(id) FROM (SELECT id \
                   FROM log_entries WHERE owner = $1 ORDER BY id LIMIT $2) AS oldest) RETURNING id";
        let remaining = limit - deleted;
        let found = reader.fetch_rows(sql, &[number, Value::from_u64(remaining)]).await?;
        remove_from_search_index(reader, number, &found).await?;
        let found = found.len() as u64;
        deleted += found;
        if found < remaining {
            clear_search_index(reader, number, limit).await?;
            reader.fetch_rows("DELETE FROM logs WHERE number = $1 AND account IS NULL", &[number]).await?;
        }
    }
    Ok(deleted)
}
