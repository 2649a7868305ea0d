//! An in-memory store for tests. It supports fault injection and records its calls.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::ops::RangeInclusive;
use std::pin::Pin;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use async_trait::async_trait;
use bytes::Bytes;
use vesta_xmpp::sasl::Hash;
use vesta_xmpp::{BareJid, Secret};

use super::inbox_index;
use crate::Timestamp;
use crate::data::account_id::{AccountId, IdOwner, NameOwner};
use crate::inbox_index::{End, IndexedChat, KEY_PREFIX, Selection, Totals};
use crate::login::{AccountAccess, CredentialGeneration};
use crate::message_store::{MessageEntry, MessageStoreState, StoredId, StoredMessage, StoredQuery, View};
use crate::roster::RosterItem;
use crate::store::{
    ALL_POSITIONS, AccessChange, AccountRecord, Change, Credentials, Fence, Grant, ItemEntry, RETENTION_DAYS_KEY,
    Store, StoreError, StoredRoster, Verifier, parse_retention_days, retention_cutoff,
};

/// A [`Store`] for tests that keeps all data in memory.
#[derive(Default)]
pub struct MemoryStore {
    data: Mutex<StoreState>,
    latency: OnceLock<Box<LatencyFn>>,
}

/// Simulates the one-way latency to or from the store.
type LatencyFn = dyn Fn() -> Pin<Box<dyn Future<Output = ()> + Send>> + Send + Sync;

#[derive(Default)]
struct StoreState {
    accounts: BTreeMap<BareJid, AccountRow>,
    pending_removals: BTreeSet<BareJid>,
    secrets: HashMap<String, Secret>,
    generation: u64,
    /// For each shard, the newest fence (generation, term) that a write has used.
    fences: HashMap<u32, (u64, u64)>,
    is_unavailable: bool,
    are_writes_paused: bool,
    is_full: bool,
    planted_bug: Option<Bug>,
    paused_writes: VecDeque<PausedWrite>,
    calls: Vec<&'static str>,
    returned_message_count: usize,
}

/// A bug that can be planted in the store, to prove that a test detects it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// Reports a write as durable before it is.
    Hasty,
    /// Accepts writes from deposed leaders.
    Unfenced,
    /// Omits the deduplication keys of an account's newest stored messages.
    Markless,
}

/// A pending write with its completion callback.
struct PausedWrite {
    fence: Fence,
    account: BareJid,
    changes: Vec<Change>,
    on_complete: Box<dyn FnOnce(Result<(), StoreError>) + Send>,
    /// The result, once the write is committed but not yet reported.
    outcome: Option<Result<(), StoreError>>,
}

#[derive(Default)]
struct AccountRow {
    id: Option<AccountId>,
    credentials: Option<Credentials>,
    created_at: Timestamp,
    generation: CredentialGeneration,
    roster: StoredRoster,
    messages: BTreeMap<StoredId, MessageEntry>,
    last_message_id: StoredId,
    values: BTreeMap<String, Bytes>,
    /// Keys and values by collection and position.
    items: BTreeMap<(String, u64), (String, Bytes)>,
}

impl MemoryStore {
    /// Commits the paused writes, but makes them report a failure, as when the database's response is lost.
    pub fn lose_responses(&self) {
        while self.commit_next() {}
        for write in &mut self.lock().paused_writes {
            write.outcome = Some(Err(StoreError::Unavailable("simulated timeout".into())));
        }
    }

    /// While `is_unavailable` is set, every call fails with [`StoreError::Unavailable`].
    pub fn set_unavailable(&self, is_unavailable: bool) {
        self.lock().is_unavailable = is_unavailable;
    }

    /// Takes the names of the calls recorded so far.
    pub fn take_calls(&self) -> Vec<&'static str> {
        std::mem::take(&mut self.lock().calls)
    }

    /// Takes the number of messages that queries have returned so far.
    pub fn take_returned_message_count(&self) -> usize {
        std::mem::take(&mut self.lock().returned_message_count)
    }

    /// While `full` is set, submitted writes fail immediately instead of queueing behind the paused ones ([`MemoryStore::pause_writes`]).
    pub fn set_full(&self, full: bool) {
        self.lock().is_full = full;
    }

    /// Makes each [write](Store::write) await `latency` before it is applied, and again before it returns.
    ///
    /// # Panics
    /// If called twice.
    pub fn set_latency<F: Future<Output = ()> + Send + 'static>(
        &self,
        latency: impl Fn() -> F + Send + Sync + 'static,
    ) {
        assert!(self.latency.set(Box::new(move || Box::pin(latency()))).is_ok(), "the store's latency is already set");
    }

    async fn simulate_latency(&self) {
        if let Some(latency) = self.latency.get() {
            latency().await;
        }
    }

    /// Plants `bug` in the store.
    pub fn plant_bug(&self, bug: Bug) {
        self.lock().planted_bug = Some(bug);
    }

    /// Discards the matching paused writes without reporting a result, as if their writer had died.
    pub fn discard_paused_writes(&self, is_lost: impl Fn(Fence) -> bool) {
        let (lost, held) =
            std::mem::take(&mut self.lock().paused_writes).into_iter().partition(|it: &PausedWrite| is_lost(it.fence));
        self.lock().paused_writes = held;
        // Drop them outside the lock, because dropping a callback may run the waiter's code.
        drop::<VecDeque<_>>(lost);
    }

    /// Pauses all writes submitted from now on: they stay queued until the test releases them.
    pub fn pause_writes(&self) {
        self.lock().are_writes_paused = true;
    }

    /// Stops pausing writes, and completes the paused ones in order.
    pub fn resume_writes(&self) {
        self.lock().are_writes_paused = false;
        while self.complete_next_write() {}
    }

    /// Commits the next paused write without reporting its result. Returns `false` if all are committed.
    pub fn commit_next(&self) -> bool {
        let next = {
            let mut data = self.lock();
            let next = data.paused_writes.iter_mut().find(|held| held.outcome.is_none());
            next.map(|held| (held.fence, held.account.clone(), std::mem::take(&mut held.changes)))
        };
        let Some((fence, account, changes)) = next else { return false };
        let outcome = self.write_now("commit", fence, &account, changes);
        let mut data = self.lock();
        if let Some(held) = data.paused_writes.iter_mut().find(|held| held.outcome.is_none()) {
            held.outcome = Some(outcome);
        }
        true
    }

    /// Reports the result of the oldest paused write, committing it first if necessary. Returns `false` if there is none.
    pub fn complete_next_write(&self) -> bool {
        if self.lock().paused_writes.front().is_some_and(|held| held.outcome.is_none()) {
            self.commit_next();
        }
        let oldest = self.lock().paused_writes.pop_front();
        let Some((done, outcome)) = oldest.and_then(|held| Some((held.on_complete, held.outcome?))) else {
            return false;
        };
        done(outcome);
        true
    }

    /// An account's stored messages, in order.
    pub fn stored_messages(&self, account: &BareJid) -> Vec<MessageEntry> {
        self.lock().accounts.get(account).map(|row| row.messages.values().cloned().collect()).unwrap_or_default()
    }

    fn write_now(
        &self,
        call: &'static str,
        fence: Fence,
        account: &BareJid,
        changes: Vec<Change>,
    ) -> Result<(), StoreError> {
        let mut data = self.begin_call(call)?;
        data.check_fence(fence)?;
        if changes.is_empty() {
            return Ok(());
        }
        let Some(row) = data.accounts.get_mut(account) else {
            return Err(StoreError::Broken(format!("{account} does not exist")));
        };
        changes.into_iter().try_for_each(|change| row.apply(change))
    }

    /// The items of an account's roster, in the order of their contacts.
    pub fn roster_items(&self, account: &BareJid) -> Vec<RosterItem> {
        self.lock().accounts.get(account).map(|row| row.roster.items.clone()).unwrap_or_default()
    }

    fn lock(&self) -> MutexGuard<'_, StoreState> {
        self.data.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn begin_call(&self, call: &'static str) -> Result<MutexGuard<'_, StoreState>, StoreError> {
        let mut data = self.lock();
        data.calls.push(call);
        if data.is_unavailable { Err(StoreError::Unavailable("simulated outage".into())) } else { Ok(data) }
    }
}

impl StoreState {
    fn chats(&self, account: &BareJid) -> Vec<(String, Bytes)> {
        let values = self.accounts.get(account).into_iter().flat_map(|row| row.values.clone());
        values.filter(|(key, _)| key.starts_with(KEY_PREFIX)).collect()
    }

    /// Deletes expired messages. `cutoff` gets an account's own retention in days.
    fn prune(&mut self, host: &str, limit: u32, cutoff: impl Fn(u32) -> StoredId) -> u64 {
        let mut pruned = 0;
        for (_, row) in self.accounts.iter_mut().filter(|(account, _)| account.domain() == host) {
            let before =
                cutoff(row.values.get(RETENTION_DAYS_KEY).and_then(|it| parse_retention_days(it)).unwrap_or(0));
            row.messages.retain(|id, entry| {
                let is_kept = *id >= before || entry.waiting || pruned == u64::from(limit);
                pruned += u64::from(!is_kept);
                is_kept
            });
        }
        pruned
    }

    /// Checks the fence: only the newest leader of a shard may write.
    fn check_fence(&mut self, fence: Fence) -> Result<(), StoreError> {
        let newest = self.fences.entry(fence.shard).or_default();
        let own = (fence.generation, fence.term);
        if own < *newest && self.planted_bug != Some(Bug::Unfenced) {
            return Err(StoreError::Fenced);
        }
        *newest = own.max(*newest);
        Ok(())
    }
}

impl AccountRow {
    fn apply(&mut self, change: Change) -> Result<(), StoreError> {
        match change {
            Change::RosterPut { version, item } => {
                self.roster.version = version;
                self.roster.items.retain(|it| it.contact != item.contact);
                self.roster.items.push(item);
                self.roster.items.sort_by(|left, right| left.contact.cmp(&right.contact));
            }
            Change::RosterRemove { version, contact } => {
                self.roster.version = version;
                self.roster.items.retain(|it| it.contact != contact);
            }
            Change::Log(entry)
                if entry.archived && entry.ingress.or(entry.origin).is_some() && entry.id <= self.last_message_id =>
            {
                return Err(StoreError::Broken(format!("{} does not come after {}", entry.id, self.last_message_id)));
            }
            Change::Log(entry) => {
                self.last_message_id = self.last_message_id.max(entry.id);
                self.messages.entry(entry.id).or_insert(entry);
            }
            Change::LogReplace { id, stanza } => {
                if let Some(entry) = self.messages.get_mut(&id) {
                    entry.stanza = stanza;
                }
            }
            Change::LogWait(id) => {
                if let Some(entry) = self.messages.get_mut(&id) {
                    entry.waiting = true;
                }
            }
            Change::LogSettle { from, up_to } => {
                self.messages.range_mut(from..=up_to).for_each(|(_, entry)| entry.waiting = false);
                self.messages.retain(|_, entry| entry.archived || entry.waiting);
            }
            Change::DataPut { key, value } => {
                self.values.insert(key, value);
            }
            Change::DataRemove { key } => {
                self.values.remove(&key);
            }
            Change::ItemPut { collection, key, position, value } => {
                self.items.retain(|(item_collection, _), (other, _)| *item_collection != collection || *other != key);
                self.items.insert((collection, position), (key, value));
            }
            Change::ItemsRemove { collection, positions } => {
                self.items.retain(|(item_collection, position), _| {
                    *item_collection != collection || !positions.contains(position)
                });
            }
        }
        Ok(())
    }

    fn query_messages(&self, query: &StoredQuery) -> Vec<&MessageEntry> {
        let matches = |entry: &&MessageEntry| {
            let matches_view = match query.view {
                View::Archived => entry.archived,
                View::Waiting => entry.waiting,
            };
            let matches_peer = query.peer.as_ref().is_none_or(|peer| match peer.is_full() {
                true => entry.peer == *peer,
                false => entry.peer.bare_str() == peer.as_str(),
            });
            let in_range =
                query.after.is_none_or(|after| entry.id > after) && query.before.is_none_or(|before| entry.id < before);
            matches_view && matches_peer && in_range && query.ids.as_ref().is_none_or(|ids| ids.contains(&entry.id))
        };
        self.messages.values().filter(matches).collect()
    }
}

impl AccountRow {
    fn access(&self) -> AccountAccess {
        let links = self.values.iter().filter(|(key, _)| key.starts_with("identity:"));
        AccountAccess {
            generation: self.generation,
            has_password: self.credentials.as_ref().is_some_and(|it| !it.verifiers.is_empty()),
            provider_links: links.map(|(key, value)| (key.clone(), value.clone())).collect(),
            ..AccountAccess::default()
        }
    }
}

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
        let row = data.accounts.get(account).filter(|row| !row.access().is_external());
        Ok(row.and_then(|row| Some((row.credentials.as_ref()?.verifiers.get(&hash)?.clone(), row.generation))))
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
        let grants_of_holder = |(holder, row): (&BareJid, &AccountRow)| {
            let values = row.values.iter().filter(|(key, _)| crate::grants::is_granted_to(key, account));
            let name_only_item = |it: &RosterItem| RosterItem {
                name: it.name.clone(),
                listed: true,
                ..RosterItem::new(account.clone())
            };
            let items = row.roster.items.iter().filter(|it| it.contact == **account && **it != name_only_item(it));
            let all = values.map(|(key, value)| Some((key.clone(), value.clone()))).chain(items.map(|_| None));
            Some(Vec::from_iter(all.map(|value| Grant { grantor: holder.clone(), value })))
                .filter(|all| !all.is_empty())
        };
        let data = self.begin_call("grants_to")?;
        let holders = data.accounts.iter().filter(|(holder, _)| after.is_none_or(|after| *holder > after));
        Ok(holders.filter_map(grants_of_holder).take(limit as usize).flatten().collect())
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
        if let Some(row) = self.lock().accounts.get_mut(account).filter(|_| is_created) {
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
        data.pending_removals.extend(existed.then(|| account.clone()));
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
        Ok(self
            .begin_call("data_keys")?
            .accounts
            .get(account)
            .iter()
            .flat_map(|row| row.values.keys().cloned())
            .collect())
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
        let mut chats = inbox_index::select(self.begin_call("inbox_chats")?.chats(account), selection);
        if end == End::Newest {
            chats.reverse();
        }
        chats.truncate(limit as usize);
        Ok(chats)
    }

    async fn inbox_displaced_chat(
        &self,
        account: &BareJid,
        stranger_domain: Option<&str>,
    ) -> Result<Option<IndexedChat>, StoreError> {
        Ok(inbox_index::displaced(self.begin_call("inbox_displaced_chat")?.chats(account), stranger_domain))
    }

    async fn inbox_count(&self, account: &BareJid, selection: &Selection) -> Result<u64, StoreError> {
        Ok(inbox_index::select(self.begin_call("inbox_count")?.chats(account), selection).len() as u64)
    }

    async fn data_count(&self, host: &str, key: &str) -> Result<u64, StoreError> {
        Ok(self.data_by_account(host, key, None, u32::MAX).await?.len() as u64)
    }

    async fn item_index(&self, account: &BareJid, collection: &str) -> Result<Vec<ItemEntry>, StoreError> {
        Ok(self
            .items(account, collection, ALL_POSITIONS, u32::MAX)
            .await?
            .into_iter()
            .map(|(entry, _)| entry)
            .collect())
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
        Ok(data
            .accounts
            .get(account)
            .iter()
            .flat_map(|row| &row.items)
            .map(|((collection, _), (key, value))| (collection.len() + key.len() + value.len()) as u64)
            .sum())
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
        if data.are_writes_paused || !data.paused_writes.is_empty() {
            if data.planted_bug == Some(Bug::Hasty) {
                let ignore_outcome = Box::new(drop);
                data.paused_writes.push_back(PausedWrite {
                    fence,
                    account: account.clone(),
                    changes,
                    on_complete: ignore_outcome,
                    outcome: None,
                });
                drop(data);
                return done(Ok(()));
            }
            data.paused_writes.push_back(PausedWrite {
                fence,
                account: account.clone(),
                changes,
                on_complete: done,
                outcome: None,
            });
            return;
        }
        drop(data);
        done(self.write_now("submit", fence, account, changes));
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
