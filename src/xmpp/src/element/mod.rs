//! A small XML tree for reading and building payloads.
//!
//! Stanzas that are only forwarded are never parsed into a tree. The parser is quick-xml, which is lax in places. It is
//! therefore never the first check of input, and only reads bytes that [`crate::scan`] has accepted or that this server
//! wrote itself.
//!
//! The size of a tree and of its serialization is proportional to the source XML: all names in the scope of one
//! declaration share its namespace, and the writer declares a frequently used namespace once.

mod namespace;
mod parse;
#[cfg(test)]
mod tests;
mod write;

use bytes::Bytes;

use self::namespace::Namespace;

/// Why bytes could not be parsed into a tree.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ElementError {
    /// The XML is not well-formed, or has more than one root element.
    #[error("the XML cannot be read: {0}")]
    Malformed(String),
    /// The XML is nested deeper than [`DEPTH_MAX`].
    #[error("the XML is nested too deep")]
    TooDeep,
}

/// Maximum nesting depth of a tree. It allows for a scanned stanza plus its wrappers (forwarding, archives).
pub const DEPTH_MAX: usize = 80;

/// An element with its namespace resolved. The prefixes used on the wire are not kept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Element {
    namespace: Namespace,
    name: Box<str>,
    attributes: Vec<Attribute>,
    children: Vec<Node>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Attribute {
    /// Empty for attributes without prefix.
    namespace: Namespace,
    name: Box<str>,
    value: Box<str>,
}

/// A child of an element.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Node {
    /// An element.
    Element(Element),
    /// Character data, unescaped.
    Text(String),
}

impl Element {
    /// An empty element.
    pub fn new(namespace: &str, name: &str) -> Self {
        Self { namespace: namespace.into(), name: name.into(), attributes: Vec::new(), children: Vec::new() }
    }

    /// Adds an attribute without namespace.
    #[must_use]
    pub fn with(mut self, name: &str, value: impl AsRef<str>) -> Self {
        self.set(name, value);
        self
    }

    /// Adds an attribute without namespace if `value` is `Some`.
    #[must_use]
    pub fn with_optional(self, name: &str, value: Option<impl AsRef<str>>) -> Self {
        match value {
            Some(value) => self.with(name, value),
            None => self,
        }
    }

    /// Adds a child.
    #[must_use]
    pub fn with_child(mut self, child: Element) -> Self {
        self.children.push(Node::Element(child));
        self
    }

    /// Adds children.
    #[must_use]
    pub fn with_children(mut self, children: impl IntoIterator<Item = Element>) -> Self {
        self.children.extend(children.into_iter().map(Node::Element));
        self
    }

    /// Adds character data.
    #[must_use]
    pub fn with_text(mut self, text: impl Into<String>) -> Self {
        self.children.push(Node::Text(text.into()));
        self
    }

    /// Sets an attribute without namespace.
    pub fn set(&mut self, name: &str, value: impl AsRef<str>) {
        self.set_namespaced("", name, value.as_ref());
    }

    /// Sets an attribute in a namespace (`""`: none).
    pub fn set_namespaced(&mut self, namespace: &str, name: &str, value: &str) {
        match self.attributes.iter_mut().find(|it| *it.namespace == *namespace && *it.name == *name) {
            Some(attribute) => attribute.value = value.into(),
            None => {
                self.attributes.push(Attribute { namespace: namespace.into(), name: name.into(), value: value.into() });
            }
        }
    }

    /// Adds a child.
    pub fn push(&mut self, child: Element) {
        self.children.push(Node::Element(child));
    }

    /// The namespace's URI, empty for none.
    pub fn namespace(&self) -> &str {
        &self.namespace
    }

    /// The local name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Whether the element has this namespace and name.
    pub fn is(&self, namespace: &str, name: &str) -> bool {
        *self.namespace == *namespace && *self.name == *name
    }

    /// The value of an attribute without namespace.
    pub fn attribute(&self, name: &str) -> Option<&str> {
        self.attribute_namespaced("", name)
    }

    /// The value of an attribute in a namespace.
    pub fn attribute_namespaced(&self, namespace: &str, name: &str) -> Option<&str> {
        self.attributes.iter().find(|it| *it.namespace == *namespace && *it.name == *name).map(|it| &*it.value)
    }

    /// All attributes as (namespace, name, value).
    pub fn attributes(&self) -> impl Iterator<Item = (&str, &str, &str)> {
        self.attributes.iter().map(|it| (&*it.namespace, &*it.name, &*it.value))
    }

    /// All children.
    pub fn nodes(&self) -> &[Node] {
        &self.children
    }

    /// The child elements.
    pub fn children(&self) -> impl Iterator<Item = &Element> {
        self.children.iter().filter_map(|node| match node {
            Node::Element(child) => Some(child),
            Node::Text(_) => None,
        })
    }

    /// The first child with this namespace and name.
    pub fn child(&self, namespace: &str, name: &str) -> Option<&Element> {
        self.children().find(|child| child.is(namespace, name))
    }

    /// Removes and returns the first child with this namespace and name.
    pub fn take_child(&mut self, namespace: &str, name: &str) -> Option<Element> {
        let at = self.children.iter().position(|node| matches!(node, Node::Element(it) if it.is(namespace, name)))?;
        match self.children.remove(at) {
            Node::Element(child) => Some(child),
            Node::Text(_) => None,
        }
    }

    /// A copy with the name and the attributes, but no content. It shares the namespace strings with the original.
    #[must_use]
    pub fn without_content(&self) -> Self {
        Self {
            namespace: self.namespace.clone(),
            name: self.name.clone(),
            attributes: self.attributes.clone(),
            children: Vec::new(),
        }
    }

    /// Moves the element to another namespace. Its children keep their namespaces.
    #[must_use]
    pub fn with_namespace(self, namespace: &str) -> Self {
        Self { namespace: namespace.into(), ..self }
    }

    /// Removes the child elements for which `predicate` is false.
    pub fn retain_children(&mut self, mut predicate: impl FnMut(&Element) -> bool) {
        self.children.retain(|node| match node {
            Node::Element(child) => predicate(child),
            Node::Text(_) => true,
        });
    }

    /// The element's own character data, joined.
    pub fn text(&self) -> String {
        self.children
            .iter()
            .filter_map(|node| match node {
                Node::Text(text) => Some(text.as_str()),
                Node::Element(_) => None,
            })
            .collect()
    }

    /// Parses one standalone element.
    ///
    /// # Errors
    /// The XML is malformed or nested too deeply. This does not happen for bytes that the scanner has accepted.
    pub fn parse(bytes: &[u8]) -> Result<Self, ElementError> {
        parse::parse(bytes)
    }

    /// Serializes the element as the child of a parent whose default namespace is `outer`. Namespaces are declared
    /// where they change, and namespaced attributes get generated prefixes. Elements get prefixes too, if repeated
    /// declarations would multiply the size of a parsed tree.
    pub fn write(&self, out: &mut Vec<u8>, outer: &str) {
        write::write(self, out, outer);
    }

    /// Like [`Element::write`], but returns a new buffer.
    pub fn to_bytes(&self, outer: &str) -> Bytes {
        let mut out = Vec::with_capacity(128);
        self.write(&mut out, outer);
        out.into()
    }
}
