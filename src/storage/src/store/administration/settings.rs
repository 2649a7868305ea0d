//! The SQL for run-time settings, domains and bans.

use vesta_engine::StoreError;

use crate::database::{Database, OPERATION_TIMEOUT, Value};
use crate::fault::DatabaseFault;
use crate::store::SqlStore;
pub use crate::store::settings_cache::StoredSetting;

const DELETE_SETTING: &str = "DELETE FROM runtime_settings WHERE scope = $1 AND key = $2";
const UPSERT_SETTING: &str = "INSERT INTO runtime_settings (scope, key, value, changed_at) VALUES ($1, $2, $3, $4) \
    ON CONFLICT (scope, key) DO UPDATE SET value = excluded.value, changed_at = excluded.changed_at";

impl SqlStore {
    /// All run-time settings, sorted by scope and key. A random value stands in for a secret that cannot be decrypted.
    pub async fn settings(&self) -> Result<Vec<StoredSetting>, StoreError> {
        let mut settings = self.stored_settings().await?;
        self.decrypt_settings(&mut settings).await?;
        Ok(settings)
    }

    /// Writes a setting, or deletes it if `value` is `None`.
    pub async fn put_setting(&self, scope: &str, key: &str, value: Option<&str>, now: u64) -> Result<(), StoreError> {
        let Some(value) = value else {
            return self.query(DELETE_SETTING, &[scope.into(), key.into()]).await.map(drop);
        };
        let value = self.encrypt_setting(scope, key, value).await?;
        self.query(UPSERT_SETTING, &[scope.into(), key.into(), value.as_str().into(), now.into()]).await.map(drop)
    }

    /// Like [`SqlStore::put_setting`], for several keys in one transaction.
    pub async fn put_settings(
        &self,
        scope: &str,
        changes: &[(&str, Option<&str>)],
        now: u64,
    ) -> Result<(), StoreError> {
        if let &[(key, value)] = changes {
            return self.put_setting(scope, key, value, now).await;
        }
        let mut rows = Vec::new();
        for &(key, value) in changes {
            let stored = match value {
                Some(text) => Some(self.encrypt_setting(scope, key, text).await?),
                None => None,
            };
            rows.push((key, stored));
        }
        // Concurrent transactions lock their rows in the same order, so they cannot deadlock.
        rows.sort_by_key(|(key, _)| *key);
        let database = self.reader.ready_database()?;
        let transaction = write_settings(database, scope, &rows, now);
        tokio::time::timeout(OPERATION_TIMEOUT, transaction)
            .await
            .map_err(|_| DatabaseFault::timed_out("a transaction"))?
    }

    /// Deletes the bans that ended before this time.
    pub async fn delete_bans_before(&self, time: u64) -> Result<(), StoreError> {
        // A ban's value is its end in milliseconds. The `CASE` keeps the cast away from other settings, because the
        // database may evaluate the two conditions in either order.
        let sql = "DELETE FROM runtime_settings WHERE key = 'ban' AND CAST(CASE key WHEN 'ban' THEN value END AS BIGINT) < $1";
        self.query(sql, &[time.into()]).await.map(drop)
    }

    /// Deletes a host that was added at run time, with its settings and the roles and tokens that are limited to it.
    pub async fn remove_host(&self, host: &str) -> Result<(), StoreError> {
        for sql in [
            "DELETE FROM admin_roles WHERE domain = $1",
            "DELETE FROM sso_roles WHERE domain = $1",
            "DELETE FROM directory_state WHERE domain = $1",
            "DELETE FROM group_changes WHERE domain IN ($1, 'roster-groups.' || $1)",
            "DELETE FROM admin_tokens WHERE domain = $1",
            "DELETE FROM runtime_settings WHERE scope = $1 AND key <> 'ban'",
        ] {
            self.reader.fetch_rows(sql, &[Value::Text(host)]).await?;
        }
        Ok(())
    }
}

/// Writes keys with their stored values in one transaction, on a connection of its own. `None` deletes a key.
async fn write_settings(
    database: &Database,
    scope: &str,
    rows: &[(&str, Option<String>)],
    now: u64,
) -> Result<(), StoreError> {
    let scope = Value::Text(scope);
    let now = Value::from_u64(now);
    let mut connection = database.connect().await?;
    connection.begin().await?;
    for (key, value) in rows {
        let key = Value::Text(key);
        match value {
            Some(text) => connection.execute(UPSERT_SETTING, &[scope, key, Value::Text(text), now]).await?,
            None => connection.execute(DELETE_SETTING, &[scope, key]).await?,
        };
    }
    connection.commit().await?;
    connection.close().await;
    Ok(())
}
