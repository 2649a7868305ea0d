//! Makes the members of LDAP groups members of rooms, as the setting `room_members` says. A room normally gets a
//! *reference*: one affiliation for the whole group.
//!
//! Where that is impossible, the members get personal affiliations: during a rolling upgrade, in another host's room,
//! and for a group that could not be written. The reference replaces them as soon as it can.

use std::collections::BTreeSet;

use vesta_management::CommandContext;
use vesta_modules::groups::commands::Group;
use vesta_modules::xep0045_muc::{GroupAffiliation, administration as rooms};
use vesta_xmpp::BareJid;
use vesta_xmpp::payload::muc::Affiliation;

use super::plan::{Members, Plan, PlannedRoom};
use super::state::{Report, SyncState};
use crate::error::{Result, none_if_not_found};
use crate::types::Domain;

/// The number of room affiliations that one request changes.
const BATCH_SIZE: usize = 500;

/// Applies the rooms of a host's plan.
pub(super) struct RoomWriter<'a> {
    pub(super) call: &'a CommandContext,
    pub(super) host: &'a str,
    pub(super) plan: &'a Plan<'a>,
    /// The groups that match the directory, and that rooms can refer to.
    pub(super) usable_groups: BTreeSet<String>,
}

pub(super) fn has_groups_module(call: &CommandContext, host: &str) -> bool {
    call.engine().hooks(host).is_some_and(|hooks| hooks.has_module("groups"))
}

impl RoomWriter<'_> {
    /// Updates the planned rooms, and those that earlier synchronizations have changed. Failures go into `report`.
    pub(super) async fn update(&self, state: &mut SyncState, report: &mut Report) {
        let all = BTreeSet::from_iter(
            self.plan.rooms.keys().chain(state.rooms.keys()).chain(state.references.keys()).cloned(),
        );
        for room in all {
            let outcome = self.update_room(&room, state).await;
            report.record_failure(room, outcome);
        }
        state.rooms.retain(|_, added| !added.is_empty());
        state.references.retain(|_, added| !added.is_empty());
    }

    /// Makes the members of the planned groups members of one room, and undoes earlier additions that are no longer
    /// planned. A missing room is an error only if the plan names it.
    async fn update_room(&self, address: &str, state: &mut SyncState) -> Result<()> {
        let room = BareJid::parse(address)
            .map_err(|_| not_found!("room-not-found", "there is no such room", room = address))?;
        let planned = self.plan.rooms.get(address);
        let unplanned = PlannedRoom::default();
        let host = self.call.engine().host_of(room.domain()).and_then(|host| BareJid::parse(host).ok());
        let existing = none_if_not_found(rooms::groups_of(self.call, &room).await)?;
        let (Some(host), Some(existing)) = (host, existing) else {
            state.rooms.remove(address);
            state.references.remove(address);
            let missing = not_found!("room-not-created", "there is no such room; create it first");
            return if planned.is_some() { Err(missing) } else { Ok(()) };
        };
        let planned = planned.unwrap_or(&unplanned);
        let is_own_room = host.as_str() == self.host;
        let references_outcome = if is_own_room {
            let added_groups = state.references.entry(address.into()).or_default();
            self.update_references(&room, planned, &existing, added_groups).await
        } else {
            Ok(())
        };
        let members: Members<'_> = planned
            .groups
            .iter()
            .filter_map(|name| self.plan.groups.get(name))
            .flat_map(|it| &it.members)
            .copied()
            .collect();
        // The members whom no group reference covers need personal affiliations.
        let is_covered = is_own_room && references_outcome.is_ok() && planned.groups.is_subset(&self.usable_groups);
        let uncovered =
            if is_covered { Members::new() } else { self.without_group_members(&room, host, members.clone()).await? };
        let added_accounts = state.rooms.entry(address.into()).or_default();
        let affiliations_outcome = self.update_personal_affiliations(&room, &members, uncovered, added_accounts).await;
        references_outcome.and(affiliations_outcome)
    }

    /// Adds references to the planned groups, and removes the other references in `added`, which lists the groups that
    /// synchronization has added. If an administrator has given a group an affiliation other than member, that stays.
    async fn update_references(
        &self,
        room: &BareJid,
        planned: &PlannedRoom,
        existing: &[GroupAffiliation],
        added: &mut BTreeSet<String>,
    ) -> Result<()> {
        let affiliation_of = |name: &str| existing.iter().find(|it| it.group == name).map(|it| it.affiliation);
        for name in planned.groups.intersection(&self.usable_groups) {
            added.insert(name.clone());
            if affiliation_of(name).is_none() {
                let grant = GroupAffiliation { group: name.clone(), affiliation: Affiliation::Member };
                rooms::set_group_affiliation(self.call, room, grant).await?;
            }
        }
        let no_longer_planned = &*added - &planned.groups;
        for name in no_longer_planned {
            // The group may only be missing from the directory for the moment, so its reference stays.
            if planned.has_missing_group && !self.plan.groups.contains_key(&name) {
                continue;
            }
            if affiliation_of(&name) == Some(Affiliation::Member) {
                let grant = GroupAffiliation { group: name.clone(), affiliation: Affiliation::None };
                rooms::set_group_affiliation(self.call, room, grant).await?;
            }
            added.remove(&name);
        }
        Ok(())
    }

    /// Returns `users` without those who have an affiliation through a group, which a personal one would override.
    async fn without_group_members<'m>(
        &self,
        room: &BareJid,
        host: BareJid,
        mut users: Members<'m>,
    ) -> Result<Members<'m>> {
        for GroupAffiliation { group: name, affiliation } in rooms::groups_of(self.call, room).await? {
            // A group's ban applies even while the groups module is off. Its other affiliations do not.
            let is_in_effect = affiliation == Affiliation::Outcast || has_groups_module(self.call, host.as_str());
            if is_in_effect {
                let group = Group { domain: Domain(host.clone()), name };
                if let Some(members) = none_if_not_found(group.membership(self.call).await)? {
                    users.retain(|user| !members.contains(user));
                }
            }
        }
        Ok(users)
    }

    /// Grants membership to those of `wanted` who have no affiliation, and revokes it from the other accounts in
    /// `added`, which lists the accounts that synchronization has made members. Owners, admins and bans stay. A member
    /// with a reserved nickname also keeps the personal affiliation, while the user is among the groups' `members`.
    async fn update_personal_affiliations<'m>(
        &self,
        room: &BareJid,
        members: &Members<'m>,
        mut wanted: Members<'m>,
        added: &mut BTreeSet<String>,
    ) -> Result<()> {
        if wanted.is_empty() && added.is_empty() {
            return Ok(());
        }
        let affiliations = rooms::affiliations_of(self.call, room).await?;
        let with_nick = rooms::members_with_nick(self.call, room).await?;
        wanted.extend(members.iter().filter(|account| with_nick.contains(**account)));
        let leaving = affiliations.iter().filter(|(account, affiliation)| {
            **affiliation == Affiliation::Member && added.contains(account.as_str()) && !wanted.contains(account)
        });
        let joining = wanted.iter().filter(|account| !affiliations.contains_key(**account));
        let changes: Vec<_> = leaving
            .map(|(account, _)| (account, Affiliation::None))
            .chain(joining.map(|account| (*account, Affiliation::Member)))
            .collect();
        for batch in changes.chunks(BATCH_SIZE) {
            // Record the accounts first, because a request that times out may still take effect.
            added.extend(batch.iter().map(|(account, _)| account.to_string()));
            rooms::set_affiliations(self.call, room, batch).await?;
        }
        added.retain(|account| BareJid::parse(account).is_ok_and(|account| wanted.contains(&account)));
        Ok(())
    }
}
