//! The recently used part of a host's groups: accounts' memberships, headers, member lists, and the groups that are
//! shown to a group.
//!
//! A query returns `None` if it lacks an entry, and notes that in [`GroupIndex::missing`].

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use vesta_engine::roster::GroupView;
use vesta_xmpp::Jid;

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
    /// The groups that may be shared with a group, or with [`EVERYBODY`]. Their headers decide.
    shown_to: HashMap<String, Entry<BTreeSet<GroupId>>>,
    views: HashMap<Memberships, Arc<View>>,
    missing: Missing,
    last_generation: u64,
    additions: usize,
}

struct Entry<T> {
    value: T,
    is_used: bool,
}

impl<T> Entry<T> {
    fn new(value: T) -> Self {
        Self { value, is_used: true }
    }

    fn touch(&mut self) -> &T {
        self.is_used = true;
        &self.value
    }
}

#[derive(Clone)]
pub(super) struct KnownHeader {
    /// `None` if the group does not exist.
    pub(super) header: Option<Arc<Header>>,
    /// Whether the cached memberships match this version even if the router has missed announcements.
    pub(super) is_confirmed: bool,
    /// Changes when unknown members may have left.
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

/// Shared by the accounts that have the same memberships.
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
    let results: Option<Vec<T>> = Vec::from_iter(results).into_iter().collect();
    Some(results?.into_iter().flatten().collect())
}

/// Queries.
impl GroupIndex {
    /// The inner `None` means that the group does not exist.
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
        if self.header(id)?.is_none() {
            return Some(None);
        }
        let found = self.groups.get_mut(&id).map(|it| it.touch().clone());
        if found.is_none() {
            self.missing.groups.insert(id);
        }
        found.map(Some)
    }

    /// Those of the named groups that exist.
    pub(super) fn groups<'a>(&mut self, names: impl IntoIterator<Item = &'a String>) -> Option<Vec<LoadedGroup>> {
        join(names.into_iter().map(|name| self.group(name)))
    }

    fn memberships(&mut self, account: &Jid) -> Option<Memberships> {
        if self.has_no_groups {
            return Some(Memberships::default());
        }
        // The entry is valid only while each of its groups still has the generation in which the account was a member.
        let found = self.accounts.get_mut(account).map(|it| it.touch().clone()).filter(|groups| {
            groups.iter().all(|(id, seen)| self.headers.get_mut(id).is_some_and(|it| it.touch().generation == *seen))
        });
        if found.is_none() {
            self.accounts.remove(account);
            self.missing.accounts.insert(account.clone());
        }
        found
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
        Some(headers.filter(|it| it.sharing.viewers().any(|it| it == viewers)).map(|it| it.name.clone()).collect())
    }

    /// A local account's view. It needs the members of a hidden group only if they see the account.
    pub(super) fn view_of(&mut self, account: &Jid) -> Option<Arc<View>> {
        let memberships = self.memberships(account)?;
        if let Some(view) = self.views.get(&memberships) {
            return Some(view.clone());
        }
        let mut own = self.headers_of(account)?;
        let others = join(own.iter().map(|it| it.name.as_str()).chain([EVERYBODY]).map(|it| self.shown_to(it)))?;
        own.retain(|it| it.sharing != Sharing::Nobody);
        let shown = BTreeSet::from_iter(own.iter().map(|it| &it.name).chain(&others));
        let viewers = BTreeSet::from_iter(own.iter().flat_map(|it| it.sharing.viewer_groups().chain([&it.name])));
        let (shown, viewers) = self.groups(shown).zip(self.groups(viewers))?;
        self.additions += shown.len() + viewers.len();
        let rosters = |groups: &[LoadedGroup]| groups.iter().map(|it| it.roster.clone()).collect();
        let domain = own.iter().any(|it| it.sharing == Sharing::Everybody).then(|| self.host.clone());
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

    pub(super) fn account_count(&self) -> usize {
        self.accounts.len()
    }

    pub(super) fn take_missing(&mut self) -> Missing {
        let mut missing = std::mem::take(&mut self.missing);
        missing.accounts.retain(|it| !self.accounts.contains_key(it));
        missing.groups.retain(|it| !self.groups.contains_key(it));
        missing.shown_to.retain(|it| !self.shown_to.contains_key(it));
        missing
    }

    /// The groups' headers must be known.
    pub(super) fn put_account(&mut self, account: Jid, groups: BTreeSet<GroupId>) {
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
        let Some(known) = self.known(id) else { return };
        self.forget_accounts(members.keys());
        if let Some(group) = self.groups.get_mut(&id) {
            self.additions += members.len();
            group.value.edit(&self.host, header.clone(), members);
        }
        self.replace_header(id, KnownHeader { header: Some(header), is_confirmed, ..known });
    }

    fn replace_header(&mut self, id: GroupId, known: KnownHeader) {
        self.has_no_groups &= known.header.is_none();
        let new = known.header.clone();
        let old = self.headers.insert(id, Entry::new(known)).and_then(|it| it.value.header);
        for (header, is_shown) in [(old, false), (new, true)] {
            for viewers in header.iter().flat_map(|it| it.sharing.viewers()) {
                match self.shown_to.get_mut(viewers) {
                    Some(shown) if is_shown => shown.value.insert(id),
                    Some(shown) => shown.value.remove(&id),
                    None => continue,
                };
            }
        }
    }

    /// Also drops the views, which queries rebuild from memory.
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
        self.accounts.retain(|_, it| std::mem::take(&mut it.is_used));
        self.shown_to.retain(|_, it| std::mem::take(&mut it.is_used));
        self.groups.retain(|_, it| std::mem::take(&mut it.is_used) || Arc::strong_count(&it.value.roster) > 1);
        self.headers.retain(|id, it| std::mem::take(&mut it.is_used) || self.groups.contains_key(id));
    }
}
