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

fn with_namespace(xml: &str) -> String {
    let xml = xml.trim();
    let name_end = xml.find([' ', '/', '>', '\n']).unwrap_or(xml.len());
    format!("{} xmlns='{}'{}", &xml[..name_end], ns::CLIENT, &xml[name_end..])
}

fn elements_match(actual: &Element, expected: &Element) -> bool {
    let attributes = |element: &Element| element.attributes().count();
    let attribute_matches = |(namespace, name, value): (&str, &str, &str)| {
        let found = actual.attribute_namespaced(namespace, name);
        found.is_some() && (value == "*" || found == Some(value))
    };
    let left = significant_nodes(actual);
    let right = significant_nodes(expected);
    actual.is(expected.namespace(), expected.name())
        && attributes(actual) == attributes(expected)
        && expected.attributes().all(attribute_matches)
        && left.len() == right.len()
        && left.iter().zip(right).all(|pair| match pair {
            (Node::Element(actual), Node::Element(expected)) => elements_match(actual, expected),
            (Node::Text(actual), Node::Text(expected)) => actual == expected,
            _ => false,
        })
}

fn significant_nodes(element: &Element) -> Vec<&Node> {
    let is_significant = |node: &&Node| match node {
        Node::Element(child) => !child.is(ns::STANZA_ERRORS, "text"),
        Node::Text(text) => !text.trim().is_empty(),
    };
    element.nodes().iter().filter(is_significant).collect()
}
