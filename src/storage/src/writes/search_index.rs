//! Writes the full-text index. An entry is indexed in the transaction that stores it.

use std::collections::BTreeSet;

use vesta_engine::message_store::StoredId;
use vesta_engine::store::Change;
use vesta_xmpp::{BareJid, Element};

use super::operation::Operation;
use crate::database::{ColumnType, Connection, RepeatedStatement, Value};
use crate::fault::DatabaseFault;
use crate::statements::message_store::peer;

const WORDS_PER_MESSAGE_MAX: usize = 2_000;
const WORD_CHARS_MAX: usize = 40;

/// Inserts new entries. `$1` is a JSON array of [`index_entry`] values.
const INSERT_POSTGRES: &str = "INSERT INTO search_entries (owner, id, words, domain_key) \
    SELECT l.number, (e ->> 1)::bigint, array_to_tsvector(string_to_array(e ->> 2, ' ')), (e ->> 3)::integer \
    FROM json_array_elements($1::json) e, LATERAL (SELECT number FROM logs WHERE account = e ->> 0 LIMIT 1) l \
    ON CONFLICT DO NOTHING";
const INSERT_SQLITE: &str = "INSERT INTO search_entries (owner, id, words, domain_key) \
    SELECT l.number, e.value ->> 1, e.value ->> 2, e.value ->> 3 \
    FROM json_each($1) e CROSS JOIN logs l WHERE l.account = e.value ->> 0 ON CONFLICT DO NOTHING";
static DELETE_ENTRY: RepeatedStatement<2> = RepeatedStatement::new(
    [ColumnType::Text, ColumnType::Integer],
    "DELETE FROM search_entries WHERE owner = (SELECT number FROM logs WHERE account = $1) AND id = $2",
);

/// Inserts entries for the owner `$2`, and gives existing ones their domain key if they have none.
pub(crate) const REINDEX_POSTGRES: &str = "INSERT INTO search_entries AS s (owner, id, words, domain_key) \
    SELECT $2::integer, (e ->> 1)::bigint, array_to_tsvector(string_to_array(e ->> 2, ' ')), (e ->> 3)::integer \
    FROM json_array_elements($1::json) e \
    ON CONFLICT (owner, id) DO UPDATE SET domain_key = excluded.domain_key WHERE s.domain_key = 0";
pub(crate) const REINDEX_SQLITE: &str = "INSERT INTO search_entries AS s (owner, id, words, domain_key) \
    SELECT $2, e.value ->> 1, e.value ->> 2, e.value ->> 3 FROM json_each($1) e WHERE true \
    ON CONFLICT (owner, id) DO UPDATE SET domain_key = excluded.domain_key WHERE s.domain_key = 0";

/// The [`domain_key`] of the entries that earlier releases write.
pub(crate) const UNKNOWN_DOMAIN_KEY: i64 = 0;

/// The hash under which a domain's entries are indexed. It is negative, and so differs from all owner numbers.
pub(crate) fn domain_key(domain: &str) -> i64 {
    peer::hash_text(domain) | i64::from(i32::MIN)
}

/// Splits text into lower-case runs of letters and digits. In Chinese and Japanese, which have no spaces, each
/// character is a word.
pub(crate) fn extract_words(text: &str) -> BTreeSet<String> {
    let mut spaced = String::with_capacity(text.len());
    for character in text.chars().flat_map(char::to_lowercase) {
        match character {
            '\u{3040}'..='\u{30ff}' | '\u{3400}'..='\u{9fff}' => spaced.extend([' ', character, ' ']),
            _ => spaced.push(if character.is_alphanumeric() { character } else { ' ' }),
        }
    }
    spaced
        .split_whitespace()
        .take(WORDS_PER_MESSAGE_MAX)
        .map(|word| word.chars().take(WORD_CHARS_MAX).collect())
        .collect()
}

/// The words of a message's body, separated by spaces. For a retracted message whose original is kept for audits, they
/// are the original's words. Returns `None` if there are none.
pub(crate) fn indexed_words(stanza: &[u8]) -> Option<String> {
    let message = Element::parse(stanza).ok()?;
    let body = vesta_engine::audit::body(&message)?;
    let words = Vec::from_iter(extract_words(&body));
    if words.is_empty() { None } else { Some(words.join(" ")) }
}

/// The index entry of a message, as `[account, id, words, domain key]`.
pub(crate) fn index_entry(account: &BareJid, id: StoredId, stanza: &[u8]) -> Option<serde_json::Value> {
    Some(serde_json::json!([account.as_str(), id.0, indexed_words(stanza)?, domain_key(account.domain())]))
}

/// Updates the search index for a transaction's writes: adds archived messages, and removes those that are replaced by
/// a stanza without words, as after a retraction.
pub(crate) async fn update_index(
    connection: &mut Connection,
    writes: &[(&BareJid, &Operation)],
    has_search_index: bool,
) -> Result<(), DatabaseFault> {
    let mut added = Vec::new();
    let mut replaced = Vec::new();
    for (account, operation) in writes {
        let Operation::Change(changes) = operation else { continue };
        for change in changes {
            match change {
                Change::Log(it) if has_search_index && it.archived => {
                    added.extend(index_entry(account, it.id, &it.stanza))
                }
                Change::LogReplace { id, stanza } if indexed_words(stanza).is_none() => {
                    replaced.push([Value::Jid(account), Value::from_u64(id.0)])
                }
                _ => {}
            }
        }
    }
    if !added.is_empty() {
        let sql = if matches!(connection, Connection::Postgres(_)) { INSERT_POSTGRES } else { INSERT_SQLITE };
        connection.execute(sql, &[Value::Text(&serde_json::Value::Array(added).to_string())]).await?;
    }
    // A retracted message must not be found by its former text, even if the index is switched off now.
    DELETE_ENTRY.run(connection, &replaced).await.map(drop)
}
