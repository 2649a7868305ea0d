//! Reads from Citus's catalogs where the archive's tables are.

use sqlx::{AssertSqlSafe, Executor, PgConnection, Row};

pub(crate) const MESSAGES: &str = "log_entries";
pub(crate) const SEARCH_INDEX: &str = "search_entries";
/// The tables that a distribution copies. The others are colocated with the first.
pub(crate) const TABLES: [&str; 3] = [MESSAGES, SEARCH_INDEX, "message_holders"];
/// The tables that routers fill only once they claim accounts on the workers. They are empty until then, so a
/// distribution handles them last, without a copy.
pub(crate) const CLAIMED_TABLES: [&str; 2] = ["message_claims", "inbox_values"];

/// Where a table's rows are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Layout {
    /// In an ordinary table.
    Local,
    /// In one shard on the coordinator, from which Citus can copy them online.
    Registered,
    /// On the workers, by owner.
    Distributed { shards: u32 },
    /// On the workers, in a way that Vesta does not support.
    Foreign,
}

impl Layout {
    pub(crate) async fn read(connection: &mut PgConnection, table: &str) -> sqlx::Result<Self> {
        if !has_extension(connection).await? {
            return Ok(Self::Local);
        }
        // Citus's `partmethod` is `n` for a table without a distribution column, and `h` for distribution by hash.
        // Among the former, a reference table has a `colocationid`, and a registered local table has 0.
        let sql = format!(
            "SELECT partmethod = 'n' AND colocationid = 0 AS is_registered, \
                 (partmethod = 'h' AND column_to_column_name(logicalrelid, partkey) = 'owner' AND colocationid = \
                  (SELECT colocationid FROM pg_dist_partition WHERE logicalrelid = to_regclass('{MESSAGES}'))) IS TRUE AS is_by_owner, \
                 (SELECT count(*)::int FROM pg_dist_shard s WHERE s.logicalrelid = p.logicalrelid) AS shards \
             FROM pg_dist_partition p WHERE logicalrelid = to_regclass('{table}')"
        );
        let Some(row) = connection.fetch_optional(AssertSqlSafe(sql)).await? else { return Ok(Self::Local) };
        Ok(if row.try_get("is_registered")? {
            Self::Registered
        } else if row.try_get("is_by_owner")? {
            Self::Distributed { shards: row.try_get::<i32, _>("shards")?.unsigned_abs() }
        } else {
            Self::Foreign
        })
    }
}

pub(crate) async fn has_extension(connection: &mut PgConnection) -> sqlx::Result<bool> {
    is_true(connection, "EXISTS (SELECT FROM pg_extension WHERE extname = 'citus')").await
}

pub(crate) async fn has_claims(connection: &mut PgConnection) -> sqlx::Result<bool> {
    is_true(connection, "EXISTS (SELECT FROM message_claims)").await
}

/// Whether the coordinator still holds the rows that a table had before it was distributed. No statement can read them.
pub(super) async fn has_local_copy(connection: &mut PgConnection, table: &str) -> sqlx::Result<bool> {
    let condition = format!("EXISTS (SELECT FROM pg_partition_tree('{table}') WHERE pg_relation_size(relid) > 0)");
    is_true(connection, &format!("pg_relation_size('{table}') > 0 OR {condition}")).await
}

/// The ids of the archive's shard placements, which change whenever a shard is moved or split. `None` if Citus does not
/// manage the archive.
pub(crate) async fn placements(connection: &mut PgConnection) -> sqlx::Result<Option<Vec<i64>>> {
    if !has_extension(connection).await? {
        return Ok(None);
    }
    let sql = format!(
        "SELECT array_agg(placementid ORDER BY placementid) FROM pg_dist_placement JOIN pg_dist_shard USING (shardid) \
         WHERE logicalrelid IN (to_regclass('{MESSAGES}'), to_regclass('{SEARCH_INDEX}'))"
    );
    connection.fetch_one(AssertSqlSafe(sql)).await?.try_get(0)
}

/// Evaluates an SQL condition.
pub(crate) async fn is_true(connection: &mut PgConnection, condition: &str) -> sqlx::Result<bool> {
    connection.fetch_one(AssertSqlSafe(format!("SELECT {condition}"))).await?.try_get(0)
}
