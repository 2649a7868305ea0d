//! The database interface for a module's commands: the [`Store`], plus queries that span accounts and service entities
//! (such as rooms).

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Range, RangeInclusive};

use async_trait::async_trait;
use vesta_engine::account_id::AccountId;
use vesta_engine::message_store::{StoredId, StoredMessage};
use vesta_engine::rename::Rename;
use vesta_engine::tenure::{Tenure, TenureChange};
use vesta_engine::{Store, StoreError};
use vesta_xmpp::BareJid;

/// An account or service entity (such as a room), with one of its stored values.
#[derive(Clone, Debug)]
pub struct AccountValue {
    /// The account's bare JID.
    pub account: String,
    /// When the account was created, in milliseconds since 1970.
    pub created_at: u64,
    /// The value.
    pub value: Vec<u8>,
}

/// Extracts a text from a stored value.
pub type ReadValue = fn(&[u8]) -> Option<String>;

/// An item of a collection.
#[derive(Clone, Debug, Default)]
pub struct Item {
    /// The account or service entity (such as a room) that has the collection.
    pub owner: String,
    /// The collection.
    pub collection: String,
    /// The item's key.
    pub key: String,
    /// The first bytes of the item's value.
    pub value_prefix: Vec<u8>,
}

/// The owners of archives, each with the range of ids that has the wanted messages. A range may be empty.
pub type MessageHolders = BTreeMap<BareJid, RangeInclusive<StoredId>>;

/// The messages that one batch of a search has found, and the ids that remain to be searched.
pub type MessageBatch = (Vec<StoredMessage>, Option<RangeInclusive<StoredId>>);

/// The request that holds an idempotency key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyedRequest {
    /// The key's domain.
    pub domain: String,
    /// The digest of the domain and the key.
    pub key_digest: String,
    /// The digest of the request's content.
    pub fingerprint: String,
    /// The id of the message that each attempt sends.
    pub message_id: String,
    /// When the first attempt began, in milliseconds since 1970.
    pub created_at: u64,
    /// Whether an attempt has succeeded.
    pub is_complete: bool,
}

/// Selects consecutive members of a group.
#[derive(Clone, Copy, Debug)]
pub struct MemberQuery<'a> {
    /// The group's address.
    pub group: &'a BareJid,
    /// The group's virtual host.
    pub host: &'a str,
    /// The result of [`Store::group_size`]. It affects only the cost.
    pub group_size: u64,
    /// The host's members are matched as in the list of users, and others by address and name in rosters.
    pub search: &'a str,
    /// Sorts by the name in the member's profile instead of by address. Members without one, and those on other
    /// domains, come last.
    pub is_by_name: bool,
    /// Reverses the order.
    pub is_descending: bool,
    /// The [`FoundMember::sort_key`] and the address to start at.
    pub start: Option<(&'a str, &'a str)>,
    /// The most members to return.
    pub limit: u64,
}

/// A row of [`Database::find_members`]. Rows compare as in an ascending list.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FoundMember {
    /// Empty in a list by address.
    pub sort_key: String,
    /// The member's bare JID.
    pub account: String,
    /// The member's name in rosters.
    pub name: String,
}

/// Queries for administration. Use the inherited [`Store`] only to read: a shard's leader is the only writer of its
/// accounts.
#[async_trait]
pub trait Database: Store {
    /// The number of a domain's accounts. The default lists them all, but a database keeps a count.
    async fn account_count(&self, domain: &str) -> Result<u64, StoreError> {
        let after = None;
        let limit = u32::MAX;
        Ok(self.accounts(domain, after, limit).await?.len() as u64)
    }

    /// Up to `limit` accounts or service entities (such as rooms) of a domain that have a value under `key` and an
    /// address in `range`.
    async fn values_in_domain(
        &self,
        domain: &str,
        key: &str,
        range: Range<&str>,
        limit: u64,
    ) -> Result<Vec<AccountValue>, StoreError>;

    /// The first account or service entity (such as a room) after the address `after`, in any domain, that has a value
    /// under `key`, with that value.
    async fn next_owner_with_value(&self, key: &str, after: &str) -> Result<Option<(String, Vec<u8>)>, StoreError>;

    /// All accounts and service entities (such as rooms) that have a value under `key`. Each comes with its value under
    /// `preferred`, or else the one under `key`.
    async fn owners_with_value(&self, key: &str, preferred: &str) -> Result<Vec<(String, Vec<u8>)>, StoreError>;

    /// A domain's accounts that have a value under `key` and were created before the time `before`.
    async fn accounts_created_before(&self, domain: &str, key: &str, before: u64) -> Result<Vec<BareJid>, StoreError>;

    /// The accounts and service entities (such as rooms) whose value under `key` may contain the account's address. The
    /// account itself may be missing. Only the keys of built-in modules have an index.
    async fn owners_mentioning(&self, key: &str, _account: &BareJid) -> Result<Vec<BareJid>, StoreError> {
        let owners = self.owners_with_value(key, key).await?;
        Ok(owners.iter().filter_map(|(owner, _)| BareJid::parse(owner).ok()).collect())
    }

    /// Like [`Database::items_after`], but may skip all except the account's items on others' pubsub nodes, and the
    /// read markers and notification settings for it.
    async fn items_about(&self, _account: &BareJid, after: &Item, head_bytes: usize) -> Result<Vec<Item>, StoreError> {
        self.items_after(after, head_bytes).await
    }

    /// The next page of items across all collections, each with the first `head_bytes` of its value. Empty if `after`
    /// was the last item.
    async fn items_after(&self, after: &Item, head_bytes: usize) -> Result<Vec<Item>, StoreError>;

    /// Searches one batch of an archive. Returns the messages after `after` that contain `text`, and the cursor of the
    /// next batch.
    async fn messages_containing(
        &self,
        owner: &BareJid,
        text: &str,
        after: StoredId,
    ) -> Result<(Vec<StoredMessage>, Option<StoredId>), StoreError>;

    /// Like [`Database::messages_containing`], within a range of ids.
    async fn messages_in_range(
        &self,
        owner: &BareJid,
        text: &str,
        ids: RangeInclusive<StoredId>,
    ) -> Result<MessageBatch, StoreError> {
        let id_before_range = StoredId(ids.start().0.saturating_sub(1));
        let (mut found, cursor) = self.messages_containing(owner, text, id_before_range).await?;
        found.retain(|it| ids.contains(&it.id));
        let remaining_ids = match cursor {
            Some(last_searched) if last_searched < *ids.end() => Some(StoredId(last_searched.0 + 1)..=*ids.end()),
            _ => None,
        };
        Ok((found, remaining_ids))
    }

    /// The archives that may have messages which name `address` outside a conversation with it, or which one of
    /// `authors` has sent through a room. An author is an account id, or the occupant id of a message that has nothing
    /// else. `None` while the index is incomplete.
    async fn message_holders(
        &self,
        _address: &BareJid,
        _authors: &[String],
    ) -> Result<Option<MessageHolders>, StoreError> {
        Ok(None)
    }

    /// Reads the value under `key` of each room with messages that [`Database::message_holders`] finds only by an
    /// occupant id, unless all of those are older than `accounts`. `None` while the index is incomplete.
    async fn rooms_with_occupant_ids(
        &self,
        _accounts: &[AccountId],
        _key: &str,
        _read: ReadValue,
    ) -> Result<Option<Vec<String>>, StoreError> {
        Ok(None)
    }

    /// The permanent ids that the running erasure of a name covers.
    async fn ids_being_erased(&self, name: &BareJid) -> Result<Vec<AccountId>, StoreError> {
        Ok(vec![AccountId::from_name(name)])
    }

    /// Deletes messages from an archive, and returns how many there were.
    async fn delete_messages(&self, owner: &BareJid, ids: &[StoredId]) -> Result<u64, StoreError>;

    /// The tenures of an account whose rename is pending. They tell its data from an earlier owner's.
    async fn tenure_change(&self, _rename: &Rename) -> Result<TenureChange, StoreError> {
        Ok(TenureChange { old: Tenure::UNLIMITED, new: Tenure::UNLIMITED, has_predecessor: false })
    }

    /// Replaces the stanzas of messages while a rename is pending. Fails if one has changed since it was read.
    async fn rewrite_messages(
        &self,
        rename: &Rename,
        owner: &BareJid,
        messages: &[(StoredMessage, Vec<u8>)],
    ) -> Result<(), StoreError>;

    /// Replaces an item's [`Item::value_prefix`] while a rename is pending, if the item still has it.
    async fn rewrite_item_prefix(&self, rename: &Rename, item: &Item, prefix: &[u8]) -> Result<(), StoreError>;

    /// Deletes a value without asking its owner's shard. That is safe only for a value that the owner never caches.
    async fn delete_uncached_value(&self, owner: &BareJid, key: &str) -> Result<(), StoreError>;

    /// The administrators' notes on an account or service entity (such as a room), as JSON.
    async fn properties(&self, owner: &BareJid) -> Result<Option<String>, StoreError>;

    /// The [`Database::properties`] of a domain's service entities, by address.
    async fn properties_in_domain(&self, domain: &str) -> Result<Vec<(String, String)>, StoreError>;

    /// The number of keys with this prefix that each of a domain's service entities has, by address.
    async fn key_counts_in_domain(&self, domain: &str, prefix: &str) -> Result<Vec<(String, u64)>, StoreError>;

    /// Searches and sorts a group's members through the index of users.
    async fn find_members(&self, _query: MemberQuery<'_>) -> Result<Vec<FoundMember>, StoreError> {
        Err(StoreError::Broken("this store has no index of users".into()))
    }

    /// Like [`Database::find_members`] for a group of all the host's accounts. Leaves the names empty.
    async fn find_accounts(&self, _query: MemberQuery<'_>) -> Result<Vec<FoundMember>, StoreError> {
        Err(StoreError::Broken("this store has no index of users".into()))
    }

    /// Sets the address for the account's password reset links, unless one was chosen explicitly. A text that is no
    /// address removes it.
    async fn set_default_recovery_email(&self, account: &BareJid, email: &str) -> Result<(), StoreError>;

    /// Counts an attempt at `request`, and returns the key's holder. That is `request` itself if the key is unused, was
    /// taken before the time `expired_before`, or has had only failed attempts. Returns `None` if a request with
    /// another fingerprint holds the key.
    async fn begin_keyed_attempt(
        &self,
        request: &KeyedRequest,
        expired_before: u64,
    ) -> Result<Option<KeyedRequest>, StoreError>;

    /// Records that an attempt has succeeded, or has failed without any effect. An attempt with an unknown outcome is
    /// never ended.
    async fn end_keyed_attempt(&self, request: &KeyedRequest, has_succeeded: bool) -> Result<(), StoreError>;

    /// Deletes a domain's idempotency keys that were taken before the time `expired_before`, and the oldest beyond
    /// `keys_max`.
    async fn prune_idempotency_keys(&self, domain: &str, expired_before: u64, keys_max: u64) -> Result<(), StoreError>;

    /// The domains whose catalog of `key` has stale entries.
    async fn domains_with_stale_entries(&self, _key: &str) -> Result<BTreeSet<String>, StoreError> {
        Err(cannot_list_domains())
    }

    /// The domains whose catalog of `key` has an entry with a first sort key up to `bound`. Only the catalogs of
    /// built-in modules that are ordered by expiry have the index for this.
    async fn domains_with_expired_entries(&self, _key: &str, _bound: &str) -> Result<BTreeSet<String>, StoreError> {
        Err(cannot_list_domains())
    }

    /// The domains that have idempotency keys.
    async fn domains_with_idempotency_keys(&self) -> Result<BTreeSet<String>, StoreError> {
        Err(cannot_list_domains())
    }

    /// The placeholder domains with a registration that has waited for approval since before this time.
    async fn domains_with_registrations_before(&self, _time: u64) -> Result<BTreeSet<String>, StoreError> {
        Err(cannot_list_domains())
    }

    /// Those of `domains` that have an account.
    async fn domains_with_accounts(&self, _domains: &[String]) -> Result<BTreeSet<String>, StoreError> {
        Err(cannot_list_domains())
    }

    /// Replaces the administrators' notes on an account or service entity (such as a room).
    async fn put_properties(&self, owner: &BareJid, properties: &str) -> Result<(), StoreError>;
}

fn cannot_list_domains() -> StoreError {
    StoreError::Broken("this store cannot list the domains that have work".into())
}
