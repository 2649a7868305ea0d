//! Finds and deletes the data about one account that other accounts and rooms have stored. Each statement does a
//! bounded amount of work.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use vesta_engine::StoreError;
use vesta_engine::message_store::{StoredId, StoredMessage};
use vesta_engine::tenure::Tenure;
use vesta_management::database::MessageBatch;
use vesta_xmpp::BareJid;

use crate::database::{Value, bind_by_name};
use crate::statements::message_store::peer;
use crate::store::SqlStore;
use crate::store::query::number_list;

/// The maximum number of accounts or messages that one statement scans.
const BATCH_SIZE: u64 = 2_000;

/// Identifies a stored message.
struct EntryKey {
    /// The number of the message store.
    store: u64,
    id: u64,
}

impl SqlStore {
    /// The accounts that have `contact` in their rosters.
    pub async fn accounts_with_roster_contact(&self, contact: &BareJid) -> Result<Vec<String>, StoreError> {
        let entries = self.roster_entries_for(contact).await?.into_iter();
        Ok(entries.filter(|(_, jid)| jid == contact.as_str()).map(|(holder, _)| holder).collect())
    }

    /// The roster entries for `contact` or one of its full JIDs, as the roster's owner and the entry's JID.
    pub async fn roster_entries_for(&self, contact: &BareJid) -> Result<Vec<(String, String)>, StoreError> {
        // `0` follows `/` in ASCII, so the range covers the full JIDs.
        let sql = "SELECT account, contact FROM roster_items WHERE contact >= $1 AND contact < $1 || '0' \
                   AND (contact = $1 OR contact >= $1 || '/') AND listed";
        let rows = self.reader.fetch_rows(sql, &[Value::Jid(contact)]).await?;
        rows.iter().map(|row| Ok((row.get("account")?, row.get("contact")?))).collect()
    }

    /// Deletes other accounts' copies of their conversations with an account. Returns how many messages there were, and
    /// their owners.
    pub async fn erase_conversations(&self, account: &BareJid) -> Result<(u64, Vec<BareJid>), StoreError> {
        self.erase_conversations_of(account, |_owner| true).await
    }

    /// Like [`SqlStore::erase_conversations`], but only in the stores of the owners for which `may_erase` holds.
    pub async fn erase_conversations_of(
        &self,
        account: &BareJid,
        mut may_erase: impl FnMut(&BareJid) -> bool,
    ) -> Result<(u64, Vec<BareJid>), StoreError> {
        let tenure = self.erased_tenure(account).await?;
        // The messages with earlier accounts of this name are kept, so their rows in the index `message_holders` must
        // stay too.
        let is_first_owner = tenure == Tenure::UNLIMITED;
        let mut next_store = 0;
        let mut count = 0;
        let mut owners = Vec::new();
        loop {
            let mut stores = self.stores_with_peer(account, next_store).await?;
            let Some(last) = stores.last() else { return Ok((count, owners)) };
            next_store = last.number + 1;
            stores.retain(|store| store.owner().is_none_or(|owner| may_erase(&owner)));
            if stores.is_empty() {
                continue;
            }

            let numbers = Vec::from_iter(stores.iter().map(|it| it.number));
            let stores_to_unlist: &[u64] = if is_first_owner { &numbers } else { &[] };
            // The index rows are marked before the messages are deleted, and removed afterwards. A message that arrives
            // in between clears the mark, so that its row stays.
            let marked = self.mark_peer(account, stores_to_unlist).await?;
            let counts = self.erase_conversations_in(&numbers, account, tenure).await?;
            self.forget_holders(marked, |_holder| true).await?;

            count += counts.values().sum::<u64>();
            for store in &stores {
                if counts.contains_key(&store.number) {
                    owners.extend(store.owner());
                }
            }
        }
    }

    /// Deletes these stores' messages with `account` that `tenure` covers. Returns each store's number of deleted
    /// messages.
    async fn erase_conversations_in(
        &self,
        stores: &[u64],
        account: &BareJid,
        tenure: Tenure,
    ) -> Result<BTreeMap<u64, u64>, StoreError> {
        let mut counts = BTreeMap::new();
        let sql = self.for_dialect(
            "SELECT CAST(owner AS BIGINT) AS number, id FROM log_entries WHERE owner = ANY (translate($owners, '[]', '{}')::int[]) \
             AND peer_hash = $peer_hash AND (peer = $peer OR (peer >= $peer || '/' AND peer < $peer || '0')) \
             AND (id > $after OR position($mark IN stanza) > 0) LIMIT $limit",
            "SELECT owner AS number, id FROM log_entries WHERE owner IN (SELECT value FROM json_each($owners)) \
             AND peer_hash = $peer_hash AND (peer = $peer OR (peer >= $peer || '/' AND peer < $peer || '0')) \
             AND (id > $after OR instr(stanza, $mark) > 0) LIMIT $limit",
        );
        let owners = number_list(stores.iter().copied());
        let mark = tenure.message_mark();
        let values = [
            ("owners", Value::Text(&owners)),
            ("peer_hash", Value::Integer(peer::hash(account))),
            ("peer", Value::Jid(account)),
            ("limit", Value::from_u64(BATCH_SIZE)),
            ("after", Value::from_u64(tenure.last_earlier_id().0)),
            ("mark", Value::Bytes(&mark)),
        ];
        let statement = bind_by_name(sql, &values)?;
        loop {
            let rows = self.reader.fetch_archive_rows(statement.sql, &statement.values).await?;
            let mut entries = Vec::new();
            for row in &rows {
                entries.push(EntryKey { store: row.get_u64("number")?, id: row.get_u64("id")? });
            }
            self.delete_entries(&entries).await?;
            for entry in &entries {
                *counts.entry(entry.store).or_default() += 1;
            }
            if (rows.len() as u64) < BATCH_SIZE {
                return Ok(counts);
            }
        }
    }

    /// Scans one batch of a message store. Returns the entries after `after` that contain `text`, and the cursor for
    /// the next batch.
    pub async fn messages_containing(
        &self,
        owner: &BareJid,
        text: &str,
        after: StoredId,
    ) -> Result<(Vec<StoredMessage>, Option<StoredId>), StoreError> {
        let ids = StoredId(after.0.saturating_add(1))..=StoredId(u64::MAX);
        let (found, unread_ids) = self.search_range(owner, [text, ""], ids).await?;
        let cursor = unread_ids.map(|unread| StoredId(unread.start().0 - 1));
        Ok((found, cursor))
    }

    /// Scans one batch of a range of ids for the entries that contain one of two texts. The second is ignored if it is
    /// empty.
    pub(crate) async fn search_range(
        &self,
        owner: &BareJid,
        texts: [&str; 2],
        ids: RangeInclusive<StoredId>,
    ) -> Result<MessageBatch, StoreError> {
        let (first, last) = ids.into_inner();
        let [text, other_text] = texts;
        let batch_end = self.last_id_of_batch(owner, first, last).await?;
        let sql = self.for_dialect(
            "SELECT id, archived, stanza FROM log_entries WHERE owner = (SELECT number FROM logs WHERE account = $account) \
             AND id >= $first AND id <= $last AND (position($text IN stanza) > 0 \
             OR (position($other_text IN stanza) > 0 AND length($other_text) > 0)) ORDER BY id",
            "SELECT id, archived, stanza FROM log_entries WHERE owner = (SELECT number FROM logs WHERE account = $account) \
             AND id >= $first AND id <= $last AND (instr(stanza, $text) > 0 \
             OR (instr(stanza, $other_text) > 0 AND length($other_text) > 0)) ORDER BY id",
        );
        let values = [
            ("account", Value::Jid(owner)),
            ("first", Value::from_u64(first.0)),
            ("last", Value::from_u64(batch_end.unwrap_or(last.0))),
            ("text", Value::Bytes(text.as_bytes())),
            ("other_text", Value::Bytes(other_text.as_bytes())),
        ];
        let statement = bind_by_name(sql, &values)?;
        let mut found = Vec::new();
        for row in self.reader.fetch_owner_rows(statement.sql, &statement.values).await? {
            let id = StoredId(row.get_u64("id")?);
            let stanza = row.get::<Vec<u8>>("stanza")?.into();
            found.push(StoredMessage { id, archived: row.get("archived")?, stanza });
        }
        let unread_ids = batch_end.map(|end| StoredId(end + 1)..=last);
        Ok((found, unread_ids))
    }

    /// The id at which the batch that begins at `first` ends. `None` if one batch covers all entries up to `last`.
    async fn last_id_of_batch(
        &self,
        owner: &BareJid,
        first: StoredId,
        last: StoredId,
    ) -> Result<Option<u64>, StoreError> {
        let sql = "SELECT id FROM log_entries WHERE owner = (SELECT number FROM logs WHERE account = $1) \
                   AND id >= $2 AND id <= $3 ORDER BY id LIMIT 1 OFFSET $4";
        let values = [Value::Jid(owner), first.0.into(), last.0.into(), BATCH_SIZE.into()];
        let rows = self.reader.fetch_owner_rows(sql, &values).await?;
        rows.first().map(|row| row.number("id")).transpose()
    }

    /// The hash, the other party and the newest id of the owner's conversation with the highest hash up to `hash_max`.
    /// Of two conversations with the same 32-bit hash, it finds only the more recent one.
    pub async fn next_conversation(
        &self,
        owner: &BareJid,
        hash_max: i64,
    ) -> Result<Option<(i64, String, StoredId)>, StoreError> {
        let sql = "SELECT CAST(peer_hash AS BIGINT) AS hash, peer, id FROM log_entries WHERE owner = (SELECT number FROM logs WHERE account = $1) \
                   AND peer_hash <= $2 ORDER BY peer_hash DESC, id DESC LIMIT 1";
        let rows = self.reader.fetch_owner_rows(sql, &[Value::Jid(owner), Value::Integer(hash_max)]).await?;
        let Some(row) = rows.first() else { return Ok(None) };
        Ok(Some((row.get("hash")?, row.text("peer")?, StoredId(row.number("id")?))))
    }

    /// Deletes entries from a message store and from the search index.
    pub async fn delete_messages(&self, owner: &BareJid, ids: &[StoredId]) -> Result<u64, StoreError> {
        let Some(number) = self.message_store_number(owner.as_str()).await? else { return Ok(0) };
        let entries = Vec::from_iter(ids.iter().map(|id| EntryKey { store: number, id: id.0 }));
        self.delete_entries(&entries).await
    }

    /// Deletes messages and their search entries.
    async fn delete_entries(&self, entries: &[EntryKey]) -> Result<u64, StoreError> {
        macro_rules! delete_from {
            ($table:literal) => {
                self.for_dialect(
                    concat!("DELETE FROM ", $table, " t USING json_array_elements($1::json) e WHERE t.owner = (e ->> 0)::int AND t.id = (e ->> 1)::bigint"),
                    concat!("DELETE FROM ", $table, " WHERE (owner, id) IN (SELECT value ->> 0, value ->> 1 FROM json_each($1))"),
                )
            };
        }
        if !entries.is_empty() {
            let pairs = Vec::from_iter(entries.iter().map(|entry| [entry.store, entry.id]));
            let list = serde_json::json!(pairs).to_string();
            // Delete from the index first. Otherwise an interruption would leave index entries that a retry can no
            // longer find.
            for sql in [delete_from!("search_entries"), delete_from!("log_entries")] {
                self.reader.fetch_archive_rows(sql, &[Value::Text(&list)]).await?;
            }
        }
        Ok(entries.len() as u64)
    }
}
