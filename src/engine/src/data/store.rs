//! Durable data, as ports. Implemented on SQL by the crate `storage`, in memory for tests.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use async_trait::async_trait;
use bytes::Bytes;
use vesta_xmpp::sasl::Hash;
use vesta_xmpp::sasl::scram::Keys;
use vesta_xmpp::{BareJid, Jid, Secret};

use super::access::{Access, Generation};
use super::log::{LogEntry, LogId, LogQuery, LogState, LoggedMessage};
use super::roster::RosterItem;
use super::time::Timestamp;

/// What stands before every write of a shard's leader: a write fails when a newer generation or term has written for the shard
/// (`reliability`: a leader that slept must do no harm when it wakes).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fence {
    /// The shard.
    pub shard: u32,
    /// Counts the lives of the shard's Raft group: terms start anew in each.
    pub generation: u64,
    /// The Raft term of the leader.
    pub term: u64,
}

/// Why the store did not do it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StoreError {
    /// The database is away or too slow. Nothing is known to have been written; later it may do:
    /// `wait / resource-constraint`.
    #[error("the database does not answer: {0}")]
    Unavailable(String),
    /// A newer leader has written for the shard: this one must step down and writes no more.
    #[error("a newer leader owns the shard")]
    Fenced,
    /// A bug, or a database that is not as we left it: `internal-server-error`.
    #[error("the database refuses: {0}")]
    Broken(String),
}

/// The SCRAM verifiers of an account. No password is kept in any form but these.
#[derive(Clone, Debug)]
pub struct Credentials {
    /// By hash function.
    pub verifiers: BTreeMap<Hash, Verifier>,
}

/// RFC 5802 §3.
#[derive(Clone, Debug)]
pub struct Verifier {
    /// The salt.
    pub salt: Vec<u8>,
    /// The iteration count.
    pub iterations: u32,
    /// StoredKey.
    pub stored_key: Secret,
    /// ServerKey.
    pub server_key: Secret,
    /// Keys for the password as other clients prepare it, with the same salt and iteration count. Empty for an ASCII password.
    pub alternatives: Vec<Keys>,
}

impl Verifier {
    /// The keys of every accepted form of the password.
    pub(crate) fn into_keys(self) -> Vec<Keys> {
        let primary = Keys { stored_key: self.stored_key, server_key: self.server_key };
        std::iter::once(primary).chain(self.alternatives).collect()
    }
}

/// What is stored together with an account's next [`Generation`].
#[derive(Clone, Debug, Default)]
pub struct AccessChange {
    /// Replaces the verifiers.
    pub credentials: Option<Credentials>,
    /// Changes to its links.
    pub values: Vec<Change>,
    /// The provider that takes the account over without a command, and when. The store records that in the audit log.
    pub audit: Option<(String, Timestamp)>,
}

/// A row of [`Store::grants_to`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Grant {
    /// The account or entity that has it.
    pub holder: BareJid,
    /// The value with its key, or `None` for a roster item.
    pub value: Option<(String, Bytes)>,
}

/// A row of [`Store::accounts`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccountRecord {
    /// The account.
    pub account: BareJid,
    /// When it was made.
    pub created_at: Timestamp,
}

/// A roster as stored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoredRoster {
    /// Only grows, by one with each change that a client can see (RFC 6121 §2.6).
    pub version: u64,
    /// In no order.
    pub items: Vec<RosterItem>,
}

/// One change to an account's durable data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// Adds or replaces a roster item and takes the roster to `version`.
    RosterPut {
        /// The roster's version from now on.
        version: u64,
        /// The item.
        item: RosterItem,
    },
    /// Takes a roster item away and the roster to `version`.
    RosterRemove {
        /// The roster's version from now on.
        version: u64,
        /// The contact.
        contact: Jid,
    },
    /// Appends to the account's log. The id must be greater than any before of the account, but for an entry that the archive does not
    /// show and that was forgotten: that one may come back. An entry that is there stays as it is.
    Log(LogEntry),
    /// The entry holds another stanza from now on. Where there is no entry nothing happens.
    LogReplace {
        /// The entry.
        id: LogId,
        /// As [`LogEntry::stanza`].
        stanza: Bytes,
    },
    /// The entry waits for a client from now on.
    LogWait(LogId),
    /// The entries from `from` to `up_to`, both included, wait no longer: those that the archive does not show are forgotten.
    LogSettle {
        /// The first one.
        from: LogId,
        /// The last one: an id that was given already, so that a repetition settles nothing that comes behind.
        up_to: LogId,
    },
    /// Sets a value of a module: private XML, a vCard, the last activity.
    DataPut {
        /// Which module, and what within it: `vcard`, `private:{namespace}#{name}`.
        key: String,
        /// The value, opaque to the store.
        value: Bytes,
    },
    /// Takes a value of a module away.
    DataRemove {
        /// As in [`Change::DataPut`].
        key: String,
    },
    /// Adds an item to an ordered collection, or replaces the one with the same key.
    ItemPut {
        /// The collection's name within the account.
        collection: String,
        /// The item's key within the collection.
        key: String,
        /// Its place in the collection's order. Must be unique there.
        position: u64,
        /// Opaque to the store.
        value: Bytes,
    },
    /// Removes the items of a collection whose positions are in a range.
    ItemsRemove {
        /// As in [`Change::ItemPut`].
        collection: String,
        /// The positions.
        positions: RangeInclusive<u64>,
    },
}

/// An item of an ordered collection, without its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ItemEntry {
    /// Its key.
    pub key: String,
    /// Its place in the order.
    pub position: u64,
    /// The size of its value.
    pub bytes: u64,
}

/// Every position of a collection.
pub const ALL_POSITIONS: RangeInclusive<u64> = 0..=i64::MAX as u64;

/// Durable data. Reads may run at any time; whoever leads the account's shard keeps what it has read as a cache, being the only
/// writer.
#[async_trait]
pub trait Store: Send + Sync + 'static {
    /// The verifier of an account for a hash function; `None` where it has none, or where there is no such account.
    async fn verifier(&self, account: &BareJid, hash: Hash) -> Result<Option<Verifier>, StoreError>;

    /// The verifier that a login may use, with the account's generation at the time of the read. `None` also if the account is locked
    /// or another provider owns it.
    async fn login_verifier(
        &self,
        account: &BareJid,
        hash: Hash,
    ) -> Result<Option<(Verifier, Generation)>, StoreError> {
        let access = self.access(account).await?.filter(|access| access.check(None).is_ok() && !access.is_external());
        Ok(self.verifier(account, hash).await?.zip(access.map(|access| access.generation)))
    }

    /// The facts that decide who may use the account. `None`: there is no such account.
    async fn access(&self, _account: &BareJid) -> Result<Option<Access>, StoreError> {
        Err(StoreError::Broken("this store keeps no credential generations".into()))
    }

    /// Stores a change and the account's next generation, and deletes its console sessions and API tokens, all or none. `false`: there
    /// is no such account.
    async fn raise_generation(&self, _: Fence, _account: &BareJid, _: AccessChange) -> Result<bool, StoreError> {
        Err(StoreError::Broken("this store keeps no credential generations".into()))
    }

    /// The [grants](crate::grants) to an account in the order of their holders, for at most `limit` holders after `after`. A roster
    /// item counts unless it has nothing but a name.
    async fn grants_to(&self, _: &BareJid, _after: Option<&BareJid>, _limit: u32) -> Result<Vec<Grant>, StoreError> {
        Err(StoreError::Broken("this store has no index of grants".into()))
    }

    /// Whether the account exists.
    async fn account_exists(&self, account: &BareJid) -> Result<bool, StoreError>;

    /// Whether an administrator has locked the account. A locked account has no verifiers either.
    async fn is_locked(&self, _account: &BareJid) -> Result<bool, StoreError> {
        Ok(false)
    }

    /// Makes an account. `false`: it exists, nothing was changed.
    async fn create_account(
        &self,
        fence: Fence,
        account: &BareJid,
        credentials: &Credentials,
        now: Timestamp,
    ) -> Result<bool, StoreError>;

    /// Replaces an account's verifiers. `false`: there is no such account.
    async fn set_credentials(
        &self,
        fence: Fence,
        account: &BareJid,
        credentials: &Credentials,
    ) -> Result<bool, StoreError>;

    /// Removes an account and all its data. `false`: there is no such account.
    async fn remove_account(&self, fence: Fence, account: &BareJid) -> Result<bool, StoreError>;

    /// Like [`Store::remove_account`], and in the same transaction records the removal as pending: services still refer to the
    /// account.
    async fn begin_removal(&self, fence: Fence, account: &BareJid) -> Result<bool, StoreError>;

    /// Ends the account's pending removal, if it has one.
    async fn finish_removal(&self, fence: Fence, account: &BareJid) -> Result<(), StoreError>;

    /// Whether the account's removal is pending.
    async fn is_removal_pending(&self, account: &BareJid) -> Result<bool, StoreError>;

    /// At most `limit` accounts whose removal is pending, in the order of their JIDs, starting after `after`.
    async fn pending_removals(&self, after: Option<&BareJid>, limit: u32) -> Result<Vec<BareJid>, StoreError>;

    /// At most `limit` accounts of a host in the order of their JIDs, those behind `after`.
    async fn accounts(&self, host: &str, after: Option<&BareJid>, limit: u32)
    -> Result<Vec<AccountRecord>, StoreError>;

    /// The account's roster, empty where there is none.
    async fn roster(&self, account: &BareJid) -> Result<StoredRoster, StoreError>;

    /// What has to be known of an account's log before anything is appended to it, with the marks of its newest `recent` entries.
    /// Reads behind every write of an older leader: none of those comes later.
    async fn log_state(&self, fence: Fence, account: &BareJid, recent: u32) -> Result<LogState, StoreError>;

    /// The entries that a question is about, in the order of their ids. Costs the same wherever they lie in the log.
    async fn log_page(&self, account: &BareJid, query: &LogQuery) -> Result<Vec<LoggedMessage>, StoreError>;

    /// How many entries a question is about, whatever its limit. Costs as much as there are.
    async fn log_count(&self, account: &BareJid, query: &LogQuery) -> Result<u64, StoreError>;

    /// Those of these accounts for which entries wait.
    async fn log_waits(&self, accounts: &[BareJid]) -> Result<Vec<BareJid>, StoreError>;

    /// Takes away at most `limit` of a host's entries that are older than `before` and wait for nobody, and what is left of the logs
    /// of accounts that are gone. Returns how many it took: fewer than `limit` means that there are no more.
    async fn log_prune(&self, host: &str, before: LogId, limit: u32) -> Result<u64, StoreError>;

    /// The ids of the archived messages that contain all words of `text`, within the bounds, peer, direction and limit of `query`.
    /// `None` if the store has no search index.
    async fn log_search(&self, _: &BareJid, _text: &str, _query: &LogQuery) -> Result<Option<Vec<LogId>>, StoreError> {
        Ok(None)
    }

    /// A module's value.
    async fn data(&self, account: &BareJid, key: &str) -> Result<Option<Bytes>, StoreError>;

    /// All values of modules that an account has, in the order of their keys.
    async fn all_data(&self, account: &BareJid) -> Result<Vec<(String, Bytes)>, StoreError>;

    /// What the accounts of a host have under one key: at most `limit` of those that have something, in the order of their JIDs, behind
    /// `after`.
    async fn data_by_account(
        &self,
        host: &str,
        key: &str,
        after: Option<&BareJid>,
        limit: u32,
    ) -> Result<Vec<(BareJid, Bytes)>, StoreError>;

    /// The keys of an account's values.
    async fn data_keys(&self, account: &BareJid) -> Result<Vec<String>, StoreError>;

    /// An account's values whose keys start with `prefix`, in the order of their keys. The prefix must end with `:`.
    async fn data_with_prefix(&self, account: &BareJid, prefix: &str) -> Result<Vec<(String, Bytes)>, StoreError>;

    /// How many accounts of a host have a value under one key.
    async fn data_count(&self, host: &str, key: &str) -> Result<u64, StoreError>;

    /// The entries of a collection, in order.
    async fn item_index(&self, account: &BareJid, collection: &str) -> Result<Vec<ItemEntry>, StoreError>;

    /// The keys and values of a collection's last `limit` items within `positions`, in order.
    async fn items(
        &self,
        account: &BareJid,
        collection: &str,
        positions: RangeInclusive<u64>,
        limit: u32,
    ) -> Result<Vec<(ItemEntry, Bytes)>, StoreError>;

    /// The total size of the items in all collections of an account. Each counts with its key and its collection's name.
    async fn item_bytes(&self, account: &BareJid) -> Result<u64, StoreError>;

    /// Writes all changes or none. Durable when it returns.
    async fn write(&self, fence: Fence, account: &BareJid, changes: Vec<Change>) -> Result<(), StoreError>;

    /// As [`Store::write`], without waiting: `done` is told when the changes are durable, or that they can't be. Writes of one
    /// account are done in the order of the calls; `done` is called in that order too, on any thread, and must not block. A write
    /// for which there is no room has failed before this returns.
    fn submit(
        &self,
        fence: Fence,
        account: &BareJid,
        changes: Vec<Change>,
        done: Box<dyn FnOnce(Result<(), StoreError>) + Send>,
    );

    /// Whether the database answers, for readiness.
    async fn ping(&self) -> Result<(), StoreError>;

    /// Whether the database did not answer when it was last asked anything. Whoever can do without it then need not wait for it.
    fn is_away(&self) -> bool;

    /// A number greater than any that this call has returned before on this database: the generation of Raft groups whose log is
    /// in memory.
    async fn next_generation(&self) -> Result<u64, StoreError>;

    /// A secret of this deployment, made on first use and the same for all nodes: 32 random bytes under `name`.
    /// `fresh` is what to keep where there is none yet.
    async fn deployment_secret(&self, name: &str, fresh: [u8; 32]) -> Result<Secret, StoreError>;
}
