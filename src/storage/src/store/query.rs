//! Helpers for administration statements, which run without fencing and without retries.

use vesta_engine::StoreError;

use super::SqlStore;
use crate::database::{Database, Row, Value};

/// A statement's parameter.
#[derive(Clone, Copy)]
pub(crate) struct Param<'a>(Value<'a>);

impl<'a> From<&'a str> for Param<'a> {
    fn from(text: &'a str) -> Self {
        Self(Value::Text(text))
    }
}

impl<'a> From<Option<&'a str>> for Param<'a> {
    fn from(text: Option<&'a str>) -> Self {
        Self(Value::OptionalText(text))
    }
}

impl<'a> From<&'a [u8]> for Param<'a> {
    fn from(bytes: &'a [u8]) -> Self {
        Self(Value::Bytes(bytes))
    }
}

impl From<u64> for Param<'_> {
    fn from(number: u64) -> Self {
        Self(Value::from_u64(number))
    }
}

/// A row of a result. Each getter fails if the column is missing or has another type.
pub(crate) struct Record(Row);

impl Record {
    /// A `TEXT` column.
    pub(crate) fn text(&self, column: &'static str) -> Result<String, StoreError> {
        Ok(self.0.get(column)?)
    }

    /// A `TEXT` column that may be NULL.
    pub(crate) fn optional_text(&self, column: &'static str) -> Result<Option<String>, StoreError> {
        Ok(self.0.get(column)?)
    }

    /// A `BIGINT` column.
    pub(crate) fn number(&self, column: &'static str) -> Result<u64, StoreError> {
        Ok(self.0.get_u64(column)?)
    }

    /// A binary column.
    pub(crate) fn bytes(&self, column: &'static str) -> Result<Vec<u8>, StoreError> {
        Ok(self.0.get(column)?)
    }
}

impl SqlStore {
    /// Runs one statement in a transaction of its own. It is not retried while the database is unavailable.
    pub(crate) async fn query(&self, sql: &'static str, params: &[Param<'_>]) -> Result<Vec<Record>, StoreError> {
        let values: Vec<_> = params.iter().map(|param| param.0).collect();
        Ok(self.reader.ready_database()?.fetch_rows(sql, &values).await?.into_iter().map(Record).collect())
    }

    /// Like [`SqlStore::query`], for an expensive `SELECT`. See [`Reader::prefer_replica`](crate::database::reads::Reader::prefer_replica).
    pub(crate) async fn query_replica(
        &self,
        sql: &'static str,
        params: &[Param<'_>],
    ) -> Result<Vec<Record>, StoreError> {
        let values: Vec<_> = params.iter().map(|param| param.0).collect();
        match self.reader.prefer_replica().try_replica(|database| database.fetch_rows(sql, &values)).await {
            Some(rows) => Ok(rows.into_iter().map(Record).collect()),
            None => self.query(sql, params).await,
        }
    }

    /// Returns the variant of a statement for this store's database.
    pub(crate) fn for_dialect(&self, postgres: &'static str, sqlite: &'static str) -> &'static str {
        if matches!(*self.database, Database::Postgres(_)) { postgres } else { sqlite }
    }
}

/// Encodes numbers as one parameter, such as `[1,2]`. SQLite reads it with `json_each`, and PostgreSQL translates it into an array. A
/// statement on the archive names its owners in this way, because on Citus it cannot join `logs`.
pub(crate) fn number_list(numbers: impl IntoIterator<Item = u64>) -> String {
    serde_json::Value::from_iter(numbers).to_string()
}
