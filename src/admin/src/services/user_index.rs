//! Keeps the index of users' names up to date. A row is *stale* until the names from the account's vCard have been
//! copied into it. A search updates the stale rows before it reads the index, and a background task keeps them few.
//!
//! SQL triggers mark a row as stale when the vCard is written, which covers imports and routers of earlier releases.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use vesta_common::jobs::{Schedule, Trigger};
use vesta_engine::Store;
use vesta_modules::xep0054_vcard::summary::Summary;
use vesta_storage::administration::user_index::{BATCH_ENTRIES, IndexedProfile, StaleEntry};
use vesta_xmpp::BareJid;

use crate::error::Result;
use crate::state::Admin;

const UPDATE_INTERVAL: Duration = Duration::from_secs(20);
/// The number of accounts per query for names.
const LOOKUP_BATCH_SIZE: usize = 2_000;
/// How long an unresponsive database may delay a list that needs it only for names.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a lookup of names reads the vCards of stale entries.
const VCARD_READING_TIME: Duration = Duration::from_secs(2);

pub(crate) async fn update_periodically(admin: Arc<Admin>) {
    let schedule = Schedule::new("user-index");
    loop {
        let is_requested = schedule.wait(UPDATE_INTERVAL).await == Trigger::Request;
        let time_limit = if is_requested { Duration::MAX } else { UPDATE_INTERVAL };
        // The store logs a database outage itself.
        if admin.store.is_away() {
            continue;
        }
        let domains = admin.store.domains_with_stale_users().await.unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot check the index of users; trying again later");
            BTreeSet::new()
        });
        for host in domains.into_iter().filter(|domain| admin.require_host(domain).is_ok()) {
            let leads_host = BareJid::parse(&host).is_ok_and(|host| admin.router.leads_shard_of(&host));
            if !leads_host {
                continue;
            }
            if let Err(error) = update(&admin, &host, time_limit).await {
                tracing::warn!(host, %error, "cannot update the index of users; trying again later");
            }
        }
    }
}

/// Fills in a domain's stale entries. Returns `false` if some remain after `time_limit`.
async fn update(admin: &Admin, domain: &str, time_limit: Duration) -> Result<bool> {
    let mut after = String::new();
    let started = Instant::now();
    loop {
        let stale = admin.store.stale_user_entries(domain, &after).await?;
        let Some(last) = stale.last() else { return Ok(true) };
        if started.elapsed() > time_limit {
            return Ok(false);
        }
        after.clone_from(&last.account);
        admin.store.update_user_entries(&parse_vcards(stale).await?).await?;
    }
}

/// Like [`update`], but fails if entries remain.
pub(crate) async fn complete(admin: &Admin, domain: &str, time_limit: Duration) -> Result<()> {
    let is_complete = update(admin, domain, time_limit).await?;
    if !is_complete {
        return Err(failure!(
            Unavailable,
            "user-index-incomplete",
            "the users' names are still being indexed; try again shortly"
        ));
    }
    Ok(())
}

/// The full names of those accounts that have one. Names are missing if the database fails, so that sessions and
/// occupants can be listed during an outage.
pub(crate) async fn names(admin: &Admin, accounts: BTreeSet<&str>) -> BTreeMap<String, String> {
    let mut names = BTreeMap::new();
    let deadline = Some(Instant::now() + VCARD_READING_TIME);
    let accounts = Vec::from_iter(accounts);
    for batch in accounts.chunks(LOOKUP_BATCH_SIZE) {
        let outcome = tokio::time::timeout(LOOKUP_TIMEOUT, profiles(admin, batch, deadline)).await;
        let timed_out = |_| Err(failure!(Unavailable, "database-failed", "{rest}", rest = *"the database timed out"));
        match outcome.unwrap_or_else(timed_out) {
            Ok(found) => {
                for (account, profile) in found {
                    if !profile.name.is_empty() {
                        names.insert(account, profile.name);
                    }
                }
            }
            Err(error) => {
                tracing::warn!(%error, "listing users without their full names");
                break;
            }
        }
    }
    names
}

/// The accounts' profiles. Until the deadline, those with a stale entry are read from their vCards.
pub(crate) async fn profiles(
    admin: &Admin,
    accounts: &[&str],
    deadline: Option<Instant>,
) -> Result<BTreeMap<String, IndexedProfile>> {
    let mut profiles = BTreeMap::new();
    let mut stale = Vec::new();
    for (account, profile, is_stale) in admin.store.user_profiles(accounts).await? {
        if is_stale {
            stale.push(account.clone());
        }
        profiles.insert(account, profile);
    }
    for batch in stale.chunks(BATCH_ENTRIES as usize) {
        if deadline.is_some_and(|deadline| deadline < Instant::now()) {
            break;
        }
        let parsed = parse_vcards(admin.store.user_vcards(batch).await?).await?;
        profiles.extend(parsed.into_iter().map(|(entry, profile)| (entry.account, profile)));
    }
    Ok(profiles)
}

async fn parse_vcards(entries: Vec<StaleEntry>) -> Result<Vec<(StaleEntry, IndexedProfile)>> {
    tokio::task::spawn_blocking(move || Vec::from_iter(entries.into_iter().map(with_profile)))
        .await
        .map_err(|cause| failure!(Unavailable, "user-index-failed", "cannot read the vCards: {cause}", cause))
}

fn with_profile(entry: StaleEntry) -> (StaleEntry, IndexedProfile) {
    let summary = Summary::from_stored(&entry.vcard, &entry.vcard4_item);
    let Summary { name, email, aliases } = summary.unwrap_or_else(|error| {
        tracing::warn!(account = entry.account, %error, "stored vCard is corrupt; searches find only the user name");
        Summary::default()
    });
    (entry, IndexedProfile { name, email, aliases })
}
