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

/// Appends `element` to `out`. `outer` is the default namespace at that place in the output.
pub(super) fn write(element: &Element, out: &mut Vec<u8>, outer: &str) {
    let start_offset = out.len();
    let needs_prefixes = Writer::new(out, None).write_element(element, outer).is_err();
    if needs_prefixes {
        out.truncate(start_offset);
        let prefixes = Prefixes::for_tree(element, outer);
        // With prefixes, no declaration counts as repeated, so this pass cannot fail.
        let _ = Writer::new(out, Some(&prefixes)).write_element(element, outer);
    }
}

/// Repeated declarations exceed [`REPEATED_NAMESPACE_BYTES_MAX`], so the tree must be written with prefixes.
struct NeedsPrefixes;

/// How an element's name gets its namespace.
#[derive(Clone, Copy, PartialEq, Eq)]
enum NamespaceForm {
    /// The namespace is the inherited default.
    Default,
    /// The name has the reserved prefix `xml`, which must not be declared.
    Xml,
    /// The element declares its namespace as the new default.
    Declared,
    /// The name has a prefix that the element or one of its ancestors declares.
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
    /// Each prefix's scope, indexed by the prefix's number.
    scopes: Vec<PrefixScope<'a>>,
    /// The prefixes that each element declares.
    prefix_numbers_by_element: BTreeMap<usize, Vec<usize>>,
}

/// A prefix's namespace, and where the prefix is declared.
struct PrefixScope<'a> {
    namespace: &'a str,
    /// The number of the innermost element that contains all uses of the prefix.
    declaring_element: usize,
}

impl<'a> Prefixes<'a> {
    /// Assigns a prefix to each namespace that needs one, and chooses the element that declares it.
    fn for_tree(root: &'a Element, outer: &str) -> Self {
        let mut prefixes = Self::default();
        let mut ancestors = Vec::new();
        let mut position = 0;
        prefixes.visit(root, outer, &mut ancestors, &mut position);
        for (number, scope) in prefixes.scopes.iter().enumerate() {
            prefixes.prefix_numbers_by_element.entry(scope.declaring_element).or_default().push(number);
        }
        prefixes
    }

    /// Records the prefixes that `element` and its descendants need. `position` is the element's number, and
    /// `ancestors` holds the numbers of the elements around it.
    fn visit(&mut self, element: &'a Element, default: &str, ancestors: &mut Vec<usize>, position: &mut usize) {
        let may_have_prefix = *position > 0;
        let form = namespace_form(element, default, may_have_prefix);
        ancestors.push(*position);
        *position += 1;
        for attribute in &element.attributes {
            let needs_prefix = !attribute.namespace.is_empty() && !attribute.namespace.equals(ns::XML);
            if needs_prefix {
                self.record_use(&attribute.namespace, ancestors);
            }
        }
        if form == NamespaceForm::Prefixed {
            self.record_use(&element.namespace, ancestors);
        }
        let default = if form == NamespaceForm::Declared { &element.namespace } else { default };
        for child in element.children() {
            self.visit(child, default, ancestors, position);
        }
        ancestors.pop();
    }

    /// Records that an element uses the prefix of `namespace`, and widens the prefix's scope to include that element.
    /// `path` holds the numbers of the elements from the root down to that element.
    fn record_use(&mut self, namespace: &'a Namespace, path: &[usize]) {
        let unused_number = self.scopes.len();
        let number = *self.prefix_number_by_namespace.entry(namespace.allocation_id()).or_insert(unused_number);
        if number == unused_number {
            // Every element starts before `usize::MAX`, so the search below finds the using element itself.
            self.scopes.push(PrefixScope { namespace, declaring_element: usize::MAX });
        }
        // Find the innermost common ancestor of all uses. An ancestor that starts at or before the previous scope
        // contains the earlier uses too.
        let previous = self.scopes[number].declaring_element;
        let common_ancestor = path.iter().copied().rfind(|ancestor| *ancestor <= previous);
        self.scopes[number].declaring_element = common_ancestor.unwrap_or(0);
    }

    /// The name `local` with the prefix of `namespace`, such as `n0:item`.
    fn prefixed_name(&self, namespace: &Namespace, local: &str) -> String {
        format!("n{}:{local}", self.prefix_number_by_namespace[&namespace.allocation_id()])
    }
}

/// One pass over a tree, with or without prefixes.
struct Writer<'a> {
    out: &'a mut Vec<u8>,
    /// The length of `out` before this pass.
    start_offset: usize,
    /// The total size of the namespace declarations written so far that the parsed input did not have.
    repeated_namespace_bytes: usize,
    /// `None` in the first pass, which writes elements without prefixes.
    prefixes: Option<&'a Prefixes<'a>>,
    /// The index of the next element, in document order.
    next_element_index: usize,
}

impl<'a> Writer<'a> {
    fn new(out: &'a mut Vec<u8>, prefixes: Option<&'a Prefixes<'a>>) -> Self {
        let start_offset = out.len();
        Self { out, start_offset, repeated_namespace_bytes: 0, prefixes, next_element_index: 0 }
    }

    /// The element's name with its prefix, or `None` if it is written without one.
    fn prefixed_element_name(&self, element: &Element, form: NamespaceForm) -> Option<String> {
        match (form, self.prefixes) {
            (NamespaceForm::Xml, _) => Some(format!("xml:{}", element.name)),
            (NamespaceForm::Prefixed, Some(prefixes)) => {
                Some(prefixes.prefixed_name(&element.namespace, &element.name))
            }
            _ => None,
        }
    }

    /// Writes an element and its content. `default` is the default namespace that the element inherits.
    fn write_element(&mut self, element: &Element, default: &str) -> Result<(), NeedsPrefixes> {
        let may_have_prefix = self.prefixes.is_some() && self.next_element_index > 0;
        let form = namespace_form(element, default, may_have_prefix);
        let prefixed = self.prefixed_element_name(element, form);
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
            return Ok(());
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
        Ok(())
    }

    /// Writes the prefix declarations that belong on the element, and then its attributes.
    fn write_attributes(&mut self, element: &Element) -> Result<(), NeedsPrefixes> {
        if let Some(prefixes) = self.prefixes
            && let Some(numbers) = prefixes.prefix_numbers_by_element.get(&self.next_element_index)
        {
            for &number in numbers {
                write_attribute(&format!("xmlns:n{number}"), prefixes.scopes[number].namespace, self.out);
            }
        }
        for (at, attribute) in element.attributes.iter().enumerate() {
            let prefixed = match (&*attribute.namespace, self.prefixes) {
                ("", _) => None,
                (ns::XML, _) => Some(format!("xml:{}", attribute.name)),
                (_, Some(prefixes)) => Some(prefixes.prefixed_name(&attribute.namespace, &attribute.name)),
                // In the first pass, each attribute declares a prefix of its own.
                (_, None) => {
                    self.write_declaration(&format!("xmlns:a{at}"), &attribute.namespace)?;
                    Some(format!("a{at}:{}", attribute.name))
                }
            };
            write_attribute(prefixed.as_deref().unwrap_or(&attribute.name), &attribute.value, self.out);
        }
        Ok(())
    }

    /// Writes a namespace declaration. Fails if repeated declarations now exceed the limit.
    fn write_declaration(&mut self, name: &str, namespace: &Namespace) -> Result<(), NeedsPrefixes> {
        let before = self.out.len();
        write_attribute(name, namespace, self.out);
        // The root's own namespace does not count as repeated: it is declared once, with or without prefixes.
        let is_root_namespace = self.next_element_index == 0 && name == "xmlns";
        let is_repeated = namespace.is_inherited() && self.prefixes.is_none() && !is_root_namespace;
        if is_repeated {
            self.repeated_namespace_bytes += self.out.len() - before;
        }
        let other_bytes = self.out.len() - self.start_offset - self.repeated_namespace_bytes;
        if self.repeated_namespace_bytes > other_bytes + REPEATED_NAMESPACE_BYTES_MAX {
            return Err(NeedsPrefixes);
        }
        Ok(())
    }
}
