//! Runs statements on the archive, whether it is in one database or distributed over Citus workers. The *owner* of an
//! archive row is the number of its account's message store, from the table `logs`.
//!
//! Write `owner = (SELECT number FROM logs WHERE account = $1)`, with any parameter number, and use that parameter for
//! nothing else. Run the statement with [`Reader::fetch_owner_rows`]. SQLite and PostgreSQL get it unchanged. Citus can
//! route only by value, so there the number replaces the subquery, and the statement goes to the owner's worker.
//!
//! Statements that already name their owners by value, or that span all owners, use [`Reader::fetch_archive_rows`].

use std::collections::BTreeMap;

use parking_lot::Mutex;
use tracing::debug;
use vesta_engine::StoreError;

use crate::database::reads::Reader;
use crate::database::{ArchiveLayout, BulkStatement, Location, Profile, Row, Value, Worker};
use crate::fault::DatabaseFault;
use crate::statements::citus::location::{Locations, SELECT_LOCATIONS};
use crate::statements::citus::settings;

const SUBQUERY_START: &str = "(SELECT number FROM logs WHERE account = $";

/// A statement whose subquery is replaced by a parameter.
#[derive(Clone, Copy)]
struct ByValue {
    sql: &'static str,
    /// The zero-based index of the parameter.
    index: usize,
}

impl ByValue {
    /// The rewritten form of a statement, which is cached.
    fn of(sql: &'static str) -> Result<Self, DatabaseFault> {
        // Statements are static, so the leaked texts are few.
        static REWRITTEN: Mutex<BTreeMap<&str, Option<ByValue>>> = Mutex::new(BTreeMap::new());
        let rewritten = *REWRITTEN.lock().entry(sql).or_insert_with(|| Self::rewrite(sql));
        rewritten.ok_or_else(|| DatabaseFault::Broken(format!("the statement names no owner: {sql}")))
    }

    /// Replaces the subquery for the account `$n` with `$n::integer`. `None` if there is no such subquery.
    fn rewrite(sql: &str) -> Option<Self> {
        let (_, rest) = sql.split_once(SUBQUERY_START)?;
        let (digits, _) = rest.split_once(')')?;
        let number: usize = digits.parse().ok()?;
        let sql = sql.replace(&format!("{SUBQUERY_START}{number})"), &format!("${number}::integer")).leak();
        Some(Self { sql, index: number.checked_sub(1)? })
    }
}

impl Reader {
    /// Whether the archive is distributed. Until it is, each call costs a round trip on PostgreSQL.
    pub(crate) async fn is_archive_distributed(&self) -> Result<bool, StoreError> {
        Ok(self.ready_database()?.check_distribution().await?)
    }

    /// Runs a statement on one account's archive, and returns all rows. For a missing account, even an aggregate may
    /// have none.
    pub(crate) async fn fetch_owner_rows(
        &self,
        sql: &'static str,
        values: &[Value<'_>],
    ) -> Result<Vec<Row>, StoreError> {
        self.by_layout(self.fetch_rows(sql, values), |layout| self.fetch_by_number(layout, sql, values)).await
    }

    /// Runs a statement that uses only the archive's tables, and returns all rows.
    pub(crate) async fn fetch_archive_rows(
        &self,
        sql: &'static str,
        values: &[Value<'_>],
    ) -> Result<Vec<Row>, StoreError> {
        self.fetch_archive_rows_with(&Profile::DEFAULT, sql, values).await
    }

    /// Like [`Reader::fetch_archive_rows`], with other settings.
    pub(crate) async fn fetch_archive_rows_with(
        &self,
        profile: &Profile,
        sql: &'static str,
        values: &[Value<'_>],
    ) -> Result<Vec<Row>, StoreError> {
        let local = self.fetch_rows_with(profile, sql, values);
        self.by_layout(local, |_| self.fetch_from_workers(profile, sql, values)).await
    }

    /// Like [`Reader::fetch_archive_rows`], for a bulk statement.
    pub(crate) async fn fetch_archive_bulk_rows(
        &self,
        bulk: &'static BulkStatement,
        values: &[Value<'_>],
    ) -> Result<Vec<Row>, StoreError> {
        let profile = &settings::for_workers(&Profile::DEFAULT);
        let distributed = |_| self.with_retries(move |database| database.fetch_bulk_rows_with(profile, bulk, values));
        self.by_layout(self.fetch_bulk_rows(bulk, values), distributed).await
    }

    /// Runs the variant of a read that suits the archive. If `local` is rejected, the archive may just have been
    /// distributed.
    pub(crate) async fn by_layout<'a, T, F: Future<Output = Result<T, StoreError>>>(
        &'a self,
        local: impl Future<Output = Result<T, StoreError>>,
        distributed: impl FnOnce(&'a ArchiveLayout) -> F,
    ) -> Result<T, StoreError> {
        let database = self.ready_database()?;
        let layout = match database.distributed_layout() {
            Some(layout) => layout,
            None => match local.await {
                Err(rejection @ StoreError::Broken(_)) => {
                    Box::pin(database.check_distribution()).await?;
                    database.distributed_layout().ok_or(rejection)?
                }
                outcome => return outcome,
            },
        };
        // Boxed, so that the futures of local reads stay small.
        Box::pin(distributed(layout)).await
    }

    pub(super) async fn locate(&self, accounts: &[Value<'_>]) -> Result<Locations, StoreError> {
        Ok(Locations::from_rows(&self.fetch_bulk_rows(&SELECT_LOCATIONS, accounts).await?)?)
    }

    /// An account's current location, and whether a claim on its worker has confirmed that in place of the coordinator.
    pub(crate) async fn locate_account(
        &self,
        layout: &ArchiveLayout,
        account: &str,
    ) -> Result<(Option<Location>, bool), StoreError> {
        let cached = layout.locations.lock().get(account);
        if let Some(location) = cached {
            let sql = "SELECT 1 FROM message_claims WHERE owner = $1::integer AND account = $2";
            let values = [Value::Integer(location.owner), Value::Text(account)];
            let claims = try_link(&layout.workers.get(location.worker), sql, &values).await;
            if claims.is_some_and(|rows| !rows.is_empty()) {
                return Ok((cached, true));
            }
        }
        let location = self.locate(&[Value::Text(account)]).await?.iter().next();
        layout.locations.lock().set(account, location);
        Ok((location, false))
    }

    /// Runs a statement on the worker that holds its account's archive, with the owner's number in place of the
    /// account.
    async fn fetch_by_number(
        &self,
        layout: &ArchiveLayout,
        sql: &'static str,
        values: &[Value<'_>],
    ) -> Result<Vec<Row>, StoreError> {
        let ByValue { sql, index } = ByValue::of(sql)?;
        let account = match values[index] {
            Value::Jid(account) => account.as_str(),
            Value::Text(account) => account,
            _ => return Err(StoreError::Broken(format!("the statement's owner is no account: {sql}"))),
        };
        let (location, _is_confirmed_by_claim) = self.locate_account(layout, account).await?;
        let Some(location) = location else { return Ok(Vec::new()) };
        let mut values = values.to_vec();
        values[index] = Value::Integer(location.owner);
        self.fetch_from_worker(&layout.workers.get(location.worker), sql, &values).await
    }

    /// Runs a statement through the coordinator, which forwards the settings to the workers.
    pub(super) async fn fetch_from_workers(
        &self,
        profile: &Profile,
        sql: &'static str,
        values: &[Value<'_>],
    ) -> Result<Vec<Row>, StoreError> {
        self.fetch_rows_with(&settings::for_workers(profile), sql, values).await
    }

    /// Repeats a read while its worker is unavailable. The read itself waits out an outage of the coordinator.
    pub(crate) async fn fetch_from_worker(
        &self,
        worker: &Worker,
        sql: &'static str,
        values: &[Value<'_>],
    ) -> Result<Vec<Row>, StoreError> {
        let mut retry_state = worker.retry_policy.begin_operation();
        loop {
            let outcome = match try_link(worker, sql, values).await {
                Some(rows) => Ok(rows),
                None => worker.admit(self.fetch_from_workers(&Profile::DEFAULT, sql, values)).await,
            };
            let Err(StoreError::Unavailable(reason)) = &outcome else {
                retry_state.record_attempt(None);
                return outcome;
            };
            retry_state.record_attempt(Some(&DatabaseFault::Unavailable(reason.clone())));
            if self.is_unavailable() || !retry_state.wait_before_retry().await {
                return outcome;
            }
        }
    }
}

/// Reads directly from a worker. `None` leaves the read to the coordinator.
async fn try_link(worker: &Worker, sql: &'static str, values: &[Value<'_>]) -> Option<Vec<Row>> {
    let rows = worker.link()?.fetch_rows(sql, values).await;
    rows.inspect_err(|reason| debug!(%reason, "a read on a Citus worker has failed; asking the coordinator")).ok()
}
