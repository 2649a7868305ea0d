//! Implements [`Store`] in memory.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use async_trait::async_trait;
use bytes::Bytes;
use vesta_xmpp::sasl::Hash;
use vesta_xmpp::{BareJid, Secret};

use super::account_row::AccountRow;
use super::state::{Bug, MemoryStore, PausedWrite};
use crate::Timestamp;
use crate::data::account_id::{AccountId, IdOwner, NameOwner};
use crate::inbox_index::{self, End, IndexedChat, Selection, Totals};
use crate::login::{AccountAccess, CredentialGeneration};
use crate::message_store::{MessageEntry, MessageStoreState, StoredId, StoredMessage, StoredQuery};
use crate::roster::RosterItem;
use crate::store::{
    ALL_POSITIONS, AccessChange, AccountRecord, Change, Credentials, Fence, Grant, ItemEntry, Store, StoreError,
    StoredRoster, Verifier, retention_cutoff,
};

#[async_trait]
impl Store for MemoryStore {
    async fn verifier(&self, account: &BareJid, hash: Hash) -> Result<Option<Verifier>, StoreError> {
        let data = self.begin_call("verifier")?;
        let credentials = data.accounts.get(account).and_then(|row| row.credentials.as_ref());
        Ok(credentials.and_then(|credentials| credentials.verifiers.get(&hash)).cloned())
    }

    async fn login_verifier(
        &self,
        account: &BareJid,
        hash: Hash,
    ) -> Result<Option<(Verifier, CredentialGeneration)>, StoreError> {
        let data = self.begin_call("verifier")?;
        let Some(row) = data.accounts.get(account) else { return Ok(None) };
        if row.access().is_external() {
            return Ok(None);
        }
        let verifier = row.credentials.as_ref().and_then(|credentials| credentials.verifiers.get(&hash));
        Ok(verifier.map(|verifier| (verifier.clone(), row.generation)))
    }

    async fn access(&self, account: &BareJid) -> Result<Option<AccountAccess>, StoreError> {
        Ok(self.begin_call("access")?.accounts.get(account).map(AccountRow::access))
    }

    async fn increment_credential_generation(
        &self,
        fence: Fence,
        account: &BareJid,
        change: AccessChange,
    ) -> Result<bool, StoreError> {
        {
            let mut data = self.begin_call("raise_generation")?;
            let Some(row) = data.accounts.get_mut(account) else { return Ok(false) };
            row.generation.0 += 1;
            row.credentials = change.credentials.or(row.credentials.take());
        }
        self.write(fence, account, change.value_changes).await.map(|()| true)
    }

    async fn grants_to(
        &self,
        account: &BareJid,
        after: Option<&BareJid>,
        limit: u32,
    ) -> Result<Vec<Grant>, StoreError> {
        let data = self.begin_call("grants_to")?;
        let grantors = data.accounts.iter().filter(|(grantor, _)| after.is_none_or(|after| *grantor > after));
        let grants_by_grantor = grantors.map(|(grantor, row)| grants_in_row(grantor, row, account));
        // The limit counts grantors, not grants.
        let page = grants_by_grantor.filter(|grants| !grants.is_empty()).take(limit as usize);
        Ok(page.flatten().collect())
    }

    async fn account_exists(&self, account: &BareJid) -> Result<bool, StoreError> {
        Ok(self.begin_call("account_exists")?.accounts.contains_key(account))
    }

    async fn create_account(
        &self,
        _: Fence,
        account: &BareJid,
        credentials: &Credentials,
        now: Timestamp,
    ) -> Result<bool, StoreError> {
        let mut data = self.begin_call("create_account")?;
        if data.accounts.contains_key(account) {
            return Ok(false);
        }
        let row = AccountRow {
            credentials: Some(credentials.clone()),
            created_at: now,
            generation: CredentialGeneration::for_new_account(now),
            ..AccountRow::default()
        };
        data.accounts.insert(account.clone(), row);
        Ok(true)
    }

    async fn set_credentials(
        &self,
        _: Fence,
        account: &BareJid,
        credentials: &Credentials,
    ) -> Result<bool, StoreError> {
        let mut data = self.begin_call("set_credentials")?;
        let Some(row) = data.accounts.get_mut(account) else { return Ok(false) };
        row.credentials = Some(credentials.clone());
        Ok(true)
    }

    async fn log_delete(&self, account: &BareJid, ids: &[StoredId]) -> Result<(), StoreError> {
        if let Some(row) = self.begin_call("log_delete")?.accounts.get_mut(account) {
            row.messages.retain(|id, _| !ids.contains(id));
        }
        Ok(())
    }

    async fn create_account_with_id(
        &self,
        fence: Fence,
        account: &BareJid,
        id: AccountId,
        credentials: &Credentials,
        now: Timestamp,
    ) -> Result<bool, StoreError> {
        let is_created = self.create_account(fence, account, credentials, now).await?;
        if let Some(row) = self.lock().accounts.get_mut(account)
            && is_created
        {
            row.id = Some(id);
        }
        Ok(is_created)
    }

    async fn name_owner(&self, name: &BareJid) -> Result<Option<NameOwner>, StoreError> {
        let owner = |row: &AccountRow| NameOwner {
            id: row.id.clone().unwrap_or_else(|| AccountId::from_name(name)),
            since: row.created_at,
        };
        Ok(self.begin_call("name_owner")?.accounts.get(name).map(owner))
    }

    async fn id_owner(&self, id: &AccountId) -> Result<Option<IdOwner>, StoreError> {
        let data = self.begin_call("id_owner")?;
        let found = data.accounts.iter().find(|(_, row)| row.id.as_ref() == Some(id));
        Ok(found.map(|(name, _)| IdOwner { name: name.clone(), is_removed: false }))
    }

    async fn data_keys_and_id(&self, account: &BareJid) -> Result<(Vec<String>, Option<AccountId>), StoreError> {
        let keys = self.data_keys(account).await?;
        Ok((keys, self.lock().accounts.get(account).and_then(|row| row.id.clone())))
    }

    async fn remove_account(&self, _: Fence, account: &BareJid) -> Result<bool, StoreError> {
        Ok(self.begin_call("remove_account")?.accounts.remove(account).is_some())
    }

    async fn begin_removal(&self, _: Fence, account: &BareJid) -> Result<bool, StoreError> {
        let mut data = self.begin_call("begin_removal")?;
        let existed = data.accounts.remove(account).is_some();
        if existed {
            data.pending_removals.insert(account.clone());
        }
        Ok(existed)
    }

    async fn finish_removal(&self, _: Fence, account: &BareJid) -> Result<(), StoreError> {
        self.begin_call("finish_removal")?.pending_removals.remove(account);
        Ok(())
    }

    async fn is_removal_pending(&self, account: &BareJid) -> Result<bool, StoreError> {
        Ok(self.begin_call("is_removal_pending")?.pending_removals.contains(account))
    }

    async fn pending_removals(&self, after: Option<&BareJid>, limit: u32) -> Result<Vec<BareJid>, StoreError> {
        let data = self.lock();
        if data.is_unavailable {
            return Err(StoreError::Unavailable("simulated outage".into()));
        }
        // Routers poll this method, so its calls are not recorded for `take_calls`.
        let rest = data.pending_removals.iter().filter(|account| after.is_none_or(|after| *account > after));
        Ok(rest.take(limit as usize).cloned().collect())
    }

    async fn accounts(
        &self,
        host: &str,
        after: Option<&BareJid>,
        limit: u32,
    ) -> Result<Vec<AccountRecord>, StoreError> {
        let data = self.begin_call("accounts")?;
        let of_host = data.accounts.iter().filter(|(account, _)| account.domain() == host);
        let rest = of_host.filter(|(account, _)| after.is_none_or(|after| *account > after));
        let record = |(account, row): (&BareJid, &AccountRow)| AccountRecord {
            account: account.clone(),
            created_at: row.created_at,
        };
        Ok(rest.take(limit as usize).map(record).collect())
    }

    async fn roster(&self, account: &BareJid) -> Result<StoredRoster, StoreError> {
        Ok(self.begin_call("roster")?.accounts.get(account).map(|row| row.roster.clone()).unwrap_or_default())
    }

    async fn log_state(&self, fence: Fence, account: &BareJid, recent: u32) -> Result<MessageStoreState, StoreError> {
        let mut data = self.begin_call("log_state")?;
        data.check_fence(fence)?;
        let Some(row) = data.accounts.get(account) else { return Ok(MessageStoreState::default()) };
        let recent = if data.planted_bug == Some(Bug::Markless) { 0 } else { recent };
        let newest = row.messages.values().rev().take(recent as usize);
        Ok(MessageStoreState {
            last: row.last_message_id,
            waiting: row.messages.values().filter(|entry| entry.waiting).count() as u64,
            recent: newest.map(|entry| (entry.id, entry.ingress, entry.origin)).collect(),
        })
    }

    async fn log_page(&self, account: &BareJid, query: &StoredQuery) -> Result<Vec<StoredMessage>, StoreError> {
        let mut data = self.begin_call("log_page")?;
        let Some(row) = data.accounts.get(account) else { return Ok(Vec::new()) };
        let found = row.query_messages(query);
        let limit = query.limit as usize;
        let skipped = if query.backwards { found.len().saturating_sub(limit) } else { 0 };
        let message = |entry: &&MessageEntry| StoredMessage {
            id: entry.id,
            archived: entry.archived,
            stanza: entry.stanza.clone(),
        };
        let page = Vec::from_iter(found[skipped..].iter().take(limit).map(message));
        data.returned_message_count += page.len();
        Ok(page)
    }

    async fn log_count(&self, account: &BareJid, query: &StoredQuery) -> Result<u64, StoreError> {
        let data = self.begin_call("log_count")?;
        Ok(data.accounts.get(account).map_or(0, |row| row.query_messages(query).len() as u64))
    }

    async fn log_waits(&self, accounts: &[BareJid]) -> Result<Vec<BareJid>, StoreError> {
        let data = self.begin_call("log_waits")?;
        let rows = accounts.iter().filter_map(|account| data.accounts.get_key_value(account));
        let with_offline = rows.filter(|(_, row)| row.messages.values().any(|entry| entry.waiting));
        Ok(with_offline.map(|(account, _)| account.clone()).collect())
    }

    async fn log_prune(&self, host: &str, before: StoredId, limit: u32) -> Result<u64, StoreError> {
        Ok(self.begin_call("log_prune")?.prune(host, limit, |_| before))
    }

    async fn prune_entities(&self, service: &str, now: Timestamp, limit: u32) -> Result<u64, StoreError> {
        let cutoff = |days| StoredId::first_at_or_after(retention_cutoff(days, now));
        Ok(self.begin_call("prune_entities")?.prune(service, limit, cutoff))
    }

    async fn data(&self, account: &BareJid, key: &str) -> Result<Option<Bytes>, StoreError> {
        Ok(self.begin_call("data")?.accounts.get(account).and_then(|row| row.values.get(key).cloned()))
    }

    async fn all_data(&self, account: &BareJid) -> Result<Vec<(String, Bytes)>, StoreError> {
        let data = self.begin_call("all_data")?;
        Ok(data.accounts.get(account).map(|row| row.values.clone().into_iter().collect()).unwrap_or_default())
    }

    async fn keys_between(&self, after: &str, before: &str, limit: u32) -> Result<Vec<String>, StoreError> {
        let data = self.begin_call("keys_between")?;
        let keys = data.accounts.values().flat_map(|row| row.values.keys());
        let mut keys = Vec::from_iter(keys.filter(|key| after < key.as_str() && key.as_str() < before).cloned());
        keys.sort_unstable();
        keys.truncate(limit as usize);
        Ok(keys)
    }

    async fn data_keys(&self, account: &BareJid) -> Result<Vec<String>, StoreError> {
        let data = self.begin_call("data_keys")?;
        let Some(row) = data.accounts.get(account) else { return Ok(Vec::new()) };
        Ok(row.values.keys().cloned().collect())
    }

    async fn data_with_prefix(&self, account: &BareJid, prefix: &str) -> Result<Vec<(String, Bytes)>, StoreError> {
        Ok(self.all_data(account).await?.into_iter().filter(|(key, _)| key.starts_with(prefix)).collect())
    }

    async fn inbox_totals(&self, account: &BareJid) -> Result<Option<Totals>, StoreError> {
        Ok(Some(inbox_index::totals(&self.begin_call("inbox_totals")?.chats(account))))
    }

    async fn inbox_chats(
        &self,
        account: &BareJid,
        selection: &Selection,
        end: End,
        limit: u64,
    ) -> Result<Vec<IndexedChat>, StoreError> {
        Ok(inbox_index::select(self.begin_call("inbox_chats")?.chats(account), selection, end, limit))
    }

    async fn inbox_displaced_chat(
        &self,
        account: &BareJid,
        stranger_domain: Option<&str>,
    ) -> Result<Option<IndexedChat>, StoreError> {
        Ok(inbox_index::displaced(self.begin_call("inbox_displaced_chat")?.chats(account), stranger_domain))
    }

    async fn inbox_count(&self, account: &BareJid, selection: &Selection) -> Result<u64, StoreError> {
        let chats = self.begin_call("inbox_count")?.chats(account);
        let selected = inbox_index::select(chats, selection, End::Oldest, u64::MAX);
        Ok(selected.len() as u64)
    }

    async fn data_count(&self, host: &str, key: &str) -> Result<u64, StoreError> {
        Ok(self.data_by_account(host, key, None, u32::MAX).await?.len() as u64)
    }

    async fn item_index(&self, account: &BareJid, collection: &str) -> Result<Vec<ItemEntry>, StoreError> {
        let items = self.items(account, collection, ALL_POSITIONS, u32::MAX).await?;
        Ok(items.into_iter().map(|(entry, _)| entry).collect())
    }

    async fn items(
        &self,
        account: &BareJid,
        collection: &str,
        positions: RangeInclusive<u64>,
        limit: u32,
    ) -> Result<Vec<(ItemEntry, Bytes)>, StoreError> {
        let data = self.begin_call("items")?;
        let Some(row) = data.accounts.get(account) else { return Ok(Vec::new()) };
        let found = row
            .items
            .iter()
            .filter(|((item_collection, position), _)| item_collection == collection && positions.contains(position));
        let mut items = Vec::new();
        for ((_, position), (key, value)) in found.rev().take(limit as usize) {
            items.push((ItemEntry { key: key.clone(), position: *position, bytes: value.len() as u64 }, value.clone()));
        }
        items.reverse();
        Ok(items)
    }

    async fn item_bytes(&self, account: &BareJid) -> Result<u64, StoreError> {
        let data = self.begin_call("item_bytes")?;
        let Some(row) = data.accounts.get(account) else { return Ok(0) };
        let mut bytes = 0;
        for ((collection, _), (key, value)) in &row.items {
            bytes += collection.len() + key.len() + value.len();
        }
        Ok(bytes as u64)
    }

    async fn domains_with_value(&self, key: &str) -> Result<BTreeSet<String>, StoreError> {
        let data = self.begin_call("domains_with_value")?;
        let owners = data.accounts.iter().filter(|(_, row)| row.values.contains_key(key));
        Ok(owners.map(|(account, _)| account.domain().to_owned()).collect())
    }

    async fn data_by_account(
        &self,
        host: &str,
        key: &str,
        after: Option<&BareJid>,
        limit: u32,
    ) -> Result<Vec<(BareJid, Bytes)>, StoreError> {
        let data = self.begin_call("data_by_account")?;
        let rest = data.accounts.iter().filter(|(it, _)| it.domain() == host && after.is_none_or(|after| *it > after));
        let found = rest.filter_map(|(account, row)| Some((account.clone(), row.values.get(key)?.clone())));
        Ok(found.take(limit as usize).collect())
    }

    /// Commits all paused writes first, then this one.
    async fn write(&self, fence: Fence, account: &BareJid, changes: Vec<Change>) -> Result<(), StoreError> {
        self.simulate_latency().await;
        while self.commit_next() {}
        let outcome = self.write_now("write", fence, account, changes);
        self.simulate_latency().await;
        outcome
    }

    fn submit(
        &self,
        fence: Fence,
        account: &BareJid,
        changes: Vec<Change>,
        done: Box<dyn FnOnce(Result<(), StoreError>) + Send>,
    ) {
        let mut data = self.lock();
        if data.is_full {
            drop(data);
            return done(Err(StoreError::Unavailable("simulated full write queue".into())));
        }
        let must_queue = data.are_writes_paused || !data.paused_writes.is_empty();
        if !must_queue {
            drop(data);
            return done(self.write_now("submit", fence, account, changes));
        }
        let mut write = PausedWrite { fence, account: account.clone(), changes, on_complete: done, outcome: None };
        if data.planted_bug == Some(Bug::Hasty) {
            // Report success at once, and ignore the write's real outcome.
            let report = std::mem::replace(&mut write.on_complete, Box::new(|_: Result<(), StoreError>| {}));
            data.paused_writes.push_back(write);
            drop(data);
            return report(Ok(()));
        }
        data.paused_writes.push_back(write);
    }

    async fn ping(&self) -> Result<(), StoreError> {
        self.begin_call("ping").map(drop)
    }

    fn is_away(&self) -> bool {
        self.lock().is_unavailable
    }

    async fn next_generation(&self) -> Result<u64, StoreError> {
        let mut data = self.begin_call("next_generation")?;
        data.generation += 1;
        Ok(data.generation)
    }

    async fn deployment_secret(&self, name: &str, initial_value: [u8; 32]) -> Result<Secret, StoreError> {
        let mut data = self.begin_call("deployment_secret")?;
        Ok(data.secrets.entry(name.to_owned()).or_insert_with(|| Secret::new(initial_value)).clone())
    }
}

/// The grants to `grantee` in the data of `grantor`: first its stored values, then its roster items.
fn grants_in_row(grantor: &BareJid, row: &AccountRow, grantee: &BareJid) -> Vec<Grant> {
    let mut grants = Vec::new();
    for (key, value) in &row.values {
        if crate::grants::is_granted_to(key, grantee) {
            grants.push(Grant { grantor: grantor.clone(), value: Some((key.clone(), value.clone())) });
        }
    }
    for item in &row.roster.items {
        // An item that only lists and names the contact grants nothing.
        let name_only_item = RosterItem { name: item.name.clone(), listed: true, ..RosterItem::new(grantee.clone()) };
        if item.contact == **grantee && *item != name_only_item {
            grants.push(Grant { grantor: grantor.clone(), value: None });
        }
    }
    grants
}
