//! Shares each domain's *cutoff* between the routers: the message id below which the domain's messages have expired.
//!
//! On PostgreSQL, expired messages are removed in two ways. *Pruning* deletes them row by row. *Maintenance*
//! (`store/partitions`) drops whole partitions of the archive, which is far cheaper.
//!
//! The leader of a domain's shard stores its cutoff in `archive_cutoffs`. Maintenance reads only that table, so it
//! drops no message that this router would have kept, whatever the settings of the node on which it runs.

use std::collections::HashMap;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::SystemTime;

use parking_lot::RwLock;
use vesta_engine::StoreError;
use vesta_engine::message_store::StoredId;
use vesta_engine::store::{DomainRetention, Expiry};

use super::partition_plan;
use crate::database::ColumnType::{Integer, Text};
use crate::database::reads::Reader;
use crate::database::{BulkStatement, Database, Value};
use crate::fault::DatabaseFault;

static UPSERT_CUTOFFS: LazyLock<BulkStatement> = LazyLock::new(|| {
    let sql = "INSERT INTO archive_cutoffs AS c (domain, before_id, retention_hours) SELECT * FROM rows ORDER BY 1 \
        ON CONFLICT (domain) DO UPDATE SET before_id = excluded.before_id, retention_hours = excluded.retention_hours, reported_at = now(), \
        changed_at = CASE c.retention_hours WHEN excluded.retention_hours THEN c.changed_at ELSE now() END";
    BulkStatement::new(&[("published", Text), ("cutoff", Integer), ("hours", Integer)], sql)
});

static DELETE_CUTOFFS: LazyLock<BulkStatement> = LazyLock::new(|| {
    BulkStatement::new(&[("kept", Text)], "DELETE FROM archive_cutoffs WHERE domain IN (SELECT kept FROM rows)")
});

/// Selects the domains whose partition at the cutoff will soon be dropped: it spans at most `grace` ids, and
/// maintenance uses the domain's retention. After a change of the retention, maintenance gets three minutes to adopt
/// it. They begin when the domain's leader publishes the change, which may be after this router has seen it.
static SELECT_DROPPED_SOON: LazyLock<BulkStatement> = LazyLock::new(|| {
    let sql = ", partitions AS MATERIALIZED (SELECT lower_id, upper_id FROM archive_partitions('log_entries')) \
        SELECT candidate, m.expired_until FROM rows LEFT JOIN archive_cutoffs c ON c.domain = candidate, archive_maintenance m, partitions p \
        WHERE p.lower_id <= cutoff AND cutoff < p.upper_id AND p.upper_id - grace <= p.lower_id \
        AND (hours = m.retention_hours OR hours IS DISTINCT FROM c.retention_hours OR c.changed_at > now() - interval '3 minutes')";
    BulkStatement::new(&[("candidate", Text), ("cutoff", Integer), ("hours", Integer), ("grace", Integer)], sql)
});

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

    /// Records the cutoffs of the domains that this router leads. Returns each domain with a retention, and the
    /// messages that must be deleted by row.
    pub(crate) async fn publish<'a>(
        &self,
        reader: &Reader,
        domains: &[DomainRetention<'a>],
    ) -> Result<Vec<(&'a str, Expiry)>, StoreError> {
        let (expiring, kept): (Vec<&DomainRetention<'a>>, Vec<_>) =
            domains.iter().partition(|it| it.cutoff > StoredId(0));
        let mut dropped_soon = HashMap::new();
        if matches!(reader.ready_database()?, Database::Postgres(_)) {
            self.withdraw(reader, &kept).await?;
            store_cutoffs(reader, &expiring).await?;
            if !self.is_exact.load(Ordering::Relaxed) {
                dropped_soon = find_dropped_soon(reader, &expiring).await?;
            }
        }
        let mut expiries = Vec::new();
        for &DomainRetention { domain, cutoff, .. } in expiring {
            let Some(dropped_until) = dropped_soon.get(domain) else {
                expiries.push((domain, Expiry::Before(cutoff)));
                continue;
            };
            self.by_domain.write().insert(domain.to_owned(), cutoff);
            expiries.push((domain, expiry_by_row(cutoff, grace_of(cutoff), *dropped_until)));
        }
        Ok(expiries)
    }

    /// Records that these domains keep all their messages, which is stored as the absence of a row.
    async fn withdraw(&self, reader: &Reader, domains: &[&DomainRetention<'_>]) -> Result<(), StoreError> {
        let values = Vec::from_iter(domains.iter().filter(|it| it.is_led).map(|it| Value::Text(it.domain)));
        if !values.is_empty() {
            reader.fetch_bulk_rows(&DELETE_CUTOFFS, &values).await?;
        }
        let mut by_domain = self.by_domain.write();
        for retention in domains {
            by_domain.remove(retention.domain);
        }
        Ok(())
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

async fn store_cutoffs(reader: &Reader, domains: &[&DomainRetention<'_>]) -> Result<(), StoreError> {
    let mut values = Vec::new();
    for retention in domains.iter().filter(|it| it.is_led) {
        let hours = age_in_hours(retention.cutoff);
        values.extend([Value::Text(retention.domain), Value::from_u64(retention.cutoff.0), Value::Integer(hours)]);
    }
    if !values.is_empty() {
        reader.fetch_bulk_rows(&UPSERT_CUTOFFS, &values).await?;
    }
    Ok(())
}

/// The domains whose expired messages can wait for maintenance, each with the id below which it has dropped the
/// partitions.
async fn find_dropped_soon(
    reader: &Reader,
    domains: &[&DomainRetention<'_>],
) -> Result<HashMap<String, StoredId>, StoreError> {
    let mut found = HashMap::new();
    if domains.is_empty() {
        return Ok(found);
    }
    let mut values = Vec::new();
    for DomainRetention { domain, cutoff, .. } in domains {
        let hours = Value::Integer(age_in_hours(*cutoff));
        values.extend([Value::Text(domain), Value::from_u64(cutoff.0), hours, Value::Integer(grace_of(*cutoff))]);
    }
    for row in reader.fetch_bulk_rows(&SELECT_DROPPED_SOON, &values).await? {
        found.insert(row.get("candidate")?, StoredId(row.get_u64("expired_until")?));
    }
    Ok(found)
}

/// The span of ids by which maintenance may lag behind this cutoff.
fn grace_of(cutoff: StoredId) -> i64 {
    partition_plan::grace(age_in_hours(cutoff))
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
