//! Reads and writes administrators' roles.
//!
//! `admin_roles` has the roles that an administrator has granted (with an empty `source`) or that directory
//! synchronization manages. `sso_roles` has those from the OpenID provider.

use vesta_engine::StoreError;
use vesta_xmpp::BareJid;

use crate::database::{Row, Value, read_account_jid};
use crate::store::SqlStore;

/// A role, and the domain that it is limited to. An empty domain means all.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredRole {
    /// The role's name.
    pub role: String,
    /// The domain that the role is limited to, or empty for all domains.
    pub domain: String,
}

impl StoredRole {
    pub(crate) fn from_row(row: &Row) -> Result<Self, StoreError> {
        Ok(Self { role: row.get("role")?, domain: row.get("domain")? })
    }
}

/// Reads an account, its role, and the provider that manages the role.
fn read_role_assignment(row: &Row) -> Result<(BareJid, StoredRole, String), StoreError> {
    Ok((read_account_jid(row)?, StoredRole::from_row(row)?, row.get("source")?))
}

impl SqlStore {
    async fn query_role(&self, sql: &'static str, account: &BareJid) -> Result<Option<StoredRole>, StoreError> {
        self.query(sql, &[Value::Jid(account)]).await?.first().map(StoredRole::from_row).transpose()
    }

    /// The account's role, whether an administrator or directory synchronization granted it.
    pub async fn role(&self, account: &BareJid) -> Result<Option<StoredRole>, StoreError> {
        self.query_role("SELECT role, domain FROM admin_roles WHERE account = $1", account).await
    }

    /// The account's role, only if an administrator granted it directly.
    pub async fn granted_role(&self, account: &BareJid) -> Result<Option<StoredRole>, StoreError> {
        self.query_role("SELECT role, domain FROM admin_roles WHERE account = $1 AND source = ''", account).await
    }

    /// Lists the roles of `account`, or of all accounts if `None`. A non-empty `domain` selects only roles limited to
    /// that domain. Each role comes with the provider that manages it, or an empty string.
    pub async fn roles(
        &self,
        account: Option<&BareJid>,
        domain: &str,
    ) -> Result<Vec<(BareJid, StoredRole, String)>, StoreError> {
        macro_rules! select {
            ($condition:literal) => {
                concat!(
                    "SELECT account, role, domain, source FROM admin_roles WHERE $2 IN ('', domain) AND ",
                    $condition,
                    " UNION ALL SELECT account, role, domain, 'oidc' FROM sso_roles WHERE $2 IN ('', domain) AND ",
                    $condition
                )
            };
        }
        // Without an account, `$1` is empty, so the second condition selects every row.
        let sql = if account.is_some() { select!("account = $1") } else { select!("$1 = ''") };
        let values = [Value::Text(account.map_or("", |it| it.as_str())), Value::Text(domain)];
        self.query(sql, &values).await?.iter().map(read_role_assignment).collect()
    }

    /// Replaces or revokes the role that [`SqlStore::role`] returns. `source` is the identity provider that manages the
    /// role, or empty.
    pub async fn set_role(&self, account: &BareJid, role: Option<&StoredRole>, source: &str) -> Result<(), StoreError> {
        let Some(StoredRole { role, domain }) = role else {
            let sql = "DELETE FROM admin_roles WHERE account = $1";
            return self.reader.fetch_rows(sql, &[Value::Jid(account)]).await.map(drop);
        };
        let sql = "INSERT INTO admin_roles (account, role, domain, source) VALUES ($1, $2, $3, $4) \
                   ON CONFLICT (account) DO UPDATE SET role = excluded.role, domain = excluded.domain, source = excluded.source";
        let values = [Value::Jid(account), Value::Text(role), Value::Text(domain), Value::Text(source)];
        self.reader.fetch_rows(sql, &values).await.map(drop)
    }

    /// The roles of a host's accounts, each with the identity provider that manages it, or an empty string.
    pub async fn roles_of_host(&self, host: &str) -> Result<Vec<(BareJid, StoredRole, String)>, StoreError> {
        let sql = "SELECT r.account, r.role, r.domain, r.source FROM admin_roles r \
                   WHERE (SELECT a.domain FROM accounts a WHERE a.account = r.account) = $1";
        self.reader.fetch_rows(sql, &[Value::Text(host)]).await?.iter().map(read_role_assignment).collect()
    }

    /// The role derived from the account's groups at the OpenID provider, as of its last console login.
    pub async fn sso_role(&self, account: &BareJid) -> Result<Option<StoredRole>, StoreError> {
        self.query_role("SELECT role, domain FROM sso_roles WHERE account = $1", account).await
    }

    /// Replaces or deletes the role that [`SqlStore::sso_role`] returns.
    pub async fn set_sso_role(&self, account: &BareJid, role: Option<&StoredRole>) -> Result<(), StoreError> {
        let Some(StoredRole { role, domain }) = role else {
            let sql = "DELETE FROM sso_roles WHERE account = $1";
            return self.reader.fetch_rows(sql, &[Value::Jid(account)]).await.map(drop);
        };
        let sql = "INSERT INTO sso_roles (account, role, domain) VALUES ($1, $2, $3) \
                   ON CONFLICT (account) DO UPDATE SET role = excluded.role, domain = excluded.domain";
        self.reader.fetch_rows(sql, &[Value::Jid(account), Value::Text(role), Value::Text(domain)]).await.map(drop)
    }
}
