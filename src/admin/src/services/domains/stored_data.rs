//! Finds the data that is stored under a virtual host's name, whether or not the host is served.

use std::collections::BTreeSet;

use vesta_engine::Store;
use vesta_xmpp::BareJid;

use crate::error::Result;
use crate::state::Admin;
use crate::state::settings::BAN_KEY;

/// The routers store their queues for other servers under this domain.
const PEER_QUEUE_DOMAIN: &str = "peer-queue.invalid";

/// The domains that hold a host's data: its own, those of its services, enabled or not, and those of its former
/// services. A former service is a direct subdomain with stored entities that no host owns. A subdomain with users is a
/// former host instead, and is left out.
pub(crate) async fn domains_of(admin: &Admin, host: &str) -> Result<BTreeSet<String>> {
    let owners = admin.router.engine().owning_hosts_by_domain();
    let mut domains = BTreeSet::from([host.to_owned()]);
    for (domain, owner) in &owners {
        if owner == host {
            domains.insert(domain.clone());
        }
    }
    for domain in admin.store.stored_subdomains(host).await? {
        let is_direct = domain.split_once('.').is_some_and(|(_label, parent)| parent == host);
        if is_direct && !owners.contains_key(&domain) && !admin.store.has_users(&domain).await? {
            domains.insert(domain);
        }
    }
    domains.retain(|domain| domain != PEER_QUEUE_DOMAIN && owners.get(domain).is_none_or(|owner| owner == host));
    Ok(domains)
}

/// Any account or service entity in these domains.
pub(crate) async fn any_address(admin: &Admin, domains: &BTreeSet<String>) -> Result<Option<BareJid>> {
    for domain in domains {
        if let Some(record) = admin.store.accounts(domain, None, 1).await?.pop() {
            return Ok(Some(record.account));
        }
    }
    Ok(None)
}

/// Whether a domain that is not served has accounts, service entities, settings, roles or tokens.
pub(crate) async fn exists(admin: &Admin, host: &str) -> Result<bool> {
    let domains = domains_of(admin, host).await?;
    if !domains.contains(host) {
        return Ok(false);
    }
    let entries = admin.load_setting_entries().await?;
    let has_settings = entries.iter().any(|entry| entry.scope == host && entry.key != BAN_KEY);
    Ok(has_settings || any_address(admin, &domains).await?.is_some() || admin.store.has_rights_limited_to(host).await?)
}
