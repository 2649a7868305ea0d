//! Inserts rows with one `INSERT … VALUES` per Citus shard. `INSERT … SELECT`, and any statement that spans shards, would make Citus use
//! a two-phase commit, even on one worker.

use std::collections::BTreeMap;

use super::location::Location;
use crate::database::{Connection, Value};
use crate::fault::DatabaseFault;

/// The row counts for which statements exist, so that few are prepared.
const ROW_COUNTS: [usize; 12] = [64, 32, 24, 16, 8, 7, 6, 5, 4, 3, 2, 1];

/// An idempotent insert into a distributed table.
pub(crate) struct ShardInsert([String; ROW_COUNTS.len()]);

impl ShardInsert {
    /// `target` is the table with its column list. `row` is the values of one row, with `?` for each parameter.
    pub(crate) fn new(target: &str, row: &str) -> Self {
        Self(ROW_COUNTS.map(|count| {
            let rows = number_parameters(&vec![row; count].join(", "));
            format!("INSERT INTO {target} VALUES {rows} ON CONFLICT DO NOTHING")
        }))
    }

    /// Inserts the rows in the connection's transaction.
    pub(crate) async fn execute<const COLUMNS: usize>(
        &'static self,
        connection: &mut Connection,
        rows: Vec<(Location, [Value<'_>; COLUMNS])>,
    ) -> Result<(), DatabaseFault> {
        let mut rows_by_shard: BTreeMap<i64, Vec<_>> = BTreeMap::new();
        for (location, row) in rows {
            rows_by_shard.entry(location.citus_shard).or_default().push(row);
        }
        for rows in rows_by_shard.values() {
            let mut remaining = rows.as_slice();
            for (count, sql) in ROW_COUNTS.into_iter().zip(&self.0) {
                while let Some(chunk) = remaining.split_off(..count) {
                    connection.execute(sql, chunk.as_flattened()).await?;
                }
            }
        }
        Ok(())
    }
}

/// Replaces each `?` by `$1`, `$2` and so on.
fn number_parameters(sql: &str) -> String {
    (1..).zip(sql.split_inclusive('?')).map(|(number, part)| part.replace('?', &format!("${number}"))).collect()
}
