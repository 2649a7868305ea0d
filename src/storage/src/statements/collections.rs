//! Reads ordered collections: an account's keyed items, sorted by position.

use std::ops::RangeInclusive;

use bytes::Bytes;
use vesta_engine::StoreError;
use vesta_engine::store::ItemEntry;
use vesta_xmpp::BareJid;

use crate::database::reads::Reader;
use crate::database::{Row, Value, bind_by_name};
use crate::fault::DatabaseFault;

/// The keys, positions and sizes of a collection's items, in ascending order.
pub(crate) async fn list_item_entries(
    reader: &Reader,
    account: &BareJid,
    collection: &str,
) -> Result<Vec<ItemEntry>, StoreError> {
    let sql = "SELECT key, place, CAST(length(value) AS BIGINT) AS bytes FROM collection_items \
               WHERE account = $1 AND collection = $2 ORDER BY place";
    let rows = reader.fetch_rows(sql, &[Value::Text(account.as_str()), Value::Text(collection)]).await?;
    Ok(rows.iter().map(read_entry).collect::<Result<_, DatabaseFault>>()?)
}

/// The last `limit` items within `positions`, in ascending order.
pub(crate) async fn read_items(
    reader: &Reader,
    account: &BareJid,
    collection: &str,
    positions: RangeInclusive<u64>,
    limit: u32,
) -> Result<Vec<(ItemEntry, Bytes)>, StoreError> {
    let sql = "SELECT key, place, CAST(length(value) AS BIGINT) AS bytes, value FROM collection_items \
               WHERE account = $account AND collection = $collection AND place BETWEEN $first AND $last ORDER BY place DESC LIMIT $limit + 0";
    let values = [
        ("account", Value::Text(account.as_str())),
        ("collection", Value::Text(collection)),
        ("first", Value::from_u64(*positions.start())),
        ("last", Value::from_u64(*positions.end())),
        ("limit", Value::Integer(limit.into())),
    ];
    let statement = bind_by_name(sql, &values)?;
    let rows = reader.fetch_rows(statement.sql, &statement.values).await?;
    let mut items = Vec::new();
    for row in rows.iter().rev() {
        let entry = read_entry(row)?;
        let value: Vec<u8> = row.get("value")?;
        items.push((entry, Bytes::from(value)));
    }
    Ok(items)
}

/// The size of all items of an account, including their keys and collections' names.
pub(crate) async fn total_bytes(reader: &Reader, account: &BareJid) -> Result<u64, StoreError> {
    let sql = "SELECT CAST(COALESCE(SUM(octet_length(collection) + octet_length(key) + length(value)), 0) AS BIGINT) AS bytes \
               FROM collection_items WHERE account = $1";
    let row = reader.fetch_optional_row(sql, &[Value::Text(account.as_str())]).await?;
    Ok(row.map_or(Ok(0), |row| row.get_u64("bytes"))?)
}

fn read_entry(row: &Row) -> Result<ItemEntry, DatabaseFault> {
    Ok(ItemEntry { key: row.get("key")?, position: row.get_u64("place")?, bytes: row.get_u64("bytes")? })
}
