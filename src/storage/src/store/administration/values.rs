//! Queries the key-value data that modules store for accounts and for service entities, such as rooms. The modules
//! define the keys and formats.

use vesta_engine::StoreError;
pub use vesta_management::database::AccountValue;
use vesta_xmpp::BareJid;

use crate::database::Row;
use crate::store::SqlStore;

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

pub(super) fn read_account_value(row: &Row) -> Result<AccountValue, StoreError> {
    Ok(AccountValue {
        account: row.text("account")?,
        created_at: row.number("created_at")?,
        value: row.bytes("value")?,
    })
}

impl SqlStore {
    /// The next 10,000 accounts and service entities (such as rooms) after `after`, across all domains. Each comes with
    /// the value that it stores under `key`, or an empty value.
    pub async fn all_account_values_after(&self, key: &str, after: &str) -> Result<Vec<AccountValue>, StoreError> {
        let sql = "SELECT a.account, a.created_at, COALESCE((SELECT value FROM account_data d WHERE d.account = a.account AND d.key = $2), $3) AS value \
               FROM accounts a WHERE a.account > $1 ORDER BY a.account LIMIT 10000";
        self.query(sql, &[after.into(), key.into(), b""[..].into()]).await?.iter().map(read_account_value).collect()
    }

    /// The items of all ordered collections that are stored for `owner`, in order.
    pub async fn all_items(&self, owner: &BareJid) -> Result<Vec<StoredItem>, StoreError> {
        let sql =
            "SELECT collection, key, place, value FROM collection_items WHERE account = $1 ORDER BY collection, place";
        let item = |row: &Row| {
            Ok(StoredItem {
                collection: row.text("collection")?,
                key: row.text("key")?,
                position: row.number("place")?,
                value: row.bytes("value")?,
            })
        };
        self.query(sql, &[owner.as_str().into()]).await?.iter().map(item).collect()
    }

    /// Writes or deletes the value that `owner` stores under `key`. It bypasses the shard's leader, whose cache is not
    /// updated. Only for imports, and for values that the leader never reads.
    pub async fn put_value_unfenced(&self, owner: &BareJid, key: &str, value: Option<&[u8]>) -> Result<(), StoreError> {
        let Some(value) = value else {
            let sql = "DELETE FROM account_data WHERE account = $1 AND key = $2";
            return self.query(sql, &[owner.as_str().into(), key.into()]).await.map(drop);
        };
        let sql = "INSERT INTO account_data (account, key, value) VALUES ($1, $2, $3) ON CONFLICT (account, key) DO UPDATE SET value = excluded.value";
        self.query(sql, &[owner.as_str().into(), key.into(), value.into()]).await.map(drop)
    }
}
