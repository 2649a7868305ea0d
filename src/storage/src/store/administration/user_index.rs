//! Updates the table `user_index`, by which accounts are searched and sorted. It has an entry for each account, which
//! triggers mark as stale when the account's vCard changes. A stale entry has a `change_id` other than 0.

use std::sync::LazyLock;

use serde_json::json;
use vesta_engine::StoreError;
use vesta_management::list::fold;

use crate::database::ColumnType::{Integer, Text};
use crate::database::{BulkStatement, Row, Value};
use crate::store::SqlStore;

/// The number of stale entries per read. Each vCard may have a photo.
pub const BATCH_ENTRIES: u64 = 128;
/// The most searchable characters of a profile. Folding can lengthen a text many times, and each character gets an
/// index entry.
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

/// A profile's texts after [`fold`], by which accounts are sorted and searched.
struct FoldedProfile {
    name: String,
    email: String,
    search_text: String,
}

impl FoldedProfile {
    fn new(account: &str, profile: &IndexedProfile) -> Self {
        let IndexedProfile { name, email, aliases } = profile;
        let all_fields = fold(&format!("{name}\n{email}\n{aliases}"));
        let searchable: String = all_fields.chars().take(SEARCH_TEXT_CHARS_MAX).collect();
        // The search relies on the address coming last.
        let search_text = format!("{searchable}\n{}", fold(account));
        Self { name: fold(name), email: fold(email), search_text }
    }
}

/// Stores the fields of entries and marks them as current, unless their `change_id` has changed since they were read.
static UPDATE_ENTRIES: LazyLock<BulkStatement> = LazyLock::new(|| {
    let fields = ["name", "email", "folded_name", "folded_email", "search_text"];
    let mut columns = vec![("account", Text), ("change_id", Integer)];
    columns.extend(fields.map(|field| (field, Text)));
    let assign_from = |source: &str| fields.map(|it| format!("{it} = {source}.{it}")).join(", ");
    let is_unchanged = "u.account = rows.account AND u.change_id = rows.change_id";
    // Skipping locked rows rules out a deadlock with a shard's writer. Unlike `UPDATE … FROM`, the upsert has no join
    // to plan.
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

/// Selects the vCards of the entries `u`. `$3` is an empty value.
macro_rules! select_vcards {
    ($rest:literal) => {
        concat!(
            "SELECT account, change_id, \
             COALESCE((SELECT value FROM account_data d WHERE d.account = u.account AND d.key = 'vcard'), $3) AS vcard, \
             COALESCE((SELECT value FROM collection_items i WHERE i.account = u.account \
             AND i.collection = 'pubsub:urn:xmpp:vcard4' ORDER BY i.place DESC LIMIT 1), $3) AS vcard4_item ",
            $rest
        )
    };
}

fn read_entry(row: &Row) -> Result<StaleEntry, StoreError> {
    Ok(StaleEntry {
        account: row.text("account")?,
        vcard: row.bytes("vcard")?,
        vcard4_item: row.bytes("vcard4_item")?,
        change_id: row.number("change_id")?,
    })
}

impl SqlStore {
    /// The next batch of a domain's stale entries, in JID order.
    pub async fn stale_user_entries(&self, domain: &str, after: &str) -> Result<Vec<StaleEntry>, StoreError> {
        let sql = select_vcards!(
            "FROM user_index u WHERE (domain, account) > ($1, $2) AND domain <= $1 AND change_id <> 0 \
             ORDER BY domain, account, change_id LIMIT $4"
        );
        let params = [domain.into(), after.into(), b"".as_slice().into(), BATCH_ENTRIES.into()];
        self.query(sql, &params).await?.iter().map(read_entry).collect()
    }

    /// The vCards of at most [`BATCH_ENTRIES`] accounts, even if their entries are no longer stale.
    pub async fn user_vcards(&self, accounts: &[String]) -> Result<Vec<StaleEntry>, StoreError> {
        let sql = self.for_dialect(
            select_vcards!(
                "FROM (SELECT DISTINCT json_array_elements_text($1::json) AS jid LIMIT $2) k, \
                 LATERAL (SELECT account, change_id FROM user_index WHERE account = k.jid LIMIT 1) u"
            ),
            select_vcards!("FROM user_index u WHERE account IN (SELECT value FROM json_each($1) LIMIT $2)"),
        );
        let accounts = json!(accounts).to_string();
        let params = [accounts.as_str().into(), BATCH_ENTRIES.into(), b"".as_slice().into()];
        self.query(sql, &params).await?.iter().map(read_entry).collect()
    }

    /// The indexed profiles of those accounts that exist, without aliases. Each comes with its account, and with
    /// whether it is stale.
    pub async fn user_profiles(&self, accounts: &[&str]) -> Result<Vec<(String, IndexedProfile, bool)>, StoreError> {
        let sql = self.for_dialect(
            "SELECT u.* FROM (SELECT DISTINCT json_array_elements_text(CAST($1 AS JSON)) AS jid) k, \
             LATERAL (SELECT account, name, email, change_id FROM user_index WHERE account = k.jid LIMIT 1) u",
            "SELECT account, name, email, change_id FROM user_index WHERE account IN (SELECT value FROM json_each($1))",
        );
        let read = |row: &Row| {
            let profile = IndexedProfile { name: row.text("name")?, email: row.text("email")?, aliases: String::new() };
            Ok((row.text("account")?, profile, row.number("change_id")? != 0))
        };
        let accounts = json!(accounts).to_string();
        self.query(sql, &[accounts.as_str().into()]).await?.iter().map(read).collect()
    }

    /// Fills in stale entries. An entry that has changed again since it was read stays stale.
    pub async fn update_user_entries(&self, entries: &[(StaleEntry, IndexedProfile)]) -> Result<(), StoreError> {
        let folded_profiles =
            Vec::from_iter(entries.iter().map(|(entry, profile)| FoldedProfile::new(&entry.account, profile)));
        let mut values = Vec::new();
        for ((entry, profile), folded) in entries.iter().zip(&folded_profiles) {
            values.extend([
                Value::Text(&entry.account),
                Value::from_u64(entry.change_id),
                Value::Text(&profile.name),
                Value::Text(&profile.email),
                Value::Text(&folded.name),
                Value::Text(&folded.email),
                Value::Text(&folded.search_text),
            ]);
        }
        self.reader.ready_database()?.fetch_bulk_rows(&UPDATE_ENTRIES, &values).await?;
        Ok(())
    }
}
