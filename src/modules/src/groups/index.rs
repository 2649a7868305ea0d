//! All groups of one virtual host, indexed by member and by viewer.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::ops::Bound;
use std::sync::Arc;

use vesta_engine::roster::{Audience, GroupView};
use vesta_xmpp::{BareJid, Jid};

use super::stored::{Header, LoadedGroup, Sharing};

type Name = Arc<str>;

#[derive(Default)]
pub(super) struct GroupIndex {
    host: String,
    groups: BTreeMap<Name, LoadedGroup>,
    names_by_address: HashMap<BareJid, Name>,
    descriptions: HashMap<Name, String>,
    /// Each member's groups, sorted.
    memberships: HashMap<Jid, Vec<Name>>,
    /// The groups that are shared with each group.
    shown_to_group: HashMap<String, BTreeSet<Name>>,
    shown_to_everybody: BTreeSet<Name>,
    /// The members who are on other domains, by group.
    other_domain_members: BTreeMap<Name, BTreeSet<Jid>>,
    views: Views,
}

/// The views that have been built, one for each combination of memberships.
#[derive(Default)]
struct Views {
    by_memberships: HashMap<Arc<[Name]>, Arc<GroupView>>,
    /// The combinations that contain each group.
    keys_by_group: HashMap<Name, HashSet<Arc<[Name]>>>,
}

impl Views {
    fn insert(&mut self, memberships: Arc<[Name]>, view: Arc<GroupView>) {
        for name in memberships.iter() {
            self.keys_by_group.entry(name.clone()).or_default().insert(memberships.clone());
        }
        self.by_memberships.insert(memberships, view);
    }

    fn remove(&mut self, memberships: &[Name]) {
        if self.by_memberships.remove(memberships).is_none() {
            return;
        }
        for name in memberships {
            if self.keys_by_group.get_mut(name).is_some_and(|keys| keys.remove(memberships) && keys.is_empty()) {
                self.keys_by_group.remove(name);
            }
        }
    }

    fn remove_for_members_of(&mut self, group: &str) {
        self.keys_by_group.remove(group).into_iter().flatten().for_each(|memberships| self.remove(&memberships));
    }
}

impl GroupIndex {
    pub(super) fn new(host: &str) -> Self {
        Self { host: host.to_owned(), ..Self::default() }
    }

    pub(super) fn get(&self, name: &str) -> Option<&LoadedGroup> {
        self.groups.get(name)
    }

    pub(super) fn addresses(&self) -> impl ExactSizeIterator<Item = &BareJid> {
        self.names_by_address.keys()
    }

    /// The groups from the name `start` on, in order, each with its description.
    pub(super) fn list_from(&self, start: &str) -> impl Iterator<Item = (&LoadedGroup, &str)> {
        let groups = self.groups.range::<str, _>((Bound::Included(start), Bound::Unbounded));
        groups.map(|(name, group)| (group, self.descriptions.get(name).map_or("", String::as_str)))
    }

    pub(super) fn set_description(&mut self, address: &BareJid, text: String) {
        self.descriptions.extend(self.names_by_address.get(address).map(|name| (name.clone(), text)));
    }

    /// Adds or replaces a group.
    pub(super) fn put(&mut self, address: &BareJid, header: Header, members: BTreeMap<Jid, String>) {
        let known = self.get(&header.name).into_iter().flat_map(LoadedGroup::members);
        let mut changes = Vec::from_iter(known.filter(|it| !members.contains_key(*it)).map(|it| (it.clone(), None)));
        changes.extend(members.into_iter().map(|(member, name)| (member, Some(name))));
        self.update(address, header, changes);
    }

    pub(super) fn remove(&mut self, address: &BareJid) {
        let Some(name) = self.names_by_address.get(address).cloned() else { return };
        self.put(address, Header { name: name.to_string(), ..Header::default() }, BTreeMap::new());
        self.groups.remove(&name);
        self.descriptions.remove(&name);
        self.names_by_address.remove(address);
    }

    /// Sets a group's header and some of its members. Each comes with its name in rosters, or with `None` if it has left.
    pub(super) fn update(&mut self, address: &BareJid, header: Header, members: Vec<(Jid, Option<String>)>) {
        let known = self.groups.remove_entry(header.name.as_str());
        let (name, mut group) = known.unwrap_or_else(|| (header.name.as_str().into(), LoadedGroup::default()));
        for sharing in [&group.header.sharing, &header.sharing] {
            self.remove_views_with(&name, sharing);
        }
        self.change_sharing(&name, &group.header.sharing, &header.sharing);
        let roster = group.edit(header);
        for (member, roster_name) in members {
            let has_moved = match roster_name {
                Some(_) => roster.members.insert(member.clone()),
                None => roster.members.remove(&member),
            };
            if has_moved {
                self.toggle_membership(&name, &member);
            }
            match roster_name.filter(|it| !it.is_empty()) {
                Some(roster_name) => roster.names.insert(member, roster_name),
                None => roster.names.remove(&member),
            };
        }
        self.names_by_address.insert(address.clone(), name.clone());
        self.groups.insert(name, group);
    }

    /// Removes the views that have a group with this sharing, as a shown group or as viewers.
    fn remove_views_with(&mut self, name: &str, sharing: &Sharing) {
        match sharing {
            Sharing::Nobody => {}
            Sharing::Everybody => self.views = Views::default(),
            Sharing::Members | Sharing::Groups(_) => self.views.remove_for_members_of(name),
        }
        sharing.viewer_groups().for_each(|viewers| self.views.remove_for_members_of(viewers));
        self.shown_to_group.get(name).into_iter().flatten().for_each(|shown| self.views.remove_for_members_of(shown));
    }

    fn change_sharing(&mut self, name: &Name, old: &Sharing, new: &Sharing) {
        for viewers in old.viewer_groups() {
            if self.shown_to_group.get_mut(viewers).is_some_and(|shown| shown.remove(name) && shown.is_empty()) {
                self.shown_to_group.remove(viewers);
            }
        }
        for viewers in new.viewer_groups() {
            self.shown_to_group.entry(viewers.clone()).or_default().insert(name.clone());
        }
        match new {
            Sharing::Everybody => self.shown_to_everybody.insert(name.clone()),
            _ => self.shown_to_everybody.remove(name),
        };
    }

    fn toggle_membership(&mut self, name: &Name, member: &Jid) {
        let names = self.memberships.entry(member.clone()).or_default();
        // The member may have been the last with this combination.
        self.views.remove(names);
        match names.binary_search(name) {
            Ok(_) if names.len() == 1 => drop(self.memberships.remove(member)),
            Ok(at) => drop(names.remove(at)),
            Err(at) => names.insert(at, name.clone()),
        }
        if member.domain() != self.host {
            let others = self.other_domain_members.entry(name.clone()).or_default();
            if !others.remove(member) {
                others.insert(member.clone());
            } else if others.is_empty() {
                self.other_domain_members.remove(name);
            }
        }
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
        if let Some(view) = self.views.by_memberships.get(self.membership_names(account)) {
            return view.clone();
        }
        let own = || self.groups_of(account).filter(|it| !it.roster.is_hidden).map(|it| &it.header);
        let viewers = BTreeSet::from_iter(own().flat_map(|it| it.sharing.viewer_groups().chain([&it.name])));
        let view = Arc::new(GroupView::new(
            self.shown_to_account(account).into_values().map(|it| it.roster.clone()).collect(),
            viewers.into_iter().filter_map(|name| self.get(name)).map(|it| it.roster.clone()).collect(),
            own().any(|it| it.sharing == Sharing::Everybody).then(|| self.host.clone()),
        ));
        self.views.insert(self.membership_names(account).into(), view.clone());
        view
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::groups::stored::group_address;

    #[test]
    fn new_member_copies_no_group_and_keeps_unrelated_views() {
        let [juliet, romeo, tybalt] = ["j", "r", "t"].map(|it| Jid::parse(&format!("{it}@example.com")).unwrap());
        let add = |index: &mut GroupIndex, name: &str, member: &Jid| {
            let (address, members) =
                (group_address("example.com", Some(name)), vec![(member.clone(), Some("".into()))]);
            index.update(&address.unwrap(), Header { name: name.into(), ..Header::default() }, members);
            Arc::as_ptr(&index.get(name).unwrap().roster)
        };
        let mut index = GroupIndex::new("example.com");
        let staff = add(&mut index, "Staff", &juliet);
        add(&mut index, "Guests", &tybalt);
        let unrelated = index.view_of(&tybalt);
        assert!(!index.view_of(&juliet).shows(&romeo));
        assert_eq!(add(&mut index, "Staff", &romeo), staff);
        assert!(index.view_of(&juliet).shows(&romeo));
        assert!(Arc::ptr_eq(&unrelated, &index.view_of(&tybalt)));
    }
}
