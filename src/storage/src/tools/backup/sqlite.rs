//! Reads and checks an SQLite file without migrating it.

use std::path::Path;

use futures_util::TryStreamExt;
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{ConnectOptions, Connection, Executor, Row, SqliteConnection};

use super::{Result, SELECT_HAS_DATA, SELECT_SCHEMA_VERSION, SnapshotError, refuse_newer_schema};
use crate::store::secrets::{DATA_KEY_ROW, decrypt_data_key};

/// A connection to an existing SQLite file.
pub struct SqliteFile(SqliteConnection);

impl SqliteFile {
    /// Opens a file for reading and writing.
    pub async fn open(path: &Path) -> Result<Self> {
        Ok(Self(SqliteConnectOptions::new().filename(path).connect().await?))
    }

    /// Opens a file that nothing writes to. Creates no file beside it, and ignores a write-ahead log.
    pub async fn open_immutable(path: &Path) -> Result<Self> {
        Ok(Self(SqliteConnectOptions::new().filename(path).read_only(true).immutable(true).connect().await?))
    }

    /// Checks every page and index. Rows without their account pass: the `sqlite3` shell leaves them, and a server runs
    /// with them.
    pub async fn check_integrity(&mut self) -> Result<()> {
        let finding: String = self.0.fetch_one("PRAGMA integrity_check(1)").await?.try_get(0)?;
        if finding != "ok" {
            return Err(SnapshotError::Damaged(finding.replace('\n', " ")));
        }
        Ok(())
    }

    /// Checks that this release knows the schema.
    pub async fn check_schema(&mut self) -> Result<()> {
        refuse_newer_schema(self.0.fetch_one(SELECT_SCHEMA_VERSION).await?.try_get(0)?)
    }

    /// Calls `visit` with the account, key and value of all data whose key begins with `prefix`.
    pub async fn for_each_data(&mut self, prefix: &str, mut visit: impl FnMut(&str, &str, &[u8])) -> Result<()> {
        let sql = "SELECT account, key, value FROM account_data WHERE key >= $1 AND key < $1 || char(0x10FFFF)";
        let mut rows = sqlx::query(sql).bind(prefix).fetch(&mut self.0);
        while let Some(row) = rows.try_next().await? {
            visit(row.try_get(0)?, row.try_get(1)?, row.try_get(2)?);
        }
        Ok(())
    }

    /// Why a key file cannot decrypt the secrets, if they are encrypted.
    pub async fn key_fault(&mut self, key_file: &Path) -> Result<Option<String>> {
        let query = sqlx::query_scalar("SELECT value FROM deployment_secrets WHERE name = $1").bind(DATA_KEY_ROW);
        let stored: Option<Vec<u8>> = query.fetch_optional(&mut self.0).await?;
        Ok(stored.and_then(|it| decrypt_data_key(key_file, &it).err()))
    }

    /// Whether an account has data with this key.
    pub async fn has_data(&mut self, account: &str, key: &str) -> Result<bool> {
        Ok(sqlx::query_scalar(SELECT_HAS_DATA).bind(account).bind(key).fetch_one(&mut self.0).await?)
    }

    /// Deletes an account's data with this key.
    pub async fn remove_data(&mut self, account: &str, key: &str) -> Result<()> {
        let sql = "DELETE FROM account_data WHERE account = $1 AND key = $2";
        sqlx::query(sql).bind(account).bind(key).execute(&mut self.0).await?;
        Ok(())
    }

    /// Moves the write-ahead log into the file, so that the file alone holds all data. Fails if another process has the
    /// file open. A corrupt file is left as it is.
    pub async fn merge_write_ahead_log(path: &Path) -> Result<()> {
        let options = SqliteConnectOptions::new().filename(path).pragma("journal_mode", "DELETE");
        match options.connect().await {
            Ok(connection) => Ok(connection.close().await?),
            Err(error) if is_corruption(&error) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// Closes the file.
    pub async fn close(self) -> Result<()> {
        Ok(self.0.close().await?)
    }
}

/// Whether SQLite reports that a file is corrupt, or is not a database.
fn is_corruption(error: &sqlx::Error) -> bool {
    const SQLITE_CORRUPT: &str = "11";
    const SQLITE_NOTADB: &str = "26";
    let sqlx::Error::Database(error) = error else { return false };
    let code = error.code();
    matches!(code.as_deref(), Some(SQLITE_CORRUPT | SQLITE_NOTADB))
}
