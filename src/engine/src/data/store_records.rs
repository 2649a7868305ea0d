//! The results of the store's reads.

use std::collections::BTreeMap;

use bytes::Bytes;
use vesta_xmpp::BareJid;

use super::roster::RosterItem;
use super::time::Timestamp;

/// A row of [`Store::grants_to`](crate::Store::grants_to).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Grant {
    /// The account or service entity (such as a room) whose data contains the grant.
    pub grantor: BareJid,
    /// The key and value of the grant, or `None` if the grant is a roster item.
    pub value: Option<(String, Bytes)>,
}

/// A row of [`Store::accounts`](crate::Store::accounts).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccountRecord {
    /// The account.
    pub account: BareJid,
    /// When the account was created.
    pub created_at: Timestamp,
}

/// A reader's position in the log of [`Store::group_changes`](crate::Store::group_changes). Changes may commit out of
/// order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupLogPosition {
    /// The changes from this number on are unread.
    pub next: u64,
    /// The lower numbers that were not committed yet.
    pub uncommitted: Vec<u64>,
}

/// The result of [`Store::group_changes`](crate::Store::group_changes).
#[derive(Clone, Debug, Default)]
pub struct GroupChanges {
    /// The position for the next call.
    pub position: GroupLogPosition,
    /// The groups that may have been changed or deleted. `None` stands for all.
    pub groups: Option<Vec<BareJid>>,
}

/// The result of [`Store::data_in_range`](crate::Store::data_in_range): values by account and key.
pub type ValuesByAccount = BTreeMap<BareJid, BTreeMap<String, Bytes>>;

/// A roster as stored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoredRoster {
    /// The roster version. Increases by one with each change that is visible to clients (RFC 6121 §2.6).
    pub version: u64,
    /// The items, unordered.
    pub items: Vec<RosterItem>,
}

/// An item of an ordered collection, without its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ItemEntry {
    /// The item's key within the collection.
    pub key: String,
    /// The item's sort position.
    pub position: u64,
    /// The size of the item's value.
    pub bytes: u64,
}
