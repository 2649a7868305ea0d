//! Creates an account's message store, and loads the state that the account needs before writing.

use vesta_engine::StoreError;
use vesta_engine::message_store::{DedupHash, MessageStoreState, StoredId};
use vesta_xmpp::BareJid;

use super::owners::{NO_OWNER, Owner};
use crate::database::reads::Reader;
use crate::database::{Connection, Row, Value};
use crate::fault::DatabaseFault;

/// Creates an account's message store. Accounts created by a node of an older version have none yet.
pub(crate) async fn create_store(
    connection: &mut Connection,
    account: &BareJid,
    owner: Owner<'_>,
) -> Result<(), DatabaseFault> {
    let sql = "INSERT INTO logs (account) SELECT account FROM accounts WHERE account = $1 ON CONFLICT DO NOTHING \
               RETURNING CAST(number AS BIGINT) AS number";
    while let Some(row) = connection.fetch_rows(sql, &[Value::Text(account.as_str())]).await?.pop() {
        let is_distributed = matches!(owner, Owner::Number(_));
        if !is_distributed || !retire_if_used(connection, row.get("number")?).await? {
            break;
        }
    }
    Ok(())
}

/// Takes a new owner number from its account if it has entries, and returns whether it did. A Citus coordinator that has lost commits
/// issues numbers again while the workers still hold the former accounts' messages. Pruning then deletes those.
async fn retire_if_used(connection: &mut Connection, number: i64) -> Result<bool, DatabaseFault> {
    let number = [Value::Integer(number)];
    let is_used =
        !connection.fetch_rows("SELECT id FROM log_entries WHERE owner = $1 LIMIT 1", &number).await?.is_empty();
    if is_used {
        connection.execute("UPDATE logs SET account = NULL WHERE number = $1", &number).await?;
    }
    Ok(is_used)
}

/// Loads the state of an account's message store. The state is empty if the account does not exist.
pub(crate) async fn load(
    connection: &mut Connection,
    account: &BareJid,
    owner: Owner<'_>,
    recent: u32,
) -> Result<MessageStoreState, DatabaseFault> {
    // Always read the newest entry, because its id may be greater than `last_id`.
    let limit = Value::Integer(recent.max(1).into());
    let state = match owner {
        Owner::Account(_) => load_locally(connection, account, limit).await?,
        Owner::Number(NO_OWNER) => None,
        Owner::Number(number) => load_from_worker(connection, number, limit).await?,
    };
    let Some(mut state) = state else {
        create_store(connection, account, owner).await?;
        return Ok(MessageStoreState::default());
    };
    state.recent.sort_unstable_by_key(|(id, ..)| std::cmp::Reverse(*id));
    state.last = state.recent.first().map_or(state.last, |(newest, ..)| state.last.max(*newest));
    state.recent.truncate(recent as usize);
    Ok(state)
}

async fn load_locally(
    connection: &mut Connection,
    account: &BareJid,
    limit: Value<'_>,
) -> Result<Option<MessageStoreState>, DatabaseFault> {
    let sql = "SELECT l.last_id, e.id, e.ingress, e.origin, (SELECT COUNT(*) FROM log_entries \
               WHERE owner = (SELECT number FROM logs WHERE account = $1) AND waiting) AS waiting \
               FROM logs l LEFT JOIN (SELECT id, ingress, origin FROM log_entries \
               WHERE owner = (SELECT number FROM logs WHERE account = $1) ORDER BY id DESC LIMIT $2 + 0) e ON TRUE \
               WHERE l.account = $1";
    let rows = connection.fetch_rows(sql, &[Value::Text(account.as_str()), limit]).await?;
    rows.first().map(|log| read_state(log, &rows)).transpose()
}

async fn load_from_worker(
    connection: &mut Connection,
    owner: i64,
    limit: Value<'_>,
) -> Result<Option<MessageStoreState>, DatabaseFault> {
    let owner = Value::Integer(owner);
    let sql = "SELECT id, ingress, origin, (SELECT COUNT(*) FROM log_entries WHERE owner = $1 AND waiting) AS waiting \
               FROM log_entries WHERE owner = $1 ORDER BY id DESC LIMIT $2";
    let entries = connection.fetch_rows(sql, &[owner, limit]).await?;
    // Pruning raises `last_id` before it deletes entries, so read it after them.
    let logs = connection.fetch_rows("SELECT last_id FROM logs WHERE number = $1", &[owner]).await?;
    logs.first().map(|log| read_state(log, &entries)).transpose()
}

/// Uses the read pool, so that reloading many busy accounts delays no write.
pub(crate) async fn dedup_keys_since(
    reader: &Reader,
    account: &BareJid,
    since: StoredId,
    limit: u32,
) -> Result<Vec<EntryDedupKeys>, StoreError> {
    let sql = "SELECT id, ingress, origin FROM log_entries WHERE owner = (SELECT number FROM logs WHERE account = $1) \
               AND id >= $2 ORDER BY id DESC LIMIT $3 + 0";
    let values = [Value::Jid(account), Value::from_u64(since.0), Value::Integer(limit.into())];
    let rows = reader.fetch_owner_rows(sql, &values).await?;
    Ok(rows.iter().filter_map(|row| read_dedup_keys(row).transpose()).collect::<Result<_, _>>()?)
}

fn read_state(log: &Row, entries: &[Row]) -> Result<MessageStoreState, DatabaseFault> {
    Ok(MessageStoreState {
        last: StoredId(log.get_u64("last_id")?),
        waiting: entries.first().map_or(Ok(0), |row| row.get_u64("waiting"))?,
        recent: entries.iter().filter_map(|row| read_dedup_keys(row).transpose()).collect::<Result<_, _>>()?,
    })
}

/// An entry's id and deduplication keys, as in [`MessageStoreState::recent`].
pub(crate) type EntryDedupKeys = (StoredId, Option<DedupHash>, Option<DedupHash>);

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
