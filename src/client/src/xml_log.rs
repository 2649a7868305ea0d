//! Logs the XML of a stream through `tracing`, with the target `vesta_client::xml` and the level `TRACE`. Credentials
//! are replaced.

use tracing::Level;
use vesta_xmpp::element::Node;
use vesta_xmpp::framing::{self, Part};
use vesta_xmpp::scan::Item;
use vesta_xmpp::{Element, ns};

use crate::incoming::Incoming;

const TARGET: &str = "vesta_client::xml";
const HIDDEN: &str = "…";
/// An element, attribute or form field with one of these words in its name holds a credential.
const SECRET_WORDS: [&str; 6] = ["password", "secret", "token", "handshake", "preauth", "p256dh"];

fn is_enabled() -> bool {
    tracing::enabled!(target: TARGET, Level::TRACE)
}

fn log(direction: &'static str, element: &Element) {
    let xml = redact(element, false).to_bytes("");
    tracing::trace!(target: TARGET, xml = ?String::from_utf8_lossy(&xml), "{direction}");
}

pub(crate) fn received(incoming: &Incoming) {
    if !is_enabled() {
        return;
    }
    match incoming {
        Incoming::Item(Item::Stanza(stanza)) => stanza.to_element().iter().for_each(|it| log("received", it)),
        Incoming::Item(Item::Element(element)) => log("received", element),
        Incoming::Item(other) => tracing::trace!(target: TARGET, item = ?other, "received"),
        // The session logs a warning.
        Incoming::Skipped(_) => {}
    }
}

/// Logs complete parts of a stream. Bytes that cannot be parsed cannot be redacted either, so only their number is
/// logged.
pub(crate) fn sent(mut bytes: &[u8]) {
    if !is_enabled() {
        return;
    }
    let mut unparsed_bytes = 0;
    while let Some(part) = framing::next_part(&mut bytes) {
        let mut document = Vec::new();
        part.write_document(&mut document);
        match Element::parse(&document) {
            Ok(element) => log("sent", &element),
            Err(_) if matches!(part, Part::Whitespace) => {}
            Err(_) => unparsed_bytes += document.len(),
        }
    }
    unparsed_bytes += bytes.len();
    if unparsed_bytes > 0 {
        tracing::trace!(target: TARGET, unparsed_bytes, "sent");
    }
}

fn has_secret_name(name: &str) -> bool {
    let name = name.to_lowercase();
    SECRET_WORDS.iter().any(|word| name.contains(word))
}

/// Whether all text in an element is secret.
fn holds_secret(element: &Element) -> bool {
    match (element.namespace(), element.name()) {
        (
            ns::SASL | ns::SASL2,
            "auth" | "authenticate" | "challenge" | "response" | "success" | "continue" | "task-data",
        ) => true,
        (ns::HTTP_UPLOAD, "header") => true,
        (ns::DATA_FORMS, "field") => {
            let name = element.attribute("var").unwrap_or_default();
            element.attribute("type") == Some("text-private") || has_secret_name(name) || name == "auth"
        }
        (_, name) => has_secret_name(name),
    }
}

/// Copies an element without its credentials. `is_in_secret` says that an ancestor holds one.
fn redact(element: &Element, is_in_secret: bool) -> Element {
    let is_secret = is_in_secret || holds_secret(element);
    let mut copy = Element::new(element.namespace(), element.name());
    for (namespace, name, value) in element.attributes() {
        // Whoever has an upload slot's URL may write to it.
        let is_hidden = has_secret_name(name) || element.is(ns::HTTP_UPLOAD, "put");
        copy.set_namespaced(namespace, name, if is_hidden { HIDDEN } else { value });
    }
    for node in element.nodes() {
        copy = match node {
            Node::Element(child) => copy.with_child(redact(child, is_secret)),
            Node::Text(_) if is_secret => copy.with_text(HIDDEN),
            Node::Text(text) => copy.with_text(text),
        };
    }
    copy
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_of_credential_is_hidden() {
        let field = |attributes| format!("<field xmlns='jabber:x:data' {attributes}><value>hush</value></field>");
        for xml in [
            format!("<auth xmlns='{}' mechanism='PLAIN'>hush</auth>", ns::SASL),
            format!("<response xmlns='{}'>hush</response>", ns::SASL),
            format!("<authenticate xmlns='{}'><initial-response>hush</initial-response></authenticate>", ns::SASL2),
            format!("<success xmlns='{}'><token xmlns='{}' token='hush'/></success>", ns::SASL2, ns::FAST),
            "<handshake xmlns='jabber:client'>hush</handshake>".into(),
            format!("<query xmlns='{}'><password>hush</password></query>", ns::REGISTER),
            format!("<x xmlns='{}' jid='a@b' password='hush'/>", ns::DIRECT_INVITATION),
            format!("<put xmlns='{}' url='hush'><header name='Authorization'>hush</header></put>", ns::HTTP_UPLOAD),
            field("var='muc#roomconfig_roomsecret'"),
            field("var='pin' type='text-private'"),
        ] {
            let logged = redact(&Element::parse(xml.as_bytes()).expect("XML"), false).to_bytes("");
            let logged = String::from_utf8_lossy(&logged);
            assert!(!logged.contains("hush") && logged.contains(HIDDEN), "{logged}");
        }
        let message = Element::new(ns::CLIENT, "message").with_child(Element::new(ns::CLIENT, "body").with_text("Hi"));
        assert_eq!(redact(&message, false), message);
    }
}
