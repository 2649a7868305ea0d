//! Finds the values that a domain's accounts have under one key.
//!
//! A *fixed* key, such as `vcard`, is common in every domain, so the index `account_data_by_domain` has it together
//! with its domain. A key with a colon names one user, group or device, so the index `account_data_by_key` suffices.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::LazyLock;

use bytes::Bytes;
use vesta_engine::StoreError;
use vesta_xmpp::BareJid;

use super::SqlStore;
use super::due_domains::read_due;
use crate::database::{Row, Value, bind_by_name, read_account_jid};

/// The part of `account` after its `@`, in both dialects. `rtrim` removes all trailing characters other than `@`, which
/// leaves the part to skip.
const DOMAIN: &str = "substr(account, length(rtrim(account, replace(account, '@', ''))) + 1)";

/// A statement on the values of the domain `$domain` under the key `$key`.
struct Statement {
    for_fixed_key: String,
    for_other_key: String,
}

impl Statement {
    fn new(columns: &str, rest: &str) -> Self {
        let select = |condition: String| format!("SELECT {columns} FROM account_data d WHERE {condition} {rest}");
        Self {
            for_fixed_key: select(format!("key || '@' || {DOMAIN} = $key || '@' || $domain AND key NOT LIKE '%:%'")),
            for_other_key: select(format!("key = $key AND {DOMAIN} = $domain")),
        }
    }

    fn sql(&self, key: &str) -> &str {
        if key.contains(':') { &self.for_other_key } else { &self.for_fixed_key }
    }
}

static COUNT: LazyLock<Statement> = LazyLock::new(|| Statement::new("COUNT(*) AS found", ""));
static PAGE: LazyLock<Statement> =
    LazyLock::new(|| Statement::new("account, value", "AND account > $after ORDER BY account LIMIT $limit + 0"));
static RANGE: LazyLock<Statement> = LazyLock::new(|| {
    Statement::new(
        "account, value, (SELECT created_at FROM accounts a WHERE a.account = d.account) AS created_at",
        "AND account >= $start AND account < $end ORDER BY account LIMIT $limit + 0",
    )
});

/// For a fixed key, this skips from one domain's first index entry to the next domain's. `A` sorts right after `@`.
static DOMAINS: LazyLock<Statement> = LazyLock::new(|| {
    let entry = format!("key || '@' || {DOMAIN}");
    let entry_after = |bound: &str| {
        format!(
            "(SELECT {entry} FROM account_data WHERE {entry} > {bound} AND {entry} < $1 || 'A' \
             AND key NOT LIKE '%:%' ORDER BY {entry} LIMIT 1)"
        )
    };
    let first = entry_after("$1 || '@'");
    let next = entry_after("entry");
    Statement {
        for_fixed_key: format!(
            "WITH RECURSIVE found (entry) AS (SELECT {first} UNION ALL SELECT {next} FROM found WHERE entry IS NOT NULL) \
             SELECT substr(entry, length($1) + 2) AS due FROM found WHERE entry IS NOT NULL"
        ),
        for_other_key: format!("SELECT {DOMAIN} AS due FROM account_data WHERE key = $1"),
    }
});

/// The domains in which an account has a value under `key`.
pub(super) async fn domains(store: &SqlStore, key: &str) -> Result<BTreeSet<String>, StoreError> {
    read_due(store, DOMAINS.sql(key), &[key.into()]).await
}

/// The number of a domain's accounts that have a value under `key`.
pub(super) async fn count(store: &SqlStore, domain: &str, key: &str) -> Result<u64, StoreError> {
    let statement = bind_by_name(COUNT.sql(key), &[("domain", domain.into()), ("key", key.into())])?;
    let row = store.reader.fetch_optional_row(statement.sql, &statement.values).await?;
    row.map_or(Ok(0), |row| row.number("found"))
}

/// The next values under `key`, in the order of their accounts.
pub(super) async fn page(
    store: &SqlStore,
    domain: &str,
    key: &str,
    after: Option<&BareJid>,
    limit: u32,
) -> Result<Vec<(BareJid, Bytes)>, StoreError> {
    let after = after.map_or("", |it| it.as_str());
    let values = [
        ("domain", domain.into()),
        ("key", key.into()),
        ("after", after.into()),
        ("limit", Value::Integer(limit.into())),
    ];
    let statement = bind_by_name(PAGE.sql(key), &values)?;
    let rows = store.reader.fetch_rows(statement.sql, &statement.values).await?;
    rows.iter().map(|row| Ok((read_account_jid(row)?, row.bytes("value")?.into()))).collect()
}

/// The values under `key` of the accounts in `range`, each with its account's creation time.
pub(super) async fn in_range(
    store: &SqlStore,
    domain: &str,
    key: &str,
    range: Range<&str>,
    limit: u64,
) -> Result<Vec<Row>, StoreError> {
    let values = [
        ("domain", domain.into()),
        ("key", key.into()),
        ("start", range.start.into()),
        ("end", range.end.into()),
        ("limit", limit.into()),
    ];
    let statement = bind_by_name(RANGE.sql(key), &values)?;
    store.query(statement.sql, &statement.values).await
}
