//! Lists and changes roles and affiliations (XEP-0045 §8, §9, §10.3 to §10.8).

use std::collections::BTreeSet;

use vesta_engine::service::Outgoing;
use vesta_engine::store;
use vesta_xmpp::payload::muc::admin::Query;
use vesta_xmpp::payload::muc::status::Status;
use vesta_xmpp::payload::muc::user::User;
use vesta_xmpp::payload::muc::{Actor, Affiliation, Item, Role, Versions};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Jid, MessageType, StanzaError};

use super::privileges::{Act, AffiliationChange, RoleChange, may, role_on_entering};
use super::records::made_by;
use super::telling::Telling;
use super::{Affiliate, Effects, Occupant, Room};

/// The maximum number of affiliations per room.
const PEOPLE_MAX: usize = 50_000;
/// The maximum total size in bytes of the JIDs, nicks and reasons in a room's affiliations.
const PEOPLE_BYTES_MAX: usize = 4 << 20;
/// How many changes one request may ask for.
const CHANGES_MAX: usize = 500;
/// The maximum size of a reason in bytes. The reason is stored with the affiliation.
const REASON_BYTES_MAX: usize = 1_024;

/// A change that has passed the privilege checks.
enum Change {
    /// Changes an occupant's role.
    Role { nick: String, to: Role },
    /// Changes an account's affiliation.
    Affiliation { person: BareJid, to: Affiliation, nick: Option<String> },
}

impl Room {
    /// Lists the users with a given role or affiliation.
    ///
    /// # Errors
    /// `forbidden` if `requester` may not read the list; `bad-request` unless the query names exactly one list.
    pub(in super::super) fn list(&self, asker: &Jid, query: &Query) -> Result<Query, StanzaError> {
        let [Item { affiliation, role, .. }] = query.items.as_slice() else { return Err(Condition::BadRequest.into()) };
        let items = match (affiliation, role) {
            (Some(affiliation), None) => {
                self.check_reading(asker, *affiliation)?;
                let listed = self.people.iter().filter(|(_, it)| it.affiliation == *affiliation);
                let item = |(jid, it): (&BareJid, &Affiliate)| Item {
                    affiliation: Some(*affiliation),
                    jid: Some(jid.clone().into()),
                    nick: it.nick.clone(),
                    reason: it.reason.clone(),
                    ..Item::default()
                };
                listed.map(item).collect()
            }
            (None, Some(role)) => {
                let is_moderator = self.occupant(asker).is_some_and(|it| may(it.role, Act::Moderate));
                if !is_moderator && self.affiliation(asker) < Affiliation::Admin {
                    return Err(Condition::Forbidden.into());
                }
                let listed = self.occupants().filter(|it| it.role == *role);
                let item = |it: &Occupant| Item {
                    affiliation: Some(self.affiliation(&it.jid.clone().into())),
                    role: Some(it.role),
                    jid: it.sessions().last().cloned(),
                    nick: Some(it.nick().to_owned()),
                    ..Item::default()
                };
                listed.map(item).collect()
            }
            _ => return Err(Condition::BadRequest.into()),
        };
        Ok(Query { items })
    }

    /// Checks that `requester` may read an affiliation list (§9.2, §9.5, §10.5, §10.8, T35). Administrators may read the lists up to their
    /// own affiliation. The configured roles may also read the member list. In a non-anonymous room, members and occupants may read the
    /// lists of administrators and owners, and members may read the member list.
    pub(super) fn check_reading(&self, asker: &Jid, list: Affiliation) -> Result<(), StanzaError> {
        let by = self.affiliation(asker);
        let role = self.occupant(asker).map(|it| it.role);
        let (is_member, is_open) = (by >= Affiliation::Member, self.config.is_non_anonymous);
        let may_read = match list {
            Affiliation::Outcast => false,
            Affiliation::Member => {
                (is_open && is_member) || role.is_some_and(|role| self.config.member_list_for.contains(&role))
            }
            Affiliation::Owner | Affiliation::Admin => is_open && (is_member || role.is_some()),
            Affiliation::None => return Err(Condition::BadRequest.into()),
        };
        if may_read || (by >= Affiliation::Admin && by >= list) {
            return Ok(());
        }
        Err(Condition::Forbidden.into())
    }

    /// Changes roles and affiliations atomically: all requested changes apply, or none.
    ///
    /// # Errors
    /// Those of [`RoleChange::check`] and [`AffiliationChange::check`]; `item-not-found` for an unknown nick; `conflict` if the room would
    /// lose its last owner, or a user would ban themselves; `bad-request` for an item that requests no change; `policy-violation` for too
    /// many users, or too long a reason.
    pub(in super::super) fn change(&mut self, asker: &Jid, query: &Query) -> Result<Effects, StanzaError> {
        if query.items.is_empty() {
            return Err(Condition::BadRequest.into());
        }
        if query.items.len() > CHANGES_MAX || self.people.len() + query.items.len() > PEOPLE_MAX {
            let text = format!("A request can have {CHANGES_MAX} changes, and a room {PEOPLE_MAX} affiliations.");
            return Err(StanzaError::new(Condition::PolicyViolation).with_text(text));
        }
        if query.items.iter().filter_map(|item| item.reason.as_ref()).any(|reason| reason.len() > REASON_BYTES_MAX) {
            let text = format!("a reason may have {REASON_BYTES_MAX} bytes");
            return Err(StanzaError::new(Condition::PolicyViolation).with_text(text));
        }
        let changes: Vec<_> = query.items.iter().map(|item| self.allowed(asker, item)).collect::<Result<_, _>>()?;
        self.check_owners(&changes)?;
        self.check_size(&changes, query)?;
        let actor = self.occupant(asker).map(|it| Actor { jid: None, nick: Some(it.nick().to_owned()) });
        let mut effects = Effects::default();
        for (change, item) in changes.into_iter().zip(&query.items) {
            let telling = Telling { actor: actor.clone(), reason: item.reason.clone(), ..Telling::default() };
            match change {
                Change::Role { nick, to: Role::None } => {
                    let kicked = Telling { leaves: true, statuses: vec![Status::Kicked], ..telling };
                    self.remove(&nick, &kicked, &mut effects);
                }
                Change::Role { nick, to } => self.assign(&nick, to, telling, &mut effects),
                Change::Affiliation { person, to, nick } => {
                    let is_new = self.affiliation(&person.clone().into()) < Affiliation::Member;
                    self.make(&person, to, nick, &telling, &mut effects);
                    if is_new && to == Affiliation::Member {
                        self.invite_member(&person, asker, &mut effects);
                    }
                }
            }
        }
        Ok(effects)
    }

    /// Refuses changes that grow the list of affiliations past [`AFFILIATIONS_BYTES_MAX`].
    fn check_size(&self, changes: &[Change], query: &Query) -> Result<(), StanzaError> {
        let size = |person: &BareJid, texts: [&Option<String>; 2]| {
            person.as_str().len() + texts.into_iter().flatten().map(String::len).sum::<usize>()
        };
        let stored = |(person, it): (&BareJid, &Affiliate)| size(person, [&it.nick, &it.reason]);
        let growth = |(change, item): (&Change, &Item)| match change {
            Change::Affiliation { person, to, nick } if *to != Affiliation::None => {
                size(person, [nick, &item.reason]).saturating_sub(self.people.get_key_value(person).map_or(0, stored))
            }
            _ => 0,
        };
        let added: usize = changes.iter().zip(&query.items).map(growth).sum();
        if added > 0 && self.people.iter().map(stored).sum::<usize>() + added > PEOPLE_BYTES_MAX {
            let text = "A room's affiliations can have 4 MiB, with their nicknames and reasons.";
            return Err(StanzaError::new(Condition::PolicyViolation).with_text(text));
        }
        Ok(())
    }

    /// Sets a user's affiliation and applies its consequences. `nick` is reserved for the user; an empty one removes the reservation.
    pub(super) fn make(
        &mut self,
        person: &BareJid,
        to: Affiliation,
        nick: Option<String>,
        telling: &Telling,
        effects: &mut Effects,
    ) {
        let was_administrator = self.affiliation(&person.clone().into()) >= Affiliation::Admin;
        let versions = self.affiliate(person, to, nick, telling.reason.clone(), effects);
        let telling = &Telling { versions, ..telling.clone() };
        let here: Vec<_> = self.occupants().filter(|it| self.is_meant(it, person)).cloned().collect();
        match here.is_empty() {
            true => self.tell_of_absent(person, to, telling, effects),
            false => self.follow_affiliation(&here, (was_administrator, to), telling, effects),
        }
    }

    /// Revokes everything that a removed account has here, except a ban. The room may be left without an owner.
    pub(in super::super) fn forget_account(&mut self, account: &BareJid) -> Effects {
        let mut effects = Effects::default();
        if let Some(affiliate) = self.people.get_mut(account).filter(|it| it.affiliation != Affiliation::Outcast) {
            affiliate.hats.clear();
            self.make(account, Affiliation::None, None, &Telling::default(), &mut effects);
        }
        if self.maker.take_if(|maker| maker == account).is_some() {
            self.keep_config(&mut effects);
        }
        effects.write.push(store::Change::DataRemove { key: made_by(account) });
        effects
    }

    /// The change that `item` requests, if `requester` may make it.
    fn allowed(&self, asker: &Jid, item: &Item) -> Result<Change, StanzaError> {
        let by = self.affiliation(asker);
        match (item.affiliation, item.role) {
            (None, Some(to)) => {
                let nick = item.nick.as_deref().ok_or(Condition::BadRequest)?;
                // Administrators need not be in the room.
                let outside = if self.is_administrator(asker) { Role::Moderator } else { Role::None };
                let role = self.occupant(asker).map_or(outside, |it| it.role);
                let other = self.with_nick(nick).ok_or(Condition::ItemNotFound)?;
                let of = (self.affiliation(&other.jid.clone().into()), other.role);
                RoleChange { by: (by, role), of, to }.check()?;
                Ok(Change::Role { nick: nick.to_owned(), to })
            }
            (Some(to), None) => {
                let by_nick = || self.with_nick(item.nick.as_deref()?).map(|it| it.jid.clone());
                let person = item.jid.as_ref().map(Jid::to_bare).or_else(by_nick).ok_or(Condition::ItemNotFound)?;
                let of = self.affiliation(&person.clone().into());
                if to == Affiliation::Outcast && person.as_str() == asker.bare_str() {
                    return Err(Condition::Conflict.into());
                }
                // §9.2: a ban is the only affiliation that a whole domain can have.
                if person.local().is_none() && to > Affiliation::None {
                    return Err(StanzaError::new(Condition::NotAcceptable).with_text("a domain can only be banned"));
                }
                AffiliationChange { by, of, to }.check()?;
                let nick = item.nick.clone().filter(|_| item.jid.is_some());
                if let Some(nick) = nick.as_deref().filter(|nick| !nick.is_empty()) {
                    self.check_free(nick, &person)?;
                }
                Ok(Change::Affiliation { person, to, nick })
            }
            _ => Err(Condition::BadRequest.into()),
        }
    }

    /// §10.6: refuses changes that remove the last owner. A configured room may already have no owner, if the owner's account was removed.
    fn check_owners(&self, changes: &[Change]) -> Result<(), StanzaError> {
        let is_owner =
            |(person, it): (&BareJid, &Affiliate)| (it.affiliation == Affiliation::Owner).then(|| person.clone());
        let mut owners: BTreeSet<BareJid> = self.people.iter().filter_map(is_owner).collect();
        let needs_owner = self.is_locked || !owners.is_empty();
        for change in changes {
            match change {
                Change::Affiliation { person, to: Affiliation::Owner, .. } => drop(owners.insert(person.clone())),
                Change::Affiliation { person, .. } => drop(owners.remove(person)),
                Change::Role { .. } => {}
            }
        }
        if needs_owner && owners.is_empty() {
            return Err(StanzaError::new(Condition::Conflict).with_text("a room needs an owner"));
        }
        Ok(())
    }

    /// Stores a user's affiliation.
    fn affiliate(
        &mut self,
        person: &BareJid,
        to: Affiliation,
        nick: Option<String>,
        reason: Option<String>,
        effects: &mut Effects,
    ) -> Option<Versions> {
        let Affiliate { affiliation: from, nick: known, hats, .. } = self.people.remove(person).unwrap_or_default();
        let versions = self.list_version.change(person, from, to);
        let affiliate = match to {
            Affiliation::None => Affiliate { hats, ..Affiliate::default() },
            // A banned user loses their reserved nick.
            Affiliation::Outcast => Affiliate { affiliation: to, nick: None, reason, hats },
            _ => Affiliate { affiliation: to, nick: nick.or(known).filter(|nick| !nick.is_empty()), reason, hats },
        };
        if affiliate != Affiliate::default() {
            self.people.insert(person.clone(), affiliate);
        }
        self.keep_person(person, effects);
        Some(versions).filter(|_| from != to)
    }

    /// §9.3, §10.3 to §10.7: announces an absent user's new affiliation to the occupants who may see it.
    fn tell_of_absent(&self, person: &BareJid, to: Affiliation, telling: &Telling, effects: &mut Effects) {
        let item = Item {
            affiliation: Some(to),
            jid: Some(person.clone().into()),
            actor: telling.actor.clone(),
            reason: telling.reason.clone(),
            ..Item::default()
        };
        let message = self.own_message(
            MessageType::Normal,
            &User { items: vec![item], versions: telling.versions.clone(), ..User::default() },
        );
        let to: Vec<Jid> =
            self.occupants().filter(|it| self.sees_addresses(it)).flat_map(Occupant::addresses).collect();
        if !to.is_empty() {
            effects.send.push(Outgoing { stanza: message.into(), to });
        }
    }

    /// Whether `person`'s affiliation applies to `occupant`: `person` is the occupant's account, or its domain if the account has no
    /// affiliation of its own.
    fn is_meant(&self, occupant: &Occupant, person: &BareJid) -> bool {
        let is_own = |name: &str| self.people.get(name).is_some_and(|it| it.affiliation != Affiliation::None);
        let is_user = || person.local().is_none() && occupant.jid.domain() == person.as_str();
        occupant.jid == *person || (is_user() && !is_own(occupant.jid.as_str()))
    }

    /// Applies an affiliation change to the affected occupants (§9.1, §9.3, §9.4, §10.3 to §10.7).
    fn follow_affiliation(
        &mut self,
        here: &[Occupant],
        (was_administrator, to): (bool, Affiliation),
        telling: &Telling,
        effects: &mut Effects,
    ) {
        let removal = match to {
            Affiliation::Outcast => Some(Status::Banned),
            Affiliation::None if self.config.is_members_only => Some(Status::AffiliationLost),
            _ => None,
        };
        for occupant in here {
            let (nick, role) = (occupant.nick(), occupant.role);
            if let Some(status) = removal {
                let removed = Telling { leaves: true, statuses: vec![status], ..telling.clone() };
                self.remove(nick, &removed, effects);
                continue;
            }
            // §5.1.3: an explicitly granted role stays. A role that came with the affiliation is lost with it.
            let entering = role_on_entering(to, self.config.is_moderated);
            let loses = was_administrator && role == Role::Moderator;
            let role = if loses || entering > role { entering } else { role };
            self.assign(nick, role, telling.clone(), effects);
        }
    }
}
