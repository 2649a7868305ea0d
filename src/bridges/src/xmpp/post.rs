//! Extracts the parts of a message that other networks can show.

use vesta_xmpp::{BareJid, Element, Jid, ns};

use super::fallback::split_off_quotation;

pub(crate) const REPLY_NAMESPACE: &str = "urn:xmpp:reply:0";
pub(crate) const OOB_NAMESPACE: &str = "jabber:x:oob";
const SPOILER_NAMESPACE: &str = "urn:xmpp:spoiler:0";
const STYLING_NAMESPACE: &str = "urn:xmpp:styling:0";
/// The wrapper of a retraction in XEP-0424 0.3 and XEP-0425 0.2.
const FASTENING_NAMESPACE: &str = "urn:xmpp:fasten:0";
/// A message's reactions beyond this number are ignored.
const REACTIONS_MAX: usize = 20;

/// The person behind a nickname, which somebody else may take later.
#[derive(Clone, Debug, Default)]
pub(crate) struct Author {
    /// Equal only for the same person: the occupant id (XEP-0421), the real address, or a random id for one stay.
    pub(crate) id: String,
    pub(crate) is_occupant_id: bool,
}

/// The parts of a message that other networks can show.
#[derive(Clone, Debug, Default)]
pub(crate) struct Post {
    /// The message's `id` attribute, as set by the sender.
    pub(crate) id: String,
    /// The stanza id that the room assigned (XEP-0359), or `id` if there is none.
    pub(crate) stanza_id: String,
    pub(crate) author: Author,
    /// Whether the message comes from the room's archive, so that it may have been relayed before.
    pub(crate) is_archived: bool,
    /// The body without `quotation`.
    pub(crate) text: String,
    /// The part of a reply's body that repeats the original.
    pub(crate) quotation: String,
    /// Whether the sender has turned the styling of `text` off (XEP-0393).
    pub(crate) is_unstyled: bool,
    /// Whether the body only says that the message is encrypted.
    pub(super) is_encrypted: bool,
    /// The `id` of the message that this one corrects (XEP-0308).
    pub(crate) replaced_id: Option<String>,
    /// The `stanza_id` of the message that this one replies to (XEP-0461).
    pub(crate) reply_to: Option<String>,
    /// The nickname of that message's author.
    pub(crate) reply_to_nick: Option<String>,
    /// A message's `stanza_id`, and all the sender's reactions to it (XEP-0444).
    pub(crate) reactions: Option<(String, Vec<String>)>,
    /// The `stanza_id` of the message that this one retracts (XEP-0424).
    pub(crate) retracted_id: Option<String>,
    /// The address of the moderator who has retracted it (XEP-0425).
    pub(super) moderator: Option<String>,
    /// The URL of an attached file (XEP-0066).
    pub(crate) file_url: Option<String>,
}

/// Returns the stanza id of the message that `message` reacts to, and the reactions.
fn parse_reactions(message: &Element) -> Option<(String, Vec<String>)> {
    let element = message.child(ns::REACTIONS, "reactions")?;
    let target_id = element.attribute("id")?.to_owned();
    let reactions = element.children().take(REACTIONS_MAX).map(Element::text).collect();
    Some((target_id, reactions))
}

/// The element that names the retracted message, in the current or the earlier form.
fn retraction_of(message: &Element) -> Option<&Element> {
    let retracts = |wrapper: &&Element| wrapper.children().any(|it| matches!(it.name(), "retract" | "moderated"));
    message.child(ns::RETRACTION, "retract").or(message.child(FASTENING_NAMESPACE, "apply-to").filter(retracts))
}

fn is_encrypted(message: &Element) -> bool {
    let namespaces = [ns::ENCRYPTION, ns::OMEMO, ns::OMEMO_LEGACY];
    message.children().any(|child| namespaces.contains(&child.namespace()))
}

impl Post {
    /// Parses a message from a room or an account. If it has a file but no body, the file's URL becomes the text.
    pub(super) fn parse(message: &Element, sender: &BareJid) -> Self {
        let owned = |element: Option<&Element>, name| element?.attribute(name).map(str::to_owned);
        let stanza_id_element = message
            .children()
            .find(|it| it.is(ns::STANZA_ID, "stanza-id") && it.attribute("by") == Some(sender.as_str()));
        let file_url =
            message.child(OOB_NAMESPACE, "x").and_then(|it| it.child(OOB_NAMESPACE, "url")).map(Element::text);
        let id = message.attribute("id").unwrap_or_default();
        let body = message.child(ns::CLIENT, "body").map(Element::text).unwrap_or_default();
        let (mut text, quotation) = split_off_quotation(message, &body);
        if message.child(SPOILER_NAMESPACE, "spoiler").is_some() && !text.is_empty() {
            text.insert_str(0, "[spoiler] ");
        }
        let reply = message.child(REPLY_NAMESPACE, "reply");
        let replied_occupant = owned(reply, "to").and_then(|to| Jid::parse(&to).ok());
        let retraction = retraction_of(message);
        let moderation = retraction.and_then(|it| it.children().find(|child| child.name() == "moderated"));
        Self {
            id: id.into(),
            stanza_id: owned(stanza_id_element, "id").unwrap_or_else(|| id.into()),
            author: Author::default(),
            is_archived: false,
            text: if text.is_empty() { file_url.clone().unwrap_or_default() } else { text },
            quotation,
            is_unstyled: message.child(STYLING_NAMESPACE, "unstyled").is_some(),
            is_encrypted: is_encrypted(message),
            replaced_id: owned(message.child(ns::CORRECTION, "replace"), "id"),
            reply_to: owned(reply, "id"),
            reply_to_nick: replied_occupant
                .filter(|it| it.bare_str() == sender.as_str())
                .and_then(|it| it.resource().map(str::to_owned)),
            reactions: parse_reactions(message),
            retracted_id: owned(retraction, "id"),
            moderator: owned(moderation, "by"),
            file_url,
        }
    }

    /// Whether the message has nothing to relay, such as a bare chat state or chat marker.
    pub(super) fn is_empty(&self) -> bool {
        self.text.is_empty() && self.quotation.is_empty() && self.is_text()
    }

    /// Whether the message is neither a reaction nor a retraction, so a text-only network should show it.
    pub(crate) fn is_text(&self) -> bool {
        self.reactions.is_none() && self.retracted_id.is_none()
    }

    /// Why no network can show the message.
    pub(super) fn obstacle(&self) -> Option<&'static str> {
        if !self.is_text() {
            None
        } else if self.is_encrypted {
            Some("a bridge cannot read encrypted messages")
        } else if self.text.is_empty() {
            Some("it has only a quotation")
        } else {
            None
        }
    }
}
