//! Creates an account's message store, and loads the state that the account needs before writing.

use std::collections::HashMap;
use std::sync::LazyLock;

use vesta_engine::StoreError;
use vesta_engine::message_store::{DedupHash, MessageStoreState, StoredId};
use vesta_xmpp::BareJid;

use crate::database::reads::Reader;
use crate::database::{ArchiveLayout, BulkStatement, ColumnType, Connection, RepeatedStatement, Row, Value};
use crate::fault::DatabaseFault;
use crate::statements::citus::location::{DRAW_LOCATIONS, Locations};

/// How many owner numbers a new account skips because their workers have failed.
const SKIPPED_NUMBERS_MAX: usize = 16;

static INSERT_STORES: LazyLock<BulkStatement> = LazyLock::new(|| {
    BulkStatement::new(
        &[("account", ColumnType::Text)],
        "INSERT INTO logs (account) SELECT account FROM rows \
         WHERE (SELECT 1 FROM accounts a WHERE a.account = rows.account) IS NOT NULL \
         ON CONFLICT DO NOTHING",
    )
});
/// Selects the newest `$2` entries of the account `$1`. Each row also has the store's last id and its number of offline
/// messages.
static SELECT_STATE: RepeatedStatement<2> = RepeatedStatement::new(
    [ColumnType::Text, ColumnType::Integer],
    "SELECT l.account, l.last_id, e.id, e.ingress, e.origin, (SELECT COUNT(*) FROM log_entries \
     WHERE owner = (SELECT number FROM logs WHERE account = $1) AND waiting) AS waiting \
     FROM logs l LEFT JOIN (SELECT id, ingress, origin FROM log_entries \
     WHERE owner = (SELECT number FROM logs WHERE account = $1) ORDER BY id DESC LIMIT $2 + 0) e ON TRUE \
     WHERE l.account = $1",
);

/// Reads from Citus's workers outside a writer's transaction.
#[derive(Clone, Copy)]
pub(crate) struct WorkerReader<'a> {
    pub(crate) layout: &'a ArchiveLayout,
    pub(crate) reader: &'a Reader,
}

/// Creates the message stores of those accounts that exist. Accounts created by a node of an older version have none
/// yet.
pub(crate) async fn create_stores(
    connection: &mut Connection,
    accounts: &[&BareJid],
    workers: Option<WorkerReader<'_>>,
) -> Result<(), DatabaseFault> {
    let accounts = Vec::from_iter(accounts.iter().map(|account| Value::Jid(account)));
    let Some(workers) = workers else { return connection.execute_bulk(&INSERT_STORES, &accounts).await };
    for account in accounts {
        Box::pin(create_on_worker(connection, workers, account)).await?;
    }
    Ok(())
}

/// Gives an account an unused owner number. A coordinator that has lost commits issues numbers again while the workers
/// still hold the former accounts' data. Such a number gets a store without an account, which pruning then deletes.
///
/// The worker is asked on another connection. Giving up on a hung worker closes that connection, which would end the
/// transaction.
async fn create_on_worker(
    connection: &mut Connection,
    WorkerReader { layout, reader }: WorkerReader<'_>,
    account: Value<'_>,
) -> Result<(), DatabaseFault> {
    for attempt in 0.. {
        let drawn = Locations::from_rows(&connection.query_bulk(&DRAW_LOCATIONS, &[account]).await?)?;
        let Some(location) = drawn.iter().next() else { break };
        let worker = layout.workers.get(location.worker);
        let number = Value::Integer(location.owner);
        let may_skip = attempt < SKIPPED_NUMBERS_MAX;
        if may_skip && worker.check_health().is_err() {
            continue;
        }
        let sql = "SELECT 1 FROM message_claims WHERE owner = $1::integer \
                   UNION ALL SELECT 1 FROM log_entries WHERE owner = $1::integer LIMIT 1";
        let is_used = match worker.read_briefly(reader.fetch_from_worker(&worker, sql, &[number])).await {
            Ok(rows) => !rows.is_empty(),
            Err(StoreError::Unavailable(_)) if may_skip => continue,
            Err(StoreError::Unavailable(reason)) => return Err(DatabaseFault::Contended(reason)),
            Err(error) => return Err(DatabaseFault::Broken(error.to_string())),
        };
        let sql = "INSERT INTO logs (number, account) OVERRIDING SYSTEM VALUE VALUES ($1, $2) ON CONFLICT (account) DO NOTHING";
        let store_account = if is_used { Value::OptionalText(None) } else { account };
        connection.execute(sql, &[number, store_account]).await?;
        if !is_used {
            break;
        }
    }
    Ok(())
}

/// Loads the states of distinct accounts. Each of `reads` is an account, and the number of its newest entries whose
/// deduplication keys are wanted. A missing account's state is empty.
pub(crate) async fn load(
    connection: &mut Connection,
    reads: &[(&BareJid, u32)],
    distributed: Option<(WorkerReader<'_>, &Locations)>,
) -> Result<Vec<MessageStoreState>, DatabaseFault> {
    let mut local_rows = HashMap::new();
    if distributed.is_none() {
        local_rows = fetch_local_rows(connection, reads).await?;
    }
    let mut states = Vec::with_capacity(reads.len());
    let mut missing = Vec::new();
    for &(account, recent) in reads {
        let state = match distributed {
            None => match local_rows.get(account.as_str()) {
                Some(rows) => Some(read_state(&rows[0], rows)?),
                None => None,
            },
            Some((_, locations)) => match locations.get(account) {
                Some(location) => load_from_worker(connection, location.owner, entry_limit(recent)).await?,
                None => None,
            },
        };
        if state.is_none() {
            missing.push(account);
        }
        states.push(normalize(state.unwrap_or_default(), recent));
    }
    let workers = distributed.map(|(workers, _)| workers);
    create_stores(connection, &missing, workers).await?;
    Ok(states)
}

/// How many entries to read for `recent` deduplication keys. The newest entry is always read, because its id may be
/// greater than `last_id`.
fn entry_limit(recent: u32) -> Value<'static> {
    Value::Integer(recent.max(1).into())
}

/// The rows of [`SELECT_STATE`], by account.
async fn fetch_local_rows(
    connection: &mut Connection,
    reads: &[(&BareJid, u32)],
) -> Result<HashMap<String, Vec<Row>>, DatabaseFault> {
    let parameters = Vec::from_iter(reads.iter().map(|&(account, recent)| [Value::Jid(account), entry_limit(recent)]));
    let mut by_account = HashMap::<String, Vec<Row>>::new();
    for row in SELECT_STATE.run(connection, &parameters).await? {
        by_account.entry(row.get("account")?).or_default().push(row);
    }
    Ok(by_account)
}

/// Sorts a state's entries newest first, raises its last id to the newest entry's, and keeps `recent` entries.
fn normalize(mut state: MessageStoreState, recent: u32) -> MessageStoreState {
    state.recent.sort_unstable_by_key(|(id, ..)| std::cmp::Reverse(*id));
    if let Some((newest, ..)) = state.recent.first() {
        state.last = state.last.max(*newest);
    }
    state.recent.truncate(recent as usize);
    state
}

/// Loads one state from a distributed archive. `None` if the store does not exist.
async fn load_from_worker(
    connection: &mut Connection,
    owner: i64,
    limit: Value<'_>,
) -> Result<Option<MessageStoreState>, DatabaseFault> {
    let owner = Value::Integer(owner);
    // One statement, because each costs the coordinator a round trip. Its snapshot has either the entries that pruning
    // deletes, or the `last_id` that pruning has raised before.
    let sql = "SELECT e.id, e.ingress, e.origin, w.waiting, \
               COALESCE((SELECT last_id FROM message_claims WHERE owner = $1), 0) AS last_id \
               FROM (SELECT COUNT(*) AS waiting FROM log_entries WHERE owner = $1 AND waiting) w \
               LEFT JOIN (SELECT id, ingress, origin FROM log_entries WHERE owner = $1 ORDER BY id DESC LIMIT $2) e ON TRUE";
    let entries = connection.fetch_rows(sql, &[owner, limit]).await?;
    let last_id = Value::Integer(entries.first().map_or(Ok(0), |row| row.get("last_id"))?);
    let sql = "SELECT GREATEST(last_id, $2) AS last_id FROM logs WHERE number = $1";
    let rows = connection.fetch_rows(sql, &[owner, last_id]).await?;
    let Some(log) = rows.first() else { return Ok(None) };
    Ok(Some(read_state(log, &entries)?))
}

/// The deduplication keys of an account's newest entries from the id `since` on.
///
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

/// The deduplication key that one entry has from its ingress id.
pub(crate) async fn ingress_key(
    reader: &Reader,
    account: &BareJid,
    id: StoredId,
) -> Result<Option<DedupHash>, StoreError> {
    let sql = "SELECT ingress FROM log_entries WHERE owner = (SELECT number FROM logs WHERE account = $1) AND id = $2";
    let rows = reader.fetch_owner_rows(sql, &[Value::Jid(account), Value::from_u64(id.0)]).await?;
    let Some(row) = rows.first() else { return Ok(None) };
    Ok(read_dedup_key(row, "ingress")?)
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

/// Reads an entry's id and deduplication keys. Returns `None` for the single all-NULL row that an empty message store
/// yields.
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
