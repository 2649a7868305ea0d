//! Finds the message stores that may have expired entries, without an index entry for each message.
//!
//! A store's *cutoff* is the id below which its messages have expired. Its *bound*, `logs.oldest_id`, is a lower bound
//! of its ids, except those of offline messages past their retention. A store is *due* when its cutoff passes its
//! bound. New messages have larger ids, so storing one does not touch the bound.
//!
//! | event | bound |
//! |---|---|
//! | a new store, or one of an earlier release | 0 |
//! | pruning finds nothing more to delete | the oldest unexpired id, but at most the current time |
//! | an offline message below the bound is delivered | 0 |
//! | messages survive the drop of their partition | 0 |
//! | an import adds messages | a new negative value |
//!
//! Every store is thus examined at least once per retention period. That also finds entries below the bound, which a
//! late clock, a router of an earlier release, or a delivery during the examination can leave.
//!
//! On PostgreSQL, *maintenance* (`store/partitions`) drops expired partitions of the archive. That outdates the bounds
//! of all their stores, and examining those would find nothing. So while maintenance drops a domain's messages in time,
//! only the stores without a positive bound are due, and `store/partitions/survivors` resets the bounds that matter.

use std::collections::{HashMap, HashSet};
use std::sync::LazyLock;
use std::time::SystemTime;

use vesta_engine::message_store::StoredId;
use vesta_engine::store::{Expiry, retention_cutoff};
use vesta_engine::{StoreError, Timestamp};
use vesta_xmpp::BareJid;

use crate::database::ColumnType::{Integer, Text};
use crate::database::reads::Reader;
use crate::database::{BulkStatement, Connection, Database, Row, Value};
use crate::fault::DatabaseFault;

/// How far the id of a message that is not committed yet may lie from this node's clock.
const CLOCK_TOLERANCE_MS: i64 = 3_600_000;

static SELECT_OLDEST: LazyLock<BulkStatement> = LazyLock::new(|| {
    let sql = "SELECT store, (SELECT id FROM log_entries WHERE owner = store AND (id >= cutoff OR NOT waiting) ORDER BY id LIMIT 1) AS id \
               FROM rows WHERE store IS NOT NULL";
    BulkStatement::new(&[("store", Integer), ("cutoff", Integer)], sql)
});

/// Skips locked rows, because writers lock them in any order.
static RAISE_BOUNDS: LazyLock<BulkStatement> = LazyLock::new(|| {
    BulkStatement::per_dialect(
        &[("store", Integer), ("old_bound", Integer), ("new_bound", Integer)],
        "UPDATE logs SET oldest_id = new_bound FROM rows WHERE number = \
         (SELECT number FROM logs l WHERE l.number = store AND l.oldest_id = old_bound FOR NO KEY UPDATE SKIP LOCKED) RETURNING number",
        "UPDATE logs SET oldest_id = new_bound FROM rows WHERE number = store AND oldest_id = old_bound RETURNING number",
    )
});

/// Makes the bounds of imported accounts negative, so that their stores are due. Always changes the value, so that a
/// concurrent [`RAISE_BOUNDS`] skips the store.
static RESET_BOUNDS: LazyLock<BulkStatement> = LazyLock::new(|| {
    let sql = "UPDATE logs SET oldest_id = CASE WHEN oldest_id > 0 THEN -1 ELSE oldest_id - 1 END FROM rows WHERE account = imported";
    BulkStatement::new(&[("imported", Text)], sql)
});

/// Selects the domains with a bound below `due_below`, or above `latest`.
static SELECT_DUE_DOMAINS: LazyLock<BulkStatement> = LazyLock::new(|| {
    BulkStatement::per_dialect(
        &[("candidate", Text), ("due_below", Integer), ("latest", Integer)],
        "SELECT candidate FROM rows \
         WHERE (SELECT oldest_id FROM logs WHERE split_part(account, '@', -1) = candidate ORDER BY oldest_id LIMIT 1) < due_below \
         OR (SELECT oldest_id FROM logs WHERE split_part(account, '@', -1) = candidate ORDER BY oldest_id DESC LIMIT 1) > latest",
        "SELECT candidate FROM rows \
         WHERE (SELECT oldest_id FROM logs WHERE substr(account, instr(account, '@') + 1) = candidate ORDER BY oldest_id LIMIT 1) < due_below \
         OR (SELECT oldest_id FROM logs WHERE substr(account, instr(account, '@') + 1) = candidate ORDER BY oldest_id DESC LIMIT 1) > latest",
    )
});

pub(super) struct DueStore {
    pub(super) number: u64,
    /// Smaller ids have expired.
    pub(super) cutoff: StoredId,
    /// The store's `oldest_id` when it was found due.
    bound: i64,
}

/// The id or time below which a store is due.
fn due_below(expiry: Expiry) -> u64 {
    match expiry {
        Expiry::Before(StoredId(end)) | Expiry::PerEntity(Timestamp(end)) => end,
        // Only the stores without a positive bound are due.
        Expiry::Survivors(_) => 1,
    }
}

/// Those of the domains that have a due store, or a bound in the future.
pub(crate) async fn due_domains<'a>(
    reader: &Reader,
    mut expiries: Vec<(&'a str, Expiry)>,
) -> Result<Vec<(&'a str, Expiry)>, StoreError> {
    if expiries.is_empty() {
        return Ok(expiries);
    }
    let latest = Value::from_u64(id_from_now(CLOCK_TOLERANCE_MS).0);
    let mut values = Vec::new();
    for (domain, expiry) in &expiries {
        values.extend([Value::Text(domain), Value::from_u64(due_below(*expiry)), latest]);
    }
    let rows = reader.fetch_bulk_rows(&SELECT_DUE_DOMAINS, &values).await?;
    let due = rows.iter().map(|row| row.get("candidate")).collect::<Result<HashSet<String>, _>>()?;
    expiries.retain(|(domain, _)| due.contains(*domain));
    Ok(expiries)
}

/// The services with an entity that is due under its own retention, or with a bound in the future. The statement steps
/// through the index of such entities from one service to the next, so services without any cost nothing.
pub(crate) async fn due_services(reader: &Reader, now: Timestamp) -> Result<HashSet<String>, StoreError> {
    let sql = match reader.ready_database()? {
        Database::Postgres(_) => {
            "WITH RECURSIVE services (service) AS (SELECT ''::text COLLATE \"C\" UNION ALL \
             SELECT (SELECT split_part(account, '@', -1) FROM logs WHERE split_part(account, '@', -1) > service AND retention_days > 0 \
             ORDER BY split_part(account, '@', -1), (oldest_id >> 20) + retention_days * 86400000 LIMIT 1) FROM services WHERE service IS NOT NULL) \
             SELECT service FROM services WHERE (SELECT (oldest_id >> 20) + retention_days * 86400000 FROM logs \
             WHERE split_part(account, '@', -1) = service AND retention_days > 0 ORDER BY 1 LIMIT 1) < $1 \
             OR (SELECT oldest_id FROM logs WHERE split_part(account, '@', -1) = service ORDER BY oldest_id DESC LIMIT 1) > $2"
        }
        Database::Sqlite { .. } => {
            "WITH RECURSIVE services (service) AS (SELECT '' UNION ALL \
             SELECT (SELECT substr(account, instr(account, '@') + 1) FROM logs WHERE substr(account, instr(account, '@') + 1) > service AND retention_days > 0 \
             ORDER BY substr(account, instr(account, '@') + 1), (oldest_id >> 20) + retention_days * 86400000 LIMIT 1) FROM services WHERE service IS NOT NULL) \
             SELECT service FROM services WHERE (SELECT (oldest_id >> 20) + retention_days * 86400000 FROM logs \
             WHERE substr(account, instr(account, '@') + 1) = service AND retention_days > 0 ORDER BY 1 LIMIT 1) < $1 \
             OR (SELECT oldest_id FROM logs WHERE substr(account, instr(account, '@') + 1) = service ORDER BY oldest_id DESC LIMIT 1) > $2"
        }
    };
    let values = [now.0, id_from_now(CLOCK_TOLERANCE_MS).0].map(Value::from_u64);
    let rows = reader.fetch_rows(sql, &values).await?;
    Ok(rows.iter().map(|row| row.get("service")).collect::<Result<_, _>>()?)
}

/// Up to `limit` of a domain's due stores, beginning with the most overdue.
pub(super) async fn most_overdue(
    reader: &Reader,
    domain: &str,
    expiry: Expiry,
    limit: u64,
) -> Result<Vec<DueStore>, StoreError> {
    let sql = select_due_sql(reader.ready_database()?, expiry);
    let values = [Value::Text(domain), Value::from_u64(due_below(expiry)), Value::from_u64(limit)];
    let rows = reader.fetch_rows(sql, &values).await?;
    rows.iter().map(|row| read_due_store(row, expiry)).collect()
}

/// The statement that selects `$3` stores of the domain `$1` that are due at the id or time `$2`.
fn select_due_sql(database: &Database, expiry: Expiry) -> &'static str {
    // In these statements, `oldest_id >> 20` is the time of an id in milliseconds, and 86400000 is a day.
    match (database, expiry) {
        (Database::Postgres(_), Expiry::Before(_) | Expiry::Survivors(_)) => {
            "SELECT number::bigint, oldest_id FROM logs WHERE split_part(account, '@', -1) = $1 AND oldest_id < $2 ORDER BY oldest_id LIMIT $3 + 0"
        }
        (Database::Sqlite { .. }, Expiry::Before(_) | Expiry::Survivors(_)) => {
            "SELECT number, oldest_id FROM logs WHERE substr(account, instr(account, '@') + 1) = $1 AND oldest_id < $2 \
             ORDER BY oldest_id LIMIT $3 + 0"
        }
        (Database::Postgres(_), Expiry::PerEntity(_)) => {
            "SELECT number::bigint, oldest_id, retention_days FROM logs WHERE split_part(account, '@', -1) = $1 AND retention_days > 0 \
             AND (oldest_id >> 20) + retention_days * 86400000 < $2 ORDER BY (oldest_id >> 20) + retention_days * 86400000 LIMIT $3 + 0"
        }
        (Database::Sqlite { .. }, Expiry::PerEntity(_)) => {
            "SELECT number, oldest_id, retention_days FROM logs WHERE substr(account, instr(account, '@') + 1) = $1 AND retention_days > 0 \
             AND (oldest_id >> 20) + retention_days * 86400000 < $2 ORDER BY (oldest_id >> 20) + retention_days * 86400000 LIMIT $3 + 0"
        }
    }
}

fn read_due_store(row: &Row, expiry: Expiry) -> Result<DueStore, StoreError> {
    let cutoff = match expiry {
        Expiry::Before(id) | Expiry::Survivors(id) => id,
        Expiry::PerEntity(now) => {
            let days = u32::try_from(row.get_u64("retention_days")?).unwrap_or(0);
            StoredId::first_at_or_after(retention_cutoff(days, now))
        }
    };
    Ok(DueStore { number: row.get_u64("number")?, cutoff, bound: row.get("oldest_id")? })
}

/// Raises the bounds of the stores that have nothing to delete. Returns how many it has raised, and the other stores.
pub(super) async fn examine(reader: &Reader, stores: Vec<DueStore>) -> Result<(usize, Vec<DueStore>), StoreError> {
    // No bound may pass this id, because a message that is not committed yet may have any later one.
    let latest = id_from_now(-CLOCK_TOLERANCE_MS);
    let oldest_ids = reader.by_layout(oldest_locally(reader, &stores), |_| oldest_on_workers(reader, &stores)).await?;
    let mut bounds = Vec::new();
    let mut expired = Vec::new();
    for store in stores {
        let oldest = oldest_ids.get(&store.number).copied().unwrap_or(u64::MAX);
        if oldest < store.cutoff.0 {
            expired.push(store);
        } else {
            let bound = oldest.min(latest.0).max(store.cutoff.0);
            bounds.extend([Value::from_u64(store.number), Value::Integer(store.bound), Value::from_u64(bound)]);
        }
    }
    let raised = if bounds.is_empty() { 0 } else { reader.fetch_bulk_rows(&RAISE_BOUNDS, &bounds).await?.len() };
    Ok((raised, expired))
}

/// Each store's oldest id, by store number. Expired offline messages do not count.
async fn oldest_locally(reader: &Reader, stores: &[DueStore]) -> Result<HashMap<u64, u64>, StoreError> {
    let values = Vec::from_iter(stores.iter().flat_map(|it| [it.number, it.cutoff.0]).map(Value::from_u64));
    let mut ids = HashMap::new();
    for row in reader.fetch_bulk_rows(&SELECT_OLDEST, &values).await? {
        if row.get::<Option<i64>>("id")?.is_some() {
            ids.insert(row.get_u64("store")?, row.get_u64("id")?);
        }
    }
    Ok(ids)
}

/// Like [`oldest_locally`], with one store at a time, because Citus cannot push down a limit for each of several
/// owners.
async fn oldest_on_workers(reader: &Reader, stores: &[DueStore]) -> Result<HashMap<u64, u64>, StoreError> {
    let sql = "SELECT id FROM log_entries WHERE owner = $1 AND (id >= $2 OR NOT waiting) ORDER BY id LIMIT 1";
    let mut ids = HashMap::new();
    for store in stores {
        let values = [store.number, store.cutoff.0].map(Value::from_u64);
        // A leader learns of the new bound only with its next claim, and needs it only to deliver an expired offline
        // message. So the claim is ended if the store has such a message.
        let select_skipped = "SELECT 1 FROM log_entries WHERE owner = $1 AND id < $2 AND waiting LIMIT 1";
        if !reader.fetch_archive_rows(select_skipped, &values).await?.is_empty() {
            reader.fetch_archive_rows("UPDATE message_claims SET token = NULL WHERE owner = $1", &values[..1]).await?;
        }
        if let Some(row) = reader.fetch_archive_rows(sql, &values).await?.pop() {
            ids.insert(store.number, row.get_u64("id")?);
        }
    }
    Ok(ids)
}

/// Resets bounds that a wrong clock has put in the future. They would suspend the retention until then.
pub(super) async fn reset_future_bounds(reader: &Reader, domain: &str) -> Result<(), StoreError> {
    let sql = match reader.ready_database()? {
        Database::Postgres(_) => {
            "UPDATE logs SET oldest_id = 0 WHERE number = ANY (ARRAY(SELECT number FROM logs \
             WHERE split_part(account, '@', -1) = $1 AND oldest_id > $2 ORDER BY oldest_id LIMIT 5000 FOR NO KEY UPDATE SKIP LOCKED))"
        }
        Database::Sqlite { .. } => {
            "UPDATE logs SET oldest_id = 0 WHERE number IN (SELECT number FROM logs \
             WHERE substr(account, instr(account, '@') + 1) = $1 AND oldest_id > $2 LIMIT 5000)"
        }
    };
    reader.fetch_rows(sql, &[Value::Text(domain), Value::from_u64(id_from_now(CLOCK_TOLERANCE_MS).0)]).await.map(drop)
}

/// Makes these accounts' stores due, in the transaction that adds old messages to them.
pub(crate) async fn reset_bounds(
    connection: &mut Connection,
    mut accounts: Vec<&BareJid>,
) -> Result<(), DatabaseFault> {
    accounts.sort_unstable();
    accounts.dedup();
    let values = Vec::from_iter(accounts.into_iter().map(|it| Value::Text(it.as_str())));
    if !values.is_empty() {
        connection.execute_bulk(&RESET_BOUNDS, &values).await?;
    }
    Ok(())
}

fn id_from_now(offset_ms: i64) -> StoredId {
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64;
    StoredId::first_at_or_after(Timestamp(now.saturating_add_signed(offset_ms)))
}
