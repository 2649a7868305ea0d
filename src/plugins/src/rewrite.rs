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
    // The new children may need other namespace prefixes, so the start tag's attributes are written again too. The id
    // is a placeholder: the result keeps the stanza's own.
    let start =
        Envelope { id: Some("new".into()), attributes: stanza.attributes.clone(), ..Envelope::new(stanza.kind) };
    let root = start.to_element().map_err(|error| error.to_string())?;
    let xml = root.with_children(replacement.children().cloned()).to_bytes("");
    let scanned = Envelope::read_standalone(&xml);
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
    let element = stanza.to_element().map_err(|error| error.to_string())?;
    with_content(stanza, &rewrite_children(&element, &mut change))
}

/// The edits of an element's first body and first subject. Other elements refer to positions in these two texts.
#[derive(Default)]
struct FirstEdits {
    body: Option<EditedText>,
    subject: Option<EditedText>,
}

impl FirstEdits {
    /// Keeps the edits of `element` if it is the first body or the first subject.
    fn record(&mut self, element: &Element, edited: EditedText) {
        if element.is(ns::CLIENT, "body") {
            self.body.get_or_insert(edited);
        } else if element.is(ns::CLIENT, "subject") {
            self.subject.get_or_insert(edited);
        }
    }
}

/// Copies an element with `change` applied to the visible texts below it, and with the positions in them adjusted.
fn rewrite_children(parent: &Element, change: &mut dyn FnMut(&Element, &str) -> TextChange) -> Element {
    let mut nodes = Vec::new();
    let mut first_edits = FirstEdits::default();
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
            match change(child, &all_text(child)) {
                TextChange::Keep => {
                    nodes.push(node.clone());
                    first_edits.record(child, EditedText::default());
                }
                TextChange::Replace(edited) => {
                    nodes.push(Node::Element(child.without_content().with_text(&edited.text)));
                    first_edits.record(child, edited);
                }
                TextChange::Remove => {}
            }
        } else {
            nodes.push(Node::Element(rewrite_container(child, change)));
        }
    }
    with_new_nodes(parent, nodes, first_edits)
}

/// Copies an element that is not a text itself, with `change` applied to its text attribute and then to its children.
fn rewrite_container(element: &Element, change: &mut dyn FnMut(&Element, &str) -> TextChange) -> Element {
    let attribute_change = text_attribute(element).map(|(name, text)| (name, change(element, text)));
    let copy = rewrite_children(element, change);
    match attribute_change {
        Some((name, TextChange::Replace(edited))) => copy.with(name, edited.text),
        _ => copy,
    }
}

/// Copies `parent` with `nodes` as its content, and adjusts the nodes that refer to positions in the edited texts.
fn with_new_nodes(parent: &Element, nodes: Vec<Node>, first_edits: FirstEdits) -> Element {
    let body = first_edits.body.unwrap_or_default();
    let subject = first_edits.subject.unwrap_or_default();
    let mut copy = parent.without_content();
    for node in nodes {
        copy = match node {
            Node::Element(child) if POSITIONAL_NAMESPACES.contains(&child.namespace()) => {
                copy.with_child(with_mapped_positions(&child, &body, &subject))
            }
            Node::Element(child) => copy.with_child(child),
            Node::Text(text) => copy.with_text(text),
        };
    }
    copy
}

/// An element with its positions adjusted to the new texts.
fn with_mapped_positions(element: &Element, body: &EditedText, subject: &EditedText) -> Element {
    let edited = if element.is(FALLBACK_NAMESPACE, "subject") { subject } else { body };
    let mut copy = element.without_content();
    for name in ["start", "begin", "end"] {
        let Some(position) = element.attribute(name).and_then(|text| text.parse().ok()) else { continue };
        let is_end = name == "end";
        copy = copy.with(name, edited.map_position(position, is_end).to_string());
    }
    for node in element.nodes() {
        copy = match node {
            Node::Element(child) if child.namespace() == element.namespace() => {
                copy.with_child(with_mapped_positions(child, body, subject))
            }
            Node::Element(child) => copy.with_child(child.clone()),
            Node::Text(text) => copy.with_text(text.as_str()),
        };
    }
    copy
}
