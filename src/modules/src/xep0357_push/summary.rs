//! Decides which messages cause a notification, and extracts its content.

use vesta_engine::hooks::Context;
use vesta_engine::message_store::StoredId;
use vesta_engine::push::{Content, Kind};
use vesta_engine::{DomainKind, feed};
use vesta_xmpp::hash::digest128;
use vesta_xmpp::{Element, Envelope, Flags, Jid, MessageType, StanzaType, ns};

use crate::xep0045_muc::mucsub;
use crate::xep0430_inbox::message as inbox;

const BODY_CHARS_MAX: usize = 500;
/// A longer id is left out, so that a sender cannot push the payload over a provider's size limit.
pub(super) const ID_BYTES_MAX: usize = 128;
/// An older proposal, left by a session that has ended, is a missed call and does not ring.
const CALL_AGE_MS_MAX: u64 = 60_000;
const ENCRYPTION_NAMESPACES: [&str; 4] = [ns::ENCRYPTION, ns::OMEMO, ns::OMEMO_LEGACY, ns::OPENPGP];
/// Elements that change an earlier message. A body beside them is a fallback or a correction.
const AMENDMENT_NAMESPACES: [&str; 3] = [ns::CORRECTION, ns::REACTIONS, ns::RETRACTION];

pub(super) fn is_groupchat(stanza: &Envelope) -> bool {
    stanza.kind == StanzaType::Message(MessageType::Groupchat)
}

/// Whether a stanza is a message that should trigger a push notification.
pub(super) fn is_notifiable(context: &Context<'_>, stanza: &Envelope) -> bool {
    let Some(from) = &stanza.from else { return false };
    let flags = stanza.flags;
    let has_content = flags.has(Flags::BODY) || flags.has(Flags::VISIBLE_CONTENT);
    match stanza.kind {
        // A room's history and the echo of the user's own messages cause no notification. This arm is for a room's
        // subscriber (`FEED`), and the next one is for an occupant.
        StanzaType::Message(_) if flags.has(Flags::FEED) => {
            has_content && !flags.has(Flags::DELAY) && !feed::is_authored_by(stanza, &context.account.jid)
        }
        // A session has sent directed presence to its own occupant JID, so a message from there is an echo.
        StanzaType::Message(MessageType::Groupchat) => {
            has_content
                && !flags.has(Flags::JOIN_RESPONSE)
                && !context.sessions().iter().any(|session| session.directed.contains(from))
        }
        StanzaType::Message(MessageType::Chat | MessageType::Normal) => !flags.has(Flags::SESSION_COPY) && has_content,
        _ => false,
    }
}

fn is_local_room(context: &Context<'_>, address: &Jid) -> bool {
    !address.is_domain() && context.domain_kind(address.domain()) == Some(DomainKind::Service)
}

/// Whether the user should see an alert. Reactions, key exchanges and a call's later steps only merit waking a client.
fn is_alert(message: &Element) -> bool {
    let is_new_content = |child: &Element| match child.namespace() {
        ns::CLIENT => child.name() == "body",
        ns::JINGLE_MESSAGE => child.name() == "propose",
        ns::OMEMO | ns::OMEMO_LEGACY => child.child(child.namespace(), "payload").is_some(),
        ns::MUC_USER => child.child(ns::MUC_USER, "invite").is_some(),
        namespace => [ns::DIRECT_INVITATION, ns::OPENPGP].contains(&namespace),
    };
    message.children().any(is_new_content) && !has_child_in(message, &AMENDMENT_NAMESPACES)
}

fn has_child_in(message: &Element, namespaces: &[&str]) -> bool {
    message.children().any(|child| namespaces.contains(&child.namespace()))
}

/// Stands for a missing id, and for a missing retraction key.
const MISSING: u64 = 0;

/// The hash of an author's address and of a message's hashed id.
fn retraction_key(author: &str, id_hash: u64) -> u64 {
    if id_hash == MISSING {
        return MISSING;
    }
    digest128(&[author.as_bytes(), &id_hash.to_be_bytes()]) as u64
}

/// The hashes that link a message and its retraction (XEP-0424), so that a retracted message's waiting notification can
/// be cancelled.
struct RetractionKeys {
    /// The keys by which a later retraction can name this message.
    own: [u64; 4],
    /// The key that this message names, if it is a retraction.
    retracted: Option<u64>,
}

fn retraction_keys(message: &Element, from: &Jid, is_from_occupant: bool) -> RetractionKeys {
    let summary = inbox::Summary::of(message);
    let author = if is_from_occupant { from.as_str() } else { from.bare_str() };
    if let inbox::Kind::Retraction(target) = summary.kind {
        return RetractionKeys { own: [MISSING; 4], retracted: Some(retraction_key(author, target)) };
    }
    let room = from.bare_str();
    let is_assigned_by_room = |it: &&Element| it.is(ns::STANZA_ID, "stanza-id") && it.attribute("by") == Some(room);
    let stanza_id =
        message.children().find(is_assigned_by_room).and_then(|it| it.attribute("id")).map_or(MISSING, inbox::hash);
    let [id, origin_id] = summary.id_hashes;
    let own = [
        retraction_key(author, id),
        retraction_key(author, origin_id),
        retraction_key(author, stanza_id),
        // A moderator's retraction comes from the room itself.
        retraction_key(room, stanza_id),
    ];
    RetractionKeys { own, retracted: None }
}

/// Whether a call proposal in this message may still ring. A message that is not stored counts as recent.
fn is_recent_enough_to_ring(context: &Context<'_>, stanza: &Envelope) -> bool {
    let is_stored = stanza.stored_id() > 0;
    if !is_stored {
        return true;
    }
    let arrived_at = StoredId(stanza.stored_id()).arrival_time();
    let age_ms = context.now().0.saturating_sub(arrived_at.0);
    age_ms < CALL_AGE_MS_MAX
}

/// A parsed message.
pub(super) struct Summary {
    /// The message, without the wrapper in which a room's subscriber gets it.
    pub(super) message: Element,
    pub(super) from: Jid,
    /// Whether the sender is an occupant of a room, so that the resource is a nickname.
    pub(super) is_from_occupant: bool,
    pub(super) is_encrypted: bool,
    pub(super) is_alert: bool,
    /// For a retraction, one of its target's [`Content::retraction_keys`].
    pub(super) retracted_key: Option<u64>,
    pub(super) content: Content,
}

impl Summary {
    /// Parses a message. `None` if it has no sender or is malformed.
    pub(super) fn new(context: &Context<'_>, stanza: &Envelope) -> Option<Self> {
        let inner =
            if stanza.flags.has(Flags::FEED) { mucsub::unwrap(stanza).map(|(_, message)| message) } else { None };
        let inner_from = inner.as_ref().and_then(|it| Jid::parse(it.attribute("from")?).ok());
        let from = inner_from.or_else(|| stanza.from.clone())?;
        let message = inner.or_else(|| stanza.to_element().ok())?;
        let is_private = !is_groupchat(stanza) && is_local_room(context, &from);
        let is_from_occupant = is_private || is_groupchat(stanza);
        let is_encrypted = has_child_in(&message, &ENCRYPTION_NAMESPACES);
        let is_recent = is_recent_enough_to_ring(context, stanza);
        let call = if is_recent && !is_groupchat(stanza) { message.child(ns::JINGLE_MESSAGE, "propose") } else { None };
        let body = message.child(ns::CLIENT, "body").map(Element::text).filter(|it| !is_encrypted && !it.is_empty());
        let keys = retraction_keys(&message, &from, is_from_occupant);
        let content = Content {
            kind: if call.is_some() { Kind::Call } else { Kind::Message },
            sender: Some(from.to_string()),
            sender_name: if is_from_occupant { from.resource().map(str::to_owned) } else { None },
            conversation: Some(if is_private { from.as_str() } else { from.bare_str() }.to_owned()),
            body: body.map(|it| it.chars().take(BODY_CHARS_MAX).collect()),
            id: call.unwrap_or(&message).attribute("id").filter(|id| id.len() <= ID_BYTES_MAX).map(str::to_owned),
            badge: None,
            retraction_keys: keys.own,
        };
        Some(Self {
            is_alert: is_alert(&message),
            message,
            from,
            is_from_occupant,
            is_encrypted,
            retracted_key: keys.retracted,
            content,
        })
    }
}
