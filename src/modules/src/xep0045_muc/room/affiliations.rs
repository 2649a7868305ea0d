//! Lists and changes roles and affiliations (XEP-0045 §8, §9, §10.3 to §10.8).

use std::collections::BTreeSet;

use vesta_engine::extension::MessageEventKind;
use vesta_engine::service::Outgoing;
use vesta_engine::store;
use vesta_xmpp::payload::muc::admin::Query;
use vesta_xmpp::payload::muc::status::Status;
use vesta_xmpp::payload::muc::user::User;
use vesta_xmpp::payload::muc::{Actor, Affiliation, AffiliationVersions, Item, Role};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Jid, MessageType, StanzaError};

use super::broadcast::PresenceUpdate;
use super::privileges::{AffiliationChange, Privilege, RoleChange, has_privilege, initial_role};
use super::records::creator_key;
use super::subscriber_list::Audience;
use super::{Affiliate, Effects, Occupant, Room};
use crate::refusal::Refusal;
use crate::xep0045_muc::subscription::Node;

/// The maximum number of affiliations per room.
const AFFILIATIONS_MAX: usize = 50_000;
/// The maximum total size in bytes of the JIDs, nicks and reasons in a room's affiliations.
const AFFILIATIONS_BYTES_MAX: usize = 4 << 20;
/// How many changes one request may ask for.
const CHANGES_PER_REQUEST_MAX: usize = 500;
/// The maximum size of a reason in bytes. The reason is stored with the affiliation.
const REASON_BYTES_MAX: usize = 1_024;

/// A change that has passed the privilege checks.
enum Change {
    /// Changes an occupant's role.
    Role { nick: String, new_role: Role },
    /// Changes an account's affiliation.
    Affiliation { user: BareJid, new_affiliation: Affiliation, nick: Option<String> },
}

/// The bytes that one affiliation counts towards `AFFILIATIONS_BYTES_MAX`.
fn entry_size(user: &BareJid, nick: Option<&str>, reason: Option<&str>) -> usize {
    user.as_str().len() + nick.map_or(0, str::len) + reason.map_or(0, str::len)
}

impl Room {
    /// Lists the users with a given role or affiliation. `accounts` stand for a group of all accounts.
    ///
    /// # Errors
    /// `forbidden` if `requester` may not read the list; `bad-request` unless the query names exactly one list.
    pub(crate) fn list_admin_items(
        &self,
        requester: &Jid,
        query: &Query,
        accounts: &[BareJid],
    ) -> Result<Query, StanzaError> {
        let [Item { affiliation, role, .. }] = query.items.as_slice() else { return Err(Condition::BadRequest.into()) };
        let items = match (affiliation, role) {
            (Some(affiliation), None) => self.list_affiliation(requester, *affiliation, accounts)?,
            (None, Some(role)) => self.list_role(requester, *role)?,
            _ => return Err(Condition::BadRequest.into()),
        };
        Ok(Query { items })
    }

    /// The users who have `affiliation`, if `requester` may read that list.
    fn list_affiliation(
        &self,
        requester: &Jid,
        affiliation: Affiliation,
        accounts: &[BareJid],
    ) -> Result<Vec<Item>, StanzaError> {
        self.check_list_access(requester, affiliation)?;
        // An admin command sends its request from the service's own address. It gets only the personal affiliations,
        // because other commands list the groups.
        let is_admin_command = requester.as_str() == self.jid.domain();
        let mut items = Vec::new();
        for (user, listed) in self.listed_affiliations(accounts) {
            if listed != affiliation {
                continue;
            }
            if is_admin_command && self.personal_affiliation(user.as_str()) != affiliation {
                continue;
            }
            items.push(Item {
                affiliation: Some(affiliation),
                nick: self.reserved_nick(&user).map(str::to_owned),
                reason: self.affiliates.get(&user).and_then(|it| it.reason.clone()),
                jid: Some(user.into()),
                ..Item::default()
            });
        }
        Ok(items)
    }

    /// The occupants who have `role`. Only moderators, administrators and owners may read that list.
    fn list_role(&self, requester: &Jid, role: Role) -> Result<Vec<Item>, StanzaError> {
        let is_moderator = self.participant(requester).is_some_and(|it| has_privilege(it.role, Privilege::Moderate));
        if !is_moderator && self.affiliation(requester) < Affiliation::Admin {
            return Err(Condition::Forbidden.into());
        }
        let to_item = |occupant: &Occupant| Item {
            affiliation: Some(self.affiliation(&occupant.jid.clone().into())),
            role: Some(occupant.role),
            jid: occupant.sessions().last().cloned(),
            nick: Some(occupant.nick().to_owned()),
            ..Item::default()
        };
        Ok(self.occupants().filter(|it| it.role == role).map(to_item).collect())
    }

    /// Checks that `requester` may read an affiliation list (§9.2, §9.5, §10.5, §10.8, T35). Administrators may read
    /// the lists up to their own affiliation. The configured roles may also read the member list. In a non-anonymous
    /// room, members and occupants may read the lists of administrators and owners, and members may read the member
    /// list.
    pub(super) fn check_list_access(&self, requester: &Jid, list: Affiliation) -> Result<(), StanzaError> {
        let requester_affiliation = self.affiliation(requester);
        let role = self.participant(requester).map(|it| it.role);
        let is_member = requester_affiliation >= Affiliation::Member;
        let is_non_anonymous = self.config.is_non_anonymous;
        let may_read = match list {
            Affiliation::Outcast => false,
            Affiliation::Member => {
                (is_non_anonymous && is_member)
                    || role.is_some_and(|role| self.config.member_list_roles.contains(&role))
            }
            Affiliation::Owner | Affiliation::Admin => is_non_anonymous && (is_member || role.is_some()),
            Affiliation::None => return Err(Condition::BadRequest.into()),
        };
        let administers_list = requester_affiliation >= Affiliation::Admin && requester_affiliation >= list;
        if may_read || administers_list {
            return Ok(());
        }
        Err(Condition::Forbidden.into())
    }

    /// Changes roles and affiliations atomically: all requested changes apply, or none. `invites` decides whether a
    /// members-only room invites its new members.
    ///
    /// # Errors
    /// Those of [`RoleChange::authorize`] and [`AffiliationChange::authorize`]; `item-not-found` for an unknown nick;
    /// `conflict` if the room would lose its last owner, or a user would ban themselves; `bad-request` for an item that
    /// requests no change; `policy-violation` for too many users, or too long a reason.
    pub(crate) fn apply_changes(&mut self, requester: &Jid, query: &Query, invites: bool) -> Result<Effects, Refusal> {
        if query.items.is_empty() {
            return Err(Condition::BadRequest.into());
        }
        self.check_request_limits(query)?;
        let changes: Vec<_> =
            query.items.iter().map(|item| self.authorize_change(requester, item)).collect::<Result<_, _>>()?;
        self.check_owners(&changes)?;
        self.check_size(&changes, query)?;
        let actor = self.participant(requester).map(|it| Actor { jid: None, nick: Some(it.nick().to_owned()) });
        let mut effects = Effects::default();
        for (change, item) in changes.into_iter().zip(&query.items) {
            let update =
                PresenceUpdate { actor: actor.clone(), reason: item.reason.clone(), ..PresenceUpdate::default() };
            match change {
                Change::Role { nick, new_role } => self.apply_role_change(&nick, new_role, update, &mut effects),
                Change::Affiliation { user, new_affiliation, nick } => {
                    let was_member = self.affiliation(&user.clone().into()) >= Affiliation::Member;
                    if self.repeats_group_affiliation(requester, &user, new_affiliation) {
                        // A group gives this affiliation already, so the user's personal entry keeps only the nick.
                        let nick = nick.or_else(|| self.reserved_nick(&user).map(str::to_owned));
                        self.set_affiliation(&user, Affiliation::None, nick, &update, &mut effects);
                    } else {
                        self.set_affiliation(&user, new_affiliation, nick, &update, &mut effects);
                    }
                    if invites && !was_member && new_affiliation == Affiliation::Member {
                        self.invite_member(&user, requester, &mut effects);
                    }
                }
            }
        }
        Ok(effects)
    }

    /// Gives the occupant or subscriber with this nick a new role. `Role::None` kicks them.
    fn apply_role_change(&mut self, nick: &str, new_role: Role, update: PresenceUpdate, effects: &mut Effects) {
        if let Some(account) = self.participant_by_nick(nick).map(|it| it.jid.clone()) {
            self.set_subscriber_role(&account, new_role, &update, effects);
        }
        if new_role == Role::None {
            let kicked = PresenceUpdate { is_unavailable: true, statuses: vec![Status::Kicked], ..update };
            self.remove_occupant(nick, &kicked, effects);
        } else {
            self.set_role(nick, new_role, update, effects);
        }
    }

    /// Refuses a request that has too many changes, adds too many affiliations, or has too long a reason.
    fn check_request_limits(&self, query: &Query) -> Result<(), Refusal> {
        // Count only new entries, so that a full list can still shrink.
        let is_new = |item: &&Item| {
            item.affiliation.is_some_and(|it| it != Affiliation::None)
                && item.jid.as_ref().is_none_or(|jid| !self.affiliates.contains_key(&jid.to_bare()))
        };
        let free_entries = AFFILIATIONS_MAX.saturating_sub(self.affiliates.len());
        if query.items.len() > CHANGES_PER_REQUEST_MAX || query.items.iter().filter(is_new).count() > free_entries {
            let text = format!(
                "The limits are {CHANGES_PER_REQUEST_MAX} changes per request and {AFFILIATIONS_MAX} affiliations per room."
            );
            return Err(StanzaError::new(Condition::PolicyViolation).with_text(text).into());
        }
        if query.items.iter().filter_map(|item| item.reason.as_ref()).any(|reason| reason.len() > REASON_BYTES_MAX) {
            let notice =
                notice!("room-reason-too-long", "The reason is longer than {count} bytes.", count = REASON_BYTES_MAX);
            return Err(Refusal::because(Condition::PolicyViolation, notice.at("reason")));
        }
        Ok(())
    }

    /// Refuses changes that grow the list of affiliations past [`AFFILIATIONS_BYTES_MAX`].
    fn check_size(&self, changes: &[Change], query: &Query) -> Result<(), StanzaError> {
        let stored_size = |(user, affiliate): (&BareJid, &Affiliate)| {
            entry_size(user, affiliate.nick.as_deref(), affiliate.reason.as_deref())
        };
        let mut added = 0;
        for (change, item) in changes.iter().zip(&query.items) {
            let Change::Affiliation { user, new_affiliation, nick } = change else { continue };
            if *new_affiliation == Affiliation::None {
                continue;
            }
            let old_size = self.affiliates.get_key_value(user).map_or(0, stored_size);
            let new_size = entry_size(user, nick.as_deref(), item.reason.as_deref());
            added += new_size.saturating_sub(old_size);
        }
        if added > 0 && self.affiliates.iter().map(stored_size).sum::<usize>() + added > AFFILIATIONS_BYTES_MAX {
            let text = "The room's affiliation list would exceed 4 MiB, including nicknames and reasons.";
            return Err(StanzaError::new(Condition::PolicyViolation).with_text(text));
        }
        Ok(())
    }

    /// Sets a user's affiliation and applies its consequences. `nick` is reserved for the user; an empty one removes
    /// the reservation.
    pub(super) fn set_affiliation(
        &mut self,
        person: &BareJid,
        to: Affiliation,
        nick: Option<String>,
        update: &PresenceUpdate,
        effects: &mut Effects,
    ) {
        let was_administrator = self.affiliation(&person.clone().into()) >= Affiliation::Admin;
        let affiliation_versions = self.update_affiliate(person, to, nick, update.reason.clone(), effects);
        // Without a personal affiliation, the user may still have one through a group.
        let resulting = self.listed_affiliation(person);
        let update = &PresenceUpdate { affiliation_versions, ..update.clone() };
        self.apply_affiliation_to_subscribers(person, update, effects);
        let affected: Vec<_> = self.occupants().filter(|it| self.affiliation_applies_to(it, person)).cloned().collect();
        if affected.is_empty() {
            self.announce_non_occupant_affiliation(person, resulting, update, effects)
        } else {
            self.apply_affiliation(&affected, (was_administrator, resulting), update, effects)
        }
    }

    /// Revokes a removed account's affiliation, subscription, reserved nick and hats in this room. A ban stays, and a
    /// group's ban becomes a personal one, because the account leaves its groups. The room may be left without an
    /// owner.
    pub(crate) fn revoke_account(&mut self, account: &BareJid) -> Effects {
        let mut effects = Effects::default();
        self.end_subscription(account, &mut effects);
        // The account is gone, so the room keeps no messages for it.
        effects.ended_subscriptions.clear();
        let is_banned_by_group = self.personal_affiliation(account.as_str()) == Affiliation::None
            && self.groups.affiliation(account) == Affiliation::Outcast;
        if is_banned_by_group && self.affiliates.len() < AFFILIATIONS_MAX {
            self.set_affiliation(account, Affiliation::Outcast, None, &PresenceUpdate::default(), &mut effects);
        }
        if let Some(affiliate) = self.affiliates.get_mut(account).filter(|it| it.affiliation != Affiliation::Outcast) {
            affiliate.hats.clear();
            self.set_affiliation(account, Affiliation::None, None, &PresenceUpdate::default(), &mut effects);
        }
        if self.creator.as_ref() == Some(account) {
            self.creator = None;
            self.store_config(&mut effects);
        }
        effects.store_changes.push(store::Change::DataRemove { key: creator_key(account) });
        effects
    }

    /// Moves an account's affiliation or ban, subscription, reserved nick and hats to its new address.
    pub(crate) fn rename_account(&mut self, old: &BareJid, new: &BareJid) -> Effects {
        let mut effects = Effects::default();
        let subscription = self.take_subscription(old, &mut effects);
        if let Some(affiliate) = self.affiliates.get_mut(old) {
            let Affiliate { affiliation, nick, reason, hats } = affiliate.clone();
            affiliate.hats.clear();
            self.affiliates.entry(new.clone()).or_default().hats = hats;
            let update = PresenceUpdate { reason, ..PresenceUpdate::default() };
            self.set_affiliation(new, affiliation, nick, &update, &mut effects);
            self.set_affiliation(old, Affiliation::None, None, &PresenceUpdate::default(), &mut effects);
        }
        if let Some(subscription) = subscription {
            self.adopt_subscription(old, new, subscription, &mut effects);
        }
        if self.creator.as_ref() == Some(old) {
            self.creator = Some(new.clone());
            self.store_config(&mut effects);
            effects.store_changes.push(store::Change::DataRemove { key: creator_key(old) });
        }
        effects
    }

    /// The change that `item` requests, if `requester` may make it.
    fn authorize_change(&self, requester: &Jid, item: &Item) -> Result<Change, Refusal> {
        match (item.affiliation, item.role) {
            (None, Some(role)) => self.authorize_item_role(requester, item, role),
            (Some(affiliation), None) => self.authorize_item_affiliation(requester, item, affiliation),
            _ => Err(Condition::BadRequest.into()),
        }
    }

    /// Checks that `requester` may give the role `to` to the occupant whom `item` names by nick.
    fn authorize_item_role(&self, requester: &Jid, item: &Item, to: Role) -> Result<Change, Refusal> {
        let requester_affiliation = self.affiliation(requester);
        let nick = item.nick.as_deref().ok_or(Condition::BadRequest)?;
        // Administrators need not be in the room.
        let role_if_absent = if self.is_administrator(requester) { Role::Moderator } else { Role::None };
        let role = self.participant(requester).map_or(role_if_absent, |it| it.role);
        let other = self.participant_by_nick(nick).ok_or(Condition::ItemNotFound)?;
        let target = (self.affiliation(&other.jid.clone().into()), other.role);
        RoleChange { requester: (requester_affiliation, role), target, new_role: to }.authorize()?;
        Ok(Change::Role { nick: nick.to_owned(), new_role: to })
    }

    /// Checks that `requester` may give the affiliation `to` to the user whom `item` names, by JID or else by nick.
    fn authorize_item_affiliation(&self, requester: &Jid, item: &Item, to: Affiliation) -> Result<Change, Refusal> {
        let requester_affiliation = self.affiliation(requester);
        let by_nick = || self.participant_by_nick(item.nick.as_deref()?).map(|it| it.jid.clone());
        let user = item.jid.as_ref().map(Jid::to_bare).or_else(by_nick).ok_or(Condition::ItemNotFound)?;
        let target = self.affiliation(&user.clone().into());
        if to == Affiliation::Outcast && user.as_str() == requester.bare_str() {
            return Err(Condition::Conflict.into());
        }
        // XEP-0045 §9.2: a ban is the only affiliation that a whole domain can have.
        if user.local().is_none() && to > Affiliation::None {
            let notice =
                notice!("affiliation-of-domain", "A domain can be banned, but cannot be a member, admin or owner.");
            return Err(Refusal::because(Condition::NotAcceptable, notice.at("member")));
        }
        AffiliationChange { requester: requester_affiliation, target, new_affiliation: to }.authorize()?;
        if to == Affiliation::None {
            self.check_not_only_by_group(&user)?;
        }
        // Next to a JID, the item's nick is one to reserve. Without a JID, it only names the user.
        let reserves_nick = item.jid.is_some() && to != Affiliation::None;
        let nick = if reserves_nick { item.nick.clone() } else { None };
        if let Some(nick) = nick.as_deref().filter(|nick| !nick.is_empty()) {
            self.check_nick_available(nick, &user)?;
        }
        Ok(Change::Affiliation { user, new_affiliation: to, nick })
    }

    /// Refuses to remove an affiliation that comes from a group, because that would have no effect.
    pub(super) fn check_not_only_by_group(&self, user: &BareJid) -> Result<(), Refusal> {
        if self.personal_affiliation(user.as_str()) != self.listed_affiliation(user) {
            let notice = notice!(
                "affiliation-from-group",
                "{user} has this affiliation through a group. Change the group, or give the user another affiliation.",
                user
            );
            return Err(Refusal::because(Condition::NotAllowed, notice.at("member")));
        }
        Ok(())
    }

    /// XEP-0045 §10.6: refuses changes that remove the last owner. A room may already have none, if an administrator
    /// created it or the owner's account was removed.
    fn check_owners(&self, changes: &[Change]) -> Result<(), Refusal> {
        let personal_owners = self.affiliates.iter().filter(|(_, it)| it.affiliation == Affiliation::Owner);
        let mut owners: BTreeSet<BareJid> = personal_owners.map(|(user, _)| user.clone()).collect();
        let has_owner_group = self.groups.affiliations.values().any(|it| *it == Affiliation::Owner);
        let needs_owner = !owners.is_empty() && !has_owner_group;
        for change in changes {
            match change {
                Change::Affiliation { user, new_affiliation: Affiliation::Owner, .. } => {
                    owners.insert(user.clone());
                }
                Change::Affiliation { user, .. } => {
                    owners.remove(user);
                }
                Change::Role { .. } => {}
            }
        }
        if needs_owner && owners.is_empty() {
            let notice = notice!("room-owner-required", "A room needs an owner.");
            return Err(Refusal::because(Condition::Conflict, notice.at("affiliation")));
        }
        Ok(())
    }

    /// Stores a user's personal affiliation. Returns the versions of the affiliation list if the user has thereby moved
    /// to another list.
    fn update_affiliate(
        &mut self,
        person: &BareJid,
        to: Affiliation,
        nick: Option<String>,
        reason: Option<String>,
        effects: &mut Effects,
    ) -> Option<AffiliationVersions> {
        let from = self.listed_affiliation(person);
        let Affiliate { nick: old_nick, hats, .. } = self.affiliates.remove(person).unwrap_or_default();
        let affiliate = match to {
            // A member through a group can have a reserved nick.
            Affiliation::None => Affiliate { hats, nick: nick.filter(|nick| !nick.is_empty()), ..Affiliate::default() },
            // A banned user loses their reserved nick.
            Affiliation::Outcast => Affiliate { affiliation: to, nick: None, reason, hats },
            _ => Affiliate { affiliation: to, nick: nick.or(old_nick).filter(|nick| !nick.is_empty()), reason, hats },
        };
        if affiliate != Affiliate::default() {
            self.affiliates.insert(person.clone(), affiliate);
        }
        self.store_affiliate(person, effects);
        let resulting = self.listed_affiliation(person);
        let has_changed = from != resulting;
        if has_changed {
            effects.membership_events.push((MessageEventKind::Affiliation, person.clone(), resulting.name()));
        }
        let versions = self.affiliations_version.record_change(person, from, resulting);
        has_changed.then_some(versions)
    }

    /// XEP-0045 §9.3, §10.3 to §10.7: announces an absent user's new affiliation to the occupants who may see it.
    pub(super) fn announce_non_occupant_affiliation(
        &self,
        person: &BareJid,
        to: Affiliation,
        update: &PresenceUpdate,
        effects: &mut Effects,
    ) {
        let item = Item {
            affiliation: Some(to),
            jid: Some(person.clone().into()),
            actor: update.actor.clone(),
            reason: update.reason.clone(),
            ..Item::default()
        };
        let user = User { items: vec![item], versions: update.affiliation_versions.clone(), ..User::default() };
        let message = self.message_from_room(MessageType::Normal, &user);
        effects.notifications.extend(self.notification(Node::Affiliations, Audience::WithRealJids, || message.clone()));
        let recipients: Vec<Jid> =
            self.occupants().filter(|it| self.sees_real_jids(it)).flat_map(Occupant::session_jids).collect();
        if !recipients.is_empty() {
            effects.outgoing_stanzas.push(Outgoing { stanza: message.into(), to: recipients });
        }
    }

    /// Whether `person`'s affiliation applies to `occupant`: `person` is the occupant's account, or its domain if the
    /// account has no affiliation of its own.
    fn affiliation_applies_to(&self, occupant: &Occupant, person: &BareJid) -> bool {
        let is_in_domain = || person.local().is_none() && occupant.jid.domain() == person.as_str();
        occupant.jid == *person || (is_in_domain() && self.listed_affiliation(&occupant.jid) == Affiliation::None)
    }

    /// Applies an affiliation change to the affected occupants (§9.1, §9.3, §9.4, §10.3 to §10.7). `to` is the new
    /// affiliation, and `was_administrator` says whether the old one was admin or owner.
    pub(super) fn apply_affiliation(
        &mut self,
        affected: &[Occupant],
        (was_administrator, to): (bool, Affiliation),
        update: &PresenceUpdate,
        effects: &mut Effects,
    ) {
        let removal = match to {
            Affiliation::Outcast => Some(Status::Banned),
            Affiliation::None if self.config.is_members_only => Some(Status::AffiliationLost),
            _ => None,
        };
        for occupant in affected {
            let nick = occupant.nick();
            let role = occupant.role;
            if let Some(status) = removal {
                let removed = PresenceUpdate { is_unavailable: true, statuses: vec![status], ..update.clone() };
                self.remove_occupant(nick, &removed, effects);
                continue;
            }
            // XEP-0045 §5.1.3: an explicitly granted role stays. A role that came with the affiliation is lost with it.
            let default_role = initial_role(to, &self.config);
            let loses_moderator = was_administrator && role == Role::Moderator;
            let role = if loses_moderator || default_role > role { default_role } else { role };
            self.set_role(nick, role, update.clone(), effects);
        }
    }
}
