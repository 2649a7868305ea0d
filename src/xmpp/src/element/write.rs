//! Serializes an [`Element`] as XML.
//!
//! Elements are normally written without prefixes, a form that all clients can read. But an input can declare a long
//! namespace once and use it many times, and that form would repeat the declaration each time. For such a tree, the
//! writer starts over with one prefix per declaration of the input.

use std::collections::BTreeMap;

use super::{Element, Namespace, Node};
use crate::framing::write_attribute;
use crate::{escape_into, ns};

/// The writer switches to prefixes once repeated declarations exceed the rest of the output by this many bytes.
const REPEATED_NAMESPACE_BYTES_MAX: usize = 1024;

pub(super) fn write(element: &Element, out: &mut Vec<u8>, outer: &str) {
    let start_offset = out.len();
    let mut writer = Writer { out, start_offset, repeated_namespace_bytes: 0, prefixes: None, next_element_index: 0 };
    let needs_prefixes = writer.write_element(element, outer).is_none();
    if needs_prefixes {
        out.truncate(start_offset);
        let prefixes = Prefixes::for_tree(element, outer);
        let mut writer =
            Writer { out, start_offset, repeated_namespace_bytes: 0, prefixes: Some(&prefixes), next_element_index: 0 };
        // With prefixes, no declaration counts as repeated, so this pass cannot fail.
        writer.write_element(element, outer);
    }
}

/// How an element's name gets its namespace.
#[derive(Clone, Copy, PartialEq, Eq)]
enum NamespaceForm {
    /// The namespace is the inherited default.
    Default,
    /// The name has the reserved prefix `xml`, which must not be declared.
    Xml,
    /// The element declares its namespace as the new default.
    Declared,
    Prefixed,
}

/// Chooses how to write an element's namespace. The root gets no prefix, because a stanza must not have one, and
/// neither does a name without a namespace.
fn namespace_form(element: &Element, default: &str, may_have_prefix: bool) -> NamespaceForm {
    match &element.namespace {
        namespace if namespace.equals(default) => NamespaceForm::Default,
        namespace if namespace.equals(ns::XML) => NamespaceForm::Xml,
        namespace if may_have_prefix && namespace.is_inherited() && !namespace.is_empty() => NamespaceForm::Prefixed,
        _ => NamespaceForm::Declared,
    }
}

/// The prefixes of one tree. Elements are numbered in document order.
#[derive(Default)]
struct Prefixes<'a> {
    /// Each prefix's number, by the [identity](Namespace::allocation_id) of its namespace.
    prefix_number_by_namespace: BTreeMap<usize, usize>,
    /// Each prefix's namespace, and the innermost element around all its uses.
    scopes: Vec<(&'a str, usize)>,
    /// The prefixes that each element declares.
    prefix_numbers_by_element: BTreeMap<usize, Vec<usize>>,
}

impl<'a> Prefixes<'a> {
    fn for_tree(root: &'a Element, outer: &str) -> Self {
        let mut prefixes = Self::default();
        prefixes.visit(root, outer, &mut Vec::new(), &mut 0);
        for (number, (_, element)) in prefixes.scopes.iter().enumerate() {
            prefixes.prefix_numbers_by_element.entry(*element).or_default().push(number);
        }
        prefixes
    }

    /// Records the prefixes that `element` and its descendants need. `position` is the element's number, and
    /// `ancestors` holds the numbers of the elements around it.
    fn visit(&mut self, element: &'a Element, default: &str, ancestors: &mut Vec<usize>, position: &mut usize) {
        let form = namespace_form(element, default, *position > 0);
        ancestors.push(*position);
        *position += 1;
        let attribute_namespaces =
            element.attributes.iter().map(|it| &it.namespace).filter(|it| !it.is_empty() && !it.equals(ns::XML));
        for namespace in attribute_namespaces.chain((form == NamespaceForm::Prefixed).then_some(&element.namespace)) {
            let number = *self.prefix_number_by_namespace.entry(namespace.allocation_id()).or_insert(self.scopes.len());
            if number == self.scopes.len() {
                self.scopes.push((namespace, usize::MAX));
            }
            // Find the innermost common ancestor of all uses. An ancestor that starts at or before the previous scope
            // contains the earlier uses too.
            let (_, scope) = &mut self.scopes[number];
            *scope = ancestors.iter().rev().copied().find(|ancestor| ancestor <= scope).unwrap_or(0);
        }
        let default = if form == NamespaceForm::Declared { &element.namespace } else { default };
        for child in element.children() {
            self.visit(child, default, ancestors, position);
        }
        ancestors.pop();
    }

    fn prefixed_name(&self, namespace: &Namespace, local: &str) -> String {
        format!("n{}:{local}", self.prefix_number_by_namespace[&namespace.allocation_id()])
    }
}

struct Writer<'a> {
    out: &'a mut Vec<u8>,
    start_offset: usize,
    /// The total size of the namespace declarations written so far that the parsed input did not have.
    repeated_namespace_bytes: usize,
    prefixes: Option<&'a Prefixes<'a>>,
    /// The index of the next element, in document order.
    next_element_index: usize,
}

impl Writer<'_> {
    /// Writes an element and its content. Returns `None` if repeated declarations exceed the limit, so the tree needs
    /// prefixes.
    fn write_element(&mut self, element: &Element, default: &str) -> Option<()> {
        let form = namespace_form(element, default, self.prefixes.is_some() && self.next_element_index > 0);
        let prefixed = match (form, self.prefixes) {
            (NamespaceForm::Xml, _) => Some(format!("xml:{}", element.name)),
            (NamespaceForm::Prefixed, Some(prefixes)) => {
                Some(prefixes.prefixed_name(&element.namespace, &element.name))
            }
            _ => None,
        };
        let name = prefixed.as_deref().unwrap_or(&element.name).as_bytes();
        self.out.push(b'<');
        self.out.extend_from_slice(name);
        if form == NamespaceForm::Declared {
            self.write_declaration("xmlns", &element.namespace)?;
        }
        self.write_attributes(element)?;
        self.next_element_index += 1;
        if element.children.is_empty() {
            self.out.extend_from_slice(b"/>");
            return Some(());
        }
        self.out.push(b'>');
        let default = if form == NamespaceForm::Declared { &element.namespace } else { default };
        for child in &element.children {
            match child {
                Node::Element(child) => self.write_element(child, default)?,
                Node::Text(text) => escape_into(self.out, text),
            }
        }
        self.out.extend_from_slice(b"</");
        self.out.extend_from_slice(name);
        self.out.push(b'>');
        Some(())
    }

    fn write_attributes(&mut self, element: &Element) -> Option<()> {
        if let Some(prefixes) = self.prefixes {
            for number in prefixes.prefix_numbers_by_element.get(&self.next_element_index).into_iter().flatten() {
                write_attribute(&format!("xmlns:n{number}"), prefixes.scopes[*number].0, self.out);
            }
        }
        for (at, attribute) in element.attributes.iter().enumerate() {
            let prefixed = match (&*attribute.namespace, self.prefixes) {
                ("", _) => None,
                (ns::XML, _) => Some(format!("xml:{}", attribute.name)),
                (_, Some(prefixes)) => Some(prefixes.prefixed_name(&attribute.namespace, &attribute.name)),
                (_, None) => {
                    self.write_declaration(&format!("xmlns:a{at}"), &attribute.namespace)?;
                    Some(format!("a{at}:{}", attribute.name))
                }
            };
            write_attribute(prefixed.as_deref().unwrap_or(&attribute.name), &attribute.value, self.out);
        }
        Some(())
    }

    /// Writes a namespace declaration. Returns `None` if repeated declarations now exceed the limit.
    fn write_declaration(&mut self, name: &str, namespace: &Namespace) -> Option<()> {
        let before = self.out.len();
        write_attribute(name, namespace, self.out);
        // The root's own namespace does not count as repeated: it is declared once, with or without prefixes.
        if namespace.is_inherited() && self.prefixes.is_none() && (self.next_element_index > 0 || name != "xmlns") {
            self.repeated_namespace_bytes += self.out.len() - before;
        }
        let other_bytes = self.out.len() - self.start_offset - self.repeated_namespace_bytes;
        (self.repeated_namespace_bytes <= other_bytes + REPEATED_NAMESPACE_BYTES_MAX).then_some(())
    }
}
