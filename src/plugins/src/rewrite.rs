//! Rewrites a stanza's content. Its kind, addresses and id never change.

use std::sync::Arc;

use vesta_engine::extension::Decision;
use vesta_xmpp::element::Node;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, Envelope, Flags, StanzaError, ns};

use crate::edits::EditedText;
use crate::visible::{all_text, is_text_element, is_xhtml, text_attribute, xhtml_texts};

const FALLBACK_NAMESPACE: &str = "urn:xmpp:fallback:0";
/// Namespaces whose elements refer to positions in the body: references (XEP-0372), markup (XEP-0394) and fallbacks
/// (XEP-0428).
const POSITIONAL_NAMESPACES: [&str; 3] = ["urn:xmpp:reference:0", "urn:xmpp:markup:0", FALLBACK_NAMESPACE];

pub(crate) fn reject(stanza: &Envelope, error: &StanzaError) -> Decision {
    Decision::Stop(stanza.error(error).map(Arc::new))
}

/// Rejects a stanza that rules or plug-ins have made larger than `limit`.
pub(crate) fn reject_too_large(stanza: &Envelope, limit: usize) -> Decision {
    let text = format!("This server's rules would make the stanza larger than {limit} bytes.");
    reject(stanza, &StanzaError::new(Condition::PolicyViolation).with_text(text))
}

/// Returns the stanza with its children replaced by those of `replacement`.
pub(crate) fn with_content(stanza: &Envelope, replacement: &Element) -> Result<Envelope, String> {
    // The new children may need other prefixes, so the start tag's attributes are written again too.
    let start =
        Envelope { id: Some("new".into()), attributes: stanza.attributes.clone(), ..Envelope::new(stanza.kind) };
    let root = start.to_element().map_err(|error| error.to_string())?;
    let scanned = Envelope::read_standalone(&root.with_children(replacement.children().cloned()).to_bytes(""));
    let Envelope { attributes, content, payload, mut flags, .. } =
        scanned.map_err(|error| format!("the new stanza is invalid: {error}"))?;
    if stanza.flags.has(Flags::MAYBE_APPLIED) {
        flags.set(Flags::MAYBE_APPLIED);
    }
    Ok(Envelope { attributes, content, payload, flags, ..stanza.clone() })
}

/// The change to make to one visible text.
pub(crate) enum TextChange {
    Keep,
    Replace(EditedText),
    Remove,
}

/// Applies `change` to each visible text and its element, in document order. XHTML is removed, because it would repeat
/// the old text.
pub(crate) fn rewrite_texts(
    stanza: &Envelope,
    mut change: impl FnMut(&Element, &str) -> TextChange,
) -> Result<Envelope, String> {
    with_content(stanza, &rewrite_children(&stanza.to_element().map_err(|error| error.to_string())?, &mut change))
}

/// Copies an element with `change` applied to the visible texts below it, and with the positions in them adjusted.
fn rewrite_children(parent: &Element, change: &mut dyn FnMut(&Element, &str) -> TextChange) -> Element {
    let mut nodes = Vec::new();
    // The edits of the first body and the first subject, to whose texts other elements refer by position.
    let mut first_edits = [("body", None), ("subject", None)];
    for node in parent.nodes() {
        let Node::Element(child) = node else {
            nodes.push(node.clone());
            continue;
        };
        if is_xhtml(child) {
            // The XHTML is dropped, but `change` must still see its texts to stay in document order.
            for text in &xhtml_texts(child) {
                change(child, text);
            }
        } else if is_text_element(parent, child) {
            let edited = match change(child, &all_text(child)) {
                TextChange::Keep => None,
                TextChange::Replace(edited) => Some(edited),
                TextChange::Remove => continue,
            };
            nodes.push(Node::Element(
                edited.as_ref().map_or_else(|| child.clone(), |it| child.without_content().with_text(&it.text)),
            ));
            if let Some((_, slot)) = first_edits.iter_mut().find(|(name, _)| child.is(ns::CLIENT, name)) {
                slot.get_or_insert(edited.unwrap_or_default());
            }
        } else {
            let attribute = text_attribute(child).map(|(name, text)| (name, change(child, text)));
            let child = rewrite_children(child, change);
            nodes.push(Node::Element(match attribute {
                Some((name, TextChange::Replace(edited))) => child.with(name, edited.text),
                _ => child,
            }));
        }
    }
    let [body, subject] = first_edits.map(|(_, edited)| edited.unwrap_or_default());
    nodes.into_iter().fold(parent.without_content(), |parent, node| match node {
        Node::Element(child) if POSITIONAL_NAMESPACES.contains(&child.namespace()) => {
            parent.with_child(with_mapped_positions(&child, &body, &subject))
        }
        Node::Element(child) => parent.with_child(child),
        Node::Text(text) => parent.with_text(text),
    })
}

/// An element with its positions adjusted to the new texts.
fn with_mapped_positions(element: &Element, body: &EditedText, subject: &EditedText) -> Element {
    let edited = if element.is(FALLBACK_NAMESPACE, "subject") { subject } else { body };
    let with_mapped_attributes = ["start", "begin", "end"].into_iter().fold(element.without_content(), |copy, name| {
        let position = element.attribute(name).and_then(|position| position.parse().ok());
        copy.with_optional(name, position.map(|position| edited.map_position(position, name == "end").to_string()))
    });
    element.nodes().iter().fold(with_mapped_attributes, |copy, node| match node {
        Node::Element(child) if child.namespace() == element.namespace() => {
            copy.with_child(with_mapped_positions(child, body, subject))
        }
        Node::Element(child) => copy.with_child(child.clone()),
        Node::Text(text) => copy.with_text(&**text),
    })
}
