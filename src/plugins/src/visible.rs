//! Extracts the text of a stanza that a user can see. Rules and plug-ins treat only this as the stanza's text.

use std::borrow::Cow;
use std::ops::Range;

use unicode_normalization::char::decompose_compatible;
use vesta_xmpp::element::Node;
use vesta_xmpp::{Element, ns};

const XHTML_NAMESPACE: &str = "http://jabber.org/protocol/xhtml-im";
/// Elements whose content is visible text. They match at any depth, so also in forwarded messages. Every `<reason/>`
/// counts too.
const TEXT_ELEMENTS: [(&str, &[&str]); 11] = [
    (ns::CLIENT, &["body", "subject", "status"]),
    (ns::DATA_FORMS, &["title", "instructions", "desc"]),
    (ns::REACTIONS, &["reaction"]),
    ("http://jabber.org/protocol/nick", &["nick"]),
    ("jabber:x:oob", &["url", "desc"]),
    ("urn:ietf:params:xml:ns:xmpp-stanzas", &["text"]),
    ("urn:xmpp:file:metadata:0", &["name", "desc"]),
    ("urn:xmpp:jingle:apps:file-transfer:5", &["name", "desc"]),
    ("urn:xmpp:spoiler:0", &["spoiler"]),
    ("urn:xmpp:rtt:0", &["t"]),
    ("https://ogp.me/ns#", &["title", "description", "url"]),
];
/// Attributes whose value is visible text, as (namespace, element, attribute).
const TEXT_ATTRIBUTES: [(&str, &str, &str); 4] = [
    ("jabber:x:conference", "x", "reason"),
    ("http://jabber.org/protocol/rosterx", "item", "name"),
    (ns::DATA_FORMS, "field", "label"),
    (ns::DATA_FORMS, "option", "label"),
];
/// XHTML elements that do not break a word.
const INLINE_ELEMENTS: [&str; 13] =
    ["a", "abbr", "acronym", "b", "cite", "code", "em", "i", "img", "q", "span", "strong", "u"];

pub(crate) fn is_xhtml(element: &Element) -> bool {
    element.is(XHTML_NAMESPACE, "html")
}

/// Whether an element's character data, taken together, is one visible text.
pub(crate) fn is_text_element(parent: &Element, element: &Element) -> bool {
    let is_listed =
        |(namespace, names): &(&str, &[&str])| element.namespace() == *namespace && names.contains(&element.name());
    let is_shown = |kind| matches!(kind, "fixed" | "text-single" | "text-multi");
    let is_field_value = element.is(ns::DATA_FORMS, "value") && parent.attribute("type").is_some_and(is_shown);
    TEXT_ELEMENTS.iter().any(is_listed)
        || is_field_value
        || (element.name() == "reason" && !element.text().trim().is_empty())
}

/// The name and value of an element's attribute that holds visible text, if it has one.
pub(crate) fn text_attribute(element: &Element) -> Option<(&'static str, &str)> {
    let (.., attribute) = TEXT_ATTRIBUTES.iter().find(|(namespace, name, _)| element.is(namespace, name))?;
    Some((attribute, element.attribute(attribute)?))
}

/// The character data of an element and its descendants.
pub(crate) fn all_text(element: &Element) -> String {
    let text = |node: &Node| match node {
        Node::Element(child) => all_text(child),
        Node::Text(text) => text.to_string(),
    };
    element.nodes().iter().map(text).collect()
}

/// Renders XHTML as plain text, with `separator` for line breaks and between blocks. Link targets and descriptions go
/// to `attribute_text`, so that they do not interrupt the running text.
fn render_xhtml(element: &Element, separator: &str, out: &mut String, attribute_text: &mut String) {
    let boundary = if INLINE_ELEMENTS.contains(&element.name()) { "" } else { separator };
    out.push_str(boundary);
    for node in element.nodes() {
        match node {
            Node::Element(child) => render_xhtml(child, separator, out, attribute_text),
            Node::Text(text) => out.push_str(text),
        }
    }
    for text in ["alt", "title", "href"].into_iter().filter_map(|name| element.attribute(name)) {
        attribute_text.extend([" ", text]);
    }
    out.push_str(boundary);
}

/// Returns an XHTML body as plain text twice, with line breaks as spaces and without them, because a break can separate
/// two words or split one.
pub(crate) fn xhtml_texts(html: &Element) -> [String; 2] {
    [" ", ""].map(|separator| {
        let mut text = String::new();
        let mut attribute_text = String::new();
        render_xhtml(html, separator, &mut text, &mut attribute_text);
        (text + &attribute_text).split_ascii_whitespace().collect::<Vec<_>>().join(" ")
    })
}

/// All visible texts, in document order.
pub(crate) fn visible_texts(stanza: &Element) -> Vec<String> {
    let mut texts = Vec::new();
    for child in stanza.children() {
        if is_xhtml(child) {
            texts.extend(xhtml_texts(child));
        } else if is_text_element(stanza, child) {
            texts.push(all_text(child));
        } else {
            if let Some((_, text)) = text_attribute(child) {
                texts.push(text.to_owned());
            }
            texts.extend(visible_texts(child));
        }
    }
    texts
}

/// Maps a character to the plain character that it looks like. Returns `None` if it is invisible.
fn normalize_char(character: char) -> Option<char> {
    match character {
        // The soft hyphen, joiners, zero-width characters and direction marks.
        '\u{ad}'
        | '\u{34f}'
        | '\u{61c}'
        | '\u{17b4}'..='\u{17b5}'
        | '\u{180b}'..='\u{180f}'
        | '\u{200b}'..='\u{200f}'
        | '\u{202a}'..='\u{202e}'
        | '\u{2060}'..='\u{206f}' => None,
        // Variation selectors, the byte order mark and tags.
        '\u{fe00}'..='\u{fe0f}' | '\u{feff}' | '\u{e0000}'..='\u{e01ef}' => None,
        // Hyphens, dashes and the minus sign.
        '\u{2010}'..='\u{2015}' | '\u{2212}' => Some('-'),
        // Hangul fillers and the empty Braille pattern.
        '\u{115f}' | '\u{1160}' | '\u{3164}' | '\u{ffa0}' | '\u{2800}' => Some(' '),
        '\n' | '\r' => Some(character),
        _ if character.is_whitespace() => Some(' '),
        _ => {
            // Only variants of an ASCII character, such as full-width digits. Accented letters stay.
            let mut plain = character;
            let mut count = 0;
            decompose_compatible(character, |part| {
                plain = part;
                count += 1;
            });
            Some(if count == 1 && plain.is_ascii() { plain } else { character })
        }
    }
}

/// Returns the text with look-alike spaces, hyphens, letters and digits replaced by ASCII, and invisible characters
/// removed.
pub(crate) fn normalized(text: &str) -> Cow<'_, str> {
    if text.chars().all(|character| normalize_char(character) == Some(character)) {
        text.into()
    } else {
        text.chars().filter_map(normalize_char).collect::<String>().into()
    }
}

/// A character that normalization keeps.
struct VisibleChar {
    /// Its offset in the normalized text.
    normalized_start: usize,
    /// Its bytes in the original text.
    original: Range<usize>,
}

/// The characters of `text` that normalization keeps, in order.
fn visible_chars(text: &str) -> impl Iterator<Item = VisibleChar> {
    let mut offset = 0;
    text.char_indices().filter_map(move |(at, character)| {
        let normalized_start = offset;
        offset += normalize_char(character)?.len_utf8();
        Some(VisibleChar { normalized_start, original: at..at + character.len_utf8() })
    })
}

/// Translates ascending byte ranges in [`normalized`] to those in `text`.
pub(crate) fn original_ranges(text: &str, ranges: impl Iterator<Item = Range<usize>>) -> Vec<Range<usize>> {
    let mut characters = visible_chars(text).peekable();
    let mut translated = Vec::new();
    for range in ranges.filter(|range| !range.is_empty()) {
        let Some(first) = characters.find(|it| it.normalized_start >= range.start) else { break };
        let mut original = first.original;
        while let Some(next) = characters.next_if(|it| it.normalized_start < range.end) {
            original.end = next.original.end;
        }
        translated.push(original);
    }
    translated
}
