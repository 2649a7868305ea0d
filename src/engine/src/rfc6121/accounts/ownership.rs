//! Which provider owns an account, and what a login through another provider may do (T62).

use std::collections::BTreeMap;

use vesta_xmpp::Secret;

use super::revocation::Cause;
use super::{lifecycle, revocation};
use crate::api::hooks::{AccountError, Context};
use crate::data::access::{Access, CERTIFICATE, INTERNAL};
use crate::data::identity::{Identity, identity_key};
use crate::data::provider::Policy;
use crate::data::store::{AccessChange, Change, Credentials};

/// What a provider's user may do with an existing account of their name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Claim {
    /// Open it. If it had no owner and no password, their provider owns it from now on.
    Open,
    /// Open it by single sign-on. It stays an internal account, with its password.
    Share,
    /// Their provider becomes its owner, and its earlier credentials end.
    TakeOver,
    /// Nothing, for this reason.
    Refuse(&'static str),
}

/// What the configuration adds to an account's [`Access`].
#[derive(Clone, Copy)]
pub(super) struct Surroundings<'a> {
    pub(super) policy: &'a Policy,
    pub(super) is_privileged: bool,
    pub(super) offers_registration: bool,
}

impl<'a> Surroundings<'a> {
    pub(super) fn of(context: &Context<'a>) -> Self {
        Self {
            policy: context.login_policy(),
            is_privileged: context.is_privileged(),
            offers_registration: context.hooks.registration_handler().is_some(),
        }
    }
}

/// The first rule that applies decides. An owner keeps its accounts after it has left the host's providers.
pub(super) fn claim(provider: &str, access: &Access, around: Surroundings<'_>) -> Claim {
    let (policy, owner) = (around.policy, access.owner());
    let is_sso = !policy.password_providers().any(|name| name == provider);
    let is_linked = access.link(provider).is_some();
    let has_password = access.has_password && !access.is_external();
    let is_internal = owner == Some(INTERNAL) || (has_password && policy.precedes(INTERNAL, provider));
    // Where strangers can register, an internal account's name says nothing about who has its password.
    let may_share = is_sso && policy.precedes(INTERNAL, provider) && !around.offers_registration;
    match owner {
        _ if provider == CERTIFICATE => Claim::Open,
        // Earlier releases kept the password of an account that they linked.
        Some(owner) if owner == provider && access.has_password => Claim::TakeOver,
        Some(owner) if owner == provider => Claim::Open,
        _ if is_sso && is_linked => Claim::Open,
        Some(owner) if owner != INTERNAL && is_sso => Claim::Open,
        Some(owner) if owner != INTERNAL => Claim::Refuse("it belongs to another provider"),
        _ if access.has_role || around.is_privileged => Claim::Refuse("it has a role, and is not this provider's"),
        _ if is_sso && access.is_self_registered() => Claim::Refuse("a user has registered it"),
        _ if is_internal && may_share => Claim::Share,
        _ if is_internal => Claim::Refuse("it is an internal account"),
        _ if access.has_password => Claim::TakeOver,
        _ => Claim::Open,
    }
}

/// A link that only says who the owner is. The provider completes it when it first vouches for the user.
fn empty_link(context: &Context<'_>, provider: &str) -> Change {
    let value = Identity::new(provider, context.account.jid.clone()).record();
    Change::DataPut { key: identity_key(provider), value }
}

/// Records that the account is an internal one, so that no provider takes it over later.
pub(super) async fn keep_internal(context: &mut Context<'_>) -> Result<(), AccountError> {
    let written = context.write(vec![empty_link(context, INTERNAL)]).await;
    context.forget_access();
    written?;
    context.reload_access().await?;
    Ok(())
}

/// Makes `link` the account's only one, replaces its verifiers, and ends all derived credentials.
async fn transfer(
    context: &mut Context<'_>,
    access: &Access,
    link: Change,
    credentials: Credentials,
    audited_owner: Option<String>,
) -> Result<(), AccountError> {
    let values = access.links.iter().map(|(key, _)| Change::DataRemove { key: key.clone() }).chain([link]).collect();
    let audit = audited_owner.map(|provider| (provider, context.now()));
    revocation::raise(context, Cause::Owner, AccessChange { credentials: Some(credentials), values, audit }).await
}

/// A change of owner that no command has asked for. The store records it in the audit log.
pub(super) async fn take_over(context: &mut Context<'_>, access: &Access, provider: &str) -> Result<(), AccountError> {
    let link = match access.link(provider) {
        Some(link) => Change::DataPut { key: identity_key(provider), value: link.clone() },
        None => empty_link(context, provider),
    };
    transfer(context, access, link, Credentials { verifiers: BTreeMap::new() }, Some(provider.into())).await?;
    tracing::info!(account = %context.account.jid, provider, "a provider has taken over an account, whose earlier credentials have ended");
    context.count("login", "account_taken_over", 1);
    Ok(())
}

/// An administrator's change of owner. `password` is for the internal provider.
pub(crate) async fn set_owner(
    context: &mut Context<'_>,
    provider: &str,
    password: Option<&Secret>,
) -> Result<(), AccountError> {
    let credentials = match password {
        Some(password) => lifecycle::credentials(context, password).await?,
        None => Credentials { verifiers: BTreeMap::new() },
    };
    let (access, link) = (context.reload_access().await?.ok_or(AccountError::NotFound)?, empty_link(context, provider));
    transfer(context, &access, link, credentials, None).await
}
