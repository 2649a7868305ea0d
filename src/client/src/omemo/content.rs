//! Divides a message into what is encrypted and what servers see, and joins the parts again. The legacy version
//! encrypts only the body. Version 2 encrypts any elements, in an envelope (XEP-0420).

use vesta_xmpp::{BareJid, Element, Envelope, Jid, MessageType, StanzaType, ns};

use super::OmemoError;
use super::crypto::random_bytes;
use super::version::Version;
use crate::Error;
use crate::message::{AUTOMATIC_REPLY_NAMESPACE, FALLBACK_NAMESPACE, REPLY_NAMESPACE};

const ENVELOPE_NAMESPACE: &str = "urn:xmpp:sce:1";
const FALLBACK_BODY: &str = "This message is encrypted with OMEMO, which your client does not support.";

/// Elements that servers add or act on. They are never encrypted.
const ROUTING: [&str; 6] = [ns::HINTS, ns::STANZA_ID, ns::DELAY, ns::OCCUPANT_ID, ns::MUC_USER, ns::CARBONS];
/// Elements that hold only ids and states. The legacy version leaves them unencrypted, as other clients do.
const METADATA: [&str; 8] = [
    REPLY_NAMESPACE,
    FALLBACK_NAMESPACE,
    AUTOMATIC_REPLY_NAMESPACE,
    ns::CORRECTION,
    ns::RETRACTION,
    ns::RECEIPTS,
    ns::MARKERS,
    ns::CHAT_STATES,
];

fn is_routing(child: &Element) -> bool {
    ROUTING.contains(&child.namespace())
}

fn is_metadata(child: &Element) -> bool {
    METADATA.contains(&child.namespace()) || child.is(ns::CLIENT, "thread")
}

fn to_envelope(message: &Element) -> Result<Envelope, OmemoError> {
    Ok(Envelope::read_standalone(&message.to_bytes("")).map_err(Error::from)?)
}

/// A message before its encryption.
pub(super) struct Plaintext(Element);

impl Plaintext {
    pub(super) fn new(message: &Envelope) -> Result<Self, OmemoError> {
        Ok(Self(message.to_element().map_err(Error::from)?))
    }

    /// The body, if the legacy version can carry the whole message. A link to an attachment repeats the body.
    pub(super) fn legacy_content(&self) -> Option<Vec<u8>> {
        let body = self.0.child(ns::CLIENT, "body")?;
        let fits = |child: &Element| {
            child == body || is_routing(child) || is_metadata(child) || child.namespace() == ns::OUT_OF_BAND
        };
        self.0.children().all(fits).then(|| body.text().into_bytes())
    }

    /// The envelope of version 2.
    pub(super) fn envelope(&self, from: &BareJid, to: &BareJid) -> Vec<u8> {
        let element = |name| Element::new(ENVELOPE_NAMESPACE, name);
        let [padding_bytes] = random_bytes();
        let envelope = element("envelope")
            .with_child(element("content").with_children(self.0.children().filter(|child| !is_routing(child)).cloned()))
            .with_child(element("rpad").with_text("0".repeat(usize::from(padding_bytes) + 1)))
            .with_child(element("from").with("jid", from.as_str()))
            .with_child(element("to").with("jid", to.as_str()));
        envelope.to_bytes("").to_vec()
    }

    /// The stanza to send, with one `<encrypted/>` for each version in use.
    pub(super) fn into_stanza(mut self, encrypted: Vec<Element>) -> Result<Envelope, OmemoError> {
        let has_legacy = encrypted.iter().any(|element| element.namespace() == ns::OMEMO_LEGACY);
        let version = if has_legacy { Version::Legacy } else { Version::Two };
        self.0.retain_children(|child| is_routing(child) || (has_legacy && is_metadata(child)));
        if !self.0.children().any(|child| child.namespace() == ns::HINTS) {
            self.0.push(Element::new(ns::HINTS, "store"));
        }
        let stanza = self
            .0
            .with_children(encrypted)
            .with_child(
                Element::new(ns::ENCRYPTION, "encryption").with("namespace", version.namespace()).with("name", "OMEMO"),
            )
            .with_child(Element::new(ns::CLIENT, "body").with_text(FALLBACK_BODY));
        to_envelope(&stanza)
    }
}

/// Builds the message that `sender` has written, from the received `stanza` and its decrypted `content`. Other
/// unencrypted elements are left out, because a server could have added them.
pub(super) fn restore(
    stanza: &Envelope,
    sender: &BareJid,
    version: Version,
    content: Vec<u8>,
) -> Result<Envelope, OmemoError> {
    let mut message = stanza.to_element().map_err(Error::from)?;
    message.retain_children(|child| is_routing(child) || (version == Version::Legacy && is_metadata(child)));
    match version {
        Version::Legacy => {
            // The text has never been XML, so it may hold characters that XML forbids.
            let is_forbidden =
                |it: char| (it.is_control() && !"\t\n\r".contains(it)) || matches!(it, '\u{fffe}' | '\u{ffff}');
            let text = String::from_utf8_lossy(&content).replace(is_forbidden, "\u{fffd}");
            message.push(Element::new(ns::CLIENT, "body").with_text(text));
        }
        Version::Two => {
            let envelope = Element::parse(&content).map_err(|_| OmemoError::Malformed("the envelope is not XML"))?;
            check_addresses(&envelope, stanza, sender)?;
            let content = envelope
                .child(ENVELOPE_NAMESPACE, "content")
                .ok_or(OmemoError::Malformed("the envelope has no content"))?;
            message = message.with_children(content.children().filter(|child| !is_routing(child)).cloned());
        }
    }
    to_envelope(&message)
}

/// Keeps a server from passing a room's message off as a private one, or the reverse.
fn check_addresses(envelope: &Element, stanza: &Envelope, sender: &BareJid) -> Result<(), OmemoError> {
    let address =
        |name| envelope.child(ENVELOPE_NAMESPACE, name).map(|it| Jid::parse(it.attribute("jid").unwrap_or_default()));
    let is_same =
        |named: Result<Jid, _>, actual: Option<&str>| named.is_ok_and(|named| Some(named.bare_str()) == actual);
    let has_sender = address("from").is_none_or(|from| is_same(from, Some(sender.as_str())));
    let has_recipient = if stanza.kind == StanzaType::Message(MessageType::Groupchat) {
        address("to").is_some_and(|to| is_same(to, stanza.from.as_ref().map(Jid::bare_str)))
    } else {
        address("to").is_none_or(|to| is_same(to, stanza.to.as_ref().map(Jid::bare_str)))
    };
    if has_sender && has_recipient {
        Ok(())
    } else {
        Err(OmemoError::Malformed("the envelope names another sender or recipient"))
    }
}
