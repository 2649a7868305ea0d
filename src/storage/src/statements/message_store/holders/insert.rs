//! Writes rows of the index `message_holders`, alone or in the statement that inserts their messages.
//!
//! A row says that a *holder*, the message store of an account or a room, has messages about an address or author
//! within a range of ids. `digest` stands for that address or author. An erasure or a rename sets `mark` on the rows
//! that it may delete, and a new message clears the mark so that its row stays.
//!
//! On PostgreSQL, an insert skips the rows that `HolderCache` knows to exist. It passes `deletions`, the cache's value
//! of a counter that erasures, renames and imports raise when they delete rows, and inserts no message if the counter
//! has risen since.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use super::cache::{HolderCache, SELECT_DELETIONS};
use super::keys::{Holders, Ids};
use crate::database::{BulkStatement, ColumnType, Connection, Value};
use crate::fault::DatabaseFault;

/// Ends an `INSERT INTO message_holders AS m` on PostgreSQL. It locks the row even if it changes nothing.
pub(crate) const WIDEN_ON_CONFLICT: &str = "ON CONFLICT (digest, owner) \
    DO UPDATE SET first_id = LEAST(m.first_id, excluded.first_id), last_id = GREATEST(m.last_id, excluded.last_id), mark = NULL \
    WHERE excluded.first_id < m.first_id OR excluded.last_id > m.last_id OR m.mark IS NOT NULL";

/// A count of deletions that the counter never exceeds, for an insert that does not rely on the cache.
const ANY_DELETIONS: i64 = i64::MAX;

/// Adds rows whose holder is a bare JID.
static ADD_BY_NAME: LazyLock<BulkStatement> = LazyLock::new(|| upsert("account", ColumnType::OptionalText));
/// Adds rows whose holder is the number of a message store.
pub(crate) static ADD_BY_NUMBER: LazyLock<BulkStatement> = LazyLock::new(|| upsert("number", ColumnType::Integer));
/// Like [`ADD_BY_NUMBER`], on Citus.
pub(crate) static ADD_ON_WORKERS: LazyLock<BulkStatement> = LazyLock::new(|| {
    let sql = format!(
        "INSERT INTO message_holders AS m (owner, digest, first_id, last_id) SELECT * FROM rows {WIDEN_ON_CONFLICT}"
    );
    BulkStatement::new(&columns(ColumnType::Integer), &sql)
});
/// Finds the number of each room's message store.
static SELECT_STORES: LazyLock<BulkStatement> = LazyLock::new(|| {
    let sql = "SELECT room, (SELECT CAST(number AS BIGINT) FROM logs WHERE account = room) AS number FROM rows WHERE room IS NOT NULL";
    BulkStatement::new(&[("room", ColumnType::Text)], sql)
});

fn columns(holder: ColumnType) -> [(&'static str, ColumnType); 4] {
    use ColumnType::Integer;
    [("holder", holder), ("digest", Integer), ("first_id", Integer), ("last_id", Integer)]
}

pub(crate) fn row_values(holder: Value<'_>, digest: i64, ids: Ids) -> [Value<'_>; 4] {
    [holder, Value::Integer(digest), Value::from_u64(ids.first), Value::from_u64(ids.last)]
}

/// Inserts rows, or widens their ranges and clears their marks. `column` is the column of `logs` that names the holder.
fn upsert(column: &str, holder: ColumnType) -> BulkStatement {
    let sqlite = format!(
        "INSERT OR FAIL INTO message_holders (digest, first_id, last_id, owner) \
         SELECT digest, first_id, r.last_id, number FROM rows r CROSS JOIN logs WHERE {column} = holder \
         ON CONFLICT DO UPDATE SET first_id = min(first_id, excluded.first_id), last_id = max(last_id, excluded.last_id), mark = NULL \
         WHERE excluded.first_id < first_id OR excluded.last_id > last_id OR mark IS NOT NULL"
    );
    BulkStatement::per_dialect(&columns(holder), &postgres_upsert("rows r", column), &sqlite)
}

/// The PostgreSQL form of [`upsert`]. `input` is a `FROM` item named `r`.
///
/// Skips covered ranges first, because `DO UPDATE` locks a row even if it changes nothing. With `OFFSET 0`, a plan that
/// was made for empty tables also looks up each row by its key.
fn postgres_upsert(input: &str, column: &str) -> String {
    format!(
        "INSERT INTO message_holders AS m (digest, first_id, last_id, owner) SELECT digest, first_id, last_id, number \
         FROM {input}, LATERAL (SELECT number FROM logs WHERE {column} = holder OFFSET 0) l \
         WHERE NOT EXISTS (SELECT FROM message_holders h WHERE h.digest = r.digest AND h.owner = number \
         AND h.first_id <= r.first_id AND h.last_id >= r.last_id AND h.mark IS NULL OFFSET 0) {WIDEN_ON_CONFLICT}"
    )
}

impl<'a> Holders<'a> {
    fn into_values(self) -> impl Iterator<Item = [Value<'a>; 4]> {
        self.rows.into_iter().map(|((holder, digest), ids)| row_values(Value::OptionalText(Some(holder)), digest, ids))
    }

    /// Whether an [`IndexedInsert`] of this many messages can carry all rows. Otherwise it needs a transaction.
    pub(crate) fn fit_into(&self, entry_count: usize) -> bool {
        self.rows.len() + self.rooms.len() <= entry_count
    }

    /// Turns `rooms` into rows. Another server's room has no store, and needs no row.
    pub(crate) async fn resolve_rooms(&mut self, connection: &mut Connection) -> Result<(), DatabaseFault> {
        if self.rooms.is_empty() {
            return Ok(());
        }
        let names = Vec::from_iter(self.rooms.keys().map(|&(_, room)| Value::Text(room)));
        let mut numbers = BTreeMap::<String, Option<i64>>::new();
        for row in connection.query_bulk(&SELECT_STORES, &names).await? {
            numbers.insert(row.get("room")?, row.get("number")?);
        }
        while let Some(((holder, room), ids)) = self.rooms.pop_first() {
            if let Some(&Some(number)) = numbers.get(room) {
                self.rows.insert((holder, number), ids);
            }
        }
        Ok(())
    }

    /// Writes the rows with a statement of their own.
    pub(crate) async fn write(mut self, connection: &mut Connection) -> Result<(), DatabaseFault> {
        self.resolve_rooms(connection).await?;
        connection.execute_bulk(&ADD_BY_NAME, Vec::from_iter(self.into_values()).as_flattened()).await
    }
}

/// An insert of messages in which each input row can also carry one row of the index.
pub(crate) struct IndexedInsert {
    with_holders: BulkStatement,
    without_holders: BulkStatement,
    entry_column_count: usize,
    /// For a transaction on SQLite, where a second statement costs less than the view's trigger.
    sqlite_in_transaction: Option<BulkStatement>,
}

impl IndexedInsert {
    /// Extends an `INSERT … SELECT` into `log_entries`. The arguments are those of [`BulkStatement::per_dialect`].
    pub(crate) fn new(entry_columns: &[(&str, ColumnType)], postgres: &str, sqlite: &str) -> Self {
        let entry_column_count = entry_columns.len();
        let entry_columns = &[entry_columns, &[("deletions", ColumnType::Integer)]].concat()[..];

        // On PostgreSQL, no message is inserted if the counter of deletions has passed the value that the cache knows.
        let filter = "account IS NOT NULL";
        let is_current = format!("deletions >= COALESCE(({SELECT_DELETIONS}), 0)");
        let postgres = postgres.replacen(filter, &format!("{filter} AND {is_current}"), 1);
        let without_holders = BulkStatement::per_dialect(entry_columns, &postgres, sqlite);
        let with_holders = Self::statement_with_holders(entry_columns, &postgres, sqlite);
        Self { with_holders, without_holders, entry_column_count, sqlite_in_transaction: None }
    }

    /// Extends an insert of messages by four input columns, which hold one row of the index.
    fn statement_with_holders(entry_columns: &[(&str, ColumnType)], postgres: &str, sqlite: &str) -> BulkStatement {
        let holder_columns = columns(ColumnType::OptionalText);
        let names = holder_columns.map(|(name, _)| name).join(", ");

        // PostgreSQL writes the index rows in a second table expression, from the four parameters after the entry's.
        // A second reference to `rows` would make PostgreSQL copy all stanzas.
        let arrays = [1, 2, 3, 4].map(|index| format!("unnest(${})", entry_columns.len() + index)).join(", ");
        let upsert = postgres_upsert(&format!("(SELECT {arrays}) r ({names})"), "account");
        let postgres = format!(", holders AS ({upsert}) {postgres}");

        // SQLite inserts into a view, whose trigger writes both tables.
        let sqlite = sqlite.replacen("log_entries (", &format!("entries_and_holders ({names}, "), 1);
        let sqlite = sqlite.replacen("SELECT", &format!("SELECT {names},"), 1);
        BulkStatement::per_dialect(&[entry_columns, &holder_columns].concat(), &postgres, &sqlite)
    }

    /// Like [`IndexedInsert::new`], with the arguments and the contract of [`BulkStatement::new`].
    pub(crate) fn in_transaction(entry_columns: &[(&str, ColumnType)], sql: &str) -> Self {
        Self {
            sqlite_in_transaction: Some(BulkStatement::new(entry_columns, sql)),
            ..Self::new(entry_columns, sql, sql)
        }
    }

    /// Inserts the messages and their rows of the index. Unless they are committed, the caller must clear the cache.
    pub(crate) async fn execute(
        &'static self,
        connection: &mut Connection,
        entry_values: &[Value<'_>],
        mut holders: Holders<'_>,
        cache: &mut HolderCache,
    ) -> Result<(), DatabaseFault> {
        holders.resolve_rooms(connection).await?;
        if matches!(connection, Connection::Postgres(_)) {
            if self.insert_relying_on_cache(connection, entry_values, &holders, cache).await? {
                return Ok(());
            }
        } else if let Some(statement) = &self.sqlite_in_transaction {
            connection.execute_bulk(statement, entry_values).await?;
            return holders.write(connection).await;
        }
        self.insert(connection, entry_values, holders, ANY_DELETIONS).await.map(drop)
    }

    /// Inserts the messages with only the rows that the cache lacks. Returns `false` if the caller must insert them
    /// with all rows, because the cache has none of the rows or is stale.
    async fn insert_relying_on_cache(
        &'static self,
        connection: &mut Connection,
        entry_values: &[Value<'_>],
        holders: &Holders<'_>,
        cache: &mut HolderCache,
    ) -> Result<bool, DatabaseFault> {
        let missing = cache.add(holders);
        let has_cached_rows = missing.rows.len() < holders.rows.len();
        if !has_cached_rows {
            return Ok(false);
        }
        let inserted = self.insert(connection, entry_values, missing, cache.deletions).await?;
        if inserted > 0 {
            return Ok(true);
        }
        // Either all messages are duplicates, or the cache is stale.
        let was_stale = cache.clear_if_stale(connection).await?;
        Ok(!was_stale)
    }

    /// Returns the number of messages that PostgreSQL has inserted: none if the counter of deletions exceeds
    /// `deletions`.
    async fn insert(
        &'static self,
        connection: &mut Connection,
        entry_values: &[Value<'_>],
        holders: Holders<'_>,
        deletions: i64,
    ) -> Result<u64, DatabaseFault> {
        let entries = entry_values.chunks(self.entry_column_count);
        let mut rows = Vec::from_iter(holders.into_values());
        let has_rows = !rows.is_empty();
        let no_row = row_values(Value::OptionalText(None), 0, Ids::NONE);
        let mut values = Vec::with_capacity(entry_values.len() + entries.len() * (1 + no_row.len()));
        for entry in entries {
            values.extend_from_slice(entry);
            values.push(Value::Integer(deletions));
            if has_rows {
                values.extend(rows.pop().unwrap_or(no_row));
            }
        }
        // The rows can outnumber the messages, as for a single invitation.
        connection.execute_bulk(&ADD_BY_NAME, rows.as_flattened()).await?;
        let statement = if has_rows { &self.with_holders } else { &self.without_holders };
        connection.execute_bulk_counted(statement, &values).await
    }
}
