//! Catalogs, by which a service's rooms, nodes or groups are paged, sorted, searched and counted without reading them
//! all.
//!
//! Each room, node or group stores its settings as a *value* under a fixed key. A catalog has an *entry* for each such
//! value in one domain, from which lists are served. An *order* is one way of sorting the entries, such as by name, and
//! a *row* is an entry's place in one order.
//!
//! Database triggers on those keys mark an entry as stale whenever its value is written, even by an import or by an
//! earlier release. The module's background job then derives the entry again. Until then, a reader derives the stale
//! entries from their values itself, so its result is always current. In a store without catalogs, all entries are
//! stale.

use bytes::Bytes;
use vesta_xmpp::BareJid;

use super::time::Timestamp;

/// The number of orders that a catalog can have.
pub const ORDERS_MAX: usize = 10;

/// A value whose entry is missing or outdated.
#[derive(Clone, Debug)]
pub struct StaleValue {
    /// The room or node.
    pub owner: BareJid,
    /// When the owner was created.
    pub created_at: Timestamp,
    /// The stored bytes.
    pub value: Bytes,
    /// Identifies the value's last change.
    pub change_id: u64,
    /// Empty unless the value is a shared group's *header*, which describes the group without its members.
    pub group: GroupDetails,
}

/// The data beside its header on which a group's entry depends.
#[derive(Clone, Debug, Default)]
pub struct GroupDetails {
    /// The number of members.
    pub size: u64,
    /// The administrators' notes, as JSON.
    pub properties: Option<String>,
}

/// The data that a module derives from a value. A change of its format needs a migration that marks the entries as
/// stale.
#[derive(Clone, Debug, Default)]
pub struct CatalogEntry {
    /// Unique in the catalog, and constant for an owner.
    pub name: String,
    /// The key in each order. `None` leaves the entry out of that order.
    pub sort_keys: Vec<Option<String>>,
    /// The text that searches look at, in lower case.
    pub search_text: String,
    /// The fields that lists show, opaque to the store.
    pub summary: String,
}

/// An entry in one order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CatalogRow {
    /// The sort key, followed by the name.
    pub position: String,
    /// As [`CatalogEntry::name`].
    pub name: String,
    /// As [`CatalogEntry::summary`].
    pub summary: String,
}

impl CatalogEntry {
    /// The entry's row in an order, if it has one.
    pub fn into_row(self, order: usize) -> Option<CatalogRow> {
        let sort_key = self.sort_keys.get(order)?.as_deref()?;
        let position = [sort_key, self.name.as_str()].concat();
        Some(CatalogRow { position, name: self.name, summary: self.summary })
    }
}

/// Selects consecutive rows of a catalog.
#[derive(Clone, Debug, Default)]
pub struct CatalogQuery {
    /// An index into [`CatalogEntry::sort_keys`].
    pub order: usize,
    /// Reverses the order.
    pub descending: bool,
    /// Ascending rows are at or above this position, and descending rows below it.
    pub bound: Option<String>,
    /// The store may skip the entries whose search text lacks one of these.
    pub words: Vec<String>,
    /// Appends `@` and the domain to each search text.
    pub searches_domain: bool,
    /// The most rows to return.
    pub limit: usize,
}
