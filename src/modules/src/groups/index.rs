//! All groups of one virtual host, indexed by member and by viewer.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use vesta_engine::roster::{Audience, GroupView};
use vesta_xmpp::Jid;

use super::stored::{LoadedGroup, Sharing};

type Name = Arc<str>;

#[derive(Default)]
pub(super) struct GroupIndex {
    host: String,
    groups: BTreeMap<Name, LoadedGroup>,
    /// Each member's groups, sorted.
    memberships: HashMap<Jid, Vec<Name>>,
    /// The groups that are shared with each group.
    shown_to_group: HashMap<String, BTreeSet<Name>>,
    shown_to_everybody: BTreeSet<Name>,
    /// The members of shared groups who are on other domains, by group.
    other_domain_members: BTreeMap<Name, Vec<Jid>>,
    /// The views built since the last change, one for each combination of memberships.
    views: HashMap<Vec<Name>, Arc<GroupView>>,
}

impl GroupIndex {
    pub(super) fn new(host: &str) -> Self {
        Self { host: host.to_owned(), ..Self::default() }
    }

    pub(super) fn get(&self, name: &str) -> Option<&LoadedGroup> {
        self.groups.get(name)
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &Name> {
        self.groups.keys()
    }

    /// Adds, replaces or removes a group.
    pub(super) fn put(&mut self, name: &str, group: Option<LoadedGroup>) {
        let (name, old) = self.groups.remove_entry(name).unwrap_or_else(|| (name.into(), LoadedGroup::default()));
        let new = group.clone().unwrap_or_default();
        for member in old.members().symmetric_difference(new.members()) {
            let names = self.memberships.entry(member.clone()).or_default();
            match names.binary_search(&name) {
                Ok(_) if names.len() == 1 => drop(self.memberships.remove(member)),
                Ok(at) => drop(names.remove(at)),
                Err(at) => names.insert(at, name.clone()),
            }
        }
        for viewers in old.header.sharing.viewer_groups() {
            if self.shown_to_group.get_mut(viewers).is_some_and(|shown| shown.remove(&name) && shown.is_empty()) {
                self.shown_to_group.remove(viewers);
            }
        }
        for viewers in new.header.sharing.viewer_groups() {
            self.shown_to_group.entry(viewers.clone()).or_default().insert(name.clone());
        }
        match new.header.sharing {
            Sharing::Everybody => self.shown_to_everybody.insert(name.clone()),
            _ => self.shown_to_everybody.remove(&name),
        };
        let others = Vec::from_iter(
            new.members().iter().filter(|it| !new.roster.is_hidden && it.domain() != self.host).cloned(),
        );
        match others.is_empty() {
            true => self.other_domain_members.remove(&name),
            false => self.other_domain_members.insert(name.clone(), others),
        };
        self.groups.extend(group.map(|group| (name, group)));
        self.views.clear();
    }

    pub(super) fn membership_names(&self, member: &Jid) -> &[Name] {
        self.memberships.get(member.bare_str()).map_or(&[], Vec::as_slice)
    }

    pub(super) fn groups_of(&self, member: &Jid) -> impl Iterator<Item = &LoadedGroup> {
        self.membership_names(member).iter().filter_map(|name| self.get(name))
    }

    /// The groups that are shared with the group `viewers`.
    pub(super) fn shown_to(&self, viewers: &str) -> impl Iterator<Item = &LoadedGroup> {
        self.shown_to_group.get(viewers).into_iter().flatten().filter_map(|name| self.get(name))
    }

    /// The groups that a local account sees, by name.
    fn shown_to_account(&self, account: &Jid) -> BTreeMap<&str, &LoadedGroup> {
        let through_groups = self.membership_names(account).iter().flat_map(|name| self.shown_to(name));
        let public = self.shown_to_everybody.iter().filter_map(|name| self.get(name));
        let own = self.membership_names(account).iter().filter_map(|name| self.get(name));
        own.chain(through_groups)
            .chain(public)
            .filter(|it| !it.roster.is_hidden)
            .map(|it| (it.header.name.as_str(), it))
            .collect()
    }

    /// The members on other domains whom a local account sees.
    pub(super) fn contacts_on_other_domains(&self, account: &Jid) -> BTreeSet<Jid> {
        if self.other_domain_members.is_empty() {
            return BTreeSet::new();
        }
        self.shown_to_account(account)
            .into_keys()
            .filter_map(|name| self.other_domain_members.get(name))
            .flatten()
            .cloned()
            .collect()
    }

    /// Everybody who sees this version of a group.
    pub(super) fn audience(&self, group: &LoadedGroup) -> Audience {
        let mut audience = match group.header.sharing {
            Sharing::Nobody => return Audience::default(),
            Sharing::Everybody => Audience::of_domain(&self.host),
            Sharing::Members | Sharing::Groups(_) => Audience::default(),
        };
        let others = group.header.sharing.viewer_groups().filter(|name| **name != group.header.name);
        audience.extend(others.filter_map(|name| self.get(name)).chain([group]).flat_map(LoadedGroup::members));
        audience
    }

    /// A local account's view.
    pub(super) fn view_of(&mut self, account: &Jid) -> Arc<GroupView> {
        if let Some(view) = self.views.get(self.membership_names(account)) {
            return view.clone();
        }
        let own = || self.groups_of(account).filter(|it| !it.roster.is_hidden).map(|it| &it.header);
        let viewers = BTreeSet::from_iter(own().flat_map(|it| it.sharing.viewer_groups().chain([&it.name])));
        let view = Arc::new(GroupView::new(
            self.shown_to_account(account).into_values().map(|it| it.roster.clone()).collect(),
            viewers.into_iter().filter_map(|name| self.get(name)).map(|it| it.roster.clone()).collect(),
            own().any(|it| it.sharing == Sharing::Everybody).then(|| self.host.clone()),
        ));
        self.views.insert(self.membership_names(account).to_vec(), view.clone());
        view
    }
}
