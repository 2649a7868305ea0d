//! Finds the *holders* of an account's messages: the message stores that have a message with or about the account.
//!
//! The index `message_holders` lists each such store under the *digest* (hash) of a `Key`, which is an address or an
//! author's id, with the range of message ids to search.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use vesta_engine::StoreError;
use vesta_engine::account_id::AccountId;
use vesta_engine::message_store::StoredId;
use vesta_engine::rename::Rename;
use vesta_management::database::{MessageHolders, ReadValue};
use vesta_xmpp::BareJid;

use super::stores::{MessageStore, STORES_PER_STATEMENT};
use super::workers;
use crate::database::{BulkStatement, ColumnType, Row, Value, read_account_jid};
use crate::statements::message_store::holders::{Ids, Key};
use crate::store::SqlStore;

const KEYS_PER_STATEMENT: usize = 1_000;

/// Selects those of the wanted digests that have a row in the index.
static SELECT_USED_KEYS: LazyLock<BulkStatement> = LazyLock::new(|| {
    let sql = "SELECT wanted FROM rows \
               WHERE (SELECT owner FROM message_holders WHERE digest = wanted ORDER BY owner LIMIT 1) IS NOT NULL";
    BulkStatement::new(&[("wanted", ColumnType::Integer)], sql)
});
/// Selects the value under the wanted key for each room, which is given by its store's number.
static SELECT_ROOM_VALUES: LazyLock<BulkStatement> = LazyLock::new(|| {
    let sql = "SELECT (SELECT value FROM account_data WHERE account = (SELECT account FROM logs WHERE number = room) AND key = wanted) \
               AS value FROM rows WHERE room IS NOT NULL";
    BulkStatement::new(&[("room", ColumnType::Integer), ("wanted", ColumnType::Text)], sql)
});

fn read_ids(row: &Row) -> Result<Ids, StoreError> {
    Ok(Ids { first: row.number("first_id")?, last: row.number("last_id")? })
}

impl SqlStore {
    /// One page of a key's rows, from the store numbered `first`.
    async fn holders_page(&self, digest: i64, first: u64) -> Result<Vec<Row>, StoreError> {
        let sql = "SELECT CAST(h.owner AS BIGINT) AS number, first_id, last_id, (SELECT account FROM logs WHERE number = h.owner) AS account \
                   FROM message_holders h WHERE digest = $1 AND h.owner >= $2 ORDER BY h.owner LIMIT $3";
        let values = [Value::Integer(digest), first.into(), STORES_PER_STATEMENT.into()];
        self.reader.by_layout(self.reader.fetch_rows(sql, &values), |_| self.holders_on_workers(&values)).await
    }

    /// All rows of a key, in the order of their stores.
    pub(super) async fn all_holders(&self, digest: i64) -> Result<Vec<Row>, StoreError> {
        let mut rows = Vec::new();
        let mut next = Some(0);
        while let Some(first) = next {
            let page = self.holders_page(digest, first).await?;
            next = match page.get(STORES_PER_STATEMENT as usize - 1) {
                Some(last_of_full_page) => Some(last_of_full_page.number("number")? + 1),
                None => None,
            };
            rows.extend(page);
        }
        Ok(rows)
    }

    /// The digests of the address and of those authors that have rows.
    pub(super) async fn used_keys(&self, address: &BareJid, authors: &[String]) -> Result<Vec<i64>, StoreError> {
        let mut used = vec![Key::Address(address.as_str()).digest()];
        for authors in authors.chunks(KEYS_PER_STATEMENT) {
            let values = Vec::from_iter(authors.iter().map(|it| Value::Integer(Key::Author(it).digest())));
            let on_workers = |_| self.reader.fetch_archive_bulk_rows(&workers::SELECT_USED_KEYS, &values);
            let local = self.reader.fetch_bulk_rows(&SELECT_USED_KEYS, &values);
            for row in self.reader.by_layout(local, on_workers).await? {
                used.push(row.get("wanted")?);
            }
        }
        Ok(used)
    }

    /// The next page of the stores that may have a conversation with `peer`. While the index is incomplete, those are
    /// all stores.
    pub(crate) async fn stores_with_peer(&self, peer: &BareJid, first: u64) -> Result<Vec<MessageStore>, StoreError> {
        if !self.has_message_holders().await? {
            return self.message_stores_from(first, STORES_PER_STATEMENT).await;
        }
        self.holders_page(Key::Peer(peer.as_str()).digest(), first).await?.iter().map(MessageStore::read).collect()
    }

    /// Implements [`Database::message_holders`](vesta_management::Database::message_holders). Returns `None` while the
    /// index is incomplete.
    pub(crate) async fn find_holders(
        &self,
        address: &BareJid,
        authors: &[String],
    ) -> Result<Option<MessageHolders>, StoreError> {
        if !self.has_message_holders().await? {
            return Ok(None);
        }
        let mut holders = BTreeMap::new();
        let mut digests = self.used_keys(address, authors).await?;
        // A message with too many addresses to list is indexed under this key, and may name the account.
        digests.push(Key::AnyAddress.digest());
        for digest in digests {
            for row in self.all_holders(digest).await? {
                // The store of a removed account has no name, and is skipped.
                if row.optional_text("account")?.is_some() {
                    holders.entry(read_account_jid(&row)?).or_insert(Ids::NONE).extend(read_ids(&row)?);
                }
            }
        }
        Ok(Some(holders.into_iter().map(|(holder, ids)| (holder, StoredId(ids.first)..=StoredId(ids.last))).collect()))
    }

    /// Implements [`Database::rooms_with_occupant_ids`](vesta_management::Database::rooms_with_occupant_ids).
    pub(crate) async fn find_rooms_with_occupant_ids(
        &self,
        accounts: &[AccountId],
        key: &str,
        read: ReadValue,
    ) -> Result<Option<Vec<String>>, StoreError> {
        if !self.has_message_holders().await? {
            return Ok(None);
        }
        // A room with messages that name their author only by an occupant id has a special row. That row has the number
        // of the room's store in place of a digest, so its upper bits are zero.
        let sql = "SELECT digest FROM message_holders WHERE digest >> 31 = 0 AND last_id >= $1";
        let earliest_id = self.earliest_message_id(accounts).await?;
        let rows = self.reader.fetch_archive_rows(sql, &[earliest_id.0.into()]).await?;
        let rooms = rows.iter().map(|row| row.number("digest")).collect::<Result<BTreeSet<_>, _>>()?;
        let rooms = Vec::from_iter(rooms);
        let mut found = Vec::new();
        for batch in rooms.chunks(KEYS_PER_STATEMENT) {
            let values = Vec::from_iter(batch.iter().flat_map(|&room| [room.into(), Value::Text(key)]));
            for row in self.reader.fetch_bulk_rows(&SELECT_ROOM_VALUES, &values).await? {
                let value: Option<Vec<u8>> = row.get("value")?;
                found.extend(value.as_deref().and_then(read));
            }
        }
        Ok(Some(found))
    }

    /// Lists the holders of a renamed account's old address under its new one too. A retraction removes the address
    /// from a room's message, so the rename does not rewrite all of the account's messages there.
    pub(crate) async fn copy_address_holders(&self, rename: &Rename) -> Result<(), StoreError> {
        let old_digest = Key::Address(rename.old.as_str()).digest();
        let new_digest = Key::Address(rename.new.as_str()).digest();
        let mut rows = Vec::new();
        for row in self.all_holders(old_digest).await? {
            rows.push((row.number("number")?, new_digest, read_ids(&row)?));
        }
        self.add_holders(&rows).await
    }
}
