//! Estimates how many bytes of messages each owner has, without reading the whole archive.

use std::collections::HashMap;

use vesta_engine::StoreError;

use super::state::{self, BACKGROUND};
use crate::database::{Database, Value};
use crate::store::SqlStore;

/// An archive is sampled if it is at least this many times as large as the sample.
const SAMPLES_PER_ARCHIVE_MIN: u64 = 4;

/// Estimated bytes of messages by owner. Only sums over many messages are accurate.
pub struct ArchiveSample(HashMap<u64, u64>);

impl ArchiveSample {
    pub(crate) fn bytes_of(&self, owners: &[u64]) -> u64 {
        owners.iter().filter_map(|owner| self.0.get(owner)).sum()
    }
}

impl SqlStore {
    /// Reads about `sample_bytes` of random pages of the archive. Returns `None` if it is small enough to read whole,
    /// and on SQLite.
    pub async fn sample_archive(&self, sample_bytes: u64) -> Result<Option<ArchiveSample>, StoreError> {
        let database @ Database::Postgres(_) = self.reader.ready_database()? else { return Ok(None) };
        let archive_bytes: u64 = state::partitions(database).await?.iter().map(|it| it.bytes).sum();
        let scale = archive_bytes / sample_bytes.max(1);
        if scale < SAMPLES_PER_ARCHIVE_MIN {
            return Ok(None);
        }
        let sql = "SELECT owner::bigint AS owner, SUM(length(stanza))::bigint AS bytes \
                   FROM log_entries TABLESAMPLE SYSTEM (100.0 / $1::bigint) REPEATABLE (0) GROUP BY 1";
        let rows =
            self.reader.prefer_replica().fetch_archive_rows_with(&BACKGROUND, sql, &[Value::from_u64(scale)]).await?;
        let estimates = rows.iter().map(|row| Ok((row.get_u64("owner")?, row.get_u64("bytes")? * scale)));
        Ok(Some(ArchiveSample(estimates.collect::<Result<_, StoreError>>()?)))
    }
}
