//! Tracks a rename until it is complete, and finds the data that still has the old address. `messages` rewrites stored
//! messages, and `recent` remembers the old name for buffered login attempts.

mod messages;
mod recent;

use std::collections::BTreeSet;

use vesta_engine::rename::{PendingRename, Rename};
use vesta_engine::{Store, StoreError};
use vesta_management::database::Item;
use vesta_xmpp::BareJid;

use super::SqlStore;
use crate::database::{Row, Value, bind_by_name, read_account_jid};

/// The number of accounts per query.
const PAGE_SIZE: u32 = 500;

pub(crate) fn read_pending(row: &Row) -> Result<PendingRename, StoreError> {
    let old = row.get::<String>("old_name")?;
    let old = BareJid::from_prepared(&old).map_err(|error| StoreError::Broken(format!("account {old}: {error}")))?;
    Ok(PendingRename { rename: Rename { old, new: read_account_jid(row)? }, blocks_login: row.get("blocks_login")? })
}

impl SqlStore {
    /// All renames that are not complete.
    pub async fn pending_renames(&self) -> Result<Vec<PendingRename>, StoreError> {
        let sql = "SELECT account, old_name, blocks_login FROM pending_renames";
        self.reader.fetch_rows(sql, &[]).await?.iter().map(read_pending).collect()
    }

    /// Lets a renamed account log in. Logins are blocked at first, because bans and blocks may still have its old
    /// address.
    pub async fn allow_login_after_rename(&self, rename: &Rename) -> Result<(), StoreError> {
        let sql = "UPDATE pending_renames SET blocks_login = FALSE WHERE old_name = $1 AND account = $2";
        self.reader.fetch_rows(sql, &[Value::Jid(&rename.old), Value::Jid(&rename.new)]).await.map(drop)
    }

    /// Records that a rename is complete, so that the removal of the old name proceeds.
    pub async fn finish_rename(&self, rename: &Rename) -> Result<(), StoreError> {
        let sql = "DELETE FROM pending_renames WHERE old_name = $1 AND account = $2";
        self.reader.fetch_rows(sql, &[Value::Jid(&rename.old), Value::Jid(&rename.new)]).await.map(drop)
    }

    /// The accounts and service entities that have an address in a roster item, in a grant, or in the text of a value
    /// under one of `keys`.
    pub async fn holders_of_address(
        &self,
        address: &BareJid,
        keys: &BTreeSet<&str>,
    ) -> Result<BTreeSet<BareJid>, StoreError> {
        // `0` follows `/` in ASCII, so the range covers the full JIDs.
        let sql = "SELECT account FROM roster_items WHERE contact >= $1 AND contact < $1 || '0' \
                   AND (contact = $1 OR contact >= $1 || '/')";
        let rows = self.reader.fetch_rows(sql, &[Value::Jid(address)]).await?;
        let mut holders = rows.iter().map(read_account_jid).collect::<Result<BTreeSet<_>, _>>()?;
        let mut after = None;
        loop {
            let grants = self.grants_to(address, after.as_ref(), PAGE_SIZE).await?;
            let Some(last) = grants.last() else { break };
            after = Some(last.grantor.clone());
            holders.extend(grants.into_iter().map(|grant| grant.grantor));
        }
        for key in keys {
            holders.extend(self.find_mentioning_owners(key, address).await?);
        }
        Ok(holders)
    }

    /// Replaces the beginning of an item's value, if it is unchanged and the rename is still pending.
    pub(crate) async fn replace_item_prefix(
        &self,
        rename: &Rename,
        item: &Item,
        prefix: &[u8],
    ) -> Result<(), StoreError> {
        let sql = self.for_dialect(
            "UPDATE collection_items SET value = $new_prefix || substr(value, length($old_prefix) + 1) \
             WHERE account = $account AND collection = $collection AND key = $key AND substr(value, 1, length($old_prefix)) = $old_prefix \
             AND EXISTS (SELECT 1 FROM pending_renames WHERE old_name = $old_name)",
            "UPDATE collection_items SET value = CAST($new_prefix || substr(value, length($old_prefix) + 1) AS BLOB) \
             WHERE account = $account AND collection = $collection AND key = $key AND substr(value, 1, length($old_prefix)) = $old_prefix \
             AND EXISTS (SELECT 1 FROM pending_renames WHERE old_name = $old_name)",
        );
        let values = [
            ("account", Value::Text(&item.owner)),
            ("collection", Value::Text(&item.collection)),
            ("key", Value::Text(&item.key)),
            ("old_prefix", Value::Bytes(&item.value_prefix)),
            ("new_prefix", Value::Bytes(prefix)),
            ("old_name", Value::Jid(&rename.old)),
        ];
        let statement = bind_by_name(sql, &values)?;
        self.reader.fetch_rows(statement.sql, &statement.values).await.map(drop)
    }
}
