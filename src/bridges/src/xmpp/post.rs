//! Extracts the parts of a room message that other networks can show.

use vesta_xmpp::{BareJid, Element, ns};

pub(crate) const REPLY_NAMESPACE: &str = "urn:xmpp:reply:0";
pub(crate) const OOB_NAMESPACE: &str = "jabber:x:oob";
const FALLBACK_NAMESPACE: &str = "urn:xmpp:fallback:0";
/// A message's reactions beyond this number are ignored.
const REACTIONS_MAX: usize = 20;

/// The parts of a room message that other networks can show.
#[derive(Clone, Debug, Default)]
pub(crate) struct GroupchatMessage {
    /// The message's `id` attribute, as set by the sender.
    pub(crate) id: String,
    /// The stanza id that the room assigned (XEP-0359), or `id` if there is none.
    pub(crate) stanza_id: String,
    pub(crate) body: String,
    /// The body without the fallback quotation of a reply.
    pub(crate) body_without_quote: String,
    /// The `id` of the message that this one corrects (XEP-0308).
    pub(crate) replaced_id: Option<String>,
    /// The `stanza_id` of the message that this one replies to (XEP-0461).
    pub(crate) reply_to: Option<String>,
    /// A message's `stanza_id`, and all the sender's reactions to it (XEP-0444).
    pub(crate) reactions: Option<(String, Vec<String>)>,
    /// The `stanza_id` of the message that this one retracts (XEP-0424).
    pub(crate) retracted_id: Option<String>,
    /// The URL of an attached file (XEP-0066).
    pub(crate) file_url: Option<String>,
}

/// Returns `body` without the range of characters that a reply marks as its quotation of the original (XEP-0428).
fn remove_quotation(message: &Element, body: &str) -> String {
    let fallback = message
        .children()
        .find(|it| it.is(FALLBACK_NAMESPACE, "fallback") && it.attribute("for") == Some(REPLY_NAMESPACE));
    let bound = |name| fallback?.child(FALLBACK_NAMESPACE, "body")?.attribute(name)?.parse::<usize>().ok();
    // Without a fallback element, the range is empty.
    let quoted = bound("start").unwrap_or(0)..bound("end").unwrap_or(0);
    body.chars().enumerate().filter(|(at, _)| !quoted.contains(at)).map(|(_, character)| character).collect()
}

/// Returns the stanza id of the message that `message` reacts to, and the reactions.
fn parse_reactions(message: &Element) -> Option<(String, Vec<String>)> {
    let element = message.child(ns::REACTIONS, "reactions")?;
    let target_id = element.attribute("id")?.to_owned();
    let reactions = element.children().take(REACTIONS_MAX).map(Element::text).collect();
    Some((target_id, reactions))
}

impl GroupchatMessage {
    /// Parses a message from `room`. If the message has a file but no body, the file's URL becomes the body.
    pub(super) fn parse(message: &Element, room: &BareJid) -> Self {
        let id_of = |namespace, name| message.child(namespace, name)?.attribute("id").map(str::to_owned);
        let stanza_id_element = message
            .children()
            .find(|it| it.is(ns::STANZA_ID, "stanza-id") && it.attribute("by") == Some(room.as_str()));
        let file_url =
            message.child(OOB_NAMESPACE, "x").and_then(|it| it.child(OOB_NAMESPACE, "url")).map(Element::text);
        let id = message.attribute("id").unwrap_or_default();
        let body =
            message.child(ns::CLIENT, "body").map(Element::text).or_else(|| file_url.clone()).unwrap_or_default();
        Self {
            id: id.into(),
            stanza_id: stanza_id_element.and_then(|it| it.attribute("id")).unwrap_or(id).into(),
            body_without_quote: remove_quotation(message, &body),
            body,
            replaced_id: id_of(ns::CORRECTION, "replace"),
            reply_to: id_of(REPLY_NAMESPACE, "reply"),
            reactions: parse_reactions(message),
            retracted_id: id_of(ns::RETRACTION, "retract"),
            file_url,
        }
    }

    /// Whether the message has nothing to relay, such as a bare chat state or chat marker.
    pub(super) fn is_empty(&self) -> bool {
        self.body.is_empty() && self.reactions.is_none() && self.retracted_id.is_none()
    }

    /// Whether the message is neither a reaction nor a retraction, so a text-only network should show it.
    pub(crate) fn is_text(&self) -> bool {
        self.reactions.is_none() && self.retracted_id.is_none()
    }
}
