//! Turns directory groups into shared groups, roles and room members.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use vesta_identity::ldap::{Config, DirectoryListing, PROVIDER_NAME};
use vesta_management::CommandContext;
use vesta_modules::groups::commands::Group;
use vesta_modules::xep0045_muc::administration as rooms;
use vesta_storage::roles::StoredRole;
use vesta_xmpp::BareJid;
use vesta_xmpp::payload::muc::Affiliation;

use super::{Report, SyncState};
use crate::Admin;
use crate::access::Grant;
use crate::error::{Result, invalid_input, none_if_not_found, not_found_error};
use crate::types::Domain;

/// The number of room affiliations that one request changes.
const BATCH_SIZE: usize = 500;

type Members<'a> = BTreeSet<&'a BareJid>;

/// The shared groups, room members and roles that should exist, according to the directory and the configuration.
#[derive(Default)]
pub(super) struct DesiredMemberships<'a> {
    groups: BTreeMap<String, Members<'a>>,
    rooms: BTreeMap<String, Members<'a>>,
    roles: BTreeMap<&'a BareJid, &'static str>,
}

impl<'a> DesiredMemberships<'a> {
    /// Resolves the configured groups in the listing. A missing or ambiguous group is reported and has no members.
    pub(super) fn new(config: &Config, listing: &'a DirectoryListing, report: &mut Report) -> Self {
        let (mut wanted, mut members) = (Self::default(), |name: &str| {
            report.record_failure("a group", listing.members(name).map_err(invalid_input))
        });
        let all = config.shared_groups.iter().any(|name| name == "*").then(|| listing.group_names());
        for name in all.unwrap_or_else(|| config.shared_groups.iter().map(String::as_str).collect()) {
            wanted.groups.extend(members(name).map(|members| (listing.display_name(name).to_owned(), members)));
        }
        for (room, group) in config.rooms() {
            wanted.rooms.entry(room.to_string()).or_default().extend(members(group).unwrap_or_default());
        }
        for (role, groups) in config.roles.groups_by_role() {
            for account in groups.iter().filter_map(|group| members(group)).flatten() {
                wanted.roles.entry(account).or_insert(role);
            }
        }
        wanted
    }

    pub(super) fn accounts(&self) -> Members<'a> {
        self.groups.values().chain(self.rooms.values()).flatten().chain(self.roles.keys()).copied().collect()
    }

    /// Removes the accounts that the directory does not own. Sharing a directory user's name must not confer that user's memberships.
    pub(super) fn exclude_accounts(&mut self, unowned: &Members<'_>) {
        for members in self.groups.values_mut().chain(self.rooms.values_mut()) {
            members.retain(|account| !unowned.contains(account));
        }
        self.roles.retain(|account, _| !unowned.contains(account));
    }

    pub(super) async fn apply(&self, admin: &Arc<Admin>, host: &str, state: &mut SyncState) {
        state.report.record_failure("the roles", self.apply_roles(admin, host).await);
        state.groups.extend(self.groups.keys().cloned());
        for name in state.groups.clone() {
            let members = self.groups.get(&name);
            if state
                .report
                .record_failure(
                    format!("the group {name:?}"),
                    apply_group(&admin.unrestricted_module_call(), host, &name, members).await,
                )
                .is_some()
                && members.is_none()
            {
                state.groups.remove(&name);
            }
        }
        state.report.groups = self.groups.len();
        self.rooms.keys().for_each(|room| _ = state.rooms.entry(room.clone()).or_default());
        for (room, added) in &mut state.rooms {
            state.report.record_failure(
                room,
                apply_room(&admin.unrestricted_module_call(), room, self.rooms.get(room), added).await,
            );
        }
        state.rooms.retain(|_, added| !added.is_empty());
    }

    /// Grants and revokes the roles that come from directory groups. A role that an administrator has granted is not changed.
    async fn apply_roles(&self, admin: &Admin, host: &str) -> Result<()> {
        let (domain, mut changes) = (admin.role_scope(host).unwrap_or_default(), BTreeMap::new());
        for (account, role) in &self.roles {
            changes.insert((*account).clone(), Some(StoredRole { role: (*role).into(), domain: domain.into() }));
        }
        for (account, role, source) in admin.store.roles_of_host(host).await? {
            match changes.entry(account) {
                Entry::Occupied(wanted) if source != PROVIDER_NAME || *wanted.get() == Some(role) => {
                    drop(wanted.remove())
                }
                Entry::Vacant(unwanted) if source == PROVIDER_NAME => _ = unwanted.insert(None),
                _ => {}
            }
        }
        let mut outcome = Ok(());
        for (account, role) in changes {
            let grant = role.as_ref().map(Grant::from_stored).transpose()?;
            match admin.change_role(&account, grant.as_ref(), PROVIDER_NAME).await {
                Ok(()) => tracing::info!(%account, role = role.map(|it| it.role), "the directory has changed a role"),
                Err(error) => outcome = Err(error),
            }
        }
        outcome
    }
}

/// Sets a shared group's members, or deletes the group if `members` is `None`.
async fn apply_group(call: &CommandContext, host: &str, name: &str, members: Option<&Members<'_>>) -> Result<()> {
    let domain = Domain(BareJid::parse(host).map_err(|_| not_found_error(format!("domain {host}")))?);
    let group = Group { domain, name: name.into() };
    match members {
        Some(members) => group.set_members(call, &members.iter().map(|it| (*it).clone().into()).collect()).await,
        None => none_if_not_found(group.delete(call).await).map(drop),
    }
}

/// Grants room membership to those of `members` who have no affiliation. Revokes it from those in `added` (by earlier synchronizations) who
/// have left the directory group. Owners, admins and bans stay.
async fn apply_room(
    call: &CommandContext,
    room: &str,
    members: Option<&Members<'_>>,
    added: &mut BTreeSet<String>,
) -> Result<()> {
    let room = BareJid::parse(room).map_err(|_| not_found_error("such room"))?;
    let Some(affiliations) = none_if_not_found(rooms::affiliations_of(call, &room).await)? else {
        added.clear();
        return members.map_or(Ok(()), |_| Err(not_found_error("such room; create it first")));
    };
    let (no_members, was_added) = (Members::new(), |account: &BareJid| added.contains(account.as_str()));
    let members = members.unwrap_or(&no_members);
    let leaving = affiliations.iter().filter(|(account, affiliation)| {
        **affiliation == Affiliation::Member && was_added(account) && !members.contains(account)
    });
    let joining = members.iter().filter(|account| !affiliations.contains_key(**account));
    let changes: Vec<_> = leaving
        .map(|(account, _)| (account, Affiliation::None))
        .chain(joining.map(|account| (*account, Affiliation::Member)))
        .collect();
    for batch in changes.chunks(BATCH_SIZE) {
        rooms::set_affiliations(call, &room, batch).await?;
        added.extend(batch.iter().map(|(account, _)| account.to_string()));
    }
    added.retain(|account| BareJid::parse(account).is_ok_and(|account| members.contains(&account)));
    Ok(())
}
