//! The SQL of backups. A snapshot is an SQLite file, whichever database it was taken from.
//!
//! | module | subject |
//! |---|---|
//! | `sqlite` | reads and checks a snapshot |
//! | `postgres` | takes a snapshot of PostgreSQL, and restores one |
//! | `dump` | copies PostgreSQL's tables to SQLite |

mod dump;
mod postgres;
mod sqlite;

pub use postgres::PostgresDatabase;
pub use sqlite::SqliteFile;
use vesta_engine::{StoreError, Timestamp};

use super::copy::CopyError;
use crate::database::SQLITE_MIGRATIONS;
use crate::fault::OpenError;
use crate::store::SqlStore;

/// The row of `deployment_secrets` with the time of the last complete backup of PostgreSQL.
const LAST_BACKUP_KEY: &str = "last-backup";
const SELECT_SCHEMA_VERSION: &str = "SELECT COALESCE(MAX(version), 0) FROM _sqlx_migrations";
const SELECT_HAS_DATA: &str = "SELECT EXISTS (SELECT 1 FROM account_data WHERE account = $1 AND key = $2)";

/// Why a database cannot be backed up, checked or restored.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SnapshotError {
    /// The database cannot be reached or migrated.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// A statement has failed.
    #[error(transparent)]
    Sql(#[from] sqlx::Error),
    /// A copy has failed.
    #[error(transparent)]
    Copy(#[from] CopyError),
    /// SQLite's check has found a fault.
    #[error("the database is damaged: {0}")]
    Damaged(String),
    /// The database has none of Vesta's tables.
    #[error("the database has no tables of Vesta; check storage.url")]
    NoSchema,
    /// Citus has moved messages while they were read.
    #[error("Citus has moved a shard during the backup; run the backup again after the distribution or rebalancing")]
    ShardsMoved,
    /// A newer release has migrated the database.
    #[error("the database has schema {found}, and this release knows only up to {known}; use the newer release")]
    NewerSchema {
        /// The database's last migration.
        found: i64,
        /// This release's last migration.
        known: i64,
    },
}

type Result<T> = std::result::Result<T, SnapshotError>;

/// Both dialects number their migrations alike.
fn refuse_newer_schema(found: i64) -> Result<()> {
    let known = SQLITE_MIGRATIONS.iter().map(|migration| migration.version).max().unwrap_or(0);
    if found > known { Err(SnapshotError::NewerSchema { found, known }) } else { Ok(()) }
}

impl SqlStore {
    /// The time that [`PostgresDatabase::record_backup`] has stored.
    pub async fn last_backup(&self) -> std::result::Result<Option<Timestamp>, StoreError> {
        let value = self.find_deployment_secret(LAST_BACKUP_KEY).await?;
        let Some(bytes) = value else { return Ok(None) };
        let Ok(bytes) = bytes.try_into() else { return Ok(None) };
        Ok(Some(Timestamp(u64::from_be_bytes(bytes))))
    }
}
