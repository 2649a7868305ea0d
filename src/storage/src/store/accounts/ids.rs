//! The SQL for [permanent account ids](vesta_engine::account_id).
//!
//! A *name* is a bare JID, and can have several *owners* over time: the current account, and removed ones. A row of
//! `account_ids` outlives its account, and then has `account` NULL. `since` is the time in milliseconds before which
//! the account has no messages, or 0 or NULL if that is unknown. An account without a row has its name as its id.
//!
//! The account's [tenure](vesta_engine::tenure) of its name starts at `named_at`, or at its creation if that is NULL.
//! Earlier releases left it NULL in a rename too: see `earlier_renames`.

use vesta_engine::account_id::{AccountId, IdOwner, NameOwner};
use vesta_engine::message_store::StoredId;
use vesta_engine::rename::Rename;
use vesta_engine::tenure::{Tenure, TenureChange};
use vesta_engine::{StoreError, Timestamp};
use vesta_xmpp::BareJid;

use super::earlier_renames;
use crate::database::reads::Reader;
use crate::database::{Value, read_account_jid};
use crate::store::SqlStore;

/// An existing account's id, and the times of its life.
struct History {
    id: AccountId,
    created_at: Timestamp,
    tenure: Tenure,
    /// The tenure of its name before the last rename.
    former_tenure: Tenure,
    /// Whether `tenure` starts with a rename by an earlier release, and is not stored yet.
    is_tenure_derived: bool,
}

async fn read_history(reader: &Reader, name: &BareJid) -> Result<Option<History>, StoreError> {
    // A new account's credential generation starts at its time of creation, in microseconds. An imported account's does
    // not, and its `since` is 0. A rename raises the generation to its own time, so `renamed_by` is an upper bound for
    // the time of a rename that has left no `named_at`. It is 0 if there was none, or if the name has no removed owner.
    let sql = "SELECT COALESCE(id, a.account) AS id, \
               COALESCE(since, CASE WHEN generation / 1000 >= created_at THEN created_at ELSE 0 END) AS since, \
               COALESCE(named_at, 0) AS named_at, COALESCE(formerly_named_at, 0) AS formerly_named_at, \
               CASE WHEN named_at IS NULL AND generation / 1000 > created_at \
               AND EXISTS (SELECT 1 FROM account_ids o WHERE o.name = $1 AND o.account IS NULL) \
               THEN generation / 1000 ELSE 0 END AS renamed_by \
               FROM accounts a LEFT JOIN account_ids i ON i.account = a.account WHERE a.account = $1";
    let Some(row) = reader.fetch_optional_row(sql, &[Value::Jid(name)]).await? else { return Ok(None) };
    let created_at = Timestamp(row.get_u64("since")?);
    let tenure = |column| row.get_u64(column).map(|start| Tenure(created_at.max(Timestamp(start))));
    let derived_tenure = match row.get_u64("renamed_by")? {
        0 => None,
        latest => earlier_renames::derive_tenure(reader, name, created_at, Timestamp(latest)).await?,
    };
    Ok(Some(History {
        id: AccountId::new(&row.get::<String>("id")?),
        created_at,
        tenure: derived_tenure.unwrap_or(tenure("named_at")?),
        is_tenure_derived: derived_tenure.is_some(),
        former_tenure: tenure("formerly_named_at")?,
    }))
}

/// The id of the account that has this name, and since when it has had the name. Without a stored id, the name is the
/// id.
pub(crate) async fn name_owner(reader: &Reader, name: &BareJid) -> Result<Option<NameOwner>, StoreError> {
    let history = read_history(reader, name).await?;
    Ok(history.map(|History { id, tenure: Tenure(since), .. }| NameOwner { id, since }))
}

pub(crate) async fn creation_time(reader: &Reader, account: &BareJid) -> Result<Option<Timestamp>, StoreError> {
    Ok(read_history(reader, account).await?.map(|history| history.created_at))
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

    /// Whether a name has a removed owner that no erasure has marked.
    async fn has_predecessor(&self, name: &BareJid) -> Result<bool, StoreError> {
        let sql = "SELECT 1 FROM account_ids WHERE name = $1 AND account IS NULL AND NOT is_being_erased LIMIT 1";
        Ok(self.reader.fetch_optional_row(sql, &[Value::Jid(name)]).await?.is_some())
    }

    /// Stores the tenure of an account that an earlier release has renamed, and marks its older messages. Call it
    /// before a rename or an erasure, which read only stored tenures.
    pub async fn store_derived_tenure(&self, account: &BareJid) -> Result<(), StoreError> {
        let history = read_history(&self.reader, account).await?;
        let Some(History { tenure, is_tenure_derived: true, .. }) = history else { return Ok(()) };
        self.mark_older_messages(account, tenure).await?;
        let Tenure(start) = tenure;
        let sql = "UPDATE account_ids SET named_at = $2 WHERE account = $1 AND named_at IS NULL";
        self.reader.fetch_rows(sql, &[Value::Jid(account), Value::from_u64(start.0)]).await.map(drop)
    }

    /// The tenures of the account whose rename is pending.
    pub(crate) async fn read_tenure_change(&self, rename: &Rename) -> Result<TenureChange, StoreError> {
        let history = read_history(&self.reader, &rename.new).await?;
        Ok(TenureChange {
            old: history.as_ref().map_or(Tenure::UNLIMITED, |it| it.former_tenure),
            new: history.as_ref().map_or(Tenure::UNLIMITED, |it| it.tenure),
            has_predecessor: self.has_predecessor(&rename.old).await?,
        })
    }

    /// The tenure whose data an erasure of this name deletes. It is unlimited unless an earlier owner's data must stay.
    pub async fn erased_tenure(&self, name: &BareJid) -> Result<Tenure, StoreError> {
        if !self.has_predecessor(name).await? {
            return Ok(Tenure::UNLIMITED);
        }
        let sql = "SELECT COALESCE(MIN(COALESCE(named_at, since, 0)), 0) AS since FROM account_ids \
                   WHERE name = $1 AND (account IS NOT NULL OR is_being_erased)";
        let row = self.reader.fetch_optional_row(sql, &[Value::Jid(name)]).await?;
        let since = row.map_or(Ok(0), |row| row.get_u64("since"))?;
        Ok(Tenure(Timestamp(since)))
    }

    /// Fixes the start of the tenure of each removed account's imported next owner, unless an earlier import has. One
    /// import may bring that owner's messages, and a later one its account.
    pub async fn start_successions(&self, now: Timestamp) -> Result<(), StoreError> {
        let sql = "UPDATE account_ids SET succeeded_at = $1 WHERE account IS NULL AND succeeded_at IS NULL";
        self.reader.fetch_rows(sql, &[Value::from_u64(now.0)]).await.map(drop)
    }

    /// The next page of the names that have a removed owner, each with the tenure of its current owner, or else of an
    /// imported next one.
    pub async fn inherited_names_after(&self, after: &str) -> Result<Vec<(BareJid, Tenure)>, StoreError> {
        let sql = "SELECT o.name AS account, COALESCE(MAX(c.named_at), MAX(c.since), MAX(o.succeeded_at), 0) AS since \
                   FROM account_ids o LEFT JOIN account_ids c ON c.account = o.name \
                   WHERE o.name > $1 AND o.account IS NULL GROUP BY o.name ORDER BY o.name LIMIT 1000";
        let rows = self.reader.fetch_rows(sql, &[Value::Text(after)]).await?;
        rows.iter().map(|row| Ok((read_account_jid(row)?, Tenure(Timestamp(row.get_u64("since")?))))).collect()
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

    /// Stores a renamed account's old name as its id, unless it has a stored one. It lacks one only if a router of an
    /// earlier release has moved it.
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
        let sql = "UPDATE account_ids SET is_being_erased = TRUE, since = CASE WHEN account IS NULL THEN 0 ELSE since END, \
                   named_at = CASE WHEN account IS NULL THEN NULL ELSE named_at END \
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
