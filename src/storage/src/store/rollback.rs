//! The rows that reveal a *rollback*: the loss of committed writes, through a restore or a failover to a lagging
//! standby.
//!
//! Each router keeps raising its own *progress* row, and remembers the value. A lower value in the database proves a
//! rollback. The rows are in the table `deployment_secrets`, because a backup of any release has that table. No
//! statement here is retried.

use vesta_engine::{StoreError, Timestamp};

use super::SqlStore;
use crate::database::Database;
pub use crate::database::migrations::INCOMPLETE;
use crate::database::migrations::SELECT_IF_BEING_RESTORED;
use crate::store::message_holders::backfill::RESTART_BACKFILL;

const ROLLBACK_KEY: &str = "rollback";

/// The last rollback that a router has detected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rollback {
    /// Raft state of an earlier generation refers to lost writes.
    pub generation: u64,
    /// When the rollback was recorded.
    pub recorded_at: Timestamp,
    /// The number of rollbacks so far, including this one.
    pub count: u64,
}

impl Rollback {
    fn encode(self) -> Vec<u8> {
        [self.generation, self.recorded_at.0, self.count].map(u64::to_be_bytes).concat()
    }

    fn decode(bytes: &[u8]) -> Result<Self, StoreError> {
        Ok(Self {
            generation: number_at(bytes, 0)?,
            recorded_at: Timestamp(number_at(bytes, 1)?),
            count: number_at(bytes, 2)?,
        })
    }
}

/// Reads one of the big-endian 64-bit numbers that a row consists of.
fn number_at(bytes: &[u8], index: usize) -> Result<u64, StoreError> {
    let (numbers, _rest) = bytes.as_chunks();
    let number = numbers.get(index).copied().map(u64::from_be_bytes);
    number.ok_or_else(|| StoreError::Broken("a rollback or progress row of deployment_secrets is too short".into()))
}

/// The rows that place a database in a deployment's history.
#[derive(Default)]
pub struct Position {
    /// One router's progress, or 0 if it has no row.
    pub progress: u64,
    /// The bootstrap marker of the cluster that the database belongs to.
    pub bootstrap_marker: Option<Vec<u8>>,
    /// The last recorded rollback.
    pub rollback: Option<Rollback>,
}

impl SqlStore {
    /// Reads the position in one statement. The arguments name the rows with the progress and the bootstrap marker.
    pub async fn position(&self, progress_key: &str, marker_key: &str) -> Result<Position, StoreError> {
        let sql = "SELECT name, value FROM deployment_secrets WHERE name IN ($1, $2, $3)";
        let mut position = Position::default();
        for row in self.query(sql, &[progress_key.into(), marker_key.into(), ROLLBACK_KEY.into()]).await? {
            let value = row.bytes("value")?;
            match row.text("name")?.as_str() {
                ROLLBACK_KEY => position.rollback = Some(Rollback::decode(&value)?),
                name if name == progress_key => position.progress = number_at(&value, 0)?,
                _ => position.bootstrap_marker = Some(value),
            }
        }
        Ok(position)
    }

    /// Sets a progress row to `to` if it still holds `from`, and returns whether it did.
    pub async fn advance_progress(&self, key: &str, from: u64, to: u64) -> Result<bool, StoreError> {
        let from_bytes = from.to_be_bytes();
        // A router without progress has no row yet.
        let expected = if from > 0 { Some(&from_bytes[..]) } else { None };
        let outcome = self.replace_deployment_secret(key, expected, &to.to_be_bytes()).await;
        if let Err(StoreError::Unavailable(cause) | StoreError::Broken(cause)) = &outcome {
            self.reader.retry_policy.write_failures.record(cause);
        }
        outcome
    }

    /// The last recorded rollback.
    pub async fn last_rollback(&self) -> Result<Option<Rollback>, StoreError> {
        let rows = self.query("SELECT value FROM deployment_secrets WHERE name = $1", &[ROLLBACK_KEY.into()]).await?;
        rows.first().map(|row| Rollback::decode(&row.bytes("value")?)).transpose()
    }

    /// Records a rollback unless another router has replaced `previous` first, and returns whether it did.
    pub async fn record_rollback(&self, previous: Option<Rollback>, new: Rollback) -> Result<bool, StoreError> {
        if self.reader.is_archive_distributed().await? {
            self.retire_lost_owner_numbers().await?;
        }
        // A writer may have cached rows of `message_holders` that are lost, so the backfill starts again. A dump of an
        // earlier release has no `backfills` table until the routers restart and migrate it.
        let find_table = self.for_dialect("SELECT 1 WHERE to_regclass('backfills') IS NOT NULL", "SELECT 1");
        if !self.query(find_table, &[]).await?.is_empty() {
            self.query(RESTART_BACKFILL, &[]).await?;
        }
        self.replace_deployment_secret(ROLLBACK_KEY, previous.map(Rollback::encode).as_deref(), &new.encode()).await
    }

    /// After a rollback, Citus workers still have the messages of accounts that the coordinator has lost. A new account
    /// must not get the owner number of such messages. So this adds each missing number to `logs` without an account,
    /// like the message store of a removed account, which is then pruned. Each new row advances the sequence with
    /// `nextval`, because `setval` would need more rights.
    ///
    /// Reused numbers can be far apart, so this adds at most 100,000. Each new number is also checked on its worker.
    async fn retire_lost_owner_numbers(&self) -> Result<(), StoreError> {
        let sql = "SELECT CAST(COALESCE(MAX(owner), 0) AS BIGINT) AS last FROM log_entries";
        let rows = self.reader.fetch_archive_rows(sql, &[]).await?;
        let last = rows.first().map_or(Ok(0), |row| row.get_u64("last"))?;
        let sql = "INSERT INTO logs (number) OVERRIDING SYSTEM VALUE \
                   SELECT generate_series((SELECT GREATEST(MAX(number)::bigint, $1 - 100000, 0) + 1 FROM logs), $1) \
                   ON CONFLICT DO NOTHING \
                   RETURNING nextval(pg_get_serial_sequence('logs', 'number'))";
        self.query(sql, &[last.into()]).await.map(drop)
    }

    /// Sets a deployment secret if it has the `expected` value, or is missing for `None`. Returns whether it did.
    pub async fn replace_deployment_secret(
        &self,
        name: &str,
        expected: Option<&[u8]>,
        new: &[u8],
    ) -> Result<bool, StoreError> {
        let update = "UPDATE deployment_secrets SET value = $2 WHERE name = $1 AND value = $3 RETURNING name";
        let insert =
            "INSERT INTO deployment_secrets (name, value) VALUES ($1, $2) ON CONFLICT (name) DO NOTHING RETURNING name";
        let rows = match expected {
            Some(expected) => self.query(update, &[name.into(), new.into(), expected.into()]).await?,
            None => self.query(insert, &[name.into(), new.into()]).await?,
        };
        Ok(!rows.is_empty())
    }

    /// Whether `pg_restore` is connected or the schema is incomplete.
    pub async fn is_being_restored(&self) -> Result<bool, StoreError> {
        Ok(self.is_shared() && !self.query(SELECT_IF_BEING_RESTORED, &[]).await?.is_empty())
    }

    /// Whether the database is a server, which other machines can write to.
    pub fn is_shared(&self) -> bool {
        matches!(*self.database, Database::Postgres(_))
    }

    /// Returns once this process has written accounts' data or run an audited command since the last call. Only one
    /// task may wait.
    pub async fn wait_for_change(&self) {
        self.changed.notified().await;
    }
}
