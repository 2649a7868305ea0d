//! How a statement names the owner of archive rows.
//!
//! Write `owner = (SELECT number FROM logs WHERE account = $1)`, with any parameter number, and use that parameter for nothing else. Run
//! the statement with [`Reader::fetch_owner_rows`], or through an [`Owner`] in a transaction. SQLite and PostgreSQL get it unchanged. Citus
//! can route only by value, so there the number is looked up first and replaces the subquery.
//!
//! Statements that already name their owners by value, or that span all owners, use [`Reader::fetch_archive_rows`].

use std::collections::BTreeMap;

use parking_lot::Mutex;
use vesta_engine::StoreError;
use vesta_xmpp::BareJid;

use crate::database::archive_layout::ArchiveLayout;
use crate::database::reads::Reader;
use crate::database::worker_gate::WorkerGate;
use crate::database::{BulkStatement, Connection, Profile, Row, Value};
use crate::fault::DatabaseFault;
use crate::statements::citus::location::{Locations, SELECT_LOCATIONS};
use crate::statements::citus::settings;

const SUBQUERY_START: &str = "(SELECT number FROM logs WHERE account = $";
/// An owner number that no row has.
pub(super) const NO_OWNER: i64 = -1;

/// A statement whose subquery is replaced by a parameter.
#[derive(Clone, Copy)]
struct ByValue {
    sql: &'static str,
    /// The zero-based index of the parameter.
    index: usize,
}

impl ByValue {
    fn of(sql: &'static str) -> Result<Self, DatabaseFault> {
        // Statements are static, so the leaked texts are few.
        static REWRITTEN: Mutex<BTreeMap<&str, Option<ByValue>>> = Mutex::new(BTreeMap::new());
        let rewritten = *REWRITTEN.lock().entry(sql).or_insert_with(|| Self::rewrite(sql));
        rewritten.ok_or_else(|| DatabaseFault::Broken(format!("the statement names no owner: {sql}")))
    }

    fn rewrite(sql: &str) -> Option<Self> {
        let (_, rest) = sql.split_once(SUBQUERY_START)?;
        let number: usize = rest.split_once(')')?.0.parse().ok()?;
        let sql = sql.replace(&format!("{SUBQUERY_START}{number})"), &format!("${number}")).leak();
        Some(Self { sql, index: number.checked_sub(1)? })
    }
}

/// The owner of the rows that a transaction's statement works on. It is the statement's first parameter.
#[derive(Clone, Copy)]
pub(crate) enum Owner<'a> {
    /// The statement looks up the number itself.
    Account(&'a BareJid),
    /// On a distributed archive.
    Number(i64),
}

impl<'a> Owner<'a> {
    /// `locations` are those of the transaction's accounts, if the archive is distributed.
    pub(crate) fn of(account: &'a BareJid, locations: Option<&Locations>) -> Self {
        match locations {
            Some(locations) => Owner::Number(locations.get(account).map_or(NO_OWNER, |it| it.owner)),
            None => Owner::Account(account),
        }
    }

    /// Runs a statement. `values` are its parameters from `$2` on.
    pub(crate) async fn run(
        self,
        connection: &mut Connection,
        sql: &'static str,
        values: &[Value<'a>],
    ) -> Result<Vec<Row>, DatabaseFault> {
        let (sql, owner) = match self {
            Owner::Account(account) => (sql, Value::Text(account.as_str())),
            Owner::Number(number) => (ByValue::of(sql)?.sql, Value::Integer(number)),
        };
        connection.fetch_rows(sql, &[&[owner], values].concat()).await
    }
}

impl Reader {
    /// Whether the archive is distributed. Until it is, each call costs a round trip on PostgreSQL.
    pub(crate) async fn is_archive_distributed(&self) -> Result<bool, StoreError> {
        Ok(self.ready_database()?.check_distribution().await?)
    }

    /// Runs a statement on one account's archive, and returns all rows.
    pub(crate) async fn fetch_owner_rows(
        &self,
        sql: &'static str,
        values: &[Value<'_>],
    ) -> Result<Vec<Row>, StoreError> {
        self.fetch_owner_rows_with(&Profile::DEFAULT, sql, values).await
    }

    /// Like [`Reader::fetch_owner_rows`], with other settings.
    pub(crate) async fn fetch_owner_rows_with(
        &self,
        profile: &Profile,
        sql: &'static str,
        values: &[Value<'_>],
    ) -> Result<Vec<Row>, StoreError> {
        let local = self.fetch_rows_with(profile, sql, values);
        self.by_layout(local, |layout| self.fetch_by_number(layout, profile, sql, values)).await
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

    /// Runs the variant of a read that suits the archive. If `local` is rejected, the archive may just have been distributed.
    pub(super) async fn by_layout<'a, T, F: Future<Output = Result<T, StoreError>>>(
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

    async fn fetch_by_number(
        &self,
        layout: &ArchiveLayout,
        profile: &Profile,
        sql: &'static str,
        values: &[Value<'_>],
    ) -> Result<Vec<Row>, StoreError> {
        let ByValue { sql, index } = ByValue::of(sql)?;
        let location = self.locate(&values[index..=index]).await?.iter().next();
        let mut values = values.to_vec();
        values[index] = Value::Integer(location.map_or(NO_OWNER, |it| it.owner));
        let read = || self.fetch_from_workers(profile, sql, &values);
        match location {
            Some(location) => self.retry_on_worker(&layout.gates.get(location.worker), read).await,
            None => read().await,
        }
    }

    pub(super) async fn fetch_from_workers(
        &self,
        profile: &Profile,
        sql: &'static str,
        values: &[Value<'_>],
    ) -> Result<Vec<Row>, StoreError> {
        self.fetch_rows_with(&settings::for_workers(profile), sql, values).await
    }

    /// Repeats a read while its worker is unavailable. The read itself waits out an outage of the coordinator.
    async fn retry_on_worker<F>(&self, gate: &WorkerGate, read: impl Fn() -> F) -> Result<Vec<Row>, StoreError>
    where
        F: Future<Output = Result<Vec<Row>, StoreError>>,
    {
        let mut retry_state = gate.retry_policy.begin_operation();
        loop {
            let outcome = gate.admit(read()).await;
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
