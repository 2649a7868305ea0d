//! Reads a stream's XML declaration and header, and keeps the state that its stanzas inherit (RFC 6120 §4.7, §4.8).

use super::characters::{as_text, is_space, leading_whitespace_len};
use super::scope::Scope;
use super::tag::{AttributeRole, Tag};
use super::{ScanError, StreamHeader};
use crate::ns;

/// The content namespace of a stream (RFC 6120 §4.8.2).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum ContentNamespace {
    /// There is no enclosing stream: the header has not arrived yet, or the stanza is standalone.
    #[default]
    None,
    Client,
    Server,
    Component,
}

impl ContentNamespace {
    pub(super) fn from_namespace(namespace: &[u8]) -> Option<Self> {
        [ContentNamespace::Client, ContentNamespace::Server, ContentNamespace::Component]
            .into_iter()
            .find(|content| content.namespace().as_bytes() == namespace)
    }

    pub(super) fn namespace(self) -> &'static str {
        match self {
            ContentNamespace::None => "",
            ContentNamespace::Client => ns::CLIENT,
            ContentNamespace::Server => ns::SERVER,
            ContentNamespace::Component => ns::COMPONENT,
        }
    }
}

/// The state that stanzas inherit from the stream header. A typical header needs no heap allocation.
#[derive(Debug, Default)]
pub(super) struct Stream {
    pub(super) content_namespace: ContentNamespace,
    /// The stream's `xml:lang` (RFC 6120 §4.7.4).
    pub(super) lang: Option<Box<str>>,
    /// Whether the stream namespace is the default, so that each stanza declares its own (the prefix-free style of RFC
    /// 6120 §4.8.5).
    prefix_free: bool,
    /// The prefix `stream` is bound to the stream's namespace.
    has_stream_prefix: bool,
    /// The other prefixes, with their namespaces.
    other_prefixes: Box<[(Box<str>, Box<str>)]>,
    /// The name of the stream's element, unless it is `stream:stream`.
    custom_tag_name: Option<Box<str>>,
}

impl Stream {
    /// The default namespace of first-level elements, empty for none.
    pub(super) fn default_namespace(&self) -> &'static str {
        if self.prefix_free { ns::STREAM } else { self.content_namespace.namespace() }
    }

    /// The prefixes bound on the header, with their namespaces.
    pub(super) fn prefixes(&self) -> impl ExactSizeIterator<Item = (&str, &str)> {
        // The prefix `stream` is not stored in the list, and comes last.
        let count = self.other_prefixes.len() + usize::from(self.has_stream_prefix);
        (0..count).map(move |index| match self.other_prefixes.get(index) {
            Some((prefix, namespace)) => (&**prefix, &**namespace),
            None => ("stream", ns::STREAM),
        })
    }

    /// Whether the complete tag `tag` is the end tag of the stream element.
    pub(super) fn is_closing_tag(&self, tag: &[u8]) -> bool {
        let name = self.custom_tag_name.as_deref().unwrap_or("stream:stream");
        let after = tag.strip_prefix(b"</").and_then(|tag| tag.strip_prefix(name.as_bytes()));
        after.is_some_and(|after| after[leading_whitespace_len(after)..] == *b">")
    }

    /// Reads a stream's start tag. `namespace` is the element's namespace, and `scope` holds its declarations.
    pub(super) fn open(
        tag: &Tag,
        namespace: &[u8],
        scope: &Scope,
        bytes: &[u8],
    ) -> Result<(Self, StreamHeader), ScanError> {
        check_stream_name(tag, namespace, bytes)?;
        let no_parent = Stream::default();
        let default = scope.default_namespace(bytes, &no_parent);
        let prefix_free = default == ns::STREAM.as_bytes();
        let content_namespace = match ContentNamespace::from_namespace(default) {
            Some(content_namespace) => content_namespace,
            // The stanzas' namespace is not known yet. Assume a client, because servers always declare it in the
            // header.
            None if prefix_free => ContentNamespace::Client,
            None => return Err(ScanError::InvalidNamespace),
        };
        let mut stream = Self { content_namespace, prefix_free, ..Self::default() };
        let header = stream.read_header_attributes(tag, bytes)?;
        stream.check_inherited_size(&header)?;
        stream.lang = header.lang.as_deref().map(Into::into);
        let name = as_text(tag.name.span.slice(bytes))?;
        if name != "stream:stream" {
            stream.custom_tag_name = Some(name.into());
        }
        Ok((stream, header))
    }

    /// Records the prefixes that the stream's start tag declares, and returns its other attributes.
    fn read_header_attributes(&mut self, tag: &Tag, bytes: &[u8]) -> Result<StreamHeader, ScanError> {
        let mut header =
            StreamHeader { content_namespace: self.content_namespace.namespace().into(), ..StreamHeader::default() };
        let mut other_prefixes = Vec::new();
        for attribute in &tag.attributes {
            let value = attribute.unescaped(bytes)?.into_owned();
            match (attribute.role, attribute.name.span.slice(bytes)) {
                (AttributeRole::DeclaresPrefix, b"xmlns:stream") if value == ns::STREAM => {
                    self.has_stream_prefix = true;
                }
                (AttributeRole::DeclaresPrefix, _) => {
                    let prefix = as_text(attribute.name.local(bytes))?;
                    other_prefixes.push((prefix.into(), value.into()));
                }
                (AttributeRole::Attribute, b"to") => header.to = Some(value),
                (AttributeRole::Attribute, b"from") => header.from = Some(value),
                (AttributeRole::Attribute, b"id") => header.id = Some(value),
                (AttributeRole::Attribute, b"version") => header.version = Some(value),
                (AttributeRole::Attribute, b"xml:lang") => header.lang = Some(value),
                (AttributeRole::Attribute | AttributeRole::DeclaresDefault, _) => {}
            }
        }
        self.other_prefixes = other_prefixes.into();
        Ok(header)
    }

    /// Limits the header's prefixes and language, which are copied into stanzas.
    fn check_inherited_size(&self, header: &StreamHeader) -> Result<(), ScanError> {
        let prefix_bytes: usize =
            self.other_prefixes.iter().map(|(prefix, namespace)| prefix.len() + namespace.len()).sum();
        let lang_bytes = header.lang.as_ref().map_or(0, String::len);
        if self.prefixes().len() > HEADER_PREFIXES_MAX || prefix_bytes + lang_bytes > INHERITED_HEADER_BYTES_MAX {
            return Err(ScanError::Limit("bytes of the header's prefixes and language"));
        }
        Ok(())
    }
}

/// Checks that the first tag opens a `stream` element in the stream namespace.
fn check_stream_name(tag: &Tag, namespace: &[u8], bytes: &[u8]) -> Result<(), ScanError> {
    let is_named_stream = tag.name.local(bytes) == b"stream";
    if namespace != ns::STREAM.as_bytes() {
        let lacks_prefix = is_named_stream && ContentNamespace::from_namespace(namespace).is_some();
        return Err(if lacks_prefix { ScanError::BadNamespacePrefix } else { ScanError::InvalidNamespace });
    }
    if !is_named_stream || tag.is_self_closing {
        return Err(ScanError::BadFormat("the first element is not <stream:stream>"));
    }
    Ok(())
}

/// Reads the XML declaration at the front of `bytes`, which starts with `<?`, and returns its length (XML 1.0 §2.8), or
/// `Ok(None)` if it is incomplete. Each call rescans from the start, and [`DECLARATION_BYTES_MAX`] bounds that cost.
pub(super) fn read_declaration(bytes: &[u8]) -> Result<Option<usize>, ScanError> {
    let length = bytes.len().min(DECLARATION_START.len());
    // A declaration begins with `<?xml` and white space. Only the bytes that have arrived are compared.
    let has_other_name = bytes[..length] != DECLARATION_START[..length];
    let has_longer_name = bytes.get(length).is_some_and(|&byte| !is_space(byte));
    if has_other_name || has_longer_name {
        return Err(ScanError::Restricted("a processing instruction"));
    }
    let within = &bytes[..bytes.len().min(DECLARATION_BYTES_MAX)];
    match memchr::memmem::find(within, b"?>") {
        Some(end) => {
            check_declaration(&bytes[length..end])?;
            Ok(Some(end + "?>".len()))
        }
        None if within.len() == DECLARATION_BYTES_MAX => Err(ScanError::Limit("bytes of the XML declaration")),
        None => Ok(None),
    }
}

/// Checks the text between `<?xml` and `?>`.
fn check_declaration(inside: &[u8]) -> Result<(), ScanError> {
    const MALFORMED: ScanError = ScanError::NotWellFormed("the XML declaration is malformed");
    let (version, mut rest) = pseudo_attribute(inside, b"version").ok_or(MALFORMED)?;
    if version != b"1.0" {
        return Err(ScanError::NotWellFormed("the version of XML is not 1.0"));
    }
    if let Some((encoding, after)) = pseudo_attribute(rest, b"encoding") {
        if !encoding.eq_ignore_ascii_case(b"UTF-8") {
            return Err(ScanError::Encoding);
        }
        rest = after;
    }
    if let Some((standalone, after)) = pseudo_attribute(rest, b"standalone") {
        if standalone != b"yes" && standalone != b"no" {
            return Err(MALFORMED);
        }
        rest = after;
    }
    if leading_whitespace_len(rest) == rest.len() { Ok(()) } else { Err(MALFORMED) }
}

/// Splits ` name = "value"` off the front of `bytes`. Returns the value and the bytes after its closing quote.
fn pseudo_attribute<'a>(bytes: &'a [u8], name: &[u8]) -> Option<(&'a [u8], &'a [u8])> {
    let trim = |bytes: &'a [u8]| &bytes[leading_whitespace_len(bytes)..];
    if leading_whitespace_len(bytes) == 0 {
        return None;
    }
    let after_name = trim(bytes).strip_prefix(name)?;
    let after_equals = trim(after_name).strip_prefix(b"=")?;
    let (&quote, after_quote) = trim(after_equals).split_first()?;
    if quote != b'\'' && quote != b'"' {
        return None;
    }
    let end = memchr::memchr(quote, after_quote)?;
    Some((&after_quote[..end], &after_quote[end + 1..]))
}

/// The size limit for the header's language and prefix declarations, because they are copied into stanzas.
const INHERITED_HEADER_BYTES_MAX: usize = 512;
/// The scanner tracks the header prefixes that a stanza uses in a 64-bit mask.
const HEADER_PREFIXES_MAX: usize = 64;
const DECLARATION_START: &[u8] = b"<?xml";
const DECLARATION_BYTES_MAX: usize = 256;
