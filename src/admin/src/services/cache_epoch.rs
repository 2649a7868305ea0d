//! Drops this router's caches when the cache epoch, a counter in the database, has been raised by an import, an account's erasure or an
//! administrator.

use std::sync::Arc;
use std::time::Duration;

use crate::state::Admin;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) async fn poll_cache_epoch(admin: Arc<Admin>) {
    let mut known = None;
    loop {
        match admin.store.cache_epoch().await {
            Ok(epoch) if known.replace(epoch) != Some(epoch) => admin.router.clear_caches(),
            Ok(_) => {}
            // The store logs a database outage itself.
            Err(error) => tracing::debug!(%error, "cannot read the cache epoch; retrying"),
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
