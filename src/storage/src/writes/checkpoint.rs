//! Runs SQLite checkpoints in the background, copying committed pages from the write-ahead log to the database in small
//! steps.
//!
//! By default, SQLite checkpoints inside the commit that makes the log too long. At 2,000 messages per second, that
//! blocks all writes for about 25 ms twice a second. SQLite still runs that checkpoint to restart the log, but finds
//! little left to copy and sync. Measured 99th-percentile delivery latency is 14 ms with background checkpoints and 31
//! ms without.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tracing::debug;

use crate::database::{Connection, Database};
use crate::fault::DatabaseFault;

/// The number of writes between checkpoints. Under load, this many writes take a few milliseconds. An idle server runs
/// no checkpoints.
pub(crate) const WRITES_PER_CHECKPOINT: usize = 128;

/// The pause after each checkpoint, which leaves the disk to the writer. The last index pages of busy accounts change
/// in nearly every transaction, so the pause amortizes the cost of copying a page over all the messages that changed
/// it.
const CHECKPOINT_PAUSE: Duration = Duration::from_millis(100);

/// Runs a checkpoint whenever the writer signals `due`, until `stop` is cancelled.
pub(crate) async fn run(database: Arc<Database>, due: Arc<Notify>, stop: CancellationToken) {
    let mut connection = None;
    while stop.run_until_cancelled(due.notified()).await.is_some() {
        match checkpoint(&database, connection.take()).await {
            Ok(open) => {
                connection = Some(open);
                sync_to_disk(database.clone()).await;
            }
            // The writer's own checkpoint will do the work, or will also fail and report the error.
            Err(fault) => debug!(reason = %fault, "write-ahead log checkpoint failed"),
        }
        stop.run_until_cancelled(sleep(CHECKPOINT_PAUSE)).await;
    }
    if let Some(connection) = connection {
        connection.close().await;
    }
}

/// Runs one checkpoint on the idle connection, or on a new one. Returns the connection for the next checkpoint.
async fn checkpoint(database: &Database, idle: Option<Connection>) -> Result<Connection, DatabaseFault> {
    let mut connection = match idle {
        Some(connection) => connection,
        None => database.connect().await?,
    };
    connection.fetch_rows("PRAGMA wal_checkpoint(PASSIVE)", &[]).await?;
    Ok(connection)
}

/// Syncs the database file. Restarting the write-ahead log blocks until all copied pages are on disk, so syncing early
/// shortens that wait.
async fn sync_to_disk(database: Arc<Database>) {
    match spawn_blocking(move || database.sync()).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => debug!(reason = %error, "background sync of the database file failed"),
        Err(error) => debug!(reason = %error, "background sync of the database file was interrupted"),
    }
}
