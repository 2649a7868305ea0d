//! Converts between an XML stream and a series of separate XML documents, as WebSocket (RFC 7395) and BOSH (XEP-0206)
//! carry them.
//!
//! This module only finds where elements begin and end. The [scanner](crate::scan) still checks every byte of the
//! stream.

use memchr::{memchr, memmem};

use crate::stream_error::StreamCondition;
use crate::{Element, StreamError, escape_into, ns};

/// The WebSocket subprotocol (RFC 7395 §3.1).
pub const SUBPROTOCOL: &str = "xmpp";
/// The end tag of a stream.
pub const STREAM_END: &[u8] = b"</stream:stream>";
/// The WebSocket message that replaces the stream's end tag. Strophe.js compares this text literally, including its
/// quotes and spaces.
pub const CLOSE: &[u8] = b"<close xmlns=\"urn:ietf:params:xml:ns:xmpp-framing\" />";

const STREAM_START: &[u8] = b"<stream:stream";
const CDATA_END: &[u8] = b"]]>";

/// A top-level part of a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part<'a> {
    /// The stream's start tag, without its name and closing bracket.
    Open(&'a [u8]),
    /// A first-level element.
    Element(&'a [u8]),
    /// Whitespace between elements: a keepalive.
    Whitespace,
    /// The stream's end tag.
    Close,
}

/// Takes the next part from a stream that Vesta's own code has written. `None` if `stream` holds no complete part.
pub fn next_part<'a>(stream: &mut &'a [u8]) -> Option<Part<'a>> {
    let trimmed = stream.trim_ascii_start();
    if trimmed.len() < stream.len() {
        *stream = trimmed;
        return Some(Part::Whitespace);
    }
    let bytes = without_declaration(stream);
    let (part, length) = if bytes.starts_with(STREAM_END) {
        (Part::Close, STREAM_END.len())
    } else if bytes.starts_with(STREAM_START) {
        let length = tag_length(bytes)?;
        (Part::Open(&bytes[STREAM_START.len()..length - 1]), length)
    } else {
        let length = element_length(bytes)?;
        (Part::Element(&bytes[..length]), length)
    };
    *stream = &bytes[length..];
    Some(part)
}

impl Part<'_> {
    /// Appends the part as a document that declares all its namespaces. Whitespace appends nothing.
    pub fn write_document(&self, out: &mut Vec<u8>) {
        match *self {
            Part::Open(_) => self.open_element().write(out, ""),
            Part::Element(element) => write_with_namespaces(element, out),
            Part::Whitespace => {}
            Part::Close => out.extend_from_slice(CLOSE),
        }
    }

    /// The `<open/>` element that replaces a [`Part::Open`], with the attributes of the stream header.
    fn open_element(&self) -> Element {
        let mut open = Element::new(ns::FRAMING, "open");
        let Some(header) = self.header() else { return open };
        for (name, value) in header_attributes(&header) {
            match name {
                "xml:lang" => open.set_namespaced(ns::XML, "lang", value),
                _ => open.set(name, value),
            }
        }
        open
    }

    /// The attributes of a [`Part::Open`], as an element.
    pub fn header(&self) -> Option<Element> {
        let Part::Open(attributes) = self else { return None };
        Element::parse(&[b"<header", *attributes, b"/>"].concat()).ok()
    }
}

/// Converts a WebSocket message to XML stream bytes, and appends them to `stream`.
///
/// # Errors
/// The message is not exactly one element, or is an `<open/>` in the wrong namespace (RFC 7395 §3.3).
pub fn read_message(message: &[u8], stream: &mut Vec<u8>) -> Result<(), StreamError> {
    let message = without_declaration(message.trim_ascii());
    if message.is_empty() {
        // An empty message becomes a whitespace keepalive.
        stream.push(b' ');
        return Ok(());
    }
    if message.starts_with(STREAM_START) {
        return Err(invalid_namespace_error());
    }
    if element_length(message) != Some(message.len()) {
        return Err(not_one_element_error());
    }
    match tag_name(message) {
        b"open" | b"close" => {
            let element = Element::parse(message).map_err(|_| not_one_element_error())?;
            match (element.namespace(), element.name()) {
                (ns::FRAMING, "open") => write_stream_start(header_attributes(&element), stream),
                (ns::FRAMING, _) => stream.extend_from_slice(STREAM_END),
                _ => return Err(invalid_namespace_error()),
            }
        }
        _ => stream.extend_from_slice(message),
    }
    Ok(())
}

fn invalid_namespace_error() -> StreamError {
    StreamError::new(StreamCondition::InvalidNamespace)
        .with_text(format!("a stream over WebSocket begins with <open xmlns='{}'/>", ns::FRAMING))
}

fn not_one_element_error() -> StreamError {
    StreamError::new(StreamCondition::NotWellFormed)
        .with_text("Each WebSocket message must be exactly one XML element.")
}

/// The attributes of `element` that belong on a stream header (RFC 6120 §4.7).
pub fn header_attributes(element: &Element) -> impl Iterator<Item = (&'static str, &str)> {
    let plain = ["from", "to", "id", "version"].into_iter().filter_map(|name| Some((name, element.attribute(name)?)));
    let language = element.attribute_namespaced(ns::XML, "lang").map(|lang| ("xml:lang", lang));
    plain.chain(language)
}

/// Appends the start tag of a stream between a client and a server.
pub fn write_stream_start<'a>(attributes: impl IntoIterator<Item = (&'static str, &'a str)>, out: &mut Vec<u8>) {
    out.extend_from_slice(STREAM_START);
    for (name, value) in [("xmlns", ns::CLIENT), ("xmlns:stream", ns::STREAM)].into_iter().chain(attributes) {
        write_attribute(name, value, out);
    }
    out.push(b'>');
}

/// `bytes` without a leading XML declaration.
pub fn without_declaration(bytes: &[u8]) -> &[u8] {
    if bytes.starts_with(b"<?xml")
        && let Some(end) = memmem::find(bytes, b"?>")
    {
        return bytes[end + b"?>".len()..].trim_ascii_start();
    }
    bytes
}

/// The length of the element at the start of `bytes`. `None` if there is none, or if it is incomplete.
pub fn element_length(bytes: &[u8]) -> Option<usize> {
    let mut at = 0;
    let mut depth = 0usize;
    loop {
        let rest = &bytes[at..];
        match rest {
            // A CDATA section, which may contain `<` and `>`.
            [b'<', b'!', b'[', ..] if depth > 0 => at += memmem::find(rest, CDATA_END)? + CDATA_END.len(),
            // Skip comments and processing instructions here, because the scanner rejects them later.
            [b'<', b'!' | b'?', ..] if depth > 0 => at += memchr(b'>', rest)? + 1,
            // An end tag.
            [b'<', b'/', ..] => {
                depth = depth.checked_sub(1)?;
                at += memchr(b'>', rest)? + 1;
            }
            // A start tag.
            [b'<', ..] => {
                let length = tag_length(rest)?;
                let is_self_closing = rest[length - 2] == b'/';
                if !is_self_closing {
                    depth += 1;
                }
                at += length;
            }
            _ => return None,
        }
        if depth == 0 {
            return Some(at);
        }
        // Skip the text before the next tag.
        at += memchr(b'<', &bytes[at..])?;
    }
}

/// The length of the tag at the start of `bytes`, if it is complete. Attribute values may contain `>`.
pub fn tag_length(bytes: &[u8]) -> Option<usize> {
    let mut at = 1;
    loop {
        at += memchr::memchr3(b'>', b'\'', b'"', bytes.get(at..)?)?;
        if bytes[at] == b'>' {
            return Some(at + 1);
        }
        // Skip the attribute value and both of its quotes.
        at += memchr(bytes[at], &bytes[at + 1..])? + 2;
    }
}

/// The name in the start tag of `element`, including any prefix.
fn tag_name(element: &[u8]) -> &[u8] {
    let is_end = |byte: &u8| byte.is_ascii_whitespace() || matches!(byte, b'/' | b'>');
    element[1..].split(is_end).next().unwrap_or_default()
}

/// Appends `element` with the namespace declaration that it would otherwise inherit from the stream header.
fn write_with_namespaces(element: &[u8], out: &mut Vec<u8>) {
    let name = tag_name(element);
    let (start, rest) = element.split_at(1 + name.len());
    out.extend_from_slice(start);
    if name.starts_with(b"stream:") {
        write_attribute("xmlns:stream", ns::STREAM, out);
    } else if !declares_default_namespace(rest) {
        out.extend_from_slice(b" xmlns='jabber:client'");
    }
    out.extend_from_slice(rest);
}

/// Whether a start tag has the attribute `xmlns`. `attributes` begins after the name of the element.
fn declares_default_namespace(mut attributes: &[u8]) -> bool {
    // Go from one attribute value's opening quote to the next, until the tag ends.
    while let Some(at) = memchr::memchr3(b'>', b'\'', b'"', attributes) {
        let delimiter = attributes[at];
        if delimiter == b'>' {
            break;
        }
        let name = attributes[..at].trim_ascii().strip_suffix(b"=");
        if name.is_some_and(|name| name.trim_ascii() == b"xmlns") {
            return true;
        }
        let after_opening_quote = &attributes[at + 1..];
        let Some(closing_quote) = memchr(delimiter, after_opening_quote) else { break };
        attributes = &after_opening_quote[closing_quote + 1..];
    }
    false
}

/// Appends ` name='value'`, with the value escaped.
pub fn write_attribute(name: &str, value: &str, out: &mut Vec<u8>) {
    out.push(b' ');
    out.extend_from_slice(name.as_bytes());
    out.extend_from_slice(b"='");
    escape_into(out, value);
    out.push(b'\'');
}

#[cfg(test)]
mod tests {
    use super::*;

    fn split_into_documents(mut stream: &[u8]) -> Vec<String> {
        let write = |part: Part<'_>| {
            let mut out = Vec::new();
            part.write_document(&mut out);
            String::from_utf8(out).unwrap()
        };
        std::iter::from_fn(|| next_part(&mut stream)).map(write).collect()
    }

    fn message_to_stream(message: &str) -> Result<String, StreamCondition> {
        let mut stream = Vec::new();
        read_message(message.as_bytes(), &mut stream).map_err(|error| error.condition)?;
        Ok(String::from_utf8(stream).unwrap())
    }

    #[test]
    fn each_part_of_a_stream_becomes_a_document_with_its_namespaces() {
        let stream = b"<?xml version='1.0'?><stream:stream xmlns='jabber:client' \
            xmlns:stream='http://etherx.jabber.org/streams' from='a' xml:lang='en'><stream:features/> \
            <message id=\"> xmlns='\"><body><![CDATA[</message>]]></body></message><r xmlns='urn:xmpp:sm:3'/></stream:stream>";
        let documents = split_into_documents(stream);
        let open = Element::parse(documents[0].as_bytes()).unwrap();
        assert!(open.is(ns::FRAMING, "open"));
        assert_eq!(header_attributes(&open).collect::<Vec<_>>(), [("from", "a"), ("xml:lang", "en")]);
        assert_eq!(
            documents[1..],
            [
                "<stream:features xmlns:stream='http://etherx.jabber.org/streams'/>",
                "",
                "<message xmlns='jabber:client' id=\"> xmlns='\"><body><![CDATA[</message>]]></body></message>",
                "<r xmlns='urn:xmpp:sm:3'/>",
                std::str::from_utf8(CLOSE).unwrap(),
            ]
        );
    }

    #[test]
    fn incomplete_element_stays_in_the_stream() {
        let element = b"<a b='>'><a/>text<![CDATA[</a>]]></a>";
        for length in 0..element.len() {
            let mut stream = &element[..length];
            assert_eq!((next_part(&mut stream), stream.len()), (None, length));
        }
        assert_eq!(element_length(element), Some(element.len()));
    }

    #[test]
    fn open_and_close_become_the_stream_tags() {
        let open = message_to_stream(
            "<?xml version='1.0'?>\n<open xmlns='urn:ietf:params:xml:ns:xmpp-framing' to='a&apos;>'/>",
        );
        assert!(open.unwrap().starts_with(
            "<stream:stream xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams' to='a&apos;"
        ));
        assert_eq!(
            message_to_stream("<close xmlns='urn:ietf:params:xml:ns:xmpp-framing'></close>").unwrap(),
            "</stream:stream>"
        );
    }

    #[test]
    fn message_must_be_one_element() {
        for message in ["<a/><b/>", "<a>", "</a>", "text", "<a/>text", "<a b='/>", "<", "<>", "</stream:stream>"] {
            assert_eq!(message_to_stream(message), Err(StreamCondition::NotWellFormed), "{message}");
        }
        for message in ["<open to='a'/>", "<stream:stream to='a'>"] {
            assert_eq!(message_to_stream(message), Err(StreamCondition::InvalidNamespace), "{message}");
        }
    }
}
