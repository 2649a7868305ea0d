//! Bulk statements, which process many rows in one round trip.
//!
//! The rows are a common table expression named `rows`. On PostgreSQL each column is one array parameter. On SQLite
//! each value is a parameter, and statements exist only for a few fixed row counts, so that few are prepared. A partial
//! chunk is padded with NULL rows, which the statement must skip. The padding costs less than another round trip to
//! SQLite's thread.

use sqlx::Arguments;
use sqlx::postgres::{PgArguments, Postgres};
use sqlx::query::Query;
use sqlx::sqlite::{Sqlite, SqliteArguments};

use super::{Connection, Database, OPERATION_TIMEOUT, Profile, Row, Value, bind, fetch_on_pooled_connection};
use crate::fault::DatabaseFault;

/// The row counts of the SQLite statements. Rows fill the largest size first, and the remainder uses the smallest size
/// that fits.
const SQLITE_CHUNK_ROWS: [usize; 7] = [1, 2, 4, 8, 16, 32, 64];

/// The type of a column in a bulk statement's input rows.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ColumnType {
    Integer,
    Boolean,
    Text,
    OptionalText,
    OptionalBytes,
}

/// An SQL statement that processes many input rows in one round trip, with the column types of those rows.
pub(crate) struct BulkStatement {
    column_types: Vec<ColumnType>,
    postgres_sql: String,
    /// One statement for each size in [`SQLITE_CHUNK_ROWS`].
    sqlite_sql: [String; SQLITE_CHUNK_ROWS.len()],
}

impl BulkStatement {
    /// The maximum number of input rows that fit in a single SQL statement on both SQLite and PostgreSQL.
    pub(crate) const ATOMIC_ROWS_MAX: usize = SQLITE_CHUNK_ROWS[SQLITE_CHUNK_ROWS.len() - 1];

    /// Builds a bulk statement. `statement` follows `WITH rows (columns) AS (…)` and must skip rows whose first column
    /// is NULL. If it fails, the caller must roll back the whole transaction.
    pub(crate) fn new(columns: &[(&str, ColumnType)], statement: &str) -> Self {
        // With `OR FAIL`, SQLite need not be able to undo the statement, so it does not journal the original pages.
        Self::per_dialect(columns, statement, &statement.replacen("INSERT INTO", "INSERT OR FAIL INTO", 1))
    }

    /// Builds a bulk statement from one text for each database. Up to [`BulkStatement::ATOMIC_ROWS_MAX`] rows, it needs
    /// no transaction.
    pub(crate) fn per_dialect(columns: &[(&str, ColumnType)], postgres: &str, sqlite: &str) -> Self {
        let names: Vec<_> = columns.iter().map(|(name, _)| *name).collect();
        let names = names.join(", ");
        let with_rows = |rows: String, statement: &str| format!("WITH rows ({names}) AS ({rows}) {statement}");
        Self {
            column_types: columns.iter().map(|(_, kind)| *kind).collect(),
            postgres_sql: with_rows(postgres_input_rows(columns), postgres),
            sqlite_sql: SQLITE_CHUNK_ROWS
                .map(|row_count| with_rows(sqlite_input_rows(columns.len(), row_count), sqlite)),
        }
    }
}

/// The query that turns one array parameter per column into rows. `unnest` goes in the select list. In FROM, PostgreSQL
/// would first materialize each array row by row and then read it back.
fn postgres_input_rows(columns: &[(&str, ColumnType)]) -> String {
    let mut arrays = Vec::new();
    for (index, (_, kind)) in columns.iter().enumerate() {
        arrays.push(format!("unnest(${}::{})", index + 1, kind.array_type()));
    }
    format!("SELECT {}", arrays.join(", "))
}

/// A `VALUES` list with one parameter for each value.
fn sqlite_input_rows(column_count: usize, row_count: usize) -> String {
    let row = format!("({})", vec!["?"; column_count].join(", "));
    format!("VALUES {}", vec![row.as_str(); row_count].join(", "))
}

impl ColumnType {
    fn array_type(self) -> &'static str {
        match self {
            ColumnType::Integer => "bigint[]",
            ColumnType::Boolean => "boolean[]",
            ColumnType::Text | ColumnType::OptionalText => "text[]",
            ColumnType::OptionalBytes => "bytea[]",
        }
    }
}

impl Database {
    /// Runs a bulk statement on a pooled connection, and returns its result rows.
    pub(crate) async fn fetch_bulk_rows(
        &self,
        bulk: &'static BulkStatement,
        values: &[Value<'_>],
    ) -> Result<Vec<Row>, DatabaseFault> {
        self.fetch_bulk_rows_with(&Profile::DEFAULT, bulk, values).await
    }

    /// Like [`Database::fetch_bulk_rows`], with other settings on PostgreSQL.
    pub(crate) async fn fetch_bulk_rows_with(
        &self,
        profile: &Profile,
        bulk: &'static BulkStatement,
        values: &[Value<'_>],
    ) -> Result<Vec<Row>, DatabaseFault> {
        let mut rows = Vec::new();
        match self {
            Database::Sqlite { pool, .. } => {
                for chunk in bulk.split_into_chunks(values) {
                    let found =
                        fetch_on_pooled_connection(pool.acquire().await?, chunk.bind()?, OPERATION_TIMEOUT).await?;
                    rows.extend(found.into_iter().map(Row::Sqlite));
                }
            }
            Database::Postgres(server) => {
                let found = server.session.fetch(server.acquire().await?, profile, bulk.bind_arrays(values)?).await?;
                rows.extend(found.into_iter().map(Row::Postgres));
            }
        }
        Ok(rows)
    }
}

impl Connection {
    /// Runs a bulk statement and returns its result rows. `values` holds the input rows consecutively.
    pub(crate) async fn query_bulk(
        &mut self,
        bulk: &'static BulkStatement,
        values: &[Value<'_>],
    ) -> Result<Vec<Row>, DatabaseFault> {
        let mut rows = Vec::new();
        match self {
            Connection::Sqlite(connection) => {
                for chunk in bulk.split_into_chunks(values) {
                    let found = chunk.bind()?.fetch_all(&mut **connection).await?;
                    rows.extend(found.into_iter().map(Row::Sqlite));
                }
            }
            Connection::Postgres(connection) => {
                let found = connection.fetch(bulk.bind_arrays(values)?).await?;
                rows.extend(found.into_iter().map(Row::Postgres));
            }
        }
        Ok(rows)
    }

    /// Runs a bulk statement, unless it has no input. `values` holds the input rows consecutively.
    pub(crate) async fn execute_bulk(
        &mut self,
        bulk: &'static BulkStatement,
        values: &[Value<'_>],
    ) -> Result<(), DatabaseFault> {
        self.execute_bulk_counted(bulk, values).await.map(drop)
    }

    /// Like [`Connection::execute_bulk`], and returns the number of changed rows.
    pub(crate) async fn execute_bulk_counted(
        &mut self,
        bulk: &'static BulkStatement,
        values: &[Value<'_>],
    ) -> Result<u64, DatabaseFault> {
        let mut count = 0;
        match self {
            Connection::Sqlite(connection) => {
                for chunk in bulk.split_into_chunks(values) {
                    count += chunk.bind()?.execute(&mut **connection).await?.rows_affected();
                }
            }
            Connection::Postgres(_) if values.is_empty() => {}
            Connection::Postgres(connection) => count = connection.execute(bulk.bind_arrays(values)?).await?,
        }
        Ok(count)
    }
}

/// The input rows of one SQLite statement.
struct Chunk<'v, 'a> {
    sql: &'static str,
    values: &'v [Value<'a>],
    /// The number of NULL values appended as padding.
    padding: usize,
}

impl<'v> Chunk<'v, '_> {
    fn bind(&self) -> Result<Query<'v, Sqlite, SqliteArguments>, sqlx::Error> {
        let mut query = bind::<Sqlite>(self.sql, self.values)?;
        for _ in 0..self.padding {
            query.try_bind(None::<i64>).map_err(sqlx::Error::Encode)?;
        }
        Ok(query)
    }
}

impl BulkStatement {
    /// Splits the input rows among SQLite statements, each of the smallest size that fits its rows.
    fn split_into_chunks<'v, 'a>(&'static self, values: &'v [Value<'a>]) -> impl Iterator<Item = Chunk<'v, 'a>> {
        let columns = self.column_types.len();
        values.chunks(Self::ATOMIC_ROWS_MAX * columns).filter_map(move |values| {
            let size_index = SQLITE_CHUNK_ROWS.iter().position(|size| size * columns >= values.len())?;
            Some(Chunk {
                sql: self.sqlite_sql[size_index].as_str(),
                values,
                padding: SQLITE_CHUNK_ROWS[size_index] * columns - values.len(),
            })
        })
    }

    /// Builds the PostgreSQL query, with each column of the input rows as one array parameter.
    fn bind_arrays<'q>(&'static self, values: &[Value<'_>]) -> Result<Query<'q, Postgres, PgArguments>, DatabaseFault> {
        crate::metrics::METRICS.statements.inc();
        let mut arguments = PgArguments::default();
        // Reserve once to avoid repeated reallocation: a full batch is several hundred KiB.
        Arguments::reserve(&mut arguments, self.column_types.len(), values.iter().map(Value::size_bytes).sum());
        let mut query = sqlx::query_with::<Postgres, _>(self.postgres_sql.as_str(), arguments);
        for (column, kind) in self.column_types.iter().enumerate() {
            let values = values.iter().skip(column).step_by(self.column_types.len());
            let bound = match kind {
                ColumnType::Integer => query.try_bind(collect_column(values, |value| match value {
                    Value::Integer(value) => Some(value),
                    _ => None,
                })?),
                ColumnType::Boolean => query.try_bind(collect_column(values, |value| match value {
                    Value::Boolean(value) => Some(value),
                    _ => None,
                })?),
                ColumnType::Text => query.try_bind(collect_column(values, |value| match value {
                    Value::Jid(value) => Some(value.as_str()),
                    Value::Text(value) => Some(value),
                    _ => None,
                })?),
                ColumnType::OptionalText => query.try_bind(collect_column(values, |value| match value {
                    Value::OptionalText(value) => Some(value),
                    _ => None,
                })?),
                ColumnType::OptionalBytes => query.try_bind(collect_column(values, |value| match value {
                    Value::Bytes(value) => Some(Some(value)),
                    Value::OptionalBytes(value) => Some(value),
                    _ => None,
                })?),
            };
            bound.map_err(sqlx::Error::Encode)?;
        }
        Ok(query)
    }
}

/// Collects one column's values. Fails if `convert` rejects a value because it has the wrong type.
fn collect_column<'v, 'a: 'v, T>(
    values: impl Iterator<Item = &'v Value<'a>>,
    convert: impl Fn(Value<'a>) -> Option<T>,
) -> Result<Vec<T>, DatabaseFault> {
    let mut column = Vec::with_capacity(values.size_hint().0);
    for value in values {
        let value = convert(*value);
        column.push(value.ok_or_else(|| DatabaseFault::Broken("a value's type does not match its column".into()))?);
    }
    Ok(column)
}

#[cfg(test)]
mod tests {
    use std::sync::LazyLock;

    use super::*;

    static BULK_STATEMENT: LazyLock<BulkStatement> = LazyLock::new(|| {
        BulkStatement::new(&[("a", ColumnType::Integer), ("b", ColumnType::Text)], "SELECT a, b FROM rows")
    });

    #[test]
    fn bulk_rows_bind_as_arrays_on_postgres_and_single_values_on_sqlite() {
        let arrays = "WITH rows (a, b) AS (SELECT unnest($1::bigint[]), unnest($2::text[])) SELECT a, b FROM rows";
        assert_eq!(BULK_STATEMENT.postgres_sql, arrays);
        assert_eq!(BULK_STATEMENT.sqlite_sql[0], "WITH rows (a, b) AS (VALUES (?, ?)) SELECT a, b FROM rows");
    }

    #[test]
    fn sqlite_bulk_insert_uses_or_fail_to_avoid_statement_rollback() {
        let bulk = BulkStatement::new(&[("a", ColumnType::Integer)], "INSERT INTO t SELECT a FROM rows");
        assert_eq!(bulk.sqlite_sql[0], "WITH rows (a) AS (VALUES (?)) INSERT OR FAIL INTO t SELECT a FROM rows");
        assert!(bulk.postgres_sql.ends_with(" INSERT INTO t SELECT a FROM rows"), "PostgreSQL has no OR FAIL");
    }

    #[test]
    fn bulk_rows_are_split_into_fixed_size_chunks() {
        let values = [Value::Integer(1), Value::Text("one")].repeat(64 + 64 + 28);
        let chunks: Vec<_> = BULK_STATEMENT
            .split_into_chunks(&values)
            .map(|chunk| (chunk.values.len() / 2, chunk.padding / 2))
            .collect();
        assert_eq!(chunks, [(64, 0), (64, 0), (28, 4)]);
        assert_eq!(BULK_STATEMENT.split_into_chunks(&[]).count(), 0);
    }
}
