//! Revokes what others have granted to a deleted host as a whole, and takes its addresses out of the run-time settings
//! and rules that grant or send something to them. Bans, blocks and restricting rules stay.

use std::collections::BTreeSet;

use vesta_xmpp::BareJid;

use crate::error::{Result, no_domain, none_if_not_found};
use crate::state::{Admin, account_lists};
use crate::types::now;

/// Revokes the affiliations and subscriptions of the host's own address, as at other domains' nodes.
pub(super) async fn revoke_grants(admin: &Admin, host: &str) -> Result<()> {
    let host = BareJid::parse(host).map_err(|_| no_domain(host))?;
    none_if_not_found(admin.finish_account_removal(&host).await)?;
    Ok(())
}

pub(super) async fn remove_from_settings(admin: &Admin, domains: &BTreeSet<String>) -> Result<()> {
    for entry in admin.load_setting_entries().await? {
        if let Some(value) = account_lists::without_domains(&entry, domains)? {
            // Other routers notice a change by the row's time, so that time must rise.
            let time = now().max(entry.changed_at + 1);
            admin.store.put_setting(&entry.scope, &entry.key, Some(&value), time).await?;
            tracing::info!(scope = %entry.scope, key = %entry.key, "updated a setting that named a deleted domain");
        }
    }
    Ok(())
}
