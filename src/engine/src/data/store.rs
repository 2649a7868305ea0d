//! The trait through which the engine accesses durable data. The crate `storage` implements it on SQL, and tests use an
//! in-memory version.

use std::collections::BTreeSet;
use std::ops::{Range, RangeInclusive};

use async_trait::async_trait;
use bytes::Bytes;
use vesta_xmpp::sasl::Hash;
use vesta_xmpp::{BareJid, Secret};

use super::access::{AccountAccess, CredentialGeneration};
use super::account_id::{AccountId, IdOwner, NameOwner};
use super::catalog::{CatalogEntry, CatalogQuery, CatalogRow, StaleValue};
use super::inbox_index::{End, IndexedChat, Selection, Totals};
use super::message_store::{DedupHash, MessageStoreState, StoredId, StoredMessage, StoredQuery};
use super::rename::{PendingRename, Rename};
use super::time::Timestamp;

pub use super::credentials::{AccessChange, Credentials, Verifier};
pub use super::fence::Fence;
pub use super::retention::{
    DomainRetention, Expiry, PruningPart, PruningStep, PruningTask, RETENTION_DAYS_KEY, parse_retention_days,
    retention_cutoff,
};
pub use super::store_change::{ALL_POSITIONS, Change, UNFINISHED_IMPORT_KEY};
pub use super::store_error::StoreError;
pub use super::store_records::{
    AccountRecord, Grant, GroupChanges, GroupLogPosition, ItemEntry, StoredRoster, ValuesByAccount,
};

/// The limit of a read that must return all matches.
const NO_LIMIT: u32 = u32::MAX;

/// The durable data store. Reads may run at any time. The leader of an account's shard is the only writer, so it caches
/// the data that it reads.
///
/// The methods that begin with `log_` concern an account's message store. Those that name `data` concern its key-value
/// data. A default implementation serves a store that lacks the feature or its index. A write takes the leader's
/// `Fence`, by which the store rejects the writes of earlier leaders.
#[async_trait]
pub trait Store: Send + Sync + 'static {
    /// An account's verifier for a hash function; `None` if the verifier or the account does not exist.
    async fn verifier(&self, account: &BareJid, hash: Hash) -> Result<Option<Verifier>, StoreError>;

    /// The verifier that a login may use, with the account's credential generation at the time of the read. `None` also
    /// if the account is locked or another provider owns it.
    async fn login_verifier(
        &self,
        account: &BareJid,
        hash: Hash,
    ) -> Result<Option<(Verifier, CredentialGeneration)>, StoreError> {
        let access = self.access(account).await?;
        // The verifier is read even if the login cannot use it, so that all accounts take the same work (T14).
        let verifier = self.verifier(account, hash).await?;
        let (Some(access), Some(verifier)) = (access, verifier) else { return Ok(None) };
        let fresh_login = None;
        if access.check_credential(fresh_login).is_err() || access.is_external() {
            return Ok(None);
        }
        Ok(Some((verifier, access.generation)))
    }

    /// The account's credential generation, lock, roles and provider links. `None` if the account does not exist.
    async fn access(&self, _account: &BareJid) -> Result<Option<AccountAccess>, StoreError> {
        Err(StoreError::Broken("this store keeps no credential generations".into()))
    }

    /// Atomically stores a change, increments the account's credential generation, and deletes its console sessions and
    /// API tokens. Returns `false` if the account does not exist.
    async fn increment_credential_generation(
        &self,
        _: Fence,
        _account: &BareJid,
        _: AccessChange,
    ) -> Result<bool, StoreError> {
        Err(StoreError::Broken("this store keeps no credential generations".into()))
    }

    /// The [grants](crate::grants) to an account, such as room affiliations, sorted by grantor, for at most `limit`
    /// grantors after `after`. A roster item that has only a name is not a grant.
    async fn grants_to(&self, _: &BareJid, _after: Option<&BareJid>, _limit: u32) -> Result<Vec<Grant>, StoreError> {
        Err(StoreError::Broken("this store has no index of grants".into()))
    }

    /// The values whose key is `key_prefix` followed by the account's JID: at most `limit`, sorted by their owners. In
    /// a database, the cost does not depend on the account's other grants. A [distributed](Store::is_distributed) store
    /// may return an outdated value for a reader's position in a room.
    async fn values_granted_to(
        &self,
        account: &BareJid,
        key_prefix: &str,
        limit: u32,
    ) -> Result<Vec<(BareJid, Bytes)>, StoreError> {
        let wanted = [key_prefix, account.as_str()].concat();
        let grants = self.grants_to(account, None, NO_LIMIT).await?;
        let values = grants.into_iter().filter_map(|grant| {
            let (key, value) = grant.value?;
            (key == wanted).then_some((grant.grantor, value))
        });
        Ok(values.take(limit as usize).collect())
    }

    /// Whether the account exists.
    async fn account_exists(&self, account: &BareJid) -> Result<bool, StoreError>;

    /// Whether the API token with this hash, and each token that it descends from, is still stored.
    async fn has_api_token(&self, _hash: &str) -> Result<bool, StoreError> {
        Ok(false)
    }

    /// Whether an administrator has locked the account. A locked account has no verifiers either.
    async fn is_locked(&self, _account: &BareJid) -> Result<bool, StoreError> {
        Ok(false)
    }

    /// Creates an account. Returns `false`, and changes nothing, if it already exists.
    async fn create_account(
        &self,
        fence: Fence,
        account: &BareJid,
        credentials: &Credentials,
        now: Timestamp,
    ) -> Result<bool, StoreError>;

    /// Like [`Store::create_account`], and gives the account a permanent id.
    async fn create_account_with_id(
        &self,
        fence: Fence,
        account: &BareJid,
        _: AccountId,
        credentials: &Credentials,
        now: Timestamp,
    ) -> Result<bool, StoreError> {
        self.create_account(fence, account, credentials, now).await
    }

    /// The current owner of a name.
    async fn name_owner(&self, name: &BareJid) -> Result<Option<NameOwner>, StoreError> {
        if !self.account_exists(name).await? {
            return Ok(None);
        }
        // A store without permanent ids knows no earlier owners, so the account has always had the name.
        Ok(Some(NameOwner { id: AccountId::from_name(name), since: Timestamp(0) }))
    }

    /// Whether a removed account may have had this name. If not, all stored messages from the name are its owner's.
    async fn may_have_removed_owner(&self, _name: &BareJid) -> Result<bool, StoreError> {
        Ok(true)
    }

    /// When an account was created, whatever its names since then. The time is 0 for an imported account, and `None` if
    /// the account does not exist.
    async fn creation_time(&self, account: &BareJid) -> Result<Option<Timestamp>, StoreError> {
        // A store that cannot rename has given each account its name at its creation.
        Ok(self.name_owner(account).await?.map(|owner| owner.since))
    }

    /// The account with this stored id. `None` after its erasure, and for an id that is only a name.
    async fn id_owner(&self, _: &AccountId) -> Result<Option<IdOwner>, StoreError> {
        Ok(None)
    }

    /// [`Store::data_keys`] and the account's stored id, in one query. The
    /// [inbox's keys](super::inbox_index::UNLISTED_KEY_PREFIX) may be left out.
    async fn data_keys_and_id(&self, account: &BareJid) -> Result<(Vec<String>, Option<AccountId>), StoreError> {
        Ok((self.data_keys(account).await?, None))
    }

    /// Replaces an account's verifiers. `false`: there is no such account.
    async fn set_credentials(
        &self,
        fence: Fence,
        account: &BareJid,
        credentials: &Credentials,
    ) -> Result<bool, StoreError>;

    /// Removes an account and all its data. `false`: there is no such account.
    async fn remove_account(&self, fence: Fence, account: &BareJid) -> Result<bool, StoreError>;

    /// Like [`Store::remove_account`], and in the same transaction records the removal as pending: services still refer
    /// to the account.
    async fn begin_removal(&self, fence: Fence, account: &BareJid) -> Result<bool, StoreError>;

    /// Ends the account's pending removal, if it has one.
    async fn finish_removal(&self, fence: Fence, account: &BareJid) -> Result<(), StoreError>;

    /// Whether the account's removal is pending.
    async fn is_removal_pending(&self, account: &BareJid) -> Result<bool, StoreError>;

    /// At most `limit` accounts whose removal is pending, in the order of their JIDs, starting after `after`.
    async fn pending_removals(&self, after: Option<&BareJid>, limit: u32) -> Result<Vec<BareJid>, StoreError>;

    /// Atomically moves an account to a new name and a new credential generation, applies `changes` to it, and records
    /// the rename and the removal of the old name as pending. Returns `false`, and changes nothing, if the account is
    /// missing or still being renamed, or the name is taken.
    async fn begin_rename(
        &self,
        _: Fence,
        _: &Rename,
        _changes: Vec<Change>,
        _now: Timestamp,
    ) -> Result<bool, StoreError> {
        Err(StoreError::Broken("this store cannot rename accounts".into()))
    }

    /// The pending rename from this name, if there is one.
    async fn pending_rename(&self, _old: &BareJid) -> Result<Option<PendingRename>, StoreError> {
        Ok(None)
    }

    /// At most `limit` accounts of a host, in JID order, starting after `after`.
    async fn accounts(&self, host: &str, after: Option<&BareJid>, limit: u32)
    -> Result<Vec<AccountRecord>, StoreError>;

    /// Like [`Store::accounts`], but may skip the accounts that do not match `text`. An account matches if each word of
    /// `text` occurs in its user name, or in the names or email addresses of its vCard. The caller checks the remaining
    /// accounts.
    async fn search_accounts(
        &self,
        host: &str,
        text: &str,
        after: Option<&BareJid>,
        limit: u32,
    ) -> Result<Vec<BareJid>, StoreError> {
        let _ = text;
        Ok(self.accounts(host, after, limit).await?.into_iter().map(|record| record.account).collect())
    }

    /// The account's roster; empty if none is stored.
    async fn roster(&self, account: &BareJid) -> Result<StoredRoster, StoreError>;

    /// The state that a leader needs before it appends to an account's message store, with the deduplication keys of
    /// the newest `recent` entries. The read is fenced: no write of an older leader can commit after it.
    async fn log_state(&self, fence: Fence, account: &BareJid, recent: u32) -> Result<MessageStoreState, StoreError>;

    /// Makes the store reject the writes of a shard's earlier leaders. In a
    /// [distributed](Store::is_distributed) store, this works even if the part that holds an account is unavailable.
    async fn advance_fence(&self, fence: Fence) -> Result<(), StoreError> {
        // Reading the state of any message store advances the fence, so this reads that of an unused address.
        let nobody = BareJid::parse("fence.invalid").expect("a valid domain");
        let recent_entries = 0;
        self.log_state(fence, &nobody, recent_entries).await?;
        Ok(())
    }

    /// The newest `limit` entries of [`MessageStoreState::recent`] from the id `since` on. Call [`Store::log_state`]
    /// first, which fences earlier leaders.
    async fn dedup_keys_since(
        &self,
        fence: Fence,
        account: &BareJid,
        since: StoredId,
        limit: u32,
    ) -> Result<Vec<(StoredId, Option<DedupHash>, Option<DedupHash>)>, StoreError> {
        let mut recent = self.log_state(fence, account, limit).await?.recent;
        recent.retain(|(id, ..)| *id >= since);
        Ok(recent)
    }

    /// The stored messages that match `query`, in id order. The cost does not depend on their position in the message
    /// store.
    async fn log_page(&self, account: &BareJid, query: &StoredQuery) -> Result<Vec<StoredMessage>, StoreError>;

    /// The number of stored messages that match `query`, ignoring its limit. The cost is proportional to that number.
    async fn log_count(&self, account: &BareJid, query: &StoredQuery) -> Result<u64, StoreError>;

    /// The subset of `accounts` that have offline messages.
    async fn log_waits(&self, accounts: &[BareJid]) -> Result<Vec<BareJid>, StoreError>;

    /// Deletes at most `limit` of a host's stored messages: those older than `before` that are not offline messages,
    /// and those left by removed accounts. Returns the number deleted; fewer than `limit` means that none remain.
    async fn log_prune(&self, host: &str, before: StoredId, limit: u32) -> Result<u64, StoreError>;

    /// Like [`Store::log_prune`], for the messages of a service's entities that have expired by their
    /// [`RETENTION_DAYS_KEY`].
    async fn prune_entities(&self, _service: &str, _now: Timestamp, _limit: u32) -> Result<u64, StoreError> {
        Ok(0)
    }

    /// Begins a pruning pass, and returns the tasks that may have something to delete. By default, a router prunes
    /// the domains whose shards it leads.
    async fn due_pruning(
        &self,
        domains: &[DomainRetention<'_>],
        now: Timestamp,
    ) -> Result<Vec<PruningTask>, StoreError> {
        let mut tasks = Vec::new();
        for retention in domains.iter().filter(|it| it.is_led) {
            tasks.push(PruningTask::Expired(retention.domain.into(), Expiry::Before(retention.cutoff)));
            if retention.is_service {
                tasks.push(PruningTask::Expired(retention.domain.into(), Expiry::PerEntity(now)));
            }
        }
        Ok(tasks)
    }

    /// Deletes at most `limit` of a task's messages, preferably in the router's own part.
    async fn prune_step(&self, task: &PruningTask, _part: &PruningPart, limit: u32) -> Result<PruningStep, StoreError> {
        let deleted = match task {
            PruningTask::RemovedAccounts => self.log_prune("", StoredId(0), limit).await?,
            PruningTask::Expired(domain, Expiry::Before(id) | Expiry::Survivors(id)) => {
                self.log_prune(domain, *id, limit).await?
            }
            PruningTask::Expired(domain, Expiry::PerEntity(now)) => self.prune_entities(domain, *now, limit).await?,
        };
        Ok(PruningStep { deleted, has_more: deleted >= u64::from(limit) })
    }

    /// The ids of the archived messages that contain all words of `text`, within the bounds, peer, direction and limit
    /// of `query`. `None` if the store has no search index.
    async fn log_search(
        &self,
        _: &BareJid,
        _text: &str,
        _query: &StoredQuery,
    ) -> Result<Option<Vec<StoredId>>, StoreError> {
        Ok(None)
    }

    /// Reads the value that a module has stored for the account under `key`.
    async fn data(&self, account: &BareJid, key: &str) -> Result<Option<Bytes>, StoreError>;

    /// Like [`Store::data`], but fails quickly if only this account's part of a [distributed](Store::is_distributed)
    /// store is unavailable.
    async fn data_without_waiting(&self, account: &BareJid, key: &str) -> Result<Option<Bytes>, StoreError> {
        self.data(account, key).await
    }

    /// All module values of an account, in key order.
    async fn all_data(&self, account: &BareJid) -> Result<Vec<(String, Bytes)>, StoreError>;

    /// The values that a host's accounts have under `key`: at most `limit`, in JID order, starting after `after`.
    /// Accounts without a value are skipped.
    async fn data_by_account(
        &self,
        host: &str,
        key: &str,
        after: Option<&BareJid>,
        limit: u32,
    ) -> Result<Vec<(BareJid, Bytes)>, StoreError>;

    /// The domains in which an account or service entity has a value under `key`. If the key contains a colon, all of
    /// its values are read.
    async fn domains_with_value(&self, _key: &str) -> Result<BTreeSet<String>, StoreError> {
        Err(StoreError::Broken("this store cannot list the domains that have a value".into()))
    }

    /// Each domain's first key of the form `PREFIX:DOMAIN:TIME:NAME`, at any account. `TIME` has 20 digits, and `NAME`
    /// has no colon.
    async fn first_markers(&self, _prefix: &str) -> Result<BTreeSet<String>, StoreError> {
        Err(StoreError::Broken("this store cannot list a range of keys".into()))
    }

    /// The first `limit` keys of any account that lie strictly between `after` and `before`, in order.
    async fn keys_between(&self, _after: &str, _before: &str, _limit: u32) -> Result<Vec<String>, StoreError> {
        Err(StoreError::Broken("this store cannot list a range of keys".into()))
    }

    /// The keys of all values that modules have stored for an account.
    async fn data_keys(&self, account: &BareJid) -> Result<Vec<String>, StoreError>;

    /// An account's stored values whose keys start with `prefix`, in the order of their keys. The prefix must end with
    /// `:`. A store with an [inbox index](Store::inbox_totals) also accepts `/`.
    async fn data_with_prefix(&self, account: &BareJid, prefix: &str) -> Result<Vec<(String, Bytes)>, StoreError>;

    /// The totals of an account's conversations. `None` if the store has no complete [index](super::inbox_index) of
    /// them.
    async fn inbox_totals(&self, _: &BareJid) -> Result<Option<Totals>, StoreError> {
        Ok(None)
    }

    /// At most `limit` of an account's indexed conversations, in order from one end.
    async fn inbox_chats(
        &self,
        _: &BareJid,
        _: &Selection,
        _: End,
        _limit: u64,
    ) -> Result<Vec<IndexedChat>, StoreError> {
        Ok(Vec::new())
    }

    /// The indexed conversation that a new one displaces from a full inbox. An accepted conversation
    /// (`stranger_domain` is `None`) displaces the oldest accepted one. A stranger's conversation displaces the oldest
    /// one of the domain that has the most strangers, where the new conversation counts towards `stranger_domain`.
    async fn inbox_displaced_chat(
        &self,
        _: &BareJid,
        _stranger_domain: Option<&str>,
    ) -> Result<Option<IndexedChat>, StoreError> {
        Ok(None)
    }

    /// Counts some of an account's indexed conversations.
    async fn inbox_count(&self, _: &BareJid, _: &Selection) -> Result<u64, StoreError> {
        Ok(0)
    }

    /// Like [`Store::data_with_prefix`], but unordered, and may skip the values that do not name `account`.
    async fn data_mentioning(
        &self,
        owner: &BareJid,
        prefix: &str,
        _account: &BareJid,
    ) -> Result<Vec<(String, Bytes)>, StoreError> {
        self.data_with_prefix(owner, prefix).await
    }

    /// The domains in which [`Store::data_mentioning`] may find a value. `None` if the store has no index for `prefix`.
    async fn domains_mentioning(&self, _prefix: &str, _: &BareJid) -> Result<Option<BTreeSet<String>>, StoreError> {
        Ok(None)
    }

    /// The values that the account or service entity `holder` stores, and whose keys end in `:` and the address of
    /// `grantee`.
    async fn data_granted_to(&self, holder: &BareJid, grantee: &BareJid) -> Result<Vec<(String, Bytes)>, StoreError> {
        let suffix = format!(":{grantee}");
        Ok(self.all_data(holder).await?.into_iter().filter(|(key, _)| key.ends_with(&suffix)).collect())
    }

    /// The values of several accounts whose keys are in a range. An account without any may be left out.
    async fn data_in_range(&self, accounts: &[BareJid], keys: Range<&str>) -> Result<ValuesByAccount, StoreError> {
        let mut found = ValuesByAccount::new();
        for account in accounts {
            let values = self.all_data(account).await?.into_iter();
            found.insert(account.clone(), values.filter(|(key, _)| keys.contains(&key.as_str())).collect());
        }
        Ok(found)
    }

    /// An account's first `limit` values whose keys are in a range, in order.
    async fn first_data_in_range(
        &self,
        account: &BareJid,
        keys: Range<&str>,
        limit: usize,
    ) -> Result<Vec<(String, Bytes)>, StoreError> {
        let mut by_account = self.data_in_range(std::slice::from_ref(account), keys).await?;
        let values = by_account.remove(account).unwrap_or_default();
        Ok(values.into_iter().take(limit).collect())
    }

    /// The groups of a service that have changed since a position. The result's list is `None`, which stands for all
    /// groups, if `since` is `None`, if the store keeps no log of changes, or if the list would be long.
    async fn group_changes(
        &self,
        _service: &str,
        _since: Option<&GroupLogPosition>,
    ) -> Result<GroupChanges, StoreError> {
        Ok(GroupChanges::default())
    }

    /// Finds the groups of a service that have a value under one of these members' keys. Returns (key, group) pairs.
    async fn groups_with_keys(&self, service: &str, keys: &[String]) -> Result<Vec<(String, BareJid)>, StoreError> {
        let mut found = Vec::new();
        for key in keys {
            let groups = self.data_by_account(service, key, None, NO_LIMIT).await?;
            found.extend(groups.into_iter().map(|(group, _)| (key.clone(), group)));
        }
        Ok(found)
    }

    /// Finds the groups of a service that are shared with the groups named in `viewers`. The empty name stands for
    /// everybody. Returns (viewer, shared group) pairs, and may also return pairs that do not apply.
    async fn groups_shown_to(&self, service: &str, viewers: &[String]) -> Result<Vec<(String, BareJid)>, StoreError> {
        let mut found = Vec::new();
        for name in viewers {
            // Instead of parsing each group's XML header, look for the text that shows that the group is shared.
            let marker = if name.is_empty() { " everybody=" } else { "<viewers " };
            let mut groups = self.data_by_account(service, "group", None, NO_LIMIT).await?;
            groups.retain(|(_, header)| String::from_utf8_lossy(header).contains(marker));
            found.extend(groups.into_iter().map(|(group, _)| (name.clone(), group)));
        }
        Ok(found)
    }

    /// The number of a group's members. A database maintains it.
    async fn group_size(&self, group: &BareJid) -> Result<u64, StoreError> {
        Ok(self.data_with_prefix(group, "group:member:").await?.len() as u64)
    }

    /// How many accounts of a host have a value under one key. The cost is proportional to that number.
    async fn data_count(&self, host: &str, key: &str) -> Result<u64, StoreError>;

    /// Like [`Store::data_count`], for a key with a [catalog](crate::catalog). A database reads only the stale entries.
    async fn catalog_size(&self, domain: &str, key: &str) -> Result<u64, StoreError> {
        self.data_count(domain, key).await
    }

    /// Reads the entries of a catalog as they were last filled in.
    async fn catalog_rows(&self, _domain: &str, _key: &str, _: &CatalogQuery) -> Result<Vec<CatalogRow>, StoreError> {
        Ok(Vec::new())
    }

    /// Like [`Store::data_by_account`], for the values whose catalog entries are stale.
    async fn stale_catalog_values(
        &self,
        domain: &str,
        key: &str,
        after: Option<&BareJid>,
        limit: u32,
    ) -> Result<Vec<StaleValue>, StoreError> {
        // In a store without catalogs every value is stale, and nothing else is known about it.
        let mut stale = Vec::new();
        for (owner, value) in self.data_by_account(domain, key, after, limit).await? {
            stale.push(StaleValue { owner, created_at: Timestamp(0), value, change_id: 0, group: Default::default() });
        }
        Ok(stale)
    }

    /// Fills in stale entries. Any router may do so: an entry whose value has changed again stays stale.
    async fn fill_catalog(&self, _key: &str, _entries: &[(StaleValue, CatalogEntry)]) -> Result<(), StoreError> {
        Ok(())
    }

    /// The entries of a collection, in order.
    async fn item_index(&self, account: &BareJid, collection: &str) -> Result<Vec<ItemEntry>, StoreError>;

    /// Deletes all data and messages of a service entity, and stores these values and items in their place. A database
    /// does so atomically.
    async fn replace_entity(
        &self,
        fence: Fence,
        entity: &BareJid,
        changes: Vec<Change>,
        now: Timestamp,
    ) -> Result<(), StoreError> {
        self.remove_account(fence, entity).await?;
        let no_credentials = Credentials { verifiers: Default::default() };
        self.create_account(fence, entity, &no_credentials, now).await?;
        self.write(fence, entity, changes).await
    }

    /// Atomically creates the entity `new` with `changes`, and moves the messages of `entity` to it. Returns `false`,
    /// and changes nothing, if `new` exists or the store cannot move messages.
    async fn move_messages(
        &self,
        _: Fence,
        _entity: &BareJid,
        _new: &BareJid,
        _changes: Vec<Change>,
    ) -> Result<bool, StoreError> {
        Ok(false)
    }

    /// The [stanza key](crate::hooks::Context::stanza_key) of the message in an entry, if it was stored with one.
    async fn stored_stanza_key(&self, _account: &BareJid, _id: StoredId) -> Result<Option<String>, StoreError> {
        Ok(None)
    }

    /// One page of the accounts and entities that may have stored messages with `peer`, and the `position` of the next
    /// page. The first page is at 0. `None` after the last page.
    async fn correspondents(&self, _peer: &BareJid, _position: u64) -> Result<Option<(Vec<BareJid>, u64)>, StoreError> {
        Ok(None)
    }

    /// Whether a release that kept retracted one-to-one messages has used this database.
    async fn has_kept_retracted_messages(&self) -> Result<bool, StoreError> {
        Ok(false)
    }

    /// Deletes the account's stored messages with these ids. An id without a message is ignored.
    async fn log_delete(&self, _account: &BareJid, _ids: &[StoredId]) -> Result<(), StoreError> {
        Err(StoreError::Broken("this store cannot delete single messages".into()))
    }

    /// The keys and values of a collection's last `limit` items within `positions`, in order.
    async fn items(
        &self,
        account: &BareJid,
        collection: &str,
        positions: RangeInclusive<u64>,
        limit: u32,
    ) -> Result<Vec<(ItemEntry, Bytes)>, StoreError>;

    /// The total size of the items in all collections of an account. Each counts with its key and its collection's
    /// name.
    async fn item_bytes(&self, account: &BareJid) -> Result<u64, StoreError>;

    /// Writes the changes atomically. They are durable on return.
    async fn write(&self, fence: Fence, account: &BareJid, changes: Vec<Change>) -> Result<(), StoreError>;

    /// Like [`Store::write`], but returns at once and calls `done` when the changes are durable or have failed. One
    /// account's writes are applied in call order. `done` is called in that order too, on any thread, and must not
    /// block. If the queue is full, the write fails before this returns.
    fn submit(
        &self,
        fence: Fence,
        account: &BareJid,
        changes: Vec<Change>,
        done: Box<dyn FnOnce(Result<(), StoreError>) + Send>,
    );

    /// Like [`Store::submit`], for changes that may wait some milliseconds to share a commit with later ones.
    fn submit_deferrable(
        &self,
        fence: Fence,
        account: &BareJid,
        changes: Vec<Change>,
        done: Box<dyn FnOnce(Result<(), StoreError>) + Send>,
    ) {
        self.submit(fence, account, changes, done);
    }

    /// Checks that the database responds, for the readiness probe.
    async fn ping(&self) -> Result<(), StoreError>;

    /// Whether the database failed to respond to the most recent request. Callers that can do without it can then avoid
    /// waiting.
    fn is_away(&self) -> bool;

    /// Whether each account's messages and inbox are stored apart from the other data. They then have their own fence,
    /// which only [`Store::log_state`], a change to them or an empty write advances.
    fn is_distributed(&self) -> bool {
        false
    }

    /// Returns a number greater than any that this call has returned before on this database. It is the generation for
    /// Raft groups whose log is in memory.
    async fn next_generation(&self) -> Result<u64, StoreError>;

    /// The deployment's 32-byte random secret under `name`, which is the same on all nodes. The first call stores
    /// `initial_value`.
    async fn deployment_secret(&self, name: &str, initial_value: [u8; 32]) -> Result<Secret, StoreError>;
}
