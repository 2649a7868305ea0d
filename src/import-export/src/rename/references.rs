//! Rewrites the addresses in text and XML. Each function that returns an `Option` returns `None` if nothing changes.

use vesta_xmpp::Element;
use vesta_xmpp::element::Node;
use vesta_xmpp::sasl::decode_base64;

use super::Renames;
use crate::xep0227::NS_VESTA;

const ADDRESS_ATTRIBUTES: [&str; 9] = ["from", "to", "jid", "by", "with", "publisher", "creator", "owner", "sender"];
/// The elements whose text is an address: in archive preferences, and in vCards.
const ADDRESS_ELEMENTS: [&str; 2] = ["jid", "JABBERID"];
/// The form fields that hold addresses, even if the form has no types.
const ADDRESS_FIELDS: [&str; 4] = ["pubsub#contact", "pubsub#creator", "pubsub#owner", "pubsub#publisher"];

impl Renames {
    /// Rewrites a bare or full address.
    pub(crate) fn address(&self, text: &str) -> Option<String> {
        let text = text.trim();
        let first_at = text.find('@')?;
        // The name may be invalid and contain a slash, so only a slash after the `@` starts the resource.
        let resource_start = text[first_at..].find('/').map_or(text.len(), |slash| first_at + slash);
        let (bare, resource) = text.split_at(resource_start);
        let (name, domain) = bare.rsplit_once('@')?;
        Some(format!("{}@{domain}{resource}", self.referenced_name(name, domain)?))
    }

    /// Rewrites serialized XML. Invalid XML stays as it is, and is reported when it is imported.
    pub(crate) fn xml(&self, text: &str) -> Option<String> {
        let old = Element::parse(text.trim().as_bytes()).ok()?;
        let new = self.rewrite_root(&old);
        (new != old).then(|| String::from_utf8_lossy(&new.to_bytes("")).into())
    }

    /// Rewrites the addresses in an element and its descendants. The text of messages stays as it is.
    pub(crate) fn element(&self, element: Element) -> Element {
        if self.is_empty() { element } else { self.rewrite_root(&element) }
    }

    fn rewrite_root(&self, element: &Element) -> Element {
        let is_in_address_field = false;
        self.rewrite(element, is_in_address_field)
    }

    /// Returns a copy of `element` with the new addresses. `is_in_address_field` tells whether its parent is a form
    /// field that holds addresses.
    fn rewrite(&self, element: &Element, is_in_address_field: bool) -> Element {
        if element.is(NS_VESTA, "value") || element.is(NS_VESTA, "item") {
            self.check_stored_value(element);
            return element.clone();
        }
        let mut copy = element.without_content();
        for (namespace, name, value) in element.attributes() {
            if is_address_attribute(element, name)
                && let Some(address) = self.address(value)
            {
                copy.set_namespaced(namespace, name, &address);
            }
        }
        let may_hold_address = is_in_address_field || ADDRESS_ELEMENTS.contains(&element.name());
        if may_hold_address
            && element.children().next().is_none()
            && let Some(address) = self.address(&element.text())
        {
            return copy.with_text(address);
        }
        for node in element.nodes() {
            copy = match node {
                Node::Element(child) => copy.with_child(self.rewrite(child, is_address_field(element))),
                Node::Text(text) => copy.with_text(text),
            };
        }
        copy
    }

    /// Forbids renaming the names that occur in a stored value of Vesta's own export. Only the value's module knows its
    /// format, so the value cannot be rewritten, and a ban in it would miss the new name.
    fn check_stored_value(&self, element: &Element) {
        let text = element.text();
        let decoded = element.attribute("encoding").and_then(|_| decode_base64(text.trim()).ok());
        self.forbid_names_in(&String::from_utf8_lossy(decoded.as_deref().unwrap_or(text.as_bytes())));
        self.forbid_names_in(element.attribute("key").unwrap_or_default());
    }
}

fn is_address_attribute(element: &Element, name: &str) -> bool {
    match name {
        // A rule of a privacy list (XEP-0016).
        "value" => element.attribute("type") == Some("jid"),
        // A bookmark's id is its room (XEP-0402).
        "id" => element.name() == "item",
        _ => ADDRESS_ATTRIBUTES.contains(&name),
    }
}

fn is_address_field(element: &Element) -> bool {
    element.name() == "field"
        && (element.attribute("type").is_some_and(|it| it.starts_with("jid-"))
            || element.attribute("var").is_some_and(|it| ADDRESS_FIELDS.contains(&it)))
}
