//! Sends several statements to the SQL function `archive_write`, which runs them atomically on a worker or on the
//! coordinator.
//!
//! An *owner* is the number of a message store, by which Citus distributes the archive. Each statement must name its
//! owners by value, and they must share a Citus shard. `INSERT … SELECT`, and any statement that spans shards, would
//! make the coordinator use a two-phase commit, even for one worker. Users' texts are parameters, which keeps them out
//! of the server's log.

use std::borrow::Cow;
use std::collections::BTreeSet;

use sqlx::Row;

use crate::database::{Connection, WorkerId};
use crate::fault::DatabaseFault;
use crate::metrics::METRICS;

/// The function's limit for one statement.
const PARAMETERS_MAX: usize = 16;

/// The SQL for all values of a row but the last, and the parameter for the last.
pub(crate) type InsertedRow<'a> = (String, Cow<'a, [u8]>);

/// The arguments of one call of `archive_write`.
#[derive(Default)]
pub(crate) struct Call<'a> {
    statements: Vec<String>,
    /// For each statement, how many rows it must return, or 0.
    required_rows: Vec<i64>,
    /// For each statement, where its share of `parameters` ends.
    parameter_ends: Vec<i32>,
    parameters: Vec<Cow<'a, [u8]>>,
    /// The call fails unless these are on the expected worker.
    pub(crate) citus_shards: BTreeSet<i64>,
}

impl<'a> Call<'a> {
    /// Adds a statement that may return any number of rows.
    pub(crate) fn add(&mut self, sql: String, parameter: Option<&'a [u8]>) {
        self.require_rows(0, sql, parameter);
    }

    /// Adds a statement with one `bigint` column. The call fails unless it returns `count` rows.
    pub(crate) fn require_rows(&mut self, count: usize, sql: String, parameter: Option<&'a [u8]>) {
        self.parameters.extend(parameter.map(Cow::Borrowed));
        self.parameter_ends.push(self.parameters.len() as i32);
        self.required_rows.push(count as i64);
        self.statements.push(sql);
    }

    /// Adds as many `INSERT` statements as the rows need, at [`PARAMETERS_MAX`] rows each.
    ///
    /// `target` is a table with its columns. `last_value` is the SQL for the last column, with `$` for the row's
    /// parameter.
    pub(crate) fn insert(
        &mut self,
        target: &str,
        last_value: &str,
        on_conflict: &str,
        rows: impl IntoIterator<Item = InsertedRow<'a>>,
    ) {
        let mut rows = rows.into_iter().peekable();
        while rows.peek().is_some() {
            let mut list = Vec::new();
            for (number, (values, parameter)) in (1..=PARAMETERS_MAX).zip(&mut rows) {
                let numbered_value = last_value.replace('$', &format!("${number}"));
                list.push(format!("({values}, {numbered_value})"));
                self.parameters.push(parameter);
            }
            self.add(format!("INSERT INTO {target} VALUES {} ON CONFLICT {on_conflict}", list.join(", ")), None);
        }
    }

    /// Returns the result of the last statement with required rows.
    pub(crate) async fn run(
        &self,
        connection: &mut Connection,
        worker: WorkerId,
    ) -> Result<Option<i64>, DatabaseFault> {
        let Connection::Postgres(connection) = connection else {
            return Err(DatabaseFault::Broken("SQLite has no workers".into()));
        };
        METRICS.statements.inc();
        let sql = "SELECT archive_write(statements => $1, required_rows => $2, parameter_ends => $3, \
                   parameters => $4, shards => $5, worker => $6)";
        let query = sqlx::query(sql)
            .bind(&self.statements)
            .bind(&self.required_rows)
            .bind(&self.parameter_ends)
            .bind(Vec::from_iter(self.parameters.iter().map(|it| &it[..])))
            // The shard is 0 while the archive is not distributed.
            .bind(Vec::from_iter(self.citus_shards.iter().copied().filter(|shard| *shard != 0)))
            .bind(worker.0);
        let rows = connection.fetch(query).await?;
        let Some(row) = rows.first() else { return Ok(None) };
        Ok(row.try_get(0)?)
    }
}

pub(crate) fn comma_separated(items: impl IntoIterator<Item = impl ToString>) -> String {
    Vec::from_iter(items.into_iter().map(|item| item.to_string())).join(",")
}
