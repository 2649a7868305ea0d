//! Handles joining, changing nick or presence, and leaving (XEP-0045 §7.1 to §7.7, §7.14).

use std::sync::Arc;

use bytes::Bytes;
use vesta_engine::Timestamp;
use vesta_engine::account_id::AccountId;
use vesta_engine::service::Outgoing;
use vesta_xmpp::payload::muc::join::Join;
use vesta_xmpp::payload::muc::status::Status;
use vesta_xmpp::payload::muc::user::User;
use vesta_xmpp::payload::muc::{Affiliation, Item, Role};
use vesta_xmpp::stanza_error::{Condition, ErrorType};
use vesta_xmpp::{Element, Envelope, Flags, FullJid, Jid, MessageType, PresenceType, StanzaError, StanzaType, ns};

use super::broadcast::PresenceUpdate;
use super::privileges::initial_role;
use super::{Effects, Occupant, OccupantSession, Room};

/// The occupant limit of a room whose configuration sets none.
pub(crate) const OCCUPANTS_MAX: usize = 20_000;
/// How many sessions may share a nick.
const SESSIONS_PER_NICK_MAX: usize = 16;

/// The maximum size of an occupant's presence in bytes.
const PRESENCE_BYTES_MAX: usize = 16 * 1024;

/// A request to join the room.
#[derive(Clone, Debug)]
pub(crate) struct JoinRequest<'a> {
    pub(crate) account_id: AccountId,
    /// The real JID of the joining session.
    pub(crate) session: &'a Jid,
    /// The requested nick.
    pub(crate) nick: &'a str,
    /// The join options, such as the password and the history request.
    pub(crate) options: Join,
    /// The children of the presence that are broadcast to other occupants.
    pub(crate) presence: Bytes,
    /// The current time.
    pub(crate) now: Timestamp,
}

/// Serializes the children of a presence that are broadcast to the other occupants. Each child declares its own
/// namespaces.
///
/// # Errors
/// `policy-violation` if the serialized children are too large.
pub(crate) fn broadcast_payload(presence: &Element) -> Result<Bytes, StanzaError> {
    let room_only = [ns::MUC, ns::MUC_USER, ns::OCCUPANT_ID, ns::HATS];
    let mut payload = Vec::new();
    for child in presence.children().filter(|child| !room_only.contains(&child.namespace())) {
        child.write(&mut payload, ns::CLIENT);
        if payload.len() > PRESENCE_BYTES_MAX {
            let text = "The presence is larger than 16 KiB, including the namespace of each child.";
            return Err(StanzaError::new(Condition::PolicyViolation).with_text(text));
        }
    }
    Ok(payload.into())
}

/// The presence for a client that believes it is an occupant but is not (§7.2.18).
pub(crate) fn not_in_room_presence(address: Jid, affiliation: Affiliation) -> Envelope {
    let reason = Some("You are not in the room.".into());
    let item = Item { affiliation: Some(affiliation), role: Some(Role::None), reason, ..Item::default() };
    unavailable_presence(address, item, vec![Status::OwnPresence, Status::Kicked, Status::Unreachable])
}

/// The presence that confirms a client's exit (§7.14) when the room has no record of the occupant any more.
pub(crate) fn leave_confirmation(address: Jid, affiliation: Affiliation) -> Envelope {
    let item = Item { affiliation: Some(affiliation), role: Some(Role::None), ..Item::default() };
    unavailable_presence(address, item, vec![Status::OwnPresence])
}

/// Builds the unavailable presence of a user who is not an occupant.
pub(super) fn unavailable_presence(address: Jid, item: Item, statuses: Vec<Status>) -> Envelope {
    let mut unavailable_presence = Envelope::new(StanzaType::Presence(PresenceType::Unavailable)).with_from(address);
    unavailable_presence.append(&User { items: vec![item], statuses, ..User::default() }.to_element());
    unavailable_presence
}

impl Room {
    /// Handles a join. A session that is already in the room is resynchronizing, and receives the full join sequence
    /// again.
    ///
    /// # Errors
    /// Those of §7.2.5 to §7.2.10, in the order of [`Room::check_join`].
    pub(crate) fn join(&mut self, request: &JoinRequest<'_>) -> Result<Effects, StanzaError> {
        let JoinRequest { session, nick, presence, now, .. } = request;
        self.rate_limiter.check_presence(&session.to_bare(), *now)?;
        if self.occupant(session).is_none_or(|occupant| occupant.nick() == *nick) {
            return self.admit_occupant(request);
        }
        // The session rejoins under a different nick: change the nick, then send the full join sequence.
        let changed = self.change_nick(session, nick, presence)?;
        Ok(changed.merge(self.admit_occupant(request)?))
    }

    /// Adds the session to the room, and sends it the join sequence of §7.1.
    fn admit_occupant(&mut self, request: &JoinRequest<'_>) -> Result<Effects, StanzaError> {
        let JoinRequest { session, nick, now, options: join, .. } = request;
        self.check_join(request)?;
        let is_join = self.occupant_by_nick(nick).is_none();
        let occupant = self.add_joining_session(request)?;
        let mut effects = Effects { records_to_put: vec![occupant.to_record_change()], ..Effects::default() };
        // XEP-0463 §5.2.1: the affiliation list is sent before any presence.
        let mut versions = None;
        if let Some(known) = &join.versions {
            if let Some(message) = self.affiliations_since(session, known) {
                effects.send_to(session, message);
            }
            versions = self.current_version();
        }
        self.send_occupant_list(&occupant, session, &mut effects);
        let update = PresenceUpdate {
            is_join,
            self_presence_statuses: self.statuses_for_newcomers(),
            self_affiliation_versions: versions,
            ..PresenceUpdate::available(&occupant)
        };
        self.broadcast_presence(&occupant, &update, &mut effects);
        self.send_avatar_hash(session, &mut effects);
        for message in self.requested_history(&join.history, *now) {
            effects.send_to(session, message);
        }
        effects.send_to(session, self.subject_for_newcomers());
        // A client waits for the whole join sequence. With this flag, no part of it is skipped as a duplicate.
        for outgoing in effects.outgoing_stanzas.iter_mut().filter(|it| it.to.contains(session)) {
            Arc::make_mut(&mut outgoing.stanza).flags.set(Flags::JOIN_RESPONSE);
        }
        Ok(effects)
    }

    /// Adds the session to the occupant with the requested nick, who is created if the nick is free. Returns a copy of
    /// that occupant.
    fn add_joining_session(&mut self, request: &JoinRequest<'_>) -> Result<Occupant, StanzaError> {
        let JoinRequest { session, nick, presence, account_id, .. } = request;
        let address = self.occupant_jid(nick)?;
        let role = match self.subscriber(session) {
            Some(subscriber) => subscriber.role,
            None => initial_role(self.affiliation(session), &self.config),
        };
        // In a large room, a new occupant is announced only on speaking or on becoming a moderator.
        let is_presence_broadcast = role >= Role::Moderator || self.occupants.len() < self.occupant_list_max;
        let mut occupant = self.take_occupant(nick).unwrap_or_else(|| Occupant {
            address,
            id: self.occupant_id(account_id),
            account_id: account_id.clone(),
            jid: session.to_bare(),
            role,
            group_affiliation: self.groups.affiliation(session),
            is_service_administrator: self.is_administrator(session),
            is_presence_broadcast,
            sessions: Vec::new(),
        });
        occupant.set_presence(session, presence);
        self.put_occupant(occupant.clone());
        Ok(occupant)
    }

    /// The status codes that describe the room in a joining user's own presence.
    fn statuses_for_newcomers(&self) -> Vec<Status> {
        let mut statuses = Vec::new();
        if self.config.is_non_anonymous {
            statuses.push(Status::RealAddressesSeen);
        }
        if self.config.is_logged {
            statuses.push(Status::LoggingOn);
        }
        if self.is_locked {
            statuses.push(Status::Created);
        }
        statuses
    }

    /// §7.2.5 to §7.2.10, and §10.1.3: checks that the session may join with this nick.
    fn check_join(&self, request: &JoinRequest<'_>) -> Result<(), StanzaError> {
        let affiliation = self.affiliation(request.session);
        let account = request.session.bare_str();
        let is_wrong_password =
            self.config.password().is_some_and(|it| request.options.password.as_deref() != Some(it));
        // The occupant who has the nick now. It may be the same account, joining from another session.
        let holder = self.occupant_by_nick(request.nick);
        let is_occupant = self.occupant(request.session).is_some();
        let has_own_limit = self.config.occupants_max > 0;
        let limit = if has_own_limit { self.config.occupants_max as usize } else { OCCUPANTS_MAX };
        // §7.2.7
        if affiliation == Affiliation::Outcast {
            return Err(Condition::Forbidden.into());
        }
        // §10.1.3
        if self.is_locked && affiliation < Affiliation::Owner {
            return Err(Condition::ItemNotFound.into());
        }
        // §7.2.6
        if self.config.is_members_only && affiliation < Affiliation::Member {
            return Err(Condition::RegistrationRequired.into());
        }
        // §7.2.5
        if !is_occupant && is_wrong_password {
            return Err(Condition::NotAuthorized.into());
        }
        // §7.2.8
        let is_used_by_other = holder.is_some_and(|it| it.jid.as_str() != account);
        let has_too_many_sessions = !is_occupant && holder.is_some_and(|it| it.sessions.len() >= SESSIONS_PER_NICK_MAX);
        if is_used_by_other || self.is_reserved_by_other(request.nick, account) || has_too_many_sessions {
            return Err(Condition::Conflict.into());
        }
        // §7.2.9. The error is temporary, because an occupant may leave.
        let is_full = self.occupants.len() >= limit;
        if holder.is_none() && is_full && affiliation < Affiliation::Admin {
            return Err(StanzaError::new(Condition::ServiceUnavailable).with_type(ErrorType::Wait));
        }
        if is_occupant { Ok(()) } else { self.check_reserved_nick(request.session, request.nick) }
    }

    /// Refuses a nick other than the user's reserved one, if the room requires that one.
    pub(super) fn check_reserved_nick(&self, user: &Jid, nick: &str) -> Result<(), StanzaError> {
        if self.config.requires_reserved_nick && self.reserved_nick(user).is_some_and(|reserved| reserved != nick) {
            return Err(StanzaError::new(Condition::NotAcceptable)
                .with_text("You must use your reserved nickname in this room."));
        }
        Ok(())
    }

    /// The occupant JID for a nick. A nick of only whitespace is invalid (§17.1).
    pub(super) fn occupant_jid(&self, nick: &str) -> Result<FullJid, StanzaError> {
        let address = if nick.trim().is_empty() { None } else { self.jid.with_resource(nick).ok() };
        address.ok_or_else(|| Condition::JidMalformed.into())
    }

    /// Whether the nick is reserved for another account, by registration (§7.10) or by a subscription.
    pub(super) fn is_reserved_by_other(&self, nick: &str, account: &str) -> bool {
        if let Some(subscriber) = self.subscribers.account_by_nick(nick) {
            return subscriber.as_str() != account;
        }
        let holders = || {
            self.affiliates.iter().filter(|(owner, it)| {
                it.nick.as_deref() == Some(nick) && self.affiliation(owner) >= Affiliation::Member
            })
        };
        // A nick can have two holders: one user was outside the room's groups, and so no member, when the other
        // reserved it. Each holder may use the nick.
        holders().next().is_some() && holders().all(|(owner, _)| owner.as_str() != account)
    }

    /// Changes an occupant's nick (§7.6), for all sessions that share it. If the account already has the new nick, the
    /// two occupants are merged.
    fn change_nick(&mut self, session: &Jid, nick: &str, presence: &Bytes) -> Result<Effects, StanzaError> {
        if !self.config.allows_nick_change {
            return Err(
                StanzaError::new(Condition::NotAcceptable).with_text("Nicknames cannot be changed in this room.")
            );
        }
        self.check_reserved_nick(session, nick)?;
        let account = session.bare_str();
        let moving_sessions = self.occupant(session).map_or(0, |it| it.sessions.len());
        let is_taken =
            |it: &Occupant| it.jid.as_str() != account || it.sessions.len() + moving_sessions > SESSIONS_PER_NICK_MAX;
        if self.occupant_by_nick(nick).is_some_and(is_taken) || self.is_reserved_by_other(nick, account) {
            return Err(Condition::Conflict.into());
        }
        let address = self.occupant_jid(nick)?;
        let old_nick = self.nicks_by_session.get(session).cloned().ok_or(Condition::NotAcceptable)?;
        let old = self.take_occupant(&old_nick).ok_or(Condition::NotAcceptable)?;
        let mut effects = Effects::default();
        let mut occupant = match self.occupant_by_nick(nick) {
            Some(own) => Occupant { sessions: [&own.sessions[..], &old.sessions].concat(), ..own.clone() },
            None => Occupant { address, ..old.clone() },
        };
        occupant.set_presence(session, presence);
        effects.records_to_put = vec![old.to_record_removal(), occupant.to_record_change()];
        let new_nick = Some(nick.to_owned());
        let departure =
            PresenceUpdate { new_nick, content: Bytes::new(), ..PresenceUpdate::unavailable(&[Status::NickChanged]) };
        self.broadcast_presence(&old, &departure, &mut effects);
        self.put_occupant(occupant.clone());
        self.broadcast_presence(&occupant, &PresenceUpdate::available(&occupant), &mut effects);
        Ok(effects)
    }

    /// Handles an occupant's presence update (§7.7). A client that is not an occupant is told that it is not in the
    /// room (§7.2.18).
    ///
    /// # Errors
    /// Those of a nick change (§7.6); `policy-violation` if a rate limit is exceeded.
    pub(crate) fn change_presence(
        &mut self,
        session: &Jid,
        nick: &str,
        presence: &Bytes,
        now: Timestamp,
    ) -> Result<Effects, StanzaError> {
        let Some(known) = self.nicks_by_session.get(session).cloned() else {
            return self.reply_not_in_room(session, nick);
        };
        self.rate_limiter.check_presence(&session.to_bare(), now)?;
        if known != nick {
            return self.change_nick(session, nick, presence);
        }
        let Some(mut occupant) = self.take_occupant(&known) else { return Err(Condition::NotAcceptable.into()) };
        occupant.set_presence(session, presence);
        self.put_occupant(occupant.clone());
        let mut effects = Effects { records_to_put: vec![occupant.to_record_change()], ..Effects::default() };
        self.broadcast_presence(&occupant, &PresenceUpdate::available(&occupant), &mut effects);
        Ok(effects)
    }

    /// Tells a session that it is not an occupant (§7.2.18).
    pub(super) fn reply_not_in_room(&self, session: &Jid, nick: &str) -> Result<Effects, StanzaError> {
        let kick = not_in_room_presence(self.occupant_jid(nick)?.into(), self.affiliation(session));
        Ok(Effects { outgoing_stanzas: vec![Outgoing::to(session.clone(), kick)], ..Effects::default() })
    }

    /// Removes the occupants and subscribers whom the room's host no longer admits.
    pub(crate) fn remove_unless(&mut self, is_admitted: impl Fn(&Jid) -> bool) -> Effects {
        let mut effects = Effects::default();
        for session in self.all_sessions().iter().filter(|it| !is_admitted(it)) {
            effects = effects.merge(self.leave(session, Bytes::new(), &[Status::Kicked]));
        }
        let refused_subscribers = Vec::from_iter(self.subscribers.accounts().filter(|it| !is_admitted(it)).cloned());
        for account in refused_subscribers {
            self.end_subscription(&account, &mut effects);
        }
        effects
    }

    /// Removes a session (§7.14) that has sent unavailable presence or has become unreachable.
    pub(crate) fn leave(&mut self, session: &Jid, presence: Bytes, statuses: &[Status]) -> Effects {
        let mut effects = Effects::default();
        let Some(nick) = self.nicks_by_session.get(session).cloned() else { return effects };
        let Some(mut occupant) = self.take_occupant(&nick) else { return effects };
        let is_last_session = occupant.sessions.len() == 1;
        let update = PresenceUpdate { content: presence, ..PresenceUpdate::unavailable(statuses) };
        if is_last_session {
            self.broadcast_presence(&occupant, &update, &mut effects);
            effects.records_to_remove.push(occupant.to_record_removal());
            effects.destroys_room = self.is_empty_and_temporary();
            return effects;
        }
        // Other sessions still share the nick, so only the leaving session gets the unavailable presence.
        let mut leaving = occupant.clone();
        leaving.sessions.retain(|it| it.jid == *session);
        self.send_self_presence(&leaving, &update, vec![session.clone()], &mut effects);
        let was_broadcast_session = occupant.sessions.last().is_some_and(|last| last.jid == *session);
        occupant.sessions.retain(|it| it.jid != *session);
        // The shortened record removes the session, so it is replicated last, like the removal of a whole record.
        effects.records_to_remove.push(occupant.to_record_change());
        self.put_occupant(occupant.clone());
        if was_broadcast_session {
            self.broadcast_presence(&occupant, &PresenceUpdate::available(&occupant), &mut effects);
        }
        effects
    }

    /// Handles a retransmitted request to leave, from a session that is no longer in the room. An earlier leader may
    /// have removed the occupant and then failed before its unavailable presence reached everyone.
    ///
    /// # Errors
    /// `jid-malformed` for an invalid nick.
    pub(crate) fn handle_retransmitted_leave(&self, session: &Jid, nick: &str) -> Result<Effects, StanzaError> {
        let address = Jid::from(self.occupant_jid(nick)?);
        let affiliation = self.affiliation(session);
        let mut effects = Effects::default();
        let required = if self.config.is_members_only { Affiliation::Member } else { Affiliation::None };
        let role = initial_role(affiliation, &self.config);
        let may_have_been_seen = affiliation >= required && self.config.broadcast_roles.contains(&role);
        // If another user has the nick by now, the occupants have already received that user's presence.
        if may_have_been_seen && self.occupant_by_nick(nick).is_none() {
            let item = Item { affiliation: Some(affiliation), role: Some(Role::None), ..Item::default() };
            let stanza = Arc::new(unavailable_presence(address.clone(), item, Vec::new()));
            effects.outgoing_stanzas.push(Outgoing { stanza, to: self.all_sessions() });
        }
        effects.send_to(session, leave_confirmation(address, affiliation));
        Ok(effects)
    }

    /// Removes an occupant with all of its sessions.
    pub(super) fn remove_occupant(&mut self, nick: &str, update: &PresenceUpdate, effects: &mut Effects) {
        if let Some(occupant) = self.take_occupant(nick) {
            self.broadcast_presence(&occupant, update, effects);
            effects.records_to_remove.push(occupant.to_record_removal());
            effects.destroys_room = self.is_empty_and_temporary();
        }
    }

    /// Sets an occupant's role, and broadcasts the role and the affiliation.
    pub(super) fn set_role(&mut self, nick: &str, role: Role, update: PresenceUpdate, effects: &mut Effects) {
        let Some(mut occupant) = self.take_occupant(nick) else { return };
        let was_visible = self.is_visible(&occupant);
        occupant.role = role;
        occupant.is_presence_broadcast |= role >= Role::Moderator;
        self.put_occupant(occupant.clone());
        effects.records_to_put.push(occupant.to_record_change());
        // If the new role is hidden, the others get unavailable presence. An occupant who becomes visible needs nothing
        // extra, because the broadcast below announces it.
        if was_visible {
            self.broadcast_visibility_change(&occupant, was_visible, effects);
        }
        self.broadcast_presence(&occupant, &PresenceUpdate { content: occupant.presence(), ..update }, effects);
    }

    /// §7.2.15: the subject message that ends the join sequence. Its subject is empty if the room has none.
    fn subject_for_newcomers(&self) -> Envelope {
        let subject = self.subject.clone().unwrap_or_else(|| {
            let mut none = Envelope::new(StanzaType::Message(MessageType::Groupchat)).with_from(self.jid.clone());
            none.content = Bytes::from_static(b"<subject/>");
            none
        });
        // The id tells the session which archived message precedes the next one that it receives.
        let mut subject = Envelope { logged: self.newest_archive_id, ..subject };
        // This copy is only for the joining session, so it may be dropped if that session has ended.
        subject.flags.set(Flags::SESSION_COPY);
        subject
    }
}

impl Occupant {
    /// Sets a session's presence, and makes it the presence that is broadcast for the occupant.
    fn set_presence(&mut self, session: &Jid, presence: &Bytes) {
        self.sessions.retain(|it| it.jid != *session);
        self.sessions.push(OccupantSession { jid: session.clone(), presence: presence.clone() });
    }
}
