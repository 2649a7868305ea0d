//! Shares each domain's *cutoff* between the routers: the message id below which the domain's messages have expired.
//!
//! On PostgreSQL, expired messages are removed in two ways. *Pruning* deletes them row by row. *Maintenance*
//! (`store/partitions`) drops whole partitions of the archive, which is far cheaper.
//!
//! The router that prunes a domain stores its cutoff in `archive_cutoffs`. Maintenance reads only that table, so it
//! drops no message that this router would have kept, whatever the settings of the node on which it runs.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::SystemTime;

use parking_lot::RwLock;
use vesta_engine::StoreError;
use vesta_engine::message_store::StoredId;

use super::due::Expiry;
use super::partition_plan;
use crate::database::reads::Reader;
use crate::database::{Database, Value};
use crate::fault::DatabaseFault;

const UPSERT_CUTOFF: &str = "INSERT INTO archive_cutoffs AS c (domain, before_id, retention_hours) VALUES ($1, $2, $3) \
    ON CONFLICT (domain) DO UPDATE SET before_id = $2, retention_hours = $3, reported_at = now(), \
    changed_at = CASE c.retention_hours WHEN $3 THEN c.changed_at ELSE now() END";

/// Returns a row if the partition at the cutoff of the domain `$1` will soon be dropped: it spans at most `$2` ids, and
/// maintenance uses this domain's retention. After a change of the retention, maintenance gets three minutes to adopt
/// it.
const SELECT_IF_DROPPED_SOON: &str = "SELECT m.expired_until \
    FROM archive_cutoffs c, archive_maintenance m, archive_partitions('log_entries') p \
    WHERE c.domain = $1 AND p.lower_id <= c.before_id AND c.before_id < p.upper_id AND p.upper_id - $2 <= p.lower_id \
    AND (c.retention_hours = m.retention_hours OR c.changed_at > now() - interval '3 minutes')";

/// This node's copy of the domains' cutoffs. Empty on SQLite.
#[derive(Default)]
pub(crate) struct Cutoffs {
    by_domain: RwLock<HashMap<String, StoredId>>,
    /// Whether expired rows are deleted without waiting for their partition.
    pub(crate) is_exact: AtomicBool,
}

impl Cutoffs {
    /// The domain's messages before this id have expired, but may still be stored.
    pub(crate) fn first_unexpired_id(&self, domain: &str) -> StoredId {
        self.by_domain.read().get(domain).copied().unwrap_or(StoredId(0))
    }

    /// Records that a domain's messages before `cutoff` have expired. Returns those that the caller must delete by row.
    pub(crate) async fn publish(&self, reader: &Reader, domain: &str, cutoff: StoredId) -> Result<Expiry, StoreError> {
        if !matches!(reader.ready_database()?, Database::Postgres(_)) {
            return Ok(Expiry::Before(cutoff));
        }
        // The domain keeps all its messages, which is stored as the absence of a row.
        if cutoff == StoredId(0) {
            reader.fetch_rows("DELETE FROM archive_cutoffs WHERE domain = $1", &[Value::Text(domain)]).await?;
            self.by_domain.write().remove(domain);
            return Ok(Expiry::Before(cutoff));
        }
        let hours = age_in_hours(cutoff);
        reader
            .fetch_rows(UPSERT_CUTOFF, &[Value::Text(domain), Value::from_u64(cutoff.0), Value::Integer(hours)])
            .await?;
        if self.is_exact.load(Ordering::Relaxed) {
            return Ok(Expiry::Before(cutoff));
        }
        let grace = partition_plan::grace(hours);
        let values = [Value::Text(domain), Value::Integer(grace)];
        let Some(row) = reader.fetch_optional_row(SELECT_IF_DROPPED_SOON, &values).await? else {
            return Ok(Expiry::Before(cutoff));
        };
        self.by_domain.write().insert(domain.to_owned(), cutoff);
        let dropped_until = StoredId(row.get_u64("expired_until")?);
        Ok(expiry_by_row(cutoff, grace, dropped_until))
    }

    /// Loads the cutoffs that all routers have published.
    pub(crate) async fn refresh(&self, database: &Database) -> Result<(), DatabaseFault> {
        let sql = "SELECT domain, before_id FROM archive_current_cutoffs() WHERE before_id > 0";
        let mut cutoffs = HashMap::new();
        for row in database.fetch_rows(sql, &[]).await? {
            cutoffs.insert(row.get("domain")?, StoredId(row.get_u64("before_id")?));
        }
        *self.by_domain.write() = cutoffs;
        Ok(())
    }
}

/// Most expired messages can wait for their partition to be dropped. Two kinds are deleted by row: those that have
/// survived the drop of their partition, and those that maintenance has failed to drop within `grace`. `grace` is a
/// span of ids, and the partitions below `dropped_until` have been dropped.
fn expiry_by_row(cutoff: StoredId, grace: i64, dropped_until: StoredId) -> Expiry {
    let overdue = StoredId(cutoff.0.saturating_sub(grace.unsigned_abs()));
    let before = dropped_until.clamp(overdue, cutoff);
    let is_maintenance_on_time = before == dropped_until && dropped_until > StoredId(0);
    if is_maintenance_on_time { Expiry::Survivors(before) } else { Expiry::Before(before) }
}

/// Recovers the retention from a cutoff that was just computed with this node's clock.
fn age_in_hours(cutoff: StoredId) -> i64 {
    const HOUR_SECONDS: u64 = 3600;
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
    let seconds = now.saturating_sub(cutoff.arrival_time().0 / 1000);
    // Round to the nearest hour.
    ((seconds + HOUR_SECONDS / 2) / HOUR_SECONDS) as i64
}
