//! The SQL for an account's access rights: its credential generation (a counter that rises to end earlier logins), its
//! lock, its links to identity providers and its roles.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use vesta_engine::StoreError;
use vesta_engine::login::{AccountAccess, CredentialGeneration};
use vesta_engine::store::Verifier;
use vesta_xmpp::BareJid;
use vesta_xmpp::sasl::Hash;

use crate::database::reads::Reader;
use crate::database::{BulkStatement, ColumnType, Row, Value, read_account_jid};
use crate::fault::DatabaseFault;
use crate::statements::accounts::{DELETE_TOKENS, INCREMENT_GENERATION};
use crate::statements::random_step::{VERSION_STEP_MAX, random_step};
use crate::statements::verifiers::{hash_name, read_verifier};
use crate::store::SqlStore;

/// SQL that selects one row for each identity provider that an account in `$accounts` is linked to, and one row for
/// each account without a provider. `is_locked` also holds while an unfinished rename blocks logins. `;` follows `:` in
/// ASCII, so the range covers the keys that begin with `identity:`.
macro_rules! select_access {
    ($accounts:literal, $end:literal) => {
        concat!(
            "SELECT a.account, a.generation, d.key, d.value, ",
            // With EXISTS, PostgreSQL may read a whole table into a hash for each page of accounts.
            "((SELECT 1 FROM account_locks l WHERE l.account = a.account) IS NOT NULL ",
            "OR EXISTS (SELECT 1 FROM pending_renames n WHERE n.account = a.account AND n.blocks_login)) AS is_locked, ",
            "(SELECT 1 FROM credentials c WHERE c.account = a.account LIMIT 1) IS NOT NULL AS has_password, ",
            "(EXISTS (SELECT 1 FROM admin_roles r WHERE r.account = a.account) ",
            "OR EXISTS (SELECT 1 FROM sso_roles r WHERE r.account = a.account)) AS has_role FROM ",
            $accounts,
            " a LEFT JOIN account_data d ON d.account = a.account AND d.key >= 'identity:' AND d.key < 'identity;' ",
            $end
        )
    };
}

static SELECT_ACCESS_OF_ACCOUNTS: LazyLock<BulkStatement> = LazyLock::new(|| {
    BulkStatement::per_dialect(
        &[("name", ColumnType::Text)],
        select_access!("rows, LATERAL (SELECT account, generation FROM accounts WHERE account = name LIMIT 1)", ""),
        select_access!("rows CROSS JOIN accounts", "WHERE a.account = name"),
    )
});

/// Merges the rows of `select_access!` into one record per account. An account's rows must be consecutive.
fn read_access_rows(rows: &[Row]) -> Result<Vec<(BareJid, AccountAccess)>, DatabaseFault> {
    let mut all: Vec<(BareJid, AccountAccess)> = Vec::new();
    for row in rows {
        let account = read_account_jid(row)?;
        let is_next_account = all.last().is_none_or(|(previous, _)| *previous != account);
        if is_next_account {
            all.push((account, AccountAccess::default()));
        }
        let (_, access) = all.last_mut().expect("the row's account has an entry");
        access.generation = CredentialGeneration(row.get_u64("generation")?);
        access.is_locked = row.get("is_locked")?;
        access.has_password = row.get("has_password")?;
        access.has_role = row.get("has_role")?;
        if let Some(key) = row.get::<Option<String>>("key")? {
            access.provider_links.push((key, row.get::<Vec<u8>>("value")?.into()));
        }
    }
    Ok(all)
}

pub(crate) async fn load(reader: &Reader, account: &BareJid) -> Result<Option<AccountAccess>, StoreError> {
    let rows = reader.fetch_rows(select_access!("accounts", "WHERE a.account = $1"), &[Value::Jid(account)]).await?;
    Ok(read_access_rows(&rows)?.pop().map(|(_, access)| access))
}

impl SqlStore {
    /// The [`AccountAccess`] records of those accounts that exist.
    pub async fn access_of_accounts(
        &self,
        accounts: &BTreeSet<&str>,
    ) -> Result<BTreeMap<String, AccountAccess>, StoreError> {
        if accounts.is_empty() {
            return Ok(BTreeMap::new());
        }
        let values = Vec::from_iter(accounts.iter().copied().map(Value::Text));
        let rows = self.reader.ready_database()?.fetch_bulk_rows(&SELECT_ACCESS_OF_ACCOUNTS, &values).await?;
        Ok(read_access_rows(&rows)?.into_iter().map(|(account, access)| (account.to_string(), access)).collect())
    }

    /// Lists the [`AccountAccess`] records of at most `limit` accounts of a host, in JID order, starting after `after`.
    pub async fn access_by_account(
        &self,
        host: &str,
        after: Option<&BareJid>,
        limit: u32,
    ) -> Result<Vec<(BareJid, AccountAccess)>, StoreError> {
        // After the row comparison, `domain <= $1` means `domain = $1`, but keeps PostgreSQL on the index by domain.
        let sql = select_access!(
            "(SELECT account, generation FROM accounts WHERE (domain, account) > ($1, $2) AND domain <= $1 ORDER BY domain, account LIMIT $3)",
            "ORDER BY a.account"
        );
        let values = [Value::Text(host), Value::Text(after.map_or("", |it| it.as_str())), Value::Integer(limit.into())];
        Ok(read_access_rows(&self.reader.fetch_rows(sql, &values).await?)?)
    }

    /// Increments an account's credential generation, which invalidates earlier logins, and deletes its console
    /// sessions and API tokens. Any router may call this, and must then notify the leader of the account's shard.
    pub async fn revoke_derived_credentials(&self, account: &BareJid) -> Result<(), StoreError> {
        self.reader.fetch_rows(INCREMENT_GENERATION, &[Value::Jid(account), random_step(VERSION_STEP_MAX)?]).await?;
        self.reader.fetch_rows(DELETE_TOKENS, &[Value::Jid(account)]).await.map(drop)
    }

    /// Locks or unlocks an account.
    pub async fn set_locked(&self, account: &BareJid, is_locked: bool) -> Result<(), StoreError> {
        let sql = if is_locked {
            "INSERT INTO account_locks (account) VALUES ($1) ON CONFLICT DO NOTHING"
        } else {
            "DELETE FROM account_locks WHERE account = $1"
        };
        self.reader.fetch_rows(sql, &[Value::Jid(account)]).await.map(drop)
    }

    /// An account's verifier, even if the account is locked or belongs to another provider. For exports, never for
    /// logins.
    pub async fn stored_verifier(&self, account: &BareJid, hash: Hash) -> Result<Option<Verifier>, StoreError> {
        let sql = "SELECT salt, iterations, stored_key, server_key, alternative_keys FROM credentials \
                   WHERE account = $1 AND hash = $2";
        let rows = self.reader.fetch_rows(sql, &[Value::Jid(account), Value::Text(hash_name(hash))]).await?;
        Ok(rows.first().map(|row| read_verifier(row, hash)).transpose()?)
    }
}
