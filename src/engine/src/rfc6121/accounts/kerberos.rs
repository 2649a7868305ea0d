//! Decides whether a Kerberos principal may use the account of its name. A stored value of the account, its *provider
//! link* for Kerberos, records that the principal is the account's user. The link does not make Kerberos the account's
//! owning provider, so a stored password keeps working, and a directory can take the account over.

use vesta_xmpp::sasl::SaslCondition;

use super::{lifecycle, ownership};
use crate::api::hooks::{AccountError, Context};
use crate::data::access::{AccountAccess, KERBEROS_PROVIDER};
use crate::data::identity::DirectoryLookup;
use crate::data::provider::Outcome;

/// Creates and links the account if necessary. Returns why the login fails, if it does. `lookup` is the directory's
/// answer about the user, or `None` if the host has no directory.
pub(super) async fn open_account(
    context: &mut Context<'_>,
    lookup: Option<&DirectoryLookup>,
) -> Result<Option<SaslCondition>, AccountError> {
    let access = context.reload_access().await?;
    if let Some(lookup) = lookup
        && !lookup.allows_login(KERBEROS_PROVIDER, access.as_ref())?
    {
        return Ok(Some(SaslCondition::AccountDisabled));
    }
    let is_outside_directory = lookup.is_some_and(|lookup| matches!(lookup.outcome, Outcome::Unknown));
    if let Some(reason) = refusal_reason(access.as_ref(), context.is_privileged(), is_outside_directory) {
        tracing::warn!(account = %context.account.jid, reason, "Kerberos login refused");
        context.count_event("login", "foreign_account", 1);
        return Ok(Some(SaslCondition::NotAuthorized));
    }
    if access.is_none() {
        if lifecycle::is_name_retired(context).await? {
            tracing::warn!(account = %context.account.jid, "Kerberos login refused: the configuration file still names the former owner");
            return Ok(Some(SaslCondition::NotAuthorized));
        }
        lifecycle::create_without_password(context).await?;
    }
    let needs_link =
        access.is_none_or(|access| !access.is_external() && access.provider_link(KERBEROS_PROVIDER).is_none());
    if needs_link {
        ownership::add_empty_provider_link(context, KERBEROS_PROVIDER).await?;
    }
    Ok(None)
}

/// Why the principal may not use the account, if it may not. `access` is `None` if the account does not exist yet.
fn refusal_reason(
    access: Option<&AccountAccess>,
    is_privileged: bool,
    is_outside_directory: bool,
) -> Option<&'static str> {
    if let Some(access) = access {
        // An external provider owns the account, and `open_account` has already applied the directory's answer.
        if access.is_external() {
            return None;
        }
        // The person who chose this name may not be the principal (T62).
        if access.is_self_registered() {
            return Some(
                "a user has registered the account; if it is the same user, run `vesta ctl user set-provider ACCOUNT kerberos`",
            );
        }
        // An equal name alone must not give a principal an administrator's rights, so such an account must be linked
        // already.
        let has_rights = access.has_role || is_privileged;
        let is_linked = access.provider_link(KERBEROS_PROVIDER).is_some();
        if has_rights && !is_linked {
            return Some(
                "the account has a role; if it is the same user, run `vesta ctl user set-provider ACCOUNT kerberos`, or `ldap` with a directory",
            );
        }
        if access.has_password {
            return None;
        }
    }
    // The account is new or has no password, so the directory, if there is one, must know the user.
    is_outside_directory.then_some("the directory does not know the user; check authentication.ldap")
}
