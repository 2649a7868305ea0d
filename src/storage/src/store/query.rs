//! Helpers for the store's statements: substring searches, conversions of parameters and columns, and
//! `SqlStore::query`, which runs an administration statement without fencing and without retries.

use vesta_engine::StoreError;

use super::SqlStore;
use crate::database::{Database, Profile, Row, Value};

/// PostgreSQL's settings for a substring search in a trigram index. GIN supports only bitmap scans. If a bitmap
/// exceeded `work_mem`, PostgreSQL would compute the trigrams of its pages' rows again.
pub(crate) const SUBSTRING_SEARCH: Profile = Profile {
    settings: &[("enable_bitmapscan", "on"), ("work_mem", "32MB"), ("max_parallel_workers_per_gather", "0")],
    ..Profile::DEFAULT
};

/// Builds SQLite's condition for a substring search. SQLite indexes each suffix of an account's text in a table of
/// suffixes. The condition selects the accounts that contain the rarest word of the JSON array `words`. `scope` is that
/// table with a `WHERE` on its first column.
pub(crate) fn suffix_lookup(scope: &str, words: &str) -> String {
    // The suffixes that begin with `word`, which come from the texts that contain it.
    let suffixes = format!("{scope} AND suffix >= word AND suffix < word || x'ff'");
    let shortened_words = format!("SELECT substr(value, 1, 16) AS word FROM json_each({words})");
    // Counting stops at 500 matches, which bounds the cost of a common word.
    let capped_count = format!("SELECT COUNT(*) FROM (SELECT 1 FROM {suffixes} LIMIT 500)");
    let counted_words = format!("SELECT word, ({capped_count}) AS found FROM ({shortened_words})");
    let rarest_word = format!("SELECT word FROM ({counted_words}) ORDER BY found LIMIT 1");
    format!("account IN (SELECT account FROM ({rarest_word}) CROSS JOIN {suffixes})")
}

/// Escapes a text for `LIKE … ESCAPE '!'`.
pub(crate) fn escape_like(text: &str) -> String {
    text.replace('!', "!!").replace('%', "!%").replace('_', "!_")
}

impl<'a> From<&'a str> for Value<'a> {
    fn from(text: &'a str) -> Self {
        Value::Text(text)
    }
}

impl<'a> From<Option<&'a str>> for Value<'a> {
    fn from(text: Option<&'a str>) -> Self {
        Value::OptionalText(text)
    }
}

impl<'a> From<&'a [u8]> for Value<'a> {
    fn from(bytes: &'a [u8]) -> Self {
        Value::Bytes(bytes)
    }
}

impl From<u64> for Value<'_> {
    fn from(number: u64) -> Self {
        Value::from_u64(number)
    }
}

/// Each getter fails if the column is missing or has another type.
impl Row {
    /// A `TEXT` column.
    pub(crate) fn text(&self, column: &'static str) -> Result<String, StoreError> {
        Ok(self.get(column)?)
    }

    /// A `TEXT` column that may be NULL.
    pub(crate) fn optional_text(&self, column: &'static str) -> Result<Option<String>, StoreError> {
        Ok(self.get(column)?)
    }

    /// A `BIGINT` column.
    pub(crate) fn number(&self, column: &'static str) -> Result<u64, StoreError> {
        Ok(self.get_u64(column)?)
    }

    /// A binary column.
    pub(crate) fn bytes(&self, column: &'static str) -> Result<Vec<u8>, StoreError> {
        Ok(self.get(column)?)
    }
}

impl SqlStore {
    /// Runs one statement in a transaction of its own. It is not retried while the database is unavailable.
    pub(crate) async fn query(&self, sql: &'static str, values: &[Value<'_>]) -> Result<Vec<Row>, StoreError> {
        Ok(self.reader.ready_database()?.fetch_rows(sql, values).await?)
    }

    /// Like [`SqlStore::query`], for an expensive `SELECT`. See
    /// [`Reader::prefer_replica`](crate::database::reads::Reader::prefer_replica).
    pub(crate) async fn query_replica(&self, sql: &'static str, values: &[Value<'_>]) -> Result<Vec<Row>, StoreError> {
        match self.reader.prefer_replica().try_replica(|database| database.fetch_rows(sql, values)).await {
            Some(rows) => Ok(rows),
            None => self.query(sql, values).await,
        }
    }

    /// Returns the variant of a statement for this store's database.
    pub(crate) fn for_dialect(&self, postgres: &'static str, sqlite: &'static str) -> &'static str {
        if matches!(*self.database, Database::Postgres(_)) { postgres } else { sqlite }
    }
}

/// Encodes numbers as one parameter, such as `[1,2]`. SQLite reads it with `json_each`, and PostgreSQL translates it
/// into an array. A statement on the archive names its owners in this way, because on Citus it cannot join `logs`.
pub(crate) fn number_list(numbers: impl IntoIterator<Item = u64>) -> String {
    serde_json::Value::from_iter(numbers).to_string()
}
