//! Runs a statement for many sets of parameters: on PostgreSQL in one round trip, and on SQLite, which has no network,
//! one by one.

use std::sync::OnceLock;

use super::{BulkStatement, ColumnType, Connection, Row, Value};
use crate::fault::DatabaseFault;

/// The columns of the bulk form that replace `$1`, `$2` and so on.
const PARAMETER_COLUMNS: [&str; 4] = ["p1", "p2", "p3", "p4"];
/// The bulk form's input. Its limit removes no row, but makes PostgreSQL expect only one. PostgreSQL therefore plans a
/// lookup per row, as for the single statement, and does not scan a table that happens to be small at the time.
const INPUT_ROWS: &str = "(SELECT * FROM rows LIMIT cardinality($1)) rows";

/// A `SELECT`, or an `UPDATE` or `DELETE` without a join, that has `N` parameters.
pub(crate) struct RepeatedStatement<const N: usize> {
    /// The statement for one set of parameters.
    pub(crate) sql: &'static str,
    types: [ColumnType; N],
    bulk_sql: Option<&'static str>,
    bulk: OnceLock<BulkStatement>,
}

impl<const N: usize> RepeatedStatement<N> {
    pub(crate) const fn new(types: [ColumnType; N], sql: &'static str) -> Self {
        Self::with_bulk_form(types, sql, None)
    }

    /// `bulk_sql` replaces the derived bulk form. It finds the parameters in the columns `p1`, `p2` and so on of
    /// `rows`.
    pub(crate) const fn with_bulk_form(
        types: [ColumnType; N],
        sql: &'static str,
        bulk_sql: Option<&'static str>,
    ) -> Self {
        assert!(N <= PARAMETER_COLUMNS.len());
        Self { sql, types, bulk_sql, bulk: OnceLock::new() }
    }

    /// Returns the rows of all repetitions. Their order is undefined, and a row that several of them match may change
    /// only once.
    pub(crate) async fn run(
        &'static self,
        connection: &mut Connection,
        parameters: &[[Value<'_>; N]],
    ) -> Result<Vec<Row>, DatabaseFault> {
        if parameters.len() > 1 && matches!(connection, Connection::Postgres(_)) {
            return connection.query_bulk(self.bulk(), parameters.as_flattened()).await;
        }
        let mut rows = Vec::new();
        for values in parameters {
            rows.extend(connection.fetch_rows(self.sql, values).await?);
        }
        Ok(rows)
    }

    /// The bulk form, which is built at its first use.
    fn bulk(&self) -> &BulkStatement {
        self.bulk.get_or_init(|| {
            let columns = Vec::from_iter(PARAMETER_COLUMNS.into_iter().zip(self.types));
            let derived_sql = derive_bulk_sql(self.sql);
            BulkStatement::new(&columns, self.bulk_sql.unwrap_or(&derived_sql))
        })
    }
}

/// Rewrites a statement so that it runs once for each input row: `$1` becomes `rows.p1`, and `rows` is joined in.
fn derive_bulk_sql(single_sql: &str) -> String {
    let sql = single_sql.replace('$', "rows.p");
    let first_keyword = sql.split(' ').next();
    match first_keyword {
        Some("UPDATE") => sql.replacen(" WHERE ", &format!(" FROM {INPUT_ROWS} WHERE "), 1),
        Some("DELETE") => sql.replacen(" WHERE ", &format!(" USING {INPUT_ROWS} WHERE "), 1),
        // OFFSET keeps the planner from merging the subquery into a join.
        _ => format!("SELECT found.* FROM rows, LATERAL ({sql} OFFSET 0) found"),
    }
}
