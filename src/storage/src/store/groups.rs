//! Reads groups of users: which ones have changed, which ones a member or viewer has, and the values of many groups at
//! once. A group is stored like an account, so the column `account` holds its address.
//!
//! Triggers write each change to the log `group_changes`, which routers read to refresh their caches. PostgreSQL
//! numbers a change by its transaction, and a reader's position is a snapshot. So writers never wait for each other,
//! and a reader finds a change that commits after later ones.

use std::ops::Range;

use vesta_engine::StoreError;
use vesta_engine::store::{GroupChanges, GroupLogPosition, ValuesByAccount};
use vesta_xmpp::BareJid;

use super::SqlStore;
use super::query::number_list;
use crate::database::{Database, Row, read_account_jid};

/// Keeps each statement well within the timeout of a read.
const ROWS_PER_READ: u64 = 50_000;
/// From this many changed groups on, a router empties its cache instead of checking each.
const CHANGES_MAX: u64 = 1_000;

/// A part of [`SqlStore::read_data_in_range`] that remains to be read.
struct PendingRead {
    accounts: Vec<BareJid>,
    first_key: String,
}

/// Parses a snapshot in the form `xmin:xmax:xid,xid`.
fn parse_snapshot(text: &str) -> Option<GroupLogPosition> {
    let (_xmin, rest) = text.split_once(':')?;
    let (next, uncommitted) = rest.split_once(':')?;
    let uncommitted = uncommitted.split_terminator(',').map(|it| it.parse().ok()).collect::<Option<_>>()?;
    Some(GroupLogPosition { next: next.parse().ok()?, uncommitted })
}

impl SqlStore {
    /// The groups of a service that have changed since a position. The result's `groups` is `None` if the caller must
    /// assume that all have.
    pub(super) async fn read_group_changes(
        &self,
        service: &str,
        since: Option<&GroupLogPosition>,
    ) -> Result<GroupChanges, StoreError> {
        // The position is read first, so a concurrent change is listed twice and not missed.
        let position = self.group_log_end(service).await?;
        // A position beyond the end comes from a database that has been replaced.
        let Some(since) = since.filter(|it| it.next <= position.next) else {
            return Ok(GroupChanges { position, groups: None });
        };
        let rows = self.groups_changed_since(service, since).await?;
        let groups = rows.iter().map(read_account_jid).collect::<Result<_, _>>()?;
        let is_complete = rows.len() < CHANGES_MAX as usize;
        Ok(GroupChanges { position, groups: if is_complete { Some(groups) } else { None } })
    }

    /// The position after all committed changes.
    async fn group_log_end(&self, service: &str) -> Result<GroupLogPosition, StoreError> {
        if matches!(*self.database, Database::Postgres(_)) {
            let row = self.reader.fetch_optional_row("SELECT txid_current_snapshot()::text AS snapshot", &[]).await?;
            let text = row.map(|it| it.text("snapshot")).transpose()?.unwrap_or_default();
            return parse_snapshot(&text).ok_or_else(|| StoreError::Broken(format!("unreadable snapshot {text:?}")));
        }
        let sql = "SELECT change_id FROM group_changes WHERE domain = $1 ORDER BY change_id DESC LIMIT 1";
        let row = self.reader.fetch_optional_row(sql, &[service.into()]).await?;
        let last_change = row.map_or(Ok(0), |it| it.number("change_id"))?;
        Ok(GroupLogPosition { next: last_change + 1, uncommitted: Vec::new() })
    }

    async fn groups_changed_since(&self, service: &str, since: &GroupLogPosition) -> Result<Vec<Row>, StoreError> {
        if matches!(*self.database, Database::Postgres(_)) {
            // `unread` has the ranges of transaction ids that `since` has not seen: all from `since.next` (`$2`) on,
            // and each one that was uncommitted then (`$3`). The upper bound skips the rows that `pg_restore` has
            // brought from a server with higher transaction ids.
            let sql = "SELECT entity AS account \
                       FROM (SELECT $2::bigint AS low, txid_snapshot_xmax(txid_current_snapshot()) AS high \
                       UNION ALL SELECT id, id + 1 FROM unnest(translate($3, '[]', '{}')::bigint[]) id) unread, \
                       LATERAL (SELECT entity FROM group_changes WHERE domain = $1 AND change_id >= low AND change_id < high OFFSET 0) c \
                       LIMIT $4 + 0";
            let uncommitted = number_list(since.uncommitted.iter().copied());
            return self
                .reader
                .fetch_rows(sql, &[service.into(), since.next.into(), uncommitted.as_str().into(), CHANGES_MAX.into()])
                .await;
        }
        let sql = "SELECT entity AS account FROM group_changes WHERE domain = $1 AND change_id >= $2 LIMIT $3 + 0";
        self.reader.fetch_rows(sql, &[service.into(), since.next.into(), CHANGES_MAX.into()]).await
    }

    /// The service's groups that have a value under one of `keys`, each with that key.
    pub(super) async fn read_groups_with_keys(
        &self,
        service: &str,
        keys: &[String],
    ) -> Result<Vec<(String, BareJid)>, StoreError> {
        let sql = self.for_dialect(
            "SELECT key AS term, account FROM account_data WHERE key = ANY (ARRAY(SELECT json_array_elements_text($2::text::json))) \
             AND split_part(account, '@', 2) = $1",
            "SELECT key AS term, account FROM account_data WHERE key IN (SELECT value FROM json_each($2)) \
             AND substr(account, instr(account, '@') + 1) = $1",
        );
        self.find_groups(sql, service, keys).await
    }

    /// The service's groups that are shown to one of `viewers`, each with that viewer.
    pub(super) async fn read_groups_shown_to(
        &self,
        service: &str,
        viewers: &[String],
    ) -> Result<Vec<(String, BareJid)>, StoreError> {
        let sql = self.for_dialect(
            "SELECT term, account FROM json_array_elements_text($2::text::json) term, \
             LATERAL (SELECT account FROM group_viewers WHERE viewers = term AND domain = $1 OFFSET 0) shown",
            "SELECT viewers AS term, account FROM group_viewers WHERE viewers IN (SELECT value FROM json_each($2)) AND domain = $1",
        );
        self.find_groups(sql, service, viewers).await
    }

    /// Runs a search for groups, and returns each group with the term that has matched it.
    async fn find_groups(
        &self,
        sql: &'static str,
        service: &str,
        terms: &[String],
    ) -> Result<Vec<(String, BareJid)>, StoreError> {
        if terms.is_empty() {
            return Ok(Vec::new());
        }
        let terms = serde_json::json!(terms).to_string();
        let rows = self.reader.fetch_rows(sql, &[service.into(), terms.as_str().into()]).await?;
        rows.iter().map(|row| Ok((row.text("term")?, read_account_jid(row)?))).collect()
    }

    /// Reads these accounts' values in a range of keys, with as many statements as their number needs.
    pub(super) async fn read_data_in_range(
        &self,
        accounts: &[BareJid],
        keys: Range<&str>,
    ) -> Result<ValuesByAccount, StoreError> {
        let sql = self.for_dialect(
            "SELECT account, key, value FROM account_data WHERE account = ANY (ARRAY(SELECT json_array_elements_text($1::text::json))) \
             AND key >= $2 AND key < $3 ORDER BY account, key LIMIT $4 + 0",
            "SELECT account, key, value FROM account_data WHERE account IN (SELECT value FROM json_each($1)) \
             AND key >= $2 AND key < $3 ORDER BY account, key LIMIT $4 + 0",
        );
        let mut found = ValuesByAccount::new();
        let mut reads = vec![PendingRead { accounts: accounts.to_vec(), first_key: keys.start.to_owned() }];
        while let Some(PendingRead { mut accounts, first_key }) = reads.pop()
            && !accounts.is_empty()
        {
            let list = serde_json::Value::from_iter(accounts.iter().map(|it| it.as_str())).to_string();
            let values = [list.as_str().into(), first_key.as_str().into(), keys.end.into(), ROWS_PER_READ.into()];
            let rows = self.reader.fetch_rows(sql, &values).await?;
            for row in &rows {
                found.entry(read_account_jid(row)?).or_default().insert(row.text("key")?, row.bytes("value")?.into());
            }
            if let Some(last) = rows.get(ROWS_PER_READ as usize - 1) {
                // The result was cut off. Read the rest of its last account, and then the accounts after that one.
                let unfinished = read_account_jid(last)?;
                accounts.retain(|it| *it > unfinished);
                if !accounts.is_empty() {
                    reads.push(PendingRead { accounts, first_key });
                }
                reads.push(PendingRead { accounts: vec![unfinished], first_key: last.text("key")? });
            }
        }
        Ok(found)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn snapshot_lists_uncommitted_transactions() {
        assert_eq!(parse_snapshot("7:12:7,9"), Some(GroupLogPosition { next: 12, uncommitted: vec![7, 9] }));
        assert_eq!(parse_snapshot("7:7:"), Some(GroupLogPosition { next: 7, uncommitted: Vec::new() }));
    }
}
