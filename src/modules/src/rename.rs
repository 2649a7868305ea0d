//! Replaces a renamed account's address in stored XML.

use vesta_engine::rename::{Rename, StoredValues};
use vesta_xmpp::Element;
use vesta_xmpp::element::Node;

/// Rewrites the value under `key`, wherever an attribute or an element called `name` holds the old address.
pub(crate) fn rewrite_xml(rename: &Rename, values: &mut StoredValues, key: &str, name: &str) {
    let Some(value) = values.get_mut(key) else { return };
    match Element::parse(value) {
        Ok(old) => {
            let new = rewrite_element(rename, &old, name);
            if new != old {
                *value = new.to_bytes("");
            }
        }
        Err(error) => tracing::warn!(key, %error, "a rename skips a corrupt value; check the database"),
    }
}

fn rewrite_element(rename: &Rename, old: &Element, name: &str) -> Element {
    let mut new = old.without_content();
    if let Some(address) = old.attribute(name).and_then(|it| rename.apply(it)) {
        new.set(name, address.as_str());
    }
    for node in old.nodes() {
        new = match node {
            Node::Element(child) => new.with_child(rewrite_element(rename, child, name)),
            Node::Text(text) => {
                let address = if old.name() == name { rename.apply(text) } else { None };
                new.with_text(address.map_or_else(|| text.clone(), |it| it.to_string()))
            }
        };
    }
    new
}
