//! Maintains the archive's partitions on PostgreSQL: creates the next ones and drops the expired ones.
//!
//! Both are done by a *rewrite*, which replaces the partitions in a range of message ids with new ones, and copies the
//! rows that must stay. A domain's *cutoff* is the id below which its messages have expired. A *gap* is a range of ids
//! whose partition was removed by hand.
//!
//! A lease keeps nodes from repeating each other's work. Safety does not depend on it: each step is one transaction
//! that locks and checks the state in `archive_maintenance`, so any node can continue after any step.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use tracing::{debug, info, warn};
use vesta_common::jobs::{Schedule, Trigger};
use vesta_engine::StoreError;
use vesta_engine::message_store::StoredId;

use super::state::{self, BACKGROUND, fetch_one};
use super::{report, survivors};
use crate::database::{Database, OPERATION_TIMEOUT, Profile, Row, Value};
use crate::fault::DatabaseFault;
use crate::statements::message_store::partition_plan::Rewrite;
use crate::statements::random_step::random_step;
use crate::store::SqlStore;

/// The time between two runs, on whichever router.
const RUN_INTERVAL: Duration = Duration::from_secs(60);
/// How often a router loads the cutoffs and looks for gaps. Writes to a gap are retried for longer than this.
const REFRESH_INTERVAL: Duration = Duration::from_secs(5);
/// How often one run tries a step whose lock is not available.
const LOCK_ATTEMPTS: u32 = 5;
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// A rewrite pauses for as long as each step has taken, up to this time.
const STEP_PAUSE_MAX: Duration = Duration::from_millis(100);

/// For statements that lock the archive. A router that freezes before its commit loses the lock after a second.
const LOCKING: Profile = Profile {
    settings: &[
        ("transaction_isolation", "read committed"),
        ("enable_seqscan", "on"),
        ("enable_sort", "on"),
        ("idle_in_transaction_session_timeout", "1s"),
    ],
    timeout: OPERATION_TIMEOUT,
};

/// What a maintenance run has done.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MaintenanceReport {
    /// Partitions created for messages that have not expired.
    pub created: u64,
    /// Expired partitions dropped.
    pub dropped: u64,
}

impl SqlStore {
    /// Maintains the archive's partitions until it is cancelled. Every router runs this. Returns immediately on SQLite.
    pub async fn run_archive_maintenance(&self) {
        let Database::Postgres(_) = *self.database else { return };
        tokio::join!(self.refresh_periodically(), self.maintain_periodically());
    }

    async fn refresh_periodically(&self) {
        let schedule = Schedule::new("partition-status");
        let mut pause = Duration::ZERO;
        loop {
            schedule.wait(pause).await;
            pause = REFRESH_INTERVAL;
            if let Err(error) = self.refresh_partitions().await {
                debug!(%error, "cannot check the archive's partitions; will retry");
            }
        }
    }

    async fn maintain_periodically(&self) {
        let schedule = Schedule::new("partitions");
        // Routers publish the cutoffs of their current settings within a minute of starting. The first run comes after
        // that.
        let mut pause = RUN_INTERVAL * 3 / 2;
        loop {
            let trigger = schedule.wait(pause).await;
            pause = RUN_INTERVAL;
            if let Err(error) = self.maintain_if_due(trigger).await {
                warn!(%error, "cannot maintain the archive's partitions; retrying in a minute");
            }
        }
    }

    /// Loads the cutoffs, updates the metrics, and replaces missing partitions.
    async fn refresh_partitions(&self) -> Result<(), StoreError> {
        let database = self.reader.ready_database()?;
        self.cutoffs.refresh(database).await?;
        report::update_metrics(database).await?;
        Ok(fill_gaps(database).await?)
    }

    /// Runs the maintenance, unless another router is running it or, for a timer, has just done so.
    async fn maintain_if_due(&self, trigger: Trigger) -> Result<(), StoreError> {
        // The lease must have been free for this long, so that all routers together make about one run per interval.
        let pause = if trigger == Trigger::Timer { RUN_INTERVAL - REFRESH_INTERVAL } else { Duration::ZERO };
        if let Some(mut run) = Run::try_start(self.reader.ready_database()?, pause).await? {
            let outcome = run.maintain().await;
            run.end(outcome).await?;
        }
        Ok(())
    }

    /// Creates the next partitions and drops the expired ones, after waiting for another node's run. Does nothing on
    /// SQLite.
    pub async fn maintain_archive(&self) -> Result<MaintenanceReport, StoreError> {
        let Some(mut run) = self.start_run().await? else { return Ok(MaintenanceReport::default()) };
        let outcome = run.maintain().await;
        Ok(run.end(outcome).await?)
    }

    /// Splits the partitions at these ids, which copies their rows. Tests and benchmarks use it to create past
    /// partitions.
    pub async fn split_archive(&self, ids: &[StoredId]) -> Result<(), StoreError> {
        let Some(mut run) = self.start_run().await? else { return Ok(()) };
        let outcome = run.split(ids).await;
        Ok(run.end(outcome).await.map(drop)?)
    }

    /// Waits for the lease and takes it. Returns `None` on SQLite.
    async fn start_run(&self) -> Result<Option<Run<'_>>, StoreError> {
        let database @ Database::Postgres(_) = self.reader.ready_database()? else { return Ok(None) };
        loop {
            if let Some(run) = Run::try_start(database, Duration::ZERO).await? {
                return Ok(Some(run));
            }
            // This fails if the lease's row is missing, in which case the loop would never end.
            fetch_one(database, &Profile::DEFAULT, "SELECT runner FROM archive_maintenance").await?;
            sleep(RETRY_PAUSE).await;
        }
    }
}

/// Creates an empty partition for each range of ids that has none.
async fn fill_gaps(database: &Database) -> Result<(), DatabaseFault> {
    if database.fetch_optional_row("SELECT parent FROM archive_gaps()", &[]).await?.is_some() {
        warn!("a partition of the archive has been dropped or detached by hand; creating an empty one");
        fetch_one(database, &BACKGROUND, "SELECT archive_fill_gaps()").await?;
    }
    Ok(())
}

/// One maintenance run, which holds the lease.
struct Run<'a> {
    database: &'a Database,
    /// A random number that identifies this run as the lease's holder.
    id: Value<'static>,
    report: MaintenanceReport,
}

impl<'a> Run<'a> {
    /// Takes the lease if it has been free for `pause`. Returns `None` otherwise.
    async fn try_start(database: &'a Database, pause: Duration) -> Result<Option<Self>, DatabaseFault> {
        let id = random_step(u32::MAX)?;
        let sql = "UPDATE archive_maintenance SET runner = $1, leased_until = now() + interval '1 minute' \
                   WHERE leased_until IS NULL OR leased_until + $2 * interval '1 second' <= now() RETURNING runner";
        let lease = database.fetch_optional_row(sql, &[id, Value::from_u64(pause.as_secs())]).await?;
        Ok(lease.map(|_| Self { database, id, report: MaintenanceReport::default() }))
    }

    async fn renew_lease(&self) -> Result<(), DatabaseFault> {
        let sql = "UPDATE archive_maintenance SET leased_until = now() + interval '1 minute' WHERE runner = $1 RETURNING runner";
        let lease = self.database.fetch_optional_row(sql, &[self.id]).await?;
        lease.map(drop).ok_or_else(|| DatabaseFault::Contended("another node has taken over the maintenance".into()))
    }

    /// Records the outcome, and releases the lease.
    async fn end(self, outcome: Result<(), DatabaseFault>) -> Result<MaintenanceReport, DatabaseFault> {
        let failure = outcome.as_ref().err().map(ToString::to_string);
        let sql = "UPDATE archive_maintenance SET leased_until = now(), failure = $2, \
                   succeeded_at = CASE WHEN $2::text IS NULL THEN now() ELSE succeeded_at END WHERE runner = $1";
        let recorded = self.database.fetch_rows(sql, &[self.id, Value::OptionalText(failure.as_deref())]).await;
        if self.report != MaintenanceReport::default() {
            info!(created = self.report.created, dropped = self.report.dropped, "maintained the archive's partitions");
        }
        outcome?;
        recorded?;
        Ok(self.report)
    }

    /// Creates the next partitions, and drops the expired ones.
    async fn maintain(&mut self) -> Result<(), DatabaseFault> {
        fill_gaps(self.database).await?;
        self.resume().await?;
        let mut archive = state::archive(self.database).await?;
        if let Some(extension) = archive.extension() {
            self.rewrite(&extension).await?;
            // Each bound between the two outer ones adds a partition.
            self.report.created += extension.bounds.len() as u64 - 2;
            archive.partitions = state::partitions(self.database).await?;
        }
        if let Some(expiry) = archive.expiry() {
            self.rewrite(&expiry).await?;
        }
        survivors::mark_due(self.database).await
    }

    /// Splits each partition at those of `ids` that it contains.
    async fn split(&mut self, ids: &[StoredId]) -> Result<(), DatabaseFault> {
        self.resume().await?;
        for partition in state::partitions(self.database).await? {
            let mut bounds = vec![partition.lower, partition.upper];
            let ids = ids.iter().filter_map(|id| i64::try_from(id.0).ok());
            bounds.extend(ids.filter(|id| (partition.lower..partition.upper).contains(id)));
            bounds.sort_unstable();
            bounds.dedup();
            if bounds.len() > 2 {
                self.rewrite(&Rewrite { bounds, expires: false }).await?;
            }
        }
        Ok(())
    }

    /// Completes the rewrite of an interrupted run.
    async fn resume(&mut self) -> Result<(), DatabaseFault> {
        let sql =
            "SELECT 1 FROM archive_maintenance WHERE bounds IS NOT NULL OR EXISTS (SELECT FROM archive_work_tables())";
        match self.database.fetch_optional_row(sql, &[]).await? {
            Some(_) => self.complete_rewrite().await,
            None => Ok(()),
        }
    }

    /// Replaces the partitions between the plan's outer bounds with new ones.
    async fn rewrite(&mut self, plan: &Rewrite) -> Result<(), DatabaseFault> {
        let Rewrite { bounds, expires } = plan;
        let bounds = Vec::from_iter(bounds.iter().map(i64::to_string)).join(",");
        let sql = "SELECT archive_begin_rewrite(string_to_array($1, ',')::bigint[], $2)";
        self.step(&BACKGROUND, sql, &[Value::Text(&bounds), Value::Boolean(*expires)]).await?;
        self.complete_rewrite().await
    }

    /// Copies the rows of the current rewrite in steps, swaps the partitions, and drops the work tables.
    async fn complete_rewrite(&mut self) -> Result<(), DatabaseFault> {
        loop {
            let started = Instant::now();
            let row = self.step(&BACKGROUND, "SELECT archive_copy_step() AS has_more", &[]).await?;
            if !row.get::<bool>("has_more")? {
                break;
            }
            sleep(started.elapsed().min(STEP_PAUSE_MAX)).await;
        }
        let sql = "SELECT COALESCE(archive_finish_rewrite(), 0) AS dropped";
        let dropped = self.step(&LOCKING, sql, &[]).await?.get_u64("dropped")?;
        self.report.dropped += dropped;
        crate::metrics::METRICS.dropped_partitions.inc_by(dropped);
        self.step(&BACKGROUND, "SELECT archive_discard_rewrite()", &[]).await.map(drop)
    }

    /// Renews the lease and calls one of the SQL functions `archive_…`. Retries if the function gets no lock.
    async fn step(&self, profile: &Profile, sql: &'static str, values: &[Value<'_>]) -> Result<Row, DatabaseFault> {
        let mut attempt = 1;
        loop {
            self.renew_lease().await?;
            match self.database.fetch_rows_with(profile, sql, values).await {
                Err(DatabaseFault::Contended(reason)) if attempt < LOCK_ATTEMPTS => debug!(sql, reason, "retrying"),
                Err(fault) => return Err(fault),
                Ok(mut rows) => return Ok(rows.pop().ok_or(sqlx::Error::RowNotFound)?),
            }
            attempt += 1;
            sleep(RETRY_PAUSE).await;
        }
    }
}
