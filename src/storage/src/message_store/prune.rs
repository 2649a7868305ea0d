//! Deletes expired entries and the message stores of removed accounts, in small steps.
//!
//! A host's entries are found account by account, because an index by time would slow every write for the sake of an occasional job. The
//! position of the pass over a host's accounts is kept between calls. On PostgreSQL, [`crate::partitions`] drops most entries instead.

use std::collections::{BTreeSet, HashMap};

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
        if before == StoredId(0) {
            return Ok(deleted);
        }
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
        let is_distributed = reader.is_archive_distributed().await?;
        while deleted < limit {
            let page = AccountPage { reader, host, after: &cursor, before };
            let progress = match is_distributed {
                true => page.prune_distributed(limit - deleted).await?,
                false => page.prune_local(limit - deleted).await?,
            };
            deleted += progress.deleted;
            if progress.is_last_page && deleted < limit {
                self.cursors.lock().remove(host);
                return Ok(deleted);
            }
            cursor = progress.finished_account.unwrap_or(cursor);
        }
        self.cursors.lock().insert(host.to_owned(), cursor);
        Ok(deleted)
    }
}

/// The next accounts of a host.
struct AccountPage<'a> {
    reader: &'a Reader,
    host: &'a str,
    after: &'a str,
    before: StoredId,
}

struct Progress {
    deleted: u64,
    /// No account up to this one has expired entries left.
    finished_account: Option<String>,
    is_last_page: bool,
}

impl Progress {
    fn new(accounts: usize) -> Self {
        Self { deleted: 0, finished_account: None, is_last_page: accounts < ACCOUNTS_PER_STATEMENT as usize }
    }
}

impl AccountPage<'_> {
    async fn prune_local(&self, limit: u64) -> Result<Progress, StoreError> {
        let sql = "SELECT a.account, CAST(COALESCE(l.number, 0) AS BIGINT) AS number, \
                   EXISTS (SELECT 1 FROM log_entries e WHERE e.owner = l.number AND e.id < $3 AND NOT e.waiting) AS aged \
                   FROM (SELECT account FROM accounts WHERE domain = $1 AND account > $2 ORDER BY account LIMIT $4) a \
                   LEFT JOIN logs l ON l.account = a.account ORDER BY a.account";
        let before = Value::from_u64(self.before.0);
        let values = [Value::Text(self.host), Value::Text(self.after), before, Value::Integer(ACCOUNTS_PER_STATEMENT)];
        let accounts = self.reader.fetch_rows(sql, &values).await?;
        let mut progress = Progress::new(accounts.len());
        for row in accounts {
            if row.get("aged")? {
                let remaining = limit - progress.deleted;
                progress.deleted += delete_expired(self.reader, row.get_u64("number")?, self.before, remaining).await?;
                if progress.deleted == limit {
                    break;
                }
            }
            progress.finished_account = Some(row.get("account")?);
        }
        Ok(progress)
    }

    /// Citus cannot join accounts with their entries, so the workers are asked for some expired entries of all these owners.
    async fn prune_distributed(&self, limit: u64) -> Result<Progress, StoreError> {
        let sql = "SELECT a.account, CAST(COALESCE((SELECT number FROM logs l WHERE l.account = a.account), 0) AS TEXT) AS number \
                   FROM accounts a WHERE domain = $1 AND account > $2 ORDER BY account LIMIT $3";
        let values = [Value::Text(self.host), Value::Text(self.after), Value::Integer(ACCOUNTS_PER_STATEMENT)];
        let accounts = self.reader.fetch_rows(sql, &values).await?;
        let owners = accounts.iter().map(|row| row.get("number")).collect::<Result<Vec<String>, _>>()?.join(",");
        let sql = "SELECT CAST(owner AS BIGINT) AS number FROM log_entries \
                   WHERE owner = ANY (string_to_array($1, ',')::integer[]) AND id < $2 AND NOT waiting LIMIT $3";
        let values = [Value::Text(&owners), Value::from_u64(self.before.0), Value::from_u64(limit)];
        let entries = self.reader.fetch_archive_rows(sql, &values).await?;
        let mut progress = Progress::new(accounts.len());
        for number in entries.iter().map(|row| row.get_u64("number")).collect::<Result<BTreeSet<_>, _>>()? {
            progress.deleted += delete_expired(self.reader, number, self.before, limit - progress.deleted).await?;
            if progress.deleted == limit {
                return Ok(progress);
            }
        }
        progress.finished_account = accounts.last().map(|row| row.get("account")).transpose()?;
        Ok(progress)
    }
}

/// Deletes up to `limit` of an account's oldest expired entries.
async fn delete_expired(reader: &Reader, number: u64, before: StoredId, limit: u64) -> Result<u64, StoreError> {
    let number = Value::from_u64(number);
    record_last_id(reader, number, before).await?;
    // Delete a range, so that the primary key finds it however large the store is. An entry that becomes an offline message meanwhile is
    // kept.
    let sql = "DELETE FROM log_entries WHERE owner = $1 AND NOT waiting AND id <= (SELECT MAX(id) FROM (SELECT id \
               FROM log_entries WHERE owner = $1 AND id < $2 AND NOT waiting ORDER BY id LIMIT $3) AS oldest) RETURNING id";
    let deleted = reader.fetch_archive_rows(sql, &[number, Value::from_u64(before.0), Value::from_u64(limit)]).await?;
    remove_from_search_index(reader, number, &deleted).await?;
    Ok(deleted.len() as u64)
}

/// Records the id of the newest entry if that has expired, to prevent its reuse. This is harmless if the deletion does not follow.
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
        reader
            .fetch_archive_rows(
                "DELETE FROM search_entries WHERE owner = $1 AND id <= $2",
                &[number, Value::from_u64(last)],
            )
            .await?;
    }
    Ok(())
}

/// Removes an emptied message store from the search index. An interrupted or concurrent pruning step may have left index entries.
async fn clear_search_index(reader: &Reader, number: Value<'_>, batch_size: u64) -> Result<(), StoreError> {
    let sql = "DELETE FROM search_entries WHERE owner = $1 AND id IN \
               (SELECT id FROM search_entries WHERE owner = $1 ORDER BY id LIMIT $2) RETURNING id";
    while reader.fetch_archive_rows(sql, &[number, Value::from_u64(batch_size)]).await?.len() as u64 == batch_size {}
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
        let found = reader.fetch_archive_rows(sql, &[number, Value::from_u64(remaining)]).await?;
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
