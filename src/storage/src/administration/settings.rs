//! The SQL for run-time settings, domains and bans.

use vesta_engine::StoreError;

use crate::SqlStore;
use crate::sql::Record;

/// A row of the run-time settings table.
#[derive(Clone, Debug)]
pub struct StoredSetting {
    /// The domain that the setting applies to, or empty for all domains.
    pub scope: String,
    /// The setting's key.
    pub key: String,
    /// The setting's value, as text.
    pub value: String,
    /// The time of the last change, in milliseconds since the Unix epoch.
    pub changed_at: u64,
}

impl SqlStore {
    /// All run-time settings, sorted by scope and key.
    pub async fn settings(&self) -> Result<Vec<StoredSetting>, StoreError> {
        let setting = |row: &Record| {
            Ok(StoredSetting {
                scope: row.text("scope")?,
                key: row.text("key")?,
                value: row.text("value")?,
                changed_at: row.number("changed_at")?,
            })
        };
        let sql = "SELECT scope, key, value, changed_at FROM runtime_settings ORDER BY scope, key";
        self.query(sql, &[]).await?.iter().map(setting).collect()
    }

    /// The number of settings and the sum of their change times. Callers compare the pair to detect changes.
    pub async fn settings_fingerprint(&self) -> Result<(u64, u64), StoreError> {
        let sql = "SELECT COUNT(*) AS count, CAST(COALESCE(SUM(changed_at), 0) AS BIGINT) AS sum FROM runtime_settings";
        self.query(sql, &[]).await?.first().map_or(Ok((0, 0)), |row| Ok((row.number("count")?, row.number("sum")?)))
    }

    /// Writes a setting, or deletes it if `value` is `None`.
    pub async fn put_setting(&self, scope: &str, key: &str, value: Option<&str>, now: u64) -> Result<(), StoreError> {
        let Some(value) = value else {
            let sql = "DELETE FROM runtime_settings WHERE scope = $1 AND key = $2";
            return self.query(sql, &[scope.into(), key.into()]).await.map(drop);
        };
        let sql = "INSERT INTO runtime_settings (scope, key, value, changed_at) VALUES ($1, $2, $3, $4) \
                       ON CONFLICT (scope, key) DO UPDATE SET value = excluded.value, changed_at = excluded.changed_at";
        self.query(sql, &[scope.into(), key.into(), value.into(), now.into()]).await.map(drop)
    }

    /// Deletes the bans that ended before this time.
    pub async fn delete_bans_before(&self, time: u64) -> Result<(), StoreError> {
        let sql = "DELETE FROM runtime_settings WHERE key = 'ban' AND CAST(CASE key WHEN 'ban' THEN value END AS BIGINT) < $1";
        self.query(sql, &[time.into()]).await.map(drop)
    }
}
