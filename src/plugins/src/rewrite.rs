//! Changes to a stanza's content. Its kind, addresses and id always stay.

use std::sync::Arc;

use vesta_engine::extension::Decision;
use vesta_xmpp::element::Node;
use vesta_xmpp::{Element, Envelope, Flags, StanzaError, ns};

const XHTML: &str = "http://jabber.org/protocol/xhtml-im";

pub(crate) fn reject(stanza: &Envelope, error: &StanzaError) -> Decision {
    Decision::Stop(stanza.error(error).map(Arc::new))
}

/// Whether a stanza's child holds text that a person has written.
pub(crate) fn is_prose(child: &Element) -> bool {
    child.is(XHTML, "html")
        || (child.namespace() == ns::CLIENT && ["body", "subject", "status"].contains(&child.name()))
}

/// The text of an element and its descendants.
pub(crate) fn all_text(element: &Element) -> String {
    let text = |node: &Node| match node {
        Node::Element(child) => all_text(child),
        Node::Text(text) => text.to_string(),
    };
    element.nodes().iter().map(text).collect()
}

/// The stanza with the children of `replacement`.
pub(crate) fn with_content(stanza: &Envelope, replacement: &Element) -> Result<Envelope, String> {
    let root = Element::new(ns::CLIENT, stanza.kind.element())
        .with_optional("type", stanza.kind.attribute())
        .with("id", "new");
    let scanned = Envelope::read_alone(&root.with_children(replacement.children().cloned()).to_bytes(""));
    let Envelope { content, payload, mut flags, .. } =
        scanned.map_err(|error| format!("the new stanza is invalid: {error}"))?;
    if stanza.flags.has(Flags::REPEATED) {
        flags.set(Flags::REPEATED);
    }
    Ok(Envelope { content, payload, flags, ..stanza.clone() })
}

/// Changes the text of each body, subject and status, or removes it for `None`. XHTML would repeat the old text, and is removed.
pub(crate) fn with_texts(
    stanza: &Envelope,
    mut change: impl FnMut(&Element) -> Option<String>,
) -> Result<Envelope, String> {
    let original = stanza.to_element().map_err(|error| error.to_string())?;
    let children = original.children().filter(|child| !child.is(XHTML, "html")).filter_map(|child| {
        if !is_prose(child) {
            return Some(child.clone());
        }
        let mut changed = Element::new(ns::CLIENT, child.name()).with_text(change(child)?);
        child.attributes().for_each(|(namespace, name, value)| changed.set_namespaced(namespace, name, value));
        Some(changed)
    });
    with_content(stanza, &Element::new(ns::CLIENT, "stanza").with_children(children))
}
