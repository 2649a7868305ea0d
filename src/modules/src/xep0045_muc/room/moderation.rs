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

use super::authors::Mark;
use super::broadcast::occupant_id;
use super::privileges::{Privilege, has_privilege};
use super::{Room, is_archived};
use crate::destruction::Permit;
use crate::retraction::{Corrections, Tombstone, first_version};

/// The namespace of XEP-0425 version 0.2.
pub(crate) const LEGACY_MODERATION_NAMESPACE: &str = "urn:xmpp:message-moderate:0";

/// The disco feature for tombstones in the archive (XEP-0424 §5).
pub(crate) const TOMBSTONE_FEATURE: &str = "urn:xmpp:message-retract:1#tombstone";

/// The value of `Retraction::since` that excludes no message.
const NO_TIME_LIMIT: Timestamp = Timestamp(0);

/// A request to retract a message.
#[derive(Debug)]
pub(crate) struct Retraction {
    /// The message's stanza id, or an id that its sender gave it.
    target: String,
    /// The message in the history, if it is known by other means than its stanza id.
    recent: Option<Arc<Envelope>>,
    /// An author cannot retract messages from before this time, because an earlier account with the same name sent
    /// them.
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

/// The `<moderate/>` element of a request in either version of XEP-0425. `None` if the request asks for no retraction.
fn moderate_element(request: &Element) -> Option<&Element> {
    let (moderate, retract_namespace) = match (request.namespace(), request.name()) {
        (ns::MODERATION, "moderate") => (request, ns::RETRACTION),
        (FASTENING_NAMESPACE, "apply-to") => {
            (request.child(LEGACY_MODERATION_NAMESPACE, "moderate")?, LEGACY_NAMESPACE)
        }
        _ => return None,
    };
    let asks_for_retraction = moderate.child(retract_namespace, "retract").is_some();
    asks_for_retraction.then_some(moderate)
}

/// Whether `id` is one of the ids that the sender gave to `message`.
fn has_sender_assigned_id(message: &Element, id: &str) -> bool {
    sender_assigned_ids(message).any(|assigned| assigned == id)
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
        let moderate = moderate_element(request).ok_or(Condition::BadRequest)?;
        let id = request.attribute("id").ok_or(Condition::BadRequest)?;
        let moderated = Element::new(ns::MODERATION, "moderated").with("by", moderator.address.as_str());
        // An unarchived message has no stanza id, so the moderator names it by an id that its sender gave it.
        let recent = self.history.newest(|message| {
            !is_archived(message) && message.to_element().is_ok_and(|element| has_sender_assigned_id(&element, id))
        });
        Ok(Retraction {
            since: NO_TIME_LIMIT,
            target: id.into(),
            recent,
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
        let recent = self.history.find_by_removal_id(id).filter(|it| !is_archived(it));
        // The target is the stanza id of an archived message, or the id that the sender gave to an unarchived one.
        let target = match &recent {
            Some(message) => {
                message.to_element().ok().and_then(|it| sender_assigned_ids(&it).last().map(str::to_owned))
            }
            None => id.parse().ok().map(|id| self.archive_ids.format(&self.jid, StoredId(id))),
        };
        let moderated_element = Some(Element::new(ns::MODERATION, "moderated").with("by", self.jid.as_str()));
        Retraction {
            target: target.unwrap_or_default(),
            since: NO_TIME_LIMIT,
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
        // Up to version 0.3, XEP-0424 names the message by its origin id. A back end that sends a message learns no
        // other id either.
        let is_target = |message: &Envelope| {
            let Ok(candidate) = message.to_element() else { return false };
            author(&candidate) == author(&element) && has_sender_assigned_id(&candidate, &target)
        };
        let recent = self.history.newest(is_target).or_else(|| self.subject.clone().filter(is_target).map(Arc::new));
        let is_from_occupant = stanza.from.as_ref()?.is_full();
        let author = if is_from_occupant {
            let (_, author_occupant_id) = author(&element);
            Some(author_occupant_id.to_owned())
        } else {
            None
        };
        let id = stanza.id.as_deref().unwrap_or(&target).into();
        Some(Retraction { target, since: NO_TIME_LIMIT, recent, id, author, moderated_element: None, reason: None })
    }

    /// Removes a retracted message from the history and the subject. `tombstones` are its archive entry and those of
    /// its corrections. Returns the changes to store.
    pub(crate) fn apply_retraction(&mut self, original: &Element, tombstones: &[StoredMessage]) -> Vec<Change> {
        for tombstone in tombstones {
            if let Some(message) = tombstone.read(&self.jid, self.archive_ids) {
                self.history.replace(message);
            }
        }
        // An unarchived message has no tombstone. Its first version and all corrections are erased from the history.
        let earlier = self.history.unarchived().rev().skip_while(|it| it != original).skip(1);
        // `first_version` takes each candidate with a key, which is not needed here.
        let first = first_version(original, earlier.map(|it| ((), it)));
        let original = first.as_ref().map_or(original, |((), it)| it);
        self.erase_unarchived_versions(original);
        self.clear_subject_set_by(original)
    }

    /// Erases an unarchived message and its corrections from the history.
    fn erase_unarchived_versions(&mut self, original: &Element) {
        let mut corrections = Corrections::of(original);
        self.history.erase(|message| {
            if is_archived(message) {
                return false;
            }
            message.to_element().is_ok_and(|element| element == *original || corrections.include(&element))
        });
    }

    /// Clears the subject if it has the author and the text of `retracted`. Returns the changes to store.
    fn clear_subject_set_by(&mut self, retracted: &Element) -> Vec<Change> {
        let text = |message: &Element| message.child(ns::CLIENT, "subject").map(Element::text);
        let is_retracted =
            |subject: Element| author(&subject) == author(retracted) && text(&subject) == text(retracted);
        let Some(subject) = &self.subject else { return Vec::new() };
        if !subject.to_element().is_ok_and(is_retracted) {
            return Vec::new();
        }
        self.subject = None;
        vec![Change::DataRemove { key: super::records::SUBJECT_KEY.into() }]
    }
}

impl Retraction {
    /// The archive entry that the retraction names.
    pub(crate) fn archive_id(&self, room: &Room) -> Option<StoredId> {
        match &self.recent {
            Some(message) => is_archived(message).then(|| StoredId(message.stored_id())),
            None => room.archive_ids.parse(&room.jid, &self.target),
        }
    }

    /// The retracted message, which is `stored` if it is archived. `None` if there is none, or it is another author's.
    pub(crate) fn original(&self, stored: Option<&StoredMessage>) -> Option<Element> {
        let original = match stored {
            Some(stored) => Element::parse(&stored.stanza).ok()?,
            None => self.recent.as_ref()?.to_element().ok()?,
        };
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
    pub(crate) fn tombstone(&self, permit: Option<Permit>, now: Timestamp) -> Tombstone {
        let stamp = DateTime::from_unix_ms(now.0).to_string();
        let mut retracted = Element::new(ns::RETRACTION, "retracted").with("id", &self.id).with("stamp", &stamp);
        self.add_moderation_details(&mut retracted);
        let legacy_form =
            self.legacy_moderated_element(Element::new(LEGACY_NAMESPACE, "retracted").with("stamp", stamp));
        Tombstone { notices: [retracted].into_iter().chain(legacy_form).collect(), permit }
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
