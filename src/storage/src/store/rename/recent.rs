//! The renames of the last hour. Nodes buffer login attempts under the name that the client gave, and the account may
//! have another one when they are stored.

use std::time::Duration;

use vesta_engine::StoreError;

use crate::database::Row;
use crate::store::SqlStore;

const RETENTION: Duration = Duration::from_secs(3_600);

struct RecentRename {
    old_name: String,
    new_name: String,
    current_name: String,
    renamed_at: u64,
}

/// The renames since a time, oldest first.
pub struct RecentRenames(Vec<RecentRename>);

impl RecentRenames {
    /// The current name of the account that had `name` at `time`. `None` if the name has since gone to another account.
    pub fn current_name<'a>(&'a self, name: &'a str, time: u64) -> Option<&'a str> {
        for rename in self.0.iter().filter(|rename| rename.renamed_at >= time) {
            if rename.old_name == name {
                return Some(&rename.current_name);
            }
            if rename.new_name == name {
                return None;
            }
        }
        Some(name)
    }
}

fn read_rename(row: &Row) -> Result<RecentRename, StoreError> {
    Ok(RecentRename {
        old_name: row.text("old_name")?,
        new_name: row.text("new_name")?,
        current_name: row.text("account")?,
        renamed_at: row.number("renamed_at")?,
    })
}

impl SqlStore {
    /// The renames since `time`, in milliseconds since 1970.
    pub async fn renames_since(&self, time: u64) -> Result<RecentRenames, StoreError> {
        let sql = "SELECT old_name, new_name, account, renamed_at FROM recent_renames WHERE renamed_at >= $1 ORDER BY renamed_at";
        let rows = self.query(sql, &[time.into()]).await?;
        rows.iter().map(read_rename).collect::<Result<_, _>>().map(RecentRenames)
    }

    /// Deletes the renames that are no longer recent.
    pub async fn delete_old_renames(&self, now: u64) -> Result<(), StoreError> {
        let cutoff = now.saturating_sub(RETENTION.as_millis() as u64);
        self.query("DELETE FROM recent_renames WHERE renamed_at < $1", &[cutoff.into()]).await.map(drop)
    }
}
