//! Updates the cached rows of the run-time settings, and reads only those that have changed.
//!
//! Triggers log each change in `settings_changes`. An entry names a row by its `changed_at`, before or after the
//! change, so that the log holds no address. The cache replaces all of its rows that have a logged time. If the log no
//! longer has the cache's last entry, as after many changes or a restore, all rows are read again.

use std::collections::BTreeSet;
use std::sync::Arc;

use vesta_engine::StoreError;

use crate::database::Row;
use crate::store::SqlStore;
use crate::store::settings_cache::{CachedSettings, Fingerprint, StoredSetting};

/// The log from the entry `$1` on, and the present rows for the later entries. One statement sees both at one moment.
const SELECT_CHANGES: &str = "SELECT number, nonce, changed_at, '' AS scope, '' AS key, '' AS value \
    FROM settings_changes WHERE number >= $1 \
    UNION ALL SELECT 0, 0, changed_at, scope, key, value FROM runtime_settings \
    WHERE changed_at IN (SELECT changed_at FROM settings_changes WHERE number > $1)";

const EMPTY_LOG: Fingerprint = (0, 0);

fn read_setting(row: &Row) -> Result<StoredSetting, StoreError> {
    Ok(StoredSetting {
        scope: row.text("scope")?,
        key: row.text("key")?,
        value: row.text("value")?,
        changed_at: row.number("changed_at")?,
    })
}

fn read_fingerprint(row: &Row) -> Result<Fingerprint, StoreError> {
    Ok((row.number("number")?, row.number("nonce")?))
}

impl SqlStore {
    /// A pair of numbers that changes with each change of the settings. Reading it costs one row.
    pub async fn settings_fingerprint(&self) -> Result<(u64, u64), StoreError> {
        let sql = "SELECT number, nonce FROM settings_changes ORDER BY number DESC LIMIT 1";
        self.query(sql, &[]).await?.first().map_or(Ok(EMPTY_LOG), read_fingerprint)
    }

    /// The current rows, with their secrets as stored.
    pub(crate) async fn stored_settings(&self) -> Result<Vec<StoredSetting>, StoreError> {
        let cached = self.settings_cache.lock().clone();
        let updated = match cached {
            Some(cached) => self.update_settings(cached).await?,
            None => None,
        };
        let current = match updated {
            Some(updated) => updated,
            None => self.read_all_settings().await?,
        };
        *self.settings_cache.lock() = Some(current.clone());
        Ok(current.rows.clone())
    }

    async fn read_all_settings(&self) -> Result<Arc<CachedSettings>, StoreError> {
        let fingerprint = self.settings_fingerprint().await?;
        let sql = "SELECT scope, key, value, changed_at FROM runtime_settings ORDER BY scope, key";
        let rows = self.query(sql, &[]).await?.iter().map(read_setting).collect::<Result<_, _>>()?;
        Ok(Arc::new(CachedSettings { fingerprint, rows }))
    }

    /// Applies the logged changes. `None` if the log does not reach back to the cached rows.
    async fn update_settings(&self, cached: Arc<CachedSettings>) -> Result<Option<Arc<CachedSettings>>, StoreError> {
        let (cached_number, _) = cached.fingerprint;
        let mut is_in_log = false;
        let mut newest = cached.fingerprint;
        let mut changed_times = BTreeSet::new();
        let mut rows = Vec::new();
        for row in self.query(SELECT_CHANGES, &[cached_number.into()]).await? {
            let fingerprint @ (number, _) = read_fingerprint(&row)?;
            if number == 0 {
                rows.push(read_setting(&row)?);
            } else if fingerprint == cached.fingerprint {
                is_in_log = true;
            } else {
                changed_times.insert(row.number("changed_at")?);
                newest = newest.max(fingerprint);
            }
        }
        let is_complete = is_in_log || newest == EMPTY_LOG;
        if !is_complete {
            return Ok(None);
        }
        if changed_times.is_empty() {
            return Ok(Some(cached));
        }
        rows.extend(cached.rows.iter().filter(|it| !changed_times.contains(&it.changed_at)).cloned());
        rows.sort_by(|a, b| (&a.scope, &a.key).cmp(&(&b.scope, &b.key)));
        Ok(Some(Arc::new(CachedSettings { fingerprint: newest, rows })))
    }
}
