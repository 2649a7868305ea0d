//! Counts the users, groups, memberships and roles that a directory synchronization would remove, without changing
//! anything. The counts go into a `Removal`, which decides whether an administrator must confirm them first.

use std::collections::BTreeSet;
use std::sync::Arc;

use vesta_engine::login::Identity;
use vesta_identity::ldap::{Config, DirectoryListing, PROVIDER_NAME};
use vesta_modules::groups::commands::Group;
use vesta_xmpp::BareJid;

use super::accounts::IdentityRecordsByAccount;
use super::plan::Plan;
use super::removal::Removal;
use super::state::SyncState;
use crate::error::{Result, none_if_not_found};
use crate::state::Admin;
use crate::types::Domain;

/// The number of enabled and disabled users, if the listing has them all.
pub(super) fn directory_size(listing: &DirectoryListing) -> Option<usize> {
    (!listing.has_partial_users).then_some(listing.users.len() + listing.disabled_accounts.len())
}

pub(super) struct Preview<'a> {
    pub(super) admin: &'a Arc<Admin>,
    pub(super) domain: &'a Domain,
    pub(super) config: &'a Config,
    pub(super) listing: &'a DirectoryListing,
    pub(super) plan: &'a Plan<'a>,
    pub(super) state: &'a SyncState,
}

impl Preview<'_> {
    /// Starts a removal with the enabled accounts that the directory owns but no longer lists.
    pub(super) fn missing_users(&self, accounts: &IdentityRecordsByAccount) -> Removal {
        let before = self.state.directory_size.unwrap_or(self.state.report.users);
        let directory_sizes = directory_size(self.listing).map(|now| (before, now));
        let mut removal = Removal { directory_sizes, ..Removal::default() };
        for (account, record) in accounts {
            let is_owned_and_enabled = record.as_ref().is_some_and(|record| !Identity::is_disabled(record));
            if is_owned_and_enabled {
                let is_missing = !self.listing.users.contains_key(account) && !self.is_disabled(account);
                removal.users.count(account, is_missing);
            }
        }
        removal
    }

    /// Adds the groups, memberships and roles that would be lost.
    /// Groups and rooms that an administrator has taken out of the configuration do not count.
    pub(super) async fn add_groups_and_roles(&self, removal: &mut Removal) -> Result<()> {
        removal.directory_group_counts = (self.state.directory_group_count, self.listing.group_names().len());
        self.count_groups(removal).await?;
        self.count_rooms(removal);
        self.count_roles(removal).await
    }

    fn is_disabled(&self, account: &BareJid) -> bool {
        self.listing.disabled_accounts.contains(account)
    }

    /// Counts one membership of the group or room `place`. It counts as lost if it ends, unless the directory marks the
    /// user as disabled, which is a deliberate change.
    fn count_membership(&self, removal: &mut Removal, account: &BareJid, place: &str, stays: bool) {
        removal.memberships.count(format_args!("{account} ({place})"), !stays && !self.is_disabled(account));
        if !stays && self.listing.users.contains_key(account) {
            removal.leaving_members.insert(account.to_string());
        }
    }

    async fn count_groups(&self, removal: &mut Removal) -> Result<()> {
        let call = &self.admin.unrestricted_module_call();
        for name in &self.state.groups {
            let planned = self.plan.groups.get(name);
            let source = self.state.sources.get(name).map_or(name, |it| &it.dn);
            // An unplanned group was taken out of the configuration, unless it may only be missing from the directory.
            let is_unconfigured =
                planned.is_none() && (!self.plan.may_miss_groups || self.listing.group(source).is_ok());
            if is_unconfigured {
                continue;
            }
            let group = Group { domain: self.domain.clone(), name: name.clone() };
            let members = none_if_not_found(group.members(call).await)?.unwrap_or_default();
            if !members.is_empty() {
                removal.groups.count(name, planned.is_none());
            }
            for member in &members {
                let account = member.to_bare();
                let stays = planned.is_some_and(|it| it.members.contains(&account));
                self.count_membership(removal, &account, name, stays);
            }
        }
        Ok(())
    }

    /// Counts the room affiliations that synchronization has given to single users. A member through a group is counted
    /// by `count_groups`.
    fn count_rooms(&self, removal: &mut Removal) {
        for (room, planned) in &self.plan.rooms {
            let groups = Vec::from_iter(planned.groups.iter().filter_map(|name| self.plan.groups.get(name)));
            let Some(affiliated) = self.state.rooms.get(room) else { continue };
            for account in affiliated.iter().filter_map(|it| BareJid::parse(it).ok()) {
                let stays = groups.iter().any(|group| group.members.contains(&account));
                self.count_membership(removal, &account, room, stays);
            }
        }
    }

    /// Counts the roles that the directory has granted, and the groups that confer a role but are missing.
    async fn count_roles(&self, removal: &mut Removal) -> Result<()> {
        let groups = BTreeSet::from_iter(self.config.role_groups());
        let is_counted = |name: &str| removal.groups.items.iter().any(|it| it.eq_ignore_ascii_case(name));
        removal.missing_role_groups =
            groups.iter().filter(|name| self.listing.group(name).is_err() && !is_counted(name)).count();
        let (groups_before, groups_now) = removal.directory_group_counts;
        // If the directory has fewer groups than before, a group may have lost members only because a nested group is
        // missing.
        let is_complete = |name: &str| {
            self.listing.group(name).is_ok()
                && (groups_now >= groups_before || !self.listing.may_lack_nested_groups(name))
        };
        // Revoked roles are listed only if all groups that confer a role are complete.
        removal.revoked_roles = groups.iter().all(|name| is_complete(name)).then(BTreeSet::new);
        for (account, stored, source) in self.admin.store.roles_of_host(self.domain.as_str()).await? {
            if source == PROVIDER_NAME && !groups.is_empty() {
                let is_lost = !self.plan.roles.contains_key(&account) && !self.is_disabled(&account);
                let role = format!("{account} ({})", stored.role);
                removal.roles.count(&role, is_lost);
                if let Some(revoked) = &mut removal.revoked_roles
                    && is_lost
                    && self.listing.users.contains_key(&account)
                {
                    revoked.insert(role);
                }
            }
        }
        Ok(())
    }
}
