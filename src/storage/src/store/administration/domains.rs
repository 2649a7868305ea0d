//! The SQL that finds and deletes what is stored under a domain's name.

use vesta_engine::StoreError;

use crate::store::SqlStore;
use crate::store::query::escape_like;

/// The most rows that one statement deletes or changes.
const ROWS_PER_STATEMENT: u64 = 1_000;

/// Each statement removes the next `$2` rows of the domain `$1` from a table that no account owns.
const DELETE_RECORDS: [&str; 5] = [
    "DELETE FROM statistics WHERE (domain, metric, day, subject) IN (SELECT domain, metric, day, subject FROM statistics \
     WHERE domain = $1 ORDER BY domain, metric, day, subject LIMIT $2) RETURNING domain",
    "DELETE FROM account_counts WHERE (domain, metric, day, client) IN (SELECT domain, metric, day, client \
     FROM account_counts WHERE domain = $1 ORDER BY domain, metric, day, client LIMIT $2) RETURNING domain",
    "DELETE FROM catalog_sizes WHERE domain = $1 AND key IN (SELECT key FROM catalog_sizes WHERE domain = $1 LIMIT $2) \
     RETURNING domain",
    "DELETE FROM idempotency_keys WHERE key_digest IN (SELECT key_digest FROM idempotency_keys \
     WHERE domain = $1 ORDER BY domain, created_at LIMIT $2) RETURNING domain",
    // The audit log is the operator's. Without a domain, only an administrator of all domains can read an entry.
    "UPDATE audit_log SET domain = '' WHERE id IN (SELECT id FROM audit_log \
     WHERE (domain, id) > ($1, 0) AND domain <= $1 ORDER BY domain, id LIMIT $2) RETURNING domain",
];

impl SqlStore {
    /// The subdomains of `parent` that have stored accounts or service entities. Costs one index lookup per stored
    /// domain.
    pub async fn stored_subdomains(&self, parent: &str) -> Result<Vec<String>, StoreError> {
        let sql = "WITH RECURSIVE found (name) AS (SELECT (SELECT domain FROM accounts WHERE domain > '' ORDER BY domain LIMIT 1) UNION ALL \
                   SELECT (SELECT domain FROM accounts WHERE domain > name ORDER BY domain LIMIT 1) FROM found WHERE name IS NOT NULL) \
                   SELECT name FROM found WHERE name LIKE $1 ESCAPE '!'";
        let pattern = format!("%.{}", escape_like(parent));
        let rows = self.query(sql, &[pattern.as_str().into()]).await?;
        rows.iter().map(|row| row.text("name")).collect()
    }

    /// Whether a domain's first 100 accounts include a user. A service's entities have no password, id or activity.
    pub async fn has_users(&self, domain: &str) -> Result<bool, StoreError> {
        let sql = "SELECT a.account FROM (SELECT account FROM accounts WHERE (domain, account) > ($1, '') AND domain <= $1 \
                   ORDER BY domain, account LIMIT 100) a \
                   WHERE (SELECT COUNT(*) FROM credentials c WHERE c.account = a.account) > 0 \
                   OR (SELECT COUNT(*) FROM account_ids i WHERE i.account = a.account) > 0 \
                   OR (SELECT COUNT(*) FROM account_activity t WHERE t.account = a.account) > 0";
        Ok(!self.query(sql, &[domain.into()]).await?.is_empty())
    }

    /// Whether a role or an API token is limited to this domain.
    pub async fn has_rights_limited_to(&self, domain: &str) -> Result<bool, StoreError> {
        let sql = "SELECT domain FROM admin_roles WHERE domain = $1 UNION ALL SELECT domain FROM sso_roles WHERE domain = $1 \
                   UNION ALL SELECT domain FROM admin_tokens WHERE kind = 'api' AND domain = $1";
        Ok(!self.query(sql, &[domain.into()]).await?.is_empty())
    }

    /// Deletes a batch of the statistics, counts and idempotency keys of a domain without accounts, and takes a batch
    /// of its audit entries away from it. Returns whether it found any.
    pub async fn delete_domain_records(&self, domain: &str) -> Result<bool, StoreError> {
        let mut has_found_rows = false;
        for sql in DELETE_RECORDS {
            let rows = self.query(sql, &[domain.into(), ROWS_PER_STATEMENT.into()]).await?;
            has_found_rows |= !rows.is_empty();
        }
        Ok(has_found_rows)
    }
}
