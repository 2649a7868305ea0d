//! Scans for mentions of an erased account in tables that have no index for them. Each statement reads a bounded number of rows, and the
//! caller decides which of them are about the erased account.

use vesta_engine::StoreError;
pub use vesta_management::database::Item;
use vesta_xmpp::BareJid;

use crate::database::{Row, Value};
use crate::fault::DatabaseFault;
use crate::store::SqlStore;

/// The number of rows that one statement scans.
const BATCH_SIZE: u64 = 1_000;

/// An event in a webhook's queue or history.
#[derive(Clone, Debug, Default)]
pub struct WebhookDelivery {
    /// The webhook's name.
    pub webhook: String,
    /// The delivery's id.
    pub id: String,
    /// The event as JSON, or empty once it is delivered.
    pub body: String,
}

/// A table with one JSON document per key.
#[derive(Clone, Copy, Debug)]
pub enum DocumentTable {
    /// The properties of accounts and groups.
    Properties,
    /// The state of each virtual host's directory synchronization.
    DirectoryStates,
}

impl SqlStore {
    /// The next batch of items of all collections, each with the first `head_bytes` of its value. Empty if `after` was the last item.
    pub async fn items_after(&self, after: &Item, head_bytes: usize) -> Result<Vec<Item>, StoreError> {
        let sql = "SELECT account, collection, key, substr(value, 1, CAST($4 AS INTEGER)) AS head FROM collection_items \
                   WHERE (account, collection, key) > ($1, $2, $3) ORDER BY account, collection, key LIMIT $5";
        let [owner, collection, key] = [&after.owner, &after.collection, &after.key].map(|text| Value::Text(text));
        let values = [owner, collection, key, Value::from_u64(head_bytes as u64), Value::from_u64(BATCH_SIZE)];
        let item = |row: &Row| {
            let value_prefix = row.get::<Option<Vec<u8>>>("head")?.unwrap_or_default();
            Ok(Item {
                owner: row.get("account")?,
                collection: row.get("collection")?,
                key: row.get("key")?,
                value_prefix,
            })
        };
        Ok(self.reader.fetch_rows(sql, &values).await?.iter().map(item).collect::<Result<_, DatabaseFault>>()?)
    }

    /// Deletes the value that `owner` stores under `key`, bypassing the shard's leader. This is safe only for a value that the leader never
    /// caches.
    pub async fn delete_uncached_value(&self, owner: &BareJid, key: &str) -> Result<(), StoreError> {
        let sql = "DELETE FROM account_data WHERE account = $1 AND key = $2";
        self.reader.fetch_rows(sql, &[Value::Jid(owner), Value::Text(key)]).await.map(drop)
    }

    /// The next batch of deliveries of all webhooks. Empty if `after` was the last delivery.
    pub async fn deliveries_after(&self, after: &WebhookDelivery) -> Result<Vec<WebhookDelivery>, StoreError> {
        let sql = "SELECT webhook, id, body FROM webhook_deliveries WHERE (webhook, id) > ($1, $2) ORDER BY webhook, id LIMIT $3";
        let values = [Value::Text(&after.webhook), Value::Text(&after.id), Value::from_u64(BATCH_SIZE)];
        let delivery = |row: &Row| {
            Ok(WebhookDelivery { webhook: row.get("webhook")?, id: row.get("id")?, body: row.get("body")? })
        };
        Ok(self.reader.fetch_rows(sql, &values).await?.iter().map(delivery).collect::<Result<_, DatabaseFault>>()?)
    }

    /// Deletes a delivery.
    pub async fn delete_delivery(&self, delivery: &WebhookDelivery) -> Result<(), StoreError> {
        let sql = "DELETE FROM webhook_deliveries WHERE webhook = $1 AND id = $2";
        self.reader.fetch_rows(sql, &[Value::Text(&delivery.webhook), Value::Text(&delivery.id)]).await.map(drop)
    }

    /// The next batch of a table's documents, each with its key. Empty if `after` was the last key.
    pub async fn documents_after(
        &self,
        table: DocumentTable,
        after: &str,
    ) -> Result<Vec<(String, String)>, StoreError> {
        let sql = match table {
            DocumentTable::Properties => {
                "SELECT account AS key, properties AS document FROM account_properties WHERE account > $1 ORDER BY account LIMIT $2"
            }
            DocumentTable::DirectoryStates => {
                "SELECT domain AS key, state AS document FROM directory_state WHERE domain > $1 ORDER BY domain LIMIT $2"
            }
        };
        let rows = self.reader.fetch_rows(sql, &[Value::Text(after), Value::from_u64(BATCH_SIZE)]).await?;
        Ok(rows.iter().map(|row| Ok((row.get("key")?, row.get("document")?))).collect::<Result<_, DatabaseFault>>()?)
    }

    /// Rewrites a document unless it has changed since it was read as `old`. Returns whether it did.
    pub async fn replace_document(
        &self,
        table: DocumentTable,
        key: &str,
        old: &str,
        new: &str,
    ) -> Result<bool, StoreError> {
        let sql = match table {
            DocumentTable::Properties => {
                "UPDATE account_properties SET properties = $3 WHERE account = $1 AND properties = $2 RETURNING account"
            }
            DocumentTable::DirectoryStates => {
                "UPDATE directory_state SET state = $3 WHERE domain = $1 AND state = $2 RETURNING domain"
            }
        };
        let values = [Value::Text(key), Value::Text(old), Value::Text(new)];
        Ok(self.reader.fetch_optional_row(sql, &values).await?.is_some())
    }

    /// Deletes from a host's statistics the names of client applications that had only one user, unless they are still in use on the day
    /// `today`.
    pub async fn delete_unused_client_names(&self, host: &str, today: u64) -> Result<(), StoreError> {
        let sql = "DELETE FROM statistics WHERE domain = $1 AND metric = 'client' AND (day, subject) IN ( \
            SELECT day, subject FROM statistics WHERE domain = $1 AND metric = 'client' AND value = 1 AND subject NOT IN \
            (SELECT subject FROM statistics WHERE domain = $1 AND metric = 'client' AND day = $2) LIMIT $3) RETURNING day";
        let values = [Value::Text(host), Value::from_u64(today), Value::from_u64(BATCH_SIZE)];
        while self.reader.fetch_rows(sql, &values).await?.len() as u64 == BATCH_SIZE {}
        Ok(())
    }

    /// Deletes the counters whose names end with `suffix`. The table has only the counters of the last day.
    pub async fn delete_counters_ending_with(&self, suffix: &str) -> Result<(), StoreError> {
        let sql = "DELETE FROM admin_counters WHERE substr(name, length(name) - length($1) + 1) = $1";
        self.reader.fetch_rows(sql, &[Value::Text(suffix)]).await.map(drop)
    }
}
