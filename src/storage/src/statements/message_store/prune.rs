//! Deletes expired entries and the message stores of removed accounts, in small steps.
//!
//! A host's entries are found account by account, because an index by time would slow every write for the sake of an occasional job. The
//! position of the pass over a host's accounts is kept between calls. On PostgreSQL, `store/partitions` drops most entries instead.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use parking_lot::Mutex;
use vesta_engine::message_store::StoredId;
use vesta_engine::store::{RETENTION_DAYS_KEY, parse_retention_days, retention_cutoff};
use vesta_engine::{StoreError, Timestamp};

use crate::database::reads::Reader;
use crate::database::{Database, Row, Value};

/// The number of accounts that one statement examines.
const ACCOUNTS_PER_STATEMENT: i64 = 256;

/// The progress of the pruning passes.
#[derive(Default)]
pub(crate) struct Pruner {
    /// Each host's pass in progress.
    passes: Mutex<HashMap<String, Pass>>,
    /// The same for the passes over entities with their own retention.
    entity_passes: Mutex<HashMap<String, Pass>>,
}

#[derive(Clone, Default)]
struct Pass {
    /// The last account that the pass has finished.
    cursor: String,
    /// The message stores of entities that have filled a batch. They wait for the next pass, so that a backlog delays no other entity.
    deferred: BTreeSet<u64>,
}

/// Which entries of a host have expired.
#[derive(Clone, Copy)]
pub(crate) enum Expiry {
    Before(StoredId),
    /// Those that their owner's [`RETENTION_DAYS_KEY`] no longer covers at this time.
    PerEntity(Timestamp),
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
        Ok(deleted + self.prune_expired(reader, host, Expiry::Before(before), limit - deleted).await?)
    }

    pub(crate) async fn prune_expired(
        &self,
        reader: &Reader,
        host: &str,
        expiry: Expiry,
        limit: u64,
    ) -> Result<u64, StoreError> {
        let passes = if let Expiry::PerEntity(_) = expiry { &self.entity_passes } else { &self.passes };
        let mut pass = passes.lock().get(host).cloned().unwrap_or_default();
        let mut deleted = 0;
        let is_distributed = reader.is_archive_distributed().await?;
        while deleted < limit {
            let page = AccountPage { reader, host, after: &pass.cursor, deferred: &pass.deferred };
            let progress = match expiry {
                Expiry::Before(id) if is_distributed => page.prune_distributed(id, limit - deleted).await?,
                Expiry::Before(id) => page.prune_local(id, limit - deleted).await?,
                Expiry::PerEntity(now) => page.prune_entities(now, limit - deleted).await?,
            };
            deleted += progress.deleted;
            pass.cursor = progress.finished_account.unwrap_or(pass.cursor);
            if let Expiry::PerEntity(_) = expiry {
                pass.deferred.extend(progress.unfinished_store);
            }
            if progress.is_last_page && deleted < limit {
                if pass.deferred.is_empty() {
                    passes.lock().remove(host);
                    return Ok(deleted);
                }
                pass = Pass::default();
            }
        }
        passes.lock().insert(host.to_owned(), pass);
        Ok(deleted)
    }
}

/// The next accounts of a host.
struct AccountPage<'a> {
    reader: &'a Reader,
    host: &'a str,
    after: &'a str,
    deferred: &'a BTreeSet<u64>,
}

struct Progress {
    deleted: u64,
    /// No account up to this one has expired entries left.
    finished_account: Option<String>,
    /// The message store that has filled the batch.
    unfinished_store: Option<u64>,
    is_last_page: bool,
}

impl Progress {
    fn new(accounts: usize) -> Self {
        Self {
            deleted: 0,
            finished_account: None,
            unfinished_store: None,
            is_last_page: accounts < ACCOUNTS_PER_STATEMENT as usize,
        }
    }
}

impl AccountPage<'_> {
    async fn prune_local(&self, before: StoredId, limit: u64) -> Result<Progress, StoreError> {
        let sql = "SELECT a.account, CAST(COALESCE(l.number, 0) AS BIGINT) AS number, \
                   EXISTS (SELECT 1 FROM log_entries e WHERE e.owner = l.number AND e.id < $3 AND NOT e.waiting) AS aged \
                   FROM (SELECT account FROM accounts WHERE domain = $1 AND account > $2 ORDER BY account LIMIT $4) a \
                   LEFT JOIN logs l ON l.account = a.account ORDER BY a.account";
        let cutoff = Value::from_u64(before.0);
        let values = [Value::Text(self.host), Value::Text(self.after), cutoff, Value::Integer(ACCOUNTS_PER_STATEMENT)];
        let accounts = self.reader.fetch_rows(sql, &values).await?;
        let mut progress = Progress::new(accounts.len());
        for row in accounts {
            if row.get("aged")? {
                let remaining = limit - progress.deleted;
                progress.deleted += delete_expired(self.reader, row.get_u64("number")?, before, remaining).await?;
                if progress.deleted == limit {
                    break;
                }
            }
            progress.finished_account = Some(row.get("account")?);
        }
        Ok(progress)
    }

    /// Citus cannot join accounts with their entries, so the workers are asked for some expired entries of all these owners.
    async fn prune_distributed(&self, before: StoredId, limit: u64) -> Result<Progress, StoreError> {
        let sql = "SELECT a.account, CAST(COALESCE((SELECT number FROM logs l WHERE l.account = a.account), 0) AS BIGINT) AS number \
                   FROM accounts a WHERE domain = $1 AND account > $2 ORDER BY account LIMIT $3";
        let values = [Value::Text(self.host), Value::Text(self.after), Value::Integer(ACCOUNTS_PER_STATEMENT)];
        let accounts = self.reader.fetch_rows(sql, &values).await?;
        self.prune_by_cutoff(&accounts, |_| Ok(before), limit).await
    }

    async fn prune_entities(&self, now: Timestamp, limit: u64) -> Result<Progress, StoreError> {
        let sql = "SELECT d.account, d.value, CAST(COALESCE((SELECT number FROM logs l WHERE l.account = d.account), 0) AS BIGINT) AS number \
                   FROM account_data d CROSS JOIN accounts a \
                   WHERE d.key = $2 AND d.account > $3 AND a.account = d.account AND a.domain = $1 ORDER BY d.account LIMIT $4 + 0";
        let [host, key, after] = [self.host, RETENTION_DAYS_KEY, self.after].map(Value::Text);
        let entities = self.reader.fetch_rows(sql, &[host, key, after, Value::Integer(ACCOUNTS_PER_STATEMENT)]).await?;
        let cutoff = |row: &Row| {
            let days = parse_retention_days(&row.get::<Vec<u8>>("value")?).unwrap_or(0);
            Ok(StoredId::first_at_or_after(retention_cutoff(days, now)))
        };
        self.prune_by_cutoff(&entities, cutoff, limit).await
    }

    /// Finds the accounts with expired entries by one statement for each distinct cutoff, and prunes them.
    async fn prune_by_cutoff(
        &self,
        accounts: &[Row],
        cutoff: impl Fn(&Row) -> Result<StoredId, StoreError>,
        limit: u64,
    ) -> Result<Progress, StoreError> {
        let mut groups = BTreeMap::<_, Vec<String>>::new();
        for row in accounts {
            let number = row.get_u64("number")?;
            if !self.deferred.contains(&number) {
                groups.entry(cutoff(row)?).or_default().push(number.to_string());
            }
        }
        let mut progress = Progress::new(accounts.len());
        for (before, owners) in groups {
            for number in owners_with_expired(self.reader, &owners.join(","), before, limit).await? {
                progress.deleted += delete_expired(self.reader, number, before, limit - progress.deleted).await?;
                if progress.deleted == limit {
                    return Ok(Progress { unfinished_store: Some(number), ..progress });
                }
            }
        }
        progress.finished_account = accounts.last().map(|row| row.get("account")).transpose()?;
        Ok(progress)
    }
}

/// The owners of up to `limit` expired entries, among these comma-separated ones.
async fn owners_with_expired(
    reader: &Reader,
    owners: &str,
    before: StoredId,
    limit: u64,
) -> Result<BTreeSet<u64>, StoreError> {
    let sql = match reader.ready_database()? {
        Database::Postgres(_) => {
            "SELECT CAST(owner AS BIGINT) AS number FROM log_entries \
             WHERE owner = ANY (string_to_array($1, ',')::integer[]) AND id < $2 AND NOT waiting LIMIT $3"
        }
        Database::Sqlite { .. } => {
            "SELECT e.owner AS number FROM json_each('[' || $1 || ']') k CROSS JOIN log_entries e \
             WHERE e.owner = k.value AND e.id < $2 AND NOT e.waiting LIMIT $3 + 0"
        }
    };
    let values = [Value::Text(owners), Value::from_u64(before.0), Value::from_u64(limit)];
    let entries = reader.fetch_archive_rows(sql, &values).await?;
    Ok(entries.iter().map(|row| row.get_u64("number")).collect::<Result<_, _>>()?)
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
        let sql = "DELETE FROM search_entries WHERE owner = $1 AND id <= $2";
        reader.fetch_archive_rows(sql, &[number, Value::from_u64(last)]).await?;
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
