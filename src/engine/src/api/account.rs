//! An account's in-memory state at its shard's leader: caches of durable data. The leader is the only writer, so the
//! caches are never stale.

use std::any::Any;

use bytes::Bytes;
use vesta_xmpp::{BareJid, Envelope};

use super::groups::Groups;
use super::hooks::{Direction, RuleSet};
use super::stored_keys::StoredKeys;
use super::timers::Timers;
use crate::data::account_id::{AccountId, SenderStamp};
use crate::data::message_store::StoredId;
use crate::data::ports::Ports;
use crate::data::roster::Roster;
use crate::data::store::{Change, StoreError, UNFINISHED_IMPORT_KEY};
use crate::data::writes::{DEDUP_ENTRIES_MAX, INITIAL_DEDUP_ENTRIES, MessageStoreCache};

/// The caches of one account. Unless [`Account::has_pending_writes`], they may be dropped between any two of the
/// account's events (such as stanzas), and are then loaded again.
#[derive(Debug)]
pub struct Account {
    /// The account's JID.
    pub jid: BareJid,
    /// Whether the account exists. `None` until that is known.
    exists: Option<bool>,
    roster: Option<Roster>,
    /// A roster write failed but may still have been applied, so the roster must be reloaded.
    is_roster_stale: bool,
    pub(crate) message_store: MessageStoreCache,
    /// The account's stanza filter rules, such as its block list, once they are loaded.
    pub(crate) filter_rules: Option<RuleSet>,
    /// How many filters were registered when `filter_rules` was loaded. A different count means that the rules are
    /// stale.
    pub(crate) filter_count_at_load: u32,
    /// Whether a [watcher](crate::hooks::Watcher) has selected the account. Loaded with the rules.
    pub(crate) has_message_watcher: bool,
    /// The account's shared groups. Cached only while the account has sessions, because only then is it notified of
    /// changes.
    pub(crate) groups: Option<Groups>,
    stored_keys: StoredKeys,
    /// The account's id. Loaded with `stored_keys`.
    pub(crate) sender_stamp: SenderStamp,
    /// Whether an import was still writing the account's data when `stored_keys` was loaded.
    is_being_imported: bool,
    /// Whether this is a [temporary view](Account::temporary) of an account that another event may be processing.
    pub(crate) is_temporary: bool,
    /// Whether `keep_cached` was called.
    retain_caches: bool,
    pub(crate) timers: Timers,
    /// Values cached by modules, one per type.
    module_caches: Vec<ModuleCacheEntry>,
}

#[derive(Debug)]
struct ModuleCacheEntry {
    value: Box<dyn Any + Send + Sync>,
    /// The approximate memory use, if the module has stated it.
    size_bytes: Option<usize>,
}

impl Account {
    /// Creates an account with empty caches.
    pub fn new(jid: BareJid) -> Self {
        Self {
            jid,
            exists: None,
            roster: None,
            is_roster_stale: false,
            message_store: MessageStoreCache::default(),
            filter_rules: None,
            filter_count_at_load: 0,
            has_message_watcher: false,
            groups: None,
            stored_keys: StoredKeys::default(),
            sender_stamp: SenderStamp::default(),
            is_being_imported: false,
            is_temporary: false,
            retain_caches: false,
            timers: Timers::default(),
            module_caches: Vec::new(),
        }
    }

    /// Creates a view through which another account's event reads this one's stored data. It has no sessions, and is
    /// not cached, so its reads need not wait for an earlier leader's writes.
    pub(crate) fn temporary(jid: BareJid) -> Self {
        Self { is_temporary: true, ..Self::new(jid) }
    }

    /// Waits until no write of an earlier shard leader can still arrive, so that what is read next can be cached. If
    /// the store already knows a newer leader, the event is left to that one.
    pub(crate) async fn wait_for_fence(&self, ports: &dyn Ports) -> Result<(), StoreError> {
        if self.is_temporary {
            return Ok(());
        }
        ports.yield_if_fenced(ports.fence_off(&self.jid).await)
    }

    /// Resets the account after a handler panic. Only the message store state and the timers are kept. The rest may be
    /// inconsistent and is reloaded.
    #[must_use]
    pub fn reset_after_panic(self) -> Self {
        Self { message_store: self.message_store, timers: self.timers, ..Self::new(self.jid) }
    }

    /// Whether the account must stay in memory although it has no session: writes or timers are pending.
    pub fn is_in_use(&self) -> bool {
        self.has_pending_writes() || !self.timers.is_empty()
    }

    /// Asks to keep the caches for a while even without sessions, because they are expensive to load.
    pub fn keep_cached(&mut self) {
        self.retain_caches = true;
    }

    /// Whether to keep even the module caches of unknown size while the account is offline: a module has asked for
    /// that, or the message store's state is loaded.
    pub fn should_stay_cached(&self) -> bool {
        self.retain_caches || self.message_store.is_loaded()
    }

    /// The approximate memory use of the caches that remain after [`Account::drop_unsized_values`]. `None` if they must
    /// not be kept while the account is offline: they are empty, or an import may be about to change the data.
    pub fn offline_cache_bytes(&self) -> Option<usize> {
        let cached_bytes = self.sized_cache_bytes();
        let has_loaded_data = cached_bytes > 0 || self.exists == Some(true) || self.message_store.is_loaded();
        let has_useful_data = has_loaded_data && !self.is_known_missing();
        let is_worth_keeping = has_useful_data || self.retain_caches;
        if !is_worth_keeping || self.is_being_imported {
            return None;
        }
        Some(size_of::<Self>() + self.jid.as_str().len() + cached_bytes)
    }

    /// The approximate memory use of the roster, the keys, the filter rules and the module values of known size.
    fn sized_cache_bytes(&self) -> usize {
        let mut bytes = self.stored_keys.size_bytes();
        if let Some(roster) = &self.roster {
            bytes += roster.size_bytes;
        }
        if let Some(rule_set) = &self.filter_rules {
            bytes += rule_set.rules.iter().map(|rules| rules.size_bytes()).sum::<usize>();
        }
        bytes + self.module_caches.iter().filter_map(|entry| entry.size_bytes).sum::<usize>()
    }

    /// Whether the account's filter rules are loaded, and no module with a filter has been enabled or disabled since.
    pub(crate) fn has_current_rules(&self, filter_count: u32) -> bool {
        self.filter_rules.is_some() && self.filter_count_at_load == filter_count
    }

    /// Whether any of the account's data was read from the store.
    pub fn has_loaded_from_store(&self) -> bool {
        self.exists.is_some() || self.roster.is_some() || self.stored_keys.is_loaded() || self.message_store.is_loaded()
    }

    /// Whether modules have cached values without stating their size.
    pub fn has_unsized_values(&self) -> bool {
        self.module_caches.iter().any(|value| value.size_bytes.is_none())
    }

    /// Drops the values that modules have cached without stating their size, and spare capacity.
    pub fn drop_unsized_values(&mut self) {
        self.message_store.shrink_to_fit();
        self.module_caches.retain(|value| value.size_bytes.is_some());
    }

    /// Loads the list of the account's keys, and its id.
    pub(crate) async fn load_keys(&mut self, ports: &dyn Ports) -> Result<(), StoreError> {
        let (keys, id) = ports.store().data_keys_and_id(&self.jid).await?;
        let id = id.unwrap_or_else(|| AccountId::from_name(&self.jid));
        self.sender_stamp = SenderStamp::new(&self.jid, &id);
        self.is_being_imported |= keys.iter().any(|it| it == UNFINISHED_IMPORT_KEY);
        self.stored_keys = StoredKeys::new(&keys);
        Ok(())
    }

    /// Reads a value from the account's key-value data. A missing key costs no query once the account's list of keys is
    /// loaded.
    pub(crate) async fn read_value(&mut self, ports: &dyn Ports, key: &str) -> Result<Option<Bytes>, StoreError> {
        if !self.stored_keys.is_loaded() {
            self.wait_for_fence(ports).await?;
            self.load_keys(ports).await?;
        }
        let is_known_absent = self.stored_keys.contains(key) == Some(false);
        if is_known_absent {
            return Ok(None);
        }
        let value = ports.store().data(&self.jid, key).await?;
        if value.is_none() {
            // The key was deleted, or its write failed. Forgetting it saves the query next time.
            self.stored_keys.remove(key);
        }
        Ok(value)
    }

    /// Adds the keys that `changes` write to the cached set of the account's stored keys. Must be called before the
    /// changes are written.
    pub(crate) fn record_added_keys(&self, changes: &[Change]) {
        for change in changes {
            if let Change::DataPut { key, .. } = change {
                self.stored_keys.insert(key);
            }
        }
    }

    /// Whether the account's cached filter rules allow a stanza.
    pub(crate) fn rules_allow(&self, direction: Direction, stanza: &Envelope) -> bool {
        self.filter_rules.as_ref().is_none_or(|rules| rules.allows(self, direction, stanza))
    }

    /// Returns the module value of type `T` cached for this account.
    pub fn cached<T: Send + Sync + 'static>(&self) -> Option<&T> {
        self.module_caches.iter().find_map(|it| it.value.downcast_ref())
    }

    /// Caches a module's value, replacing any of the same type. The value is discarded when the account is removed or
    /// its caches are dropped.
    pub fn cache<T: Send + Sync + 'static>(&mut self, value: T) {
        self.forget_cached::<T>();
        self.module_caches.push(ModuleCacheEntry { value: Box::new(value), size_bytes: None });
    }

    /// Like [`Account::cache`], for a value that other users' requests need and that takes about `bytes` of memory. It
    /// stays cached while the account is offline, within `storage.cache_size`.
    pub fn cache_sized<T: Send + Sync + 'static>(&mut self, value: T, bytes: usize) {
        self.forget_cached::<T>();
        self.module_caches.push(ModuleCacheEntry { value: Box::new(value), size_bytes: Some(bytes) });
    }

    /// Discards a module's cached value, for example after a failed write that may still have been applied.
    pub fn forget_cached<T: Send + Sync + 'static>(&mut self) {
        self.module_caches.retain(|it| !it.value.is::<T>());
    }

    /// Removes and returns a module's cached value.
    pub fn take_cached<T: Send + Sync + 'static>(&mut self) -> Option<T> {
        let at = self.module_caches.iter().position(|it| it.value.is::<T>())?;
        self.module_caches.swap_remove(at).value.downcast().ok().map(|value| *value)
    }

    /// Discards the cached values of all modules.
    pub(crate) fn clear_module_caches(&mut self) {
        self.module_caches.clear();
    }

    /// Whether the account exists. The first call queries the store.
    ///
    /// # Errors
    /// The store query failed.
    pub(crate) async fn exists(&mut self, ports: &dyn Ports) -> Result<bool, StoreError> {
        match self.exists {
            Some(exists) => Ok(exists),
            None => {
                let exists = ports.store().account_exists(&self.jid).await?;
                self.exists = Some(exists);
                Ok(exists)
            }
        }
    }

    /// Whether the account is known not to exist, without asking the store. This can be true for an account with
    /// sessions, because they remain briefly after the account is removed.
    pub(crate) fn is_known_missing(&self) -> bool {
        self.exists == Some(false)
    }

    /// The account's roster, which is empty if the account does not exist. The first call loads it from the store.
    ///
    /// # Errors
    /// The store query failed.
    pub(crate) async fn roster(&mut self, ports: &dyn Ports) -> Result<&mut Roster, StoreError> {
        if self.roster.is_none() || self.is_roster_stale {
            self.wait_for_fence(ports).await?;
            self.roster = Some(Roster::from(ports.store().roster(&self.jid).await?));
            self.is_roster_stale = false;
        }
        Ok(self.roster.as_mut().expect("just loaded"))
    }

    /// The last known roster, for notifications that must be sent even while the store is unavailable.
    pub(crate) fn last_known_roster(&self) -> Option<&Roster> {
        self.roster.as_ref()
    }

    /// Marks the roster for reloading after a failed write whose outcome is unknown.
    pub(crate) fn invalidate_roster(&mut self) {
        self.is_roster_stale = true;
    }

    /// Clears the caches after the account was created or removed. `exists` is `None` if the outcome is unknown.
    pub(crate) fn reset(&mut self, exists: Option<bool>) {
        self.exists = exists;
        self.roster = None;
        self.filter_rules = None;
        self.groups = None;
        self.stored_keys = StoredKeys::default();
        self.sender_stamp = SenderStamp::default();
        self.message_store.invalidate();
        self.module_caches.clear();
    }
}

impl Account {
    /// Loads the state of the account's message store, unless it is cached.
    pub(crate) async fn load_message_store(&mut self, ports: &dyn Ports) -> Result<(), StoreError> {
        if self.message_store.is_loaded() {
            return Ok(());
        }
        ports.load_archive_ids().await?;
        let loaded = ports.store().log_state(ports.fence(), &self.jid, INITIAL_DEDUP_ENTRIES).await;
        let mut state = ports.yield_if_fenced(loaded)?;

        // A message that the previous leader stored may be retransmitted to this one, which must recognise it. The few
        // entries loaded so far nearly always cover the deduplication window. But if the batch is full and all of its
        // entries lie inside the window, the window may contain more, so all of its keys are loaded.
        let recent_messages = ports.recent().for_account(&self.jid);
        let window_start = ports.remembers_since();
        let is_full_batch = state.recent.len() == INITIAL_DEDUP_ENTRIES as usize;
        if is_full_batch && recent_messages.all_in_window(&state.recent, window_start) {
            let first_id = StoredId::first_at_or_after(window_start);
            let keys = ports.store().dedup_keys_since(ports.fence(), &self.jid, first_id, DEDUP_ENTRIES_MAX).await;
            state.recent = ports.yield_if_fenced(keys)?;
        }
        recent_messages.insert_from_previous_leader(&state.recent, window_start);

        self.message_store.set_loaded(&state);
        Ok(())
    }

    /// The number of offline messages.
    pub(crate) async fn offline_message_count(&mut self, ports: &dyn Ports) -> Result<u64, StoreError> {
        self.load_message_store(ports).await?;
        Ok(self.message_store.offline_count())
    }

    /// Whether message store writes or a flush of offline messages are in progress, so that the cache must be kept.
    pub fn has_pending_writes(&self) -> bool {
        self.message_store.has_pending_writes() || self.message_store.is_flushing()
    }
}
