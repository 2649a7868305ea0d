//! Helpers that several modules share: addresses of service entities such as rooms, stored values, and parts of
//! stanzas.

use vesta_engine::hooks::Context;
use vesta_engine::shard_request::{Encoded, Place};
use vesta_engine::{Store, StoreError};
use vesta_xmpp::payload::data_form::{Field, FieldKind};
use vesta_xmpp::sasl::Hash;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Element, Envelope, IqType, Jid, StanzaError, StanzaType, ns};

/// Hashes any name into a valid localpart or key: the first 128 bits of its SHA-256, in hexadecimal.
pub(crate) fn hash_name(name: &str) -> String {
    hex::encode(&Hash::Sha256.compute_digest(name.as_bytes())[..16])
}

/// The address of a service, or of one of its entities, such as a room.
pub(crate) fn service_address(local: Option<&str>, subdomain: &str, host: &str) -> Option<BareJid> {
    Jid::from_parts(local, &format!("{subdomain}.{host}"), None).ok()?.as_bare()
}

/// Reads the value under `key` of every account or service entity (such as a room) in a domain, sorted by address.
pub(crate) async fn values_by_account(
    context: &Context<'_>,
    domain: &str,
    key: &str,
) -> Result<Vec<(BareJid, bytes::Bytes)>, StoreError> {
    stored_values(context.store(), domain, key).await
}

/// Like [`values_by_account`], outside an event.
pub(crate) async fn stored_values(
    store: &dyn Store,
    domain: &str,
    key: &str,
) -> Result<Vec<(BareJid, bytes::Bytes)>, StoreError> {
    const PAGE_SIZE: u32 = 1_000;
    let mut all: Vec<(BareJid, bytes::Bytes)> = Vec::new();
    loop {
        let page = store.data_by_account(domain, key, all.last().map(|(last, _)| last), PAGE_SIZE).await?;
        let is_last = page.len() < PAGE_SIZE as usize;
        all.extend(page);
        if is_last {
            return Ok(all);
        }
    }
}

/// Parses XML that a module has stored.
pub(crate) fn parse_stored_xml(value: &[u8]) -> Result<Element, StoreError> {
    Element::parse(value).map_err(|error| StoreError::Broken(format!("a stored value is not XML: {error}")))
}

/// Reads and parses the XML under `key`, bypassing the owner's cache.
pub(crate) async fn read_xml(store: &dyn Store, owner: &BareJid, key: &str) -> Result<Option<Element>, StoreError> {
    store.data(owner, key).await?.map(|value| parse_stored_xml(&value)).transpose()
}

/// Decodes a value that a module has stored.
pub(crate) fn decode_stored<T: Encoded>(value: &[u8]) -> Result<T, StoreError> {
    let element = parse_stored_xml(value)?;
    T::decode(&element).ok_or_else(|| StoreError::Broken(format!("a stored <{}/> is incomplete", element.name())))
}

/// An attribute that is present if its field is true.
pub(crate) struct Flag(pub(crate) &'static str);

impl Place<bool> for Flag {
    fn write(self, value: &bool, element: Element) -> Element {
        element.with_optional(self.0, value.then_some("true"))
    }

    fn read(self, element: &Element) -> Option<bool> {
        Some(element.attribute(self.0).is_some())
    }
}

/// A stanza's payload, unless it is missing or malformed.
pub(crate) fn payload_of(stanza: &Envelope) -> Option<Element> {
    stanza.payload_element().ok().flatten()
}

/// Whether a stanza is a service discovery query or a ping.
pub(crate) fn is_discovery_or_ping(stanza: &Envelope) -> bool {
    let namespace = stanza.payload.as_ref().map(|payload| &*payload.namespace);
    stanza.kind == StanzaType::Iq(IqType::Get) && matches!(namespace, Some(ns::DISCO_INFO | ns::DISCO_ITEMS | ns::PING))
}

/// Parses a required attribute as a JID.
pub(crate) fn jid_attribute(element: &Element, name: &str) -> Result<Jid, StanzaError> {
    let missing = || {
        StanzaError::new(Condition::BadRequest).with_text(format!("<{}/> needs the attribute {name}.", element.name()))
    };
    Jid::parse(element.attribute(name).ok_or_else(missing)?)
        .map_err(|error| StanzaError::new(Condition::JidMalformed).with_text(error.to_string()))
}

/// Parses an XML Schema boolean.
pub(crate) fn parse_boolean(text: &str) -> Option<bool> {
    match text.trim() {
        "1" | "true" => Some(true),
        "0" | "false" => Some(false),
        _ => None,
    }
}

/// Removes the first child of this name from a stanza, and returns it. The stanza keeps its flags.
pub(crate) fn take_child(stanza: &mut Envelope, namespace: &str, name: &str) -> Option<Element> {
    let child = stanza.to_element().ok()?.take_child(namespace, name)?;
    let flags = stanza.flags;
    let mut has_removed = false;
    let is_first_match = |child_namespace: &str, child_name: &str| {
        if has_removed || child_namespace != namespace || child_name != name {
            return false;
        }
        has_removed = true;
        true
    };
    stanza.remove_children(is_first_match).ok()?;
    stanza.flags = flags;
    Some(child)
}

/// An attribute's value, or an empty string if it is missing.
pub(crate) fn attribute_or_empty(element: &Element, name: &str) -> String {
    element.attribute(name).unwrap_or_default().to_owned()
}

/// A labelled form field with at most one value.
pub(crate) fn field(name: &str, kind: FieldKind, label: &str, value: Option<&str>) -> Field {
    Field { kind: Some(kind), label: Some(label.into()), ..Field::new(name, value) }
}
