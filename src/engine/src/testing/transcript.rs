//! Parses and compares the XML of transcripts.
//!
//! A stanza is written as on the wire, without its namespace. In an expected stanza, `*` matches any attribute value.
//! An omitted `to`, the text of an error and whitespace between elements are not compared.

use vesta_xmpp::element::{Element, Node};
use vesta_xmpp::{Envelope, ns};

/// Parses a stanza.
///
/// # Panics
/// If the test's XML is invalid.
pub(super) fn parse_stanza(xml: &str) -> Envelope {
    match Envelope::read_standalone(with_namespace(xml).as_bytes()) {
        Ok(stanza) => stanza,
        Err(error) => panic!("the transcript's stanza can't be read: {error}\n{xml}"),
    }
}

/// Whether a stanza is the one expected.
pub(super) fn matches(stanza: &Envelope, expected: &str) -> bool {
    let expected = Element::parse(with_namespace(expected).as_bytes())
        .unwrap_or_else(|error| panic!("the transcript's expectation can't be read: {error}\n{expected}"));
    let mut actual = stanza.to_element().expect("the engine sends valid XML");
    if expected.attribute("to").is_none() {
        // Give both stanzas the same `to`, so that the comparison ignores it.
        actual.set("to", "*");
        return elements_match(&actual, &expected.with("to", "*"));
    }
    elements_match(&actual, &expected)
}

/// Formats a stanza for a failure message.
pub(super) fn format_stanza(stanza: &Envelope) -> String {
    let mut out = Vec::new();
    stanza.write(&mut out, None);
    String::from_utf8_lossy(&out).into_owned()
}

/// Declares the client namespace on the root element.
fn with_namespace(xml: &str) -> String {
    let xml = xml.trim();
    let name_end = xml.find([' ', '/', '>', '\n']).unwrap_or(xml.len());
    format!("{} xmlns='{}'{}", &xml[..name_end], ns::CLIENT, &xml[name_end..])
}

fn elements_match(actual: &Element, expected: &Element) -> bool {
    actual.is(expected.namespace(), expected.name())
        && attributes_match(actual, expected)
        && children_match(actual, expected)
}

/// Whether both elements have the same attributes. An expected value of `*` matches any value.
fn attributes_match(actual: &Element, expected: &Element) -> bool {
    if actual.attributes().count() != expected.attributes().count() {
        return false;
    }
    expected.attributes().all(|(namespace, name, expected_value)| {
        let actual_value = actual.attribute_namespaced(namespace, name);
        actual_value.is_some_and(|value| expected_value == "*" || value == expected_value)
    })
}

/// Whether the significant children of both elements match, in order.
fn children_match(actual: &Element, expected: &Element) -> bool {
    let actual_nodes = significant_nodes(actual);
    let expected_nodes = significant_nodes(expected);
    if actual_nodes.len() != expected_nodes.len() {
        return false;
    }
    actual_nodes.into_iter().zip(expected_nodes).all(|pair| match pair {
        (Node::Element(actual), Node::Element(expected)) => elements_match(actual, expected),
        (Node::Text(actual), Node::Text(expected)) => actual == expected,
        _ => false,
    })
}

/// The children that are compared: all except whitespace and the text of an error.
fn significant_nodes(element: &Element) -> Vec<&Node> {
    let is_significant = |node: &&Node| match node {
        Node::Element(child) => !child.is(ns::STANZA_ERRORS, "text"),
        Node::Text(text) => !text.trim().is_empty(),
    };
    element.nodes().iter().filter(is_significant).collect()
}
