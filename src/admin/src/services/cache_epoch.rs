//! Drops this router's stale caches when the cache epoch, a counter in the database, has been raised by an import, an
//! account's erasure or an administrator.

use std::sync::Arc;
use std::time::Duration;

use crate::error::Result;
use crate::state::Admin;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) async fn poll_cache_epoch(admin: Arc<Admin>) {
    let mut known = None;
    loop {
        match drop_stale_caches(&admin, known).await {
            Ok(epoch) => known = Some(epoch),
            // The store logs a database outage itself.
            Err(error) => tracing::debug!(%error, "cannot read the cache epoch; retrying"),
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Drops the caches that became stale since the epoch `known`, and returns the current epoch.
async fn drop_stale_caches(admin: &Admin, known: Option<u64>) -> Result<u64> {
    let epoch = admin.store.cache_epoch().await?;
    // `None` means that it is unknown which accounts are stale, so all caches are dropped.
    let stale = match known {
        Some(known) if known == epoch => return Ok(epoch),
        Some(known) => admin.store.invalidated_accounts(known, epoch).await?,
        None => None,
    };
    match stale {
        Some(accounts) => {
            for account in &accounts {
                admin.router.clear_cache_of(account);
            }
        }
        None => admin.router.clear_caches(),
    }
    Ok(epoch)
}
