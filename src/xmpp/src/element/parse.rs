//! Parses XML into an [`Element`], using quick-xml's `Reader`. Prefixes are resolved here, because quick-xml's
//! `NsReader` returns the namespace as a string for each name, and copying or comparing a long namespace each time is
//! expensive.

use std::collections::BTreeMap;

use quick_xml::escape::resolve_predefined_entity;
use quick_xml::events::{BytesRef, BytesStart, Event};
use quick_xml::name::{PrefixDeclaration, QName};
use quick_xml::{Reader, XmlVersion};
use smallvec::SmallVec;

use super::{Attribute, DEPTH_MAX, Element, ElementError, Namespace, Node};
use crate::ns;

/// Namespaces of at least this length are interned, so that comparing them is cheap.
const INTERNED_NAMESPACE_BYTES_MIN: usize = 128;

/// Parses `bytes` as a single element. The parser is iterative, so deep input uses no extra stack.
pub(super) fn parse(bytes: &[u8]) -> Result<Element, ElementError> {
    let text = std::str::from_utf8(bytes).map_err(malformed_error)?;
    let mut reader = Reader::from_str(text);
    reader.config_mut().expand_empty_elements = true;
    // The elements whose end tags are still to come, outermost first.
    let mut open: Vec<Element> = Vec::new();
    let mut root = None;
    let mut scope = Scope::default();
    loop {
        let event = reader.read_event().map_err(malformed_error)?;
        let after_root = root.is_some();
        match event {
            Event::Start(_) if after_root => return Err(ElementError::Malformed("a second root".into())),
            Event::Start(_) if open.len() == DEPTH_MAX => return Err(ElementError::TooDeep),
            Event::Start(start) => open.push(scope.enter_element(&start, open.len())?),
            Event::End(_) => {
                let element =
                    open.pop().ok_or_else(|| ElementError::Malformed("an end tag without a start tag".into()))?;
                scope.leave_element(open.len());
                match open.last_mut() {
                    Some(parent) => parent.children.push(Node::Element(element)),
                    None => root = Some(element),
                }
            }
            Event::Text(text) => add_text(&mut open, &text.xml10_content())?,
            Event::CData(text) => add_text(&mut open, &text.xml10_content())?,
            Event::GeneralRef(reference) => add_text(&mut open, &resolve_reference(&reference)?)?,
            Event::Eof => return root.ok_or_else(|| ElementError::Malformed("no complete root element".into())),
            Event::Empty(_) | Event::Comment(_) | Event::Decl(_) | Event::PI(_) | Event::DocType(_) => {
                return Err(ElementError::Malformed("a declaration, comment or instruction".into()));
            }
        }
    }
}

/// A namespace declaration.
struct Binding {
    /// Empty for the default namespace.
    prefix: Box<str>,
    namespace: Namespace,
    /// The nesting depth of the element that declares the prefix.
    depth: usize,
}

/// The declarations in scope, innermost last.
#[derive(Default)]
struct Scope {
    bindings: SmallVec<[Binding; 4]>,
    /// The long namespaces seen so far. Declarations of the same long namespace share one string.
    interned_namespaces: BTreeMap<String, Namespace>,
}

impl Scope {
    /// Adds the declarations of a start tag to the scope, and returns the element without its children.
    fn enter_element(&mut self, start: &BytesStart<'_>, depth: usize) -> Result<Element, ElementError> {
        // Read all declarations first, because a prefix may be declared after the attribute that uses it.
        let mut raw_attributes = SmallVec::<[_; 8]>::new();
        for attribute in start.attributes() {
            let attribute = attribute.map_err(malformed_error)?;
            let value = attribute.normalized_value(XmlVersion::Implicit1_0).map_err(malformed_error)?;
            match attribute.key.as_namespace_binding() {
                Some(PrefixDeclaration::Default) => self.declare("", &value, depth)?,
                Some(PrefixDeclaration::Named(prefix)) => self.declare(prefix, &value, depth)?,
                None => raw_attributes.push((attribute.key, value)),
            }
        }
        let mut attributes = Vec::with_capacity(raw_attributes.len());
        for (key, value) in raw_attributes {
            let (prefix, name) = split_qname(key);
            let namespace = if prefix.is_empty() { Namespace::default() } else { self.resolve_prefix(prefix, depth)? };
            attributes.push(Attribute { namespace, name: name.into(), value: value.into() });
        }
        let (prefix, name) = split_qname(start.name());
        Ok(Element {
            namespace: self.resolve_prefix(prefix, depth)?,
            name: name.into(),
            attributes,
            children: Vec::new(),
        })
    }

    /// Removes the declarations of the element at `depth` from the scope.
    fn leave_element(&mut self, depth: usize) {
        while self.bindings.last().is_some_and(|binding| binding.depth >= depth) {
            self.bindings.pop();
        }
    }

    /// Binds a prefix to a namespace. Rejects the reserved prefixes and namespaces (Namespaces in XML 1.0 §3).
    fn declare(&mut self, prefix: &str, text: &str, depth: usize) -> Result<(), ElementError> {
        // The prefix `xml` and the XML namespace may be bound only to each other.
        let misuses_xml = (prefix == "xml") != (text == ns::XML);
        let is_reserved_binding = !prefix.is_empty() && (text == ns::XMLNS || misuses_xml);
        if prefix == "xmlns" || is_reserved_binding {
            return Err(malformed_error("a reserved prefix or namespace is declared"));
        }
        let namespace = if text.len() < INTERNED_NAMESPACE_BYTES_MIN {
            text.into()
        } else {
            self.interned_namespaces.entry(text.into()).or_insert_with(|| text.into()).clone()
        };
        self.bindings.push(Binding { prefix: prefix.into(), namespace, depth });
        Ok(())
    }

    /// The namespace of a prefix, or the default namespace for the empty prefix. It is marked as inherited unless the
    /// element at `depth` declares it as its default, or it is the implicit namespace of `xml`.
    fn resolve_prefix(&self, prefix: &str, depth: usize) -> Result<Namespace, ElementError> {
        let binding = self.bindings.iter().rfind(|binding| *binding.prefix == *prefix);
        if prefix.is_empty() {
            return Ok(match binding {
                Some(binding) if binding.depth == depth => binding.namespace.clone(),
                Some(binding) => binding.namespace.inherited(),
                None => Namespace::default().inherited(),
            });
        }
        match binding {
            // Only the default namespace may be empty. A prefix that is bound to the empty string counts as undeclared.
            Some(binding) if !binding.namespace.is_empty() => Ok(binding.namespace.inherited()),
            _ if prefix == "xml" => Ok(ns::XML.into()),
            _ => Err(malformed_error("a prefix is not declared")),
        }
    }
}

/// The prefix, which may be empty, and the local name.
fn split_qname(name: QName<'_>) -> (&str, &str) {
    name.into_inner().split_once(':').unwrap_or(("", name.into_inner()))
}

/// The text of a character reference such as `&#38;`, or of a predefined entity such as `&amp;`.
fn resolve_reference(reference: &BytesRef<'_>) -> Result<String, ElementError> {
    if let Some(character) = reference.resolve_char_ref().map_err(malformed_error)? {
        return Ok(character.into());
    }
    resolve_predefined_entity(reference)
        .map(Into::into)
        .ok_or_else(|| ElementError::Malformed("an entity that is not predefined".into()))
}

/// Adds character data to the innermost open element, merging it with directly preceding text.
fn add_text(open: &mut [Element], text: &str) -> Result<(), ElementError> {
    let Some(parent) = open.last_mut() else {
        let blank = text.bytes().all(|byte| byte.is_ascii_whitespace());
        return if blank { Ok(()) } else { Err(ElementError::Malformed("text outside of the root".into())) };
    };
    if text.is_empty() {
        return Ok(());
    }
    match parent.children.last_mut() {
        Some(Node::Text(before)) => before.push_str(text),
        _ => parent.children.push(Node::Text(text.to_owned())),
    }
    Ok(())
}

fn malformed_error(error: impl std::fmt::Display) -> ElementError {
    ElementError::Malformed(error.to_string())
}
