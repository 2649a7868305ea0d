//! The XML of message retraction (XEP-0424), in its current form and that of version 0.3. A *tombstone* is the stanza
//! that replaces a retracted message in an archive.

use vesta_xmpp::{Element, Envelope, Flags, StanzaType, ns};

/// The namespace of the `<apply-to/>` around the older form.
pub const FASTENING_NAMESPACE: &str = "urn:xmpp:fasten:0";
/// The namespace of the older form.
pub const LEGACY_NAMESPACE: &str = "urn:xmpp:message-retract:0";

/// Whether a stanza may be, or wrap, a retraction or a tombstone. This needs no parsing.
pub fn is_mentioned(xml: &[u8]) -> bool {
    memchr::memmem::find(xml, b"urn:xmpp:message-retract:").is_some()
}

/// The message as an element and its [`target`], if it is a retraction.
pub fn parse(message: &Envelope) -> Option<(Element, String)> {
    let may_be_retraction = is_mentioned(&message.content) || is_mentioned(&message.attributes);
    if !may_be_retraction {
        return None;
    }
    let element = message.to_element().ok()?;
    let target = target(&element)?.to_owned();
    Some((element, target))
}

/// The id of the message that this one retracts.
pub fn target(message: &Element) -> Option<&str> {
    if let Some(retract) = message.child(ns::RETRACTION, "retract") {
        return retract.attribute("id");
    }
    // In the older form, the id is on the `<apply-to/>` around the `<retract/>`.
    let apply_to = message.child(FASTENING_NAMESPACE, "apply-to")?;
    let is_retraction = apply_to.child(LEGACY_NAMESPACE, "retract").is_some();
    if is_retraction { apply_to.attribute("id") } else { None }
}

/// Whether a stored stanza has replaced a retracted message.
pub fn is_tombstone(stanza: &[u8]) -> bool {
    if !is_mentioned(stanza) {
        return false;
    }
    let Ok(message) = Element::parse(stanza) else { return false };
    is_parsed_tombstone(&message)
}

/// Like [`is_tombstone`], for a parsed stanza. A sender can add `<retracted/>` to any message, so a message with
/// content is no tombstone.
pub fn is_parsed_tombstone(message: &Element) -> bool {
    message.child(ns::RETRACTION, "retracted").is_some() && !has_content(message)
}

/// Whether a namespace belongs to retraction (XEP-0424) or moderation (XEP-0425), in any version.
pub fn is_retraction_namespace(namespace: &str) -> bool {
    namespace.starts_with("urn:xmpp:message-retract:") || namespace.starts_with("urn:xmpp:message-moderate:")
}

/// Whether a message has anything that a client may show, such as a body, a file or an app's data. Elements that only
/// identify a message or refer to another one do not count.
pub fn has_content(message: &Element) -> bool {
    const METADATA_NAMESPACES: [&str; 11] = [
        FASTENING_NAMESPACE,
        "urn:xmpp:fallback:0",
        ns::CHAT_STATES,
        ns::CORRECTION,
        ns::DELAY,
        ns::HINTS,
        ns::MARKERS,
        ns::MUC_USER,
        ns::OCCUPANT_ID,
        ns::RECEIPTS,
        ns::STANZA_ID,
    ];
    let is_metadata = |child: &Element| {
        let namespace = child.namespace();
        METADATA_NAMESPACES.contains(&namespace)
            || is_retraction_namespace(namespace)
            || namespace.starts_with("urn:vesta:")
            || child.is(ns::CLIENT, "thread")
    };
    !message.children().all(is_metadata)
}

/// The ids that the sender gave a message: its `id` attribute and its origin id.
pub fn sender_assigned_ids(message: &Element) -> impl Iterator<Item = &str> {
    let id = message.attribute("id");
    let origin_id = message.child(ns::STANZA_ID, "origin-id").and_then(|origin| origin.attribute("id"));
    [id, origin_id].into_iter().flatten()
}

/// The id of the message that this one corrects (XEP-0308).
pub fn corrected_id(message: &Element) -> Option<&str> {
    message.child(ns::CORRECTION, "replace")?.attribute("id")
}

/// Identifies a message's author: the bare JID and, in a room, the occupant id or else the nickname. The second
/// part is empty if the message has neither.
pub fn author(message: &Element) -> (&str, &str) {
    let from = message.attribute("from").unwrap_or_default();
    let (bare, resource) = from.split_once('/').unwrap_or((from, ""));
    let is_from_room = message.attribute("type") == Some("groupchat") || message.child(ns::MUC_USER, "x").is_some();
    let occupant_id = message.child(ns::OCCUPANT_ID, "occupant-id").and_then(|it| it.attribute("id"));
    let nickname = if is_from_room { resource } else { "" };
    (bare, occupant_id.unwrap_or(nickname))
}

/// A message as its sender wrote it, without the wrapper of a feed or a carbon copy.
pub fn inner_message(stanza: &Envelope) -> Option<Element> {
    let StanzaType::Message(_) = stanza.kind else { return None };
    let outer = stanza.to_element().ok()?;
    let is_carbon = stanza.flags.has(Flags::SESSION_COPY) && stanza.from.as_ref().is_some_and(|it| !it.is_full());
    let is_wrapper = is_carbon || stanza.flags.has(Flags::FEED);
    if is_wrapper && let Some(inner) = wrapped_message(&outer) {
        return Some(inner.clone());
    }
    Some(outer)
}

/// Finds the `<message/>` inside nested wrappers, each of which is the first child of the one before.
fn wrapped_message(outer: &Element) -> Option<&Element> {
    let mut wrapper = outer;
    loop {
        if let Some(message) = wrapper.child(ns::CLIENT, "message") {
            return Some(message);
        }
        wrapper = wrapper.children().next()?;
    }
}
