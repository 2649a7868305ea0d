//! Pages through all message stores. The backfill of the index `message_holders` does that, and so do erasures and
//! renames until that index is complete.
//!
//! A message store is a row of `logs`. Its messages in `log_entries` have the store's number as their `owner`.

use vesta_engine::StoreError;
use vesta_xmpp::BareJid;

use crate::database::{Row, Value};
use crate::store::SqlStore;

/// The maximum number of owners that one statement on the archive names. Each costs an index lookup in every partition.
pub(crate) const STORES_PER_STATEMENT: u64 = 500;

/// A row of `logs`.
pub(crate) struct MessageStore {
    pub(crate) number: u64,
    /// `None` after the account's removal.
    pub(crate) account: Option<String>,
}

impl MessageStore {
    pub(super) fn read(row: &Row) -> Result<Self, StoreError> {
        Ok(Self { number: row.number("number")?, account: row.optional_text("account")? })
    }

    /// The address of the store's account or entity.
    pub(crate) fn owner(&self) -> Option<BareJid> {
        BareJid::from_prepared(self.account.as_deref()?).ok()
    }

    /// The store's account, if its domain is one of `hosts`.
    pub(crate) fn account_at(&self, hosts: &[String]) -> Option<&str> {
        let account = self.account.as_deref()?;
        let domain = account.split_once('@').map_or(account, |(_, domain)| domain);
        hosts.iter().any(|host| host == domain).then_some(account)
    }
}

/// The position of a scan of the message store. The default is the start.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct MessageCursor {
    /// The number of the store at which the scan continues.
    pub(crate) owner: u64,
    /// The last scanned message of `owner`.
    pub(crate) id: u64,
    /// How many message stores the last batch has completed.
    stores: u64,
}

impl MessageCursor {
    /// The position after the message `id` of the store `owner`. `stores` are the ones that the last batch was allowed
    /// to read, of which those before `owner` are complete.
    pub(crate) fn at(stores: &[MessageStore], owner: u64, id: u64) -> Self {
        Self { owner, id, stores: stores.partition_point(|it| it.number < owner) as u64 }
    }

    /// Reads [`MessageCursor::to_position`]. Any other text is the start.
    pub(super) fn from_position(position: &str) -> Self {
        let [owner, id, stores] = serde_json::from_str(position).unwrap_or([0; 3]);
        Self { owner, id, stores }
    }

    pub(super) fn to_position(self) -> String {
        serde_json::json!([self.owner, self.id, self.stores]).to_string()
    }

    /// How many message stores the next batch may span: about twice as many as the last one has completed. Without this
    /// bound, each shard on Citus would read a whole batch.
    pub(crate) fn store_limit(self) -> u64 {
        (self.stores * 2 + 1).min(STORES_PER_STATEMENT)
    }
}

impl SqlStore {
    /// The first `limit` message stores whose number is at least `first`, in order.
    pub(crate) async fn message_stores_from(&self, first: u64, limit: u64) -> Result<Vec<MessageStore>, StoreError> {
        let sql = "SELECT CAST(l.number AS BIGINT) AS number, l.account FROM logs l WHERE l.number >= $1 ORDER BY l.number LIMIT $2";
        let rows = self.reader.fetch_rows(sql, &[first, limit].map(Value::from_u64)).await?;
        rows.iter().map(MessageStore::read).collect()
    }

    pub(crate) async fn message_store_number(&self, owner: &str) -> Result<Option<u64>, StoreError> {
        let sql = "SELECT CAST(number AS BIGINT) AS number FROM logs WHERE account = $1";
        let row = self.reader.fetch_optional_row(sql, &[Value::Text(owner)]).await?;
        Ok(row.map(|row| row.get_u64("number")).transpose()?)
    }
}
