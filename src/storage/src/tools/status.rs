//! Describes a PostgreSQL database for `vesta database status`.

use std::sync::atomic::Ordering;

use sqlx::{Executor, PgConnection, Row};
use vesta_engine::StoreError;

use super::citus_setup::layout::{self, Layout};
use super::citus_setup::workers::Worker;
pub use crate::database::StatusLine;
use crate::database::postgres::Server;
use crate::database::{ArchiveLayout, Database, PostgresOptions, migrations};
use crate::fault::{DatabaseFault, OpenError};
use crate::store::SqlStore;

/// Describes the server and its schema, without migrating it.
pub async fn describe_server(url: &str, options: &PostgresOptions) -> Result<Vec<StatusLine>, OpenError> {
    let server = Server::new(url, options)?;
    let mut connection = server.connect_unconfigured().await?;
    let schema = match migrations::missing(&mut connection).await?.len() {
        0 => StatusLine::new("schema", "up to date"),
        count => StatusLine::problem("schema", format!("missing migrations: {count}. Run `vesta migrate`")),
    };
    Ok(vec![version_line(&mut connection).await?, schema])
}

impl SqlStore {
    /// The Citus workers to which this process has failed to connect, each as its address and the cause.
    pub fn unreachable_workers(&self) -> Vec<String> {
        self.database.distributed_layout().map_or(Vec::new(), |layout| layout.workers.link_failures())
    }

    /// Describes the durability and the archive. Empty on SQLite.
    pub async fn status(&self) -> Result<Vec<StatusLine>, StoreError> {
        let Database::Postgres(server) = self.reader.ready_database()? else { return Ok(Vec::new()) };
        let mut lines = vec![StatusLine::new("durability", self.check_durability().await?.note)];
        lines.extend(self.reader.replicas.status_lines(&server.pool).await);
        lines.extend(crate::store::partitions::status_lines(&self.database).await?);
        lines.extend(citus_lines(&mut server.connect_unconfigured().await?).await?);
        self.database.refresh_workers().await?;
        if let Some(layout) = self.database.distributed_layout() {
            lines.extend(route_lines(layout));
        }
        Ok(lines)
    }
}

/// How messages would reach the workers from this machine.
fn route_lines(layout: &ArchiveLayout) -> Vec<StatusLine> {
    let mut reasons = layout.workers.link_failures();
    if !layout.allows_claims.load(Ordering::Relaxed) {
        reasons.push("the distribution is incomplete, or not all routers have started with this release".into());
    } else if layout.workers.pool_size.load(Ordering::Relaxed) == 0 {
        reasons.push("storage.worker_pool_size is 0".into());
    } else if reasons.is_empty() {
        return vec![StatusLine::new("route", "directly to all workers")];
    }
    reasons.sort();
    reasons.iter().map(|reason| StatusLine::new("route", format!("through the coordinator: {reason}"))).collect()
}

async fn version_line(connection: &mut PgConnection) -> Result<StatusLine, DatabaseFault> {
    let sql = "SELECT concat_ws(', ', 'PostgreSQL ' || split_part(current_setting('server_version'), ' ', 1), \
               (SELECT 'Citus ' || extversion FROM pg_extension WHERE extname = 'citus'), \
               pg_size_pretty(pg_database_size(current_database())))";
    Ok(StatusLine::new("database", connection.fetch_one(sql).await?.try_get::<String, _>(0)?))
}

/// Describes the archive's layout and each Citus worker.
async fn citus_lines(connection: &mut PgConnection) -> Result<Vec<StatusLine>, DatabaseFault> {
    let mut layouts = Vec::new();
    for table in layout::TABLES.into_iter().chain(layout::CLAIMED_TABLES) {
        layouts.push(Layout::read(connection, table).await?);
    }
    // If all tables have the same layout, one element remains.
    layouts.dedup();
    let archive_line = match layouts[..] {
        [Layout::Local] if layout::has_claims(connection).await? => StatusLine::problem(
            "archive",
            "still has the layout for Citus. Stop the routers, and run `SELECT archive_undistribute()`",
        ),
        [Layout::Local] => StatusLine::new("archive", "not distributed"),
        [Layout::Distributed { shards }] => StatusLine::new("archive", format!("distributed in {shards} shards")),
        _ => StatusLine::problem(
            "archive",
            "partly distributed. Let `vesta database distribute` finish, or run it again",
        ),
    };
    let mut lines = vec![archive_line];
    if layout::has_extension(connection).await? {
        lines.extend(Worker::list(connection).await?.into_iter().map(worker_line));
    }
    Ok(lines)
}

fn worker_line(Worker { address, shards, accepts_shards, size }: Worker) -> StatusLine {
    let draining = if accepts_shards { "" } else { ", takes no new shards" };
    match size {
        Ok(size) => StatusLine::new("worker", format!("{address}, {shards} shards, {size}{draining}")),
        Err(reason) => StatusLine::problem("worker", format!("{address}, {shards} shards, unavailable: {reason}")),
    }
}
