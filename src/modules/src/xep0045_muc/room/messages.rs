//! Handles groupchat messages, private messages and subject changes (XEP-0045 §7.4, §7.5, §8.1).

use std::borrow::Cow;

use vesta_engine::account_id::AccountId;
use vesta_engine::service::Outgoing;
use vesta_engine::{Timestamp, audit, submission};
use vesta_xmpp::hash::digest128;
use vesta_xmpp::payload::muc::user::User;
use vesta_xmpp::payload::muc::{Affiliation, Item, Role};
use vesta_xmpp::payload::stanza_id::OriginId;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Element, Envelope, Flags, Jid, MessageType, StanzaError, StanzaType, ns};

use super::authors::Mark;
use super::broadcast::occupant_id;
use super::history::{with_delay, with_imported_delay};
use super::privileges::{Privilege, has_privilege, initial_role};
use super::{Effects, Occupant, Room};
use crate::xep0045_muc::messages::{sets_subject, without_muc_user};

/// The maximum size in bytes of a message that sets the subject. Every joining user receives that message.
const SUBJECT_BYTES_MAX: usize = 8 * 1024;

/// An accepted groupchat message, ready to be broadcast.
#[derive(Debug)]
pub(crate) struct AcceptedMessage {
    /// The message as the room broadcasts it.
    pub(crate) message: Envelope,
    /// The message as the archive stores it.
    pub(crate) archive_copy: Envelope,
    /// `None` for a message from the room itself.
    pub(crate) author: Option<AccountId>,
    /// The recipients: all sessions in the room.
    pub(crate) recipients: Vec<Jid>,
    /// Whether the message is added to the history, and to the archive if the room has one.
    pub(crate) is_stored: bool,
}

impl Room {
    /// Handles a groupchat message (§7.4).
    ///
    /// # Errors
    /// `not-acceptable` for a non-occupant, `forbidden` if the sender has no voice or may not change the subject,
    /// `policy-violation` if a rate limit is exceeded.
    pub(crate) fn handle_groupchat(
        &mut self,
        stanza: &Envelope,
        now: Timestamp,
    ) -> Result<(AcceptedMessage, Effects), StanzaError> {
        let sender = self.sending_occupant(stanza)?.into_owned();
        self.accept_groupchat(sender, stanza, now)
    }

    /// Handles a groupchat message that the server sends in the name of a user, or of the room itself. Such a *post*
    /// comes from an admin command or an app's back end, so its sender need not be in the room.
    ///
    /// # Errors
    /// Those of [`Room::handle_groupchat`]; `forbidden` for a user who could not join, `conflict` if the user's nick is
    /// taken.
    pub(crate) fn handle_post(
        &mut self,
        stanza: &Envelope,
        sender_id: AccountId,
        now: Timestamp,
    ) -> Result<(AcceptedMessage, Effects), StanzaError> {
        let from = stanza.from.as_ref().ok_or(Condition::BadRequest)?;
        let is_stored = is_stored(stanza) || stanza.flags.has(Flags::STORE);
        let is_from_user = from.as_str() != self.jid.as_str();
        if is_from_user {
            let sender = self.sender_of_post(stanza, from, sender_id)?;
            let mut stanza = stanza.clone();
            stanza
                .remove_children(|namespace, _| namespace == submission::NAMESPACE)
                .map_err(|_| Condition::BadRequest)?;
            let (accepted, effects) = self.accept_groupchat(sender, &stanza, now)?;
            return Ok((AcceptedMessage { is_stored, ..accepted }, effects));
        }
        self.rate_limiter.check_size(&self.jid, stanza.content_size(), now)?;
        self.rate_limiter.check_message(&self.jid, now)?;
        let message = without_room_elements(stanza, from.clone())?;
        let archive_copy = message.clone();
        let recipients = self.all_sessions();
        Ok((AcceptedMessage { message, archive_copy, author: None, recipients, is_stored }, Effects::default()))
    }

    /// The occupant in whose name a post from the user `from` appears. A user who is neither an occupant nor a
    /// subscriber gets a temporary one, for which the post may suggest a nick.
    fn sender_of_post(&self, stanza: &Envelope, from: &Jid, sender_id: AccountId) -> Result<Occupant, StanzaError> {
        let known = self.occupant_by_account(from.bare_str()).cloned().or_else(|| self.subscriber(from));
        if let Some(sender) = known {
            return Ok(sender);
        }
        let nick = stanza.to_element().ok().and_then(|it| it.child(submission::NAMESPACE, "nick").map(Element::text));
        self.absent_sender(from, sender_id, nick.as_deref())
    }

    /// The occupant that a user would be on joining without a password, but without sessions.
    fn absent_sender(&self, user: &Jid, account_id: AccountId, nick: Option<&str>) -> Result<Occupant, StanzaError> {
        if !self.may_read_archive(user) {
            return Err(StanzaError::new(Condition::Forbidden)
                .with_text("The user is banned from this room, or is not a member."));
        }
        let jid = user.to_bare();
        let nick = self.reserved_nick(user).or(nick).or(user.local());
        let address = self.occupant_jid(nick.unwrap_or_default())?;
        self.check_nick_available(address.resource(), &jid)
            .map_err(|error| error.with_text("Another user has this nickname."))?;
        Ok(Occupant {
            address,
            id: self.occupant_id(&account_id),
            account_id,
            jid,
            role: initial_role(self.affiliation(user), &self.config),
            group_affiliation: self.groups.affiliation(user),
            is_service_administrator: self.is_administrator(user),
            is_presence_broadcast: false,
            sessions: Vec::new(),
        })
    }

    /// Checks that `sender` may send this groupchat message, applies a change of the subject, and builds the copies for
    /// the occupants and the archive.
    fn accept_groupchat(
        &mut self,
        sender: Occupant,
        stanza: &Envelope,
        now: Timestamp,
    ) -> Result<(AcceptedMessage, Effects), StanzaError> {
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
            // XEP-0045 §7.9: an owner may import the history of a one-to-one chat, with its original times.
            message = with_imported_delay(message, &self.jid);
        }
        self.announce_sender(sender.nick(), &mut effects);
        if is_subject {
            self.subject = Some(with_delay(&message, &self.jid, now));
            self.store_subject(&mut effects);
            effects.store_changes.push(Mark::Subject.put(&sender.account_id, &sender.id));
        }
        let is_stored = is_stored(stanza);
        let archive_copy = self.with_sender_real_jid(&message, &sender);
        let author = Some(sender.account_id);
        let recipients = self.all_sessions();
        Ok((AcceptedMessage { message, archive_copy, author, recipients, is_stored }, effects))
    }

    /// Whether a message is only a read marker from a subscriber without voice. Such a marker is still useful to the
    /// subscriber's own account, so the room drops it without an error.
    pub(crate) fn is_silent_marker(&self, stanza: &Envelope) -> bool {
        let subscriber = || self.subscriber(stanza.from.as_ref()?);
        stanza.flags.has(Flags::MARKER)
            && !stanza.flags.has(Flags::BODY)
            && !is_stored(stanza)
            && subscriber().is_some_and(|it| !has_privilege(it.role, Privilege::Speak))
    }

    /// Sets the subject for an administrator. The subject message comes from the room's own JID.
    pub(crate) fn set_subject(&mut self, text: &str, now: Timestamp) -> Result<Effects, StanzaError> {
        if text.len() > SUBJECT_BYTES_MAX {
            return Err(StanzaError::new(Condition::PolicyViolation).with_text("The subject is longer than 8 KiB."));
        }
        let mut message =
            Envelope { flags: Flags::SUBJECT, ..Envelope::new(StanzaType::Message(MessageType::Groupchat)) };
        message.append(&Element::new(ns::CLIENT, "subject").with_text(text));
        let message = message.with_from(self.jid.clone());
        let mut effects = Effects::default();
        self.subject = Some(with_delay(&message, &self.jid, now));
        self.store_subject(&mut effects);
        effects.notifications.extend(self.message_notification(&message));
        effects.outgoing_stanzas.push(Outgoing { stanza: message.into(), to: self.all_sessions() });
        Ok(effects)
    }

    /// XEP-0313 §6.1.2: the archived copy has the sender's real JID if the room was non-anonymous when the message was
    /// sent.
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
    pub(crate) fn redact_for(&self, reader: &Jid, message: Envelope) -> Option<Envelope> {
        let may_see = self.config.is_non_anonymous
            || self.participant(reader).is_some_and(|it| self.sees_real_jids(&it))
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

    /// Handles a private message to one occupant (§7.5). `unique_id` returns an id that is the same if the stanza is
    /// processed again, and different for any other stanza. `hides_author` says whether an account's server keeps the
    /// author's id from its clients.
    ///
    /// # Errors
    /// `not-acceptable` for a non-occupant, `item-not-found` for an unknown nick, `forbidden` if the room does not
    /// allow the private message, `bad-request` for type `groupchat`, `policy-violation` if a rate limit is exceeded.
    pub(crate) fn handle_private_message(
        &mut self,
        stanza: &Envelope,
        nick: &str,
        now: Timestamp,
        unique_id: impl FnOnce() -> String,
        hides_author: impl FnOnce(&BareJid) -> bool,
    ) -> Result<Effects, StanzaError> {
        let account = self.sending_occupant(stanza)?.jid.clone();
        self.rate_limiter.check_size(&account, stanza.content_size(), now)?;
        self.rate_limiter.check_private_message(&account, now)?;
        let sender = self.sending_occupant(stanza)?;
        if stanza.kind == StanzaType::Message(MessageType::Groupchat) {
            return Err(Condition::BadRequest.into());
        }
        let recipient = self.participant_by_nick(nick).ok_or(Condition::ItemNotFound)?;
        // `Role::None` means that nobody may send private messages.
        let required = self.config.private_message_min_role;
        if required == Role::None || sender.role < required {
            return Err(Condition::Forbidden.into());
        }
        let mut message = relayed_message(&sender, stanza)?;
        message.append(&Element::new(ns::MUC_USER, "x"));
        message.flags.set(Flags::MUC_USER);
        // Only the room may name the author, and it does so only if the recipient's clients will not see the id.
        message.remove_children(|namespace, _| namespace == audit::NAMESPACE).map_err(|_| Condition::BadRequest)?;
        if hides_author(&recipient.jid) {
            audit::add_author(&mut message, &sender.account_id);
        }
        // A recipient without sessions is a subscriber who has not joined.
        if recipient.sessions.is_empty() {
            let outgoing = self.private_message_for(&recipient.jid, message)?;
            return Ok(Effects { outgoing_stanzas: vec![outgoing], ..Effects::default() });
        }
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
    ///
    /// If an earlier release has renamed the account, the subject still has the old occupant id. So the subject also
    /// counts as the account's if it equals `archived_subject`, the account's last subject change in the archive.
    pub(crate) fn erase_messages(&mut self, accounts: &[AccountId], archived_subject: Option<&Element>) -> Effects {
        let ids = Vec::from_iter(accounts.iter().map(|it| self.occupant_id(it)));
        let mut effects = Effects::default();
        let is_from_account = |message: &Envelope| {
            message.to_element().is_ok_and(|it| ids.iter().any(|id| super::stored::is_from_occupant(&it, id)))
        };
        self.history.erase(is_from_account);
        for account in accounts {
            effects.store_changes.push(Mark::Subject.remove(account));
            effects.store_changes.push(Mark::Moderation.remove(account));
        }
        let has_set_subject = self.subject.as_ref().is_some_and(|subject| {
            is_from_account(subject) || archived_subject.is_some_and(|archived| is_same_subject(subject, archived))
        });
        if has_set_subject {
            self.subject = None;
            effects
                .store_changes
                .push(vesta_engine::store::Change::DataRemove { key: super::records::SUBJECT_KEY.into() });
        }
        effects
    }

    /// The text of the subject, if there is one.
    pub(crate) fn subject(&self) -> Option<String> {
        let subject = self.subject.as_ref()?.to_element().ok()?;
        subject.child(ns::CLIENT, "subject").map(Element::text)
    }

    /// The occupant or subscriber who has sent a stanza.
    pub(super) fn sending_occupant(&self, stanza: &Envelope) -> Result<Cow<'_, Occupant>, StanzaError> {
        let occupant = stanza.from.as_ref().and_then(|from| self.participant(from));
        occupant.ok_or_else(|| StanzaError::new(Condition::NotAcceptable).with_text("You are not in this room."))
    }
}

/// Whether two messages set the same subject, from the same address.
fn is_same_subject(current: &Envelope, archived: &Element) -> bool {
    let Ok(current) = current.to_element() else { return false };
    let text_of = |message: &Element| message.child(ns::CLIENT, "subject").map(Element::text);
    current.attribute("from") == archived.attribute("from") && text_of(&current) == text_of(archived)
}

/// Whether a groupchat message belongs in the history and the archive.
fn is_stored(message: &Envelope) -> bool {
    let has = |flag| message.flags.has(flag);
    [Flags::BODY, Flags::SUBJECT, Flags::VISIBLE_CONTENT].into_iter().any(has)
        && !has(Flags::NO_STORE)
        && !has(Flags::NO_PERMANENT_STORE)
}

/// A message as the room relays it: from the occupant JID, with the occupant id, and without the elements that only the
/// room may add.
fn relayed_message(sender: &Occupant, stanza: &Envelope) -> Result<Envelope, StanzaError> {
    let mut message = without_room_elements(stanza, sender.address.clone().into())?;
    message.append(&occupant_id(&sender.id));
    Ok(message)
}

/// Readdresses a message as coming from an address of the room, and removes the elements that only the room may add.
fn without_room_elements(stanza: &Envelope, from: Jid) -> Result<Envelope, StanzaError> {
    let mut message = Envelope { to: None, ..stanza.clone() };
    message.strip_server_asserted(|by| by.bare_str() == from.bare_str()).map_err(|_| Condition::BadRequest)?;
    without_muc_user(message.with_from(from)).ok_or_else(|| Condition::BadRequest.into())
}
