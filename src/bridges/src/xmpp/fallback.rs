//! Separates a message's own text from the quotation that a reply carries for older clients (XEP-0428).

use std::ops::Range;

use vesta_xmpp::Element;

use super::REPLY_NAMESPACE;

const FALLBACK_NAMESPACE: &str = "urn:xmpp:fallback:0";
/// Further ranges are ignored.
const RANGES_MAX: usize = 16;
const WHOLE_BODY: Range<usize> = 0..usize::MAX;

/// The ranges of the body that a `<fallback/>` marks, in code points. Without bounds, it marks the whole body.
fn marked_ranges(fallback: &Element) -> Vec<Range<usize>> {
    let range_of = |body: &Element| match (body.attribute("start"), body.attribute("end")) {
        (Some(start), Some(end)) => Some(start.parse().ok()?..end.parse().ok()?),
        _ => Some(WHOLE_BODY),
    };
    if fallback.children().next().is_none() {
        return vec![WHOLE_BODY];
    }
    fallback.children().filter(|it| it.is(FALLBACK_NAMESPACE, "body")).filter_map(range_of).collect()
}

/// Returns the text and the quotation of `body`. Other fallbacks, such as the link to a file, stay in the text, because
/// the other network needs them too.
pub(super) fn split_off_quotation(message: &Element, body: &str) -> (String, String) {
    let is_for_reply =
        |it: &&Element| it.is(FALLBACK_NAMESPACE, "fallback") && it.attribute("for") == Some(REPLY_NAMESPACE);
    let ranges = Vec::from_iter(message.children().filter(is_for_reply).flat_map(marked_ranges).take(RANGES_MAX));
    let mut text = String::new();
    let mut quotation = String::new();
    for (at, character) in body.chars().enumerate() {
        if ranges.iter().any(|range| range.contains(&at)) {
            quotation.push(character);
        } else {
            text.push(character);
        }
    }
    (text, quotation)
}

#[test]
fn only_the_marked_code_points_of_a_reply_are_removed() {
    for (purpose, content, text) in [
        (REPLY_NAMESPACE, "<body start='0' end='4'/>", "close"),
        (REPLY_NAMESPACE, "<body start='0' end='2'/><body start='2' end='4'/>", "close"),
        (REPLY_NAMESPACE, "<body start='4' end='900'/>", "> 🚪\n"),
        (REPLY_NAMESPACE, "<body start='4' end='0'/><body start='x' end='4'/><subject/>", "> 🚪\nclose"),
        (REPLY_NAMESPACE, "<body/>", ""),
        (REPLY_NAMESPACE, "", ""),
        ("jabber:x:oob", "<body/>", "> 🚪\nclose"),
    ] {
        let xml =
            format!("<m xmlns='x'><fallback xmlns='{FALLBACK_NAMESPACE}' for='{purpose}'>{content}</fallback></m>");
        let message = Element::parse(xml.as_bytes()).unwrap();
        assert_eq!(split_off_quotation(&message, "> 🚪\nclose").0, text, "{content}");
    }
}
