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

/// Those of `accounts` that are online. `None` if a router is too old or too slow to tell.
pub(crate) async fn among(admin: &Admin, accounts: Vec<String>) -> Result<Option<BTreeSet<String>>> {
    if admin.router.feature_level() < levels::SESSION_QUERIES {
        return Ok(None);
    }
    let lookup = admin.query_all_routers::<Vec<String>>(Request::OnlineAmong(accounts));
    let answers = tokio::time::timeout(LOOKUP_TIMEOUT, lookup).await.ok().transpose()?;
    Ok(answers.map(|answers| answers.into_iter().flatten().collect()))
}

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

/// All online accounts of a domain.
pub(crate) async fn in_domain(admin: &Admin, domain: &str) -> Result<Vec<String>> {
    if admin.router.feature_level() < levels::SESSION_QUERIES {
        return Err(failure!(
            Unavailable,
            "online-state-needs-upgrade",
            "the online state is unknown until all routers are upgraded"
        ));
    }
    let (mut online, mut next) = (BTreeSet::new(), Some(String::new()));
    while let Some(from) = next {
        let batches = admin.query_all_routers::<Batch>(Request::OnlineInDomain { domain: domain.into(), from }).await?;
        next = batches.iter().filter_map(|batch| batch.next.clone()).min();
        online.extend(batches.into_iter().flat_map(|batch| batch.accounts));
    }
    Ok(online.into_iter().collect())
}

pub(crate) fn local_batch(admin: &Admin, domain: &str, from: &str) -> Batch {
    let mut sessions = Vec::new();
    admin.router.visit_sessions(None, |view| {
        sessions.extend((view.session.jid.domain() == domain).then(|| view.session.jid.clone()));
    });
    let accounts = sessions.iter().map(|jid| jid.to_bare().to_string()).filter(|it| it.as_str() >= from);
    let (mut batch, mut bytes) = (Batch::default(), 0);
    for account in BTreeSet::from_iter(accounts) {
        bytes += account.len();
        if bytes > BATCH_BYTES {
            return Batch { next: Some(account), ..batch };
        }
        batch.accounts.push(account);
    }
    batch
}
