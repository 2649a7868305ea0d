//! Asks the Citus coordinator where accounts' messages are stored: the number of each account's message store (its
//! *owner* number, from the table `logs`), and the Citus shard and worker that this number maps to.

use std::collections::HashMap;
use std::sync::LazyLock;

use vesta_xmpp::BareJid;

use crate::database::{ArchiveLayout, BulkStatement, ColumnType, Connection, Location, Row, Value, WorkerId};
use crate::fault::DatabaseFault;

/// Locates each account that has a message store.
pub(crate) static SELECT_LOCATIONS: LazyLock<BulkStatement> =
    LazyLock::new(|| locate("rows JOIN logs l USING (account)"));
/// Also delays the accounts' removals and renames until the transaction ends.
static LOCK_LOCATIONS: LazyLock<BulkStatement> =
    LazyLock::new(|| locate("rows JOIN logs l USING (account) FOR KEY SHARE OF l"));
/// Draws and locates a new owner number for each account that exists.
pub(crate) static DRAW_LOCATIONS: LazyLock<BulkStatement> = LazyLock::new(|| {
    locate(
        "(SELECT account, free_store_number(nextval(pg_get_serial_sequence('logs', 'number'))::integer) AS number, \
         0::bigint AS oldest_id FROM rows JOIN accounts USING (account)) l",
    )
});

/// Builds a statement that finds the Citus shard and the worker of each message store. `stores` is a `FROM` clause that
/// names the stores `l`. The text begins with a comma because it continues the bulk statement's `WITH` clause.
///
/// Citus's function is volatile, so its result is materialized to be usable as an index key.
fn locate(stores: &str) -> BulkStatement {
    let statement = format!(
        ", owners AS MATERIALIZED (SELECT l.account, l.number, l.oldest_id, \
        (SELECT get_shard_id_for_distribution_column(d.logicalrelid, l.number) FROM pg_dist_partition d \
        WHERE d.logicalrelid = (SELECT to_regclass('log_entries'))) AS citus_shard FROM {stores}) \
        SELECT account, CAST(number AS BIGINT) AS owner, oldest_id, COALESCE(citus_shard, 0) AS citus_shard, \
        COALESCE((SELECT CAST(groupid AS BIGINT) FROM pg_dist_placement WHERE shardid = citus_shard LIMIT 1), 0) AS worker FROM owners"
    );
    BulkStatement::new(&[("account", ColumnType::Text)], &statement)
}

/// The locations of some accounts, by bare JID.
#[derive(Default)]
pub(crate) struct Locations(pub(crate) HashMap<String, Location>);

impl Locations {
    /// Locates accounts for the rest of the connection's transaction.
    pub(crate) async fn find(connection: &mut Connection, accounts: &[&BareJid]) -> Result<Self, DatabaseFault> {
        if accounts.is_empty() {
            return Ok(Self::default());
        }
        Self::from_rows(&connection.query_bulk(&LOCK_LOCATIONS, &Self::parameters(accounts)).await?)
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
            let location = Location {
                owner: row.get("owner")?,
                oldest_id: row.get("oldest_id")?,
                citus_shard: row.get("citus_shard")?,
                worker: WorkerId(row.get("worker")?),
                claim: None,
            };
            locations.insert(row.get("account")?, location);
        }
        Ok(Self(locations))
    }

    /// Caches the result of a lookup of `accounts`.
    pub(crate) fn cache(&self, layout: &ArchiveLayout, accounts: &[&BareJid]) {
        let mut cache = layout.locations.lock();
        for account in accounts {
            cache.set(account.as_str(), self.get(account));
        }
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

    /// Invalidates these locations in all routers' caches, in the transaction that removes or renames their accounts.
    pub(crate) async fn release(&self, connection: &mut Connection) -> Result<(), DatabaseFault> {
        for location in self.0.values() {
            let sql = "UPDATE message_claims SET account = NULL, token = NULL WHERE owner = $1";
            connection.execute(sql, &[Value::Integer(location.owner)]).await?;
        }
        Ok(())
    }
}
