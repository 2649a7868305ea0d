//! Writes to an account's message store. All writes are idempotent: an existing entry stays unchanged.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use vesta_engine::message_store::{DedupHash, MessageEntry, StoredId};
use vesta_xmpp::BareJid;

use super::owners::{NO_OWNER, Owner};
use super::peer;
use crate::database::{BulkStatement, ColumnType, Connection, Value};
use crate::fault::DatabaseFault;
use crate::statements::citus::insert::ShardInsert;
use crate::statements::citus::location::Locations;

/// Inserts entries known to be new. Fails if one already exists.
static APPEND_STATEMENT: LazyLock<BulkStatement> = LazyLock::new(|| insert_statement(""));
/// Inserts message entries that may already exist. This costs more than a plain insert: PostgreSQL looks up each entry first, takes an
/// insertion lock, and writes an extra WAL record.
static APPEND_IF_MISSING: LazyLock<BulkStatement> = LazyLock::new(|| insert_statement("ON CONFLICT DO NOTHING"));

/// Inserts entries into a distributed archive.
static APPEND_TO_SHARD: LazyLock<ShardInsert> = LazyLock::new(|| {
    let target = "log_entries (owner, id, peer_hash, peer, ingress, origin, archived, waiting, stanza)";
    ShardInsert::new(target, "(?, ?, ?, ?, ?, ?, ?, ?, ?)")
});

/// Stores the values that are written together with messages.
static PUT_VALUES: LazyLock<BulkStatement> = LazyLock::new(|| {
    BulkStatement::new(
        &[("account", ColumnType::Text), ("key", ColumnType::Text), ("value", ColumnType::OptionalBytes)],
        "INSERT INTO account_data (account, key, value) SELECT account, key, value FROM rows WHERE account IS NOT NULL \
         ON CONFLICT (account, key) DO UPDATE SET value = excluded.value",
    )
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
    /// The newest of the values that come with the entries, by account and key.
    values: BTreeMap<(&'a str, &'a str), &'a [u8]>,
    /// Whether any of the entries may already be stored.
    is_retry: bool,
    /// The locations of the transaction's accounts, if the archive is distributed.
    locations: Option<&'a Locations>,
}

impl<'a> PendingEntries<'a> {
    /// Creates an empty batch. Set `is_retry` if the entries may have been written before.
    pub(crate) fn new(is_retry: bool) -> Self {
        Self { entries: Vec::new(), values: BTreeMap::new(), is_retry, locations: None }
    }

    /// Creates an empty batch for a distributed archive.
    pub(crate) fn distributed(locations: &'a Locations) -> Self {
        Self { entries: Vec::new(), values: BTreeMap::new(), is_retry: true, locations: Some(locations) }
    }

    /// How the transaction's statements name an account's entries.
    pub(crate) fn owner(&self, account: &'a BareJid) -> Owner<'a> {
        match self.locations {
            Some(locations) => Owner::Number(locations.get(account).map_or(NO_OWNER, |it| it.owner)),
            None => Owner::Account(account),
        }
    }

    pub(crate) fn push(&mut self, account: &'a BareJid, entry: &'a MessageEntry) {
        self.entries.push((account, entry));
    }

    /// Whether the newest entry belongs to `account`.
    pub(crate) fn ends_with(&self, account: &BareJid) -> bool {
        self.entries.last().is_some_and(|(owner, _)| *owner == account)
    }

    /// Adds a value of an account that has an entry in the batch.
    pub(crate) fn push_value(&mut self, account: &'a BareJid, key: &'a str, value: &'a [u8]) {
        self.values.insert((account.as_str(), key), value);
    }

    /// Drops a value, because a later change replaces or removes it.
    pub(crate) fn drop_value(&mut self, account: &'a BareJid, key: &'a str) {
        self.values.remove(&(account.as_str(), key));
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
        match self.locations {
            Some(locations) => insert_into_shards(connection, locations, &others).await?,
            None => insert_entries(connection, &APPEND_IF_MISSING, &others).await?,
        }
        if !self.values.is_empty() {
            let rows = std::mem::take(&mut self.values).into_iter();
            let values = Vec::from_iter(
                rows.flat_map(|((account, key), value)| [Value::Text(account), Value::Text(key), Value::Bytes(value)]),
            );
            connection.execute_bulk(&PUT_VALUES, &values).await?;
        }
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

async fn insert_into_shards(
    connection: &mut Connection,
    locations: &Locations,
    entries: &[(&BareJid, &MessageEntry)],
) -> Result<(), DatabaseFault> {
    let dedup_keys: Vec<_> = entries.iter().map(|(_, entry)| encode_dedup_keys(entry)).collect();
    let mut rows = Vec::with_capacity(entries.len());
    for ((account, entry), keys) in entries.iter().zip(&dedup_keys) {
        let location = locations.require(account)?;
        let mut values = entry_values(account, entry, keys);
        values[0] = Value::Integer(location.owner);
        rows.push((location, values));
    }
    APPEND_TO_SHARD.execute(connection, rows).await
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
    owner: Owner<'_>,
    id: StoredId,
    stanza: &[u8],
) -> Result<(), DatabaseFault> {
    let sql = "UPDATE log_entries SET stanza = $3 \
               WHERE owner = (SELECT number FROM logs WHERE account = $1) AND id = $2";
    owner.run(connection, sql, &[Value::from_u64(id.0), Value::Bytes(stanza)]).await.map(drop)
}

/// Marks an entry as an offline message.
pub(crate) async fn mark_offline(
    connection: &mut Connection,
    owner: Owner<'_>,
    id: StoredId,
) -> Result<(), DatabaseFault> {
    let sql = "UPDATE log_entries SET waiting = TRUE \
               WHERE owner = (SELECT number FROM logs WHERE account = $1) AND id = $2";
    owner.run(connection, sql, &[Value::from_u64(id.0)]).await.map(drop)
}

/// Marks the offline messages from `from` to `up_to` inclusive as delivered: deletes the unarchived ones and clears the flag on the rest.
pub(crate) async fn mark_delivered(
    connection: &mut Connection,
    owner: Owner<'_>,
    from: StoredId,
    up_to: StoredId,
) -> Result<(), DatabaseFault> {
    let range = [Value::from_u64(from.0), Value::from_u64(up_to.0)];
    let sql = "DELETE FROM log_entries WHERE owner = (SELECT number FROM logs WHERE account = $1) \
               AND waiting AND NOT archived AND id BETWEEN $2 AND $3 RETURNING id";
    let deleted = owner.run(connection, sql, &range).await?;
    let deleted_ids = deleted.iter().map(|row| row.get("id")).collect::<Result<Vec<i64>, _>>()?;
    // The newest entry may have been deleted, so record its id to prevent reuse.
    if let Some(newest) = deleted_ids.into_iter().max() {
        let sql =
            "UPDATE logs SET last_id = $2 WHERE number = (SELECT number FROM logs WHERE account = $1) AND last_id < $2";
        owner.run(connection, sql, &[Value::Integer(newest)]).await?;
    }
    let sql = "UPDATE log_entries SET waiting = FALSE WHERE owner = (SELECT number FROM logs WHERE account = $1) \
               AND waiting AND id BETWEEN $2 AND $3";
    owner.run(connection, sql, &range).await.map(drop)
}
