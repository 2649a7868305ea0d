//! Writes to an account's message store. All writes are idempotent: an existing entry stays unchanged.
//!
//! An *entry* is one stored message, a row of `log_entries`. Its `owner` is the number of the account's store in the
//! table `logs`, and `waiting` marks an offline message. Each insert also updates `message_holders`, the index of the
//! stores that hold messages about an account.

use std::sync::LazyLock;

use vesta_engine::message_store::{DedupHash, MessageEntry};
use vesta_xmpp::BareJid;

use super::holders::{ADD_ON_WORKERS, HolderCache, Holders, IndexedInsert, row_values};
use super::peer;
use crate::database::{BulkStatement, ColumnType, Connection, Value};
use crate::fault::DatabaseFault;
use crate::statements::citus::location::Locations;

/// Inserts entries known to be new. Fails if one already exists.
static APPEND_STATEMENT: LazyLock<IndexedInsert> = LazyLock::new(|| insert_statement(""));
/// Inserts message entries that may already exist. This costs more than a plain insert: PostgreSQL looks up each entry
/// first, takes an insertion lock, and writes an extra WAL record.
static APPEND_IF_MISSING: LazyLock<IndexedInsert> = LazyLock::new(|| insert_statement("ON CONFLICT DO NOTHING"));

/// Inserts entries into a distributed archive. Its first column is the owner's number instead of the account.
static APPEND_ON_WORKERS: LazyLock<BulkStatement> = LazyLock::new(|| {
    let sql = "INSERT INTO log_entries (owner, id, peer_hash, peer, ingress, origin, archived, waiting, stanza) \
               SELECT * FROM rows ON CONFLICT DO NOTHING";
    BulkStatement::new(&[&[("owner", ColumnType::Integer)], &ENTRY_COLUMNS[1..]].concat(), sql)
});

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

fn insert_statement(on_conflict: &str) -> IndexedInsert {
    IndexedInsert::in_transaction(&ENTRY_COLUMNS, &format!("{} {on_conflict}", insert_sql("TRUE")))
}

/// Builds the SQL that inserts message entries. A row's `owner` becomes NULL if its account does not exist or
/// `condition` is false, which makes the database reject the statement.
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

    /// Writes the whole batch.
    pub(crate) async fn flush(self, connection: &mut Connection, cache: &mut HolderCache) -> Result<(), DatabaseFault> {
        // The engine may resubmit an unarchived entry (see `Change::Log`), so only archived entries are known to be
        // new.
        let is_new = |(_, entry): &(&BareJid, &MessageEntry)| entry.archived && !self.is_retry;
        let (new, others): (Vec<_>, Vec<_>) = self.entries.into_iter().partition(is_new);
        insert_entries(connection, &APPEND_STATEMENT, &new, cache).await?;
        insert_entries(connection, &APPEND_IF_MISSING, &others, cache).await?;
        let written = || new.iter().chain(&others);
        let archived = written().filter(|(_, entry)| entry.archived).count();
        let offline = written().filter(|(_, entry)| entry.waiting).count();
        crate::metrics::METRICS.record_messages(archived, offline);
        Ok(())
    }
}

/// Inserts entries, together with their rows in the index `message_holders`.
async fn insert_entries(
    connection: &mut Connection,
    statement: &'static IndexedInsert,
    entries: &[(&BareJid, &MessageEntry)],
    cache: &mut HolderCache,
) -> Result<(), DatabaseFault> {
    if entries.is_empty() {
        return Ok(());
    }
    let dedup_keys: Vec<_> = entries.iter().map(|(_, entry)| encode_dedup_keys(entry)).collect();
    let mut values = Vec::with_capacity(entries.len() * ENTRY_COLUMNS.len());
    for ((account, entry), keys) in entries.iter().zip(&dedup_keys) {
        values.extend(entry_values(account, entry, keys));
    }
    statement.execute(connection, &values, Holders::of(entries.iter().copied()), cache).await
}

/// Inserts an import's entries into a distributed archive. Citus commits them in two phases.
pub(crate) async fn import_on_workers(
    connection: &mut Connection,
    entries: &[(&BareJid, &MessageEntry)],
) -> Result<(), DatabaseFault> {
    let locations = Locations::find(connection, &Vec::from_iter(entries.iter().map(|(account, _)| *account))).await?;
    let dedup_keys = Vec::from_iter(entries.iter().map(|(_, entry)| encode_dedup_keys(entry)));
    let mut values = Vec::new();
    for ((account, entry), keys) in entries.iter().zip(&dedup_keys) {
        values.push(Value::Integer(locations.require(account)?.owner));
        // The owner's number replaces the first column, `account`.
        values.extend(&entry_values(account, entry, keys)[1..]);
    }
    connection.execute_bulk(&APPEND_ON_WORKERS, &values).await?;
    let mut holders = Holders::of(entries.iter().copied());
    holders.resolve_rooms(connection).await?;
    let mut values = Vec::new();
    for ((holder, digest), ids) in holders.rows {
        let owner = locations.0[holder].owner;
        values.extend(row_values(Value::Integer(owner), digest, ids));
    }
    connection.execute_bulk(&ADD_ON_WORKERS, &values).await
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
