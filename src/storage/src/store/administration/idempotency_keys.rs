//! The SQL of idempotency keys, which let an API client repeat a request without sending its message twice. A key's row
//! has the *fingerprint* of its request and the id of its message. `attempts` counts the attempts that are running or
//! have succeeded, so 0 means that all have failed.
//!
//! Any router may begin or end an attempt, so each change is a single statement.

use vesta_engine::StoreError;
use vesta_management::database::KeyedRequest;

use crate::database::bind_by_name;
use crate::store::SqlStore;

/// The number of keys that one statement deletes.
const PRUNE_BATCH_SIZE: u64 = 1_000;
/// A sample has the keys whose digests begin with the same three hexadecimal digits: one in this many.
const SAMPLE_SCALE: u64 = 4_096;
/// By how many standard deviations a sample must be too small to rule out a surplus of keys.
const MARGIN_DEVIATIONS: u64 = 6;

/// Counts an attempt at a request, and returns the request that holds its key. A key that has expired, or whose
/// attempts have all failed, passes to this request. `None` if a request with another fingerprint holds the key.
pub(super) async fn begin_attempt(
    store: &SqlStore,
    request: &KeyedRequest,
    expired_before: u64,
) -> Result<Option<KeyedRequest>, StoreError> {
    let sql = "INSERT INTO idempotency_keys AS k (key_digest, domain, fingerprint, message_id, created_at, attempts, successes) \
               VALUES ($key_digest, $domain, $fingerprint, $message_id, $created_at, 1, 0) ON CONFLICT (key_digest) DO UPDATE SET fingerprint = $fingerprint, \
               message_id = CASE WHEN k.attempts = 0 OR k.created_at < $expired_before THEN $message_id ELSE k.message_id END, \
               created_at = CASE WHEN k.attempts = 0 OR k.created_at < $expired_before THEN $created_at ELSE k.created_at END, \
               attempts = CASE WHEN k.created_at < $expired_before THEN 1 ELSE k.attempts + 1 END, \
               successes = CASE WHEN k.created_at < $expired_before THEN 0 ELSE k.successes END \
               WHERE k.fingerprint = $fingerprint OR k.attempts = 0 OR k.created_at < $expired_before RETURNING message_id, created_at, successes";
    let values = [
        ("key_digest", request.key_digest.as_str().into()),
        ("domain", request.domain.as_str().into()),
        ("fingerprint", request.fingerprint.as_str().into()),
        ("message_id", request.message_id.as_str().into()),
        ("created_at", request.created_at.into()),
        ("expired_before", expired_before.into()),
    ];
    let statement = bind_by_name(sql, &values)?;
    let rows = store.query(statement.sql, &statement.values).await?;
    let Some(row) = rows.first() else { return Ok(None) };
    Ok(Some(KeyedRequest {
        message_id: row.text("message_id")?,
        created_at: row.number("created_at")?,
        is_complete: row.number("successes")? > 0,
        ..request.clone()
    }))
}

/// Counts a success, or takes back a failed attempt.
pub(super) async fn end_attempt(
    store: &SqlStore,
    request: &KeyedRequest,
    has_succeeded: bool,
) -> Result<(), StoreError> {
    let sql = if has_succeeded {
        "UPDATE idempotency_keys SET successes = successes + 1 WHERE key_digest = $1 AND message_id = $2"
    } else {
        "UPDATE idempotency_keys SET attempts = attempts - 1 WHERE key_digest = $1 AND message_id = $2"
    };
    store.query(sql, &[request.key_digest.as_str().into(), request.message_id.as_str().into()]).await.map(drop)
}

/// Estimates from a sample whether a domain may have more than `keys_max` keys. It returns `false` only if the sample
/// is far smaller than it would be at `keys_max`. Any `seed` selects a sample.
async fn may_exceed(store: &SqlStore, domain: &str, keys_max: u64, seed: u64) -> Result<bool, StoreError> {
    // `g` sorts after every hexadecimal digit, so the range covers the digests that begin with the prefix `$2`.
    let sql = "SELECT COUNT(*) FILTER (WHERE domain = $1) AS found FROM idempotency_keys \
               WHERE key_digest >= $2 AND key_digest < $2 || 'g'";
    let prefix = format!("{:03x}", seed % SAMPLE_SCALE);
    let expected = keys_max / SAMPLE_SCALE;
    let rows = store.query(sql, &[domain.into(), prefix.as_str().into()]).await?;
    let found = rows.first().map_or(Ok(0), |row| row.number("found"))?;
    let standard_deviation = expected.isqrt();
    Ok(found + MARGIN_DEVIATIONS * standard_deviation >= expected)
}

/// Deletes a domain's expired keys, and its oldest keys beyond `keys_max`.
pub(super) async fn prune(
    store: &SqlStore,
    domain: &str,
    expired_before: u64,
    keys_max: u64,
) -> Result<(), StoreError> {
    let sql = "SELECT created_at FROM idempotency_keys WHERE domain = $1 ORDER BY created_at DESC LIMIT 1 OFFSET $2";
    let mut before = expired_before;
    // The time changes with each call, so each call examines another sample.
    let seed = expired_before;
    if may_exceed(store, domain, keys_max, seed).await?
        && let Some(newest_surplus) = store.query(sql, &[domain.into(), keys_max.into()]).await?.first()
    {
        before = before.max(newest_surplus.number("created_at")? + 1);
    }
    // The outer condition spares a key that a new request takes meanwhile. `+ 0` keeps the planner from scanning for
    // it.
    let sql = store.for_dialect(
        "DELETE FROM idempotency_keys WHERE created_at + 0 < $2 AND key_digest = ANY (ARRAY (SELECT key_digest FROM idempotency_keys \
         WHERE domain = $1 AND created_at < $2 ORDER BY created_at LIMIT $3)) RETURNING attempts",
        "DELETE FROM idempotency_keys WHERE rowid IN (SELECT rowid FROM idempotency_keys \
         WHERE domain = $1 AND created_at BETWEEN 0 AND $2 - 1 ORDER BY created_at LIMIT $3) RETURNING attempts",
    );
    loop {
        let deleted = store.query(sql, &[domain.into(), before.into(), PRUNE_BATCH_SIZE.into()]).await?;
        if deleted.len() as u64 != PRUNE_BATCH_SIZE {
            return Ok(());
        }
    }
}
