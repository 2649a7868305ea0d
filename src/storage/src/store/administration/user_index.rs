//! Updates the table `user_index`. It has an entry for each account, which triggers mark as stale when the account's vCard changes.

use std::sync::LazyLock;

use vesta_engine::StoreError;
use vesta_management::list::fold;

use crate::database::ColumnType::{Integer, Text};
use crate::database::{BulkStatement, Row, Value};
use crate::store::SqlStore;

/// The number of stale entries per read. Each vCard may have a photo.
const BATCH_ENTRIES: u64 = 128;
/// The most searchable characters of a profile. Folding can lengthen a text many times, and each character gets an index entry.
const SEARCH_TEXT_CHARS_MAX: usize = 2_048;

/// An entry that is new, or older than the account's vCard.
#[derive(Debug)]
pub struct StaleEntry {
    /// The account's bare JID.
    pub account: String,
    /// The stored vCard. Empty if there is none.
    pub vcard: Vec<u8>,
    /// The newest stored item of the vCard4 node. Empty if there is none.
    pub vcard4_item: Vec<u8>,
    change_id: u64,
}

/// The indexed fields of a vCard. A missing field is empty.
#[derive(Debug, Default)]
pub struct IndexedProfile {
    /// The full name.
    pub name: String,
    /// The email address.
    pub email: String,
    /// Further text by which a search finds the account.
    pub aliases: String,
}

static UPDATE_ENTRIES: LazyLock<BulkStatement> = LazyLock::new(|| {
    let fields = ["name", "email", "folded_name", "folded_email", "search_text"];
    let columns =
        Vec::from_iter([("account", Text), ("change_id", Integer)].into_iter().chain(fields.map(|it| (it, Text))));
    let assign_from = |source: &str| fields.map(|it| format!("{it} = {source}.{it}")).join(", ");
    let is_unchanged = "u.account = rows.account AND u.change_id = rows.change_id";
    // Skipping locked rows rules out a deadlock with a shard's writer. Unlike `UPDATE … FROM`, the upsert has no join to plan.
    let postgres = format!(
        "INSERT INTO user_index (account, domain, {names}) SELECT account, domain, {names} \
         FROM rows, LATERAL (SELECT domain FROM user_index u WHERE {is_unchanged} FOR UPDATE SKIP LOCKED) entry \
         ON CONFLICT (account) DO UPDATE SET change_id = 0, {}",
        assign_from("excluded"),
        names = fields.join(", "),
    );
    let sqlite =
        format!("UPDATE user_index AS u SET change_id = 0, {} FROM rows WHERE {is_unchanged}", assign_from("rows"));
    BulkStatement::per_dialect(&columns, &postgres, &sqlite)
});

impl SqlStore {
    /// The next batch of a domain's stale entries, in JID order.
    pub async fn stale_user_entries(&self, domain: &str, after: &str) -> Result<Vec<StaleEntry>, StoreError> {
        let sql = "SELECT account, change_id, \
                   COALESCE((SELECT value FROM account_data d WHERE d.account = u.account AND d.key = 'vcard'), $3) AS vcard, \
                   COALESCE((SELECT value FROM collection_items i WHERE i.account = u.account \
                   AND i.collection = 'pubsub:urn:xmpp:vcard4' ORDER BY i.place DESC LIMIT 1), $3) AS vcard4_item \
                   FROM user_index u WHERE (domain, account) > ($1, $2) AND domain <= $1 AND change_id <> 0 \
                   ORDER BY domain, account, change_id LIMIT $4";
        let read = |row: &Row| {
            Ok(StaleEntry {
                account: row.text("account")?,
                vcard: row.bytes("vcard")?,
                vcard4_item: row.bytes("vcard4_item")?,
                change_id: row.number("change_id")?,
            })
        };
        let params = [domain.into(), after.into(), b"".as_slice().into(), BATCH_ENTRIES.into()];
        self.query(sql, &params).await?.iter().map(read).collect()
    }

    /// Fills in stale entries. An entry that has changed again since it was read stays stale.
    pub async fn update_user_entries(&self, entries: &[(StaleEntry, IndexedProfile)]) -> Result<(), StoreError> {
        // The search relies on the address coming last.
        let folded = Vec::from_iter(entries.iter().map(|(entry, IndexedProfile { name, email, aliases })| {
            let text =
                String::from_iter(fold(&format!("{name}\n{email}\n{aliases}")).chars().take(SEARCH_TEXT_CHARS_MAX));
            [fold(name), fold(email), format!("{text}\n{}", fold(&entry.account))]
        }));
        let mut values = Vec::new();
        for ((entry, profile), folded) in entries.iter().zip(&folded) {
            values.extend([Value::Text(&entry.account), Value::from_u64(entry.change_id)]);
            values.extend([&profile.name, &profile.email].into_iter().chain(folded).map(|text| Value::Text(text)));
        }
        self.reader.ready_database()?.fetch_bulk_rows(&UPDATE_ENTRIES, &values).await?;
        Ok(())
    }
}
