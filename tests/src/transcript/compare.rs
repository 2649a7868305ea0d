//! Compares a received element with the expected one.

use std::collections::BTreeMap;

use vesta_xmpp::{Element, ns};

/// The values of a transcript's placeholders, by name.
#[derive(Clone, Default)]
pub struct PlaceholderValues(pub BTreeMap<String, String>);

impl PlaceholderValues {
    /// Replaces the placeholders in outgoing text with their bound values.
    pub(super) fn substitute(&self, text: &str) -> String {
        let mut filled = text.to_owned();
        for (name, value) in &self.0 {
            filled = filled.replace(&format!("{{{name}}}"), value);
        }
        filled
    }

    /// Whether `actual` matches `expected`. A placeholder in `expected` is bound to the matching text.
    fn match_value(&mut self, expected: &str, actual: &str) -> bool {
        let expected = self.substitute(expected);
        let placeholder = expected.split_once('{').and_then(|(before, rest)| {
            let (name, after) = rest.split_once('}')?;
            Some((before, name, after))
        });
        let Some((before, name, after)) = placeholder else { return expected == actual };
        let middle = actual.strip_prefix(before).and_then(|rest| rest.strip_suffix(after));
        match middle {
            None | Some("") => false,
            Some(value) => {
                if name != "_" {
                    self.0.insert(name.to_owned(), value.to_owned());
                }
                true
            }
        }
    }
}

/// How elements are compared.
#[derive(Clone, Copy)]
pub(super) struct ElementMatcher<'a> {
    /// Whether the element may contain more than expected.
    pub allows_extra_content: bool,
    /// The recipient's full JID. An expected element may omit a `to` with this value.
    pub own_jid: Option<&'a str>,
}

impl ElementMatcher<'_> {
    /// Whether `actual` matches `expected`. Binds placeholders only on a full match.
    pub(super) fn matches(self, expected: &Element, actual: &Element, bindings: &mut PlaceholderValues) -> bool {
        let mut tentative = bindings.clone();
        let matches = self.match_element(expected, actual, &mut tentative, true);
        if matches {
            *bindings = tentative;
        }
        matches
    }

    fn match_element(
        self,
        expected: &Element,
        actual: &Element,
        bindings: &mut PlaceholderValues,
        is_top_level: bool,
    ) -> bool {
        expected.is(actual.namespace(), actual.name())
            && self.match_attributes(expected, actual, bindings, is_top_level)
            && bindings.match_text(expected, actual, self.allows_extra_content)
            && self.match_children(expected, actual, bindings)
    }

    fn match_attributes(
        self,
        expected: &Element,
        actual: &Element,
        bindings: &mut PlaceholderValues,
        is_top_level: bool,
    ) -> bool {
        let wanted = expected.attributes().all(|(namespace, name, value)| {
            actual.attribute_namespaced(namespace, name).is_some_and(|actual| bindings.match_value(value, actual))
        });
        wanted
            && actual.attributes().all(|(namespace, name, value)| {
                self.allows_extra_content
                    || expected.attribute_namespaced(namespace, name).is_some()
                    || (namespace, name) == (ns::XML, "lang")
                    || (is_top_level && (namespace, name) == ("", "to") && self.is_own_jid(value))
            })
    }

    fn is_own_jid(self, address: &str) -> bool {
        self.own_jid.is_some_and(|own_jid| own_jid == address || own_jid.split('/').next() == Some(address))
    }

    fn match_children(self, expected: &Element, actual: &Element, bindings: &mut PlaceholderValues) -> bool {
        if self.allows_extra_content {
            return expected.children().all(|wanted| {
                actual.children().any(|child| {
                    let mut tentative = bindings.clone();
                    let matches = self.match_element(wanted, child, &mut tentative, false);
                    if matches {
                        *bindings = tentative;
                    }
                    matches
                })
            });
        }
        let expects_stanza_id = expected.children().any(|child| child.is(ns::STANZA_ID, "stanza-id"));
        let actual: Vec<_> =
            actual.children().filter(|child| expects_stanza_id || !self.is_own_stanza_id(child)).collect();
        expected.children().count() == actual.len()
            && expected.children().zip(actual).all(|(wanted, child)| self.match_element(wanted, child, bindings, false))
    }

    /// Whether `child` is the stanza id from the recipient's archive (XEP-0359). Only transcripts that test this id
    /// spell it out.
    fn is_own_stanza_id(self, child: &Element) -> bool {
        child.is(ns::STANZA_ID, "stanza-id") && child.attribute("by").is_some_and(|by| self.is_own_jid(by))
    }
}

impl PlaceholderValues {
    fn match_text(&mut self, expected: &Element, actual: &Element, allows_extra: bool) -> bool {
        let expected = expected.text();
        let actual = actual.text();
        let expected = expected.trim();
        let actual = actual.trim();
        (allows_extra && expected.is_empty()) || self.match_value(expected, actual)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn xml_matches(expected: &str, actual: &str, allows_extra_content: bool) -> bool {
        let parse = |xml: &str| Element::parse(xml.as_bytes()).expect("well-formed");
        let comparison = ElementMatcher { allows_extra_content, own_jid: Some("a@b/c") };
        comparison.matches(&parse(expected), &parse(actual), &mut PlaceholderValues::default())
    }

    #[test]
    fn comparison_ignores_attribute_order_whitespace_and_own_jid() {
        assert!(xml_matches("<a x='1' y='2'> <b/> </a>", "<a y='2' x='1' to='a@b'><b/></a>", false));
        assert!(!xml_matches("<a/>", "<a to='x@y'/>", false));
        assert!(!xml_matches("<a><b/><c/></a>", "<a><c/><b/></a>", false));
        assert!(!xml_matches("<a xmlns='urn:x'/>", "<a/>", false));
        assert!(!xml_matches("<a>x</a>", "<a>y</a>", false));
        assert!(!xml_matches("<a/>", "<a x='1'/>", false));
    }

    #[test]
    fn own_archive_stanza_id_is_compared_only_when_expected() {
        let id = |by: &str| format!("<a><b/><stanza-id xmlns='urn:xmpp:sid:0' by='{by}' id='7'/></a>");
        assert!(xml_matches("<a><b/></a>", &id("a@b"), false));
        assert!(!xml_matches("<a><b/></a>", &id("x@y"), false));
        assert!(xml_matches(&id("a@b"), &id("a@b"), false));
        assert!(!xml_matches(&id("a@b"), "<a><b/></a>", false));
    }

    #[test]
    fn partial_match_allows_extra_attributes_and_children() {
        assert!(xml_matches("<a x='1'><c/></a>", "<a x='1' y='2'>text<b/><c/></a>", true));
        assert!(!xml_matches("<a><d/></a>", "<a><b/><c/></a>", true));
    }

    #[test]
    fn placeholder_must_match_the_same_value_everywhere() {
        assert!(xml_matches("<a x='{id}' y='n-{id}'/>", "<a x='7' y='n-7'/>", false));
        assert!(!xml_matches("<a x='{id}' y='n-{id}'/>", "<a x='7' y='n-8'/>", false));
        assert!(!xml_matches("<a x='{id}'/>", "<a/>", false));
    }
}
