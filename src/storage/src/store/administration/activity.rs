//! Records when accounts were active. Times are milliseconds since 1970.
//!
//! An update of `account_activity` changes about ten pages of tables and indexes, each of which PostgreSQL logs whole
//! after a checkpoint. So a large site updates an account once a day. Its first activity of the day is appended to
//! `pending_activity`, and waits there for up to an hour, depending on the account. That spreads the updates after a
//! storm of logins, and after midnight.

use serde_json::json;
use vesta_engine::StoreError;

use super::statistics::ROWS_PER_STATEMENT;
use crate::database::{Database, bind_by_name};
use crate::store::SqlStore;

/// The size of the table `accounts` with about 1,400 accounts. A smaller site's logins all change the same few pages.
const SMALL_SITE_BYTES: u64 = 128 << 10;
const DAY_MS: u64 = 86_400_000;

/// Activity is due at one of the next few multiples of 6 minutes. Inserts thus change few pages of the index, and the
/// accounts that are updated together share pages.
const SLOT_MS: u64 = 360_000;
const SLOTS: u64 = 8;

/// Skips the accounts that already count as active on that day.
const QUEUE_ACTIVITY: &str = "INSERT INTO pending_activity (due_at, seen_at, owner, client) \
    SELECT ($now::bigint / $slot_ms::bigint + 2 + number % $slots::bigint) * $slot_ms, $now, number, e ->> 1 \
    FROM json_array_elements($clients::json) e, LATERAL (SELECT number FROM logs WHERE account = e ->> 0 LIMIT 1) l \
    WHERE COALESCE((SELECT seen_at FROM account_activity WHERE account = e ->> 0), 0) < $start_of_day";

/// Moves due rows to `account_activity`, and counts them. The statistics of an earlier day are not rolled up again, so
/// `late` adds that day's accounts to them.
const APPLY_ACTIVITY: &str = "WITH taken AS (DELETE FROM pending_activity WHERE ctid = ANY (ARRAY(\
    SELECT ctid FROM pending_activity WHERE due_at <= $due_at ORDER BY due_at LIMIT $limit FOR UPDATE SKIP LOCKED)) \
    RETURNING owner, seen_at, seen_at / $day_ms::bigint AS day, client), \
    written AS (INSERT INTO account_activity (account, domain, seen_at, client) \
    SELECT DISTINCT ON (l.account) l.account, split_part(l.account, '@', -1), t.seen_at, t.client \
    FROM taken t, LATERAL (SELECT account FROM logs WHERE number = t.owner AND account IS NOT NULL LIMIT 1) l \
    WHERE COALESCE((SELECT seen_at FROM account_activity WHERE account = l.account), 0) < t.day * $day_ms \
    ORDER BY l.account, t.seen_at DESC \
    ON CONFLICT (account) DO UPDATE SET seen_at = excluded.seen_at, client = excluded.client \
    WHERE account_activity.seen_at / $day_ms < excluded.seen_at / $day_ms RETURNING domain, seen_at / $day_ms AS day), \
    late AS (INSERT INTO statistics AS s (domain, metric, day, subject, value) \
    SELECT domain, 'daily_active', day, '', COUNT(*) FROM written WHERE day < $today GROUP BY domain, day \
    ON CONFLICT (domain, metric, day, subject) DO UPDATE SET value = s.value + excluded.value) \
    SELECT COUNT(*) AS taken FROM taken";

impl SqlStore {
    /// Whether logins are appended, instead of updating their accounts' rows.
    pub(super) async fn has_many_accounts(&self) -> Result<bool, StoreError> {
        let Database::Postgres(_) = *self.database else { return Ok(false) };
        let sql = "SELECT 1 WHERE pg_relation_size('accounts') > $1";
        Ok(!self.query(sql, &[SMALL_SITE_BYTES.into()]).await?.is_empty())
    }

    /// Like [`SqlStore::mark_active`], but a large site leaves the update to [`SqlStore::apply_activity`].
    pub async fn record_activity(&self, clients: &[(String, String)], now: u64) -> Result<(), StoreError> {
        if clients.is_empty() {
            return Ok(());
        }
        if !self.has_many_accounts().await? {
            return self.mark_active(clients, now).await;
        }
        for rows in clients.chunks(ROWS_PER_STATEMENT) {
            let rows = json!(rows).to_string();
            let values = [
                ("clients", rows.as_str().into()),
                ("now", now.into()),
                ("start_of_day", (now - now % DAY_MS).into()),
                ("slot_ms", SLOT_MS.into()),
                ("slots", SLOTS.into()),
            ];
            let statement = bind_by_name(QUEUE_ACTIVITY, &values)?;
            self.query(statement.sql, &statement.values).await?;
        }
        Ok(())
    }

    /// Applies the recorded activity that is due by `due_at`, for up to `limit` accounts.
    pub async fn apply_activity(&self, due_at: u64, now: u64, limit: usize) -> Result<(), StoreError> {
        let Database::Postgres(_) = *self.database else { return Ok(()) };
        let batch_size = ROWS_PER_STATEMENT as u64;
        let values = [
            ("due_at", due_at.into()),
            ("today", (now / DAY_MS).into()),
            ("day_ms", DAY_MS.into()),
            ("limit", batch_size.into()),
        ];
        let statement = bind_by_name(APPLY_ACTIVITY, &values)?;
        for _ in 0..limit.div_ceil(ROWS_PER_STATEMENT) {
            let rows = self.query(statement.sql, &statement.values).await?;
            let taken = rows.first().map_or(Ok(0), |row| row.number("taken"))?;
            if taken < batch_size {
                break;
            }
        }
        Ok(())
    }
}
