//! The SQL for daily statistics per virtual host. A day is identified by the number of days since 1970.
//!
//! An `INSERT … SELECT` has `WHERE true` where SQLite would otherwise read its `ON CONFLICT` as the condition of a
//! join.

use std::collections::BTreeMap;

use serde_json::json;
use vesta_engine::StoreError;

use crate::database::{Row, Value};
use crate::fault::DatabaseFault;
use crate::store::SqlStore;
use crate::store::partitions::ArchiveSample;
use crate::store::query::number_list;

/// The maximum number of rows that one statement writes.
pub(super) const ROWS_PER_STATEMENT: usize = 500;
/// The maximum number of messages that one statement measures. A long statement would time out, and postpone partition
/// maintenance.
const MESSAGES_PER_STATEMENT: u64 = 2_000;

/// The size of the stored data of an account or a service entity.
#[derive(Debug)]
pub struct AccountSize {
    /// The account's domain.
    pub domain: String,
    /// The account's bare JID.
    pub account: String,
    /// The size of its messages, key-value data and collection items.
    pub bytes: u64,
}

impl SqlStore {
    /// Adds to a day's statistics. Each tuple is a host, a metric, the metric's subject (such as a room) and the amount
    /// to add.
    pub async fn add_daily_counts(&self, day: u64, counts: &[(String, &str, String, u64)]) -> Result<(), StoreError> {
        let sql = self.for_dialect(
        "INSERT INTO statistics AS s (domain, metric, day, subject, value) SELECT e ->> 0, e ->> 1, $2, e ->> 2, (e ->> 3)::bigint \
         FROM json_array_elements($1::json) e ON CONFLICT (domain, metric, day, subject) DO UPDATE SET value = s.value + excluded.value",
        "INSERT INTO statistics AS s (domain, metric, day, subject, value) SELECT e.value ->> 0, e.value ->> 1, $2, e.value ->> 2, e.value ->> 3 \
         FROM json_each($1) e WHERE true ON CONFLICT (domain, metric, day, subject) DO UPDATE SET value = s.value + excluded.value",
    );
        for rows in counts.chunks(ROWS_PER_STATEMENT) {
            self.query(sql, &[json!(rows).to_string().as_str().into(), day.into()]).await?;
        }
        Ok(())
    }

    /// Records that accounts were active at `now`. Each pair in `clients` is an account's JID and the name of its
    /// client.
    pub async fn mark_active(&self, clients: &[(String, String)], now: u64) -> Result<(), StoreError> {
        let sql = self.for_dialect(
        "INSERT INTO account_activity (account, domain, seen_at, client) SELECT a.account, a.domain, $2, e ->> 1 \
         FROM json_array_elements($1::json) e JOIN accounts a ON a.account = e ->> 0 \
         ON CONFLICT (account) DO UPDATE SET seen_at = excluded.seen_at, client = excluded.client",
        "INSERT INTO account_activity (account, domain, seen_at, client) SELECT a.account, a.domain, $2, e.value ->> 1 \
         FROM json_each($1) e CROSS JOIN accounts a WHERE a.account = e.value ->> 0 \
         ON CONFLICT (account) DO UPDATE SET seen_at = excluded.seen_at, client = excluded.client",
    );
        for rows in clients.chunks(ROWS_PER_STATEMENT) {
            self.query(sql, &[json!(rows).to_string().as_str().into(), now.into()]).await?;
        }
        Ok(())
    }

    /// Sums the sizes of the messages, key-value data and collection items of a domain's next 100 accounts after
    /// `after`. Returns the last account's JID and the total bytes, or `None` if no account follows.
    pub async fn stored_bytes_after(&self, domain: &str, after: &str) -> Result<Option<(String, u64)>, StoreError> {
        self.estimated_bytes_after(domain, after, None).await
    }

    /// Like [`SqlStore::stored_bytes_after`], but takes the messages' size from the sample, if there is one.
    pub async fn estimated_bytes_after(
        &self,
        domain: &str,
        after: &str,
        sample: Option<&ArchiveSample>,
    ) -> Result<Option<(String, u64)>, StoreError> {
        let mut sizes = self.account_sizes((domain, after), domain, sample).await?;
        let bytes = sizes.iter().map(|it| it.bytes).sum();
        Ok(sizes.pop().map(|last| (last.account, bytes)))
    }

    /// Like [`SqlStore::estimated_bytes_after`], but continues with the following domains, and returns each account's
    /// size. `after` is a domain and an account.
    pub async fn account_sizes_after(
        &self,
        after: (&str, &str),
        sample: Option<&ArchiveSample>,
    ) -> Result<Vec<AccountSize>, StoreError> {
        self.account_sizes(after, &char::MAX.to_string(), sample).await
    }

    async fn account_sizes(
        &self,
        (domain, account): (&str, &str),
        last_domain: &str,
        sample: Option<&ArchiveSample>,
    ) -> Result<Vec<AccountSize>, StoreError> {
        let sql = "SELECT a.domain, a.account, CAST(COALESCE((SELECT number FROM logs WHERE account = a.account), 0) AS BIGINT) AS owner, CAST( \
                   COALESCE((SELECT SUM(length(value)) FROM account_data WHERE account = a.account), 0) \
                   + COALESCE((SELECT SUM(length(value)) FROM collection_items WHERE account = a.account), 0) AS BIGINT) AS bytes \
                   FROM accounts a WHERE (a.domain, a.account) > ($1, $2) AND a.domain <= $3 ORDER BY a.domain, a.account LIMIT 100";
        let rows = self.query_replica(sql, &[domain.into(), account.into(), last_domain.into()]).await?;
        if rows.is_empty() {
            return Ok(Vec::new());
        }
        let owners = rows.iter().map(|row| row.number("owner")).collect::<Result<Vec<_>, _>>()?;
        let message_bytes = match sample {
            Some(sample) => owners.iter().map(|owner| (*owner, sample.bytes_of(&[*owner]))).collect(),
            None => self.message_bytes(owners).await?,
        };
        let size = |row: &Row| {
            let bytes = row.number("bytes")? + message_bytes.get(&row.number("owner")?).unwrap_or(&0);
            Ok(AccountSize { domain: row.text("domain")?, account: row.text("account")?, bytes })
        };
        rows.iter().map(size).collect()
    }

    /// The size of the messages in each of the message stores with these numbers. One statement measures them all,
    /// unless they have `MESSAGES_PER_STATEMENT` messages or more. Each store is then measured separately.
    async fn message_bytes(&self, owners: Vec<u64>) -> Result<BTreeMap<u64, u64>, StoreError> {
        let sql = self.for_dialect(
            "SELECT owner::bigint, COUNT(*) AS messages, SUM(size)::bigint AS bytes FROM (SELECT owner, length(stanza) AS size \
             FROM log_entries WHERE owner = ANY (translate($1, '[]', '{}')::int[]) LIMIT $2) AS batch GROUP BY owner",
            "SELECT owner, COUNT(*) AS messages, SUM(size) AS bytes FROM (SELECT owner, length(stanza) AS size \
             FROM log_entries WHERE owner IN (SELECT value FROM json_each($1)) LIMIT $2) AS batch GROUP BY owner",
        );
        let list = number_list(owners.iter().copied());
        let values = [Value::Text(&list), Value::from_u64(MESSAGES_PER_STATEMENT)];
        let rows = self.reader.prefer_replica().fetch_archive_rows(sql, &values).await?;
        let message_count = rows.iter().map(|row| row.number("messages")).sum::<Result<u64, _>>()?;
        if message_count < MESSAGES_PER_STATEMENT {
            return rows.iter().map(|row| Ok((row.number("owner")?, row.number("bytes")?))).collect();
        }
        let mut bytes = BTreeMap::new();
        for owner in owners {
            bytes.insert(owner, self.archive_bytes(owner).await?);
        }
        Ok(bytes)
    }

    /// The size of one owner's messages, measured in batches.
    async fn archive_bytes(&self, owner: u64) -> Result<u64, StoreError> {
        let sql = "SELECT COUNT(*) AS messages, CAST(COALESCE(SUM(size), 0) AS BIGINT) AS bytes, MAX(id) AS last_id FROM \
                   (SELECT id, length(stanza) AS size FROM log_entries WHERE owner = $1 AND id > $2 ORDER BY id LIMIT $3 + 0) AS batch";
        let mut bytes = 0;
        let mut after = 0;
        loop {
            let batch = self.measure_batch(sql, &[owner, after, MESSAGES_PER_STATEMENT].map(Value::from_u64)).await?;
            bytes += batch.get_u64("bytes")?;
            if batch.get_u64("messages")? < MESSAGES_PER_STATEMENT {
                return Ok(bytes);
            }
            after = batch.get_u64("last_id")?;
        }
    }

    /// Runs an aggregate on the archive, preferably on a replica, and returns its one row.
    async fn measure_batch(&self, sql: &'static str, values: &[Value<'_>]) -> Result<Row, StoreError> {
        let mut rows = self.reader.prefer_replica().fetch_archive_rows(sql, values).await?;
        Ok(rows.pop().ok_or_else(|| DatabaseFault::from(sqlx::Error::RowNotFound))?)
    }

    /// Records the size in bytes of a host's stored data for one day.
    pub async fn set_daily_storage_bytes(&self, host: &str, day: u64, bytes: u64) -> Result<(), StoreError> {
        self.set_daily_storage_of_hosts(day, &[(host.to_owned(), bytes)]).await
    }

    /// Like [`SqlStore::set_daily_storage_bytes`], for many hosts.
    pub async fn set_daily_storage_of_hosts(&self, day: u64, sizes: &[(String, u64)]) -> Result<(), StoreError> {
        let sql = self.for_dialect(
            "INSERT INTO statistics (domain, metric, day, subject, value) SELECT e ->> 0, 'storage', $2, '', (e ->> 1)::bigint \
             FROM json_array_elements($1::json) e ON CONFLICT (domain, metric, day, subject) DO UPDATE SET value = excluded.value",
            "INSERT INTO statistics (domain, metric, day, subject, value) SELECT e.value ->> 0, 'storage', $2, '', e.value ->> 1 \
             FROM json_each($1) e WHERE true ON CONFLICT (domain, metric, day, subject) DO UPDATE SET value = excluded.value",
        );
        for rows in sizes.chunks(ROWS_PER_STATEMENT) {
            self.query(sql, &[json!(rows).to_string().as_str().into(), day.into()]).await?;
        }
        Ok(())
    }

    /// A host's totals since a day, by day and metric.
    pub async fn daily_totals(&self, host: &str, since: u64) -> Result<BTreeMap<(u64, String), u64>, StoreError> {
        let sql = "SELECT day, metric, value FROM statistics WHERE domain = $1 AND day >= $2 AND metric IN \
               ('daily_active', 'monthly_active', 'messages', 'logins', 'new_accounts', 'accounts', 'storage')";
        let rows = self.query_replica(sql, &[host.into(), since.into()]).await?;
        rows.iter().map(|row| Ok(((row.number("day")?, row.text("metric")?), row.number("value")?))).collect()
    }

    /// The 20 rooms with the most messages since a day. Only the 100 busiest rooms of each day count.
    pub async fn busiest_rooms(&self, host: &str, since: u64, today: u64) -> Result<Vec<(String, u64)>, StoreError> {
        let sql = "SELECT subject, CAST(SUM(value) AS BIGINT) AS total FROM (SELECT subject, value FROM statistics \
                   WHERE domain = $1 AND metric = 'room' AND day >= $2 AND day < $3 UNION ALL SELECT * FROM (SELECT subject, value \
                   FROM statistics WHERE domain = $1 AND metric = 'room' AND day = $3 ORDER BY value DESC LIMIT 100) today) days \
                   GROUP BY subject ORDER BY total DESC, subject LIMIT 20";
        let rows = self.query_replica(sql, &[host.into(), since.into(), today.into()]).await?;
        rows.iter().map(|row| Ok((row.text("subject")?, row.number("total")?))).collect()
    }

    /// The number of users of each client application when the statistics were last computed, largest first.
    pub async fn client_counts(&self, host: &str) -> Result<Vec<(String, u64)>, StoreError> {
        let sql = "SELECT subject, value FROM statistics WHERE domain = $1 AND metric = 'client' \
               AND day = (SELECT MAX(day) FROM statistics WHERE domain = $1 AND metric = 'client') ORDER BY value DESC, subject";
        let rows = self.query_replica(sql, &[host.into()]).await?;
        rows.iter().map(|row| Ok((row.text("subject")?, row.number("value")?))).collect()
    }
}
