//! Finds and deletes the data about one account that other accounts and rooms have stored. Each statement does a bounded amount of work.

use vesta_engine::StoreError;
use vesta_engine::message_store::{StoredId, StoredMessage};
use vesta_xmpp::BareJid;

use crate::database::Value;
use crate::statements::message_store::peer;
use crate::store::SqlStore;
use crate::store::query::number_list;

/// The maximum number of accounts or messages that one statement scans.
const BATCH_SIZE: u64 = 2_000;
/// The maximum number of owners that one statement on the archive names. Each costs an index lookup in every partition.
pub(crate) const STORES_PER_STATEMENT: u64 = 500;

/// A row of `logs`.
pub(crate) struct MessageStore {
    pub(crate) number: u64,
    /// `None` after the account's removal.
    account: Option<String>,
}

impl MessageStore {
    /// The store's account, if its domain is one of `hosts`.
    pub(crate) fn account_at(&self, hosts: &[String]) -> Option<&str> {
        let account = self.account.as_deref()?;
        let domain = account.split_once('@').map_or(account, |(_, domain)| domain);
        hosts.iter().any(|host| host == domain).then_some(account)
    }
}

impl SqlStore {
    /// The first `limit` message stores whose number is at least `first`, in order.
    pub(crate) async fn message_stores_from(&self, first: u64, limit: u64) -> Result<Vec<MessageStore>, StoreError> {
        let sql = "SELECT CAST(l.number AS BIGINT) AS owner, l.account FROM logs l WHERE l.number >= $1 ORDER BY l.number LIMIT $2";
        let rows = self.reader.fetch_rows(sql, &[first, limit].map(Value::from_u64)).await?;
        rows.iter()
            .map(|row| Ok(MessageStore { number: row.get_u64("owner")?, account: row.get("account")? }))
            .collect()
    }

    /// The accounts that have `contact` in their rosters.
    pub async fn accounts_with_roster_contact(&self, contact: &BareJid) -> Result<Vec<String>, StoreError> {
        let entries = self.roster_entries_for(contact).await?.into_iter();
        Ok(entries.filter(|(_, jid)| jid == contact.as_str()).map(|(holder, _)| holder).collect())
    }

    /// The roster entries for `contact` or one of its full JIDs, as the roster's owner and the entry's JID.
    pub async fn roster_entries_for(&self, contact: &BareJid) -> Result<Vec<(String, String)>, StoreError> {
        let sql = "SELECT account, contact FROM roster_items WHERE contact >= $1 AND contact < $1 || '0' \
                   AND (contact = $1 OR contact >= $1 || '/') AND listed";
        let rows = self.reader.fetch_rows(sql, &[Value::Jid(contact)]).await?;
        rows.iter().map(|row| Ok((row.get("account")?, row.get("contact")?))).collect()
    }

    /// Deletes other accounts' copies of their conversations with an account. Returns how many there were.
    pub async fn erase_conversations(&self, account: &BareJid) -> Result<u64, StoreError> {
        let after = self.end_of_predecessors(account, account).await?;
        let (mut first, mut count) = (0, 0);
        loop {
            let stores = self.message_stores_from(first, STORES_PER_STATEMENT).await?;
            let Some(last) = stores.last() else { return Ok(count) };
            first = last.number + 1;
            count += self.erase_conversations_in(&stores, account, after).await?;
        }
    }

    async fn erase_conversations_in(
        &self,
        stores: &[MessageStore],
        account: &BareJid,
        after: StoredId,
    ) -> Result<u64, StoreError> {
        let sql = self.for_dialect(
            "SELECT CAST(owner AS BIGINT) AS number, id FROM log_entries WHERE owner = ANY (translate($1, '[]', '{}')::int[]) \
             AND peer_hash = $2 AND (peer = $3 OR (peer >= $3 || '/' AND peer < $3 || '0')) AND id > $5 LIMIT $4",
            "SELECT owner AS number, id FROM log_entries WHERE owner IN (SELECT value FROM json_each($1)) \
             AND peer_hash = $2 AND (peer = $3 OR (peer >= $3 || '/' AND peer < $3 || '0')) AND id > $5 LIMIT $4",
        );
        let owners = number_list(stores.iter().map(|store| store.number));
        let values = [
            Value::Text(&owners),
            Value::Integer(peer::hash(account)),
            Value::Jid(account),
            Value::from_u64(BATCH_SIZE),
            Value::from_u64(after.0),
        ];
        let mut count = 0;
        loop {
            let rows = self.reader.fetch_archive_rows(sql, &values).await?;
            let entries: Result<Vec<_>, StoreError> =
                rows.iter().map(|row| Ok((row.get_u64("number")?, row.get_u64("id")?))).collect();
            count += self.delete_entries(&entries?).await?;
            if (rows.len() as u64) < BATCH_SIZE {
                return Ok(count);
            }
        }
    }

    /// Scans one batch of a message store. Returns the entries after `after` that contain `text`, and the cursor for the next batch.
    pub async fn messages_containing(
        &self,
        owner: &BareJid,
        text: &str,
        after: StoredId,
    ) -> Result<(Vec<StoredMessage>, Option<StoredId>), StoreError> {
        let sql = "SELECT id FROM log_entries WHERE owner = (SELECT number FROM logs WHERE account = $1) AND id > $2 ORDER BY id LIMIT 1 OFFSET $3";
        let values = [Value::Jid(owner), Value::from_u64(after.0), Value::from_u64(BATCH_SIZE)];
        let end = self.reader.fetch_owner_rows(sql, &values).await?;
        let end = end.first().map(|row| row.get_u64("id")).transpose()?;
        macro_rules! select_containing {
            ($position:literal) => {
                concat!("SELECT id, archived, stanza FROM log_entries WHERE owner = (SELECT number FROM logs WHERE account = $1) ",
                        "AND id > $2 AND id <= $3 AND ", $position, " > 0 ORDER BY id")
            };
        }
        let sql =
            self.for_dialect(select_containing!("position($4 IN stanza)"), select_containing!("instr(stanza, $4)"));
        let values = [
            Value::Jid(owner),
            Value::from_u64(after.0),
            Value::from_u64(end.unwrap_or(u64::MAX)),
            Value::Bytes(text.as_bytes()),
        ];
        let mut found = Vec::new();
        for row in self.reader.fetch_owner_rows(sql, &values).await? {
            let (id, stanza) = (StoredId(row.get_u64("id")?), row.get::<Vec<u8>>("stanza")?.into());
            found.push(StoredMessage { id, archived: row.get("archived")?, stanza });
        }
        Ok((found, end.map(StoredId)))
    }

    /// Deletes entries from a message store and from the search index.
    pub async fn delete_messages(&self, owner: &BareJid, ids: &[StoredId]) -> Result<u64, StoreError> {
        let sql = "SELECT CAST(number AS BIGINT) AS number FROM logs WHERE account = $1";
        let Some(row) = self.reader.fetch_optional_row(sql, &[Value::Jid(owner)]).await? else { return Ok(0) };
        let number = row.get_u64("number")?;
        self.delete_entries(&Vec::from_iter(ids.iter().map(|id| (number, id.0)))).await
    }

    async fn delete_entries(&self, entries: &[(u64, u64)]) -> Result<u64, StoreError> {
        macro_rules! delete_from {
            ($table:literal) => {
                self.for_dialect(
                    concat!("DELETE FROM ", $table, " t USING json_array_elements($1::json) e WHERE t.owner = (e ->> 0)::int AND t.id = (e ->> 1)::bigint"),
                    concat!("DELETE FROM ", $table, " WHERE (owner, id) IN (SELECT value ->> 0, value ->> 1 FROM json_each($1))"),
                )
            };
        }
        if !entries.is_empty() {
            let list = serde_json::json!(entries).to_string();
            // Delete from the index first. Otherwise an interruption would leave index entries that a retry can no longer find.
            for sql in [delete_from!("search_entries"), delete_from!("log_entries")] {
                self.reader.fetch_archive_rows(sql, &[Value::Text(&list)]).await?;
            }
        }
        Ok(entries.len() as u64)
    }
}
