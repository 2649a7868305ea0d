//! Message retraction, by the author (XEP-0424) or by a moderator (XEP-0425).
//!
//! The archive keeps a tombstone with the author, the time and the retracting user, but without the content.
//!
//! Clients speak either version 0.2 or 0.3 of XEP-0425. Both requests are served, and announcements and tombstones have
//! both forms.

use std::sync::Arc;

use vesta_engine::Timestamp;
use vesta_engine::message_store::{StoredId, StoredMessage};
use vesta_engine::retraction::{self, FASTENING_NAMESPACE, LEGACY_NAMESPACE, author, sender_assigned_ids};
use vesta_engine::store::Change;
use vesta_xmpp::payload::date_time::DateTime;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, Envelope, Flags, Jid, MessageType, StanzaError, StanzaType, ns};

use super::Room;
use super::authors::Mark;
use super::broadcast::occupant_id;
use super::privileges::{Privilege, has_privilege};
use crate::retraction::{Corrections, Tombstone, first_version};

/// The namespace of XEP-0425 version 0.2.
pub(crate) const LEGACY_MODERATION_NAMESPACE: &str = "urn:xmpp:message-moderate:0";

/// The disco feature for tombstones in the archive (XEP-0424 §5).
pub(crate) const TOMBSTONE_FEATURE: &str = "urn:xmpp:message-retract:1#tombstone";

/// A request to retract a message.
#[derive(Debug)]
pub(crate) struct Retraction {
    /// The message's stanza id, or an id that its sender gave it.
    target: String,
    /// The message in the history, if it is known by other means than its stanza id.
    recent: Option<Arc<Envelope>>,
    /// Earlier messages are those of a former owner of the sender's name.
    pub(crate) since: Timestamp,
    /// The id of the message that announces the retraction.
    id: String,
    /// The occupant id that the message's author must have. `None` allows any author.
    author: Option<String>,
    /// The `<moderated/>` element, if a moderator retracts the message.
    moderated_element: Option<Element>,
    /// The human-readable reason.
    reason: Option<String>,
}

impl Room {
    /// Validates a moderator's request to retract a message (XEP-0425 §3). `announcement_id` must be unique.
    ///
    /// # Errors
    /// `forbidden` for a non-moderator,  `bad-request` for a malformed request.
    pub(crate) fn moderate(
        &self,
        moderator: &Jid,
        request: &Element,
        announcement_id: String,
    ) -> Result<Retraction, StanzaError> {
        let moderator = self.participant(moderator).filter(|it| has_privilege(it.role, Privilege::Moderate));
        let moderator = moderator.ok_or(Condition::Forbidden)?;
        let (moderate, retraction) = match (request.namespace(), request.name()) {
            (ns::MODERATION, "moderate") => (Some(request), ns::RETRACTION),
            (FASTENING_NAMESPACE, "apply-to") => {
                (request.child(LEGACY_MODERATION_NAMESPACE, "moderate"), LEGACY_NAMESPACE)
            }
            _ => (None, ""),
        };
        let moderate = moderate.filter(|it| it.child(retraction, "retract").is_some()).ok_or(Condition::BadRequest)?;
        let id = request.attribute("id").ok_or(Condition::BadRequest)?;
        let moderated = Element::new(ns::MODERATION, "moderated").with("by", moderator.address.as_str());
        Ok(Retraction {
            since: Timestamp(0),
            target: id.into(),
            // An unarchived message has no stanza id.
            recent: self.history.newest(|it| {
                it.stored_id() == 0 && it.to_element().is_ok_and(|it| sender_assigned_ids(&it).any(|it| it == id))
            }),
            id: announcement_id,
            author: None,
            moderated_element: Some(moderated.with_child(occupant_id(&moderator.id))),
            reason: moderate.child(moderate.namespace(), "reason").map(Element::text),
        })
    }

    /// The change that lets a moderator's erasure find this room.
    pub(crate) fn moderation_mark(&self, moderator: &Jid) -> Option<Change> {
        self.participant(moderator).map(|it| Mark::Moderation.put(&it.account_id, &it.id))
    }

    /// An administrator's removal of the message with this `id` in the history.
    pub(crate) fn removal(&self, id: &str, reason: Option<&str>, announcement_id: String) -> Retraction {
        let recent = self.history.find_by_removal_id(id).filter(|it| it.stored_id() == 0);
        let target = match &recent {
            Some(message) => {
                message.to_element().ok().and_then(|it| sender_assigned_ids(&it).last().map(str::to_owned))
            }
            None => id.parse().ok().map(|id| self.archive_ids.format(&self.jid, StoredId(id))),
        };
        let moderated_element = Some(Element::new(ns::MODERATION, "moderated").with("by", self.jid.as_str()));
        Retraction {
            target: target.unwrap_or_default(),
            since: Timestamp(0),
            recent,
            id: announcement_id,
            author: None,
            moderated_element,
            reason: reason.map(Into::into),
        }
    }

    /// Parses an accepted message as a retraction, if it is one (XEP-0424 §3). A message from the room itself may
    /// retract any author's.
    pub(crate) fn parse_retraction(&self, stanza: &Envelope) -> Option<Retraction> {
        if !stanza.flags.has(Flags::VISIBLE_CONTENT) {
            return None;
        }
        let (element, target) = retraction::parse(stanza)?;
        // Up to version 0.3, XEP-0424 names the message by its origin id. That is also the only id that a back end gets
        // on sending.
        let is_target =
            |it: Element| author(&it) == author(&element) && sender_assigned_ids(&it).any(|id| id == target);
        let is_target = |it: &Envelope| it.to_element().is_ok_and(is_target);
        let recent = self.history.newest(is_target).or_else(|| self.subject.clone().filter(is_target).map(Arc::new));
        let author = stanza.from.as_ref()?.is_full().then(|| author(&element).1.to_owned());
        let id = stanza.id.as_deref().unwrap_or(&target).into();
        Some(Retraction { target, since: Timestamp(0), recent, id, author, moderated_element: None, reason: None })
    }

    /// Removes a retracted message from the history and the subject. `tombstones` are its archive entry and those of
    /// its corrections.
    pub(crate) fn apply_retraction(&mut self, original: &Element, tombstones: &[StoredMessage]) -> Vec<Change> {
        for tombstone in tombstones {
            if let Some(message) = tombstone.read(&self.jid, self.archive_ids) {
                self.history.replace(message);
            }
        }
        // An unarchived message has no tombstone. Its first version and all corrections are erased from the history.
        let earlier = self.history.unarchived().rev().skip_while(|it| it != original).skip(1);
        let first = first_version(original, earlier.map(|it| ((), it)));
        let original = first.as_ref().map_or(original, |((), it)| it);
        let mut corrections = Corrections::of(original);
        self.history.erase(|it| {
            it.stored_id() == 0 && it.to_element().is_ok_and(|it| it == *original || corrections.include(&it))
        });
        let text = |it: &Element| it.child(ns::CLIENT, "subject").map(Element::text);
        let is_retracted = |it: Element| author(&it) == author(original) && text(&it) == text(original);
        let subject = self.subject.take_if(|it| it.to_element().is_ok_and(is_retracted));
        Vec::from_iter(subject.map(|_| Change::DataRemove { key: super::records::SUBJECT_KEY.into() }))
    }
}

impl Retraction {
    /// The archive entry that the retraction names.
    pub(crate) fn archive_id(&self, room: &Room) -> Option<StoredId> {
        match &self.recent {
            Some(message) => (message.stored_id() > 0).then(|| StoredId(message.stored_id())),
            None => room.archive_ids.parse(&room.jid, &self.target),
        }
    }

    /// The retracted message, which is `stored` if it is archived. `None` if there is none, or it is another author's.
    pub(crate) fn original(&self, stored: Option<&StoredMessage>) -> Option<Element> {
        let original =
            stored.map_or_else(|| self.recent.as_ref()?.to_element().ok(), |it| Element::parse(&it.stanza).ok())?;
        let occupant_id = original.child(ns::OCCUPANT_ID, "occupant-id").and_then(|it| it.attribute("id"));
        let is_of_current_owner = stored.is_none_or(|it| it.id.arrival_time() >= self.since);
        let may_retract = self.author.as_deref().is_none_or(|id| occupant_id == Some(id) && is_of_current_owner);
        may_retract.then_some(original)
    }

    /// The announcement for all occupants. It comes from the room's JID, the only sender allowed to announce it
    /// (XEP-0425 §6).
    pub(crate) fn announcement(&self, room: &Room) -> Envelope {
        let target = &self.target;
        let mut retract = Element::new(ns::RETRACTION, "retract").with("id", target);
        self.add_moderation_details(&mut retract);
        let mut message = Envelope::new(StanzaType::Message(MessageType::Groupchat)).with_from(room.jid.clone());
        message.id = Some(self.id.as_str().into());
        message.append(&retract);
        let legacy_form = self.legacy_moderated_element(Element::new(LEGACY_NAMESPACE, "retract"));
        message.append(&Element::new(FASTENING_NAMESPACE, "apply-to").with("id", target).with_children(legacy_form));
        message.flags.set(Flags::VISIBLE_CONTENT);
        message
    }

    /// Builds the tombstone of a message (XEP-0424 §5, XEP-0425 §4).
    pub(crate) fn tombstone(&self, keeps_original: bool, now: Timestamp) -> Tombstone {
        let stamp = DateTime::from_unix_ms(now.0).to_string();
        let mut retracted = Element::new(ns::RETRACTION, "retracted").with("id", &self.id).with("stamp", &stamp);
        self.add_moderation_details(&mut retracted);
        let legacy_form =
            self.legacy_moderated_element(Element::new(LEGACY_NAMESPACE, "retracted").with("stamp", stamp));
        Tombstone { notices: [retracted].into_iter().chain(legacy_form).collect(), keeps_original }
    }

    /// The `<moderated/>` element in the format of XEP-0425 version 0.2. `None` if the author retracts the message.
    fn legacy_moderated_element(&self, action: Element) -> Option<Element> {
        let moderated = self.moderated_element.as_ref()?;
        let reason =
            self.reason.as_ref().map(|reason| Element::new(LEGACY_MODERATION_NAMESPACE, "reason").with_text(reason));
        Some(moderated.clone().with_namespace(LEGACY_MODERATION_NAMESPACE).with_child(action).with_children(reason))
    }

    /// Adds the moderator and the reason, if any, to `element`.
    fn add_moderation_details(&self, element: &mut Element) {
        if let Some(moderated) = &self.moderated_element {
            element.push(moderated.clone());
        }
        if let Some(reason) = &self.reason {
            element.push(Element::new(ns::RETRACTION, "reason").with_text(reason));
        }
    }
}
