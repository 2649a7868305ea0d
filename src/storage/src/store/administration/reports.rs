//! Stores the last known state of each bridge and of each host's user directory synchronization. The contents are
//! opaque to the store.

use vesta_engine::StoreError;

use crate::store::SqlStore;

impl SqlStore {
    /// Replaces a bridge's stored status report.
    pub async fn put_bridge_report(&self, domain: &str, report: &str, now: u64) -> Result<(), StoreError> {
        let sql = "INSERT INTO bridge_reports (domain, report, reported_at) VALUES ($1, $2, $3) \
                   ON CONFLICT (domain) DO UPDATE SET report = excluded.report, reported_at = excluded.reported_at";
        self.query(sql, &[domain.into(), report.into(), now.into()]).await.map(drop)
    }

    /// Each bridge's domain, its latest report, and the report's time.
    pub async fn bridge_reports(&self) -> Result<Vec<(String, String, u64)>, StoreError> {
        let rows = self.query("SELECT domain, report, reported_at FROM bridge_reports ORDER BY domain", &[]).await?;
        rows.iter().map(|row| Ok((row.text("domain")?, row.text("report")?, row.number("reported_at")?))).collect()
    }

    /// The state of a host's directory synchronization.
    pub async fn directory_sync_state(&self, host: &str) -> Result<Option<String>, StoreError> {
        let rows = self.query("SELECT state FROM directory_state WHERE domain = $1", &[host.into()]).await?;
        rows.first().map(|row| row.text("state")).transpose()
    }

    /// A number that changes with [`SqlStore::directory_sync_state`]. `None` if no change has been logged.
    pub async fn directory_sync_version(&self, host: &str) -> Result<Option<u64>, StoreError> {
        let sql = "SELECT change_id FROM group_changes WHERE entity = $1 AND part = 'directory'";
        self.query(sql, &[host.into()]).await?.first().map(|row| row.number("change_id")).transpose()
    }

    /// Replaces the state of a host's directory synchronization.
    pub async fn put_directory_sync_state(&self, host: &str, state: &str) -> Result<(), StoreError> {
        let sql = "INSERT INTO directory_state (domain, state) VALUES ($1, $2) ON CONFLICT (domain) DO UPDATE SET state = excluded.state";
        self.query(sql, &[host.into(), state.into()]).await.map(drop)
    }
}
