//! Deletes the rows of the index `message_holders` whose messages are gone.
//!
//! A row is obsolete when its store has no message up to the end of its range. A later message lies beyond that range,
//! so its writer adds the row again, whatever it has cached.

use vesta_engine::StoreError;
use vesta_engine::message_store::StoredId;

use crate::database::Value;
use crate::store::SqlStore;

const STORES_PER_STEP: u64 = 100;

/// Skips locked rows, so it cannot deadlock with a writer.
const DELETE_ON_POSTGRES: &str = "DELETE FROM message_holders WHERE ctid = ANY (ARRAY(\
    SELECT ctid FROM message_holders h WHERE owner BETWEEN $1 AND $2 AND last_id < $3 \
    AND NOT EXISTS (SELECT FROM log_entries e WHERE e.owner = h.owner AND e.id <= h.last_id OFFSET 0) \
    FOR UPDATE SKIP LOCKED))";

const DELETE_ON_SQLITE_OR_WORKERS: &str = "DELETE FROM message_holders AS h WHERE owner BETWEEN $1 AND $2 AND last_id < $3 \
    AND NOT EXISTS (SELECT 1 FROM log_entries e WHERE e.owner = h.owner AND e.id <= h.last_id)";

impl SqlStore {
    /// Deletes the obsolete rows of the next few stores, from the number `first_store` on. Returns the number at which
    /// to continue. No message that is still being written may have an id below `before`.
    pub async fn expire_message_holders(&self, first_store: u64, before: StoredId) -> Result<Option<u64>, StoreError> {
        let stores = self.message_stores_from(first_store, STORES_PER_STEP).await?;
        let Some(last) = stores.last() else { return Ok(None) };
        let values = [first_store, last.number, before.0].map(Value::from_u64);
        let sql = self.for_dialect(DELETE_ON_POSTGRES, DELETE_ON_SQLITE_OR_WORKERS);
        let on_workers = |_| self.reader.fetch_archive_rows(DELETE_ON_SQLITE_OR_WORKERS, &values);
        self.reader.by_layout(self.reader.fetch_rows(sql, &values), on_workers).await?;
        Ok(Some(last.number + 1))
    }
}
