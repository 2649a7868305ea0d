//! An account as its shard's leader holds it: caches of durable data. The leader is the only writer, so nothing is ever stale.

use std::any::Any;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::atomic::{AtomicU64, Ordering};

use vesta_xmpp::{BareJid, Envelope};

use super::groups::Groups;
use super::hooks::{Direction, RuleSet};
use super::timers::Timers;
use crate::data::ports::Ports;
use crate::data::roster::Roster;
use crate::data::store::{Change, StoreError};
use crate::data::writes::{AccountLog, NEWEST, NEWEST_MAX};

/// Caches of one account. May be dropped at any time between two events, unless [`Account::has_pending_writes`], and is then loaded again.
#[derive(Debug)]
pub struct Account {
    /// Whose.
    pub jid: BareJid,
    exists: Option<bool>,
    roster: Option<Roster>,
    /// A write of the roster has failed, and may have been done all the same: it is to be loaded again.
    roster_in_doubt: bool,
    pub(crate) log: AccountLog,
    /// The filters' rules, once they are loaded.
    pub(crate) rules: Option<RuleSet>,
    /// Whether a [watcher](crate::hooks::Watcher) has selected it. Loaded with the rules.
    pub(crate) is_watched: bool,
    /// Cached only while it has sessions, because only then is it told of changes.
    pub(crate) groups: Option<Groups>,
    /// A Bloom filter of the keys of its values. Most accounts lack most values, and one query then serves all modules.
    keys: Option<AtomicU64>,
    lingers: bool,
    pub(crate) timers: Timers,
    /// What modules keep, one value of each type.
    modules: Vec<Box<dyn Any + Send + Sync>>,
}

impl Account {
    /// Nothing cached.
    pub fn new(jid: BareJid) -> Self {
        Self {
            jid,
            exists: None,
            roster: None,
            roster_in_doubt: false,
            log: AccountLog::default(),
            rules: None,
            is_watched: false,
            groups: None,
            keys: None,
            lingers: false,
            timers: Timers::default(),
            modules: Vec::new(),
        }
    }

    /// What is left when a handler has panicked: all but the log may be in disorder, and is loaded again.
    #[must_use]
    pub fn after_panic(self) -> Self {
        Self { log: self.log, timers: self.timers, ..Self::new(self.jid) }
    }

    /// Whether the account must stay in memory although it has no session: writes or timers are pending.
    pub fn is_in_use(&self) -> bool {
        self.has_pending_writes() || !self.timers.is_empty()
    }

    /// Asks to keep the caches for a while even without sessions, because they are expensive to load.
    pub fn linger(&mut self) {
        self.lingers = true;
    }

    /// Whether the caches are worth keeping without sessions.
    pub fn is_worth_keeping(&self) -> bool {
        self.lingers || self.log.is_known()
    }

    /// `false` if the account certainly has no value under this key.
    pub(crate) async fn may_have(&mut self, ports: &dyn Ports, key: &str) -> Result<bool, StoreError> {
        if self.keys.is_none() {
            ports.heed(ports.fence_off(&self.jid).await)?;
            let keys = ports.store().data_keys(&self.jid).await?;
            self.keys = Some(keys.iter().fold(0, |bits, key| bits | key_bit(key)).into());
        }
        Ok(self.keys.as_ref().is_some_and(|bits| bits.load(Ordering::Relaxed) & key_bit(key) != 0))
    }

    /// Must be called before the changes are written.
    pub(crate) fn note_keys(&self, changes: &[Change]) {
        for change in changes {
            if let (Change::DataPut { key, .. }, Some(bits)) = (change, &self.keys) {
                bits.fetch_or(key_bit(key), Ordering::Relaxed);
            }
        }
    }

    /// Whether the cached rules let a stanza pass.
    pub(crate) fn passes(&self, direction: Direction, stanza: &Envelope) -> bool {
        self.rules.as_ref().is_none_or(|rules| rules.passes(&self.jid, direction, stanza))
    }

    /// What a module has cached of the account, by its type.
    pub fn cached<T: Send + Sync + 'static>(&self) -> Option<&T> {
        self.modules.iter().find_map(|value| value.downcast_ref())
    }

    /// Caches a module's value, in place of the one of the same type. Forgotten when the account is removed or its caches are
    /// dropped.
    pub fn cache<T: Send + Sync + 'static>(&mut self, value: T) {
        self.forget_cached::<T>();
        self.modules.push(Box::new(value));
    }

    /// Forgets a module's value: a write has failed, and may have been done all the same.
    pub fn forget_cached<T: Send + Sync + 'static>(&mut self) {
        self.modules.retain(|value| !value.is::<T>());
    }

    /// Takes a module's value out, to change it or to forget it.
    pub fn take_cached<T: Send + Sync + 'static>(&mut self) -> Option<T> {
        let at = self.modules.iter().position(|value| value.is::<T>())?;
        self.modules.swap_remove(at).downcast().ok().map(|value| *value)
    }

    /// Forgets what all modules have cached.
    pub(crate) fn forget_modules(&mut self) {
        self.modules.clear();
    }

    /// Whether the account exists. Asks the store the first time.
    ///
    /// # Errors
    /// The store's.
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

    /// Whether the account is known not to exist, without asking the store. Its sessions outlive it by a moment.
    pub(crate) fn is_known_missing(&self) -> bool {
        self.exists == Some(false)
    }

    /// The account's roster, empty where there is no account. Asks the store the first time.
    ///
    /// # Errors
    /// The store's.
    pub(crate) async fn roster(&mut self, ports: &dyn Ports) -> Result<&mut Roster, StoreError> {
        if self.roster.is_none() || self.roster_in_doubt {
            ports.heed(ports.fence_off(&self.jid).await)?;
            self.roster = Some(Roster::from(ports.store().roster(&self.jid).await?));
            self.roster_in_doubt = false;
        }
        Ok(self.roster.as_mut().expect("just loaded"))
    }

    /// The roster as it was last known, for what has to be told even while the store is away.
    pub(crate) fn last_known_roster(&self) -> Option<&Roster> {
        self.roster.as_ref()
    }

    /// A write of the roster has failed: nobody knows whether it was done.
    pub(crate) fn doubt_roster(&mut self) {
        self.roster_in_doubt = true;
    }

    /// The account has been made or removed (`None`: nobody knows): what was cached is no longer so.
    pub(crate) fn reset(&mut self, exists: Option<bool>) {
        self.exists = exists;
        self.roster = None;
        self.rules = None;
        self.groups = None;
        self.keys = None;
        self.log.forget();
        self.modules.clear();
    }
}

fn key_bit(key: &str) -> u64 {
    1 << (BuildHasherDefault::<DefaultHasher>::default().hash_one(key) % 64)
}

impl Account {
    /// Loads the state of the account's message store, unless it is cached.
    pub(crate) async fn load_log(&mut self, ports: &dyn Ports) -> Result<(), StoreError> {
        if !self.log.is_known() {
            ports.load_archive_ids().await?;
            let mut state = ports.heed(ports.store().log_state(ports.fence(), &self.jid, NEWEST).await)?;
            let (messages, since) = (ports.recent().messages(&self.jid), ports.remembers_since());
            // The first few entries nearly always cover the window.
            if state.recent.len() == NEWEST as usize && messages.remembers_all(&state.recent, since) {
                state = ports.heed(ports.store().log_state(ports.fence(), &self.jid, NEWEST_MAX).await)?;
            }
            messages.inherit(&state.recent, since);
            self.log.learn(&state);
        }
        Ok(())
    }

    /// The number of offline messages.
    pub(crate) async fn waiting_messages(&mut self, ports: &dyn Ports) -> Result<u64, StoreError> {
        self.load_log(ports).await?;
        Ok(self.log.waiting())
    }

    /// Whether writes or a flush are in progress, so that the cache must be kept.
    pub fn has_pending_writes(&self) -> bool {
        self.log.is_busy() || self.log.is_flushing()
    }
}
