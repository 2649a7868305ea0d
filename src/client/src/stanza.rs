//! Helpers that build and read common stanzas.

use vesta_xmpp::payload::stanza_id::{OriginId, StanzaId};
use vesta_xmpp::{BareJid, Element, Envelope, Jid, MessageType, PresenceType, StanzaError, StanzaType, ns};

use crate::random;

/// The availability in a presence's `<show/>` element (RFC 6121 §4.7.2.1).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Show {
    /// Away for a short time.
    Away,
    /// Eager to chat.
    Chat,
    /// Not to be disturbed.
    DoNotDisturb,
    /// Away for a long time.
    ExtendedAway,
}

impl Show {
    /// The text of the `<show/>` element, such as `dnd`.
    pub fn name(self) -> &'static str {
        match self {
            Show::Away => "away",
            Show::Chat => "chat",
            Show::DoNotDisturb => "dnd",
            Show::ExtendedAway => "xa",
        }
    }
}

/// A chat message with a body and a random id.
pub fn chat(to: impl Into<Jid>, body: &str) -> Envelope {
    message(MessageType::Chat, to, body)
}

/// A message with a body and a random id.
pub fn message(kind: MessageType, to: impl Into<Jid>, body: &str) -> Envelope {
    let mut message = Envelope::new(StanzaType::Message(kind)).with_to(to);
    message.id = Some(random::id().into());
    message.append(&Element::new(ns::CLIENT, "body").with_text(body));
    message
}

pub(crate) fn encode_hex(bytes: &[u8]) -> String {
    hex::encode(bytes)
}

/// Decodes base64, ignoring line breaks and other whitespace.
pub(crate) fn decode_base64(text: &str) -> Option<Vec<u8>> {
    vesta_xmpp::sasl::decode_base64(&text.replace(char::is_whitespace, "")).ok()
}

/// Adds a receipt request (XEP-0184), and an id if the message has none. The receipt arrives as
/// [`Event::Delivered`](crate::Event::Delivered). Do not use it for messages to rooms.
pub fn with_receipt_request(mut message: Envelope) -> Envelope {
    message.id.get_or_insert_with(|| random::id().into());
    message.append(&Element::new(ns::RECEIPTS, "request"));
    message
}

/// Builds the receipt for a message (XEP-0184 §5.4). Returns `None` if the message has no sender or no id.
pub fn receipt(message: &Envelope) -> Option<Envelope> {
    let mut receipt = Envelope::new(message.kind).with_to(message.from.clone()?);
    receipt.append(&Element::new(ns::RECEIPTS, "received").with("id", message.id.as_deref()?));
    Some(receipt)
}

/// Gives a message an id and an equal origin-id (XEP-0359 §3.2), so that it can be deduplicated. An error is left
/// unchanged, because its id refers to another message.
pub(crate) fn with_origin_id(mut stanza: Envelope) -> Envelope {
    let is_message = matches!(stanza.kind, StanzaType::Message(kind) if kind != MessageType::Error);
    if !is_message || origin_id(&stanza).is_some() {
        return stanza;
    }
    let id = stanza.id.get_or_insert_with(|| random::id().into()).to_string();
    stanza.append(&OriginId { id }.to_element());
    stanza
}

/// The permanent id that the sender gave to a message (XEP-0359).
pub fn origin_id(message: &Envelope) -> Option<String> {
    let element = message.to_element().ok()?;
    OriginId::parse(element.child(ns::STANZA_ID, "origin-id")?).ok().map(|origin| origin.id)
}

/// The id of a message in the archive of `account` (XEP-0359). Pass it to
/// [`Archive::catch_up`](crate::Archive::catch_up) to continue after that message.
pub fn archive_id(message: &Envelope, account: &BareJid) -> Option<String> {
    StanzaId::from_stanza(&message.to_element().ok()?, account.as_str()).map(|id| id.id)
}

/// A presence of the given type. Without `to`, the server broadcasts it to all subscribers.
pub fn presence(kind: PresenceType, to: Option<Jid>) -> Envelope {
    let mut presence = Envelope::new(StanzaType::Presence(kind));
    presence.to = to;
    presence
}

/// Available presence (RFC 6121 §4.7.2). A session of negative priority gets no messages that are sent to its account.
pub fn available(show: Option<Show>, status: Option<&str>, priority: i8) -> Envelope {
    let mut presence = presence(PresenceType::Available, None);
    let text = |name: &str, text: &str| Element::new(ns::CLIENT, name).with_text(text);
    if let Some(show) = show {
        presence.append(&text("show", show.name()));
    }
    if let Some(status) = status {
        presence.append(&text("status", status));
    }
    if priority != 0 {
        presence.append(&text("priority", &priority.to_string()));
    }
    presence
}

/// The body of a message, if it has one.
pub fn body(message: &Envelope) -> Option<String> {
    let parsed = || Some(message.to_element().ok()?.child(ns::CLIENT, "body")?.text());
    plain_body(&message.content).map(str::to_owned).or_else(parsed)
}

/// Fast path: reads the body without parsing the XML, if `<body/>` is the first child and needs no unescaping.
fn plain_body(content: &[u8]) -> Option<&str> {
    let rest = content.strip_prefix(b"<body>")?;
    let (text, end) = rest.split_at(rest.iter().position(|byte| b"<&\r".contains(byte))?);
    if end.starts_with(b"</body>") { std::str::from_utf8(text).ok() } else { None }
}

/// The error in a stanza of type `error`.
pub fn error(stanza: &Envelope) -> Option<StanzaError> {
    Some(StanzaError::from_element(stanza.to_element().ok()?.child(ns::CLIENT, "error")?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn body_fast_path_matches_full_parsing() {
        for content in [
            "<body>é\n</body><x xmlns='urn:x'/>",
            "<body></body>",
            "<body>a &lt; b</body>",
            "<body>a<![CDATA[b]]></body>",
            "<body>a\r\nb</body>",
            "<thread>t</thread><body>a</body>",
        ] {
            let message = Envelope { content: content.into(), ..Envelope::new(StanzaType::Message(MessageType::Chat)) };
            assert_eq!(body(&message), Some(message.to_element().unwrap().child(ns::CLIENT, "body").unwrap().text()));
        }
    }

    fn to_xml(stanza: &Envelope) -> String {
        let mut out = Vec::new();
        stanza.write(&mut out, None);
        String::from_utf8(out).expect("stanzas are UTF-8")
    }

    #[test]
    fn presence_omits_default_values() {
        assert_eq!(to_xml(&available(None, None, 0)), "<presence/>");
        assert_eq!(
            to_xml(&available(Some(Show::DoNotDisturb), Some("<busy>"), -1)),
            "<presence><show>dnd</show><status>&lt;busy&gt;</status><priority>-1</priority></presence>"
        );
    }

    #[test]
    fn a_chat_message_carries_its_body() {
        let message = chat(Jid::parse("romeo@montague.example").expect("a JID"), "Art thou not Romeo?");
        assert_eq!(body(&message).as_deref(), Some("Art thou not Romeo?"));
        assert!(message.id.is_some_and(|id| id.len() == 32));
    }
}
