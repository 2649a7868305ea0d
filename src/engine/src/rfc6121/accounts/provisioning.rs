//! Creates, updates and disables the accounts of an external identity provider's users. Each account stores a *provider
//! link*: the provider's id of the user, a stamp that changes with the password, and a hash of the profile. Comparing
//! the stored link with the new one shows what has changed.

use vesta_xmpp::{Element, ns};

use super::ownership::{ClaimDecision, OwnershipContext};
use super::revocation::RevocationCause;
use super::{admin_handler, lifecycle, ownership, revocation};
use crate::api::hooks::{AccountError, Context};
use crate::data::access::AccountAccess;
use crate::data::identity::{DirectoryLookup, Identity, has_password_changed, identity_key};
use crate::data::ports::OutcomeUnknown;
use crate::data::store::{AccessChange, Change, StoreError};

/// Why a provider's user may not use the account of the same name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ProvisioningRefusal {
    /// The directory has disabled or removed the user.
    Disabled,
    /// The account belongs to someone else, for this reason.
    ForeignAccount(&'static str),
}

fn stored_provider_link(access: &AccountAccess, provider: &str) -> Result<Option<Element>, StoreError> {
    let link = access.provider_link(provider).map(|link| Element::parse(link)).transpose();
    link.map_err(|error| StoreError::Broken(format!("an identity is corrupt: {error}")))
}

/// Applies the decision of [`ownership::decide_claim`], and returns the account's updated access.
async fn claim_account(
    context: &mut Context<'_>,
    access: AccountAccess,
    provider: &str,
) -> Result<Result<AccountAccess, ProvisioningRefusal>, AccountError> {
    match ownership::decide_claim(provider, &access, OwnershipContext::from_context(context)) {
        ClaimDecision::Refuse(reason) => return Ok(Err(ProvisioningRefusal::ForeignAccount(reason))),
        ClaimDecision::Allow => return Ok(Ok(access)),
        ClaimDecision::AllowKeepingPassword => ownership::mark_internally_owned(context).await?,
        ClaimDecision::TakeOver => ownership::take_over(context, &access, provider).await?,
    }
    Ok(Ok(context.access().await?.ok_or(AccountError::NotFound)?))
}

/// Creates or updates the account of a provider's user. The outer error is a failure, such as one of the store. The
/// inner error says why the user may not have the account.
pub(crate) async fn provision(
    context: &mut Context<'_>,
    identity: &Identity,
    lookup: Option<&DirectoryLookup>,
) -> Result<Result<(), ProvisioningRefusal>, AccountError> {
    let access = context.reload_access().await?;
    let provider = &identity.provider;
    let mut new_link = identity.to_stored_element();
    if let Some(lookup) = lookup
        && !lookup.allows_login(provider, access.as_ref())?
    {
        return Ok(Err(ProvisioningRefusal::Disabled));
    }
    let mut old_link = None;
    if let Some(access) = access {
        if let Some(link) = stored_provider_link(&access, provider)? {
            let Some(updated) = identity.updated_link(&link) else {
                return Ok(Err(ProvisioningRefusal::ForeignAccount("it belongs to another subject of this provider")));
            };
            new_link = updated;
        }
        match claim_account(context, access, provider).await? {
            Ok(access) => old_link = stored_provider_link(&access, provider)?,
            Err(refusal) => return Ok(Err(refusal)),
        }
    } else if lifecycle::is_name_retired(context).await? {
        return Ok(Err(ProvisioningRefusal::ForeignAccount("the configuration file still names its former owner")));
    } else {
        lifecycle::create_without_password(context).await?;
    }
    apply_link_change(context, identity, old_link, new_link).await?;
    Ok(Ok(()))
}

/// Stores `new_link` if it differs from `old_link`. Before that, copies a changed profile into the vCard, and revokes
/// the earlier logins if the user's password at the provider has changed.
async fn apply_link_change(
    context: &mut Context<'_>,
    identity: &Identity,
    old_link: Option<Element>,
    new_link: Element,
) -> Result<(), AccountError> {
    if old_link.as_ref() == Some(&new_link) {
        return Ok(());
    }
    let provider = &identity.provider;
    let has_new_profile =
        old_link.as_ref().is_none_or(|before| before.attribute("profile") != new_link.attribute("profile"));
    if !identity.profile.is_empty() && has_new_profile {
        fill_vcard(context, identity).await?;
    }
    let was_empty_link = old_link == Some(Identity::new(provider, identity.account.clone()).to_stored_element());
    // An empty link has no password stamp yet, so the first stamp is no change of the password.
    let has_new_password = old_link.as_ref().is_some_and(|before| has_password_changed(before, &new_link));
    if has_new_password && !was_empty_link {
        revocation::increment_credential_generation(context, RevocationCause::Password, AccessChange::default())
            .await?;
    }
    save_provider_link(context, provider, &new_link).await
}

/// Stores the provider link. Call it after any revocation that the new link causes, so that the next synchronization
/// retries a failed revocation.
async fn save_provider_link(context: &mut Context<'_>, provider: &str, link: &Element) -> Result<(), AccountError> {
    let written = context.write(vec![Change::DataPut { key: identity_key(provider), value: link.to_bytes("") }]).await;
    context.invalidate_access();
    Ok(written?)
}

/// Revokes the access of a user whom the provider no longer admits. The provider takes over an account without an
/// owner, so that the stored password is revoked too.
pub(crate) async fn disable(
    context: &mut Context<'_>,
    provider: &str,
) -> Result<Result<(), ProvisioningRefusal>, AccountError> {
    let access = context.reload_access().await?.ok_or(AccountError::NotFound)?;
    let link = match claim_account(context, access, provider).await? {
        Ok(access) => stored_provider_link(&access, provider)?,
        Err(refusal) => return Ok(Err(refusal)),
    };
    let link = link.unwrap_or_else(|| Identity::new(provider, context.account.jid.clone()).to_stored_element());
    revocation::increment_credential_generation(context, RevocationCause::Disabled, AccessChange::default()).await?;
    save_provider_link(context, provider, &link.with("disabled", "true")).await.map(Ok)
}

/// Sets or, for an empty `value`, removes one field of a vCard. `path` names a child of the vCard, such as `FN`, or a
/// grandchild, such as `EMAIL/USERID`, whose siblings are kept.
fn set_vcard_field(card: &mut Element, path: &str, value: &str) {
    let Some((outer, inner)) = path.split_once('/') else {
        card.take_child(ns::VCARD, path);
        if !value.is_empty() {
            card.push(Element::new(ns::VCARD, path).with_text(value));
        }
        return;
    };
    let mut field = card.take_child(ns::VCARD, outer).unwrap_or_else(|| Element::new(ns::VCARD, outer));
    field.take_child(ns::VCARD, inner);
    if !value.is_empty() {
        field.push(Element::new(ns::VCARD, inner).with_text(value));
    }
    if !field.nodes().is_empty() {
        card.push(field);
    }
}

/// Copies the provider's profile fields into the vCard, and keeps the other fields. An empty value removes its field.
async fn fill_vcard(context: &mut Context<'_>, identity: &Identity) -> Result<(), AccountError> {
    let empty = Element::new(ns::VCARD, "vCard");
    let is_set = false;
    let mut card = match admin_handler::run_iq_as_owner(context, is_set, &empty).await {
        // After a temporary error, starting from an empty vCard would overwrite the user's other fields.
        Err(error) if error.kind == vesta_xmpp::stanza_error::ErrorType::Wait => {
            return Err(OutcomeUnknown.into());
        }
        Ok(Some(card)) => card,
        Ok(None) | Err(_) => empty,
    };
    for (path, value) in &identity.profile {
        set_vcard_field(&mut card, path, value);
    }
    // The marker makes the vCard module hide the contact details that an app has set from other users.
    if identity.provider == "jwt" {
        card.push(crate::data::identity::app_marker());
    }
    let is_set = true;
    if let Err(error) = admin_handler::run_iq_as_owner(context, is_set, &card).await {
        tracing::debug!(account = %context.account.jid, %error, "the provider's profile was not saved, because the vCard module is off or has refused it");
    }
    Ok(())
}
