//! The cache epoch: a counter that rises when account data is changed without going through the shard leaders, as in an import. Routers
//! poll it, and drop their caches of offline accounts when it changes.

use vesta_engine::StoreError;

use super::SqlStore;

pub(crate) const INCREMENT_EPOCH: &str = "INSERT INTO deployment_counters (name, value) VALUES ('cache_epoch', 1) \
                                ON CONFLICT (name) DO UPDATE SET value = deployment_counters.value + 1";

impl SqlStore {
    /// The current cache epoch. Routers drop their caches of offline accounts when it changes.
    pub async fn cache_epoch(&self) -> Result<u64, StoreError> {
        let rows = self.query("SELECT value FROM deployment_counters WHERE name = 'cache_epoch'", &[]).await?;
        rows.first().map_or(Ok(0), |row| row.number("value"))
    }

    /// Makes all routers drop their caches of offline accounts.
    pub async fn increment_cache_epoch(&self) -> Result<(), StoreError> {
        self.reader.fetch_rows(INCREMENT_EPOCH, &[]).await.map(drop)
    }
}
