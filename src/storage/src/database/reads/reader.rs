//! Runs database reads. They are refused until the schema is migrated, and retried while the database is unavailable.
//!
//! Despite its name, the reader also runs single writing statements that bypass the shards' write queues.

use std::sync::Arc;

use tokio::sync::watch;
use tokio::time::Instant;
use vesta_engine::StoreError;

use super::replicas::{Replica, Replicas};
use crate::database::catch_up::Unusable;
use crate::database::retry::RetryPolicy;
use crate::database::{BulkStatement, Database, Profile, Readiness, Row, Value};
use crate::fault::DatabaseFault;
use crate::metrics::METRICS;

/// A handle for database reads. Clones share the database.
#[derive(Clone)]
pub(crate) struct Reader {
    database: Arc<Database>,
    pub(crate) retry_policy: RetryPolicy,
    readiness: watch::Receiver<Readiness>,
    pub(crate) replicas: Arc<Replicas>,
    /// The replica that reads try first.
    replica: Option<Arc<Replica>>,
}

impl Reader {
    pub(crate) fn new(
        database: Arc<Database>,
        retry_policy: RetryPolicy,
        readiness: watch::Receiver<Readiness>,
    ) -> Self {
        Self { database, retry_policy, readiness, replicas: Arc::default(), replica: None }
    }

    /// A reader for expensive `SELECT`s, which tries a replica before the primary. It sees every earlier commit, at the
    /// cost of two more round trips and a short wait, so logins and deliveries must not use it.
    pub(crate) fn prefer_replica(&self) -> Self {
        Self { replica: self.replicas.choose(), ..self.clone() }
    }

    /// Makes one attempt on the replica, if there is a usable one. `None` leaves the read to the primary.
    pub(crate) async fn try_replica<'a, F>(&'a self, attempt: impl FnOnce(&'a Database) -> F) -> Option<Vec<Row>>
    where
        F: Future<Output = Result<Vec<Row>, DatabaseFault>>,
    {
        if self.ready_database().is_err() {
            return None;
        }
        let replica = self.replica.as_ref()?;
        if replica.is_usable() {
            let attempt = Box::pin(attempt(&replica.database));
            match attempt.await {
                Ok(rows) => {
                    METRICS.record_replica_read("replica");
                    return Some(rows);
                }
                Err(fault) => replica.exclude(&Unusable::Fault(fault)),
            }
        }
        METRICS.record_replica_read("primary");
        None
    }

    /// The database, or an error if the schema is not migrated yet.
    pub(crate) fn ready_database(&self) -> Result<&Database, StoreError> {
        match &*self.readiness.borrow() {
            Readiness::Ready => Ok(&self.database),
            Readiness::Failed(fault) => Err(StoreError::Unavailable(fault.to_string())),
            Readiness::Migrating => Err(StoreError::Unavailable("its schema is being migrated".into())),
            Readiness::Starting => Err(StoreError::Unavailable("the database has not answered yet".into())),
        }
    }

    /// Runs a statement and returns all rows. A retry may run the statement twice.
    pub(crate) async fn fetch_rows(&self, sql: &'static str, values: &[Value<'_>]) -> Result<Vec<Row>, StoreError> {
        self.with_retries(|database| database.fetch_rows(sql, values)).await
    }

    /// Like [`Reader::fetch_rows`], with other settings.
    pub(crate) async fn fetch_rows_with(
        &self,
        profile: &Profile,
        sql: &'static str,
        values: &[Value<'_>],
    ) -> Result<Vec<Row>, StoreError> {
        self.with_retries(|database| database.fetch_rows_with(profile, sql, values)).await
    }

    /// Like [`Reader::fetch_rows`], for a bulk statement.
    pub(crate) async fn fetch_bulk_rows(
        &self,
        bulk: &'static BulkStatement,
        values: &[Value<'_>],
    ) -> Result<Vec<Row>, StoreError> {
        self.with_retries(|database| database.fetch_bulk_rows(bulk, values)).await
    }

    /// Runs `attempt` on the preferred replica, or else on the primary, where it is retried during an outage.
    pub(crate) async fn with_retries<'a, F>(
        &'a self,
        attempt: impl Fn(&'a Database) -> F,
    ) -> Result<Vec<Row>, StoreError>
    where
        F: Future<Output = Result<Vec<Row>, DatabaseFault>>,
    {
        if let Some(rows) = self.try_replica(&attempt).await {
            return Ok(rows);
        }
        let mut retry_state = self.retry_policy.begin_operation();
        loop {
            let started = Instant::now();
            let rows = attempt(self.ready_database()?).await;
            METRICS.record_operation("read", started.elapsed(), rows.is_ok());
            retry_state.record_attempt(rows.as_ref().err());
            match rows {
                Err(DatabaseFault::Unavailable(_)) if retry_state.wait_before_retry().await => {}
                rows => return Ok(rows?),
            }
        }
    }

    /// Runs a statement and returns the first row. A retry may run the statement twice.
    pub(crate) async fn fetch_optional_row(
        &self,
        sql: &'static str,
        values: &[Value<'_>],
    ) -> Result<Option<Row>, StoreError> {
        Ok(self.fetch_rows(sql, values).await?.into_iter().next())
    }

    /// Checks the database once, without retries, so that a health check does not wait out an outage. Also fails while
    /// writes keep failing.
    pub(crate) async fn ping(&self) -> Result<(), StoreError> {
        let retry_state = self.retry_policy.begin_operation();
        let answer = self.ready_database()?.fetch_optional_row("SELECT 1 AS one", &[]).await;
        retry_state.record_attempt(answer.as_ref().err());
        let write_failures = &self.retry_policy.write_failures;
        let outcome = match answer {
            Ok(_) => write_failures.check(),
            Err(fault) => {
                // An outage explains the failed writes. Forget them, so that the check passes as soon as it ends.
                write_failures.clear();
                Err(fault)
            }
        };
        METRICS.database_up.set(outcome.is_ok().into());
        Ok(outcome?)
    }

    /// Whether the database is considered unavailable: an attempt could not reach it, and none has succeeded since.
    pub(crate) fn is_unavailable(&self) -> bool {
        self.retry_policy.is_unavailable()
    }
}
