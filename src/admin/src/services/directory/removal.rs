//! Decides whether a directory synchronization removes so much that it must wait for an administrator's confirmation.
//! An LDAP replica that is still being filled, a wrong filter and a lost permission all look like a mass removal.
//!
//! To *hold* a removal is to make it wait. `percent_max` is the setting `removal_percent_max`: the largest share of the
//! items of one kind that may be removed without confirmation.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::support::crypto::digest;

/// The number of lost items from which a removal can count as a mass removal. A smaller one waits only in special
/// cases, such as the loss of most users or of all roles.
const MASS_REMOVAL_MIN: usize = 5;
const EXAMPLES_MAX: usize = 10;

/// The items of one kind that would be removed.
#[derive(Default)]
pub(super) struct Loss {
    pub(super) items: BTreeSet<String>,
    /// The number of items before the removal.
    pub(super) total: usize,
}

impl Loss {
    /// Counts an existing item, and records it if it would be lost.
    pub(super) fn count(&mut self, item: impl std::fmt::Display, is_lost: bool) {
        self.total += 1;
        if is_lost {
            self.items.insert(item.to_string());
        }
    }

    /// Whether the loss is large both in number and as a share of the total.
    fn is_mass(&self, percent_max: u8) -> bool {
        self.items.len() >= MASS_REMOVAL_MIN && exceeds(self.items.len(), self.total, percent_max)
    }
}

/// Whether more than one item is lost, and more than `percent_max` percent of `total`.
fn exceeds(lost: usize, total: usize, percent_max: u8) -> bool {
    lost > 1 && lost * 100 > total * usize::from(percent_max)
}

/// Everything that a synchronization would remove, apart from the users whom the directory marks as disabled.
#[derive(Default)]
pub(super) struct Removal {
    pub(super) users: Loss,
    pub(super) groups: Loss,
    /// Memberships of groups and rooms.
    pub(super) memberships: Loss,
    pub(super) roles: Loss,
    /// The lost roles of users who stay in the directory. `None` if a missing group could be the cause.
    pub(super) revoked_roles: Option<BTreeSet<String>>,
    /// The users who stay in the directory, but lose a membership.
    pub(super) leaving_members: BTreeSet<String>,
    /// The number of groups that confer a role, that the directory lacks, and that are not among `groups`.
    pub(super) missing_role_groups: usize,
    /// The number of users in the directory, at the last accepted listing and now. It includes users without an
    /// account.
    pub(super) directory_sizes: Option<(usize, usize)>,
    /// The number of groups in the directory, before and now. It includes groups that the configuration does not name.
    pub(super) directory_group_counts: (usize, usize),
}

/// A mass removal that waits for confirmation.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub(crate) struct PendingRemoval {
    /// Identifies exactly these removals.
    pub(crate) id: String,
    /// Accounts that would lose their access.
    pub(super) users: usize,
    /// Groups that are missing from the directory.
    groups: usize,
    /// Memberships of groups and rooms that would end.
    memberships: usize,
    /// Roles that would be revoked.
    roles: usize,
    /// Some of the affected items.
    examples: Vec<String>,
}

impl PendingRemoval {
    pub(super) fn count(&self) -> usize {
        self.users + self.groups + self.memberships + self.roles
    }

    pub(super) fn describe(&self, host: &str) -> String {
        let Self { id, users, groups, memberships, roles, .. } = self;
        format!(
            "a mass removal waits for confirmation (users: {users}, groups: {groups}, memberships: {memberships}, roles: {roles}); \
             repair the directory, or run `vesta ctl ldap confirm {host} --id {id}`"
        )
    }
}

impl Removal {
    /// Whether the roles of the users who stay in the directory may change while the rest waits.
    pub(super) fn allows_role_changes(&self) -> bool {
        let is_few = |count: usize| count <= 1 || count < MASS_REMOVAL_MIN.min(self.roles.total);
        self.revoked_roles.as_ref().is_some_and(|roles| is_few(roles.len()))
    }

    /// Returns the part that must wait, if any. A `previous` removal keeps waiting while it shrinks, because a replica
    /// fills gradually.
    pub(super) fn into_pending(mut self, percent_max: u8, previous: Option<&PendingRemoval>) -> Option<PendingRemoval> {
        // A limit of 100% turns the check off.
        if percent_max >= 100 {
            return None;
        }
        // A few revoked roles are applied at once, so they are not part of what waits.
        if let Some(revoked) = self.revoked_roles.as_ref()
            && self.allows_role_changes()
        {
            self.roles.items = &self.roles.items - revoked;
        }
        let holds_users = self.must_hold_users(percent_max, previous);
        let holds_groups = self.must_hold_groups_and_roles(percent_max, previous);
        if !holds_users {
            self.users.items.clear();
        }
        (holds_users || holds_groups).then(|| self.summarize())
    }

    /// The number of groups that the directory lacks, including those that only confer a role.
    fn missing_groups(&self) -> usize {
        self.groups.items.len() + self.missing_role_groups
    }

    /// Whether the removal of the missing users must wait for confirmation.
    fn must_hold_users(&self, percent_max: u8, previous: Option<&PendingRemoval>) -> bool {
        let users = self.users.items.len();
        // The directory's size also covers users without an account, so it can reveal a fault that affects few
        // accounts.
        let has_shrunk = self.directory_sizes.is_some_and(|(before, now)| {
            let lost = before.saturating_sub(now).max(users);
            let has_lost_many = exceeds(lost, lost + now, percent_max) && (lost >= MASS_REMOVAL_MIN || lost > now);
            let looks_empty = now == 0 && self.missing_groups() > 0;
            has_lost_many || looks_empty
        });
        let were_users_held = previous.is_some_and(|it| it.users > 0);
        (users > 0 && has_shrunk) || self.users.is_mass(percent_max) || (users > 1 && were_users_held)
    }

    /// Whether the removal of groups, memberships and roles must wait for confirmation.
    fn must_hold_groups_and_roles(&self, percent_max: u8, previous: Option<&PendingRemoval>) -> bool {
        let groups = self.groups.items.len();
        let roles = self.roles.items.len();
        // One user who leaves many groups is no mass removal, so several users must be affected.
        let loses_many_memberships =
            self.memberships.is_mass(percent_max) && self.leaving_members.len() >= MASS_REMOVAL_MIN;
        let loses_many = self.groups.is_mass(percent_max) || loses_many_memberships || self.roles.is_mass(percent_max);
        let loses_all_roles = roles > 1 && roles == self.roles.total;

        let (groups_before, groups_now) = self.directory_group_counts;
        let lacks_several_groups = groups > 0 && self.missing_groups() > 1;
        let has_far_fewer_groups = exceeds(groups_before.saturating_sub(groups_now), groups_before, percent_max);
        let loses_roles_with_groups = roles > 0 && (lacks_several_groups || has_far_fewer_groups);

        // A removal that already waits is released only when next to nothing is missing any more.
        let is_still_incomplete =
            groups > 0 || self.leaving_members.len() > 1 || (roles > 0 && self.missing_role_groups > 0);
        loses_many || loses_all_roles || loses_roles_with_groups || (previous.is_some() && is_still_incomplete)
    }

    /// The counts, examples and id by which an administrator reviews and confirms this removal.
    fn summarize(&self) -> PendingRemoval {
        let kinds = [&self.roles, &self.groups, &self.users, &self.memberships].map(|loss| &loss.items);
        let [roles, groups, users, memberships] = kinds.map(BTreeSet::len);
        let id = digest(serde_json::json!(kinds).to_string()).chars().take(12).collect();
        let examples = kinds.into_iter().flatten().take(EXAMPLES_MAX).cloned().collect();
        PendingRemoval { id, users, groups, memberships, roles, examples }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn missing_users(lost: usize, accounts: usize, sizes: (usize, usize)) -> Removal {
        let users = Loss { items: (0..lost).map(|it| it.to_string()).collect(), total: accounts };
        Removal { users, directory_sizes: Some(sizes), ..Removal::default() }
    }

    #[test]
    fn only_a_large_share_of_users_waits() {
        for (lost, accounts, sizes, waits) in [
            (1, 1, (1, 0), false),
            (2, 2, (503, 501), false),
            (2, 4, (4, 2), false),
            (20, 100, (100, 80), false),
            (21, 100, (100, 79), true),
            (2, 2, (2, 0), true),
            (1, 1, (503, 100), true),
            (50, 50, (5000, 5000), true),
        ] {
            assert_eq!(
                missing_users(lost, accounts, sizes).into_pending(20, None).is_some(),
                waits,
                "{lost} {sizes:?}"
            );
            assert!(missing_users(lost, accounts, sizes).into_pending(100, None).is_none());
        }
    }

    #[test]
    fn removal_keeps_waiting_while_a_replica_fills() {
        let first = missing_users(100, 100, (100, 0)).into_pending(20, None);
        assert!(missing_users(10, 100, (100, 90)).into_pending(20, first.as_ref()).is_some());
        assert!(missing_users(0, 100, (100, 100)).into_pending(20, first.as_ref()).is_none());
    }
}
