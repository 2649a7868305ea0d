//! Queries the key-value data that modules store for accounts and for service entities, such as rooms. The modules define the keys and
//! formats.

use std::ops::Range;

use vesta_engine::StoreError;
pub use vesta_management::database::AccountValue;
use vesta_xmpp::BareJid;

use crate::store::SqlStore;
use crate::store::query::Record;

/// An item of an ordered collection.
#[derive(Clone, Debug)]
pub struct StoredItem {
    /// The collection's name.
    pub collection: String,
    /// The item's key.
    pub key: String,
    /// The item's sort position in the collection.
    pub position: u64,
    /// The stored bytes.
    pub value: Vec<u8>,
}

fn read_account_value(row: &Record) -> Result<AccountValue, StoreError> {
    Ok(AccountValue {
        account: row.text("account")?,
        created_at: row.number("created_at")?,
        value: row.bytes("value")?,
    })
}

impl SqlStore {
    /// Lists at most `limit` accounts of a domain whose JIDs are in `range`, in JID order, each with the value that it stores under `key`.
    pub async fn account_values_in_range(
        &self,
        domain: &str,
        key: &str,
        range: Range<&str>,
        limit: u64,
    ) -> Result<Vec<AccountValue>, StoreError> {
        let sql = "SELECT a.account, a.created_at, d.value FROM accounts a JOIN account_data d ON d.account = a.account AND d.key = $5 \
                   WHERE a.domain = $1 AND a.account >= $2 AND a.account < $3 AND d.account >= $2 AND d.account < $3 \
                   ORDER BY a.account LIMIT $4";
        let params = [domain.into(), range.start.into(), range.end.into(), limit.into(), key.into()];
        self.query(sql, &params).await?.iter().map(read_account_value).collect()
    }

    /// The next 10,000 accounts and service entities (such as rooms) after `after`, across all domains. Each comes with the value that it
    /// stores under `key`, or an empty value.
    pub async fn all_account_values_after(&self, key: &str, after: &str) -> Result<Vec<AccountValue>, StoreError> {
        let sql = "SELECT a.account, a.created_at, COALESCE((SELECT value FROM account_data d WHERE d.account = a.account AND d.key = $2), $3) AS value \
               FROM accounts a WHERE a.account > $1 ORDER BY a.account LIMIT 10000";
        self.query(sql, &[after.into(), key.into(), b""[..].into()]).await?.iter().map(read_account_value).collect()
    }

    /// The accounts of a domain that have a value under `key` and were created before `before`.
    pub async fn accounts_with_key_created_before(
        &self,
        domain: &str,
        key: &str,
        before: u64,
    ) -> Result<Vec<BareJid>, StoreError> {
        let sql = "SELECT a.account FROM accounts a JOIN account_data d ON d.account = a.account AND d.key = $3 \
                   WHERE a.domain = $1 AND a.created_at < $2 ORDER BY a.account";
        let rows = self.query(sql, &[domain.into(), before.into(), key.into()]).await?;
        Ok(rows.iter().filter_map(|row| BareJid::parse(&row.text("account").ok()?).ok()).collect())
    }

    /// The first account after `after` that has a value under `key`, with that value.
    pub async fn next_account_value(&self, key: &str, after: &str) -> Result<Option<(String, Vec<u8>)>, StoreError> {
        let sql = "SELECT account, value FROM account_data WHERE key = $2 AND account > $1 ORDER BY account LIMIT 1";
        let rows = self.query(sql, &[after.into(), key.into()]).await?;
        rows.first().map(|row| Ok((row.text("account")?, row.bytes("value")?))).transpose()
    }

    /// All accounts that have a value under `key`. Each comes with its value under `preferred` if it has one, or else its value under
    /// `key`.
    pub async fn accounts_with_key(&self, key: &str, preferred: &str) -> Result<Vec<(String, Vec<u8>)>, StoreError> {
        let sql = "SELECT d.account, COALESCE((SELECT value FROM account_data g WHERE g.account = d.account AND g.key = $2), d.value) AS head \
                   FROM account_data d WHERE d.key = $1 ORDER BY d.account";
        let rows = self.query(sql, &[key.into(), preferred.into()]).await?;
        rows.iter().map(|row| Ok((row.text("account")?, row.bytes("head")?))).collect()
    }

    /// The items of all ordered collections that are stored for `owner`, in order.
    pub async fn all_items(&self, owner: &BareJid) -> Result<Vec<StoredItem>, StoreError> {
        let sql =
            "SELECT collection, key, place, value FROM collection_items WHERE account = $1 ORDER BY collection, place";
        let item = |row: &Record| {
            Ok(StoredItem {
                collection: row.text("collection")?,
                key: row.text("key")?,
                position: row.number("place")?,
                value: row.bytes("value")?,
            })
        };
        self.query(sql, &[owner.as_str().into()]).await?.iter().map(item).collect()
    }

    /// Writes or deletes the value that `owner` stores under `key`. It bypasses the shard's leader, whose cache is not updated. Only for
    /// imports, and for values that the leader never reads.
    pub async fn put_value_unfenced(&self, owner: &BareJid, key: &str, value: Option<&[u8]>) -> Result<(), StoreError> {
        let Some(value) = value else {
            let sql = "DELETE FROM account_data WHERE account = $1 AND key = $2";
            return self.query(sql, &[owner.as_str().into(), key.into()]).await.map(drop);
        };
        let sql = "INSERT INTO account_data (account, key, value) VALUES ($1, $2, $3) ON CONFLICT (account, key) DO UPDATE SET value = excluded.value";
        self.query(sql, &[owner.as_str().into(), key.into(), value.into()]).await.map(drop)
    }
}
