//! Handles groupchat messages, private messages and subject changes (XEP-0045 §7.4, §7.5, §8.1).

use vesta_engine::Timestamp;
use vesta_engine::service::Outgoing;
use vesta_xmpp::hash::digest128;
use vesta_xmpp::payload::muc::user::User;
use vesta_xmpp::payload::muc::{Affiliation, Item, Role};
use vesta_xmpp::payload::stanza_id::OriginId;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, Envelope, Flags, Jid, MessageType, StanzaError, StanzaType, ns};

use super::broadcast::occupant_id;
use super::history::{with_delay, with_imported_delay};
use super::privileges::{Privilege, has_privilege};
use super::{Effects, Occupant, Room};

/// The maximum size in bytes of a message that sets the subject. Every joining user receives that message.
const SUBJECT_BYTES_MAX: usize = 8 * 1024;

/// An accepted groupchat message, ready to be broadcast.
#[derive(Debug)]
pub(in super::super) struct AcceptedMessage {
    /// The message as the room broadcasts it.
    pub(in super::super) message: Envelope,
    /// The message as the archive stores it.
    pub(in super::super) archive_copy: Envelope,
    /// The recipients: all sessions in the room.
    pub(in super::super) recipients: Vec<Jid>,
    /// Whether the message is added to the history, and to the archive if the room has one.
    pub(in super::super) is_stored: bool,
}

impl Room {
    /// Handles a groupchat message (§7.4).
    ///
    /// # Errors
    /// `not-acceptable` for a non-occupant, `forbidden` if the sender has no voice or may not change the subject, `policy-violation` if a
    /// rate limit is exceeded.
    pub(in super::super) fn handle_groupchat(
        &mut self,
        stanza: &Envelope,
        now: Timestamp,
    ) -> Result<(AcceptedMessage, Effects), StanzaError> {
        let sender = self.sending_occupant(stanza)?.clone();
        let mut effects = Effects::default();
        let is_subject = sets_subject(stanza);
        if is_subject {
            self.check_subject(&sender, stanza)?;
        } else if !has_privilege(sender.role, Privilege::Speak) {
            return Err(Condition::Forbidden.into());
        }
        self.check_rate_limits(&sender, stanza, now)?;
        let mut message = relayed_message(&sender, stanza)?;
        if message.flags.has(Flags::DELAY) && self.affiliation(&sender.jid.clone().into()) == Affiliation::Owner {
            message = with_imported_delay(message, &self.jid);
        }
        self.announce_sender(sender.nick(), &mut effects);
        if is_subject {
            self.subject = Some(with_delay(&message, &self.jid, now));
            self.store_subject(&mut effects);
        }
        let is_stored =
            [Flags::BODY, Flags::SUBJECT, Flags::VISIBLE_CONTENT].into_iter().any(|flag| stanza.flags.has(flag));
        let is_stored = is_stored && !stanza.flags.has(Flags::NO_STORE) && !stanza.flags.has(Flags::NO_PERMANENT_STORE);
        let archive_copy = self.with_sender_real_jid(&message, &sender);
        Ok((AcceptedMessage { message, archive_copy, recipients: self.all_sessions(), is_stored }, effects))
    }

    /// Sets the subject for an administrator. The subject message comes from the room's own JID.
    pub(in super::super) fn set_subject(&mut self, text: &str, now: Timestamp) -> Result<Effects, StanzaError> {
        if text.len() > SUBJECT_BYTES_MAX {
            return Err(StanzaError::new(Condition::PolicyViolation).with_text("The subject is longer than 8 KiB."));
        }
        let mut message =
            Envelope { flags: Flags::SUBJECT, ..Envelope::new(StanzaType::Message(MessageType::Groupchat)) };
        message.append(&Element::new(ns::CLIENT, "subject").with_text(text));
        let (message, mut effects) = (message.with_from(self.jid.clone()), Effects::default());
        self.subject = Some(with_delay(&message, &self.jid, now));
        self.store_subject(&mut effects);
        effects.outgoing_stanzas.push(Outgoing { stanza: message.into(), to: self.all_sessions() });
        Ok(effects)
    }

    /// XEP-0313 §6.1.2: the archived copy has the sender's real JID if the room was non-anonymous when the message was sent.
    fn with_sender_real_jid(&self, message: &Envelope, sender: &Occupant) -> Envelope {
        let mut archived = message.clone();
        if self.config.is_non_anonymous {
            let jid = Jid::from(sender.jid.clone());
            let affiliation = Some(self.affiliation(&jid));
            let item = Item { affiliation, role: Some(sender.role), jid: Some(jid), ..Item::default() };
            archived.append(&User { items: vec![item], ..User::default() }.to_element());
        }
        archived
    }

    /// An archived message as `reader` may see it: without the sender's real JID unless `reader` may see real JIDs.
    pub(in super::super) fn redact_for(&self, reader: &Jid, message: Envelope) -> Option<Envelope> {
        let may_see = self.config.is_non_anonymous
            || self.occupant(reader).is_some_and(|it| self.sees_real_jids(it))
            || self.affiliation(reader) >= Affiliation::Admin;
        if may_see { Some(message) } else { without_muc_user(message) }
    }

    /// Applies the rate limits (T38) and slow mode. Administrators are exempt from slow mode (XEP-0500 §5).
    fn check_rate_limits(&mut self, sender: &Occupant, stanza: &Envelope, now: Timestamp) -> Result<(), StanzaError> {
        self.rate_limiter.check_size(&sender.jid, stanza.content_size(), now)?;
        self.rate_limiter.check_message(&sender.jid, now)?;
        let slow_mode_applies = self.config.slow_mode_seconds > 0 && stanza.flags.has(Flags::BODY);
        if slow_mode_applies && self.affiliation(&sender.jid.clone().into()) < Affiliation::Admin {
            self.rate_limiter.check_slow_mode(&sender.jid, self.config.slow_mode_seconds, now)?;
        }
        Ok(())
    }

    /// Checks that the occupant may change the subject (§8.1), and that the subject is not too large.
    fn check_subject(&self, sender: &Occupant, stanza: &Envelope) -> Result<(), StanzaError> {
        let participant_may_change = self.config.participants_may_change_subject && sender.role >= Role::Participant;
        if !participant_may_change && !has_privilege(sender.role, Privilege::ChangeSubject) {
            return Err(Condition::Forbidden.into());
        }
        if stanza.content_size() > SUBJECT_BYTES_MAX {
            let text = format!("The subject is longer than {SUBJECT_BYTES_MAX} bytes.");
            return Err(StanzaError::new(Condition::PolicyViolation).with_text(text));
        }
        Ok(())
    }

    /// Handles a private message to one occupant (§7.5). `unique_id` returns an id that is the same if the stanza is processed again, and
    /// different for any other stanza.
    ///
    /// # Errors
    /// `not-acceptable` for a non-occupant, `item-not-found` for an unknown nick, `forbidden` if the room does not allow the private
    /// message, `bad-request` for type `groupchat`, `policy-violation` if a rate limit is exceeded.
    pub(in super::super) fn handle_private_message(
        &mut self,
        stanza: &Envelope,
        nick: &str,
        now: Timestamp,
        unique_id: impl FnOnce() -> String,
    ) -> Result<Effects, StanzaError> {
        let account = self.sending_occupant(stanza)?.jid.clone();
        self.rate_limiter.check_size(&account, stanza.content_size(), now)?;
        self.rate_limiter.check_private_message(&account, now)?;
        let sender = self.sending_occupant(stanza)?;
        if stanza.kind == StanzaType::Message(MessageType::Groupchat) {
            return Err(Condition::BadRequest.into());
        }
        let recipient = self.occupant_by_nick(nick).ok_or(Condition::ItemNotFound)?;
        let required = self.config.private_message_min_role;
        if required == Role::None || sender.role < required {
            return Err(Condition::Forbidden.into());
        }
        let mut message = relayed_message(sender, stanza)?;
        message.append(&Element::new(ns::MUC_USER, "x"));
        message.flags.set(Flags::MUC_USER);
        // Each device gets a copy. The recipient's archive recognises them as one message by their origin id.
        if recipient.sessions.len() > 1 && !message.flags.has(Flags::ORIGIN_ID) {
            let id =
                format!("{:032x}", digest128(&[b"origin", self.occupant_id_secret.as_bytes(), unique_id().as_bytes()]));
            message.append(&OriginId { id }.to_element());
            message.flags.set(Flags::ORIGIN_ID);
        }
        let outgoing = Outgoing { stanza: message.into(), to: recipient.session_jids().collect() };
        Ok(Effects { outgoing_stanzas: vec![outgoing], ..Effects::default() })
    }

    /// Drops an account's messages from the history in memory, and the subject if the account has set it.
    pub(in super::super) fn erase_messages(&mut self, account: &vesta_xmpp::BareJid) -> Effects {
        let (id, mut effects) = (self.occupant_id(account), Effects::default());
        let is_from_account =
            |message: &Envelope| message.to_element().is_ok_and(|it| super::stored::is_from_occupant(&it, &id));
        self.history.erase(is_from_account);
        if self.subject.take_if(|subject| is_from_account(subject)).is_some() {
            effects
                .store_changes
                .push(vesta_engine::store::Change::DataRemove { key: super::records::SUBJECT_KEY.into() });
        }
        effects
    }

    /// The text of the subject, if there is one.
    pub(in super::super) fn subject(&self) -> Option<String> {
        let subject = self.subject.as_ref()?.to_element().ok()?;
        subject.child(ns::CLIENT, "subject").map(Element::text)
    }

    /// The occupant who has sent a stanza.
    pub(super) fn sending_occupant(&self, stanza: &Envelope) -> Result<&Occupant, StanzaError> {
        let occupant = stanza.from.as_ref().and_then(|from| self.occupant(from));
        occupant.ok_or_else(|| StanzaError::new(Condition::NotAcceptable).with_text("You are not in this room."))
    }
}

/// Whether a message changes the room's subject. §8.1: one that also has a body or a thread does not.
pub(super) fn sets_subject(message: &Envelope) -> bool {
    let has = |flag| message.flags.has(flag);
    has(Flags::SUBJECT) && !has(Flags::BODY) && !has(Flags::THREAD)
}

/// A message as the room relays it: from the occupant JID, with the occupant id, and without the elements that only the room may add.
fn relayed_message(sender: &Occupant, stanza: &Envelope) -> Result<Envelope, StanzaError> {
    let refused = || StanzaError::new(Condition::BadRequest);
    let mut message = stanza.clone().with_from(sender.address.clone());
    message.to = None;
    let room = sender.address.bare_str();
    message.strip_server_asserted(|by| by.bare_str() == room).map_err(|_| refused())?;
    let mut message = without_muc_user(message).ok_or_else(refused)?;
    message.append(&occupant_id(&sender.id));
    Ok(message)
}

/// Removes the `muc#user` element from a message. Returns `None` if the message is malformed.
pub(super) fn without_muc_user(mut message: Envelope) -> Option<Envelope> {
    if message.flags.has(Flags::MUC_USER) {
        message.remove_children(|namespace, name| (namespace, name) == (ns::MUC_USER, "x")).ok()?;
    }
    Some(message)
}
