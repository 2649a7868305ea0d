//! Updates accounts to match the directory. An account's data is never deleted, so a user who is enabled again has lost
//! nothing.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use futures_util::{StreamExt, stream};
use vesta_engine::admin_requests::{Disable, Provision};
use vesta_engine::login::Identity;
use vesta_identity::ldap::{self, DirectoryListing};
use vesta_xmpp::BareJid;

use super::state::Report;
use crate::error::{ErrorKind, Result};
use crate::state::Admin;

const PAGE_SIZE: u32 = 2_000;
const CONCURRENT_UPDATES: usize = 64;

/// A host's accounts. The directory *owns* an account if its password is the one that opens the account. The value is
/// then the user's identity as it was last stored, and otherwise `None`.
pub(super) type IdentityRecordsByAccount = BTreeMap<BareJid, Option<Bytes>>;

pub(super) async fn read_accounts(admin: &Admin, host: &str) -> Result<IdentityRecordsByAccount> {
    let mut accounts = IdentityRecordsByAccount::new();
    let mut after = None;
    loop {
        let page = admin.store.access_by_account(host, after.as_ref(), PAGE_SIZE).await?;
        // Only a full page can be followed by another one.
        after = page.get(PAGE_SIZE as usize - 1).map(|(account, _)| account.clone());
        for (account, access) in page {
            let is_owned = access.owning_provider() == Some(ldap::PROVIDER_NAME);
            let record = if is_owned { access.provider_link(ldap::PROVIDER_NAME).cloned() } else { None };
            accounts.insert(account, record);
        }
        if after.is_none() {
            return Ok(accounts);
        }
    }
}

/// Creates, updates and disables accounts to match the LDAP directory. The directory takes over the existing accounts
/// of its users, including disabled users, so that a stored password cannot bypass the directory. `to_create` lists the
/// accounts to create before their first login. With `keeps_missing`, only the users whom the directory marks as
/// disabled lose their access.
///
/// Returns the directory users whose accounts the directory does not own.
pub(super) async fn synchronize_accounts<'a>(
    admin: &Admin,
    listing: &'a DirectoryListing,
    accounts: &'a IdentityRecordsByAccount,
    to_create: &BTreeSet<&BareJid>,
    keeps_missing: bool,
    report: &mut Report,
) -> BTreeSet<&'a BareJid> {
    let to_disable =
        accounts.iter().filter(|(account, record)| must_disable(listing, account, record.as_ref(), keeps_missing));
    // The users whose accounts differ from the directory, or have to be created.
    let changed = listing.users.iter().filter(|(account, user)| match accounts.get(*account) {
        Some(record) => !record.as_ref().is_some_and(|record| user.identity.is_stored_as(record)),
        None => to_create.contains(account),
    });
    let updates = to_disable
        .map(|(account, _)| (account, None))
        .chain(changed.map(|(account, user)| (account, Some(&user.identity))));
    let updates: Vec<_> = updates.map(|(account, identity)| update_account(admin, account, identity)).collect();
    let mut outcomes = stream::iter(updates).buffered(CONCURRENT_UPDATES);
    let mut unowned = BTreeSet::new();
    while let Some((account, outcome)) = outcomes.next().await {
        let is_enabled = report.record_failure(account, outcome);
        match is_enabled {
            Some(true) => report.updated += 1,
            Some(false) => report.disabled += 1,
            None => {
                // The update has failed, so the directory owns the account only if it did before.
                let was_owned = accounts.get(account).is_some_and(Option::is_some);
                if !was_owned {
                    unowned.insert(account);
                }
            }
        }
    }
    unowned
}

/// Whether an existing account must lose its access. It has a `record` only if the directory owns it.
fn must_disable(listing: &DirectoryListing, account: &BareJid, record: Option<&Bytes>, keeps_missing: bool) -> bool {
    let is_enabled_in_directory = listing.users.contains_key(account);
    if is_enabled_in_directory {
        return false;
    }
    let is_disabled_already = record.is_some_and(|record| Identity::is_disabled(record));
    if is_disabled_already {
        return false;
    }
    let is_owned = record.is_some();
    listing.disabled_accounts.contains(account) || (is_owned && !keeps_missing)
}

/// Applies `identity` to the account, or disables the account if it is `None`. Returns whether the account is enabled.
async fn update_account<'a>(
    admin: &Admin,
    account: &'a BareJid,
    identity: Option<&Identity>,
) -> (&'a BareJid, Result<bool>) {
    let response = match identity {
        Some(identity) => admin.request(account, Provision(identity, None)).await,
        None => admin.request(account, Disable { provider: ldap::PROVIDER_NAME.into() }).await,
    };
    let outcome = match response {
        Ok(()) if identity.is_some() => Ok(true),
        Ok(()) => {
            tracing::info!(%account, "ended the access of a user who is disabled or missing in the directory");
            Ok(false)
        }
        Err(error) if error.kind == ErrorKind::Conflict => {
            let reason = error.notice.argument("rest").unwrap_or_default();
            Err(error.kind.because(format!(
                "{reason}; if it is the directory user's, run `vesta ctl user set-provider {account} ldap`"
            )))
        }
        Err(error) => Err(error),
    };
    (account, outcome)
}
