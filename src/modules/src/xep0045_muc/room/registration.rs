//! Registration with a room (XEP-0045 §7.10, §9.9), which makes the user a member and reserves a nick.
//!
//! | room | the user becomes a member |
//! |---|---|
//! | open and unmoderated | immediately |
//! | members-only, password-protected or moderated | when an administrator approves |
//!
//! Administrators get the request whether or not they are in the room. The room keeps no list of pending requests: the
//! form sent to the administrators has all the data, and they may grant membership anyway.

use vesta_engine::Timestamp;
use vesta_engine::service::Outgoing;
use vesta_xmpp::payload::data_form::{Field, FieldKind, Form, FormKind};
use vesta_xmpp::payload::muc::{Actor, Affiliation};
use vesta_xmpp::payload::register::Register;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Element, Envelope, Flags, Jid, MessageType, StanzaError, StanzaType, ns};

use super::broadcast::PresenceUpdate;
use super::{Affiliate, Effects, Room};

const NICK_FIELD: &str = "muc#register_roomnick";
const ALLOW_FIELD: &str = "muc#register_allow";
/// The form field with the JID of the user whose request an administrator answers.
const JID_FIELD: &str = "muc#jid";

impl Room {
    /// The registration form for `requester`, with their reserved nick if they have one.
    ///
    /// # Errors
    /// `not-allowed` for a banned user, or if registration is off.
    pub(crate) fn registration_form(&self, requester: &Jid) -> Result<Register, StanzaError> {
        let affiliation = self.affiliation(requester);
        if affiliation == Affiliation::Outcast || !self.config.allows_registration {
            return Err(Condition::NotAllowed.into());
        }
        let nick = self.reserved_nick(requester).map(str::to_owned);
        let field = Field {
            kind: Some(FieldKind::TextSingle),
            label: Some("Nickname".into()),
            required: true,
            ..Field::new(NICK_FIELD, nick.clone())
        };
        let form = Form::of_type(FormKind::Form, ns::MUC_REGISTRATION_FORM).with(field);
        let registered = affiliation >= Affiliation::Member;
        Ok(Register { registered, username: nick, form: Some(form), ..Register::default() })
    }

    /// Registers a user, changes their reserved nick, or cancels their membership.
    ///
    /// # Errors
    /// `not-allowed` for a banned user or if registration is off, `bad-request` without a nick,
    /// `conflict` for another user's nick, `registration-required` if a
    /// non-member cancels, `policy-violation` if the rate limit is exceeded.
    pub(crate) fn register(
        &mut self,
        requester: &Jid,
        request: &Register,
        now: Timestamp,
    ) -> Result<Effects, StanzaError> {
        let affiliation = self.affiliation(requester);
        let person = requester.to_bare();
        self.rate_limiter.check_request(&person, now)?;
        // A member can cancel even while registration is off.
        let is_request_allowed = self.config.allows_registration || request.remove;
        if affiliation == Affiliation::Outcast || !is_request_allowed {
            return Err(Condition::NotAllowed.into());
        }
        if request.remove {
            return self.cancel_registration(&person, affiliation);
        }
        let form = request.form.as_ref().filter(|form| form.form_type() == Some(ns::MUC_REGISTRATION_FORM));
        let nick = form.and_then(|form| form.value(NICK_FIELD)).ok_or(Condition::BadRequest)?;
        // A `conflict` error would tell an outsider which nicks a closed room has (T35). An outsider's nick is
        // therefore only checked for its syntax here, and for availability when an administrator approves.
        if self.may_read_archive(requester) {
            self.check_nick_available(nick, &person)?;
        } else {
            self.jid.with_resource(nick).map_err(|_| Condition::BadRequest)?;
        }
        let mut effects = Effects::default();
        let is_open = !self.config.is_members_only && !self.config.has_password && !self.config.is_moderated;
        if affiliation >= Affiliation::Member {
            self.reserve_nick(&person, Some(nick.to_owned()), &mut effects);
        } else if is_open {
            let update = PresenceUpdate::default();
            self.set_affiliation(&person, Affiliation::Member, Some(nick.to_owned()), &update, &mut effects);
        } else {
            effects.outgoing_stanzas.push(self.approval_request(&person, nick));
        }
        Ok(effects)
    }

    /// Ends a member's membership. An administrator or owner keeps the affiliation, and only gives up the reserved
    /// nick.
    fn cancel_registration(&mut self, person: &BareJid, affiliation: Affiliation) -> Result<Effects, StanzaError> {
        let mut effects = Effects::default();
        let no_nick = None;
        match affiliation {
            Affiliation::Outcast | Affiliation::None => return Err(Condition::RegistrationRequired.into()),
            Affiliation::Member => {
                self.check_not_only_by_group(person)?;
                self.set_affiliation(person, Affiliation::None, no_nick, &PresenceUpdate::default(), &mut effects);
            }
            Affiliation::Admin | Affiliation::Owner => self.reserve_nick(person, no_nick, &mut effects),
        }
        Ok(effects)
    }

    /// §9.9: handles an administrator's answer to a registration request.
    ///
    /// # Errors
    /// `forbidden` for a non-administrator, `bad-request` for a form that names no user, `conflict` if the nick has
    /// been taken in the meantime.
    pub(super) fn handle_registration_approval(
        &mut self,
        stanza: &Envelope,
        form: &Form,
    ) -> Result<Effects, StanzaError> {
        let administrator = stanza.from.as_ref().filter(|from| self.affiliation(from) >= Affiliation::Admin);
        let administrator = administrator.ok_or(Condition::Forbidden)?;
        let jid = form.value(JID_FIELD).ok_or(Condition::BadRequest)?;
        let nick = form.value(NICK_FIELD);
        let person = BareJid::parse(jid).map_err(|_| Condition::JidMalformed)?;
        let mut effects = Effects::default();
        let is_unaffiliated = self.affiliation(&person.clone().into()) == Affiliation::None;
        let is_approved = matches!(form.value(ALLOW_FIELD), Some("1" | "true"));
        if is_unaffiliated && is_approved {
            if let Some(nick) = nick {
                self.check_nick_available(nick, &person)?;
            }
            let actor = self.occupant(administrator).map(|it| Actor { jid: None, nick: Some(it.nick().to_owned()) });
            let update = PresenceUpdate { actor, ..PresenceUpdate::default() };
            self.set_affiliation(&person, Affiliation::Member, nick.map(str::to_owned), &update, &mut effects);
            self.invite_member(&person, administrator, &mut effects);
        }
        Ok(effects)
    }

    /// Checks that `person` may reserve `nick`.
    pub(super) fn check_nick_available(&self, nick: &str, person: &BareJid) -> Result<(), StanzaError> {
        self.jid.with_resource(nick).map_err(|_| Condition::BadRequest)?;
        let is_in_use = self.occupant_by_nick(nick).is_some_and(|it| it.jid != *person);
        if is_in_use || self.is_reserved_by_other(nick, person.as_str()) {
            return Err(Condition::Conflict.into());
        }
        Ok(())
    }

    /// Sets or clears the reserved nick of an affiliated user.
    fn reserve_nick(&mut self, person: &BareJid, nick: Option<String>, effects: &mut Effects) {
        let affiliate = Affiliate { nick, ..self.affiliates.remove(person).unwrap_or_default() };
        let has_data = affiliate != Affiliate::default();
        if has_data {
            self.affiliates.insert(person.clone(), affiliate);
        }
        self.store_affiliate(person, effects);
    }

    /// The approval request for the administrators: a human-readable message, and a form for the answer.
    fn approval_request(&self, person: &BareJid, nick: &str) -> Outgoing {
        let field = |name: &str, kind, label: &str, value: &str| Field {
            kind: Some(kind),
            label: Some(label.into()),
            ..Field::new(name, [value])
        };
        let mut form = Form::of_type(FormKind::Form, ns::MUC_REGISTRATION_FORM)
            .with(field(JID_FIELD, FieldKind::JidSingle, "User", person.as_str()))
            .with(field(NICK_FIELD, FieldKind::TextSingle, "Requested nickname", nick))
            .with(field(ALLOW_FIELD, FieldKind::Boolean, "Approve the membership", "0"));
        form.title = Some("Membership request".into());
        let mut message = Envelope::new(StanzaType::Message(MessageType::Normal)).with_from(self.jid.clone());
        let text = format!("{person} wants to be a member of {}, as {nick}.", self.jid);
        message.append(&Element::new(ns::CLIENT, "body").with_text(text));
        message.append(&form.to_element());
        message.flags.set(Flags::BODY);
        // Of a group of all accounts, only those who are present are asked.
        let present = Vec::from_iter(self.occupants().map(|occupant| occupant.jid.clone()));
        let administrators = self.listed_affiliations(&present).into_iter().filter(|(_, it)| *it >= Affiliation::Admin);
        Outgoing { stanza: message.into(), to: administrators.map(|(jid, _)| jid.into()).collect() }
    }
}
