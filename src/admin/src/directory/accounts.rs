//! Brings accounts in line with the directory. An account's data is never deleted, so a user who is enabled again has lost nothing.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use futures_util::{StreamExt, stream};
use vesta_engine::login::{Identity, identity_key};
use vesta_engine::{Store, admin_requests};
use vesta_identity::ldap::{self, Listing};
use vesta_xmpp::{BareJid, Element};

use super::Report;
use crate::Admin;
use crate::error::Result;

const PAGE: u32 = 2_000;
const CONCURRENCY: usize = 64;

/// The accounts that are linked to the directory, with their stored links.
pub(super) async fn links(admin: &Admin, host: &str) -> Result<BTreeMap<BareJid, Bytes>> {
    let (mut links, key, mut after) = (BTreeMap::new(), identity_key(ldap::NAME), None);
    loop {
        let page = admin.store.data_by_account(host, &key, after.as_ref(), PAGE).await?;
        after = page.get(PAGE as usize - 1).map(|(account, _)| account.clone());
        links.extend(page);
        if after.is_none() {
            return Ok(links);
        }
    }
}

async fn disable(admin: &Admin, account: &BareJid) -> Result<()> {
    admin.store.query("DELETE FROM admin_tokens WHERE account = $1", &[account.as_str().into()]).await?;
    admin.ask(account, true, Element::new(admin_requests::NAMESPACE, "disable").with("provider", ldap::NAME)).await?;
    tracing::info!(%account, "ended the access of a user who is disabled or missing in the directory");
    Ok(())
}

/// `early` are the accounts to create before their first login.
pub(super) async fn apply(
    admin: &Admin,
    listing: &Listing,
    links: &BTreeMap<BareJid, Bytes>,
    early: &BTreeSet<&BareJid>,
    report: &mut Report,
) {
    let gone =
        links.iter().filter(|(account, link)| !listing.users.contains_key(*account) && !Identity::is_disabled(link));
    let changed = listing.users.iter().filter(|(account, user)| match links.get(*account) {
        Some(link) => *link != user.identity.record(),
        None => early.contains(account),
    });
    let work =
        gone.map(|(account, _)| (account, None)).chain(changed.map(|(account, user)| (account, Some(&user.identity))));
    let work: Vec<_> = work.map(|(account, identity)| update(admin, account, identity)).collect();
    let mut outcomes = stream::iter(work).buffer_unordered(CONCURRENCY);
    while let Some((account, outcome)) = outcomes.next().await {
        match report.note(account, outcome) {
            Some(true) => report.updated += 1,
            Some(false) => report.disabled += 1,
            None => {}
        }
    }
}

/// Returns whether the account is enabled.
async fn update<'a>(admin: &Admin, account: &'a BareJid, identity: Option<&Identity>) -> (&'a BareJid, Result<bool>) {
    let outcome = match identity {
        Some(identity) => admin.ask(account, true, identity.to_request()).await.map(|_| true),
        None => disable(admin, account).await.map(|()| false),
    };
    (account, outcome)
}
