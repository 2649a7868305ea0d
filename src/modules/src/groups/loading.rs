//! Reads the differences between the store and a router's copy of the groups and bookmarks.
//!
//! A header is read before its members. They may thus be newer than the header, in which case its next version corrects them.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use futures_util::future::try_join_all;
use vesta_engine::store::{GroupChanges, UNFINISHED_IMPORT_KEY};
use vesta_engine::{Store, StoreError};
use vesta_management::call::parse_properties;
use vesta_xmpp::{BareJid, Jid};

use super::bookmarks::BookmarkList;
use super::bookmarks::list::VERSION_KEY;
use super::change::{PENDING_CHANGE_KEY, PendingBookmarks, PendingChange, read_pending};
use super::index::GroupIndex;
use super::stored::{GROUP_KEY, Header, MEMBER_KEY_PREFIX, find_description, member_key, parse_members};
use crate::entity::{decode_stored, parse_stored_xml};

const GROUPS_PER_READ: usize = 1_000;
const CONCURRENT_READS_MAX: usize = 32;
/// The keys of the header and of the pending change.
const HEADER_KEYS: Range<&str> = GROUP_KEY..MEMBER_KEY_PREFIX;
/// The keys of the members, and [`UNFINISHED_IMPORT_KEY`].
const MEMBER_KEYS: Range<&str> = MEMBER_KEY_PREFIX.."import:";

pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Updates an index. Only one may run at a time. Its methods return the number of groups that they have loaded.
pub(super) struct GroupLoader<'a> {
    pub(super) store: &'a dyn Store,
    pub(super) index: &'a Mutex<GroupIndex>,
    /// Whether a group is loaded before its import has ended, so that an administrator can repair it.
    pub(super) accepts_unfinished_import: bool,
}

impl GroupLoader<'_> {
    pub(super) async fn apply_log(&self, changes: &GroupChanges) -> Result<usize, StoreError> {
        let (mut addresses, mut count) = (Vec::from_iter(changes.entities.keys().cloned()), 0);
        if changes.is_full_list {
            addresses.extend(lock(self.index).addresses().filter(|it| !changes.entities.contains_key(*it)).cloned());
        }
        for batch in addresses.chunks(GROUPS_PER_READ) {
            count += self.read_if_changed(batch).await?;
        }
        for (group, notes) in &changes.entities {
            match parse_properties(notes.as_deref().unwrap_or("{}")) {
                Ok(notes) => lock(self.index).set_description(group, find_description(&notes.properties).into()),
                Err(error) => tracing::error!(%group, %error, "skipping a group's corrupt properties; set them again"),
            }
        }
        Ok(count)
    }

    pub(super) async fn read_if_changed(&self, groups: &[BareJid]) -> Result<usize, StoreError> {
        let (mut stored, mut outdated, mut count) =
            (self.store.data_in_range(groups, HEADER_KEYS).await?, BTreeMap::new(), 0);
        for address in groups {
            let values = stored.remove(address).unwrap_or_default();
            let Some(header) = values.get(GROUP_KEY).and_then(|it| parse_header(address, it)) else {
                lock(self.index).remove(address);
                continue;
            };
            let known = lock(self.index).get(&header.name).map(|it| it.header.clone());
            if known.as_ref() == Some(&header) {
                continue;
            }
            count += 1;
            // The group's leader reports a corrupt record when it publishes the change.
            match values.get(PENDING_CHANGE_KEY).map(|it| decode_stored::<PendingChange>(it)) {
                Some(Ok(it))
                    if known.as_ref() == Some(&it.before) && it.new_version.as_ref() == Some(&header.version) =>
                {
                    let members = self.read_changed_members(address, it).await?;
                    lock(self.index).update(address, header, members);
                }
                _ => drop(outdated.insert(address.clone(), header)),
            }
        }
        self.read_all_members(outdated).await?;
        Ok(count)
    }

    async fn read_changed_members(
        &self,
        group: &BareJid,
        change: PendingChange,
    ) -> Result<Vec<(Jid, Option<String>)>, StoreError> {
        let mut members = Vec::from_iter(change.removed.into_iter().map(|it| (it, None)));
        for batch in Vec::from_iter(&change.added | &change.renamed).chunks(CONCURRENT_READS_MAX) {
            let keys = Vec::from_iter(batch.iter().map(member_key));
            let names = try_join_all(Vec::from_iter(keys.iter().map(|key| self.store.data(group, key)))).await?;
            let names = names.into_iter().map(|name| name.map(|it| String::from_utf8_lossy(&it).into_owned()));
            members.extend(batch.iter().cloned().zip(names));
        }
        Ok(members)
    }

    async fn read_all_members(&self, headers: BTreeMap<BareJid, Header>) -> Result<(), StoreError> {
        let mut stored = self.store.data_in_range(&Vec::from_iter(headers.keys().cloned()), MEMBER_KEYS).await?;
        for (address, mut header) in headers {
            let values = stored.remove(&address).unwrap_or_default();
            if values.contains_key(UNFINISHED_IMPORT_KEY) {
                if !self.accepts_unfinished_import {
                    lock(self.index).remove(&address);
                    continue;
                }
                // The import may add members under the same version.
                header.version.clear();
            }
            let members = parse_members(&address, values)?;
            lock(self.index).put(&address, header, members);
        }
        Ok(())
    }
}

fn parse_header(group: &BareJid, value: &Bytes) -> Option<Header> {
    let report = |error| tracing::error!(%group, %error, "skipping a corrupt group; restore it from a backup");
    parse_stored_xml(value).map(|it| Header::parse(&it)).map_err(report).ok()
}

/// The stored bookmarks. Reads them all only if `known` is neither the current version nor the previous one.
pub(super) async fn read_bookmarks(
    store: &dyn Store,
    entity: &BareJid,
    known: Arc<BookmarkList>,
) -> Result<Arc<BookmarkList>, StoreError> {
    let version = store.data(entity, VERSION_KEY).await?;
    if version == known.version {
        return Ok(known);
    }
    let edited = read_pending::<PendingBookmarks>(store, entity).await?.and_then(|it| it.apply_to(&known));
    match edited.filter(|it| it.version == version) {
        Some(list) => Ok(Arc::new(list)),
        None => BookmarkList::read(store, entity).await.map(Arc::new),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_ranges_cover_the_record_and_the_import_marker() {
        assert!(HEADER_KEYS.contains(&PENDING_CHANGE_KEY) && MEMBER_KEYS.contains(&UNFINISHED_IMPORT_KEY));
    }
}
