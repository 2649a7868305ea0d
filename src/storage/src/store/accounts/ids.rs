//! The SQL for [permanent account ids](vesta_engine::account_id).
//!
//! A *name* is a bare JID, and can have several *owners* over time: the current account, and removed ones. A row of
//! `account_ids` outlives its account, and then has `account` NULL. `since` is the time in milliseconds before which
//! the account has no messages, or 0 or NULL if that is unknown. An account without a row has its name as its id.

use vesta_engine::account_id::{AccountId, IdOwner, NameOwner};
use vesta_engine::message_store::StoredId;
use vesta_engine::rename::Rename;
use vesta_engine::{StoreError, Timestamp};
use vesta_xmpp::BareJid;

use crate::database::reads::Reader;
use crate::database::{Value, read_account_jid};
use crate::store::SqlStore;

/// The id of the account that has this name, and since when it has had the name. Without a stored id, the name is the
/// id.
pub(crate) async fn name_owner(reader: &Reader, name: &BareJid) -> Result<Option<NameOwner>, StoreError> {
    // A new account's credential generation starts at its time of creation, in microseconds. An imported account's does
    // not, and its `since` is 0.
    let sql = "SELECT COALESCE(id, a.account) AS id, \
               COALESCE(since, CASE WHEN generation / 1000 >= created_at THEN created_at ELSE 0 END) AS since \
               FROM accounts a LEFT JOIN account_ids i ON i.account = a.account WHERE a.account = $1";
    let Some(row) = reader.fetch_optional_row(sql, &[Value::Jid(name)]).await? else { return Ok(None) };
    Ok(Some(NameOwner { id: AccountId::new(&row.get::<String>("id")?), since: Timestamp(row.get_u64("since")?) }))
}

/// The name of the account with this stored id, and whether that account has been removed.
pub(crate) async fn id_owner(reader: &Reader, id: &AccountId) -> Result<Option<IdOwner>, StoreError> {
    let sql = "SELECT i.name AS account, i.account IS NULL AS is_removed FROM account_ids i WHERE id = $1";
    let Some(row) = reader.fetch_optional_row(sql, &[Value::Text(id.as_str())]).await? else { return Ok(None) };
    Ok(Some(IdOwner { name: read_account_jid(&row)?, is_removed: row.get("is_removed")? }))
}

impl SqlStore {
    /// The ids of a name's current and removed owners. The result includes the name itself, as the id of an account
    /// without a stored id, unless some account has that name as its stored id. With `only_being_erased`, only the
    /// stored ids that are marked for erasure count.
    pub async fn ids_of_name(&self, name: &BareJid, only_being_erased: bool) -> Result<Vec<AccountId>, StoreError> {
        let sql = "SELECT id FROM account_ids WHERE name = $1 AND (is_being_erased OR NOT $2) \
                   UNION ALL SELECT $1 WHERE NOT EXISTS (SELECT 1 FROM account_ids WHERE id = $1)";
        let rows = self.reader.fetch_rows(sql, &[Value::Jid(name), Value::Boolean(only_being_erased)]).await?;
        rows.iter().map(|row| Ok(AccountId::new(&row.get::<String>("id")?))).collect()
    }

    /// The message id up to which the messages that name `address` are those of its removed owners, or 0 if it has
    /// none. `name` is the current name of the account that is being renamed or erased.
    pub async fn end_of_predecessors(&self, address: &BareJid, name: &BareJid) -> Result<StoredId, StoreError> {
        let sql = "SELECT COALESCE(MIN(COALESCE(since, 0)), 0) AS since FROM account_ids \
                   WHERE name = $2 AND (account IS NOT NULL OR is_being_erased) \
                   AND EXISTS (SELECT 1 FROM account_ids o WHERE o.name = $1 AND o.account IS NULL AND NOT o.is_being_erased)";
        let row = self.reader.fetch_optional_row(sql, &[Value::Jid(address), Value::Jid(name)]).await?;
        let since = Timestamp(row.map_or(Ok(0), |row| row.get_u64("since"))?);
        let StoredId(first_own_id) = StoredId::first_at_or_after(since);
        Ok(StoredId(first_own_id.saturating_sub(1)))
    }

    /// A lower bound for the ids of these accounts' messages. A name that is no stored id stands for its owners that
    /// are being erased, or else for an account of any age.
    pub(crate) async fn earliest_message_id(&self, accounts: &[AccountId]) -> Result<StoredId, StoreError> {
        let sql = "SELECT COALESCE((SELECT COALESCE(since, 0) FROM account_ids WHERE id = $1), \
                   (SELECT MIN(COALESCE(since, 0)) FROM account_ids WHERE name = $1 AND is_being_erased), 0) AS since";
        let mut since = u64::MAX;
        for account in accounts {
            let row = self.reader.fetch_optional_row(sql, &[Value::Text(account.as_str())]).await?;
            since = since.min(row.map_or(Ok(0), |row| row.get_u64("since"))?);
        }
        Ok(StoredId::first_at_or_after(Timestamp(since)))
    }

    /// The next page of the existing accounts that have a stored id.
    pub async fn account_ids_after(&self, after: &str) -> Result<Vec<(BareJid, AccountId)>, StoreError> {
        let sql = "SELECT account, id FROM account_ids WHERE account > $1 ORDER BY account LIMIT 1000";
        let rows = self.reader.fetch_rows(sql, &[Value::Text(after)]).await?;
        rows.iter().map(|row| Ok((read_account_jid(row)?, AccountId::new(&row.get::<String>("id")?)))).collect()
    }

    /// Stores a renamed account's old name as its id, unless it has a stored one.
    pub async fn keep_id_after_rename(&self, Rename { old, new }: &Rename) -> Result<(), StoreError> {
        let sql = "INSERT INTO account_ids (id, account, name, since) SELECT $1, account, account, NULL FROM accounts WHERE account = $2 \
                   ON CONFLICT DO NOTHING";
        self.reader.fetch_rows(sql, &[Value::Jid(old), Value::Jid(new)]).await.map(drop)
    }

    /// Marks the id of the name's current owner for erasure.
    ///
    /// If the name has no current owner and no interrupted erasure, this marks the ids of all its removed owners. Such
    /// an erasure also covers owners without a stored id, so their `since` becomes 0.
    pub async fn mark_ids_for_erasure(&self, name: &BareJid) -> Result<(), StoreError> {
        let sql = "UPDATE account_ids SET is_being_erased = TRUE, since = CASE WHEN account IS NULL THEN 0 ELSE since END \
                   WHERE name = $1 AND (account IS NOT NULL \
                   OR NOT EXISTS (SELECT 1 FROM account_ids o WHERE o.name = $1 AND (o.account IS NOT NULL OR o.is_being_erased)))";
        self.reader.fetch_rows(sql, &[Value::Jid(name)]).await.map(drop)
    }

    /// Deletes the marked ids of a name, at the end of its erasure.
    pub async fn delete_erased_ids(&self, name: &BareJid) -> Result<(), StoreError> {
        let sql = "DELETE FROM account_ids WHERE name = $1 AND is_being_erased AND account IS NULL";
        self.reader.fetch_rows(sql, &[Value::Jid(name)]).await.map(drop)
    }
}
