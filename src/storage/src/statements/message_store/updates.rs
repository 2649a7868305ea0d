//! Changes the stored messages of many accounts. Every change is idempotent.
//!
//! The column `waiting` marks an offline message. In the statements that take an account, it is `$1`, and `$2` is a
//! message's id or the start of a range of ids.

use std::collections::BTreeMap;

use vesta_engine::message_store::StoredId;
use vesta_xmpp::BareJid;

use crate::database::ColumnType::{Integer, OptionalBytes, Text};
use crate::database::{Connection, RepeatedStatement, Value};
use crate::fault::DatabaseFault;

static REPLACE_STANZA: RepeatedStatement<3> = RepeatedStatement::new(
    [Text, Integer, OptionalBytes],
    "UPDATE log_entries SET stanza = $3 WHERE owner = (SELECT number FROM logs WHERE account = $1) AND id = $2",
);
static MARK_OFFLINE: RepeatedStatement<2> = RepeatedStatement::new(
    [Text, Integer],
    "UPDATE log_entries SET waiting = TRUE WHERE owner = (SELECT number FROM logs WHERE account = $1) AND id = $2",
);
/// With a plain join, PostgreSQL would read all accounts' offline messages if there were none when it took its
/// statistics.
static DELETE_DELIVERED: RepeatedStatement<3> = RepeatedStatement::with_bulk_form(
    [Text, Integer, Integer],
    "DELETE FROM log_entries WHERE owner = (SELECT number FROM logs WHERE account = $1) \
     AND waiting AND NOT archived AND id BETWEEN $2 AND $3 RETURNING CAST(owner AS BIGINT) AS owner, id",
    Some(
        "DELETE FROM log_entries WHERE (owner, id) IN (SELECT found.* FROM rows, LATERAL (SELECT owner, id FROM log_entries \
         WHERE owner = (SELECT number FROM logs WHERE account = p1) AND waiting AND NOT archived AND id BETWEEN p2 AND p3 OFFSET 0) found) \
         RETURNING CAST(owner AS BIGINT) AS owner, id",
    ),
);
static RAISE_LAST_ID: RepeatedStatement<2> =
    RepeatedStatement::new([Integer, Integer], "UPDATE logs SET last_id = $2 WHERE number = $1 AND last_id < $2");
static RESET_OLDEST_ID: RepeatedStatement<2> =
    RepeatedStatement::new([Integer, Integer], "UPDATE logs SET oldest_id = 0 WHERE number = $1 AND oldest_id > $2");
static MARK_DELIVERED: RepeatedStatement<3> = RepeatedStatement::with_bulk_form(
    [Text, Integer, Integer],
    "UPDATE log_entries SET waiting = FALSE WHERE owner = (SELECT number FROM logs WHERE account = $1) \
     AND waiting AND id BETWEEN $2 AND $3 RETURNING CAST(owner AS BIGINT) AS owner, id",
    Some(
        "UPDATE log_entries SET waiting = FALSE WHERE (owner, id) IN (SELECT found.* FROM rows, LATERAL (SELECT owner, id FROM log_entries \
         WHERE owner = (SELECT number FROM logs WHERE account = p1) AND waiting AND id BETWEEN p2 AND p3 OFFSET 0) found) \
         RETURNING CAST(owner AS BIGINT) AS owner, id",
    ),
);

/// Changes that are written in the order of the fields. Each entry holds the parameters of one statement.
#[derive(Default)]
pub(crate) struct MessageUpdates<'a> {
    replaced: BTreeMap<(&'a str, StoredId), [Value<'a>; 3]>,
    offline: Vec<[Value<'a>; 2]>,
    delivered: Vec<[Value<'a>; 3]>,
}

impl<'a> MessageUpdates<'a> {
    pub(crate) fn replace_stanza(&mut self, account: &'a BareJid, id: StoredId, stanza: &'a [u8]) {
        let values = [Value::Jid(account), Value::from_u64(id.0), Value::Bytes(stanza)];
        self.replaced.insert((account.as_str(), id), values);
    }

    pub(crate) fn mark_offline(&mut self, account: &'a BareJid, id: StoredId) {
        self.offline.push([Value::Jid(account), Value::from_u64(id.0)]);
    }

    /// Deletes the unarchived offline messages from `from` to `up_to` inclusive, and clears the flag on the rest.
    pub(crate) fn mark_delivered(&mut self, account: &'a BareJid, from: StoredId, up_to: StoredId) {
        self.delivered.push([Value::Jid(account), Value::from_u64(from.0), Value::from_u64(up_to.0)]);
    }

    pub(crate) async fn write(self, connection: &mut Connection) -> Result<(), DatabaseFault> {
        let replaced = Vec::from_iter(self.replaced.values().copied());
        REPLACE_STANZA.run(connection, &replaced).await?;
        MARK_OFFLINE.run(connection, &self.offline).await?;
        self.delete_delivered(connection).await?;
        self.clear_offline_flags(connection).await
    }

    /// Deletes the delivered messages that are not archived.
    async fn delete_delivered(&self, connection: &mut Connection) -> Result<(), DatabaseFault> {
        // An account's newest entry may be deleted, so record its id to prevent reuse.
        let mut newest_by_owner = BTreeMap::<i64, i64>::new();
        for row in DELETE_DELIVERED.run(connection, &self.delivered).await? {
            let newest = newest_by_owner.entry(row.get("owner")?).or_default();
            *newest = row.get::<i64>("id")?.max(*newest);
        }
        let last_ids = Vec::from_iter(newest_by_owner.into_iter().map(|(owner, id)| [owner, id].map(Value::Integer)));
        RAISE_LAST_ID.run(connection, &last_ids).await.map(drop)
    }

    /// Marks the delivered messages that stay in the archive as no longer offline.
    async fn clear_offline_flags(&self, connection: &mut Connection) -> Result<(), DatabaseFault> {
        // Pruning has skipped the offline messages that were past their retention, so a delivered one may lie below its
        // store's `oldest_id`. Reset that bound, so that pruning examines the store again.
        let mut oldest_by_owner = BTreeMap::<i64, i64>::new();
        for row in MARK_DELIVERED.run(connection, &self.delivered).await? {
            let oldest = oldest_by_owner.entry(row.get("owner")?).or_insert(i64::MAX);
            *oldest = row.get::<i64>("id")?.min(*oldest);
        }
        let bounds = Vec::from_iter(oldest_by_owner.into_iter().map(|(owner, id)| [owner, id].map(Value::Integer)));
        RESET_OLDEST_ID.run(connection, &bounds).await.map(drop)
    }
}
