//! Tests parsing and serializing element trees.

use super::{DEPTH_MAX, Element, ElementError, Node};
use crate::ns;

#[test]
fn parse_resolves_namespaces_and_merges_adjacent_text() {
    let read = Element::parse(
        b"<a xmlns='urn:a&amp;b' xmlns:p=\"urn:p\" p:x='1&#10;2\n3' xml:lang='en'> t&lt;<![CDATA[<&]]>&#x21;\r\n<p:b/>u<c xmlns=''/></a>",
    );
    let mut expected = Element::new("urn:a&b", "a");
    expected.set_namespaced("urn:p", "x", "1\n2 3");
    expected.set_namespaced(ns::XML, "lang", "en");
    let expected = expected
        .with_text(" t<<&!\n")
        .with_child(Element::new("urn:p", "b"))
        .with_text("u")
        .with_child(Element::new("", "c"));
    assert_eq!(read, Ok(expected));
}

#[test]
fn element_round_trips_through_xml() {
    let mut element = Element::new(ns::CLIENT, "message").with("to", "a'b\"<&>\n").with_text("]]>\r");
    element.set_namespaced("urn:p", "x", "1");
    element.set_namespaced("urn:p", "y", "");
    element.push(Element::new("", "none").with_child(Element::new(ns::CLIENT, "body")));
    for outer in ["", ns::CLIENT] {
        let written = element.to_bytes(outer);
        let wrapped = format!("<outer xmlns='{outer}'>{}</outer>", String::from_utf8_lossy(&written));
        let read = Element::parse(wrapped.as_bytes()).expect("the serialized element is well-formed");
        assert_eq!(read.nodes(), [Node::Element(element.clone())]);
    }
}

#[test]
fn depth_is_bounded() {
    let nested = |depth: usize| "<a>".repeat(depth) + &"</a>".repeat(depth);
    assert!(Element::parse(nested(DEPTH_MAX).as_bytes()).is_ok());
    assert_eq!(Element::parse(nested(DEPTH_MAX + 1).as_bytes()), Err(ElementError::TooDeep));
    assert_eq!(Element::parse("<a>".repeat(5000).as_bytes()), Err(ElementError::TooDeep));
}

#[test]
fn parse_accepts_only_a_single_well_formed_element() {
    for text in
        ["", " ", "a", "<a>", "</a>", "<a></b>", "<a/><b/>", "<a/>b", "b<a/>", "<p:a/>", "<a p:b=''/>", "<a>&b;</a>"]
    {
        assert!(matches!(Element::parse(text.as_bytes()), Err(ElementError::Malformed(_))), "{text}");
    }
    for text in ["<!-- --><a/>", "<?xml version='1.0'?><a/>", "<a><?b?></a>", "<!DOCTYPE a><a/>"] {
        assert!(matches!(Element::parse(text.as_bytes()), Err(ElementError::Malformed(_))), "{text}");
    }
    assert!(Element::parse(b"<a>\xff</a>").is_err());
    assert_eq!(Element::parse(b" <a/>\n"), Ok(Element::new("", "a")));
}

/// Each input declares a long namespace once and uses it many times.
#[test]
fn serialized_size_is_proportional_to_the_input() {
    let long = "n".repeat(2_000);
    let other = "o".repeat(2_000);
    for (default, repeated) in [
        ("d", "<a:x/>"),
        ("d", "<x a:b=''/>"),
        ("d", "<a:x b:y=''><b:x/></a:x>"),
        (other.as_str(), "<a:x><y/></a:x>"),
        ("", "<a:x><y><b:z/></y></a:x>"),
        ("d", "<x xmlns='e'><a:x/><y/></x>"),
    ] {
        let input =
            format!("<r xmlns='{default}' xmlns:a='{long}'><s xmlns:b='{other}'>{}</s></r>", repeated.repeat(1_000));
        let element = Element::parse(input.as_bytes()).unwrap();
        let written = element.to_bytes("");
        assert!(written.len() < 2 * input.len(), "{repeated}: {} bytes", written.len());
        assert_eq!(Element::parse(&written).unwrap(), element, "{repeated}");
    }
}

#[test]
fn ordinary_prefixes_become_default_namespaces() {
    let element = Element::parse(b"<a:r xmlns:a='urn:a' xmlns:b='urn:b'><b:x/><b:x/><xml:y/></a:r>").unwrap();
    assert_eq!(element.to_bytes(""), "<r xmlns='urn:a'><x xmlns='urn:b'/><x xmlns='urn:b'/><xml:y/></r>");
}
