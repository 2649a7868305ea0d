//! The cache epoch: a counter that rises when account data is changed without going through the shard leaders, as in an
//! import. Routers poll it, and drop their caches of offline accounts when it changes.
//!
//! The table `cache_invalidations` names the accounts that a step of the epoch concerns. A router that finds a row for
//! every step since its last poll drops only their caches. Otherwise it drops all, as routers of earlier releases
//! always do.
//!
//! Accounts with sessions keep their caches, because reloading them all at once would cost as much as a login storm.

use vesta_engine::StoreError;
use vesta_xmpp::BareJid;

use super::SqlStore;

pub(crate) const INCREMENT_EPOCH: &str = "INSERT INTO deployment_counters (name, value) VALUES ('cache_epoch', 1) \
                                ON CONFLICT (name) DO UPDATE SET value = deployment_counters.value + 1";

/// How many steps of the epoch stay in the log.
const LOGGED_EPOCHS_MAX: u64 = 100;
/// A step for more accounts drops all caches.
const ACCOUNTS_PER_EPOCH_MAX: usize = 10_000;

impl SqlStore {
    /// The current cache epoch. Routers drop their caches of offline accounts when it changes.
    pub async fn cache_epoch(&self) -> Result<u64, StoreError> {
        let rows = self.query("SELECT value FROM deployment_counters WHERE name = 'cache_epoch'", &[]).await?;
        rows.first().map_or(Ok(0), |row| row.number("value"))
    }

    /// Makes all routers drop their caches of these accounts, once they are offline.
    pub async fn invalidate_caches(&self, accounts: &[BareJid]) -> Result<(), StoreError> {
        if accounts.is_empty() {
            return Ok(());
        }
        if accounts.len() > ACCOUNTS_PER_EPOCH_MAX {
            return self.increment_cache_epoch().await;
        }
        // On SQLite, a trigger raises the epoch.
        let sql = self.for_dialect(
            "WITH step AS (INSERT INTO deployment_counters AS c (name, value) VALUES ('cache_epoch', 1) \
             ON CONFLICT (name) DO UPDATE SET value = c.value + 1 RETURNING value) \
             INSERT INTO cache_invalidations (epoch, accounts) SELECT value, $1 FROM step",
            "INSERT INTO cache_invalidations (epoch, accounts) \
             VALUES (COALESCE((SELECT value FROM deployment_counters WHERE name = 'cache_epoch'), 0) + 1, $1)",
        );
        // Each name has its own space on both sides, so that `forget_invalidations_of` can match it as a whole word.
        let list = String::from_iter(accounts.iter().map(|account| format!(" {account} ")));
        self.reader.fetch_rows(sql, &[list.as_str().into()]).await?;
        let sql = "DELETE FROM cache_invalidations WHERE epoch <= (SELECT MAX(epoch) FROM cache_invalidations) - $1";
        self.reader.fetch_rows(sql, &[LOGGED_EPOCHS_MAX.into()]).await.map(drop)
    }

    /// The accounts whose caches became stale between two epochs. `None` if any cache may be stale.
    pub async fn invalidated_accounts(&self, known: u64, current: u64) -> Result<Option<Vec<BareJid>>, StoreError> {
        let sql = "SELECT accounts FROM cache_invalidations WHERE epoch > $1 AND epoch <= $2";
        let rows = self.query(sql, &[known.into(), current.into()]).await?;
        let is_every_step_logged = current.checked_sub(known) == Some(rows.len() as u64);
        if !is_every_step_logged {
            return Ok(None);
        }
        let list = rows.iter().map(|row| row.text("accounts")).collect::<Result<String, _>>()?;
        Ok(list.split_ascii_whitespace().map(|it| BareJid::from_prepared(it).ok()).collect())
    }

    /// Takes the name of an erased or renamed account out of the log.
    pub async fn forget_invalidations_of(&self, name: &BareJid) -> Result<(), StoreError> {
        let sql = "UPDATE cache_invalidations SET accounts = replace(accounts, $1, '') WHERE replace(accounts, $1, '') <> accounts";
        self.reader.fetch_rows(sql, &[format!(" {name} ").as_str().into()]).await.map(drop)
    }

    /// Makes all routers drop their caches of offline accounts.
    pub async fn increment_cache_epoch(&self) -> Result<(), StoreError> {
        self.reader.fetch_rows(INCREMENT_EPOCH, &[]).await.map(drop)
    }
}
