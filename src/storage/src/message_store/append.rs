//! Writes to an account's message store, and loads the state that the account needs before writing. All writes are idempotent: an existing
//! entry stays unchanged.

use std::sync::LazyLock;

use vesta_engine::message_store::{DedupHash, MessageEntry, MessageStoreState, StoredId};
use vesta_xmpp::BareJid;

use super::peer;
use crate::database::{BulkStatement, ColumnType, Connection, Row, Value};
use crate::fault::DatabaseFault;

/// Inserts entries known to be new. Fails if one already exists.
static APPEND_STATEMENT: LazyLock<BulkStatement> = LazyLock::new(|| insert_statement(""));
/// Inserts message entries that may already exist. This costs more than a plain insert: PostgreSQL looks up each entry first, takes an
/// insertion lock, and writes an extra WAL record.
static APPEND_IF_MISSING: LazyLock<BulkStatement> = LazyLock::new(|| insert_statement("ON CONFLICT DO NOTHING"));

/// The input columns of an insert. [`entry_values`] gives their values.
pub(super) const ENTRY_COLUMNS: [(&str, ColumnType); 9] = [
    ("account", ColumnType::Text),
    ("id", ColumnType::Integer),
    ("peer_hash", ColumnType::Integer),
    ("peer", ColumnType::Text),
    ("ingress", ColumnType::OptionalBytes),
    ("origin", ColumnType::OptionalBytes),
    ("archived", ColumnType::Boolean),
    ("waiting", ColumnType::Boolean),
    ("stanza", ColumnType::OptionalBytes),
];

fn insert_statement(on_conflict: &str) -> BulkStatement {
    BulkStatement::new(&ENTRY_COLUMNS, &format!("{} {on_conflict}", insert_sql("TRUE")))
}

/// Builds the SQL that inserts message entries. A row's `owner` becomes NULL if its account does not exist or `condition` is false, which
/// makes the database reject the statement.
pub(super) fn insert_sql(condition: &str) -> String {
    format!(
        "INSERT INTO log_entries (owner, id, peer_hash, peer, ingress, origin, archived, waiting, stanza) \
         SELECT (SELECT number FROM logs WHERE logs.account = rows.account AND {condition}), \
         id, peer_hash, peer, ingress, origin, archived, waiting, stanza FROM rows WHERE account IS NOT NULL"
    )
}

/// Message store entries of many accounts that are not written yet, so that they can share a few SQL statements.
pub(crate) struct PendingEntries<'a> {
    entries: Vec<(&'a BareJid, &'a MessageEntry)>,
    /// Whether any of the entries may already be stored.
    is_retry: bool,
}

impl<'a> PendingEntries<'a> {
    /// Creates an empty batch. Set `is_retry` if the entries may have been written before.
    pub(crate) fn new(is_retry: bool) -> Self {
        Self { entries: Vec::new(), is_retry }
    }

    pub(crate) fn push(&mut self, account: &'a BareJid, entry: &'a MessageEntry) {
        self.entries.push((account, entry));
    }

    /// Writes the whole batch if it has an entry of `account`, so that the next operation sees that entry.
    pub(crate) async fn flush_if_contains(
        &mut self,
        account: &BareJid,
        connection: &mut Connection,
    ) -> Result<(), DatabaseFault> {
        match self.entries.iter().any(|(owner, _)| *owner == account) {
            true => self.flush(connection).await,
            false => Ok(()),
        }
    }

    /// Writes the whole batch.
    pub(crate) async fn flush(&mut self, connection: &mut Connection) -> Result<(), DatabaseFault> {
        // The engine may resubmit an unarchived entry (see `Change::Log`), so only archived entries are known to be new.
        let is_new = |(_, entry): &(&BareJid, &MessageEntry)| entry.archived && !self.is_retry;
        let (new, others): (Vec<_>, Vec<_>) = std::mem::take(&mut self.entries).into_iter().partition(is_new);
        insert_entries(connection, &APPEND_STATEMENT, &new).await?;
        insert_entries(connection, &APPEND_IF_MISSING, &others).await?;
        let count = |predicate: fn(&MessageEntry) -> bool| {
            new.iter().chain(&others).filter(|(_, entry)| predicate(entry)).count()
        };
        crate::metrics::METRICS.record_messages(count(|entry| entry.archived), count(|entry| entry.waiting));
        Ok(())
    }
}

async fn insert_entries(
    connection: &mut Connection,
    statement: &'static BulkStatement,
    entries: &[(&BareJid, &MessageEntry)],
) -> Result<(), DatabaseFault> {
    if entries.is_empty() {
        return Ok(());
    }
    let dedup_keys: Vec<_> = entries.iter().map(|(_, entry)| encode_dedup_keys(entry)).collect();
    let mut values = Vec::with_capacity(entries.len() * ENTRY_COLUMNS.len());
    for ((account, entry), keys) in entries.iter().zip(&dedup_keys) {
        values.extend(entry_values(account, entry, keys));
    }
    connection.execute_bulk(statement, &values).await
}

/// A message's two deduplication keys, encoded for the columns `ingress` and `origin`.
type EncodedDedupKeys = [Option<[u8; 16]>; 2];

pub(super) fn encode_dedup_keys(entry: &MessageEntry) -> EncodedDedupKeys {
    [entry.ingress, entry.origin].map(|key| key.map(|DedupHash(key)| key.to_be_bytes()))
}

pub(super) fn entry_values<'a>(
    account: &'a BareJid,
    entry: &'a MessageEntry,
    [ingress, origin]: &'a EncodedDedupKeys,
) -> [Value<'a>; ENTRY_COLUMNS.len()] {
    [
        Value::Jid(account),
        Value::from_u64(entry.id.0),
        Value::Integer(peer::hash(&entry.peer)),
        Value::Jid(&entry.peer),
        Value::OptionalBytes(ingress.as_ref().map(|key| &key[..])),
        Value::OptionalBytes(origin.as_ref().map(|key| &key[..])),
        Value::Boolean(entry.archived),
        Value::Boolean(entry.waiting),
        Value::Bytes(&entry.stanza),
    ]
}

/// Replaces an entry's stanza.
pub(crate) async fn replace_stanza(
    connection: &mut Connection,
    account: &BareJid,
    id: StoredId,
    stanza: &[u8],
) -> Result<(), DatabaseFault> {
    let sql = "UPDATE log_entries SET stanza = $3 \
               WHERE owner = (SELECT number FROM logs WHERE account = $1) AND id = $2";
    let values = [Value::Text(account.as_str()), Value::from_u64(id.0), Value::Bytes(stanza)];
    connection.execute(sql, &values).await.map(drop)
}

/// Marks an entry as an offline message.
pub(crate) async fn mark_offline(
    connection: &mut Connection,
    account: &BareJid,
    id: StoredId,
) -> Result<(), DatabaseFault> {
    let sql = "UPDATE log_entries SET waiting = TRUE \
               WHERE owner = (SELECT number FROM logs WHERE account = $1) AND id = $2";
    connection.execute(sql, &[Value::Text(account.as_str()), Value::from_u64(id.0)]).await.map(drop)
}

/// Marks the offline messages from `from` to `up_to` inclusive as delivered: deletes the unarchived ones and clears the flag on the rest.
pub(crate) async fn mark_delivered(
    connection: &mut Connection,
    account: &BareJid,
    from: StoredId,
    up_to: StoredId,
) -> Result<(), DatabaseFault> {
    let values = [Value::Text(account.as_str()), Value::from_u64(from.0), Value::from_u64(up_to.0)];
    // The newest entry may be deleted, so record its id to prevent reuse.
    let sql = "UPDATE logs SET last_id = (SELECT MAX(id) FROM log_entries WHERE owner = logs.number) \
               WHERE account = $1 AND last_id < (SELECT COALESCE(MAX(id), 0) FROM log_entries \
               WHERE owner = logs.number AND waiting AND NOT archived AND id BETWEEN $2 AND $3)";
    connection.execute(sql, &values).await?;
    let sql = "DELETE FROM log_entries WHERE owner = (SELECT number FROM logs WHERE account = $1) \
               AND waiting AND NOT archived AND id BETWEEN $2 AND $3";
    connection.execute(sql, &values).await?;
    let sql = "UPDATE log_entries SET waiting = FALSE WHERE owner = (SELECT number FROM logs WHERE account = $1) \
               AND waiting AND id BETWEEN $2 AND $3";
    connection.execute(sql, &values).await.map(drop)
}

/// Creates an account's message store. Accounts created by a node of an older version have none yet.
pub(crate) async fn create_store(connection: &mut Connection, account: &BareJid) -> Result<(), DatabaseFault> {
    let sql = "INSERT INTO logs (account) SELECT account FROM accounts WHERE account = $1 ON CONFLICT DO NOTHING";
    connection.execute(sql, &[Value::Text(account.as_str())]).await.map(drop)
}

/// Loads the state of an account's message store. The state is empty if the account does not exist.
pub(crate) async fn load_state(
    connection: &mut Connection,
    account: &BareJid,
    recent: u32,
) -> Result<MessageStoreState, DatabaseFault> {
    let sql = "SELECT l.last_id, e.id, e.ingress, e.origin, (SELECT COUNT(*) FROM log_entries \
               WHERE owner = (SELECT number FROM logs WHERE account = $1) AND waiting) AS waiting \
               FROM logs l LEFT JOIN (SELECT id, ingress, origin FROM log_entries \
               WHERE owner = (SELECT number FROM logs WHERE account = $1) ORDER BY id DESC LIMIT $2 + 0) e ON TRUE \
               WHERE l.account = $1";
    // Always read the newest entry, because its id may be greater than `last_id`.
    let values = [Value::Text(account.as_str()), Value::Integer(recent.max(1).into())];
    let rows = connection.fetch_rows(sql, &values).await?;
    let Some(first) = rows.first() else {
        create_store(connection, account).await?;
        return Ok(MessageStoreState::default());
    };
    let mut state = MessageStoreState {
        last: StoredId(first.get_u64("last_id")?),
        waiting: first.get_u64("waiting")?,
        recent: Vec::new(),
    };
    for row in &rows {
        state.recent.extend(read_dedup_keys(row)?);
    }
    state.recent.sort_unstable_by_key(|(id, ..)| std::cmp::Reverse(*id));
    state.last = state.recent.first().map_or(state.last, |(newest, ..)| state.last.max(*newest));
    state.recent.truncate(recent as usize);
    Ok(state)
}

/// An entry's id and deduplication keys, as in [`MessageStoreState::recent`].
type EntryDedupKeys = (StoredId, Option<DedupHash>, Option<DedupHash>);

/// Reads an entry's id and deduplication keys. Returns `None` for the single all-NULL row that an empty message store yields.
fn read_dedup_keys(row: &Row) -> Result<Option<EntryDedupKeys>, DatabaseFault> {
    if row.get::<Option<i64>>("id")?.is_none() {
        return Ok(None);
    }
    Ok(Some((StoredId(row.get_u64("id")?), read_dedup_key(row, "ingress")?, read_dedup_key(row, "origin")?)))
}

fn read_dedup_key(row: &Row, column: &'static str) -> Result<Option<DedupHash>, DatabaseFault> {
    let Some(bytes) = row.get::<Option<Vec<u8>>>(column)? else { return Ok(None) };
    let length = bytes.len();
    let key =
        bytes.try_into().map_err(|_| DatabaseFault::Broken(format!("the column {column} holds {length} bytes")))?;
    Ok(Some(DedupHash(u128::from_be_bytes(key))))
}
