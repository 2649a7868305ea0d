//! The SQL for ordered collections: an account's keyed items, sorted by position.

use std::ops::RangeInclusive;

use bytes::Bytes;
use vesta_engine::StoreError;
use vesta_engine::store::ItemEntry;
use vesta_xmpp::BareJid;

use crate::database::{Connection, Row, Value};
use crate::fault::Fault;
use crate::reader::Reader;

pub(crate) async fn put(
    connection: &mut Connection,
    account: &BareJid,
    collection: &str,
    key: &str,
    position: u64,
    value: &[u8],
) -> Result<(), Fault> {
    let sql = "INSERT INTO collection_items (account, collection, key, place, value) VALUES ($1, $2, $3, $4, $5) \
               ON CONFLICT (account, collection, key) DO UPDATE SET place = excluded.place, value = excluded.value";
    let values = [
        Value::Text(account.as_str()),
        Value::Text(collection),
        Value::Text(key),
        Value::number(position),
        Value::Bytes(value),
    ];
    connection.execute(sql, &values).await.map(drop)
}

pub(crate) async fn remove(
    connection: &mut Connection,
    account: &BareJid,
    collection: &str,
    positions: &RangeInclusive<u64>,
) -> Result<(), Fault> {
    let sql = "DELETE FROM collection_items WHERE account = $1 AND collection = $2 AND place BETWEEN $3 AND $4";
    let values = [
        Value::Text(account.as_str()),
        Value::Text(collection),
        Value::number(*positions.start()),
        Value::number(*positions.end()),
    ];
    connection.execute(sql, &values).await.map(drop)
}

pub(crate) async fn index(reader: &Reader, account: &BareJid, collection: &str) -> Result<Vec<ItemEntry>, StoreError> {
    let sql = "SELECT key, place, CAST(length(value) AS BIGINT) AS bytes FROM collection_items \
               WHERE account = $1 AND collection = $2 ORDER BY place";
    let rows = reader.rows(sql, &[Value::Text(account.as_str()), Value::Text(collection)]).await?;
    Ok(rows.iter().map(read_entry).collect::<Result<_, Fault>>()?)
}

pub(crate) async fn items(
    reader: &Reader,
    account: &BareJid,
    collection: &str,
    positions: RangeInclusive<u64>,
    limit: u32,
) -> Result<Vec<(ItemEntry, Bytes)>, StoreError> {
    let sql = "SELECT key, place, CAST(length(value) AS BIGINT) AS bytes, value FROM collection_items \
               WHERE account = $1 AND collection = $2 AND place BETWEEN $3 AND $4 ORDER BY place DESC LIMIT $5 + 0";
    let (first, last) = (Value::number(*positions.start()), Value::number(*positions.end()));
    let values = [Value::Text(account.as_str()), Value::Text(collection), first, last, Value::Integer(limit.into())];
    let rows = reader.rows(sql, &values).await?;
    let item = |row: &Row| Ok((read_entry(row)?, row.get::<Vec<u8>>("value")?.into()));
    Ok(rows.iter().rev().map(item).collect::<Result<_, Fault>>()?)
}

pub(crate) async fn total_bytes(reader: &Reader, account: &BareJid) -> Result<u64, StoreError> {
    let sql = "SELECT CAST(COALESCE(SUM(octet_length(collection) + octet_length(key) + length(value)), 0) AS BIGINT) AS bytes \
               FROM collection_items WHERE account = $1";
    let row = reader.row(sql, &[Value::Text(account.as_str())]).await?;
    Ok(row.map_or(Ok(0), |row| row.number("bytes"))?)
}

fn read_entry(row: &Row) -> Result<ItemEntry, Fault> {
    Ok(ItemEntry { key: row.get("key")?, position: row.number("place")?, bytes: row.number("bytes")? })
}
