//! Registration with a room (XEP-0045 §7.10, §9.9), which makes the user a member and reserves a nick.
//!
//! | room | the user becomes a member |
//! |---|---|
//! | open and unmoderated | immediately |
//! | members-only, password-protected or moderated | when an administrator approves |
//!
//! Administrators get the request whether or not they are in the room. The room keeps no list of pending requests: the form sent to the
//! administrators has all the data, and they may grant membership anyway.

use vesta_engine::Timestamp;
use vesta_engine::service::Outgoing;
use vesta_xmpp::payload::data_form::{Field, FieldKind, Form, FormKind};
use vesta_xmpp::payload::muc::{Actor, Affiliation};
use vesta_xmpp::payload::register::Register;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Element, Envelope, Flags, Jid, MessageType, StanzaError, StanzaType, ns};

use super::telling::Telling;
use super::{Affiliate, Effects, Room};

const NICK: &str = "muc#register_roomnick";
const ALLOW: &str = "muc#register_allow";
/// The form field with the JID of the user whose request an administrator answers.
const WHO: &str = "muc#jid";

impl Room {
    /// The registration form for `requester`, with their reserved nick if they have one.
    ///
    /// # Errors
    /// `not-allowed` for a banned user.
    pub(in super::super) fn registration(&self, asker: &Jid) -> Result<Register, StanzaError> {
        let affiliation = self.affiliation(asker);
        if affiliation == Affiliation::Outcast {
            return Err(Condition::NotAllowed.into());
        }
        let nick = self.reserved_nick(asker).map(str::to_owned);
        let field = Field {
            kind: Some(FieldKind::TextSingle),
            label: Some("Nickname".into()),
            required: true,
            ..Field::new(NICK, nick.clone())
        };
        let form = Form::of_type(FormKind::Form, ns::MUC_REGISTRATION_FORM).with(field);
        let registered = affiliation >= Affiliation::Member;
        Ok(Register { registered, username: nick, form: Some(form), ..Register::default() })
    }

    /// Registers a user, changes their reserved nick, or cancels their membership.
    ///
    /// # Errors
    /// `not-allowed` for a banned user, `bad-request` without a nick, `conflict` for another user's nick, `registration-required` if a
    /// non-member cancels, `policy-violation` if the rate limit is exceeded.
    pub(in super::super) fn register(
        &mut self,
        asker: &Jid,
        wanted: &Register,
        now: Timestamp,
    ) -> Result<Effects, StanzaError> {
        let (affiliation, person) = (self.affiliation(asker), asker.to_bare());
        self.paces.request(&person, now)?;
        let mut effects = Effects::default();
        if affiliation == Affiliation::Outcast {
            return Err(Condition::NotAllowed.into());
        }
        if wanted.remove {
            return match affiliation {
                Affiliation::Outcast | Affiliation::None => Err(Condition::RegistrationRequired.into()),
                Affiliation::Member => {
                    self.make(&person, Affiliation::None, None, &Telling::default(), &mut effects);
                    Ok(effects)
                }
                Affiliation::Admin | Affiliation::Owner => {
                    self.reserve(&person, None, &mut effects);
                    Ok(effects)
                }
            };
        }
        let form = wanted.form.as_ref().filter(|form| form.form_type() == Some(ns::MUC_REGISTRATION_FORM));
        let nick = form.and_then(|form| form.value(NICK)).ok_or(Condition::BadRequest)?;
        self.check_free(nick, &person)?;
        let is_open = !self.config.is_members_only && !self.config.has_password && !self.config.is_moderated;
        if affiliation >= Affiliation::Member {
            self.reserve(&person, Some(nick.to_owned()), &mut effects);
        } else if is_open {
            self.make(&person, Affiliation::Member, Some(nick.to_owned()), &Telling::default(), &mut effects);
        } else {
            effects.send.push(self.request(&person, nick));
        }
        Ok(effects)
    }

    /// §9.9: handles an administrator's answer to a registration request.
    ///
    /// # Errors
    /// `forbidden` for a non-administrator, `bad-request` for a form that names no user, `conflict` if the nick has been taken in the
    /// meantime.
    pub(super) fn decide_on_registration(&mut self, stanza: &Envelope, form: &Form) -> Result<Effects, StanzaError> {
        let administrator = stanza.from.as_ref().filter(|from| self.affiliation(from) >= Affiliation::Admin);
        let administrator = administrator.ok_or(Condition::Forbidden)?;
        let (who, nick) = (form.value(WHO).ok_or(Condition::BadRequest)?, form.value(NICK));
        let person = BareJid::parse(who).map_err(|_| Condition::JidMalformed)?;
        let mut effects = Effects::default();
        let is_waiting = self.affiliation(&person.clone().into()) == Affiliation::None;
        if is_waiting && matches!(form.value(ALLOW), Some("1" | "true")) {
            nick.map_or(Ok(()), |nick| self.check_free(nick, &person))?;
            let actor = self.occupant(administrator).map(|it| Actor { jid: None, nick: Some(it.nick().to_owned()) });
            let telling = Telling { actor, ..Telling::default() };
            self.make(&person, Affiliation::Member, nick.map(str::to_owned), &telling, &mut effects);
            self.invite_member(&person, administrator, &mut effects);
        }
        Ok(effects)
    }

    /// Checks that `person` may reserve `nick`.
    pub(super) fn check_free(&self, nick: &str, person: &BareJid) -> Result<(), StanzaError> {
        self.jid.with_resource(nick).map_err(|_| Condition::BadRequest)?;
        let is_worn = self.with_nick(nick).is_some_and(|it| it.jid != *person);
        if is_worn || self.is_reserved_from(nick, person.as_str()) {
            return Err(Condition::Conflict.into());
        }
        Ok(())
    }

    /// Sets or clears the reserved nick of an affiliated user.
    fn reserve(&mut self, person: &BareJid, nick: Option<String>, effects: &mut Effects) {
        if let Some(affiliate) = self.people.get_mut(person) {
            *affiliate = Affiliate { nick, ..affiliate.clone() };
            self.keep_person(person, effects);
        }
    }

    /// The approval request for the administrators: a human-readable message, and a form for the answer.
    fn request(&self, person: &BareJid, nick: &str) -> Outgoing {
        let field = |name: &str, kind, label: &str, value: &str| Field {
            kind: Some(kind),
            label: Some(label.into()),
            ..Field::new(name, [value])
        };
        let mut form = Form::of_type(FormKind::Form, ns::MUC_REGISTRATION_FORM)
            .with(field(WHO, FieldKind::JidSingle, "Who", person.as_str()))
            .with(field(NICK, FieldKind::TextSingle, "Requested nickname", nick))
            .with(field(ALLOW, FieldKind::Boolean, "Approve the membership", "0"));
        form.title = Some("Membership request".into());
        let mut message = Envelope::new(StanzaType::Message(MessageType::Normal)).with_from(self.jid.clone());
        let text = format!("{person} wants to be a member of {}, as {nick}.", self.jid);
        message.append(&Element::new(ns::CLIENT, "body").with_text(text));
        message.append(&form.to_element());
        message.flags.set(Flags::BODY);
        let administrators = self.people.iter().filter(|(_, it)| it.affiliation >= Affiliation::Admin);
        Outgoing { stanza: message.into(), to: administrators.map(|(jid, _)| jid.clone().into()).collect() }
    }
}
