//! Deletes virtual hosts that were added at run time.

use vesta_engine::StoreError;

use crate::SqlStore;
use crate::database::Value;

impl SqlStore {
    /// Deletes a host that was added at run time, with its settings and the roles and tokens that are limited to it.
    pub async fn remove_host(&self, host: &str) -> Result<(), StoreError> {
        for sql in [
            "DELETE FROM admin_roles WHERE domain = $1",
            "DELETE FROM sso_roles WHERE domain = $1",
            "DELETE FROM directory_state WHERE domain = $1",
            "DELETE FROM admin_tokens WHERE domain = $1",
            "DELETE FROM runtime_settings WHERE scope = $1 AND key <> 'ban'",
        ] {
            self.reader.fetch_rows(sql, &[Value::Text(host)]).await?;
        }
        Ok(())
    }
}
