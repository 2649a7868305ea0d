//! Stores API tokens, console sessions and set-up links, keyed by the hashes of their secrets.

use vesta_engine::StoreError;
use vesta_engine::login::CredentialGeneration;
use vesta_xmpp::BareJid;

use super::roles::StoredRole;
use crate::database::{Row, Value, bind_by_name, read_account_jid};
use crate::store::SqlStore;

/// An API token, console session or set-up link. Times are milliseconds since 1970.
#[derive(Clone, Debug)]
pub struct StoredToken {
    /// The hash of the token's secret.
    pub hash: String,
    /// `api`, `session` or `setup`; for the account pages, `account`, `email`, `reset` or `reset-issuer`.
    pub kind: String,
    /// The token's name.
    pub name: String,
    /// The account whose login created this token, directly or through a chain of parent tokens.
    pub account: Option<BareJid>,
    /// The credential generation of `account` at the login that this token derives from. The generation rises to
    /// invalidate earlier logins. `None` for tokens from earlier releases.
    pub generation: Option<CredentialGeneration>,
    /// The hash of the token that created this one.
    pub parent: Option<String>,
    /// The role that the token grants.
    pub role: StoredRole,
    /// When the token expires.
    pub expires_at: u64,
    /// When the token was last used, or 0 if never.
    pub last_used_at: u64,
}

fn read_optional_account(row: &Row) -> Result<Option<BareJid>, StoreError> {
    if row.get::<Option<String>>("account")?.is_none() {
        return Ok(None);
    }
    Ok(Some(read_account_jid(row)?))
}

fn read_token(row: &Row) -> Result<StoredToken, StoreError> {
    Ok(StoredToken {
        hash: row.get("hash")?,
        kind: row.get("kind")?,
        name: row.get("name")?,
        account: read_optional_account(row)?,
        generation: row.get::<Option<i64>>("generation")?.map(|number| CredentialGeneration(number.unsigned_abs())),
        parent: row.get("parent")?,
        role: StoredRole::from_row(row)?,
        expires_at: row.get_u64("expires_at")?,
        last_used_at: row.get_u64("used_at")?,
    })
}

impl SqlStore {
    /// Stores a new token.
    pub async fn insert_token(&self, token: &StoredToken) -> Result<(), StoreError> {
        let sql = "INSERT INTO admin_tokens (hash, kind, name, account, generation, parent, role, domain, expires_at, used_at) \
                   VALUES ($hash, $kind, $name, $account, NULLIF($generation, -1), $parent, $role, $domain, $expires_at, $used_at)";
        let values = [
            ("hash", Value::Text(&token.hash)),
            ("kind", Value::Text(&token.kind)),
            ("name", Value::Text(&token.name)),
            ("account", Value::OptionalText(token.account.as_ref().map(|account| account.as_str()))),
            // There is no optional integer parameter, so the statement turns -1 into NULL.
            ("generation", token.generation.map_or(Value::Integer(-1), |generation| Value::from_u64(generation.0))),
            ("parent", Value::OptionalText(token.parent.as_deref())),
            ("role", Value::Text(&token.role.role)),
            ("domain", Value::Text(&token.role.domain)),
            ("expires_at", Value::from_u64(token.expires_at)),
            ("used_at", Value::from_u64(token.last_used_at)),
        ];
        let statement = bind_by_name(sql, &values)?;
        self.query(statement.sql, &statement.values).await?;
        Ok(())
    }

    /// The token with this hash, even if it has expired.
    pub async fn token(&self, hash: &str) -> Result<Option<StoredToken>, StoreError> {
        let sql = "SELECT hash, kind, name, account, generation, parent, role, domain, expires_at, used_at \
                   FROM admin_tokens WHERE hash = $1";
        self.query(sql, &[Value::Text(hash)]).await?.first().map(read_token).transpose()
    }

    /// The API tokens of `domain`, or of all domains if `domain` is empty.
    pub async fn api_tokens(&self, domain: &str) -> Result<Vec<StoredToken>, StoreError> {
        let sql = "SELECT hash, kind, name, account, generation, parent, role, domain, expires_at, used_at \
                   FROM admin_tokens WHERE kind = 'api' AND $1 IN ('', domain)";
        self.query(sql, &[Value::Text(domain)]).await?.iter().map(read_token).collect()
    }

    /// Records when a token was used.
    pub async fn touch_token(&self, hash: &str, now: u64) -> Result<(), StoreError> {
        let sql = "UPDATE admin_tokens SET used_at = $2 WHERE hash = $1";
        self.query(sql, &[hash.into(), now.into()]).await.map(drop)
    }

    /// Deletes a token. Returns whether it existed.
    pub async fn delete_token(&self, hash: &str) -> Result<bool, StoreError> {
        let sql = "DELETE FROM admin_tokens WHERE hash = $1 RETURNING kind";
        Ok(!self.query(sql, &[hash.into()]).await?.is_empty())
    }

    /// Deletes the API token whose hash begins with the 12 digits of `id`, and returns its name. An empty domain means
    /// any.
    pub async fn delete_api_token(&self, id: &str, domain: &str) -> Result<Option<String>, StoreError> {
        let sql = "DELETE FROM admin_tokens WHERE kind = 'api' AND substr(hash, 1, 12) = $1 AND $2 IN ('', domain) RETURNING name";
        self.query(sql, &[id.into(), domain.into()]).await?.pop().map(|row| row.text("name")).transpose()
    }

    /// Deletes an account's tokens of one kind, except for the `keep` that expire last.
    pub async fn trim_tokens(&self, account: &BareJid, kind: &str, keep: u64) -> Result<(), StoreError> {
        // Without `+ 0`, PostgreSQL would read all accounts' tokens in the order of their expiry.
        let sql = "DELETE FROM admin_tokens WHERE account = $1 AND kind = $2 AND hash NOT IN \
                   (SELECT hash FROM admin_tokens WHERE account = $1 AND kind = $2 ORDER BY expires_at + 0 DESC LIMIT $3)";
        self.query(sql, &[account.as_str().into(), kind.into(), keep.into()]).await.map(drop)
    }

    /// Deletes the tokens that expired before this time.
    pub async fn delete_tokens_before(&self, time: u64) -> Result<(), StoreError> {
        self.query("DELETE FROM admin_tokens WHERE expires_at < $1", &[time.into()]).await.map(drop)
    }

    /// Deletes the links that create the first administrator.
    pub async fn delete_setup_tokens(&self) -> Result<(), StoreError> {
        self.query("DELETE FROM admin_tokens WHERE kind = 'setup'", &[]).await.map(drop)
    }

    /// Recursively deletes the tokens whose parent token no longer exists.
    pub async fn delete_orphaned_tokens(&self) -> Result<(), StoreError> {
        let sql = "DELETE FROM admin_tokens WHERE parent IS NOT NULL \
                   AND NOT EXISTS (SELECT 1 FROM admin_tokens p WHERE p.hash = admin_tokens.parent) RETURNING hash";
        while !self.reader.fetch_rows(sql, &[]).await?.is_empty() {}
        Ok(())
    }
}
