//! The records of changes to a group and to the bookmarks. A record is stored in the transaction that makes its change,
//! until the change is published. A router that has cached the previous version uses the record to read only the
//! difference.

use std::collections::BTreeSet;
use std::sync::Arc;

use vesta_engine::shard_request::{Children, Encoded};
use vesta_engine::store::Change;
use vesta_engine::{Store, StoreError};
use vesta_xmpp::{BareJid, Element, Jid};

use super::bookmarks::{Bookmark, BookmarkList};
use super::requests::{NAMESPACE, member_list, members_of};
use super::stored::Header;
use crate::entity::decode_stored;

pub(super) const PENDING_CHANGE_KEY: &str = "group-change";

/// Reads the record of a group, or of the entity that holds the bookmarks.
pub(super) async fn read_pending<T: Encoded>(store: &dyn Store, entity: &BareJid) -> Result<Option<T>, StoreError> {
    store.data(entity, PENDING_CHANGE_KEY).await?.map(|it| decode_stored(&it)).transpose()
}

pub(super) fn store_pending(record: &impl Encoded) -> Change {
    Change::DataPut { key: PENDING_CHANGE_KEY.into(), value: record.encode().to_bytes("") }
}

/// The difference between a stored group and its previous version.
#[derive(Default)]
pub(super) struct PendingChange {
    pub(super) before: Header,
    /// The version after an edit. Routers before protocol version 10 do not record it.
    pub(super) new_version: Option<String>,
    pub(super) added: BTreeSet<Jid>,
    pub(super) removed: BTreeSet<Jid>,
    /// The members whose name in rosters has changed.
    pub(super) renamed: BTreeSet<Jid>,
}

impl Encoded for PendingChange {
    fn encode(&self) -> Element {
        self.before.to_element("").with_optional("new-version", self.new_version.as_ref()).with_children([
            member_list("added", &self.added),
            member_list("removed", &self.removed),
            member_list("renamed", &self.renamed),
        ])
    }

    fn decode(record: &Element) -> Option<Self> {
        let list = |name| match record.child(NAMESPACE, name) {
            Some(members) => members_of(members).ok(),
            None => Some(BTreeSet::new()),
        };
        Some(Self {
            before: Header::parse(record),
            new_version: record.attribute("new-version").map(str::to_owned),
            added: list("added")?,
            removed: list("removed")?,
            renamed: list("renamed")?,
        })
    }
}

vesta_engine::encoded! {
    pub(crate) in NAMESPACE;
    /// `earlier` has the versions of bookmarks that clients may still show. That of a new bookmark has no recipients.
    /// Routers before protocol version 10 leave `latest` empty.
    #[derive(Default)]
    PendingBookmarks = "before" { earlier: Vec<Bookmark> = Children, latest: Vec<BookmarkEdit> = Children }
}

vesta_engine::encoded! {
    pub(crate) in NAMESPACE;
    /// The list's versions around its last edit, and the current form of the pending bookmarks that still exist.
    BookmarkEdit = "edit" { from: String = "from", to: String = "to", current: Vec<Bookmark> = Children }
}

impl PendingBookmarks {
    /// Adds a change, and returns the write that stores the record.
    pub(super) fn record(&mut self, before: &BookmarkList, after: &BookmarkList) -> Change {
        self.earlier.extend(before.differing_from(after).cloned());
        // A new bookmark has no earlier version, so it is recorded as one without recipients.
        let created = after.by_name.values().filter(|it| !before.contains(&it.name));
        self.earlier.extend(created.map(|it| Bookmark::new(it.name.clone(), it.target.clone())));
        let names = BTreeSet::from_iter(self.earlier.iter().map(|it| &it.name));
        let current = names.into_iter().filter_map(|name| after.by_name.get(name)).map(|it| Bookmark::clone(it));
        let from = before.version_text();
        let to = after.version_after(before);
        self.latest = vec![BookmarkEdit { from, to, current: current.collect() }];
        store_pending(self)
    }

    /// Applies the last edit to the cached list `known`. `None` if no edit is recorded, or if it was made to another
    /// version of the list.
    pub(super) fn apply_to(mut self, known: &BookmarkList) -> Option<BookmarkList> {
        let edit = self.latest.pop()?;
        if edit.from != known.version_text() {
            return None;
        }
        let mut by_name = known.by_name.clone();
        for bookmark in &self.earlier {
            by_name.remove(&bookmark.name);
        }
        by_name.extend(edit.current.into_iter().map(|it| (it.name.clone(), Arc::new(it))));
        Some(BookmarkList { version: Some(edit.to.into()), by_name })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::groups::bookmarks::Target;

    #[test]
    fn bookmark_record_applies_only_to_the_previous_version() {
        let list = |names: [&str; 2]| {
            let mut list = BookmarkList { version: Some(names.concat().into()), ..BookmarkList::default() };
            for name in names {
                list.insert(Bookmark::new(name.into(), Target::parse("https://example.com").unwrap())).unwrap();
            }
            list
        };
        let before = list(["a", "b"]);
        let after = list(["b", "c"]);
        let mut pending = PendingBookmarks::default();
        pending.record(&before, &after);
        let stored = PendingBookmarks::decode(&pending.encode()).unwrap();
        assert_eq!(stored.apply_to(&before).unwrap().by_name, after.by_name);
        assert!(pending.apply_to(&list(["a", "d"])).is_none());
    }
}
