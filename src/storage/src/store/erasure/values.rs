//! Finds the stored values and properties that may name an account. The caller reads each, and decides whether it does.
//!
//! Triggers list a value in the table `value_mentions` under the word before each `@` in it, in lower case. The domain
//! is left out, because it has several spellings. Values hold addresses that are already normalized. Properties are
//! free text, so a word in them that SQL cannot normalize is listed under the empty name, which every search of
//! properties includes.

use std::collections::BTreeSet;

use bytes::Bytes;
use vesta_engine::{Store, StoreError};
use vesta_xmpp::BareJid;

use crate::database::{Value, read_account_jid};
use crate::store::SqlStore;

/// The keys of the values that the triggers index.
const INDEXED_KEYS: [&str; 4] = ["archive", "blocklist", "pubsub", "reports"];
/// The triggers also index all keys with this prefix.
const INDEXED_PREFIX: &str = "invitation:";
/// The triggers cut a listed word to this length.
const NAME_BYTES_MAX: usize = 64;
/// The number of values that one statement scans.
const PAGE_SIZE: u32 = 500;

/// The word under which the triggers list an address: the part of its localpart after the last separator. Of the
/// triggers' separators, a localpart can contain only `=` and `,`.
fn indexed_name(account: &BareJid) -> &[u8] {
    let localpart = account.local().unwrap_or_default();
    let word = localpart.rsplit(['=', ',']).next().unwrap_or_default().as_bytes();
    &word[..word.len().min(NAME_BYTES_MAX)]
}

impl SqlStore {
    /// The owners of the values under `key` that may name the account. An extension's key has no index, so its values
    /// are scanned.
    pub(crate) async fn find_mentioning_owners(
        &self,
        key: &str,
        account: &BareJid,
    ) -> Result<Vec<BareJid>, StoreError> {
        if INDEXED_KEYS.contains(&key) {
            self.owners_listed_under(indexed_name(account), key).await
        } else {
            self.owners_of_value_containing(key, account.as_str()).await
        }
    }

    /// The accounts and groups whose properties may name the account.
    pub async fn owners_of_properties_about(&self, account: &BareJid) -> Result<Vec<BareJid>, StoreError> {
        let mut owners = self.owners_listed_under(indexed_name(account), "properties").await?;
        owners.extend(self.owners_listed_under(b"", "properties").await?);
        Ok(owners)
    }

    async fn owners_listed_under(&self, name: &[u8], key: &str) -> Result<Vec<BareJid>, StoreError> {
        let sql = "SELECT account FROM value_mentions WHERE name = $1 AND key = $2";
        let rows = self.reader.fetch_rows(sql, &[name.into(), key.into()]).await?;
        Ok(rows.iter().map(read_account_jid).collect::<Result<_, _>>()?)
    }

    /// The values of one owner that have a key with this prefix, and may name the account.
    pub(crate) async fn find_mentioning_values(
        &self,
        owner: &BareJid,
        prefix: &str,
        account: &BareJid,
    ) -> Result<Vec<(String, Bytes)>, StoreError> {
        if prefix != INDEXED_PREFIX {
            return self.data_with_prefix(owner, prefix).await;
        }
        // A domain's word is empty, which every invitation has.
        if account.local().is_none() {
            return Ok(Vec::new());
        }
        // `;` follows `:` in ASCII, so the range covers all keys with the prefix. No index can serve `account || ''`,
        // so the lookup goes by the name `$1` and only filters by the owner `$2`.
        let sql = "SELECT m.key, (SELECT value FROM account_data d WHERE d.account = m.account AND d.key = m.key) AS value \
                   FROM value_mentions m WHERE m.name = $1 AND m.key > 'invitation:' AND m.key < 'invitation;' AND m.account || '' = $2";
        let rows = self.reader.fetch_rows(sql, &[indexed_name(account).into(), Value::Jid(owner)]).await?;
        rows.iter().map(|row| Ok((row.text("key")?, row.bytes("value")?.into()))).collect()
    }

    /// The domains of the owners for which [`SqlStore::find_mentioning_values`] finds a value, if `prefix` is indexed.
    pub(crate) async fn find_mentioning_domains(
        &self,
        prefix: &str,
        account: &BareJid,
    ) -> Result<Option<BTreeSet<String>>, StoreError> {
        if prefix != INDEXED_PREFIX {
            return Ok(None);
        }
        if account.local().is_none() {
            return Ok(Some(BTreeSet::new()));
        }
        let sql = "SELECT DISTINCT account || '' AS account FROM value_mentions \
                   WHERE name = $1 AND key > 'invitation:' AND key < 'invitation;'";
        let mut domains = BTreeSet::new();
        for row in self.reader.fetch_rows(sql, &[indexed_name(account).into()]).await? {
            domains.insert(read_account_jid(&row)?.domain().to_owned());
        }
        Ok(Some(domains))
    }

    /// Scans all values under `key`, and returns the owners of those that contain `text`.
    async fn owners_of_value_containing(&self, key: &str, text: &str) -> Result<Vec<BareJid>, StoreError> {
        let sql = self.for_dialect(
            "SELECT account, position($2 IN value) > 0 AS found FROM account_data \
             WHERE key = $1 AND account > $3 ORDER BY account LIMIT $4",
            "SELECT account, COALESCE(instr(value, $2), 0) > 0 AS found FROM account_data \
             WHERE key = $1 AND account > $3 ORDER BY account LIMIT $4",
        );
        let mut owners = Vec::new();
        let mut after = String::new();
        loop {
            let values = [
                Value::Text(key),
                Value::Bytes(text.as_bytes()),
                Value::Text(&after),
                Value::Integer(PAGE_SIZE.into()),
            ];
            let rows = self.reader.fetch_rows(sql, &values).await?;
            let Some(last) = rows.last() else { return Ok(owners) };
            after = last.get("account")?;
            for row in &rows {
                if row.get::<bool>("found")? {
                    owners.push(read_account_jid(row)?);
                }
            }
        }
    }
}
