//! Takes a deleted host's addresses out of the run-time settings and rules that grant or send something to them. Blocks
//! and restricting rules keep them.

use std::collections::BTreeSet;

use crate::error::Result;
use crate::state::{Admin, account_lists};
use crate::types::now;

pub(super) async fn remove(admin: &Admin, domains: &BTreeSet<String>) -> Result<()> {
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
