//! Finds the [grants](vesta_engine::grants) to an account: other accounts' roster items for it, and their key-value
//! entries whose keys end in its JID. The account that has such an item or entry is its *grantor* or *holder*, and the
//! account that it names is the *grantee*.

use bytes::Bytes;
use vesta_engine::StoreError;
use vesta_engine::grants::is_granted_to;
use vesta_engine::store::Grant;
use vesta_xmpp::BareJid;

use crate::database::reads::Reader;
use crate::database::{Value, read_account_jid};
use crate::store::SqlStore;

/// SQL that selects the key-value entries whose keys end in the JID `$1`, using the index `account_data_by_grantee`.
/// The `substr` expression is the text after the key's last colon.
macro_rules! granted_values_sql {
    () => {
        "FROM account_data WHERE key LIKE '%:%@%' AND substr(key, length(rtrim(key, replace(key, ':', ''))) + 1) = $1"
    };
}

/// The next `$3` grantors of entries after the account `$2`.
const SELECT_GRANTING_ACCOUNTS: &str =
    concat!("SELECT account ", granted_values_sql!(), " AND account > $2 ORDER BY account LIMIT $3");
/// The entries of the grantors after `$2`, up to and including `$3`.
const SELECT_GRANTED_VALUES: &str =
    concat!("SELECT account, key, value ", granted_values_sql!(), " AND account > $2 AND account <= $3");
/// The next `$3` accounts after `$2` whose roster item for `$1` has a subscription, a request, an approval or a group.
const SELECT_ACCOUNTS_WITH_CONTACT: &str = "SELECT account FROM roster_items WHERE contact = $1 AND account > $2 \
    AND (subscription <> 'none' OR pending_out OR pending_in IS NOT NULL OR approved OR item_groups <> '[]') \
    ORDER BY account LIMIT $3";

/// The index `account_data_by_grantee` holds the text after a key's last colon, so this cuts the JID likewise. A bare
/// JID contains colons only if its domain is an IPv6 address.
fn indexed_suffix(account: &BareJid) -> Value<'_> {
    Value::Text(account.as_str().rsplit(':').next().unwrap_or_default())
}

/// The key-value entries of `holder` that are granted to `grantee`.
pub(crate) async fn find_in_holder(
    reader: &Reader,
    holder: &BareJid,
    grantee: &BareJid,
) -> Result<Vec<(String, Bytes)>, StoreError> {
    // With `account = $2`, the planner could expect few rows from the primary key, and read all members of a group.
    let sql = concat!("SELECT key, value ", granted_values_sql!(), " AND account >= $2 AND account <= $2");
    let mut values = Vec::new();
    for row in reader.fetch_rows(sql, &[indexed_suffix(grantee), Value::Jid(holder)]).await? {
        let key = row.text("key")?;
        if is_granted_to(&key, grantee) {
            values.push((key, row.bytes("value")?.into()));
        }
    }
    Ok(values)
}

/// The grants to `account` from the next page of grantors after `after`, sorted by grantor. Empty if there are no more.
pub(crate) async fn find_for_grantee(
    reader: &Reader,
    account: &BareJid,
    after: Option<&BareJid>,
    limit: u32,
) -> Result<Vec<Grant>, StoreError> {
    let suffix = indexed_suffix(account);
    let mut after = after.map_or_else(String::new, BareJid::to_string);
    let limit = limit as usize;
    loop {
        let from = Value::Text(&after);
        let count = Value::from_u64(limit as u64);
        let by_roster =
            query_accounts(reader, SELECT_ACCOUNTS_WITH_CONTACT, &[Value::Text(account.as_str()), from, count]).await?;
        let by_value = query_accounts(reader, SELECT_GRANTING_ACCOUNTS, &[suffix, from, count]).await?;
        let Some(end) = page_end([by_roster.as_slice(), by_value.as_slice()], limit) else { return Ok(Vec::new()) };
        let mut grants = Vec::new();
        for grantor in &by_roster {
            if grantor.as_str() <= end {
                grants.push(Grant { grantor: grantor.clone(), value: None });
            }
        }
        for row in reader.fetch_rows(SELECT_GRANTED_VALUES, &[suffix, from, Value::Text(end)]).await? {
            let key = row.get::<String>("key")?;
            let value = row.get::<Vec<u8>>("value")?.into();
            if is_granted_to(&key, account) {
                grants.push(Grant { grantor: read_account_jid(&row)?, value: Some((key, value)) });
            }
        }
        if !grants.is_empty() {
            grants.sort_by(|one, other| one.grantor.as_str().cmp(other.grantor.as_str()));
            return Ok(grants);
        }
        // This page's keys share the JID's suffix, but are for others. Go on, because an empty result means the end.
        after = end.to_owned();
    }
}

/// The last JID of the page that two sorted lists of grantors cover together. `None` if both are empty.
fn page_end(lists: [&[BareJid]; 2], limit: usize) -> Option<&str> {
    // A list that has reached `limit` may continue, so the page must not go past its last account.
    let full_lists = lists.into_iter().filter(|list| list.len() == limit);
    let earliest_end = full_lists.filter_map(|list| list.last()).map(|grantor| grantor.as_str()).min();
    if earliest_end.is_some() {
        return earliest_end;
    }
    lists.into_iter().flatten().map(|grantor| grantor.as_str()).max()
}

async fn query_accounts(reader: &Reader, sql: &'static str, values: &[Value<'_>]) -> Result<Vec<BareJid>, StoreError> {
    Ok(reader.fetch_rows(sql, values).await?.iter().map(read_account_jid).collect::<Result<_, _>>()?)
}

impl SqlStore {
    /// Records a pending removal for a JID that has no account, so that the rights that others have granted to that
    /// JID, such as presence subscriptions, are revoked.
    pub async fn mark_removal_pending(&self, account: &BareJid) -> Result<(), StoreError> {
        let sql = "INSERT INTO pending_removals (account) SELECT $1 \
                   WHERE NOT EXISTS (SELECT 1 FROM accounts WHERE account = $1) ON CONFLICT DO NOTHING";
        self.reader.fetch_rows(sql, &[Value::Jid(account)]).await.map(drop)
    }
}
