//! Decides which identity provider owns an account, and whether a login through another provider may use it (T62).
//!
//! Ownership is derived from the account's links to providers (`identity:PROVIDER`). Earlier releases and exports have
//! those links already, so no migration has to guess. A stored password alone names no owner, because a site must be
//! able to move its users to a directory.

use std::collections::BTreeMap;

use vesta_xmpp::Secret;

use super::revocation::RevocationCause;
use super::{app_tokens, lifecycle, revocation};
use crate::api::hooks::{AccountError, Context};
use crate::data::access::{AccountAccess, CERTIFICATE_PROVIDER, INTERNAL_PROVIDER, JWT_PROVIDER, TOKEN_PROVIDERS};
use crate::data::identity::{Identity, identity_key};
use crate::data::provider::Policy;
use crate::data::store::{AccessChange, Change, Credentials};

const HAS_ROLE: &str = "it has a role, and is not this provider's";

/// How a login through an external provider treats an existing account of the same name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ClaimDecision {
    /// The user may log in. If the account had no owner and no password, the provider owns it from now on.
    Allow,
    /// The user may log in by single sign-on. The account stays internal and keeps its password.
    AllowKeepingPassword,
    /// The provider becomes the account's owner, and the account's earlier credentials are revoked.
    TakeOver,
    /// The login is refused, for this reason.
    Refuse(&'static str),
}

/// The configuration that [`decide_claim`] needs in addition to the account's [`AccountAccess`].
#[derive(Clone, Copy)]
pub(super) struct OwnershipContext<'a> {
    pub(super) policy: &'a Policy,
    pub(super) is_privileged: bool,
    pub(super) offers_registration: bool,
}

impl<'a> OwnershipContext<'a> {
    pub(super) fn from_context(context: &Context<'a>) -> Self {
        Self {
            policy: context.login_policy(),
            is_privileged: context.is_privileged(),
            offers_registration: context.hooks.registration_handler().is_some(),
        }
    }
}

/// Decides whether a provider's user may use an existing account. The first matching rule wins. A provider still owns
/// its accounts after it is removed from the host's providers.
pub(super) fn decide_claim(
    provider: &str,
    access: &AccountAccess,
    claim_context: OwnershipContext<'_>,
) -> ClaimDecision {
    let policy = claim_context.policy;
    let owner = access.owning_provider();
    // A provider that checks no passwords offers single sign-on (SSO).
    let is_sso = !policy.password_providers().any(|name| name == provider);
    let is_linked = access.provider_link(provider).is_some();
    let has_own_password = access.has_password && !access.is_external();
    let is_internal =
        owner == Some(INTERNAL_PROVIDER) || (has_own_password && policy.provider_precedes(INTERNAL_PROVIDER, provider));
    // With open registration, anyone may have registered this name, so the provider's user may not be the one who knows
    // the password.
    let may_share =
        is_sso && policy.provider_precedes(INTERNAL_PROVIDER, provider) && !claim_context.offers_registration;
    let has_rights = access.has_role || claim_context.is_privileged;

    if provider == CERTIFICATE_PROVIDER {
        return ClaimDecision::Allow;
    }
    if owner == Some(provider) {
        // Earlier releases kept the stored password when they linked an account to a provider. A takeover revokes it.
        return if access.has_password { ClaimDecision::TakeOver } else { ClaimDecision::Allow };
    }
    // An app's users often choose their own names, so a token does not prove that its user is this administrator.
    if provider == JWT_PROVIDER && has_rights {
        return ClaimDecision::Refuse(HAS_ROLE);
    }
    if is_sso && is_linked {
        return ClaimDecision::Allow;
    }
    if let Some(owner) = owner
        && owner != INTERNAL_PROVIDER
    {
        // Single sign-on may open the account of another external provider, unless that one also issues tokens: an app
        // and an OpenID provider may give the same name to different people.
        let is_same_user = is_sso && !TOKEN_PROVIDERS.contains(&owner);
        return if is_same_user {
            ClaimDecision::Allow
        } else {
            ClaimDecision::Refuse("it belongs to another provider")
        };
    }

    // No external provider owns the account.
    if has_rights {
        ClaimDecision::Refuse(HAS_ROLE)
    } else if is_sso && access.is_self_registered() {
        ClaimDecision::Refuse("a user has registered it")
    } else if is_internal && may_share {
        ClaimDecision::AllowKeepingPassword
    } else if is_internal {
        ClaimDecision::Refuse("it is an internal account")
    } else if access.has_password {
        ClaimDecision::TakeOver
    } else {
        ClaimDecision::Allow
    }
}

/// Builds an empty provider link, which only records that `provider` owns the account. The provider adds the user's
/// details when it first authenticates the user.
pub(super) fn put_empty_provider_link(context: &Context<'_>, provider: &str) -> Change {
    let value = Identity::new(provider, context.account.jid.clone()).to_stored_bytes();
    Change::DataPut { key: identity_key(provider), value }
}

/// Records that the account is an internal one, so that no provider takes it over later.
pub(super) async fn mark_internally_owned(context: &mut Context<'_>) -> Result<(), AccountError> {
    add_empty_provider_link(context, INTERNAL_PROVIDER).await
}

pub(super) async fn add_empty_provider_link(context: &mut Context<'_>, provider: &str) -> Result<(), AccountError> {
    let written = context.write(vec![put_empty_provider_link(context, provider)]).await;
    context.invalidate_access();
    written?;
    context.reload_access().await?;
    Ok(())
}

/// Replaces the account's provider links with `link`, replaces its verifiers, and revokes all derived credentials.
/// If `audited_owner` is set, the store records a takeover by that provider in the audit log.
async fn transfer_ownership(
    context: &mut Context<'_>,
    access: &AccountAccess,
    link: Change,
    credentials: Credentials,
    audited_owner: Option<String>,
) -> Result<(), AccountError> {
    let value_changes =
        access.provider_links.iter().map(|(key, _)| Change::DataRemove { key: key.clone() }).chain([link]).collect();
    let takeover_audit_entry = audited_owner.map(|provider| (provider, context.now()));
    revocation::increment_credential_generation(
        context,
        RevocationCause::Owner,
        AccessChange { credentials: Some(credentials), value_changes, takeover_audit_entry },
    )
    .await
}

/// Makes `provider` the account's owner without an administrator's command. The store records the takeover in the audit
/// log.
pub(super) async fn take_over(
    context: &mut Context<'_>,
    access: &AccountAccess,
    provider: &str,
) -> Result<(), AccountError> {
    let link = match access.provider_link(provider) {
        Some(link) => Change::DataPut { key: identity_key(provider), value: link.clone() },
        None => put_empty_provider_link(context, provider),
    };
    transfer_ownership(context, access, link, Credentials { verifiers: BTreeMap::new() }, Some(provider.into()))
        .await?;
    tracing::info!(account = %context.account.jid, provider, "a provider took over an account and revoked its earlier credentials");
    context.count_event("login", "account_taken_over", 1);
    Ok(())
}

/// Changes the account's owner on an administrator's command. `password` is set only for the internal provider.
pub(crate) async fn set_owner(
    context: &mut Context<'_>,
    provider: &str,
    password: Option<&Secret>,
) -> Result<(), AccountError> {
    let credentials = match password {
        Some(password) => lifecycle::derive_credentials(context, password).await?,
        None => Credentials { verifiers: BTreeMap::new() },
    };
    let access = context.reload_access().await?.ok_or(AccountError::NotFound)?;
    let link = put_empty_provider_link(context, provider);
    app_tokens::revoke_all(context).await?;
    if provider == JWT_PROVIDER {
        app_tokens::accept_undated(context).await?;
    }
    let audited_owner = None;
    transfer_ownership(context, &access, link, credentials, audited_owner).await
}
