//! Checks the Citus cluster, the role and the running routers before anything is changed.

use std::time::Duration;

use sqlx::{Executor, PgConnection, Row};
use tokio::time::sleep;
use vesta_engine::StoreError;

use super::DistributeError;
use super::layout::{has_extension, is_true};
use super::workers::Worker;
use crate::store::SqlStore;

/// The row of `deployment_counters` which says that every router works with distributed tables.
const SUPPORT_KEY: &str = "distribution-supported";
const RECORD_SUPPORT: &str =
    "INSERT INTO deployment_counters (name, value) VALUES ($1, 1) ON CONFLICT (name) DO NOTHING";
/// Routers that have just started record their support within this time, and stopped ones disappear from
/// `pg_stat_activity`.
const SETTLE_TIME: Duration = Duration::from_secs(2);

pub(super) const ALLOW_OUTPUT_PLUGIN: &str = "add citus to output_plugin_libraries on the coordinator, and reload it";
/// The conditions for a copy through logical replication, each with its remedy.
const ONLINE_REQUIREMENTS: [(&str, &str); 3] = [
    ("current_setting('wal_level') = 'logical'", "set wal_level = logical on all nodes, and restart them"),
    (
        "EXISTS (SELECT FROM pg_dist_node WHERE groupid = 0)",
        "run `SELECT citus_set_coordinator_host('HOST', 5432)` as a superuser",
    ),
    (
        "NOT EXISTS (SELECT FROM pg_settings WHERE name = 'output_plugin_libraries' AND setting NOT LIKE '%citus%')",
        ALLOW_OUTPUT_PLUGIN,
    ),
];

impl SqlStore {
    /// Records that the cluster has no router of a release without Citus support, and admits none.
    pub async fn allow_distribution(&self) -> Result<(), StoreError> {
        self.query(RECORD_SUPPORT, &[SUPPORT_KEY.into()]).await.map(drop)
    }

    /// Records that all routers support claims, by which a shard's leader fences an account on its Citus worker.
    /// Routers may then write to the workers without the coordinator.
    pub async fn allow_claims(&self) -> Result<(), StoreError> {
        self.query(RECORD_SUPPORT, &["claims-supported".into()]).await?;
        Ok(self.database.refresh_workers().await?)
    }
}

/// Checks that the connection leads to a Citus coordinator.
pub(super) async fn check_coordinator(connection: &mut PgConnection) -> Result<(), DistributeError> {
    if !has_extension(connection).await? {
        return Err(DistributeError::NoExtension);
    }
    // In Citus's catalogs, the coordinator is the node group 0.
    if !is_true(connection, "groupid = 0 FROM pg_dist_local_group").await? {
        return Err(DistributeError::NotCoordinator);
    }
    Ok(())
}

/// Checks that the connection's role has the rights of the tables' owner.
pub(super) async fn check_role(connection: &mut PgConnection) -> Result<(), DistributeError> {
    let sql = "SELECT relowner::regrole::text FROM pg_class \
               WHERE oid = to_regclass('log_entries') AND NOT pg_has_role(relowner, 'USAGE')";
    match connection.fetch_optional(sql).await? {
        Some(row) => Err(DistributeError::NotOwner(row.try_get(0)?)),
        None => Ok(()),
    }
}

/// Returns the number of workers that accept shards.
pub(super) async fn check_workers(connection: &mut PgConnection) -> Result<u32, DistributeError> {
    let mut count = 0;
    for worker in Worker::list(connection).await? {
        if let Err(reason) = worker.size {
            return Err(DistributeError::UnreachableWorker(format!("{} ({reason})", worker.address)));
        }
        count += u32::from(worker.accepts_shards);
    }
    if count == 0 { Err(DistributeError::NoWorkers) } else { Ok(count) }
}

/// Returns whether routers are running, and fails if one may be of an earlier release. Connections to the database do
/// not reveal their release, so the routers report it.
pub(super) async fn check_routers(connection: &mut PgConnection) -> Result<bool, DistributeError> {
    // Each cluster and each single process takes a generation from the counters when it first starts.
    let is_in_use = "EXISTS (SELECT FROM deployment_counters) AND EXISTS (SELECT FROM pg_stat_activity \
        WHERE datname = current_database() AND application_name IN ('vesta', current_setting('application_name')) \
        AND pid <> pg_backend_pid())";
    let is_supported = format!("EXISTS (SELECT FROM deployment_counters WHERE name = '{SUPPORT_KEY}')");
    // Check twice, because a router may have just started or stopped.
    for delay in [Duration::ZERO, SETTLE_TIME] {
        sleep(delay).await;
        if !is_true(connection, is_in_use).await? {
            return Ok(false);
        }
        if is_true(connection, &is_supported).await? {
            return Ok(true);
        }
    }
    Err(DistributeError::OlderRouters)
}

/// Checks that Citus can copy the archive while routers write.
pub(super) async fn check_online_copy(connection: &mut PgConnection) -> Result<(), DistributeError> {
    for (condition, remedy) in ONLINE_REQUIREMENTS {
        if !is_true(connection, condition).await? {
            return Err(DistributeError::NotOnline(remedy));
        }
    }
    Ok(())
}
