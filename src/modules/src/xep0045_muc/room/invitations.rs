//! Handles messages addressed to the room itself: invitations (XEP-0045 §7.8) and voice requests (§7.13).

use vesta_engine::Timestamp;
use vesta_engine::service::Outgoing;
use vesta_xmpp::payload::data_form::{Field, FieldKind, Form, FormKind};
use vesta_xmpp::payload::muc::user::{Invitation, User};
use vesta_xmpp::payload::muc::{Affiliation, Role};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Element, Envelope, Flags, Jid, MessageType, StanzaError, StanzaType, ns};

use super::broadcast::PresenceUpdate;
use super::privileges::{Privilege, has_privilege};
use super::{Effects, Occupant, Room};
use crate::xep0045_muc::requests::{Banned, Invite};

/// How many people one message may invite.
const INVITEES_MAX: usize = 20;

impl Room {
    /// Handles a message to the room itself that is not of type `groupchat`.
    ///
    /// # Errors
    /// Those of §7.8.2 and §7.13; `bad-request` for a message without a payload that a room understands;
    /// `policy-violation` if the sender exceeds a limit.
    pub(crate) fn handle_message(&mut self, stanza: &Envelope, now: Timestamp) -> Result<Effects, StanzaError> {
        let from = stanza.from.as_ref().ok_or(Condition::BadRequest)?;
        self.rate_limiter.check_request(&from.to_bare(), now)?;
        let element = stanza.to_element().map_err(|_| Condition::BadRequest)?;
        if let Some(user) = User::from_stanza(&element) {
            if !user.invitations.is_empty() {
                return self.invite(stanza, &user.invitations);
            }
            if let Some(decline) = &user.decline {
                return self.decline(stanza, decline);
            }
        }
        let form = element.child(ns::DATA_FORMS, "x").and_then(|form| Form::parse(form).ok());
        let form_type = form.as_ref().and_then(|form| form.form_type());
        match (form.as_ref(), form_type) {
            (Some(form), Some(ns::MUC_REGISTRATION_FORM)) => self.handle_registration_approval(stanza, form),
            (Some(form), Some(ns::MUC_REQUEST_FORM)) => {
                // A visitor's request and a moderator's answer have the same form type. Only the answer has this field.
                let is_answer = form.field("muc#request_allow").is_some();
                if is_answer { self.handle_voice_approval(stanza, form) } else { self.request_voice(stanza) }
            }
            _ => Err(StanzaError::new(Condition::BadRequest)
                .with_text("A message to the room must have the type groupchat.")),
        }
    }

    /// Sends mediated invitations (§7.8.2). In a members-only room the invitee becomes a member (§9.3) if the inviter
    /// may grant membership.
    fn invite(&mut self, stanza: &Envelope, invitations: &[Invitation]) -> Result<Effects, StanzaError> {
        let inviter = self.sending_occupant(stanza)?;
        let affiliation = self.affiliation(&inviter.jid.clone().into());
        let required = if !self.config.is_members_only {
            Affiliation::None
        } else if self.config.members_may_invite {
            Affiliation::Member
        } else {
            Affiliation::Admin
        };
        if affiliation < required {
            return Err(Condition::Forbidden.into());
        }
        if invitations.len() > INVITEES_MAX {
            return Err(StanzaError::new(Condition::PolicyViolation).with_text("The message has too many invitations."));
        }
        // The invitee's filters need the inviter's real JID. The inviter's nickname is left out, so that the invitee
        // cannot link it to that JID.
        let from = Jid::from(inviter.jid.clone());
        let invitee = |invitation: &Invitation| invitation.to.clone().ok_or(StanzaError::new(Condition::JidMalformed));
        let invited: Vec<Jid> = invitations.iter().map(invitee).collect::<Result<_, _>>()?;
        if invited.iter().any(|to| self.affiliation(to) == Affiliation::Outcast) {
            return Err(StanzaError::new(Condition::Forbidden).with_text("The invited user is banned from this room."));
        }
        let mut effects = Effects::default();
        for (invitation, to) in invitations.iter().zip(&invited) {
            if self.config.is_members_only && self.affiliation(to) == Affiliation::None {
                let update = PresenceUpdate::default();
                self.set_affiliation(&to.to_bare(), Affiliation::Member, None, &update, &mut effects);
            }
            let message = self.invitation_message(&from, invitation, self.config.password());
            effects.send_to(to, Envelope { id: stanza.id.clone(), ..message });
        }
        Ok(effects)
    }

    /// Handles an administrator's request to invite users in the room's own name. Also returns the banned users, who
    /// get no invitation.
    pub(crate) fn invite_for_service(&self, Invite { users, reason, with_password }: Invite) -> (Effects, Banned) {
        let (banned, invited) = users.into_iter().partition(|user| self.affiliation(user) == Affiliation::Outcast);
        let invitation = Invitation { reason, ..Invitation::default() };
        let password = if with_password { self.config.password() } else { None };
        let message = self.invitation_message(&self.jid, &invitation, password);
        let mut effects = Effects::default();
        let banned = Banned { users: banned };
        for user in &invited {
            effects.send_to(user, message.clone());
        }
        (effects, banned)
    }

    /// XEP-0045 §9.3: invites a new member of a members-only room who is not in the room.
    pub(super) fn invite_member(&self, person: &BareJid, inviter: &Jid, effects: &mut Effects) {
        if self.config.is_members_only && self.occupant_by_account(person.as_str()).is_none() {
            // An admin command comes from the service's own address, and invites in the room's name.
            let is_admin_command = inviter.as_str() == self.jid.domain();
            let from = Jid::from(if is_admin_command { self.jid.clone() } else { inviter.to_bare() });
            effects.send_to(person, self.invitation_message(&from, &Invitation::default(), self.config.password()));
        }
    }

    /// The message for the invitee. It also carries an equivalent direct invitation (XEP-0249), for clients that do not
    /// support mediated invitations.
    fn invitation_message(&self, from: &Jid, original: &Invitation, password: Option<&str>) -> Envelope {
        let password = password.map(str::to_owned);
        let direct = Element::new(ns::DIRECT_INVITATION, "x")
            .with("jid", self.jid.as_str())
            .with_optional("password", password.as_deref())
            .with_optional("reason", original.reason.as_deref())
            .with_optional("continue", original.goes_on.as_ref().map(|_| "true"))
            .with_optional("thread", original.goes_on.as_deref().filter(|thread| !thread.is_empty()));
        let invitation = Invitation { to: None, from: Some(from.clone()), ..original.clone() };
        let user = User { invitations: vec![invitation], password, ..User::default() };
        let mut message = self.message_from_room(MessageType::Normal, &user);
        message.append(&direct);
        message.flags.set(Flags::VISIBLE_CONTENT);
        message
    }

    /// XEP-0045 §7.8.2: forwards a decline to the inviter. An absent inviter causes no error, because that would reveal
    /// who is in the room (T35).
    fn decline(&self, stanza: &Envelope, decline: &Invitation) -> Result<Effects, StanzaError> {
        let from = stanza.from.as_ref().ok_or(Condition::BadRequest)?;
        let inviter = decline.to.as_ref().ok_or(Condition::BadRequest)?;
        let to = self.decline_recipients(inviter);
        if to.is_empty() || self.affiliation(from) == Affiliation::Outcast {
            return Ok(Effects::default());
        }
        let decline = Invitation { to: None, from: Some(from.to_bare().into()), ..decline.clone() };
        let user = User { decline: Some(decline), ..User::default() };
        let stanza = Envelope { id: stanza.id.clone(), ..self.message_from_room(MessageType::Normal, &user) }.into();
        Ok(Effects { outgoing_stanzas: vec![Outgoing { stanza, to }], ..Effects::default() })
    }

    /// The addresses that get a decline for `inviter`, which is an occupant JID or a real JID. These are the inviter's
    /// sessions in the room. An inviter who has left gets the decline at the bare JID, but only as a subscriber or
    /// member.
    fn decline_recipients(&self, inviter: &Jid) -> Vec<Jid> {
        let is_inviter = |occupant: &&Occupant| {
            occupant.address.as_str() == inviter.as_str() || occupant.jid.as_str() == inviter.bare_str()
        };
        let sessions = Vec::from_iter(self.occupants().filter(is_inviter).flat_map(Occupant::session_jids));
        if !sessions.is_empty() {
            return sessions;
        }
        let belongs_to_room =
            self.subscribers.get(inviter).is_some() || self.affiliation(inviter) >= Affiliation::Member;
        if belongs_to_room && inviter.local().is_some() { vec![inviter.to_bare().into()] } else { Vec::new() }
    }

    /// XEP-0045 §7.13: forwards a voice request to the moderators.
    fn request_voice(&self, stanza: &Envelope) -> Result<Effects, StanzaError> {
        let visitor = self.sending_occupant(stanza)?;
        if has_privilege(visitor.role, Privilege::Speak) {
            return Err(StanzaError::new(Condition::NotAllowed).with_text("You already have voice."));
        }
        let field = |name: &str, kind, value: &str| Field { kind: Some(kind), ..Field::new(name, [value]) };
        let form = Form::of_type(FormKind::Form, ns::MUC_REQUEST_FORM)
            .with(field("muc#role", FieldKind::ListSingle, Role::Participant.name()))
            .with(field("muc#jid", FieldKind::JidSingle, visitor.jid.as_str()))
            .with(field("muc#roomnick", FieldKind::TextSingle, visitor.nick()))
            .with(field("muc#request_allow", FieldKind::Boolean, "false"));
        let mut message = Envelope::new(StanzaType::Message(MessageType::Normal)).with_from(self.jid.clone());
        message.append(&form.to_element());
        let moderators = self.occupants().filter(|it| has_privilege(it.role, Privilege::Moderate));
        let to = moderators.flat_map(Occupant::session_jids).collect();
        Ok(Effects { outgoing_stanzas: vec![Outgoing { stanza: message.into(), to }], ..Effects::default() })
    }

    /// XEP-0045 §7.13, §8.6: handles a moderator's answer to a voice request.
    fn handle_voice_approval(&mut self, stanza: &Envelope, form: &Form) -> Result<Effects, StanzaError> {
        if !has_privilege(self.sending_occupant(stanza)?.role, Privilege::Moderate) {
            return Err(Condition::Forbidden.into());
        }
        let mut effects = Effects::default();
        let nick = form.value("muc#roomnick").ok_or(Condition::BadRequest)?;
        let Occupant { jid, role, .. } = self.participant_by_nick(nick).ok_or(Condition::ItemNotFound)?.into_owned();
        let is_approved = matches!(form.value("muc#request_allow"), Some("1" | "true"));
        if role == Role::Visitor && is_approved {
            self.set_subscriber_role(&jid, Role::Participant, &PresenceUpdate::default(), &mut effects);
            self.set_role(nick, Role::Participant, PresenceUpdate::default(), &mut effects);
        }
        Ok(effects)
    }

    /// XEP-0045 §4.2: grants voice to all visitors when the room stops being moderated.
    pub(super) fn grant_voice_to_all(&mut self, effects: &mut Effects) {
        let visitors: Vec<_> = self.occupants().filter(|it| it.role == Role::Visitor).cloned().collect();
        for visitor in visitors {
            self.set_role(visitor.nick(), Role::Participant, PresenceUpdate::default(), effects);
        }
    }

    /// Builds a message from the room's own JID.
    pub(super) fn message_from_room(&self, kind: MessageType, user: &User) -> Envelope {
        let mut message = Envelope::new(StanzaType::Message(kind)).with_from(self.jid.clone());
        message.payload = Some(vesta_xmpp::envelope::Name::new(ns::MUC_USER, "x"));
        message.flags.set(Flags::MUC_USER);
        message.append(&user.to_element());
        message
    }
}
