//! A router's in-memory cache of one host's groups, which holds the recently used part: accounts' memberships, groups'
//! headers and member lists, and the groups that are shared with each group.
//!
//! The index does no I/O. A query that lacks an entry returns `None` and notes the entry in [`GroupIndex::missing`].
//! `loading` then reads the noted entries from the store, and the query runs again.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use vesta_engine::roster::GroupView;
use vesta_xmpp::Jid;

use super::membership::{Members, is_user_of};
use super::stored::{EVERYBODY, GroupId, Header, LoadedGroup, MemberChanges, Sharing};

/// After this many new accounts, groups and members, the entries that were not used meanwhile are evicted.
pub(super) const ADDITIONS_PER_EVICTION: usize = 500_000;

/// An account's groups, each with the [generation](KnownHeader::generation) in which the account was a member.
type Memberships = Arc<[(GroupId, u64)]>;

#[derive(Default)]
pub(super) struct GroupIndex {
    host: String,
    /// Whether the host is known to have no group, so that accounts need no entries.
    pub(super) has_no_groups: bool,
    accounts: HashMap<Jid, Entry<Memberships>>,
    headers: HashMap<GroupId, Entry<KnownHeader>>,
    /// Each of these also has an entry in `headers`.
    groups: HashMap<GroupId, Entry<LoadedGroup>>,
    /// By the name of a viewer group, or by [`EVERYBODY`]: the groups that may be shared with it. The store can list
    /// too many, so a query checks each group's header.
    shown_to: HashMap<String, Entry<BTreeSet<GroupId>>>,
    /// The groups that are rules. `None` until the first account is read. Each entry in `accounts` includes them.
    pub(super) rules: Option<BTreeSet<GroupId>>,
    views: HashMap<Memberships, Arc<View>>,
    missing: Missing,
    last_generation: u64,
    /// The number of accounts, groups and members that were added since the last eviction.
    additions: usize,
}

/// A cached value, and whether it has been used since the last eviction.
struct Entry<T> {
    value: T,
    is_used: bool,
}

impl<T> Entry<T> {
    fn new(value: T) -> Self {
        Self { value, is_used: true }
    }

    /// Marks the entry as used, and returns its value.
    fn touch(&mut self) -> &T {
        self.is_used = true;
        &self.value
    }

    /// Clears the mark for the next period between evictions, and returns whether the entry was used.
    fn take_used(&mut self) -> bool {
        std::mem::take(&mut self.is_used)
    }
}

/// A group's cached header.
#[derive(Clone)]
pub(super) struct KnownHeader {
    /// `None` if the group does not exist.
    pub(super) header: Option<Arc<Header>>,
    /// Whether the cached memberships are known to match this version of the group, even if the router has missed an
    /// announcement of a change. It is `false` for a header that a lookup has merely read.
    pub(super) is_confirmed: bool,
    /// Rises when members may have left the group and the router does not know which. That invalidates all cached
    /// memberships in this group.
    generation: u64,
}

/// The entries that queries have lacked.
#[derive(Default)]
pub(super) struct Missing {
    pub(super) accounts: BTreeSet<Jid>,
    pub(super) headers: BTreeSet<GroupId>,
    pub(super) groups: BTreeSet<GroupId>,
    pub(super) shown_to: BTreeSet<String>,
}

/// The groups that an account sees, and those that see it. Accounts with the same memberships share one view.
pub(super) struct View {
    pub(super) roster: Arc<GroupView>,
    other_domain_members: Vec<Arc<BTreeSet<Jid>>>,
}

impl View {
    pub(super) fn contacts_on_other_domains(&self) -> BTreeSet<Jid> {
        self.other_domain_members.iter().flat_map(|it| it.iter()).cloned().collect()
    }
}

/// Joins the results of queries. Runs them all, so that one read supplies everything that they lack.
fn join<T: IntoIterator>(results: impl Iterator<Item = Option<T>>) -> Option<Vec<T::Item>> {
    let all_results = Vec::from_iter(results);
    let mut joined = Vec::new();
    for result in all_results {
        joined.extend(result?);
    }
    Some(joined)
}

/// Queries.
impl GroupIndex {
    /// A group's header. The outer `None` means that it is not cached, and the inner one that the group does not exist.
    fn header(&mut self, id: GroupId) -> Option<Option<Arc<Header>>> {
        let found = self.headers.get_mut(&id).map(|it| it.touch().header.clone());
        if found.is_none() {
            self.missing.headers.insert(id);
        }
        found
    }

    /// Like [`GroupIndex::header`], with the members.
    pub(super) fn group(&mut self, name: &str) -> Option<Option<LoadedGroup>> {
        let id = GroupId::of_name(name);
        let Some(header) = self.header(id)? else { return Some(None) };
        if header.is_rule {
            return Some(Some(LoadedGroup::new(&self.host, header, BTreeSet::new())));
        }
        let found = self.groups.get_mut(&id).map(|it| it.touch().clone());
        if found.is_none() {
            self.missing.groups.insert(id);
        }
        found.map(Some)
    }

    /// Like [`GroupIndex::group`], with only the members.
    pub(super) fn members(&mut self, name: &str) -> Option<Option<Members>> {
        let group = self.group(name)?;
        Some(group.map(|group| {
            if group.header.is_rule { Members::AllAccounts(self.host.clone()) } else { Members::Listed(group.roster) }
        }))
    }

    /// Those of the named groups that exist.
    pub(super) fn groups<'a>(&mut self, names: impl IntoIterator<Item = &'a String>) -> Option<Vec<LoadedGroup>> {
        join(names.into_iter().map(|name| self.group(name)))
    }

    fn memberships(&mut self, account: &Jid) -> Option<Memberships> {
        if self.has_no_groups {
            return Some(Memberships::default());
        }
        let cached = self.accounts.get_mut(account).map(|it| it.touch().clone());
        if let Some(memberships) = cached
            && self.touch_and_validate(&memberships)
        {
            return Some(memberships);
        }
        self.accounts.remove(account);
        self.missing.accounts.insert(account.clone());
        None
    }

    /// Whether each group still has the generation in which the account was a member. Marks the headers that it checks
    /// as used.
    fn touch_and_validate(&mut self, memberships: &Memberships) -> bool {
        for (id, generation) in memberships.iter() {
            let Some(entry) = self.headers.get_mut(id) else { return false };
            if entry.touch().generation != *generation {
                return false;
            }
        }
        true
    }

    /// The groups that an account is in.
    pub(super) fn headers_of(&mut self, account: &Jid) -> Option<Vec<Arc<Header>>> {
        join(self.memberships(account)?.iter().map(|(id, _)| self.header(*id)))
    }

    /// The names of the groups that are shared with the group `viewers`, or with [`EVERYBODY`].
    pub(super) fn shown_to(&mut self, viewers: &str) -> Option<Vec<String>> {
        if self.has_no_groups {
            return Some(Vec::new());
        }
        let found = self.shown_to.get_mut(viewers).map(|it| it.touch().clone());
        if found.is_none() {
            self.missing.shown_to.insert(viewers.to_owned());
        }
        let headers = join(found?.into_iter().map(|id| self.header(id)))?.into_iter();
        let shared = headers.filter(|header| header.sharing.viewers().any(|name| name == viewers));
        Some(shared.map(|header| header.name.clone()).collect())
    }

    /// A local account's view. It needs the members of a hidden group only if they see the account.
    pub(super) fn view_of(&mut self, account: &Jid) -> Option<Arc<View>> {
        let memberships = self.memberships(account)?;
        if let Some(view) = self.views.get(&memberships) {
            return Some(view.clone());
        }
        let mut own = self.headers_of(account)?;
        // The account also sees the groups that are shared with one of its own groups, or with everybody.
        let as_viewer = own.iter().map(|it| it.name.as_str()).chain([EVERYBODY]);
        let others = join(as_viewer.map(|name| self.shown_to(name)))?;
        own.retain(|it| it.sharing != Sharing::Nobody);
        let shown_names = BTreeSet::from_iter(own.iter().map(|it| &it.name).chain(&others));
        let viewer_names = BTreeSet::from_iter(own.iter().flat_map(|it| it.sharing.viewer_groups().chain([&it.name])));
        // Both queries run before either can fail, so that one read supplies everything that they lack.
        let shown = self.groups(shown_names);
        let viewers = self.groups(viewer_names);
        let shown = shown?;
        let viewers = viewers?;
        self.additions += shown.len() + viewers.len();
        let rosters = |groups: &[LoadedGroup]| groups.iter().map(|it| it.roster.clone()).collect();
        let is_seen_by_everybody =
            own.iter().any(|it| it.sharing == Sharing::Everybody) || viewers.iter().any(|it| it.header.is_rule);
        let domain = is_seen_by_everybody.then(|| self.host.clone());
        let view = Arc::new(View {
            roster: Arc::new(GroupView::new(rosters(&shown), rosters(&viewers), domain)),
            other_domain_members: shown.into_iter().map(|it| it.other_domains).filter(|it| !it.is_empty()).collect(),
        });
        self.views.insert(memberships, view.clone());
        Some(view)
    }
}

/// Updates.
impl GroupIndex {
    pub(super) fn new(host: &str, has_no_groups: bool) -> Self {
        Self { host: host.to_owned(), has_no_groups, ..Self::default() }
    }

    pub(super) fn known(&self, id: GroupId) -> Option<KnownHeader> {
        self.headers.get(&id).map(|it| it.value.clone())
    }

    pub(super) fn has_members_of(&self, id: GroupId) -> bool {
        self.groups.contains_key(&id)
    }

    pub(super) fn is_rule(&self, id: GroupId) -> bool {
        self.known(id).and_then(|it| it.header).is_some_and(|header| header.is_rule)
    }

    pub(super) fn account_count(&self) -> usize {
        self.accounts.len()
    }

    /// Takes the notes of missing entries, except for those that have been read since.
    pub(super) fn take_missing(&mut self) -> Missing {
        let mut missing = std::mem::take(&mut self.missing);
        missing.accounts.retain(|it| !self.accounts.contains_key(it));
        missing.groups.retain(|it| !self.groups.contains_key(it) && !self.is_rule(*it));
        missing.shown_to.retain(|it| !self.shown_to.contains_key(it));
        missing
    }

    /// Caches the memberships of an account that `groups` list. The headers of those and of the rules must be known.
    pub(super) fn put_account(&mut self, account: Jid, mut groups: BTreeSet<GroupId>) {
        if is_user_of(&self.host, &account) {
            groups.extend(self.rules.iter().flatten());
        }
        self.additions += 1 + groups.len();
        let memberships = groups.into_iter().map(|id| (id, self.known(id).map_or(0, |it| it.generation))).collect();
        self.accounts.insert(account, Entry::new(memberships));
    }

    pub(super) fn put_shown_to(&mut self, viewers: String, groups: BTreeSet<GroupId>) {
        self.additions += 1 + groups.len();
        self.shown_to.insert(viewers, Entry::new(groups));
    }

    pub(super) fn put_group(&mut self, id: GroupId, group: LoadedGroup) {
        self.additions += group.members().len();
        self.groups.insert(id, Entry::new(group));
    }

    /// Sets a header whose members are unknown. The accounts that were in the group become invalid.
    pub(super) fn put_header(&mut self, id: GroupId, header: Option<Arc<Header>>, is_confirmed: bool) {
        self.additions += 1;
        self.last_generation += 1;
        self.groups.remove(&id);
        self.replace_header(id, KnownHeader { header, is_confirmed, generation: self.last_generation });
    }

    /// Advances a known group by one version.
    pub(super) fn edit(&mut self, id: GroupId, header: Arc<Header>, is_confirmed: bool, members: MemberChanges) {
        // A group that is not cached has no entry to update.
        let Some(known) = self.known(id) else { return };
        self.forget_accounts(members.keys());
        if let Some(group) = self.groups.get_mut(&id) {
            self.additions += members.len();
            group.value.edit(&self.host, header.clone(), members);
        }
        self.replace_header(id, KnownHeader { header: Some(header), is_confirmed, ..known });
    }

    /// Sets a group's header, and moves the group from its old viewers' entries in `shown_to` to those of its new ones.
    fn replace_header(&mut self, id: GroupId, known: KnownHeader) {
        if known.header.is_some() {
            self.has_no_groups = false;
        }
        self.update_rules(id, known.header.as_ref().is_some_and(|header| header.is_rule));
        let new = known.header.clone();
        let old = self.headers.insert(id, Entry::new(known)).and_then(|it| it.value.header);
        if let Some(old) = old {
            for viewers in old.sharing.viewers() {
                if let Some(shown) = self.shown_to.get_mut(viewers) {
                    shown.value.remove(&id);
                }
            }
        }
        if let Some(new) = new {
            for viewers in new.sharing.viewers() {
                if let Some(shown) = self.shown_to.get_mut(viewers) {
                    shown.value.insert(id);
                }
            }
        }
    }

    /// Records whether a group is a rule. A change concerns all cached accounts.
    fn update_rules(&mut self, id: GroupId, is_rule: bool) {
        let Some(rules) = &mut self.rules else { return };
        let has_changed = if is_rule { rules.insert(id) } else { rules.remove(&id) };
        if has_changed {
            self.forget_all_accounts();
        }
    }

    /// Drops these accounts' memberships. Also drops all views, which queries rebuild from memory.
    pub(super) fn forget_accounts<'a>(&mut self, accounts: impl Iterator<Item = &'a Jid>) {
        self.views = HashMap::new();
        for account in accounts {
            self.accounts.remove(account);
        }
    }

    pub(super) fn forget_all_accounts(&mut self) {
        self.accounts = Default::default();
        self.views = Default::default();
    }

    /// If there have been this many additions since the last eviction, evicts the entries that were not used meanwhile.
    /// Keeps the members that a room, a rule or an online account holds, because evicting them would free nothing.
    pub(super) fn evict_after(&mut self, additions: usize) {
        if self.additions < additions {
            return;
        }
        self.additions = Default::default();
        self.views = Default::default();
        self.accounts.retain(|_, it| it.take_used());
        self.shown_to.retain(|_, it| it.take_used());
        self.groups.retain(|_, it| it.take_used() || Arc::strong_count(&it.value.roster) > 1);
        self.headers.retain(|id, it| it.take_used() || self.groups.contains_key(id));
    }
}
