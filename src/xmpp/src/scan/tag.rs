//! Parses a start tag (XML 1.0 §3.1) into spans of the input bytes.

use std::borrow::Cow;

use smallvec::SmallVec;

use super::characters::{as_text, check_characters, is_plain_value_byte, leading_whitespace_len, read_name};
use super::{Limits, ScanError, reference};

/// A range of an item's bytes. Items are shorter than 4 GiB: see [`super::scanner`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Span {
    pub(super) start: u32,
    pub(super) end: u32,
}

impl Span {
    pub(super) fn new(start: usize, end: usize) -> Self {
        Self { start: start as u32, end: end as u32 }
    }

    pub(super) fn slice(self, bytes: &[u8]) -> &[u8] {
        &bytes[self.start as usize..self.end as usize]
    }
}

/// A qualified name: `prefix:local` or `local`.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct QName {
    pub(super) span: Span,
    /// The offset of the local name: the start of the name, or the byte after the colon.
    local_start: u32,
}

impl QName {
    pub(super) fn has_prefix(self) -> bool {
        self.local_start > self.span.start
    }

    /// The prefix, or an empty slice if the name has none.
    pub(super) fn prefix(self, bytes: &[u8]) -> &[u8] {
        if !self.has_prefix() {
            return &[];
        }
        let colon = self.local_start - 1;
        Span { start: self.span.start, end: colon }.slice(bytes)
    }

    pub(super) fn local(self, bytes: &[u8]) -> &[u8] {
        self.local_span().slice(bytes)
    }

    pub(super) fn local_span(self) -> Span {
        Span { start: self.local_start, end: self.span.end }
    }
}

/// Distinguishes ordinary attributes from namespace declarations.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum AttributeRole {
    #[default]
    Attribute,
    /// `xmlns='…'`
    DeclaresDefault,
    /// `xmlns:prefix='…'`
    DeclaresPrefix,
}

/// An attribute or a namespace declaration of a start tag.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Attribute {
    pub(super) name: QName,
    pub(super) role: AttributeRole,
    /// The raw value between the quotes.
    pub(super) value: Span,
    /// Whether the value needs no unescaping: it is ASCII, with no references and no white space other than spaces.
    pub(super) needs_no_unescaping: bool,
}

impl Attribute {
    /// Name, equals sign and quoted value, as written.
    pub(super) fn full_span(self) -> Span {
        Span { start: self.name.span.start, end: self.value.end + 1 }
    }

    /// The value, unescaped and normalized.
    pub(super) fn unescaped(self, bytes: &[u8]) -> Result<Cow<'_, str>, ScanError> {
        let raw = self.value.slice(bytes);
        if self.needs_no_unescaping { as_text(raw).map(Cow::Borrowed) } else { reference::unescape(raw) }
    }
}

/// A parsed start tag.
#[derive(Debug, Default)]
pub(super) struct Tag {
    pub(super) name: QName,
    pub(super) attributes: SmallVec<[Attribute; 8]>,
    /// Whether any attribute declares a namespace.
    pub(super) has_declarations: bool,
    /// Whether any attribute other than a declaration has a prefix.
    pub(super) has_prefixed_attribute: bool,
    /// Whether this is an empty-element tag, `<name/>`.
    pub(super) is_self_closing: bool,
}

impl Tag {
    /// Reads the tag whose `<` is at `start`. Returns its end offset, or `Ok(None)` if `bytes` ends first.
    pub(super) fn read(&mut self, bytes: &[u8], start: usize, limits: &Limits) -> Result<Option<usize>, ScanError> {
        self.attributes.clear();
        self.has_declarations = false;
        self.has_prefixed_attribute = false;
        let Some(name) = read_qname(bytes, start + 1, limits)? else { return Ok(None) };
        self.name = name;
        let mut at = name.span.end as usize;
        loop {
            let space = leading_whitespace_len(&bytes[at..]);
            at += space;
            match bytes[at..] {
                [] | [b'/'] => return Ok(None),
                [b'>', ..] => {
                    self.is_self_closing = false;
                    break;
                }
                [b'/', b'>', ..] => {
                    self.is_self_closing = true;
                    break;
                }
                [b'/', ..] => return Err(ScanError::NotWellFormed("/ within a tag")),
                _ if space == 0 => return Err(ScanError::NotWellFormed("no space before an attribute")),
                _ if self.attributes.len() == limits.attributes => return Err(ScanError::Limit("attributes")),
                _ => {}
            }
            let Some(attribute) = read_attribute(bytes, at, limits)? else { return Ok(None) };
            at = attribute.value.end as usize + 1;
            self.push_attribute(attribute);
        }
        self.check_unique_names(bytes)?;
        let tag_close = if self.is_self_closing { "/>" } else { ">" };
        Ok(Some(at + tag_close.len()))
    }

    /// Adds an attribute, and updates the flags that summarize the attributes.
    fn push_attribute(&mut self, attribute: Attribute) {
        match attribute.role {
            AttributeRole::Attribute => self.has_prefixed_attribute |= attribute.name.has_prefix(),
            AttributeRole::DeclaresDefault | AttributeRole::DeclaresPrefix => self.has_declarations = true,
        }
        self.attributes.push(attribute);
    }

    /// Rejects duplicate attribute names. The check is quadratic, bounded by [`Limits::attributes`]. [`super::scope`]
    /// detects the same expanded name under two prefixes.
    fn check_unique_names(&self, bytes: &[u8]) -> Result<(), ScanError> {
        for (at, attribute) in self.attributes.iter().enumerate() {
            let name = attribute.name.span.slice(bytes);
            if self.attributes[..at].iter().any(|other| other.name.span.slice(bytes) == name) {
                return Err(ScanError::NotWellFormed("a duplicate attribute"));
            }
        }
        Ok(())
    }
}

/// Reads the qualified name at `start`. Returns `Ok(None)` if `bytes` ends first.
fn read_qname(bytes: &[u8], start: usize, limits: &Limits) -> Result<Option<QName>, ScanError> {
    let mut local_at = start;
    let Some(mut end) = read_name(bytes, start)? else { return Ok(None) };
    if bytes[end] == b':' {
        local_at = end + 1;
        let Some(local_end) = read_name(bytes, local_at)? else { return Ok(None) };
        end = local_end;
        if bytes[end] == b':' {
            return Err(ScanError::NotWellFormed("a name with two colons"));
        }
    }
    if end - start > limits.name_bytes {
        return Err(ScanError::Limit("bytes of a name"));
    }
    Ok(Some(QName { span: Span::new(start, end), local_start: local_at as u32 }))
}

/// Reads `name = 'value'` at `start`. Returns `Ok(None)` if `bytes` ends first.
fn read_attribute(bytes: &[u8], start: usize, limits: &Limits) -> Result<Option<Attribute>, ScanError> {
    let Some(name) = read_qname(bytes, start, limits)? else { return Ok(None) };
    let mut at = name.span.end as usize;
    at += leading_whitespace_len(&bytes[at..]);
    match bytes.get(at) {
        None => return Ok(None),
        Some(b'=') => at += 1,
        Some(_) => return Err(ScanError::NotWellFormed("an attribute without a value")),
    }
    at += leading_whitespace_len(&bytes[at..]);
    let quote = match bytes.get(at) {
        None => return Ok(None),
        Some(&quote @ (b'\'' | b'"')) => quote,
        Some(_) => return Err(ScanError::NotWellFormed("an attribute's value without quotes")),
    };
    let Some((value, needs_no_unescaping)) = read_value(bytes, at + 1, quote)? else { return Ok(None) };
    let role = match name.prefix(bytes) {
        b"xmlns" => AttributeRole::DeclaresPrefix,
        b"" if name.local(bytes) == b"xmlns" => AttributeRole::DeclaresDefault,
        _ => AttributeRole::Attribute,
    };
    Ok(Some(Attribute { name, role, value, needs_no_unescaping }))
}

/// Reads an attribute value. Returns its span, and whether it needs no unescaping.
fn read_value(bytes: &[u8], start: usize, quote: u8) -> Result<Option<(Span, bool)>, ScanError> {
    let mut at = start;
    let mut is_plain = true;
    loop {
        let Some(plain_length) = bytes[at..].iter().position(|&byte| !is_plain_value_byte(byte)) else {
            return Ok(None);
        };
        let end = at + plain_length;
        match bytes[end] {
            byte if byte == quote => {
                if !is_plain {
                    check_characters(&bytes[start..end])?;
                    reference::check_references(&bytes[start..end])?;
                }
                return Ok(Some((Span::new(start, end), is_plain)));
            }
            b'<' => return Err(ScanError::NotWellFormed("< in an attribute's value")),
            // The other kind of quote is an ordinary character here.
            b'\'' | b'"' => {}
            _ => is_plain = false,
        }
        at = end + 1;
    }
}
