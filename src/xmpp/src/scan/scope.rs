//! Tracks the namespaces in scope at the current position in an item (Namespaces in XML 1.0).
//!
//! Only a few namespace declarations are ever in scope ([`Limits::declarations`]), so a list searched from its end is
//! both the simplest and the fastest structure.

use smallvec::SmallVec;

use super::stream::Stream;
use super::tag::{AttributeRole, QName, Span, Tag};
use super::{Limits, ScanError};
use crate::ns;

/// Identifies the declaration of a namespace. Valid while the declaring element is open.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum NamespaceRef {
    /// In no namespace.
    #[default]
    None,
    /// The prefix `xml`, which needs no declaration.
    Xml,
    /// The default namespace of the stream's header.
    StreamDefault,
    /// A prefix declared in the stream header, by index.
    Stream(usize),
    /// A declaration in the item itself, by index.
    Local(usize),
}

/// A namespace declaration in the item.
#[derive(Debug)]
struct Binding {
    /// Empty for the default namespace.
    prefix: Span,
    namespace: Namespace,
}

/// The value of a namespace declaration.
#[derive(Debug)]
enum Namespace {
    /// The raw bytes in the item.
    Raw(Span),
    /// A copy with references resolved.
    Unescaped(Box<[u8]>),
}

impl Namespace {
    fn as_bytes<'a>(&'a self, bytes: &'a [u8]) -> &'a [u8] {
        match self {
            Namespace::Raw(span) => span.slice(bytes),
            Namespace::Unescaped(namespace) => namespace,
        }
    }
}

/// The item's namespace declarations that are in scope, innermost last.
#[derive(Debug, Default)]
pub(super) struct Scope {
    bindings: SmallVec<[Binding; 4]>,
    /// A bit for each prefix of the stream's header that the item uses.
    used_stream_prefixes: u64,
}

impl Scope {
    /// The number of declarations in scope. Read it before entering an element, and pass it to [`Scope::leave_element`]
    /// at the element's end.
    pub(super) fn len(&self) -> usize {
        self.bindings.len()
    }

    /// Leaves an element, keeping only the first `len` declarations.
    pub(super) fn leave_element(&mut self, len: usize) {
        self.bindings.truncate(len);
    }

    /// Enters the element that `tag` starts. Records its declarations, resolves its namespace, and checks that every
    /// prefix is declared and that no two attributes have the same expanded name.
    pub(super) fn enter_element(
        &mut self,
        tag: &Tag,
        bytes: &[u8],
        stream: &Stream,
        limits: &Limits,
    ) -> Result<NamespaceRef, ScanError> {
        if tag.has_declarations {
            self.declare_namespaces(tag, bytes, stream, limits)?;
        }
        if tag.has_prefixed_attribute {
            self.check_attributes(tag, bytes, stream)?;
        }
        self.resolve(tag.name, bytes, stream)
    }

    /// Checks the namespace declarations of `tag`, and brings them into scope.
    fn declare_namespaces(
        &mut self,
        tag: &Tag,
        bytes: &[u8],
        stream: &Stream,
        limits: &Limits,
    ) -> Result<(), ScanError> {
        for attribute in &tag.attributes {
            let prefix = match attribute.role {
                AttributeRole::Attribute => continue,
                AttributeRole::DeclaresDefault => Span::default(),
                AttributeRole::DeclaresPrefix => attribute.name.local_span(),
            };
            if self.bindings.len() + stream.prefixes().len() >= limits.declarations {
                return Err(ScanError::Limit("namespace declarations"));
            }
            let namespace = if attribute.needs_no_unescaping {
                Namespace::Raw(attribute.value)
            } else {
                Namespace::Unescaped(attribute.unescaped(bytes)?.as_bytes().into())
            };
            check_declaration(prefix.slice(bytes), namespace.as_bytes(bytes))?;
            self.bindings.push(Binding { prefix, namespace });
        }
        Ok(())
    }

    /// The namespace of the element with this name. Without a prefix, the default namespace.
    fn resolve(&mut self, name: QName, bytes: &[u8], stream: &Stream) -> Result<NamespaceRef, ScanError> {
        let prefix = name.prefix(bytes);
        let namespace_ref =
            self.find_declaration(prefix, bytes, stream).ok_or(ScanError::NotWellFormed("a prefix is not declared"))?;
        if let NamespaceRef::Stream(index) = namespace_ref {
            self.used_stream_prefixes |= 1 << index;
        }
        Ok(namespace_ref)
    }

    /// Finds the innermost declaration of `prefix`: first in the item, then in the stream header.
    fn find_declaration(&self, prefix: &[u8], bytes: &[u8], stream: &Stream) -> Option<NamespaceRef> {
        if let Some(index) = self.bindings.iter().rposition(|binding| binding.prefix.slice(bytes) == prefix) {
            return Some(NamespaceRef::Local(index));
        }
        match prefix {
            b"" => Some(NamespaceRef::StreamDefault),
            b"xml" => Some(NamespaceRef::Xml),
            _ => stream.prefixes().position(|(declared, _)| declared.as_bytes() == prefix).map(NamespaceRef::Stream),
        }
    }

    /// The default namespace at the current position.
    pub(super) fn default_namespace<'a>(&'a self, bytes: &'a [u8], stream: &'a Stream) -> &'a [u8] {
        self.namespace(self.find_declaration(b"", bytes, stream).unwrap_or_default(), bytes, stream)
    }

    /// The namespace that `namespace_ref` refers to, or an empty slice for no namespace.
    pub(super) fn namespace<'a>(
        &'a self,
        namespace_ref: NamespaceRef,
        bytes: &'a [u8],
        stream: &'a Stream,
    ) -> &'a [u8] {
        match namespace_ref {
            NamespaceRef::None => b"",
            NamespaceRef::Xml => ns::XML.as_bytes(),
            NamespaceRef::StreamDefault => stream.default_namespace().as_bytes(),
            NamespaceRef::Stream(index) => {
                stream.prefixes().nth(index).map_or(b"", |(_, namespace)| namespace.as_bytes())
            }
            NamespaceRef::Local(index) => self.bindings[index].namespace.as_bytes(bytes),
        }
    }

    /// The prefixes of the stream's header that the item has used, with their namespaces.
    pub(super) fn used_header_prefixes<'a>(
        &self,
        stream: &'a Stream,
    ) -> impl Iterator<Item = (&'a str, &'a str)> + use<'a> {
        let used = self.used_stream_prefixes;
        let is_used = move |index: usize| used & (1 << index) != 0;
        stream.prefixes().enumerate().filter(move |(index, _)| is_used(*index)).map(|(_, declaration)| declaration)
    }

    /// Rejects duplicate expanded attribute names. The check is quadratic in the prefixed attributes, which
    /// [`Limits::attributes`] bounds.
    fn check_attributes(&mut self, tag: &Tag, bytes: &[u8], stream: &Stream) -> Result<(), ScanError> {
        let mut seen = SmallVec::<[(NamespaceRef, &[u8]); 8]>::new();
        for attribute in &tag.attributes {
            if attribute.role != AttributeRole::Attribute || !attribute.name.has_prefix() {
                continue;
            }
            let namespace_ref = self.resolve(attribute.name, bytes, stream)?;
            let namespace = self.namespace(namespace_ref, bytes, stream);
            let local = attribute.name.local(bytes);
            let is_duplicate = seen.iter().any(|&(seen_namespace, seen_local)| {
                seen_local == local && self.namespace(seen_namespace, bytes, stream) == namespace
            });
            if is_duplicate {
                return Err(ScanError::NotWellFormed("a duplicate attribute under two prefixes"));
            }
            seen.push((namespace_ref, local));
        }
        Ok(())
    }
}

/// Rejects the declarations that Namespaces in XML 1.0 §3, §5 forbid. `prefix` is empty for the default namespace.
fn check_declaration(prefix: &[u8], namespace: &[u8]) -> Result<(), ScanError> {
    const XML: &[u8] = ns::XML.as_bytes();
    const XMLNS: &[u8] = ns::XMLNS.as_bytes();
    match (prefix, namespace) {
        (b"xml", XML) => Ok(()),
        (b"xml" | b"xmlns", _) | (_, XML | XMLNS) => {
            Err(ScanError::NotWellFormed("a declaration of a reserved prefix or namespace"))
        }
        (b"", _) => Ok(()),
        (_, b"") => Err(ScanError::NotWellFormed("a prefix is bound to an empty namespace")),
        _ => Ok(()),
    }
}
