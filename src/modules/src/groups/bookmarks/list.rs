//! A host's bookmarks and their stored form: a version, one value per bookmark, and one value per account that
//! bookmarks name.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use vesta_engine::shard_request::Encoded;
use vesta_engine::store::Change;
use vesta_engine::{Store, StoreError};
use vesta_notice::Notice;
use vesta_xmpp::{BareJid, Element, Jid};

use super::Bookmark;
use crate::entity::{hash_name, service_address};
use crate::groups::requests::NAMESPACE;
use crate::groups::stored::SUBDOMAIN;
use crate::paging::escaped_size;

pub(crate) const ENTITY_NAME: &str = "bookmarks";
pub(crate) const VERSION_KEY: &str = "bookmarks:version";
const KEY_PREFIX: &str = "bookmarks:";
const ENTRY_KEY_PREFIX: &str = "bookmarks:entry:";
const ACCOUNT_KEY_PREFIX: &str = "bookmarks:account:";
/// An account that gets all of a host's bookmarks must be able to read them in one stanza.
const LIST_BYTES_MAX: u64 = 512 << 10;
/// The approximate size of the XML around a bookmark's name and address.
const MARKUP_BYTES: u64 = 150;

/// The address of the entity that holds a host's shared bookmarks.
pub fn bookmarks_address(host: &str) -> Option<BareJid> {
    service_address(Some(ENTITY_NAME), SUBDOMAIN, host)
}

/// The key ends in the address, so the value is a [grant](vesta_engine::grants).
pub(crate) fn account_key(account: &Jid) -> String {
    [ACCOUNT_KEY_PREFIX, account.as_str()].concat()
}

fn size_in_clients(bookmark: &Bookmark) -> u64 {
    MARKUP_BYTES + escaped_size([bookmark.display_name(), bookmark.target.as_str()])
}

/// The shared bookmarks of one host.
#[derive(Clone, Debug, Default)]
pub struct BookmarkList {
    /// The stored version that was read.
    pub(crate) version: Option<Bytes>,
    pub(crate) by_name: BTreeMap<String, Arc<Bookmark>>,
}

impl BookmarkList {
    /// Whether a bookmark has this name.
    pub fn contains(&self, name: &str) -> bool {
        self.by_name.contains_key(name)
    }

    /// Adds a bookmark, or replaces the one of the same name.
    ///
    /// # Errors
    /// The bookmark is invalid, or the list is full.
    pub fn insert(&mut self, bookmark: Bookmark) -> Result<(), Notice> {
        bookmark.check()?;
        let others = self.by_name.values().filter(|it| it.name != bookmark.name);
        let size_of_others: u64 = others.map(|it| size_in_clients(it)).sum();
        if size_of_others + size_in_clients(&bookmark) > LIST_BYTES_MAX {
            return Err(notice!("bookmark-list-full", "a domain's shared bookmarks can take at most 512 KiB"));
        }
        self.by_name.insert(bookmark.name.clone(), Arc::new(bookmark));
        Ok(())
    }

    /// The bookmarks of an account that is in `groups`, one per target. Among several, the first with autojoin wins.
    pub(crate) fn for_account(&self, account: &Jid, groups: &[Arc<str>]) -> Vec<Arc<Bookmark>> {
        let applies = |it: &&Arc<Bookmark>| {
            it.is_for_everybody
                || it.accounts.contains(account)
                || groups.iter().any(|name| it.groups.contains(&**name))
        };
        let mut found = Vec::from_iter(self.by_name.values().filter(applies).cloned());
        // `false` sorts first, so a bookmark with autojoin leads those of its target, and survives the deduplication.
        found.sort_by(|one, other| (one.target.as_str(), !one.autojoin).cmp(&(other.target.as_str(), !other.autojoin)));
        found.dedup_by(|one, other| one.target == other.target);
        found
    }

    /// Reads the list from the values of `entity`. A corrupt value is logged and skipped.
    pub(crate) async fn read(store: &dyn Store, entity: &BareJid) -> Result<Self, StoreError> {
        let mut values = store.data_with_prefix(entity, KEY_PREFIX).await?;
        let mut list = Self::default();
        // An account's value refers to bookmarks, so those come first.
        values.sort_by_key(|(key, _)| key.starts_with(ACCOUNT_KEY_PREFIX));
        for (key, value) in values {
            let outcome = list.add_stored_value(&key, value);
            if outcome.is_none() {
                tracing::error!(%entity, key, "skipping a corrupt shared bookmark; create it again");
            }
        }
        Ok(list)
    }

    /// Adds the version, a bookmark, or an account's references to bookmarks. Returns `None` if the value is corrupt.
    fn add_stored_value(&mut self, key: &str, value: Bytes) -> Option<()> {
        if key == VERSION_KEY {
            self.version = Some(value);
        } else if key.starts_with(ENTRY_KEY_PREFIX) {
            let bookmark = Bookmark::decode(&Element::parse(&value).ok()?)?;
            self.by_name.insert(bookmark.name.clone(), Arc::new(bookmark));
        } else if let Some(account) = key.strip_prefix(ACCOUNT_KEY_PREFIX) {
            let account = Jid::from_prepared(account).ok()?;
            for reference in Element::parse(&value).ok()?.children() {
                if let Some(bookmark) = self.by_name.get_mut(reference.attribute("name")?) {
                    Arc::make_mut(bookmark).accounts.insert(account.clone());
                }
            }
        }
        Some(())
    }

    /// The bookmarks that `other` lacks, or has in another form.
    pub(crate) fn differing_from(&self, other: &Self) -> impl Iterator<Item = &Bookmark> {
        self.by_name.values().filter(|it| other.by_name.get(&it.name) != Some(*it)).map(|it| &**it)
    }

    pub(crate) fn version_text(&self) -> String {
        String::from_utf8_lossy(self.version.as_deref().unwrap_or_default()).into_owned()
    }

    /// The version with which this list replaces `before`: a hash of the old version and of the changed bookmarks.
    pub(crate) fn version_after(&self, before: &Self) -> String {
        let old_forms = Vec::from_iter(before.differing_from(self));
        let new_forms = Vec::from_iter(self.differing_from(before));
        let difference = [old_forms, new_forms];
        hash_name(&format!("{:?} {difference:?}", before.version))
    }

    /// Builds the values to store, by key: one for each bookmark that differs from `other`, and one for each of
    /// `accounts` that lists the bookmarks which name it.
    fn to_stored_values(&self, other: &Self, accounts: &BTreeSet<Jid>) -> BTreeMap<String, Element> {
        let entry =
            |it: &Bookmark| ([ENTRY_KEY_PREFIX, &hash_name(&it.name)].concat(), it.to_element_without_accounts());
        let mut values = BTreeMap::from_iter(self.differing_from(other).map(entry));
        for (name, bookmark) in &self.by_name {
            for account in bookmark.accounts.intersection(accounts) {
                let names = values.entry(account_key(account)).or_insert_with(|| Element::new(NAMESPACE, "bookmarks"));
                names.push(Element::new(NAMESPACE, "bookmark").with("name", name));
            }
        }
        values
    }

    /// The changes that turn the stored list `before` into this one. The version comes last, so routers ignore a
    /// half-imported list.
    pub fn changes_since(&self, before: &Self) -> Vec<Change> {
        let changed = before.differing_from(self).chain(self.differing_from(before));
        let accounts = changed.flat_map(|it| &it.accounts).cloned().collect();
        let mut old = before.to_stored_values(self, &accounts);
        let mut changes = Vec::new();
        for (key, value) in self.to_stored_values(before, &accounts) {
            let old_value = old.remove(&key);
            if old_value.as_ref() != Some(&value) {
                changes.push(Change::DataPut { key, value: value.to_bytes("") });
            }
        }
        // The old values that are left have no counterpart in this list.
        changes.extend(old.into_keys().map(|key| Change::DataRemove { key }));
        changes.push(Change::DataPut { key: VERSION_KEY.into(), value: self.version_after(before).into() });
        changes
    }
}
