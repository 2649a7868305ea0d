//! Finds and deletes the data about one account that other accounts and rooms have stored. Each statement does a bounded amount of work.

use vesta_engine::StoreError;
use vesta_engine::message_store::{StoredId, StoredMessage};
use vesta_xmpp::BareJid;

use crate::SqlStore;
use crate::database::Value;
use crate::message_store::peer;

/// The maximum number of accounts or messages that one statement scans.
const BATCH_SIZE: u64 = 2_000;

impl SqlStore {
    /// Splits the message store ids (the column `logs.number`, one per account) into inclusive ranges of [`BATCH_SIZE`].
    pub(crate) async fn message_store_id_ranges(
        &self,
    ) -> Result<impl Iterator<Item = [Value<'static>; 2]> + use<>, StoreError> {
        let row = self
            .reader
            .fetch_optional_row("SELECT CAST(COALESCE(MAX(number), 0) AS BIGINT) AS last FROM logs", &[])
            .await?;
        let last = row.map_or(Ok(0), |row| row.get_u64("last"))?;
        Ok((0..=last / BATCH_SIZE).map(|step| [step * BATCH_SIZE, (step + 1) * BATCH_SIZE - 1].map(Value::from_u64)))
    }

    /// The accounts that have `contact` in their rosters.
    pub async fn accounts_with_roster_contact(&self, contact: &BareJid) -> Result<Vec<String>, StoreError> {
        let entries = self.roster_entries_for(contact).await?.into_iter();
        Ok(entries.filter(|(_, jid)| jid == contact.as_str()).map(|(holder, _)| holder).collect())
    }

    /// The roster entries for `contact` or one of its full JIDs, as the roster's owner and the entry's JID.
    pub async fn roster_entries_for(&self, contact: &BareJid) -> Result<Vec<(String, String)>, StoreError> {
        let sql = "SELECT r.account, r.contact FROM logs l CROSS JOIN roster_items r WHERE l.number BETWEEN $1 AND $2 \
                   AND r.account = l.account AND r.contact >= $3 AND r.contact < $3 || '0' \
                   AND (r.contact = $3 OR r.contact >= $3 || '/') AND r.listed";
        let mut entries = Vec::new();
        for [first, last] in self.message_store_id_ranges().await? {
            for row in self.reader.fetch_rows(sql, &[first, last, Value::Jid(contact)]).await? {
                entries.push((row.get("account")?, row.get("contact")?));
            }
        }
        Ok(entries)
    }

    /// Deletes other accounts' copies of their conversations with an account. Returns how many there were.
    pub async fn erase_conversations(&self, account: &BareJid) -> Result<u64, StoreError> {
        let sql = "SELECT CAST(l.number AS BIGINT) AS owner, e.id FROM logs l CROSS JOIN log_entries e WHERE l.number BETWEEN $1 AND $2 \
                   AND e.owner = l.number AND e.peer_hash = $3 AND (e.peer = $4 OR (e.peer >= $4 || '/' AND e.peer < $4 || '0')) LIMIT $5";
        let mut count = 0;
        for [first, last] in self.message_store_id_ranges().await? {
            let values =
                [first, last, Value::Integer(peer::hash(account)), Value::Jid(account), Value::from_u64(BATCH_SIZE)];
            loop {
                let rows = self.reader.fetch_rows(sql, &values).await?;
                let entries: Result<Vec<_>, StoreError> =
                    rows.iter().map(|row| Ok((row.get_u64("owner")?, row.get_u64("id")?))).collect();
                count += self.delete_entries(&entries?).await?;
                if (rows.len() as u64) < BATCH_SIZE {
                    break;
                }
            }
        }
        Ok(count)
    }

    /// Scans one batch of a message store. Returns the entries after `after` that contain `text`, and the cursor for the next batch.
    pub async fn messages_containing(
        &self,
        owner: &BareJid,
        text: &str,
        after: StoredId,
    ) -> Result<(Vec<StoredMessage>, Option<StoredId>), StoreError> {
        let sql = "SELECT id FROM log_entries WHERE owner = (SELECT number FROM logs WHERE account = $1) AND id > $2 ORDER BY id LIMIT 1 OFFSET $3";
        let end = self
            .reader
            .fetch_optional_row(sql, &[Value::Jid(owner), Value::from_u64(after.0), Value::from_u64(BATCH_SIZE)])
            .await?;
        let end = end.map(|row| row.get_u64("id")).transpose()?;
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
        for row in self.reader.fetch_rows(sql, &values).await? {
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
                self.reader.fetch_rows(sql, &[Value::Text(&list)]).await?;
            }
        }
        Ok(entries.len() as u64)
    }
}
