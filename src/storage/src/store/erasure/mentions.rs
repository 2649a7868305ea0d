//! Finds and deletes an erased account's traces in webhooks' queues, documents, statistics and counters.
//!
//! The deletions and updates here also go through `self.reader`. Despite its name, the reader runs any statement on the
//! primary database, in a transaction of its own and outside the shards' write queues.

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
    /// Deletes the value that `owner` stores under `key`, bypassing the shard's leader. This is safe only for a value
    /// that the leader never caches.
    pub async fn delete_uncached_value(&self, owner: &BareJid, key: &str) -> Result<(), StoreError> {
        let sql = "DELETE FROM account_data WHERE account = $1 AND key = $2";
        self.reader.fetch_rows(sql, &[Value::Jid(owner), Value::Text(key)]).await.map(drop)
    }

    /// The next batch of all webhooks' deliveries with this status. Empty if `after` was the last one.
    pub async fn deliveries_after(
        &self,
        status: &str,
        after: &WebhookDelivery,
    ) -> Result<Vec<WebhookDelivery>, StoreError> {
        let sql = "SELECT webhook, id, body FROM webhook_deliveries WHERE status = $4 AND (webhook, id) > ($1, $2) \
                   ORDER BY webhook, id LIMIT $3";
        let values =
            [Value::Text(&after.webhook), Value::Text(&after.id), Value::from_u64(BATCH_SIZE), Value::Text(status)];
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

    /// The state of each virtual host's directory synchronization, by host.
    pub async fn directory_sync_states(&self) -> Result<Vec<(String, String)>, StoreError> {
        let rows = self.reader.fetch_rows("SELECT domain, state FROM directory_state", &[]).await?;
        rows.iter().map(|row| Ok((row.text("domain")?, row.text("state")?))).collect()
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

    /// Deletes from a host's statistics the names of client applications that had only one user. The next roll-up
    /// restores those that are still in use.
    pub async fn delete_single_user_client_names(&self, host: &str) -> Result<(), StoreError> {
        let sql = "DELETE FROM statistics WHERE domain = $1 AND metric = 'client' AND value = 1";
        self.reader.fetch_rows(sql, &[Value::Text(host)]).await.map(drop)
    }

    /// Deletes the counters whose names end with this digest of 64 digits.
    pub async fn delete_counters_ending_with(&self, digest: &str) -> Result<(), StoreError> {
        // SQL counts positions from 1, so the last 64 characters begin at `length - 63`.
        let sql = "DELETE FROM admin_counters WHERE substr(name, length(name) - 63) = $1";
        self.reader.fetch_rows(sql, &[Value::Text(digest)]).await.map(drop)
    }
}
