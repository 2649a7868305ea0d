//! Finds out which accounts have a session on any router.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use vesta_wire::levels;
use vesta_xmpp::BareJid;

use super::requests::Request;
use crate::error::Result;
use crate::state::Admin;

/// How long an unresponsive router may delay a list.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);
/// The size at which a router splits its answer.
const BATCH_BYTES: usize = 512 * 1024;
/// The most accounts in one answer.
const BATCH_ACCOUNTS_MAX: usize = 20_000;

/// Those of `accounts` that are online. `None` if a router is too old or too slow to tell.
pub(crate) async fn among(admin: &Admin, accounts: Vec<String>) -> Result<Option<BTreeSet<String>>> {
    if admin.router.feature_level() < levels::SESSION_QUERIES {
        return Ok(None);
    }
    let lookup = admin.query_all_routers::<Vec<String>>(Request::OnlineAmong(accounts));
    let Ok(answers) = tokio::time::timeout(LOOKUP_TIMEOUT, lookup).await else { return Ok(None) };
    Ok(Some(answers?.into_iter().flatten().collect()))
}

/// Those of `accounts` that have a session at this router.
pub(crate) fn local_among(admin: &Admin, accounts: &[String]) -> BTreeSet<String> {
    let mut online = BTreeSet::new();
    for account in accounts.iter().filter_map(|it| BareJid::from_prepared(it).ok()) {
        admin.router.visit_sessions(Some(&account), |_| {
            online.insert(account.to_string());
        });
    }
    online
}

/// Some of a router's online accounts, in JID order.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Batch {
    accounts: Vec<String>,
    /// The first account of the next batch.
    next: Option<String>,
}

/// The first `limit` online accounts of a domain in JID order, from `start` inclusive.
pub(crate) async fn page(admin: &Admin, domain: &str, start: &str, limit: usize) -> Result<Vec<String>> {
    if admin.router.feature_level() < levels::SESSION_QUERIES {
        return Err(failure!(
            Unavailable,
            "online-state-needs-upgrade",
            "the online state is unknown until all routers are upgraded"
        ));
    }
    let mut online = Vec::new();
    let mut next = Some(start.to_owned());
    while let Some(from) = next
        && online.len() < limit
    {
        let request = Request::OnlineInDomain { domain: domain.into(), from, limit: Some(limit) };
        let batches = admin.query_all_routers::<Batch>(request).await?;
        // The merged list is complete only below the first account that any router has left out.
        next = batches.iter().filter_map(|batch| batch.next.clone()).min();
        let accounts = batches.into_iter().flat_map(|batch| batch.accounts);
        let complete_part = accounts.filter(|account| next.as_ref().is_none_or(|next| account < next));
        online.extend(BTreeSet::from_iter(complete_part));
    }
    online.truncate(limit);
    Ok(online)
}

/// This router's first online accounts of a domain in JID order, from `from` inclusive.
pub(crate) fn local_batch(admin: &Admin, domain: &str, from: &str, limit: Option<usize>) -> Batch {
    let limit = limit.unwrap_or(usize::MAX).min(BATCH_ACCOUNTS_MAX);
    // The set keeps the lowest `limit + 1` accounts; the extra one becomes `next`. Within a domain, sessions sort like
    // their accounts.
    let mut accounts = BTreeSet::<String>::new();
    let descending = false;
    // Sessions come in one sorted run per shard. The closure returns whether to continue the current run.
    admin.router.visit_sessions_from(Some(domain), from, descending, |view| {
        let account = view.session.jid.bare_str();
        if account >= from {
            accounts.insert(account.to_owned());
        }
        if accounts.len() <= limit + 1 {
            return true;
        }
        // The set is too large, so drop its last account. If that is the new one, no later account fits either.
        let displaced = accounts.pop_last();
        displaced.as_deref() != Some(account)
    });
    let mut batch = Batch::default();
    let mut bytes = 0;
    for account in accounts {
        bytes += account.len();
        if bytes > BATCH_BYTES || batch.accounts.len() == limit {
            return Batch { next: Some(account), ..batch };
        }
        batch.accounts.push(account);
    }
    batch
}
