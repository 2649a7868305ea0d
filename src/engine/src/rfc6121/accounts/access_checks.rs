//! Checks an account's [`Access`] when a stream binds or resumes.

use crate::api::deployment::Deployment;
use crate::api::hooks::Context;
use crate::data::access::{ANONYMOUS, Access, Denial, Generation};
use crate::data::ports::Ports;
use crate::data::store::StoreError;
use vesta_xmpp::stanza_error::{Condition, ErrorType};
use vesta_xmpp::{BareJid, StanzaError};

impl Context<'_> {
    /// The account's access. `None`: there is no such account.
    pub async fn access(&mut self) -> Result<Option<Access>, StoreError> {
        match self.account.cached::<Access>() {
            Some(access) => Ok(Some(access.clone())),
            None => self.reload_access().await,
        }
    }

    /// Reads past the cache. Locks and roles are written by any router, which tells the account's leader afterwards.
    pub(crate) async fn reload_access(&mut self) -> Result<Option<Access>, StoreError> {
        self.account.forget_cached::<Access>();
        let access = self.store().access(&self.account.jid).await?;
        access.iter().for_each(|access| self.account.cache(access.clone()));
        Ok(access)
    }

    /// Remembers the generation in which a login was just accepted, for its verdict and its stream's session.
    pub(super) fn note_login(&self, generation: Generation) {
        self.logins.accept(self.logins.moment(), self.ports.fence(), &self.account.jid, generation);
    }

    /// Must be called when the account's access has changed, or may have.
    pub(crate) fn forget_access(&mut self) {
        self.account.forget_cached::<Access>();
        self.logins.forget(&self.account.jid);
    }
}

/// Whether a stream that has authenticated in this generation may get a session. It usually costs no query.
pub(crate) async fn check_stream(
    deployment: &Deployment,
    account: &BareJid,
    issued: Option<Generation>,
    ports: &dyn Ports,
) -> Result<(), StanzaError> {
    if issued.is_some() && deployment.logins.accepted(ports.fence(), account) == issued {
        return Ok(());
    }
    let access = ports.store().access(account).await.map_err(unavailable)?;
    Ok(access.ok_or(Denial::Removed)?.check(issued)?)
}

/// As [`check_stream`]. The stream's device, if it has named one, must not have been revoked either.
pub(crate) async fn check_bind(
    deployment: &Deployment,
    context: &mut Context<'_>,
    issued: Option<Generation>,
    device: &str,
) -> Result<(), StanzaError> {
    check_stream(deployment, &context.account.jid, issued, context.ports).await?;
    // Guests have no devices.
    if device.is_empty() || context.login_policy().has(ANONYMOUS) {
        return Ok(());
    }
    let is_known = context.devices().await.map_err(unavailable)?.iter().any(|known| known.id == device);
    Ok(is_known.then_some(()).ok_or(Denial::Revoked)?)
}

fn unavailable(error: StoreError) -> StanzaError {
    tracing::warn!(%error, "cannot check a stream's access, so it gets no session for now; check the database");
    StanzaError::new(Condition::ResourceConstraint).with_type(ErrorType::Wait).with_text("Try again later.")
}
