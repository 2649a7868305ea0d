//! Finds where accounts' messages are stored.
//!
//! An owner number is looked up for each read and each transaction, and never cached: another router may delete, re-create or rename the
//! account at any time, and a stale number would name somebody else's messages.

use std::collections::HashMap;
use std::sync::{Arc, LazyLock};

use parking_lot::Mutex;
use vesta_xmpp::BareJid;

use crate::database::{BulkStatement, ColumnType, Connection, Row, Value, WorkerId};
use crate::fault::DatabaseFault;

/// The maximum number of accounts in [`WorkerHints`].
const HINTS_MAX: usize = 200_000;

/// Locates each account that has a message store. Citus's function is volatile, so its result is materialized to be usable as an index key.
pub(crate) static SELECT_LOCATIONS: LazyLock<BulkStatement> = LazyLock::new(|| {
    let statement = ", owners AS MATERIALIZED (SELECT l.account, l.number, \
        (SELECT get_shard_id_for_distribution_column(d.logicalrelid, l.number) FROM pg_dist_partition d \
        WHERE d.logicalrelid = (SELECT to_regclass('log_entries'))) AS citus_shard FROM rows JOIN logs l ON l.account = rows.account) \
        SELECT account, CAST(number AS BIGINT) AS owner, COALESCE(citus_shard, 0) AS citus_shard, \
        COALESCE((SELECT CAST(groupid AS BIGINT) FROM pg_dist_placement WHERE shardid = citus_shard LIMIT 1), 0) AS worker FROM owners";
    BulkStatement::new(&[("account", ColumnType::Text)], statement)
});

/// Where one account's messages are stored.
#[derive(Clone, Copy)]
pub(crate) struct Location {
    /// The account's `logs.number`.
    pub(crate) owner: i64,
    pub(crate) citus_shard: i64,
    pub(crate) worker: WorkerId,
}

/// The locations of some accounts, by bare JID.
#[derive(Default)]
pub(crate) struct Locations(HashMap<String, Location>);

impl Locations {
    /// Locates accounts in the connection's transaction.
    pub(crate) async fn find(connection: &mut Connection, accounts: &[&BareJid]) -> Result<Self, DatabaseFault> {
        if accounts.is_empty() {
            return Ok(Self::default());
        }
        Self::from_rows(&connection.query_bulk(&SELECT_LOCATIONS, &Self::parameters(accounts)).await?)
    }

    /// The input of [`SELECT_LOCATIONS`], without duplicates.
    pub(crate) fn parameters<'a>(accounts: &[&'a BareJid]) -> Vec<Value<'a>> {
        let mut names: Vec<_> = accounts.iter().map(|account| account.as_str()).collect();
        names.sort_unstable();
        names.dedup();
        names.into_iter().map(Value::Text).collect()
    }

    /// Reads the result of [`SELECT_LOCATIONS`].
    pub(crate) fn from_rows(rows: &[Row]) -> Result<Self, DatabaseFault> {
        let mut locations = HashMap::with_capacity(rows.len());
        for row in rows {
            let worker = WorkerId(row.get("worker")?);
            let location = Location { owner: row.get("owner")?, citus_shard: row.get("citus_shard")?, worker };
            locations.insert(row.get("account")?, location);
        }
        Ok(Self(locations))
    }

    /// `None` if the account has no message store.
    pub(crate) fn get(&self, account: &BareJid) -> Option<Location> {
        self.0.get(account.as_str()).copied()
    }

    /// The location of an account that must exist.
    pub(crate) fn require(&self, account: &BareJid) -> Result<Location, DatabaseFault> {
        self.get(account).ok_or_else(|| DatabaseFault::Broken(format!("the account {account} does not exist")))
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = Location> {
        self.0.values().copied()
    }
}

/// Each account's last known worker. A hint only chooses a queue, so a stale one cannot misplace a row. Clones share the hints.
#[derive(Clone, Default)]
pub(crate) struct WorkerHints(Arc<Mutex<HashMap<BareJid, WorkerId>>>);

impl WorkerHints {
    pub(crate) fn get(&self, account: &BareJid) -> Option<WorkerId> {
        self.0.lock().get(account).copied()
    }

    /// Records the result of a lookup of `accounts`.
    pub(crate) fn update(&self, accounts: &[&BareJid], locations: &Locations) {
        let mut hints = self.0.lock();
        for &account in accounts {
            match locations.get(account) {
                Some(location) => hints.insert(account.clone(), location.worker),
                None => hints.remove(account),
            };
        }
    }

    pub(crate) fn clear_if_full(&self) {
        let mut hints = self.0.lock();
        if hints.len() >= HINTS_MAX {
            hints.clear();
        }
    }
}
