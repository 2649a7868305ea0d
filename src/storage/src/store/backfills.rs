//! The progress of backfills, which add the data of earlier releases to new index tables in the background.

use vesta_engine::StoreError;

use super::SqlStore;

impl SqlStore {
    /// Where a backfill continues: empty at its start, and `None` once it is complete.
    pub async fn backfill_position(&self, name: &str) -> Result<Option<String>, StoreError> {
        let row =
            self.reader.fetch_optional_row("SELECT position FROM backfills WHERE name = $1", &[name.into()]).await?;
        match row {
            Some(row) => row.optional_text("position"),
            // A backfill has no row until its first step.
            None => Ok(Some(String::new())),
        }
    }

    /// Whether a backfill is complete, so that its index can replace a scan.
    pub async fn is_backfilled(&self, name: &str) -> Result<bool, StoreError> {
        Ok(self.backfill_position(name).await?.is_none())
    }

    /// Moves a backfill's position, unless it is no longer at `from`.
    pub async fn advance_backfill(&self, name: &str, from: &str, to: Option<&str>) -> Result<(), StoreError> {
        let sql = match from {
            "" => "INSERT INTO backfills (name, position) SELECT $1, $3 WHERE $2 = '' ON CONFLICT DO NOTHING",
            _ => "UPDATE backfills SET position = $3 WHERE name = $1 AND position = $2",
        };
        self.query(sql, &[name.into(), from.into(), to.into()]).await.map(drop)
    }
}
