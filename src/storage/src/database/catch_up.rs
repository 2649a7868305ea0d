//! Waits until a replica has replayed all that the primary has committed.
//!
//! The check compares positions in the write-ahead log (WAL), so neither clocks nor an idle primary affect it. It runs
//! on the connection that the read will use, because one address may lead to several replicas.

use std::time::Duration;

use sqlx::pool::PoolConnection;
use sqlx::{Postgres, Row};
use tokio::time::{Instant, sleep};

use super::pool::Pool;
use crate::fault::DatabaseFault;

/// How long a read waits for a replica before it goes to the primary.
const WAIT_MAX: Duration = Duration::from_millis(200);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Selects a [`WalPosition`]. With `synchronous_commit = off`, a commit is visible before it is flushed, so the insert
/// position is used. The identity includes a table's OID, which tells schemas apart.
const SELECT_POSITION: &str = "SELECT pg_is_in_recovery() AS is_standby, \
    (CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() \
          WHEN current_setting('synchronous_commit') = 'off' THEN pg_current_wal_insert_lsn() \
          ELSE pg_current_wal_flush_lsn() END - '0/0')::bigint AS wal_bytes, \
    concat_ws(' ', system_identifier, current_database(), to_regclass('accounts')::oid) AS identity, \
    current_setting('citus.use_secondary_nodes', true) IS NOT DISTINCT FROM 'always' AS reads_other_standbys \
    FROM pg_control_system()";

/// Why a replica cannot serve a read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Unusable {
    #[error("it is a primary")]
    Primary,
    #[error("it lags {0} bytes behind the primary")]
    Lagging(i64),
    #[error("it is not a physical standby of the database in storage.url")]
    Foreign,
    #[error("it reads from the standbys of Citus workers, whose lag is unknown. Set citus.use_secondary_nodes = never")]
    UnknownLag,
    #[error(transparent)]
    Fault(#[from] DatabaseFault),
}

/// The position of one server in its write-ahead log, and the facts that decide whether two positions are comparable.
struct WalPosition {
    is_standby: bool,
    /// The bytes that a primary has committed, or that a standby has replayed.
    wal_bytes: i64,
    /// The cluster, database and schema.
    identity: String,
    /// Whether Citus sends this server's reads to the standbys of its workers.
    reads_other_standbys: bool,
}

impl WalPosition {
    async fn read(pool: &Pool, connection: &mut PoolConnection<Postgres>) -> Result<Self, DatabaseFault> {
        let row = pool.probe(connection, SELECT_POSITION).await?;
        Ok(Self {
            is_standby: row.try_get("is_standby")?,
            wal_bytes: row.try_get("wal_bytes")?,
            identity: row.try_get("identity")?,
            reads_other_standbys: row.try_get("reads_other_standbys")?,
        })
    }

    async fn of_primary(primary: &Pool) -> Result<Self, DatabaseFault> {
        let position = Self::read(primary, &mut primary.acquire().await?).await?;
        if position.is_standby {
            return Err(DatabaseFault::Unavailable("the primary has become a standby".into()));
        }
        Ok(position)
    }

    /// How many bytes this server has to replay to reach `primary`. Negative if it is ahead.
    fn lag_behind(&self, primary: &Self) -> Result<i64, Unusable> {
        if self.identity != primary.identity {
            return Err(Unusable::Foreign);
        }
        if !self.is_standby {
            return Err(Unusable::Primary);
        }
        if self.reads_other_standbys {
            return Err(Unusable::UnknownLag);
        }
        Ok(primary.wal_bytes - self.wal_bytes)
    }
}

/// A connection to `replica` that sees every commit from before this call.
pub(crate) async fn acquire(replica: &Pool, primary: &Pool) -> Result<PoolConnection<Postgres>, Unusable> {
    let required = WalPosition::of_primary(primary).await?;
    let mut connection = replica.acquire().await?;
    let deadline = Instant::now() + WAIT_MAX;
    loop {
        let replayed = WalPosition::read(replica, &mut connection).await?;
        let lag = replayed.lag_behind(&required)?;
        if lag > 0 {
            if Instant::now() >= deadline {
                return Err(Unusable::Lagging(lag));
            }
            sleep(POLL_INTERVAL).await;
            continue;
        }
        // The primary may have advanced since `required`, so it is asked again. A standby that is still ahead of it
        // follows a former primary or a restored copy.
        if lag < 0 && replayed.wal_bytes > WalPosition::of_primary(primary).await?.wal_bytes {
            return Err(Unusable::Foreign);
        }
        return Ok(connection);
    }
}
