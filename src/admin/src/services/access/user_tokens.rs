//! The bearer secrets of the account pages: users' sessions, reset links and confirmation links. Their kinds differ
//! from those of the console and the API, so they open neither.
//!
//! These tokens are rows of the same table as API tokens. Each kind uses the row's `name` for the data that it must
//! check later, such as an email address or the *fingerprint* of the password, which changes with the password.

use vesta_engine::login::CredentialGeneration;
use vesta_identity::oidc;
use vesta_storage::administration::recovery_emails::RecoveryEmail;
use vesta_storage::tokens::StoredToken;
use vesta_xmpp::BareJid;

use super::tokens::{SESSION_IDLE_TIMEOUT_MS, SESSION_LIFETIME_MS, expired_error};
use crate::command_registry::{AccountUse, Caller, Grant, ParentToken, Role};
use crate::error::Result;
use crate::state::Admin;
use crate::support::crypto::digest;
use crate::types::now;

const SESSION_KIND: &str = "account";
/// A link that confirms the recovery address in its name.
const CONFIRMATION_KIND: &str = "email";
const RESET_KIND: &str = "reset";
/// The parent of an administrator's reset link. It belongs to the administrator, so the link ends with that
/// administrator's access.
const ISSUER_KIND: &str = "reset-issuer";
/// A further login ends the oldest session.
const SESSIONS_PER_ACCOUNT_MAX: u64 = 20;
/// Makes `trim_tokens` delete all of an account's tokens of one kind.
const KEEP_NONE: u64 = 0;
/// The name of a session from single sign-on. Another session's name is the password's fingerprint.
const SSO_NAME: &str = "sso";

/// A user who is logged in to the account pages.
pub(crate) struct UserSession {
    pub(crate) account: BareJid,
    /// The time of the login, if it used single sign-on.
    pub(crate) signed_on_at: Option<u64>,
}

/// Why a reset link is created.
pub(crate) enum ResetOrigin<'a> {
    Administrator(&'a Caller),
    /// The link is sent to this address.
    Email(&'a str),
}

/// A reset link that can be used now.
pub(crate) struct ResetLink {
    pub(crate) account: BareJid,
    /// The digest of the address to which the link was sent.
    pub(crate) email_digest: Option<String>,
    pub(crate) token: StoredToken,
}

/// The owner of a user's tokens. Every token is stored with a role, which these kinds ignore.
fn token_owner(account: &BareJid, generation: CredentialGeneration) -> Caller {
    let grant = Grant { role: Role::Viewer, domain: Some(account.domain().into()) };
    Caller::for_account(account, grant, Some(generation), SESSION_KIND)
}

impl Admin {
    /// Returns the new session's secret.
    pub(crate) async fn begin_user_session(
        &self,
        account: &BareJid,
        generation: CredentialGeneration,
        is_sso: bool,
    ) -> Result<String> {
        let name = if is_sso { SSO_NAME.into() } else { self.password_fingerprint(account).await? };
        self.store.trim_tokens(account, SESSION_KIND, SESSIONS_PER_ACCOUNT_MAX - 1).await?;
        let owner = token_owner(account, generation);
        self.issue_token(&owner, SESSION_KIND, &name, &owner.grant, SESSION_LIFETIME_MS).await
    }

    /// A valid token and its account. The account's domain must be served, and its logins must not have been revoked.
    async fn find_user_token(&self, kind: &str, secret: &str) -> Result<(BareJid, StoredToken)> {
        let (token, _) = self.find_valid_token(kind, secret).await?;
        let account =
            token.account.clone().filter(|it| self.require_host(it.domain()).is_ok()).ok_or_else(expired_error)?;
        self.validate_credential_generation(&account, token.generation).await?.ok_or_else(expired_error)?;
        Ok((account, token))
    }

    /// Authenticates a session of the account pages, and resets its idle timer.
    pub(crate) async fn user_session(&self, secret: &str) -> Result<UserSession> {
        let (account, token) = self.find_user_token(SESSION_KIND, secret).await?;
        let began_at = token.expires_at.saturating_sub(SESSION_LIFETIME_MS);
        let is_sso = token.name == SSO_NAME;
        let is_current = if is_sso {
            self.has_provider(&account, oidc::PROVIDER_NAME)
        } else {
            token.name == self.password_fingerprint(&account).await?
        };
        // `last_used_at` is 0 until the first use.
        let last_active_at = token.last_used_at.max(began_at);
        let has_timed_out = last_active_at + SESSION_IDLE_TIMEOUT_MS < now();
        if !is_current || has_timed_out {
            return Err(expired_error());
        }
        self.update_last_used(&token).await?;
        Ok(UserSession { account, signed_on_at: is_sso.then_some(began_at) })
    }

    /// Returns the secret of a link that confirms a recovery address. It replaces the earlier one.
    pub(crate) async fn issue_confirmation_link(
        &self,
        account: &BareJid,
        generation: CredentialGeneration,
        email: &str,
        lifetime_ms: u64,
    ) -> Result<String> {
        self.store.trim_tokens(account, CONFIRMATION_KIND, KEEP_NONE).await?;
        let owner = token_owner(account, generation);
        self.issue_token(&owner, CONFIRMATION_KIND, email, &owner.grant, lifetime_ms).await
    }

    /// The account and the email address of a confirmation link.
    pub(crate) async fn confirmation_link(&self, secret: &str) -> Result<(BareJid, String)> {
        self.find_user_token(CONFIRMATION_KIND, secret).await.map(|(account, token)| (account, token.name))
    }

    /// Sets or removes the recovery address, and ends an open confirmation link.
    pub(crate) async fn replace_recovery_email(&self, account: &BareJid, new: Option<RecoveryEmail>) -> Result<()> {
        self.store.trim_tokens(account, CONFIRMATION_KIND, KEEP_NONE).await?;
        Ok(self.store.set_recovery_email(account, new.as_ref()).await?)
    }

    /// A digest of the account's rights and password. A reset link stores it, and ends when it changes. It covers the
    /// rights because those from the configuration can rise without a new credential generation.
    async fn reset_fingerprint(&self, account: &BareJid) -> Result<String> {
        let grants = self.exposed_grants(account, AccountUse::TakeOver).await?.into_iter();
        let mut parts =
            Vec::from_iter(grants.map(|it| format!("{} {}", it.role.name(), it.domain.unwrap_or_default())));
        parts.sort();
        parts.push(self.password_fingerprint(account).await?);
        Ok(digest(parts.join("\n")))
    }

    /// Returns a new reset link's secret and its time of expiry. An administrator's link replaces the earlier ones. A
    /// link by email does not, because anybody can ask for one.
    pub(crate) async fn issue_reset_link(
        &self,
        account: &BareJid,
        generation: CredentialGeneration,
        origin: ResetOrigin<'_>,
        lifetime_ms: u64,
    ) -> Result<(String, u64)> {
        let mut owner = token_owner(account, generation);
        let mut name = self.reset_fingerprint(account).await?;
        match origin {
            ResetOrigin::Email(address) => name = format!("{name} {}", digest(address)),
            ResetOrigin::Administrator(caller) => {
                // The account's rights may have risen between the command's authorization and the fingerprint.
                self.check_account_use(caller, account, AccountUse::TakeOver).await?;
                // This token only becomes the link's parent. Nobody gets its secret.
                let secret = self.issue_token(caller, ISSUER_KIND, "", &caller.grant, lifetime_ms).await?;
                let (StoredToken { hash, expires_at, .. }, depth) = self.find_valid_token(ISSUER_KIND, &secret).await?;
                owner.token = Some(ParentToken { hash, expires_at, depth });
                self.store.trim_tokens(account, RESET_KIND, KEEP_NONE).await?;
            }
        }
        let expires_at = owner.token.as_ref().map_or(now() + lifetime_ms, |parent| parent.expires_at);
        let secret = self.issue_token(&owner, RESET_KIND, &name, &owner.grant, lifetime_ms).await?;
        Ok((secret, expires_at))
    }

    /// Looks up a reset link without using it.
    pub(crate) async fn reset_link(&self, secret: &str) -> Result<ResetLink> {
        let (account, token) = self.find_user_token(RESET_KIND, secret).await?;
        if let Some(parent) = &token.parent {
            let issuer = self.store.token(parent).await?.ok_or_else(expired_error)?;
            self.require_role_of_owner(&issuer).await?;
        }
        let fingerprint = self.reset_fingerprint(&account).await?;
        // The token's name is the fingerprint. For a link by email, a space and the address's digest follow.
        let rest = token.name.strip_prefix(&fingerprint).ok_or_else(expired_error)?;
        let email_digest = rest.strip_prefix(' ').map(str::to_owned);
        Ok(ResetLink { account, email_digest, token })
    }
}
