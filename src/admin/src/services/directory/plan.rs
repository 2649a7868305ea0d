//! Works out the groups, room members and roles that should exist, according to the directory and the configuration.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use vesta_identity::ldap::{Config, DirectoryListing, normalize_dn};
use vesta_xmpp::BareJid;

use super::state::{Report, SyncState};

pub(super) type Members<'a> = BTreeSet<&'a BareJid>;

/// The setting that selects a group: `room_members`, `*` in `shared_groups`, a name in `shared_groups`, or
/// `unshared_groups`. If several do, the last of these variants counts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Selection {
    Room,
    Wildcard,
    Shared,
    Unshared,
}

impl Selection {
    pub(super) fn is_shared(self) -> bool {
        matches!(self, Self::Wildcard | Self::Shared)
    }
}

pub(super) struct PlannedGroup<'a> {
    /// The group's distinguished name (DN) in the directory.
    pub(super) dn: &'a str,
    pub(super) selection: Selection,
    pub(super) members: Members<'a>,
}

#[derive(Default)]
pub(super) struct PlannedRoom {
    /// Keys of [`Plan::groups`].
    pub(super) groups: BTreeSet<String>,
    /// Whether `room_members` names a group for this room that the directory lacks or has twice.
    pub(super) has_missing_group: bool,
}

#[derive(Default)]
pub(super) struct Plan<'a> {
    /// The groups, by their names in Vesta.
    pub(super) groups: BTreeMap<String, PlannedGroup<'a>>,
    /// Whether the configuration may select a group that the directory lacks at the moment.
    pub(super) may_miss_groups: bool,
    pub(super) rooms: BTreeMap<String, PlannedRoom>,
    pub(super) roles: BTreeMap<&'a BareJid, &'static str>,
}

impl<'a> Plan<'a> {
    /// Resolves the configured groups in the listing, and reports the missing and ambiguous ones.
    pub(super) fn new(config: &Config, listing: &'a DirectoryListing, state: &SyncState, report: &mut Report) -> Self {
        let mut planner = Planner::new(config, listing, state, report);
        for entry in config.shared_groups.iter().filter(|entry| *entry != "*") {
            planner.add_group(entry, Selection::Shared);
        }
        for entry in &config.unshared_groups {
            planner.add_group(entry, Selection::Unshared);
        }
        if config.shared_groups.iter().any(|entry| entry == "*") {
            // `*` selects whatever the directory lists, so any group that is absent now may be a selected one.
            planner.plan.may_miss_groups = true;
            for name in listing.group_names() {
                planner.add_group(name, Selection::Wildcard);
            }
        }
        for (room, entry) in config.rooms() {
            let name = planner.add_group(entry, Selection::Room);
            let room = planner.plan.rooms.entry(room.to_string()).or_default();
            room.has_missing_group |= name.is_none();
            if let Some(name) = name {
                room.groups.insert(name);
            }
        }
        let mut plan = planner.plan;
        for (role, groups) in config.roles.groups_by_role() {
            for group in groups {
                let Some(members) = report.record_failure("a group", listing.members(group)) else { continue };
                for account in members {
                    // An account in the groups of several roles keeps the highest role, which comes first.
                    plan.roles.entry(account).or_insert(role);
                }
            }
        }
        plan
    }

    /// All accounts that have a planned membership or role.
    pub(super) fn accounts(&self) -> Members<'a> {
        self.groups.values().flat_map(|group| &group.members).chain(self.roles.keys()).copied().collect()
    }

    /// Removes the accounts that the directory does not own. Sharing a directory user's name must not confer that
    /// user's memberships.
    pub(super) fn exclude_accounts(&mut self, unowned: &Members<'_>) {
        for group in self.groups.values_mut() {
            group.members.retain(|account| !unowned.contains(account));
        }
        self.roles.retain(|account, _| !unowned.contains(account));
    }
}

/// Gives each directory group one name, which stays the same across synchronizations.
struct Planner<'a, 'b> {
    listing: &'a DirectoryListing,
    state: &'b SyncState,
    report: &'b mut Report,
    /// The groups that the configuration names, normalized like DNs.
    configured_dns: HashSet<String>,
    /// The name in Vesta of each directory group, starting with those of the last synchronization.
    names_by_dn: HashMap<String, String>,
    /// The names of the last synchronization, so that a group keeps its name if only the case changes.
    known_names_by_lowercase: HashMap<String, &'b str>,
    plan: Plan<'a>,
}

impl<'a, 'b> Planner<'a, 'b> {
    fn new(config: &Config, listing: &'a DirectoryListing, state: &'b SyncState, report: &'b mut Report) -> Self {
        Self {
            listing,
            state,
            report,
            configured_dns: config.named_groups().map(normalize_dn).collect(),
            names_by_dn: state.sources.iter().map(|(name, source)| (source.dn.clone(), name.clone())).collect(),
            known_names_by_lowercase: state.groups.iter().map(|name| (name.to_lowercase(), name.as_str())).collect(),
            plan: Plan::default(),
        }
    }

    /// Adds the group with this `cn` or DN, and returns its name in Vesta. `None` if the group is missing or ambiguous.
    fn add_group(&mut self, entry: &str, selection: Selection) -> Option<String> {
        let spelling = self.listing.display_name(entry);
        let name = self.known_names_by_lowercase.get(&spelling.to_lowercase()).copied().unwrap_or(spelling);
        let previous_dn = self.state.sources.get(name).map(|source| source.dn.as_str());
        let found = self.report.record_failure("a group", self.listing.group(entry));
        // If the name has become ambiguous in the directory, it still means the group with the DN that it had before.
        let Some((dn, members)) = found.or_else(|| self.listing.group(previous_dn?).ok()) else {
            self.plan.may_miss_groups = true;
            return None;
        };
        // A group with the same `cn` must not inherit another group's rights, even while that group is missing. So if
        // the name is taken, the new group is named by its DN.
        let is_taken =
            self.plan.groups.contains_key(name) || previous_dn.is_some_and(|it| self.configured_dns.contains(it));
        let name = self.names_by_dn.entry(dn.into()).or_insert_with(|| if is_taken { dn } else { name }.into());
        // If another group has this name already, the DN serves as the name.
        if self.plan.groups.get(name.as_str()).is_some_and(|other| other.dn != dn) {
            *name = dn.into();
        }
        let group = self.plan.groups.entry(name.clone()).or_insert(PlannedGroup { dn, selection, members });
        group.selection = group.selection.max(selection);
        Some(name.clone())
    }
}
