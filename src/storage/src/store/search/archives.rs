//! Looks up the owners and messages of entries in the full-text index. An entry can outlive both for a while, and is
//! then skipped. An *owner number* identifies an account's message store, and a `Key` is an owner number with a message
//! id.

use std::collections::{BTreeSet, HashMap};

use serde_json::json;
use vesta_engine::StoreError;
use vesta_engine::message_store::StoredId;
use vesta_xmpp::BareJid;

use super::{Backend, Key, SearchHit, Searcher, comma_separated};
use crate::database::reads::Reader;
use crate::database::{Row, Value};
use crate::writes::search_index::{UNKNOWN_DOMAIN_KEY, domain_key};

/// A domain with up to this many accounts is searched by their owner numbers, and not by its domain key (a hash of its
/// name). Earlier releases wrote no domain key, so a search by that key must also read other domains' old entries.
const SMALL_DOMAIN_ACCOUNTS: usize = 50;

/// An account and its owner number, unless it has no message store yet.
pub(super) struct Archive {
    pub(super) account: String,
    pub(super) number: Option<i64>,
}

pub(super) async fn number_of(reader: &Reader, account: &BareJid) -> Result<Option<i64>, StoreError> {
    let sql = "SELECT CAST(number AS BIGINT) AS number FROM logs WHERE account = $1";
    Ok(reader.fetch_optional_row(sql, &[Value::Jid(account)]).await?.map(|row| row.get("number")).transpose()?)
}

impl Searcher {
    /// The archives of a domain's next accounts after `after`.
    pub(super) async fn archives(&self, domain: &str, after: &str, limit: usize) -> Result<Vec<Archive>, StoreError> {
        let sql = "SELECT a.account, (SELECT CAST(number AS BIGINT) FROM logs l WHERE l.account = a.account) AS number \
                   FROM accounts a WHERE (a.domain, a.account) > ($1, $2) AND a.domain <= $1 ORDER BY a.domain, a.account LIMIT $3 + 0";
        let values = [Value::Text(domain), Value::Text(after), Value::from_u64(limit as u64)];
        let rows = self.reader.fetch_rows(sql, &values).await?;
        rows.iter().map(|row| Ok(Archive { account: row.get("account")?, number: row.get("number")? })).collect()
    }

    /// The numbers under which all entries of these domains are indexed: their accounts' owner numbers if all domains
    /// are small, and otherwise their domain keys.
    pub(super) async fn keys_of_domains(&self, domains: &[&str]) -> Result<Vec<i64>, StoreError> {
        let mut owners = Vec::new();
        for domain in domains {
            let archives = self.archives(domain, "", SMALL_DOMAIN_ACCOUNTS + 1).await?;
            if archives.len() > SMALL_DOMAIN_ACCOUNTS {
                return Ok(domains.iter().copied().map(domain_key).chain([UNKNOWN_DOMAIN_KEY]).collect());
            }
            owners.extend(archives.iter().filter_map(|archive| archive.number));
        }
        Ok(owners)
    }

    /// Pairs each key with the account that owns it.
    pub(super) async fn with_accounts(&self, keys: &[Key]) -> Result<Vec<(Key, String)>, StoreError> {
        let sql = match self.backend {
            Backend::Sqlite => {
                "SELECT k.value AS number, (SELECT account FROM logs WHERE number = k.value) AS account FROM json_each($1) k"
            }
            Backend::Postgres | Backend::Citus => {
                "SELECT k::bigint AS number, (SELECT account FROM logs WHERE number = k::integer) AS account \
                 FROM json_array_elements_text($1::json) k"
            }
        };
        let owners = json!(BTreeSet::from_iter(keys.iter().map(|key| key.owner))).to_string();
        let mut accounts = HashMap::<i64, Option<String>>::new();
        for row in self.reader.fetch_rows(sql, &[Value::Text(&owners)]).await? {
            accounts.insert(row.get("number")?, row.get("account")?);
        }
        let mut found = Vec::new();
        for key in keys {
            if let Some(Some(account)) = accounts.get(&key.owner) {
                found.push((*key, account.clone()));
            }
        }
        Ok(found)
    }

    /// The peers of these messages.
    pub(super) async fn peers(&self, keys: &[Key]) -> Result<HashMap<Key, String>, StoreError> {
        let with_stanzas = false;
        let rows = self.fetch_messages(keys, with_stanzas).await?;
        rows.iter().map(|row| Ok((Key::read(row)?, row.get("peer")?))).collect()
    }

    /// Reads the messages of these keys and accounts, in the given order.
    pub(super) async fn hits(&self, found: &[(Key, String)]) -> Result<Vec<SearchHit>, StoreError> {
        let keys = Vec::from_iter(found.iter().map(|(key, _)| *key));
        let with_stanzas = true;
        let mut stanzas = HashMap::<Key, Vec<u8>>::new();
        for row in self.fetch_messages(&keys, with_stanzas).await? {
            stanzas.insert(Key::read(&row)?, row.get("stanza")?);
        }
        let mut hits = Vec::new();
        for (key, owner) in found {
            if let Some(stanza) = stanzas.remove(key) {
                hits.push(SearchHit { owner: owner.clone(), id: StoredId(key.id), stanza });
            }
        }
        Ok(hits)
    }

    /// Reads the rows of those messages that still exist, in any order.
    async fn fetch_messages(&self, keys: &[Key], with_stanzas: bool) -> Result<Vec<Row>, StoreError> {
        let sql = match self.backend {
            Backend::Sqlite => {
                "SELECT e.owner, e.id, e.peer, CASE WHEN $2 THEN e.stanza END AS stanza FROM json_each($1) k \
                 CROSS JOIN log_entries e WHERE e.owner = k.value ->> 0 AND e.id = k.value ->> 1"
            }
            Backend::Postgres => {
                "SELECT e.owner, e.id, e.peer, CASE WHEN $2 THEN e.stanza END AS stanza FROM json_array_elements($1::json) k, \
                 LATERAL (SELECT * FROM log_entries WHERE owner = (k ->> 0)::integer AND id = (k ->> 1)::bigint LIMIT 1) e"
            }
            // Citus refuses the lateral subquery. The list of owners selects the shards.
            Backend::Citus => {
                "SELECT e.owner, e.id, e.peer, CASE WHEN $2 THEN e.stanza END AS stanza FROM json_array_elements($1::json) k \
                 JOIN log_entries e ON e.owner = (k ->> 0)::integer AND e.id = (k ->> 1)::bigint \
                 WHERE e.owner = ANY (string_to_array($3, ',')::integer[])"
            }
        };
        let pairs = json!(Vec::from_iter(keys.iter().map(|key| (key.owner, key.id)))).to_string();
        let owners = comma_separated(BTreeSet::from_iter(keys.iter().map(|key| key.owner)));
        let mut values = vec![Value::Text(&pairs), Value::Boolean(with_stanzas)];
        if self.backend == Backend::Citus {
            values.push(Value::Text(&owners));
        }
        self.reader.fetch_archive_rows(sql, &values).await
    }
}
