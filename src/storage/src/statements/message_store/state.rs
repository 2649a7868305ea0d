//! Creates an account's message store, and loads the state that the account needs before writing.

use std::collections::HashMap;
use std::sync::LazyLock;

use vesta_engine::StoreError;
use vesta_engine::message_store::{DedupHash, MessageStoreState, StoredId};
use vesta_xmpp::BareJid;

use super::owners::{NO_OWNER, Owner};
use crate::database::reads::Reader;
use crate::database::{BulkStatement, ColumnType, Connection, RepeatedStatement, Row, Value};
use crate::fault::DatabaseFault;
use crate::statements::citus::location::Locations;

static INSERT_STORES: LazyLock<BulkStatement> = LazyLock::new(|| {
    BulkStatement::new(
        &[("account", ColumnType::Text)],
        "INSERT INTO logs (account) SELECT account FROM rows \
         WHERE (SELECT 1 FROM accounts a WHERE a.account = rows.account) IS NOT NULL \
         ON CONFLICT DO NOTHING RETURNING CAST(number AS BIGINT) AS number",
    )
});
static SELECT_STATE: RepeatedStatement<2> = RepeatedStatement::new(
    [ColumnType::Text, ColumnType::Integer],
    "SELECT l.account, l.last_id, e.id, e.ingress, e.origin, (SELECT COUNT(*) FROM log_entries \
     WHERE owner = (SELECT number FROM logs WHERE account = $1) AND waiting) AS waiting \
     FROM logs l LEFT JOIN (SELECT id, ingress, origin FROM log_entries \
     WHERE owner = (SELECT number FROM logs WHERE account = $1) ORDER BY id DESC LIMIT $2 + 0) e ON TRUE \
     WHERE l.account = $1",
);

/// Creates the message stores of those accounts that exist. Accounts created by a node of an older version have none yet.
pub(crate) async fn create_stores(
    connection: &mut Connection,
    accounts: &[&BareJid],
    is_distributed: bool,
) -> Result<(), DatabaseFault> {
    let accounts = Vec::from_iter(accounts.iter().map(|account| Value::Jid(account)));
    if !is_distributed {
        return connection.execute_bulk(&INSERT_STORES, &accounts).await;
    }
    for account in accounts {
        while let Some(row) = connection.query_bulk(&INSERT_STORES, &[account]).await?.pop() {
            if !retire_if_used(connection, row.get("number")?).await? {
                break;
            }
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

/// Loads the states of distinct accounts, each with its number of recent deduplication keys. A missing account's state is empty.
pub(crate) async fn load(
    connection: &mut Connection,
    reads: &[(&BareJid, u32)],
    locations: Option<&Locations>,
) -> Result<Vec<MessageStoreState>, DatabaseFault> {
    // Always read the newest entry, because its id may be greater than `last_id`.
    let limit = |recent: u32| Value::Integer(recent.max(1).into());
    let mut local_rows = HashMap::<String, Vec<Row>>::new();
    if locations.is_none() {
        let parameters = Vec::from_iter(reads.iter().map(|&(account, recent)| [Value::Jid(account), limit(recent)]));
        for row in SELECT_STATE.run(connection, &parameters).await? {
            local_rows.entry(row.get("account")?).or_default().push(row);
        }
    }
    let (mut states, mut missing) = (Vec::with_capacity(reads.len()), Vec::new());
    for &(account, recent) in reads {
        let state = match Owner::of(account, locations) {
            Owner::Account(_) => local_rows.get(account.as_str()).map(|rows| read_state(&rows[0], rows)).transpose()?,
            Owner::Number(NO_OWNER) => None,
            Owner::Number(number) => load_from_worker(connection, number, limit(recent)).await?,
        };
        missing.extend(state.is_none().then_some(account));
        let mut state = state.unwrap_or_default();
        state.recent.sort_unstable_by_key(|(id, ..)| std::cmp::Reverse(*id));
        state.last = state.recent.first().map_or(state.last, |(newest, ..)| state.last.max(*newest));
        state.recent.truncate(recent as usize);
        states.push(state);
    }
    create_stores(connection, &missing, locations.is_some()).await?;
    Ok(states)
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
