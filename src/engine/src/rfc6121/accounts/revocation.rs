//! Revokes the sessions, tokens and other credentials that derive from an account's earlier logins (T20).
//!
//! The new credential generation is stored first, which invalidates the derived credentials at once. Closing sessions
//! and deleting tokens follows.

use vesta_xmpp::StreamError;
use vesta_xmpp::stream_error::StreamCondition;

use super::{app_tokens, devices, lifecycle};
use crate::api::hooks::{AccessRevoked, AccountError, Context, Flow};
use crate::data::ports::OutcomeUnknown;
use crate::data::store::AccessChange;

/// Why an account's earlier logins are revoked, which increments its credential generation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RevocationCause {
    /// The account's password has changed.
    Password,
    /// An administrator has locked or unlocked the account.
    Lock,
    /// The provider that owns the account has disabled or removed the user.
    Disabled,
    /// The account has moved to another provider.
    Owner,
    /// The account's role has changed.
    Role,
    /// An administrator has revoked the account's tokens.
    Tokens,
}

impl RevocationCause {
    const ALL: [Self; 6] = [Self::Password, Self::Lock, Self::Disabled, Self::Owner, Self::Role, Self::Tokens];

    /// The cause's name in requests between routers.
    pub fn name(self) -> &'static str {
        match self {
            Self::Password => "password",
            Self::Lock => "lock",
            Self::Disabled => "disabled",
            Self::Owner => "owner",
            Self::Role => "role",
            Self::Tokens => "tokens",
        }
    }

    pub(crate) fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|cause| cause.name() == name)
    }

    fn stream_error(self) -> StreamError {
        let (condition, text) = match self {
            Self::Password => (StreamCondition::NotAuthorized, "The password has been changed."),
            Self::Lock => (StreamCondition::NotAuthorized, "The account has been locked."),
            Self::Disabled => (StreamCondition::NotAuthorized, "The account has been disabled."),
            Self::Owner => (StreamCondition::NotAuthorized, "The account has moved to another identity provider."),
            Self::Tokens => (StreamCondition::NotAuthorized, "The account's tokens have been revoked."),
            // RFC 6120 §4.9.3.16: the password still works, so clients should log in again by themselves.
            Self::Role => (StreamCondition::Reset, "The account's role has changed. Log in again."),
        };
        StreamError::new(condition).with_text(text)
    }
}

/// Stores a change together with the next credential generation, then revokes the credentials of the earlier one.
pub(crate) async fn increment_credential_generation(
    context: &mut Context<'_>,
    cause: RevocationCause,
    change: AccessChange,
) -> Result<(), AccountError> {
    let ports = context.ports;
    // The account caches the set of its stored keys, which must have a new key before that is written.
    context.account.record_added_keys(&change.value_changes);
    let raised = ports.yield_if_fenced(
        ports.store().increment_credential_generation(ports.fence(), &context.account.jid, change).await,
    );
    // Invalidate the cache even after an error, because the write may have committed.
    context.invalidate_access();
    if !raised? {
        return Err(AccountError::NotFound);
    }
    revoke_derived_credentials(context, cause).await
}

/// Revokes the sessions, tokens and module credentials of earlier generations. The session that caused the current
/// event stays open.
pub(crate) async fn revoke_derived_credentials(
    context: &mut Context<'_>,
    cause: RevocationCause,
) -> Result<(), AccountError> {
    context.invalidate_access();
    lifecycle::end_other_sessions(context, || cause.stream_error()).await;
    // A login that takes an account over must not revoke its own token.
    if cause != RevocationCause::Owner {
        app_tokens::revoke_all(context).await?;
    }
    devices::revoke_all_tokens(context).await?;
    let only_device = None;
    Ok(notify_modules(context, only_device).await?)
}

/// Has the modules revoke the credentials of one device, or of the whole account if `device` is `None`.
pub(super) async fn notify_modules(context: &mut Context<'_>, device: Option<String>) -> Result<(), OutcomeUnknown> {
    let hooks = context.hooks;
    match hooks.access_revoked.run(context, &mut AccessRevoked { device }).await {
        Flow::Reject(_) => Err(OutcomeUnknown),
        Flow::Continue | Flow::Handled => Ok(()),
    }
}
