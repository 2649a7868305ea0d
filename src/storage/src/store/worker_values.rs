//! Reads an account's inbox values on Citus. They start in the coordinator's `account_data`, and [move](Home) to
//! `inbox_values` on the account's worker at its first *claim*: the transaction in which a shard's leader takes the
//! right to write the account there.
//!
//! A claim commits its values on the worker before it deletes them on the coordinator. So the coordinator is read
//! first, and the worker's copy of a key takes precedence.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::LazyLock;

use bytes::Bytes;
use vesta_engine::inbox_index::KEY_PREFIX;
use vesta_engine::store::Grant;
use vesta_engine::{Store, StoreError};
use vesta_xmpp::BareJid;

use super::SqlStore;
use crate::database::{ArchiveLayout, BulkStatement, ColumnType, Value, read_account_jid};
use crate::writes::home::Home;

/// A range that contains all keys that a worker stores. `;` follows `:` in ASCII.
pub(super) const WORKER_KEYS: Range<&str> = "inbox-".."inbox:chat;";

/// Selects the account of each owner number that still has one.
static NAME_OWNERS: LazyLock<BulkStatement> = LazyLock::new(|| {
    let sql = "SELECT account, owner FROM rows, LATERAL (SELECT account FROM logs WHERE number = owner OFFSET 0) l WHERE account IS NOT NULL";
    BulkStatement::new(&[("owner", ColumnType::Integer)], sql)
});

type Values = Vec<(String, Bytes)>;

impl SqlStore {
    /// Completes a read of `account_data` with the worker's values in a range of keys.
    pub(super) async fn with_worker_values(
        &self,
        account: &BareJid,
        keys: Range<&str>,
        on_coordinator: impl Future<Output = Result<Values, StoreError>>,
    ) -> Result<Values, StoreError> {
        match self.database.distributed_layout() {
            Some(layout) if keys.start < WORKER_KEYS.end && keys.end > WORKER_KEYS.start => {
                Box::pin(self.merge_values(layout, account, keys, on_coordinator)).await
            }
            _ => on_coordinator.await,
        }
    }

    /// Reads the coordinator's values unless they have all moved, and lays the worker's values over them.
    async fn merge_values(
        &self,
        layout: &ArchiveLayout,
        account: &BareJid,
        keys: Range<&str>,
        on_coordinator: impl Future<Output = Result<Values, StoreError>>,
    ) -> Result<Values, StoreError> {
        let (location, is_claimed) = self.reader.locate_account(layout, account.as_str()).await?;
        let is_moved = is_claimed && Home::of_key(keys.start) == Home::Worker;
        let mut values = if is_moved { BTreeMap::new() } else { BTreeMap::from_iter(on_coordinator.await?) };
        if let Some(location) = location {
            let sql = "SELECT key, value FROM inbox_values WHERE owner = $1::integer AND key >= $2 AND key < $3";
            let parameters = [Value::Integer(location.owner), keys.start.into(), keys.end.into()];
            for row in self.reader.fetch_from_worker(&layout.workers.get(location.worker), sql, &parameters).await? {
                values.insert(row.text("key")?, row.bytes("value")?.into());
            }
        }
        Ok(Vec::from_iter(values))
    }

    /// Reads one value that the account's worker may store.
    pub(super) async fn worker_value(&self, account: &BareJid, key: &str) -> Result<Option<Bytes>, StoreError> {
        let on_coordinator = async {
            let value = self.account_reads.value(account, key).await?;
            Ok(Vec::from_iter(value.map(|value| (key.to_owned(), value))))
        };
        // No other key sorts between `key` and this bound.
        let end = format!("{key}\u{1}");
        let mut values = self.with_worker_values(account, key..&end, on_coordinator).await?;
        Ok(values.pop().map(|(_, value)| value))
    }

    /// Implements [`Store::data_without_waiting`].
    pub(super) async fn optional_value(
        &self,
        layout: &ArchiveLayout,
        account: &BareJid,
        key: &str,
    ) -> Result<Option<Bytes>, StoreError> {
        let cached_worker = || layout.locations.lock().get(account.as_str()).map(|it| layout.workers.get(it.worker));
        // The lookup fills the cache. An account without a location has no worker to wait for.
        if cached_worker().is_none() {
            self.reader.locate_account(layout, account.as_str()).await?;
        }
        let Some(worker) = cached_worker() else { return self.data(account, key).await };
        worker.check_health()?;
        worker.read_briefly(self.data(account, key)).await
    }

    /// Adds other inboxes' conversations with `peer` to a page of the coordinator's grants, which are the values whose
    /// key names `peer`. Only the accounts between `after` and the page's last one are added. An empty page is the last
    /// one, so it gets all remaining accounts.
    pub(super) async fn add_worker_grants(
        &self,
        page: &mut Vec<Grant>,
        peer: &BareJid,
        after: Option<&BareJid>,
    ) -> Result<(), StoreError> {
        let key = [KEY_PREFIX, peer.as_str()].concat();
        let mut values = BTreeMap::new();
        let sql = "SELECT owner::bigint, value FROM inbox_values WHERE key = $1";
        for row in self.reader.fetch_archive_rows(sql, &[Value::Text(&key)]).await? {
            values.insert(row.number("owner")?, (key.clone(), row.bytes("value")?.into()));
        }
        let owners = Vec::from_iter(values.keys().copied().map(Value::from_u64));
        let last = page.last().map(|it| it.grantor.clone());
        for row in self.reader.fetch_bulk_rows(&NAME_OWNERS, &owners).await? {
            let grantor = read_account_jid(&row)?;
            let is_after = |other: &BareJid| grantor.as_str() > other.as_str();
            let is_on_earlier_page = !after.is_none_or(is_after);
            let is_on_later_page = last.as_ref().is_some_and(is_after);
            if !is_on_earlier_page && !is_on_later_page {
                page.push(Grant { grantor, value: values.remove(&row.number("owner")?) });
            }
        }
        page.sort_by(|one, other| one.grantor.as_str().cmp(other.grantor.as_str()));
        Ok(())
    }
}
