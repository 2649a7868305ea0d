//! The directory's users and groups. Nested groups are resolved in memory.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use vesta_xmpp::BareJid;

use super::User;
use super::dn::{is_auxiliary, normalize_dn};

/// The users and groups that were read from the directory.
#[derive(Debug, Default)]
pub struct DirectoryListing {
    /// The users who may log in.
    pub users: BTreeMap<BareJid, User>,
    /// The number of entries that are disabled, have no valid user name, or share a name with another entry.
    pub skipped_entry_count: usize,
    /// The names of disabled entries.
    pub disabled_accounts: BTreeSet<BareJid>,
    /// Whether `users` may lack users who have no account yet.
    pub has_partial_users: bool,
    /// Whether groups may be missing. No membership must be derived from them then.
    pub has_partial_groups: bool,
    /// The data that could not be read, each with its remedy.
    pub problems: Vec<String>,
    /// The server's limits that have only slowed the listing, each with its remedy.
    pub(super) notes: Vec<String>,
    /// The account of each enabled entry, by its normalized DN.
    pub(super) users_by_dn: HashMap<String, BareJid>,
    pub(super) follows_nested_groups: bool,
    groups: Vec<Group>,
    /// The values of this map and the next are indexes into `groups`.
    groups_by_dn: HashMap<String, usize>,
    groups_by_lowercase_name: HashMap<String, Vec<usize>>,
}

#[derive(Debug)]
pub(super) struct Group {
    pub(super) name: String,
    /// The normalized DN.
    pub(super) dn: String,
    /// The normalized DNs of the member users and nested groups.
    pub(super) member_dns: Vec<String>,
    /// The accounts that the `memberUid` attribute lists.
    pub(super) member_uid_accounts: Vec<BareJid>,
}

impl DirectoryListing {
    pub(super) fn add_group(&mut self, group: Group) {
        self.groups_by_dn.insert(group.dn.clone(), self.groups.len());
        self.groups_by_lowercase_name.entry(group.name.to_lowercase()).or_default().push(self.groups.len());
        self.groups.push(group);
    }

    /// The indexes of the groups with this DN or `cn`. FreeIPA's copies of a group count only if it has no original.
    fn find_groups(&self, name: &str) -> Vec<usize> {
        if let Some(index) = self.groups_by_dn.get(&normalize_dn(name)) {
            return vec![*index];
        }
        let Some(named) = self.groups_by_lowercase_name.get(&name.to_lowercase()) else { return Vec::new() };
        let (copies, originals): (Vec<usize>, Vec<usize>) =
            named.iter().copied().partition(|index| is_auxiliary(&self.groups[*index].dn));
        if originals.is_empty() { copies } else { originals }
    }

    /// The names of all groups.
    pub fn group_names(&self) -> BTreeSet<&str> {
        self.groups.iter().map(|group| group.name.as_str()).collect()
    }

    /// The enabled members of a group and of the groups nested in it. `name` is its `cn` or its DN.
    ///
    /// # Errors
    /// No group or several groups have that name.
    pub fn members(&self, name: &str) -> Result<BTreeSet<&BareJid>, String> {
        self.group(name).map(|(_, members)| members)
    }

    /// A group's normalized DN, and its [members](Self::members).
    ///
    /// # Errors
    /// No group or several groups have that name.
    pub fn group(&self, name: &str) -> Result<(&str, BTreeSet<&BareJid>), String> {
        let index = match self.find_groups(name)[..] {
            [] => return Err(format!("the directory has no group {name:?}")),
            [index] => index,
            _ => return Err(format!("several groups are called {name:?}; name one by its DN")),
        };
        let members = self.with_nested_groups(vec![index]).flat_map(|group| {
            group.member_dns.iter().filter_map(|dn| self.users_by_dn.get(dn)).chain(&group.member_uid_accounts)
        });
        Ok((&self.groups[index].dn, members.filter(|account| self.users.contains_key(*account)).collect()))
    }

    /// Whether a group, or one nested in it, names a member that is neither a known user nor a known group. Such a
    /// member may be a nested group that the listing lacks.
    pub fn may_lack_nested_groups(&self, name: &str) -> bool {
        let mut members = self.with_nested_groups(self.find_groups(name)).flat_map(|group| &group.member_dns);
        self.follows_nested_groups
            && members.any(|dn| !self.users_by_dn.contains_key(dn) && !self.groups_by_dn.contains_key(dn))
    }

    /// The groups with these indexes and, if nested groups are followed, all groups within them. Each appears once.
    fn with_nested_groups(&self, mut to_visit: Vec<usize>) -> impl Iterator<Item = &Group> {
        let mut seen = HashSet::new();
        while let Some(index) = to_visit.pop() {
            let is_new = seen.insert(index);
            if is_new && self.follows_nested_groups {
                to_visit.extend(self.groups[index].member_dns.iter().filter_map(|dn| self.groups_by_dn.get(dn)));
            }
        }
        seen.into_iter().map(|index| &self.groups[index])
    }

    /// The `cn` of the group with this name or DN.
    pub fn display_name<'a>(&'a self, name: &'a str) -> &'a str {
        self.groups_by_dn.get(&normalize_dn(name)).map_or(name, |index| &self.groups[*index].name)
    }
}
