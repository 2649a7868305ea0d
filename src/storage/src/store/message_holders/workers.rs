//! The statements on `message_holders` for Citus. There the table is on the workers, so it cannot be joined with the
//! coordinator's `logs`.

use std::sync::LazyLock;

use vesta_engine::{Store, StoreError};
use vesta_xmpp::BareJid;

use crate::database::{BulkStatement, ColumnType, Row, Value};
use crate::store::SqlStore;

/// The columns of the rows that come from the workers.
const COLUMNS: [&str; 3] = ["number", "first_id", "last_id"];

/// Returns the given rows, each with the account of its store.
static ADD_ACCOUNTS: LazyLock<BulkStatement> = LazyLock::new(|| {
    let sql = "SELECT rows.*, (SELECT account FROM logs l WHERE l.number = rows.number) AS account FROM rows";
    BulkStatement::new(&COLUMNS.map(|name| (name, ColumnType::Integer)), sql)
});
/// Selects those of the wanted digests that have a row in the index.
pub(super) static SELECT_USED_KEYS: LazyLock<BulkStatement> = LazyLock::new(|| {
    let sql = "SELECT DISTINCT digest AS wanted FROM message_holders WHERE digest = ANY ($1::bigint[])";
    BulkStatement::new(&[("wanted", ColumnType::Integer)], sql)
});
/// Deletes marked rows. The parameters are the digest, the mark and the list of stores.
pub(super) const DELETE_MARKED: &str =
    "DELETE FROM message_holders WHERE digest = $1 AND mark = $2 AND owner = ANY (translate($3, '[]', '{}')::int[])";

impl SqlStore {
    /// Runs a statement on the workers, and then adds each row's account from the coordinator's `logs`.
    async fn fetch_with_accounts(&self, sql: &'static str, values: &[Value<'_>]) -> Result<Vec<Row>, StoreError> {
        let rows = self.reader.fetch_archive_rows(sql, values).await?;
        let mut cells = Vec::new();
        for row in &rows {
            for column in COLUMNS {
                cells.push(Value::Integer(row.get(column)?));
            }
        }
        self.reader.fetch_bulk_rows(&ADD_ACCOUNTS, &cells).await
    }

    /// Reads one page of a key's rows. `values` are the digest, the first store and the limit.
    pub(super) async fn holders_on_workers(&self, values: &[Value<'_>]) -> Result<Vec<Row>, StoreError> {
        let sql = "SELECT owner::bigint AS number, first_id, last_id FROM message_holders \
                   WHERE digest = $1 AND owner >= $2 ORDER BY owner LIMIT $3";
        self.fetch_with_accounts(sql, values).await
    }

    /// Marks a key's rows, and returns them. `values` are the digest, the mark and the list of stores.
    ///
    /// It also ends the stores' claims, which waits for their writers and invalidates the writers' caches.
    pub(super) async fn mark_on_workers(&self, name: &BareJid, values: &[Value<'_>]) -> Result<Vec<Row>, StoreError> {
        let sql = "UPDATE message_holders SET mark = $2 WHERE digest = $1 AND owner = ANY (translate($3, '[]', '{}')::int[]) \
                   RETURNING owner::bigint AS number, first_id, last_id";
        let marked = self.fetch_with_accounts(sql, values).await?;
        // One at a time, because a writer locks several claims in any order.
        for row in &marked {
            let sql = "UPDATE message_claims SET token = NULL WHERE owner = $1";
            self.reader.fetch_archive_rows(sql, &[row.number("number")?.into()]).await?;
        }
        // If the name has an owner, no row is reported as marked, so none is deleted.
        let has_owner = self.account_exists(name).await?;
        Ok(if has_owner { Vec::new() } else { marked })
    }
}
