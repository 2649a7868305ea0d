//! Affiliations that users have through groups. A personal affiliation takes precedence.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use vesta_engine::roster::Group;
use vesta_engine::shard_request::Encoded;
use vesta_engine::store::Change;
use vesta_xmpp::payload::muc::admin::Query;
use vesta_xmpp::payload::muc::status::Status;
use vesta_xmpp::payload::muc::{Affiliation, Item};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Jid};

use super::broadcast::PresenceUpdate;
use super::{Effects, Room};
use crate::groups::{Members, reference_key};
use crate::refusal::Refusal;
use crate::xep0045_muc::requests::GroupAffiliation;

const GROUPS_PER_ROOM_MAX: usize = 1_000;
/// The order in which several groups decide a user's affiliation. It is Openfire's.
pub(crate) const PRECEDENCE: [Affiliation; 4] =
    [Affiliation::Owner, Affiliation::Admin, Affiliation::Outcast, Affiliation::Member];
/// The most absent users whose new affiliation is announced for one change. Beyond that, occupants are told that the
/// room has changed.
const ANNOUNCEMENTS_MAX: usize = 100;

impl GroupAffiliation {
    /// The change that stores this in a room's data.
    pub fn to_store_change(&self) -> Change {
        let key = reference_key(&self.group);
        if self.affiliation == Affiliation::None {
            Change::DataRemove { key }
        } else {
            Change::DataPut { key, value: self.encode().to_bytes("") }
        }
    }
}

/// The groups that a room refers to.
#[derive(Debug, Default)]
pub(crate) struct RoomGroups {
    pub(crate) affiliations: BTreeMap<String, Affiliation>,
    /// The groups' members, in the order of [`PRECEDENCE`]. `None` from the loading of the room until the first call
    /// of `Room::apply_groups`.
    resolved: Option<Vec<(Affiliation, Members)>>,
}

impl RoomGroups {
    /// Sets a group's affiliation. `Affiliation::None` removes the group. Fails if the room has too many groups.
    pub(crate) fn set(&mut self, GroupAffiliation { group, affiliation }: &GroupAffiliation) -> Result<(), Refusal> {
        if *affiliation == Affiliation::None {
            self.affiliations.remove(group);
        } else if self.affiliations.len() < GROUPS_PER_ROOM_MAX || self.affiliations.contains_key(group) {
            self.affiliations.insert(group.clone(), *affiliation);
        } else {
            let notice =
                notice!("room-groups-full", "A room can refer to {count} groups.", count = GROUPS_PER_ROOM_MAX);
            return Err(Refusal::because(Condition::PolicyViolation, notice.at("group")));
        }
        Ok(())
    }

    /// Whether the groups' members may be outdated: they were never resolved, or the room refers to a group.
    pub(crate) fn may_have_changed(&self) -> bool {
        self.resolved.is_none() || !self.affiliations.is_empty()
    }

    pub(super) fn affiliation(&self, user: &Jid) -> Affiliation {
        affiliation_in(self.resolved.as_deref().unwrap_or_default(), user)
    }

    /// The sum of the groups' sizes. The room does not know the size of a group of all accounts, so that is unlimited.
    pub(super) fn membership_count(&self) -> usize {
        let size = |members: &Members| match members {
            Members::Listed(group) => group.members.len(),
            Members::AllAccounts(_) => usize::MAX,
        };
        self.resolved.iter().flatten().map(|(_, members)| size(members)).fold(0, usize::saturating_add)
    }
}

/// The affiliation that the first of `groups` with this member gives.
fn affiliation_in(groups: &[(Affiliation, Members)], user: &Jid) -> Affiliation {
    let first = groups.iter().find(|(_, members)| members.contains(user));
    first.map(|(affiliation, _)| *affiliation).unwrap_or_default()
}

/// Tells resolved groups apart without comparing their members: the same `Arc` always has the same members.
fn identity((affiliation, members): &(Affiliation, Members)) -> (Affiliation, Option<*const Group>) {
    match members {
        Members::Listed(group) => (*affiliation, Some(Arc::as_ptr(group))),
        Members::AllAccounts(_) => (*affiliation, None),
    }
}

impl Room {
    pub(super) fn personal_affiliation(&self, address: &str) -> Affiliation {
        self.affiliates.get(address).map(|it| it.affiliation).unwrap_or_default()
    }

    /// The affiliation list that a user is in, personally or through a group.
    pub(super) fn listed_affiliation(&self, user: &Jid) -> Affiliation {
        match self.personal_affiliation(user.bare_str()) {
            Affiliation::None => self.groups.affiliation(user),
            personal => personal,
        }
    }

    /// Whether a client grants an affiliation that the user already has through a group. Clients cannot tell personal
    /// entries from those of groups, so such a grant is not stored. Otherwise it would outlast the user's membership in
    /// the group. An admin command, which comes from the service's own address, is taken literally.
    pub(super) fn repeats_group_affiliation(&self, requester: &Jid, user: &Jid, granted: Affiliation) -> bool {
        requester.as_str() != self.jid.domain()
            && granted >= Affiliation::Member
            && granted == self.groups.affiliation(user)
            && granted != self.personal_affiliation(user.bare_str())
    }

    /// Whether a client's query asks for a list that it may read, and that includes a group of all accounts.
    pub(crate) fn lists_all_accounts(&self, requester: &Jid, query: &Query) -> bool {
        let [Item { affiliation: Some(wanted), .. }] = query.items.as_slice() else { return false };
        let mut groups = self.groups.resolved.iter().flatten();
        requester.as_str() != self.jid.domain()
            && groups.any(|(given, members)| given == wanted && matches!(members, Members::AllAccounts(_)))
            && self.check_list_access(requester, *wanted).is_ok()
    }

    /// All affiliation lists, with the members of the groups. A group of all accounts adds only those of `accounts`.
    pub(super) fn listed_affiliations(&self, accounts: &[BareJid]) -> BTreeMap<BareJid, Affiliation> {
        // A later insertion replaces an earlier one. So the groups come in rising precedence, and personal entries
        // last.
        let mut all = BTreeMap::<BareJid, _>::new();
        for (affiliation, members) in self.groups.resolved.iter().flatten().rev() {
            let users = match members {
                Members::Listed(group) => Vec::from_iter(group.members.iter().map(Jid::to_bare)),
                Members::AllAccounts(_) => {
                    Vec::from_iter(all.keys().chain(accounts).filter(|user| members.contains(user)).cloned())
                }
            };
            all.extend(users.into_iter().map(|user| (user, *affiliation)));
        }
        for (user, affiliate) in self.affiliates.iter() {
            if affiliate.affiliation != Affiliation::None {
                all.insert(user.clone(), affiliate.affiliation);
            }
        }
        all
    }

    /// Replaces the groups' members, and applies the consequences.
    pub(crate) fn apply_groups(&mut self, mut groups: Vec<(Affiliation, Members)>) -> Effects {
        groups.sort_by_key(|(affiliation, _)| PRECEDENCE.iter().position(|it| it == affiliation));
        let mut effects = Effects::default();
        let is_unchanged = self
            .groups
            .resolved
            .as_ref()
            .is_some_and(|known| known.iter().map(identity).eq(groups.iter().map(identity)));
        if is_unchanged {
            return effects;
        }
        self.subscribers.needs_review = true;
        let before = self.groups.resolved.replace(groups.clone());
        self.compute_affiliations_version();
        let has_audience = !self.occupants.is_empty() || !self.subscribers.is_empty();
        // `before` is `None` if the room was just loaded. There are then no earlier members to compare with.
        if has_audience && let Some(before) = before {
            self.announce_group_changes(&before, &groups, &mut effects);
        }
        self.update_occupants(&mut effects);
        effects
    }

    /// Finds the users to whom the groups `after` give another affiliation than the groups `before`, and announces
    /// those who are absent.
    fn announce_group_changes(
        &self,
        before: &[(Affiliation, Members)],
        after: &[(Affiliation, Members)],
        effects: &mut Effects,
    ) {
        let old = BTreeSet::from_iter(before.iter().map(identity));
        let new = BTreeSet::from_iter(after.iter().map(identity));
        // Only the members of a group that is in just one of the two lists can be affected.
        let changed_groups =
            before.iter().chain(after).filter(|it| old.contains(&identity(it)) != new.contains(&identity(it)));
        let mut listed = Vec::new();
        for (_, members) in changed_groups {
            match members {
                Members::Listed(group) => listed.push(&group.members),
                Members::AllAccounts(_) => return self.broadcast_statuses(vec![Status::ConfigurationChanged], effects),
            }
        }
        let users =
            listed.into_iter().flatten().filter(|user| affiliation_in(before, user) != affiliation_in(after, user));
        self.announce_absent_users(users, effects);
    }

    /// Announces the new affiliations of those `changed` users who are not in the room and have no personal
    /// affiliation. If there are too many, it announces a change of the configuration instead.
    fn announce_absent_users<'a>(&self, changed: impl Iterator<Item = &'a Jid>, effects: &mut Effects) {
        let present = BTreeSet::from_iter(self.occupants().map(|it| it.jid.as_str()));
        let mut users = BTreeSet::new();
        for user in changed {
            if !present.contains(user.as_str()) && self.personal_affiliation(user.as_str()) == Affiliation::None {
                users.insert(user);
            }
            if users.len() > ANNOUNCEMENTS_MAX {
                return self.broadcast_statuses(vec![Status::ConfigurationChanged], effects);
            }
        }
        for user in users {
            let to = self.groups.affiliation(user);
            self.announce_non_occupant_affiliation(&user.to_bare(), to, &PresenceUpdate::default(), effects);
        }
    }

    /// Applies the groups' current affiliations to the occupants for whom they have changed.
    ///
    /// Each occupant's record has the affiliation that the groups last gave it, so a new leader also finds the changes
    /// that it has missed.
    fn update_occupants(&mut self, effects: &mut Effects) {
        let mut changed = Vec::new();
        for occupant in self.occupants.values_mut() {
            let before = occupant.group_affiliation;
            occupant.group_affiliation = self.groups.affiliation(&occupant.jid);
            if before != occupant.group_affiliation {
                changed.push((before, occupant.clone()));
            }
        }
        for (before, occupant) in changed {
            let overrides_groups = self.is_administrator(&occupant.jid)
                || self.personal_affiliation(occupant.jid.as_str()) != Affiliation::None;
            if overrides_groups {
                // The effective affiliation is unchanged, so only the occupant's record is updated.
                effects.records_to_put.push(occupant.to_record_change());
            } else {
                let was_administrator = before >= Affiliation::Admin;
                let change = (was_administrator, self.affiliation(&occupant.jid));
                self.apply_affiliation(&[occupant], change, &PresenceUpdate::default(), effects);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn group_past_the_limit_is_refused() {
        let mut groups = RoomGroups::default();
        let mut set =
            |number: usize, affiliation| groups.set(&GroupAffiliation { group: number.to_string(), affiliation });
        assert!((0..GROUPS_PER_ROOM_MAX).all(|number| set(number, Affiliation::Member).is_ok()));
        assert!(set(GROUPS_PER_ROOM_MAX, Affiliation::Member).is_err());
        assert!(set(0, Affiliation::Admin).is_ok());
    }
}
