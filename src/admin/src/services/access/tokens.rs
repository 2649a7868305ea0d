//! Bearer secrets: API tokens, console sessions and set-up links. The database has only their hashes.
//!
//! Each bearer secret has a parent, and never exceeds its parent's rights or lifetime. For a secret created after a
//! login, the parent is the account in its current credential generation, which ends when the account's logins are
//! revoked. For a secret created with a token, the parent is that token.

use std::sync::Arc;
use std::time::Duration;

use vesta_identity::oidc;
use vesta_storage::roles::StoredRole;
use vesta_storage::tokens::StoredToken;

use super::rights::RoleAssignment;
use crate::command_registry::back_end::TokenRole;
use crate::command_registry::{Caller, Grant, ParentToken};
use crate::error::Result;
use crate::state::Admin;
use crate::support::crypto::{digest, random_secret};
use crate::types::{DAY_MS, now};

/// The name prefix of a console session whose role comes from single sign-on and is stored with the session.
const EXTERNAL_ROLE_PREFIX: &str = "sso ";
pub(super) const SESSION_LIFETIME_MS: u64 = DAY_MS / 2;
pub(super) const SESSION_IDLE_TIMEOUT_MS: u64 = 30 * 60 * 1000;
/// `last_used_at` is updated at most this often.
const LAST_USED_UPDATE_INTERVAL_MS: u64 = 60 * 1000;
/// The maximum length of a chain of tokens created by tokens. Each use of a token checks its whole chain.
const TOKEN_CHAIN_DEPTH_MAX: usize = 8;
const SETUP_LINKS_RETRY_PAUSE: Duration = Duration::from_secs(5);

pub(super) fn expired_error() -> crate::error::Error {
    failure!(Unauthenticated, "authentication-required", "the token or session is missing, invalid or expired")
}

impl Admin {
    /// Creates and stores a token, and returns its random secret. The token ends when the caller's own token does, or
    /// when the logins of the caller's account are revoked.
    pub(crate) async fn issue_token(
        &self,
        caller: &Caller,
        kind: &str,
        name: &str,
        grant: &Grant,
        lifetime_ms: u64,
    ) -> Result<String> {
        self.issue_token_with_role(caller, kind, name, grant.to_stored(), lifetime_ms).await
    }

    /// Like [`Admin::issue_token`], for any [`TokenRole`].
    pub(crate) async fn issue_token_with_role(
        &self,
        caller: &Caller,
        kind: &str,
        name: &str,
        role: StoredRole,
        lifetime_ms: u64,
    ) -> Result<String> {
        let secret = random_secret()?;
        let now = now();
        let parent = caller.token.as_ref();
        if parent.is_some_and(|parent| parent.depth >= TOKEN_CHAIN_DEPTH_MAX) {
            return Err(invalid!(
                "token-chain-too-long",
                "at most {count} tokens can descend from one another; use the console or `vesta ctl`",
                count = TOKEN_CHAIN_DEPTH_MAX
            ));
        }
        let parent_expires_at = parent.map_or(u64::MAX, |parent| parent.expires_at);
        // A console session's idle timer starts now. Other tokens start with 0, which means "never used".
        let last_used_at = if kind == "session" { now } else { 0 };
        let token = StoredToken {
            hash: digest(&secret),
            kind: kind.into(),
            name: name.into(),
            account: caller.account.clone(),
            generation: caller.credential_generation,
            parent: parent.map(|parent| parent.hash.clone()),
            role,
            expires_at: (now + lifetime_ms).min(parent_expires_at),
            last_used_at,
        };
        self.store.insert_token(&token).await?;
        Ok(secret)
    }

    /// Looks up the token for `secret`, and returns it with its chain depth. Fails if it has expired or an ancestor was
    /// revoked.
    pub(super) async fn find_valid_token(&self, kind: &str, secret: &str) -> Result<(StoredToken, usize)> {
        let token = self.store.token(&digest(secret)).await?;
        let token = token.filter(|token| token.kind == kind && token.expires_at > now()).ok_or_else(expired_error)?;
        // Walk up the chain. A revoked ancestor is missing from the database.
        let mut next_ancestor = token.parent.clone();
        for depth in 1..=TOKEN_CHAIN_DEPTH_MAX {
            let Some(hash) = next_ancestor else { return Ok((token, depth)) };
            let ancestor = self.store.token(&hash).await?.ok_or_else(expired_error)?;
            next_ancestor = ancestor.parent;
        }
        Err(expired_error())
    }

    /// Fails if the token belongs to an account that has lost the token's role. A role from the configuration ends
    /// without a new credential generation.
    pub(super) async fn require_role_of_owner(&self, token: &StoredToken) -> Result<()> {
        let Some(account) = &token.account else { return Ok(()) };
        let grant = Grant::from_stored(&token.role)?;
        if self.has_grant(account, &grant).await? { Ok(()) } else { Err(expired_error()) }
    }

    pub(super) async fn update_last_used(&self, token: &StoredToken) -> Result<()> {
        if token.last_used_at + LAST_USED_UPDATE_INTERVAL_MS < now() {
            self.store.touch_token(&token.hash, now()).await?;
        }
        Ok(())
    }

    /// Deletes the token that has this secret. Returns whether the token existed.
    pub(crate) async fn revoke_token(&self, secret: &str) -> Result<bool> {
        Ok(self.store.delete_token(&digest(secret)).await?)
    }

    /// Authenticates an API token. An account's token is valid only until the account's logins are revoked, and while
    /// the account still has the token's role.
    pub(crate) async fn caller_for_token(&self, secret: &str, front_end: &'static str) -> Result<Caller> {
        let (token, depth) = self.find_valid_token("api", secret).await?;
        let (role, scopes, grant) = Grant::of_api_token(&token.role)?;
        let is_back_end = role == TokenRole::BackEnd;
        if is_back_end && front_end != "rest" {
            return Err(failure!(Forbidden, "token-only-for-rest", "a back-end token is valid only for /api/v1"));
        }
        if let Some(domain) = &grant.domain {
            self.require_not_suspended(domain)?;
        }
        let mut credential_generation = None;
        if let Some(account) = &token.account {
            let still_has_role = self.grant_of(account).await?.is_some_and(|own| own.covers(&grant));
            if !still_has_role {
                return Err(expired_error());
            }
            credential_generation =
                Some(self.validate_credential_generation(account, token.generation).await?.ok_or_else(expired_error)?);
        }
        self.update_last_used(&token).await?;
        let StoredToken { hash, name, account, expires_at, .. } = token;
        let owner = account.as_ref().map(|account| format!(" of {account}")).unwrap_or_default();
        let token = Some(ParentToken { hash, expires_at, depth });
        let name = format!("token {name:?}{owner}");
        Ok(Caller { name, account, grant, front_end, credential_generation, token, session: None, is_back_end, scopes })
    }

    /// Creates a console session and returns its secret. `is_role_external` means that the role comes from an OpenID
    /// provider's groups.
    pub(crate) async fn begin_session(&self, caller: &Caller, is_role_external: bool) -> Result<String> {
        let fingerprint = self.password_fingerprint(caller.account.as_ref().ok_or_else(expired_error)?).await?;
        // A session's name holds the password's fingerprint, which `caller_for_session` compares.
        let prefix = if is_role_external { EXTERNAL_ROLE_PREFIX } else { "" };
        let name = format!("{prefix}{fingerprint}");
        self.issue_token(caller, "session", &name, &caller.grant, SESSION_LIFETIME_MS).await
    }

    /// Authenticates a console session, which is valid only until the account's logins are revoked. Only a user action
    /// resets the session's idle timer.
    pub(crate) async fn caller_for_session(&self, secret: &str, is_user_action: bool) -> Result<Caller> {
        let (session, _) = self.find_valid_token("session", secret).await?;
        if session.last_used_at + SESSION_IDLE_TIMEOUT_MS < now() {
            return Err(expired_error());
        }
        let account = session.account.as_ref().ok_or_else(expired_error)?;
        let generation =
            self.validate_credential_generation(account, session.generation).await?.ok_or_else(expired_error)?;
        // A password change must end this session. A router of release 0.1.1 changes a password without raising the
        // credential generation, so compare the password's fingerprint too.
        if self.password_fingerprint(account).await? != session.name.trim_start_matches(EXTERNAL_ROLE_PREFIX) {
            return Err(expired_error());
        }
        if is_user_action {
            self.update_last_used(&session).await?;
        }
        let is_role_external = session.name.starts_with(EXTERNAL_ROLE_PREFIX);
        let grant = if !is_role_external {
            self.grant_of(account).await?
        } else if self.has_provider(account, oidc::PROVIDER_NAME) {
            Some(Grant::from_stored(&session.role)?)
        } else {
            // The host has disabled single sign-on since the login.
            None
        };
        let caller = Caller::for_account(account, grant.ok_or_else(expired_error)?, Some(generation), "console");
        Ok(Caller { session: Some(session.hash), ..caller })
    }

    /// Whether any account administers all domains.
    ///
    /// # Errors
    /// The database is unavailable.
    pub async fn has_administrator(&self) -> vesta_management::Result<bool> {
        let is_administrator = |assignment: &RoleAssignment| {
            assignment.grant == Grant::UNRESTRICTED && assignment.provider != oidc::PROVIDER_NAME
        };
        Ok(!self.config.admins.is_empty() || self.roles(None, "").await?.iter().any(is_administrator))
    }

    /// A new link that creates the first administrator, valid for a day. `None` if there is an administrator.
    ///
    /// # Errors
    /// The database is unavailable.
    pub async fn setup_link(&self) -> vesta_management::Result<Option<String>> {
        self.setup_link_for(&Caller::ctl()).await.map_err(Into::into)
    }

    pub(crate) async fn setup_link_for(&self, caller: &Caller) -> Result<Option<String>> {
        if self.has_administrator().await? {
            return Ok(None);
        }
        let secret = self.issue_token(caller, "setup", "", &Grant::UNRESTRICTED, DAY_MS).await?;
        Ok(Some(format!("{}/setup?token={secret}", self.config.console_url)))
    }

    /// Fails unless the set-up link is valid. A link only creates the first administrator, so it expires once there is
    /// one.
    pub(crate) async fn check_setup_token(&self, secret: &str) -> Result<()> {
        let (token, _) = self.find_valid_token("setup", secret).await?;
        self.require_role_of_owner(&token).await?;
        if self.has_administrator().await? { Err(expired_error()) } else { Ok(()) }
    }
}

/// Deletes the set-up links if the configuration names an administrator. They would otherwise work again if that name
/// were taken off the list.
pub(crate) async fn end_setup_links(admin: Arc<Admin>) {
    if admin.config.admins.is_empty() {
        return;
    }
    while let Err(error) = admin.store.delete_setup_tokens().await {
        tracing::debug!(%error, "cannot delete the set-up links; retrying");
        tokio::time::sleep(SETUP_LINKS_RETRY_PAUSE).await;
    }
}
