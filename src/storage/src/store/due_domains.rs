//! Finds the domains in which a job has work, with one statement for all domains.
//!
//! Where a domain can have many matching rows, a recursive statement skips from one domain's first index entry to the
//! next domain's. Its cost follows the number of domains that it finds.

use std::collections::BTreeSet;

use serde_json::json;
use vesta_engine::StoreError;

use super::SqlStore;
use crate::database::Value;

impl SqlStore {
    /// The domains that have [stale entries](SqlStore::stale_user_entries) in the index of users.
    pub async fn domains_with_stale_users(&self) -> Result<BTreeSet<String>, StoreError> {
        let sql = "WITH RECURSIVE found (due) AS (SELECT (SELECT domain FROM user_index WHERE change_id <> 0 \
                   ORDER BY domain, account, change_id LIMIT 1) \
                   UNION ALL SELECT (SELECT domain FROM user_index WHERE change_id <> 0 AND domain > due \
                   ORDER BY domain, account, change_id LIMIT 1) FROM found WHERE due IS NOT NULL) \
                   SELECT due FROM found WHERE due IS NOT NULL";
        read_due(self, sql, &[]).await
    }
}

/// The distinct values of the column `due`.
pub(super) async fn read_due(
    store: &SqlStore,
    sql: &'static str,
    values: &[Value<'_>],
) -> Result<BTreeSet<String>, StoreError> {
    store.query(sql, values).await?.iter().map(|row| row.text("due")).collect()
}

pub(super) async fn with_stale_entries(store: &SqlStore, key: &str) -> Result<BTreeSet<String>, StoreError> {
    let sql = "WITH RECURSIVE found (due) AS (SELECT (SELECT domain FROM catalog_entries WHERE change_id <> 0 \
               ORDER BY domain LIMIT 1) \
               UNION ALL SELECT (SELECT domain FROM catalog_entries WHERE change_id <> 0 AND domain > due \
               ORDER BY domain LIMIT 1) FROM found WHERE due IS NOT NULL) \
               SELECT due FROM found WHERE (SELECT 1 FROM catalog_entries WHERE domain = due AND key = $1 \
               AND change_id <> 0 ORDER BY account || '' LIMIT 1) = 1";
    read_due(store, sql, &[key.into()]).await
}

pub(super) async fn with_expired_entries(
    store: &SqlStore,
    key: &str,
    bound: &str,
) -> Result<BTreeSet<String>, StoreError> {
    // The list of keys repeats the condition of the index.
    let sql = "SELECT domain AS due FROM catalog_entries WHERE key IN ('invitation', 'ended-subscriptions') \
               AND key = $1 AND sort_0 BETWEEN '' AND $2 ORDER BY sort_0";
    read_due(store, sql, &[key.into(), bound.into()]).await
}

pub(super) async fn with_idempotency_keys(store: &SqlStore) -> Result<BTreeSet<String>, StoreError> {
    let sql = "WITH RECURSIVE found (due) AS (SELECT (SELECT domain FROM idempotency_keys ORDER BY domain LIMIT 1) \
               UNION ALL SELECT (SELECT domain FROM idempotency_keys WHERE domain > due ORDER BY domain LIMIT 1) \
               FROM found WHERE due IS NOT NULL) \
               SELECT due FROM found WHERE due IS NOT NULL";
    read_due(store, sql, &[]).await
}

pub(super) async fn with_registrations_before(store: &SqlStore, time: u64) -> Result<BTreeSet<String>, StoreError> {
    let sql = "SELECT domain AS due FROM accounts WHERE domain LIKE '%.registrations.invalid' \
               AND created_at BETWEEN 0 AND $1 - 1 ORDER BY created_at";
    read_due(store, sql, &[time.into()]).await
}

pub(super) async fn with_accounts(store: &SqlStore, domains: &[String]) -> Result<BTreeSet<String>, StoreError> {
    let sql = store.for_dialect(
        "SELECT due FROM json_array_elements_text($1::json) due \
         WHERE (SELECT 1 FROM accounts WHERE domain = due ORDER BY domain LIMIT 1) = 1",
        // With an `ORDER BY`, SQLite would sort all of the domain's accounts.
        "SELECT value AS due FROM json_each($1) WHERE (SELECT 1 FROM accounts WHERE domain = value LIMIT 1) = 1",
    );
    read_due(store, sql, &[json!(domains).to_string().as_str().into()]).await
}

pub(super) async fn first_markers(store: &SqlStore, prefix: &str) -> Result<BTreeSet<String>, StoreError> {
    // `rtrim` removes the name, and `substr` the 22 characters of `:TIME:`. A semicolon sorts right after a colon.
    let sql = "WITH RECURSIVE found (due) AS (SELECT (SELECT key FROM account_data \
               WHERE key > $1 || ':' AND key < $1 || ';' ORDER BY key LIMIT 1) \
               UNION ALL SELECT (SELECT key FROM account_data \
               WHERE key > substr(due, 1, length(rtrim(due, replace(due, ':', ''))) - 22) || ';' AND key < $1 || ';' \
               ORDER BY key LIMIT 1) FROM found WHERE due IS NOT NULL) \
               SELECT due FROM found WHERE due IS NOT NULL";
    read_due(store, sql, &[prefix.into()]).await
}
