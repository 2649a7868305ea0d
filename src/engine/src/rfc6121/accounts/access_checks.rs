//! Checks an account's [`AccountAccess`] when a stream binds or resumes.

use crate::api::deployment::Deployment;
use crate::api::hooks::Context;
use crate::data::access::{ANONYMOUS_PROVIDER, AccessDenial, AccountAccess, CredentialGeneration};
use crate::data::ports::Ports;
use crate::data::store::StoreError;
use vesta_xmpp::stanza_error::{Condition, ErrorType};
use vesta_xmpp::{BareJid, StanzaError};

impl Context<'_> {
    /// The account's [`AccountAccess`], from the cache if possible. `None` if the account does not exist.
    pub async fn access(&mut self) -> Result<Option<AccountAccess>, StoreError> {
        match self.account.cached::<AccountAccess>() {
            Some(access) => Ok(Some(access.clone())),
            None => self.reload_access().await,
        }
    }

    /// Reads the account's access from the store, bypassing the cache. Any router may write locks and roles, and
    /// notifies the account's leader only afterwards.
    pub(crate) async fn reload_access(&mut self) -> Result<Option<AccountAccess>, StoreError> {
        self.account.forget_cached::<AccountAccess>();
        let access = self.store().access(&self.account.jid).await?;
        if let Some(access) = &access {
            self.account.cache(access.clone());
        }
        Ok(access)
    }

    /// Caches the credential generation of a login that was just accepted, so that the login's response and the later
    /// bind need no query.
    pub(super) fn cache_accepted_login(&self, generation: CredentialGeneration) {
        self.login_cache.record_accepted_login(
            self.login_cache.change_count(),
            self.ports.fence(),
            &self.account.jid,
            generation,
        );
    }

    /// Drops the cached access and login data. Call it whenever the account's access may have changed.
    pub(crate) fn invalidate_access(&mut self) {
        self.account.forget_cached::<AccountAccess>();
        self.login_cache.invalidate(&self.account.jid);
    }
}

/// Checks that a stream that authenticated in this credential generation may still get a session. This usually needs no
/// query.
pub(crate) async fn check_stream_access(
    deployment: &Deployment,
    account: &BareJid,
    stream_generation: Option<CredentialGeneration>,
    ports: &dyn Ports,
) -> Result<(), StanzaError> {
    if deployment.suspended_hosts.contains(account.domain()) {
        return Err(AccessDenial::Disabled.into());
    }
    let is_unchanged_since_login = stream_generation.is_some()
        && deployment.login_cache.accepted_generation(ports.fence(), account) == stream_generation;
    if is_unchanged_since_login {
        return Ok(());
    }
    let access = ports.store().access(account).await.map_err(store_unavailable_error)?;
    Ok(access.ok_or(AccessDenial::Removed)?.check_credential(stream_generation)?)
}

/// Like [`check_stream_access`], and also checks that the stream's device, if it named one, has not been revoked.
pub(crate) async fn check_bind(
    deployment: &Deployment,
    context: &mut Context<'_>,
    stream_generation: Option<CredentialGeneration>,
    device: &str,
) -> Result<(), StanzaError> {
    check_stream_access(deployment, &context.account.jid, stream_generation, context.ports).await?;
    // Guests have no devices.
    if device.is_empty() || context.login_policy().has(ANONYMOUS_PROVIDER) {
        return Ok(());
    }
    let is_known = context.devices().await.map_err(store_unavailable_error)?.iter().any(|known| known.id == device);
    if is_known { Ok(()) } else { Err(AccessDenial::Revoked.into()) }
}

fn store_unavailable_error(error: StoreError) -> StanzaError {
    tracing::warn!(%error, "cannot verify a client's access, so binding or resuming fails temporarily; check the database");
    StanzaError::new(Condition::ResourceConstraint).with_type(ErrorType::Wait).with_text("Try again later.")
}
