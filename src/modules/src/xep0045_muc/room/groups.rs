//! Affiliations that users have through groups. A personal affiliation takes precedence.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use vesta_engine::roster::Group;
use vesta_engine::shard_request::Encoded;
use vesta_engine::store::Change;
use vesta_xmpp::payload::muc::Affiliation;
use vesta_xmpp::payload::muc::status::Status;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Jid};

use super::broadcast::PresenceUpdate;
use super::{Effects, Room};
use crate::groups::reference_key;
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
        match (self.affiliation, reference_key(&self.group)) {
            (Affiliation::None, key) => Change::DataRemove { key },
            (_, key) => Change::DataPut { key, value: self.encode().to_bytes("") },
        }
    }
}

/// The groups that a room refers to.
#[derive(Debug, Default)]
pub(crate) struct RoomGroups {
    pub(crate) affiliations: BTreeMap<String, Affiliation>,
    /// The groups' members, in the order of [`PRECEDENCE`]. `None` until a room that was loaded has been given them.
    resolved: Option<Vec<(Affiliation, Arc<Group>)>>,
}

impl RoomGroups {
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

    pub(crate) fn may_have_changed(&self) -> bool {
        self.resolved.is_none() || !self.affiliations.is_empty()
    }

    pub(super) fn affiliation(&self, user: &Jid) -> Affiliation {
        affiliation_in(self.resolved.as_deref().unwrap_or_default(), user)
    }

    /// The sum of the groups' sizes.
    pub(super) fn membership_count(&self) -> usize {
        self.resolved.iter().flatten().map(|(_, group)| group.members.len()).sum()
    }
}

fn affiliation_in(groups: &[(Affiliation, Arc<Group>)], user: &Jid) -> Affiliation {
    let first = groups.iter().find(|(_, group)| group.members.contains(user.bare_str()));
    first.map(|(affiliation, _)| *affiliation).unwrap_or_default()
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

    /// Whether a client grants what a group gives the user already. That is not stored, or it would outlast the user's
    /// membership: clients cannot tell personal entries from those of groups.
    pub(super) fn repeats_group_affiliation(&self, requester: &Jid, user: &Jid, granted: Affiliation) -> bool {
        requester.as_str() != self.jid.domain()
            && granted >= Affiliation::Member
            && granted == self.groups.affiliation(user)
            && granted != self.personal_affiliation(user.bare_str())
    }

    /// All affiliation lists, with the members of the groups.
    pub(super) fn listed_affiliations(&self) -> BTreeMap<BareJid, Affiliation> {
        let groups = self.groups.resolved.iter().flatten().rev();
        let mut all = BTreeMap::new();
        all.extend(groups.flat_map(|(affiliation, group)| group.members.iter().map(|it| (it.to_bare(), *affiliation))));
        let personal = self.affiliates.iter().map(|(user, it)| (user.clone(), it.affiliation));
        all.extend(personal.filter(|(_, affiliation)| *affiliation != Affiliation::None));
        all
    }

    /// Replaces the groups' members, and applies the consequences.
    pub(crate) fn apply_groups(&mut self, mut groups: Vec<(Affiliation, Arc<Group>)>) -> Effects {
        groups.sort_by_key(|(affiliation, _)| PRECEDENCE.iter().position(|it| it == affiliation));
        let identity = |(affiliation, group): &(Affiliation, Arc<Group>)| (*affiliation, Arc::as_ptr(group));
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
        if let Some(before) = before
            && (!self.occupants.is_empty() || !self.subscribers.is_empty())
        {
            let old = BTreeSet::from_iter(before.iter().map(identity));
            let new = BTreeSet::from_iter(groups.iter().map(identity));
            let changed =
                before.iter().chain(&groups).filter(|it| old.contains(&identity(it)) != new.contains(&identity(it)));
            let users = changed
                .flat_map(|(_, group)| &group.members)
                .filter(|it| affiliation_in(&before, it) != affiliation_in(&groups, it));
            self.announce_absent_users(users, &mut effects);
        }
        self.update_occupants(&mut effects);
        effects
    }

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

    /// Each occupant's record has the affiliation that the groups last gave it, so a new leader also finds the changes
    /// that it has missed.
    fn update_occupants(&mut self, effects: &mut Effects) {
        let mut changed = Vec::new();
        for occupant in self.occupants.values_mut() {
            let before = std::mem::replace(&mut occupant.group_affiliation, self.groups.affiliation(&occupant.jid));
            if before != occupant.group_affiliation {
                changed.push((before, occupant.clone()));
            }
        }
        for (before, occupant) in changed {
            let overrides_groups = self.is_administrator(&occupant.jid)
                || self.personal_affiliation(occupant.jid.as_str()) != Affiliation::None;
            if overrides_groups {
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
