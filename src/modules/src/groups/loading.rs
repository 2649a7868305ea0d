//! Fills a router's `GroupIndex` from the store: reads the entries that queries have lacked, and the changes to the
//! groups that are cached.
//!
//! A router learns of a change when the group's leader announces it, or later from the store's log of changed groups. A
//! cached header is *confirmed* once the cached memberships are known to match its version.
//!
//! A header is read before its members. They may thus be newer than the header, in which case its next version corrects
//! them.

use std::collections::{BTreeSet, HashMap};
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use vesta_engine::store::UNFINISHED_IMPORT_KEY;
use vesta_engine::{Store, StoreError};
use vesta_xmpp::BareJid;

use super::bookmarks::BookmarkList;
use super::bookmarks::list::VERSION_KEY;
use super::change::{PENDING_CHANGE_KEY, PendingBookmarks, PendingChange, read_pending};
use super::index::{ADDITIONS_PER_EVICTION, GroupIndex};
use super::stored::{
    ALL_ACCOUNTS_KEY, GROUP_KEY, GroupId, Header, LoadedGroup, MEMBER_KEY_PREFIX, MEMBER_KEYS, MemberChanges,
    member_key, parse_members, read_member_page, read_members, service_domain,
};
use crate::entity::{decode_stored, stored_values};

/// The keys of the header and of the pending change.
const HEADER_KEYS: Range<&str> = GROUP_KEY..MEMBER_KEY_PREFIX;
/// A range of keys that holds `import`, the marker of an unfinished import.
const IMPORT_KEYS: Range<&str> = UNFINISHED_IMPORT_KEY.."import!";

pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Why a header is read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    /// A query lacks it.
    Query,
    /// An administrator reads or edits the group.
    Command,
    /// The group's leader has announced a change.
    Announcement,
    /// The store's log lists a change, whose announcement the router may have missed.
    Log,
}

/// Updates an index. Only one may run at a time.
pub(super) struct GroupLoader<'a> {
    pub(super) store: &'a dyn Store,
    pub(super) host: &'a str,
    pub(super) index: &'a Mutex<GroupIndex>,
}

/// Collects the ids of the groups that the store has returned for each key.
fn ids_by_key(rows: Vec<(String, BareJid)>) -> HashMap<String, BTreeSet<GroupId>> {
    let mut found = HashMap::<_, BTreeSet<_>>::new();
    for (key, group) in rows {
        found.entry(key).or_default().extend(GroupId::of_address(&group));
    }
    found
}

impl GroupLoader<'_> {
    /// Empties the index.
    pub(super) async fn reset(&self) -> Result<(), StoreError> {
        let limit = 1;
        let first_group = self.store.data_by_account(&service_domain(self.host), GROUP_KEY, None, limit).await?;
        let has_no_groups = first_group.is_empty();
        *lock(self.index) = GroupIndex::new(self.host, has_no_groups);
        Ok(())
    }

    /// Reads the entries that queries have lacked, with one statement for each kind. Returns the number of member
    /// lists.
    pub(super) async fn read_missing(&self) -> Result<usize, StoreError> {
        lock(self.index).evict_after(ADDITIONS_PER_EVICTION);
        let mut missing = lock(self.index).take_missing();
        let service = service_domain(self.host);
        if !missing.accounts.is_empty() {
            missing.headers.extend(self.find_rules().await?);
        }
        let keys = Vec::from_iter(missing.accounts.iter().map(member_key));
        let viewers = Vec::from_iter(missing.shown_to);
        let mut own = ids_by_key(self.store.groups_with_keys(&service, &keys).await?);
        let mut shown = ids_by_key(self.store.groups_shown_to(&service, &viewers).await?);
        // An entry for an account or a viewer needs the headers of its groups, so those are read first.
        missing.headers.extend(own.values().chain(shown.values()).flatten());
        missing.headers.retain(|id| lock(self.index).known(*id).is_none());
        self.read_headers(&missing.headers, Cause::Query).await?;
        for (account, key) in missing.accounts.into_iter().zip(keys) {
            lock(self.index).put_account(account, own.remove(&key).unwrap_or_default());
        }
        for name in viewers {
            let groups = shown.remove(&name).unwrap_or_default();
            lock(self.index).put_shown_to(name, groups);
        }
        self.read_groups(&missing.groups).await?;
        Ok(missing.groups.len())
    }

    /// The host's rules. The first call reads them, and the changes to headers then keep them current.
    async fn find_rules(&self) -> Result<BTreeSet<GroupId>, StoreError> {
        if let Some(rules) = &lock(self.index).rules {
            return Ok(rules.clone());
        }
        let marked = stored_values(self.store, &service_domain(self.host), ALL_ACCOUNTS_KEY).await?;
        let mut rules = BTreeSet::from_iter(marked.iter().filter_map(|(group, _)| GroupId::of_address(group)));
        self.read_headers(&rules, Cause::Query).await?;
        let mut index = lock(self.index);
        rules.retain(|id| index.is_rule(*id));
        index.rules = Some(rules.clone());
        Ok(rules)
    }

    fn addresses(&self, ids: &BTreeSet<GroupId>) -> Result<Vec<BareJid>, StoreError> {
        let addresses: Option<_> = ids.iter().map(|id| id.address(self.host)).collect();
        addresses.ok_or_else(|| StoreError::Broken(format!("the domain {} is too long to have groups", self.host)))
    }

    /// Reads and caches all members of these groups. Skips a group without a cached header.
    async fn read_groups(&self, ids: &BTreeSet<GroupId>) -> Result<(), StoreError> {
        let addresses = self.addresses(ids)?;
        let mut stored = self.store.data_in_range(&addresses, MEMBER_KEYS).await?;
        for (id, address) in ids.iter().zip(&addresses) {
            let Some(header) = lock(self.index).known(*id).and_then(|it| it.header) else { continue };
            let members = parse_members(address, stored.remove(address).unwrap_or_default())?;
            let mut group = LoadedGroup::default();
            group.edit(self.host, header, members.into_iter().map(|(member, name)| (member, Some(name))));
            lock(self.index).put_group(*id, group);
        }
        Ok(())
    }

    /// Brings headers up to date, and the cached members and memberships with them.
    pub(super) async fn read_headers(&self, ids: &BTreeSet<GroupId>, cause: Cause) -> Result<(), StoreError> {
        let addresses = self.addresses(ids)?;
        let mut stored = self.store.data_in_range(&addresses, HEADER_KEYS).await?;
        // A group with an unfinished import is treated as missing. Only an administrator's command, and the
        // announcement of its change, see the group, so that it can be repaired.
        if matches!(cause, Cause::Query | Cause::Log) {
            let markers = self.store.data_in_range(&addresses, IMPORT_KEYS).await?;
            stored.retain(|group, _| markers.get(group).is_none_or(|it| it.is_empty()));
        }
        for (id, address) in ids.iter().zip(&addresses) {
            let values = stored.remove(address).unwrap_or_default();
            let header = values.get(GROUP_KEY).and_then(|it| Header::parse_or_report(address, it));
            // The group's leader reports a corrupt record when it publishes the change.
            let record = values.get(PENDING_CHANGE_KEY).map(|it| decode_stored(it).unwrap_or_default());
            self.apply_header(*id, address, header.map(Arc::new), record, cause).await?;
        }
        Ok(())
    }

    /// Brings one group's entries up to its stored `header`. `record` is its pending change, if it has one.
    async fn apply_header(
        &self,
        id: GroupId,
        address: &BareJid,
        header: Option<Arc<Header>>,
        record: Option<PendingChange>,
        cause: Cause,
    ) -> Result<(), StoreError> {
        let is_lookup = matches!(cause, Cause::Query | Cause::Command);
        // The log reveals changes that the router may have missed, so an unconfirmed header then counts as unknown.
        let known = lock(self.index).known(id).filter(|it| it.is_confirmed || cause != Cause::Log);
        match (known, header, record) {
            // The cached version is current.
            (Some(known), header, _) if known.header == header && (known.is_confirmed || is_lookup) => {}
            // A lookup reads an uncached group that has no pending change. Every router that leads a shard has been
            // told of this version, so no cached account is forgotten. Any other router finds the change in the log,
            // which is why the header stays unconfirmed.
            (None, header, None) if is_lookup => {
                let is_confirmed = false;
                lock(self.index).put_header(id, header, is_confirmed);
            }
            // The record leads from the cached version to the stored one, so only the difference is read.
            (Some(known), Some(header), Some(change))
                if known.header.as_deref() == Some(&change.before)
                    && change.new_version.as_ref() == Some(&header.version)
                    && change.before.is_rule == header.is_rule =>
            {
                let members = self.read_member_changes(id, address, change).await?;
                let is_confirmed = known.is_confirmed || !is_lookup;
                lock(self.index).edit(id, header, is_confirmed, members);
            }
            // The difference is unknown.
            (_, header, _) => self.replace_group(id, address, header).await?,
        }
        Ok(())
    }

    /// The users who have joined, left or been renamed in a change. Their names are read only if the group's members
    /// are cached.
    async fn read_member_changes(
        &self,
        id: GroupId,
        address: &BareJid,
        change: PendingChange,
    ) -> Result<MemberChanges, StoreError> {
        let written = &change.added | &change.renamed;
        let is_loaded = lock(self.index).has_members_of(id);
        let mut members: MemberChanges = if is_loaded {
            read_members(self.store, address, &written).await?
        } else {
            written.into_iter().map(|member| (member, Some(String::new()))).collect()
        };
        members.extend(change.removed.into_iter().map(|member| (member, None)));
        Ok(members)
    }

    /// Replaces a group's header when the changes to its members are unknown. Any cached account may have joined, so
    /// this drops the cached memberships of the group's members, or of all accounts if those are fewer.
    async fn replace_group(
        &self,
        id: GroupId,
        address: &BareJid,
        header: Option<Arc<Header>>,
    ) -> Result<(), StoreError> {
        let account_count = lock(self.index).account_count();
        let lists_members = header.as_ref().is_some_and(|it| !it.is_rule);
        let members = if lists_members && account_count > 0 {
            // One member more than there are cached accounts is enough to tell which are fewer.
            let from_start = "";
            read_member_page(self.store, address, from_start, account_count + 1).await?
        } else {
            Default::default()
        };
        let mut index = lock(self.index);
        if members.len() > account_count {
            index.forget_all_accounts()
        } else {
            index.forget_accounts(members.keys())
        }
        let is_confirmed = true;
        index.put_header(id, header, is_confirmed);
        Ok(())
    }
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
    use futures_util::FutureExt;
    use vesta_engine::testing::World;
    use vesta_xmpp::Jid;

    use super::*;
    use crate::groups::Sharing;
    use crate::groups::tests::{add_members, create_group, remove_members};
    use crate::transcript::{online_users, world};

    /// The index of a router that is told of no change.
    struct Router {
        world: World,
        index: Mutex<GroupIndex>,
    }

    impl Router {
        fn new() -> Self {
            let world = world("");
            online_users(&world, ["a", "b", "c", "d"]);
            create_group(&world, "Patients", Sharing::Nobody, &["a", "b"]);
            create_group(&world, "Doctors", Sharing::Groups(["Patients".into()].into()), &["c"]);
            create_group(&world, "Cooks", Sharing::Members, &["d"]);
            Self { world, index: Mutex::new(GroupIndex::new("example.com", false)) }
        }

        fn loader(&self) -> GroupLoader<'_> {
            GroupLoader { store: self.world.store(), host: "example.com", index: &self.index }
        }

        fn sees(&self, viewer: &str, member: &str) -> bool {
            let [viewer, member] = [viewer, member].map(|it| Jid::parse(&format!("{it}@example.com")).unwrap());
            loop {
                if let Some(view) = lock(&self.index).view_of(&viewer) {
                    return view.roster.shows(&member);
                }
                self.loader().read_missing().now_or_never().unwrap().unwrap();
            }
        }

        fn catch_up(&self, group: &str) {
            self.loader().read_headers(&[GroupId::of_name(group)].into(), Cause::Log).now_or_never().unwrap().unwrap();
        }

        fn loaded(&self) -> Vec<&str> {
            let names = ["Cooks", "Doctors", "Patients"].into_iter();
            names.filter(|it| lock(&self.index).has_members_of(GroupId::of_name(it))).collect()
        }
    }

    #[test]
    fn view_loads_only_visible_groups_and_only_once() {
        let router = Router::new();
        assert!(router.sees("a", "c"));
        assert_eq!(router.loaded(), ["Doctors"]);
        router.world.store().take_calls();
        assert!(!router.sees("a", "b"));
        assert!(router.world.store().take_calls().is_empty());
    }

    #[test]
    fn missed_change_is_applied_even_if_a_query_has_read_its_header() {
        let router = Router::new();
        assert!(!router.sees("d", "c"));
        add_members(&router.world, "Patients", &["d"]);
        assert!(router.sees("a", "c"));
        router.catch_up("Patients");
        assert!(router.sees("d", "c"));
        remove_members(&router.world, "Patients", &["a", "b", "d"]);
        router.catch_up("Patients");
        assert!(!router.sees("d", "c"));
    }

    #[test]
    fn unused_entries_are_evicted_and_read_again() {
        let router = Router::new();
        for (viewer, member) in [("a", "c"), ("d", "d")] {
            assert!(router.sees(viewer, member));
            lock(&router.index).evict_after(0);
        }
        assert_eq!(router.loaded(), ["Cooks"]);
        assert!(router.sees("a", "c"));
    }

    #[test]
    fn key_ranges_cover_the_record_and_the_import_marker() {
        assert!(HEADER_KEYS.contains(&PENDING_CHANGE_KEY) && IMPORT_KEYS.contains(&UNFINISHED_IMPORT_KEY));
    }
}
