//! Validates imported XML. Stored XML is later sent to clients unchanged, so it must pass the same scanner as client
//! input.

use vesta_xmpp::element::Node;
use vesta_xmpp::payload::data_form::{Field, Form};
use vesta_xmpp::{Element, Envelope, Jid, ns};

/// The largest stanza, vCard or item.
const ELEMENT_BYTES_MAX: usize = 1 << 20;

/// Why a part of the input is skipped.
pub(crate) type SkipReason = String;

pub(crate) fn parse_jid(text: &str) -> Result<Jid, SkipReason> {
    Jid::parse(text.trim()).map_err(|error| format!("invalid address: {error}"))
}

/// Replaces the characters that XML or PostgreSQL cannot hold.
pub(crate) fn sanitize(text: &str) -> String {
    let is_forbidden =
        |it: char| (it < ' ' && !matches!(it, '\t' | '\n' | '\r')) || matches!(it, '\u{fffe}' | '\u{ffff}');
    text.replace(is_forbidden, "\u{fffd}")
}

fn parse_envelope(bytes: &[u8]) -> Result<Envelope, SkipReason> {
    if bytes.len() > ELEMENT_BYTES_MAX {
        return Err("larger than 1 MiB".into());
    }
    Envelope::read_standalone(bytes).map_err(|error| format!("invalid XML: {error}"))
}

/// Checks an element that will be a stanza's payload.
pub(crate) fn check_payload(element: &Element) -> Result<(), SkipReason> {
    // The wrapper gives the payload the depth that it has in a pubsub notification.
    let mut bytes = Vec::from(b"<message xmlns='jabber:client'><event><items><item>");
    element.write(&mut bytes, ns::CLIENT);
    bytes.extend_from_slice(b"</item></items></event></message>");
    parse_envelope(&bytes).map(drop)
}

/// Parses and checks a payload.
pub(crate) fn parse_payload(text: &str) -> Result<Element, SkipReason> {
    let element = Element::parse(text.trim().as_bytes()).map_err(|error| format!("invalid XML: {error}"))?;
    check_payload(&element).map(|()| element)
}

/// Parses a stanza whose namespace may be missing or `jabber:server`.
pub(crate) fn parse_stanza(text: &str) -> Result<Envelope, SkipReason> {
    parse_envelope(text.as_bytes()).or_else(|first_reason| {
        let element = Element::parse(text.as_bytes()).map_err(|_| first_reason)?;
        to_client_stanza(&element)
    })
}

/// Converts a stanza from any namespace to `jabber:client`, and validates it.
pub(crate) fn to_client_stanza(element: &Element) -> Result<Envelope, SkipReason> {
    match element.namespace() {
        ns::CLIENT => parse_envelope(&element.to_bytes("")),
        other => parse_envelope(&with_client_namespace(element, other).to_bytes("")),
    }
}

/// Moves an element and its descendants from the namespace `from` to `jabber:client`. An element in another namespace
/// stays as it is, with all its content.
fn with_client_namespace(element: &Element, from: &str) -> Element {
    if element.namespace() != from {
        return element.clone();
    }
    let copy = element.without_content().with_namespace(ns::CLIENT);
    element.nodes().iter().fold(copy, |copy, node| match node {
        Node::Element(child) => copy.with_child(with_client_namespace(child, from)),
        Node::Text(text) => copy.with_text(text),
    })
}

pub(crate) fn serialize(stanza: &Envelope) -> Vec<u8> {
    let mut bytes = Vec::new();
    stanza.write_standalone(&mut bytes);
    bytes
}

/// Sets a vCard's name and email address. Existing values are kept unless `replaces` is set.
pub(crate) fn with_profile(mut card: Element, name: Option<&str>, email: Option<&str>, replaces: bool) -> Element {
    let text = |name, value: &str| Element::new(ns::VCARD, name).with_text(value);
    let email = email.map(|it| {
        Element::new(ns::VCARD, "EMAIL").with_child(Element::new(ns::VCARD, "INTERNET")).with_child(text("USERID", it))
    });
    let is_filled = |field: &Element| !field.child(ns::VCARD, "USERID").unwrap_or(field).text().trim().is_empty();
    let full_name = name.map(|name| text("FN", name));
    for field in [full_name, email].into_iter().flatten() {
        let keeps_existing = !replaces && card.children().any(|it| it.name() == field.name() && is_filled(it));
        if !keeps_existing {
            card.take_child(ns::VCARD, field.name());
            card.push(field);
        }
    }
    card
}

/// Adds a field to a form, in place of any with that name.
pub(crate) fn set_field(form: &mut Form, field: &str, value: &str) {
    form.fields.retain(|it| it.name.as_deref() != Some(field));
    form.fields.push(Field::new(field, [value]));
}
