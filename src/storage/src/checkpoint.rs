//! SQLite's checkpoints, beside the writer: what is committed is copied from the write-ahead log to the database a little at a time.
//!
//! Left to itself, SQLite does so within the commit that makes the log too long: at 2,000 messages a second twice a second, for some 25 ms
//! in which nothing else is written. It still does, to begin the log anew, but finds little left to copy and to sync. Measured: the 99th
//! percentile of delivery fell from 31 ms to 14.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tracing::debug;

use crate::database::Database;

/// After so many writes there is something to copy: the pages of some milliseconds under load, and nothing at all of a quiet hour.
pub(crate) const EVERY: usize = 128;

/// How long the disk is left to the writer after each copy. The last pages of busy accounts' indexes change with nearly every transaction: what one
/// costs here is shared by all the messages that changed it meanwhile.
const PAUSE: Duration = Duration::from_millis(100);

/// Copies whenever the writer says that something is `due`, until `stop` is cancelled.
pub(crate) async fn run(database: Arc<Database>, due: Arc<Notify>, stop: CancellationToken) {
    let mut connection = None;
    while stop.run_until_cancelled(due.notified()).await.is_some() {
        let open = match connection.take() {
            Some(open) => Ok(open),
            None => database.connect().await,
        };
        let copied = match open {
            Ok(mut open) => open.rows("PRAGMA wal_checkpoint(PASSIVE)", &[]).await.map(|_| open),
            Err(fault) => Err(fault),
        };
        match copied {
            Ok(open) => {
                connection = Some(open);
                bring_to_disk(database.clone()).await;
            }
            // The writer does it, or fails as well and says so.
            Err(fault) => debug!(reason = %fault, "write-ahead log checkpoint failed"),
        }
        stop.run_until_cancelled(sleep(PAUSE)).await;
    }
    if let Some(connection) = connection {
        connection.close().await;
    }
}

/// Who begins the log anew has to wait until all that was copied is on the disk: that much less is left for then.
async fn bring_to_disk(database: Arc<Database>) {
    match spawn_blocking(move || database.sync()).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => debug!(reason = %error, "background sync of the database file failed"),
        Err(error) => debug!(reason = %error, "background sync of the database file was interrupted"),
    }
}
