//! Reads the log of changed groups, and the values of many groups at once.
//!
//! Triggers write the log. PostgreSQL numbers a change by its transaction, and a reader's position is a snapshot. So writers never wait for
//! each other, and a reader finds a change that commits after later ones.

use std::ops::Range;

use vesta_engine::StoreError;
use vesta_engine::store::{GroupChanges, GroupLogPosition, ValuesByAccount};
use vesta_xmpp::BareJid;

use super::SqlStore;
use super::query::number_list;
use crate::database::{Database, Row, read_account_jid};

/// Keeps each statement well within the timeout of a read.
const ROWS_PER_READ: u64 = 50_000;

/// Parses a snapshot in the form `xmin:xmax:xid,xid`.
fn parse_snapshot(text: &str) -> Option<GroupLogPosition> {
    let (next, uncommitted) = text.split_once(':')?.1.split_once(':')?;
    let uncommitted = uncommitted.split_terminator(',').map(|it| it.parse().ok()).collect::<Option<_>>()?;
    Some(GroupLogPosition { next: next.parse().ok()?, uncommitted })
}

impl SqlStore {
    pub(super) async fn read_group_changes(
        &self,
        service: &str,
        since: Option<&GroupLogPosition>,
    ) -> Result<GroupChanges, StoreError> {
        // The position is read first, so a concurrent change is listed twice and not missed.
        let position = self.group_log_end(service).await?;
        // A position beyond the end comes from a database that has been replaced.
        let since = since.filter(|it| it.next <= position.next);
        let all = "SELECT a.account, (SELECT properties FROM account_properties p WHERE p.account = a.account) AS notes \
                   FROM accounts a WHERE a.domain = $1";
        let rows = match since {
            Some(since) => self.groups_changed_since(service, since).await?,
            None => self.reader.fetch_rows(all, &[service.into()]).await?,
        };
        let entity = |row: &Row| Ok((read_account_jid(row)?, row.optional_text("notes")?));
        let entities = rows.iter().map(entity).collect::<Result<_, StoreError>>()?;
        Ok(GroupChanges { position, entities, is_full_list: since.is_none() })
    }

    async fn group_log_end(&self, service: &str) -> Result<GroupLogPosition, StoreError> {
        if matches!(*self.database, Database::Postgres(_)) {
            let row = self.reader.fetch_optional_row("SELECT txid_current_snapshot()::text AS snapshot", &[]).await?;
            let text = row.map(|it| it.text("snapshot")).transpose()?.unwrap_or_default();
            return parse_snapshot(&text).ok_or_else(|| StoreError::Broken(format!("unreadable snapshot {text:?}")));
        }
        let sql = "SELECT change_id FROM group_changes WHERE domain = $1 ORDER BY change_id DESC LIMIT 1";
        let row = self.reader.fetch_optional_row(sql, &[service.into()]).await?;
        Ok(GroupLogPosition { next: row.map_or(Ok(0), |it| it.number("change_id"))? + 1, uncommitted: Vec::new() })
    }

    async fn groups_changed_since(&self, service: &str, since: &GroupLogPosition) -> Result<Vec<Row>, StoreError> {
        if matches!(*self.database, Database::Postgres(_)) {
            // The upper bound skips the rows that `pg_restore` has brought from a server with higher transaction ids.
            let sql = "SELECT entity AS account, (SELECT properties FROM account_properties p WHERE p.account = entity) AS notes \
                       FROM (SELECT $2::bigint AS low, txid_snapshot_xmax(txid_current_snapshot()) AS high \
                       UNION ALL SELECT id, id + 1 FROM unnest(translate($3, '[]', '{}')::bigint[]) id) unread, \
                       LATERAL (SELECT entity FROM group_changes WHERE domain = $1 AND change_id >= low AND change_id < high OFFSET 0) c";
            let uncommitted = number_list(since.uncommitted.iter().copied());
            return self
                .reader
                .fetch_rows(sql, &[service.into(), since.next.into(), uncommitted.as_str().into()])
                .await;
        }
        let sql = "SELECT entity AS account, (SELECT properties FROM account_properties p WHERE p.account = entity) AS notes \
                   FROM group_changes WHERE domain = $1 AND change_id >= $2";
        self.reader.fetch_rows(sql, &[service.into(), since.next.into()]).await
    }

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
        let (mut found, mut reads) = (ValuesByAccount::new(), vec![(accounts.to_vec(), keys.start.to_owned())]);
        while let Some((mut accounts, start)) = reads.pop().filter(|(accounts, _)| !accounts.is_empty()) {
            let list = serde_json::Value::from_iter(accounts.iter().map(|it| it.as_str())).to_string();
            let values = [list.as_str().into(), start.as_str().into(), keys.end.into(), ROWS_PER_READ.into()];
            let rows = self.reader.fetch_rows(sql, &values).await?;
            for row in &rows {
                found.entry(read_account_jid(row)?).or_default().insert(row.text("key")?, row.bytes("value")?.into());
            }
            if let Some(last) = rows.get(ROWS_PER_READ as usize - 1) {
                let unfinished = read_account_jid(last)?;
                accounts.retain(|it| *it > unfinished);
                reads.extend((!accounts.is_empty()).then_some((accounts, start)));
                reads.push((vec![unfinished], last.text("key")?));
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
