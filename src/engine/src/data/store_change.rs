//! The changes that a write applies to an account.

use std::ops::RangeInclusive;

use bytes::Bytes;
use vesta_xmpp::Jid;

use super::message_store::{MessageEntry, StoredId};
use super::roster::RosterItem;

/// One change to an account's durable data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// Adds or replaces a roster item and sets the roster version.
    RosterPut {
        /// The new roster version.
        version: u64,
        /// The item.
        item: RosterItem,
    },
    /// Removes a roster item and sets the roster version.
    RosterRemove {
        /// The new roster version.
        version: u64,
        /// The contact.
        contact: Jid,
    },
    /// Appends to the account's message store. The id must be greater than all earlier ids of the account, unless the
    /// entry is unarchived or has no deduplication keys. An existing entry stays unchanged.
    Log(MessageEntry),
    /// Replaces the entry's stanza. Does nothing if the entry does not exist.
    LogReplace {
        /// The entry.
        id: StoredId,
        /// As [`MessageEntry::stanza`].
        stanza: Bytes,
    },
    /// Marks the entry as an offline message.
    LogWait(StoredId),
    /// Clears the offline flag of the entries from `from` to `up_to` inclusive, and deletes those that are not
    /// archived.
    LogSettle {
        /// The first id of the range.
        from: StoredId,
        /// The last id of the range. It must already be assigned, so that a retry cannot affect later entries.
        up_to: StoredId,
    },
    /// Stores a module's value for the account, such as private XML, a vCard or the last activity.
    DataPut {
        /// The module and the item within it, such as `vcard` or `private:{namespace}#{name}`.
        key: String,
        /// The value, opaque to the store.
        value: Bytes,
    },
    /// Removes a module's value.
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
        /// The item's sort position, which must be unique within the collection.
        position: u64,
        /// The value, opaque to the store.
        value: Bytes,
    },
    /// Removes the items of a collection whose positions are in a range.
    ItemsRemove {
        /// As in [`Change::ItemPut`].
        collection: String,
        /// The range of positions to remove.
        positions: RangeInclusive<u64>,
    },
}

/// The key of the value that marks an account's import as unfinished. The value is the import's name.
pub const UNFINISHED_IMPORT_KEY: &str = "import";

/// Every position of a collection.
pub const ALL_POSITIONS: RangeInclusive<u64> = 0..=i64::MAX as u64;
