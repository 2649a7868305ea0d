//! Bearer secrets: API tokens, console sessions and set-up links. The database has only their hashes.

use vesta_storage::sql::Record;
use vesta_xmpp::BareJid;
use vesta_xmpp::sasl::Hash;

use super::{Caller, Grant};
use crate::Admin;
use crate::error::{ErrorKind, Result};
use crate::types::{DAY_MS, now};

/// Precedes the name of a session that carries its own role.
const EXTERNAL_ROLE: &str = "sso ";
const SESSION_MS: u64 = DAY_MS / 2;
const SESSION_IDLE_MS: u64 = 30 * 60 * 1000;
/// `used_at` is updated at most this often.
const TOUCH_MS: u64 = 60 * 1000;

/// The SHA-256, in hexadecimal.
pub(crate) fn digest(bytes: impl AsRef<[u8]>) -> String {
    Hash::Sha256.of(bytes.as_ref()).iter().map(|byte| format!("{byte:02x}")).collect()
}

pub(crate) fn random_secret() -> Result<String> {
    let mut random = [0; 32];
    aws_lc_rs::rand::fill(&mut random).map_err(|_| ErrorKind::Unavailable.because("no randomness is available"))?;
    Ok(format!("vesta_{}", digest(random)))
}

fn expired() -> crate::Error {
    ErrorKind::Unauthenticated.because("the token or session is missing, invalid or expired")
}

fn account_of(row: &Record) -> Result<Option<BareJid>> {
    row.optional("account")?.map(|account| BareJid::parse(&account).map_err(|_| expired())).transpose()
}

impl Admin {
    /// Stores a new secret, and returns it.
    pub(crate) async fn issue(
        &self,
        kind: &str,
        name: &str,
        account: Option<&BareJid>,
        grant: &Grant,
        lifetime_ms: u64,
    ) -> Result<String> {
        let secret = random_secret()?;
        let (hash, now) = (digest(&secret), now());
        let sql = "INSERT INTO admin_tokens (hash, kind, name, account, role, domain, expires_at, used_at) \
                   VALUES ($1, $2, $3, $4, $5, $6, $7, $8)";
        let params = [
            hash.as_str().into(),
            kind.into(),
            name.into(),
            account.map(|it| it.as_str()).into(),
            grant.role.name().into(),
            grant.domain.as_deref().unwrap_or_default().into(),
            (now + lifetime_ms).into(),
            if kind == "session" { now } else { 0 }.into(),
        ];
        self.store.query(sql, &params).await?;
        Ok(secret)
    }

    async fn find(&self, kind: &str, secret: &str) -> Result<Record> {
        let sql = "SELECT hash, name, account, role, domain, used_at FROM admin_tokens WHERE hash = $1 AND kind = $2 AND expires_at > $3";
        self.store
            .query(sql, &[digest(secret).as_str().into(), kind.into(), now().into()])
            .await?
            .pop()
            .ok_or_else(expired)
    }

    async fn touch(&self, row: &Record) -> Result<()> {
        if row.number("used_at")? + TOUCH_MS < now() {
            let sql = "UPDATE admin_tokens SET used_at = $2 WHERE hash = $1";
            self.store.query(sql, &[row.text("hash")?.as_str().into(), now().into()]).await?;
        }
        Ok(())
    }

    /// Deletes a secret. Returns whether it was there.
    pub(crate) async fn revoke(&self, secret: &str) -> Result<bool> {
        let sql = "DELETE FROM admin_tokens WHERE hash = $1 RETURNING kind";
        Ok(!self.store.query(sql, &[digest(secret).as_str().into()]).await?.is_empty())
    }

    /// A token works only while its creator has at least its role, and is not locked.
    pub(crate) async fn token_caller(&self, secret: &str, via: &'static str) -> Result<Caller> {
        let row = self.find("api", secret).await?;
        let (grant, account) = (Grant::read(&row)?, account_of(&row)?);
        if let Some(account) = &account {
            self.grant_of(account).await?.filter(|own| own.covers(&grant)).ok_or_else(expired)?;
            self.password_fingerprint(account).await?.ok_or_else(expired)?;
        }
        self.touch(&row).await?;
        let owner = account.as_ref().map(|account| format!(" of {account}")).unwrap_or_default();
        Ok(Caller { name: format!("token {:?}{owner}", row.text("name")?), account, grant, via })
    }

    /// A session whose role comes from an OpenID provider keeps that role until it ends.
    pub(crate) async fn begin_session(&self, caller: &Caller, is_role_external: bool) -> Result<String> {
        let account = caller.account.as_ref().ok_or_else(expired)?;
        let fingerprint = self.password_fingerprint(account).await?.ok_or_else(expired)?;
        self.issue(
            "session",
            &[if is_role_external { EXTERNAL_ROLE } else { "" }, &fingerprint].concat(),
            Some(account),
            &caller.grant,
            SESSION_MS,
        )
        .await
    }

    /// A session has its account's current role, and ends with a change of the password. Only a person's action keeps it alive.
    pub(crate) async fn session_caller(&self, secret: &str, is_action: bool) -> Result<Caller> {
        let row = self.find("session", secret).await?;
        let (account, name) = (account_of(&row)?.ok_or_else(expired)?, row.text("name")?);
        if row.number("used_at")? + SESSION_IDLE_MS < now()
            || self.password_fingerprint(&account).await?.as_deref() != Some(name.trim_start_matches(EXTERNAL_ROLE))
        {
            return Err(expired());
        }
        if is_action {
            self.touch(&row).await?;
        }
        if name.starts_with(EXTERNAL_ROLE) {
            return Ok(Caller {
                name: account.to_string(),
                account: Some(account),
                grant: Grant::read(&row)?,
                via: "console",
            });
        }
        self.caller(&account, "console").await?.ok_or_else(expired)
    }

    async fn has_administrator(&self) -> Result<bool> {
        let sql = "SELECT account FROM admin_roles WHERE role = 'administrator' AND domain = '' LIMIT 1";
        Ok(!self.config.admins.is_empty() || !self.store.query(sql, &[]).await?.is_empty())
    }

    /// A new link that creates the first administrator, valid for a day. `None` if there is an administrator.
    ///
    /// # Errors
    /// The database is unavailable.
    pub async fn setup_link(&self) -> Result<Option<String>> {
        if self.has_administrator().await? {
            return Ok(None);
        }
        let secret = self.issue("setup", "", None, &Grant::ALL, DAY_MS).await?;
        Ok(Some(format!("{}/setup?token={secret}", self.config.console_url)))
    }

    pub(crate) async fn check_setup(&self, secret: &str) -> Result<()> {
        self.find("setup", secret).await?;
        if self.has_administrator().await? { Err(expired()) } else { Ok(()) }
    }
}
