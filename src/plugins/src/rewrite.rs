//! Changes to a stanza's content. Its kind, addresses and id always stay.

use std::sync::Arc;

use vesta_engine::extension::Decision;
use vesta_xmpp::element::Node;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, Envelope, Flags, StanzaError, ns};

const XHTML: &str = "http://jabber.org/protocol/xhtml-im";

pub(crate) fn reject(stanza: &Envelope, error: &StanzaError) -> Decision {
    Decision::Stop(stanza.error(error).map(Arc::new))
}

/// The answer to a stanza that rules or plug-ins have made larger than `limit`.
pub(crate) fn too_large(stanza: &Envelope, limit: usize) -> Decision {
    let text = format!("This server's rules would make the stanza larger than {limit} bytes.");
    reject(stanza, &StanzaError::new(Condition::PolicyViolation).with_text(text))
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
    // The new children may need other prefixes, so the start tag's attributes are written again too.
    let start =
        Envelope { id: Some("new".into()), attributes: stanza.attributes.clone(), ..Envelope::new(stanza.kind) };
    let root = start.to_element().map_err(|error| error.to_string())?;
    let scanned = Envelope::read_alone(&root.with_children(replacement.children().cloned()).to_bytes(""));
    let Envelope { attributes, content, payload, mut flags, .. } =
        scanned.map_err(|error| format!("the new stanza is invalid: {error}"))?;
    if stanza.flags.has(Flags::REPEATED) {
        flags.set(Flags::REPEATED);
    }
    Ok(Envelope { attributes, content, payload, flags, ..stanza.clone() })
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
        Some(child.without_content().with_text(change(child)?))
    });
    with_content(stanza, &Element::new(ns::CLIENT, "stanza").with_children(children))
}
