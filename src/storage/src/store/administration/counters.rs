//! Counters that all routers share, for rate limits and leases. Times are milliseconds since 1970.

use vesta_engine::StoreError;

use crate::store::SqlStore;

impl SqlStore {
    /// Increments a counter and returns its new value. An expired counter restarts at 1, and then expires at `until`.
    pub async fn increment_counter(&self, name: &str, now: u64, until: u64) -> Result<u64, StoreError> {
        let sql = "INSERT INTO admin_counters AS c (name, count, until) VALUES ($1, 1, $3) ON CONFLICT (name) DO UPDATE SET \
                   count = CASE WHEN c.until <= $2 THEN 1 ELSE c.count + 1 END, \
                   until = CASE WHEN c.until <= $2 THEN $3 ELSE c.until END RETURNING count";
        let rows = self.query(sql, &[name.into(), now.into(), until.into()]).await?;
        rows.first().map_or(Ok(u64::MAX), |row| row.number("count"))
    }

    /// Decrements a counter, but not below zero.
    pub async fn decrement_counter(&self, name: &str) -> Result<(), StoreError> {
        let sql = "UPDATE admin_counters SET count = count - 1 WHERE name = $1 AND count > 0";
        self.query(sql, &[name.into()]).await.map(drop)
    }

    /// Deletes the counters that expired before this time.
    pub async fn delete_counters_before(&self, time: u64) -> Result<(), StoreError> {
        self.query("DELETE FROM admin_counters WHERE until < $1", &[time.into()]).await.map(drop)
    }
}
