//! Deletes the audit entries that are older than `administration.audit_retention`.

use tokio::time::Instant;
use vesta_common::pacing::rest_after;

use crate::error::Result;
use crate::state::Admin;
use crate::types::now;

/// The number of entries that one SQL statement deletes.
const BATCH_SIZE: u64 = 1_000;

/// Deletes expired audit entries. It is idempotent and costs one index lookup if none has expired, so every router may
/// call it.
pub(crate) async fn delete_expired_entries(admin: &Admin) -> Result<()> {
    let Some(retention) = admin.configuration.audit_retention() else { return Ok(()) };
    let before = now().saturating_sub(retention.as_millis().try_into().unwrap_or(u64::MAX));
    loop {
        let started = Instant::now();
        let deleted = admin.store.expire_audit_entries(before, BATCH_SIZE).await?;
        if deleted < BATCH_SIZE {
            return Ok(());
        }
        rest_after(started.elapsed()).await;
    }
}
