//! Removes deleted text from SQLite's files: from the full-text index, and from the write-ahead log.
//!
//! FTS5 records a deletion as a marker that repeats the deleted words. It drops the marker and the original entry only
//! when it merges them into the index's last level. So a purge rewrites the whole index, unless nothing was deleted
//! from it since the last one. The purges that begin during a rewrite share the next.
//!
//! FTS5's option `secure-delete` is no alternative, as of SQLite 3.51:
//!
//! - A deleted word that began a page stays in `search_words_idx` as that page's key, and only a rewrite replaces keys.
//! - It would have to stay on, because an erasure also covers messages that have expired or were retracted before. It
//!   makes each deletion dozens of times slower, while the writer waits.
//! - With `detail = none`, it corrupts the index when one statement updates several rows.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use vesta_engine::StoreError;

use crate::database::{Connection, Database, Value};
use crate::fault::DatabaseFault;
use crate::store::SqlStore;

/// An index of at most this many messages is rebuilt in one statement. A larger index spans several pages and is merged
/// in steps.
const REBUILD_MESSAGES_MAX: u64 = 5_000;
/// The number of index pages that one merge statement writes.
const PAGES_PER_MERGE_STEP: i64 = 256;
/// The pause between two statements, which lets the writer use the database.
const STATEMENT_PAUSE: Duration = Duration::from_millis(50);
const TRUNCATE_ATTEMPTS: usize = 20;

impl SqlStore {
    /// Removes the remains of deleted rows from SQLite's files. Returns `false` if a long-running reader, such as a
    /// backup, prevents truncating the write-ahead log. Does nothing on PostgreSQL, whose autovacuum reclaims the
    /// space.
    pub async fn purge_deleted(&self) -> Result<bool, StoreError> {
        let database @ Database::Sqlite { .. } = self.reader.ready_database()? else { return Ok(true) };
        let mut connection = database.connect().await?;
        let at_start = count_deletions(&mut connection).await?;
        if at_start.deleted > at_start.purged {
            let _permit = self.index_rewrites.acquire().await.expect("the semaphore is never closed");
            // Another purge may have covered these deletions while this one waited for the permit.
            let current = count_deletions(&mut connection).await?;
            if at_start.deleted > current.purged {
                purge_index(&mut connection).await?;
                connection.execute("UPDATE search_words_deletions SET purged = $1", &[current.deleted.into()]).await?;
            }
        }
        let is_empty = truncate_wal(&mut connection).await?;
        connection.close().await;
        Ok(is_empty)
    }
}

/// Counts the deletions from the full-text index.
#[derive(Default)]
struct Deletions {
    /// All deletions so far.
    deleted: u64,
    /// The deletions that a rewrite has covered.
    purged: u64,
}

async fn count_deletions(connection: &mut Connection) -> Result<Deletions, DatabaseFault> {
    let row = connection.fetch_rows("SELECT deleted, purged FROM search_words_deletions", &[]).await?.pop();
    let Some(row) = row else { return Ok(Deletions::default()) };
    Ok(Deletions { deleted: row.get_u64("deleted")?, purged: row.get_u64("purged")? })
}

/// Rewrites the full-text index, which drops the deleted words.
async fn purge_index(connection: &mut Connection) -> Result<(), DatabaseFault> {
    let sql = "SELECT 1 FROM search_entries LIMIT 1 OFFSET $1";
    let is_small = connection.fetch_rows(sql, &[Value::from_u64(REBUILD_MESSAGES_MAX)]).await?.is_empty();
    if is_small {
        return connection.execute("INSERT INTO search_words (search_words) VALUES ('rebuild')", &[]).await.map(drop);
    }
    merge_index_segments(connection).await?;
    // If all segments were on one level, the merge only moved them up a level. FTS5's structure record then ends with
    // an empty level.
    let sql = "SELECT 1 FROM search_words_data WHERE id = 10 AND substr(block, -2) = x'0000'";
    let is_last_level_empty = !connection.fetch_rows(sql, &[]).await?.is_empty();
    if is_last_level_empty {
        // Add a small segment on the first level, so that the next merge ends on the last level and drops the deletion
        // markers.
        connection.execute("INSERT OR IGNORE INTO search_entries (owner, id, words) VALUES (0, 0, 'x')", &[]).await?;
        connection.execute("DELETE FROM search_entries WHERE owner = 0 AND id = 0", &[]).await?;
        merge_index_segments(connection).await?;
    }
    Ok(())
}

/// Runs FTS5's `optimize` in steps. A negative number of pages begins a merge of all segments, and a positive one
/// continues it.
async fn merge_index_segments(connection: &mut Connection) -> Result<(), DatabaseFault> {
    let mut pages = -PAGES_PER_MERGE_STEP;
    loop {
        let before = total_changes(connection).await?;
        let started = Instant::now();
        let sql = "INSERT INTO search_words (search_words, rank) VALUES ('merge', $1)";
        connection.execute(sql, &[Value::Integer(pages)]).await?;
        // Each written page counts as one changed row, so fewer changes than `PAGES_PER_MERGE_STEP` mean that the merge
        // is complete.
        if total_changes(connection).await? - before < PAGES_PER_MERGE_STEP {
            return Ok(());
        }
        pages = PAGES_PER_MERGE_STEP;
        // After a slow step, a waiting writer polls less often and could miss a short pause.
        sleep(STATEMENT_PAUSE.max(started.elapsed() / 2)).await;
    }
}

async fn total_changes(connection: &mut Connection) -> Result<i64, DatabaseFault> {
    connection
        .fetch_rows("SELECT total_changes() AS changes", &[])
        .await?
        .first()
        .map_or(Ok(0), |row| row.get("changes"))
}

/// Empties the write-ahead log. Returns `false` if the database was busy at every attempt.
async fn truncate_wal(connection: &mut Connection) -> Result<bool, DatabaseFault> {
    // The checkpoint blocks the writer while it waits for readers.
    connection.fetch_rows("PRAGMA busy_timeout = 200", &[]).await?;
    for _ in 0..TRUNCATE_ATTEMPTS {
        if let Some(row) = connection.fetch_rows("PRAGMA wal_checkpoint(TRUNCATE)", &[]).await?.first()
            && row.get_u64("busy")? == 0
        {
            return Ok(true);
        }
        sleep(STATEMENT_PAUSE).await;
    }
    Ok(false)
}
