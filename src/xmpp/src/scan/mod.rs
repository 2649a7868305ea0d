//! A strict, resumable XML stream scanner, and the only validation between a peer's bytes and the rest of the server.
//!
//! [`Scanner`] takes bytes in chunks of any size and yields [`Item`]s: the stream header, stanzas as [`Envelope`]s,
//! other first-level elements as trees, and the end of the stream. It buffers bytes only while an item is incomplete.
//!
//! | file | subject |
//! |---|---|
//! | `scanner` | turns chunks of bytes into items |
//! | `skipping` | continues after a stanza that exceeds a limit |
//! | `walk` | walks one first-level element, token by token |
//! | `token` | finds the end of a token that arrives in chunks |
//! | `tag` | parses a start tag |
//! | `scope` | tracks the namespaces in scope |
//! | `characters`, `reference` | validate characters and references |
//! | `stream` | reads the XML declaration and the stream header |
//! | `stanza` | turns a parsed element into an envelope, or into the stanza error that answers it |
//! | `children` | removes children from a stanza |
//! | `asserted` | strips the children that only a server may add |
//!
//! The design rests on three decisions:
//!
//! - The result, including the error, does not depend on how the bytes are split into chunks, because each token is
//!   validated only once it is complete.
//! - A prefix that only the stream header declares is declared again on each stanza that uses it
//!   ([`Envelope::attributes`]), so every stanza is self-contained.
//! - A stanza whose own name has a prefix loses the prefix if its default namespace is also the content namespace.
//!   Otherwise it is rejected with `bad-namespace-prefix`, because its content would be wrong under the unprefixed
//!   start tag that the envelope writes.

mod asserted;
mod characters;
mod children;
mod reference;
mod scanner;
mod scope;
mod skipping;
mod stanza;
mod stream;
mod tag;
#[cfg(test)]
mod tests;
mod token;
mod walk;

pub use scanner::Scanner;
pub use skipping::{Scanned, SkippingScanner};

use crate::element::{DEPTH_MAX, Element};
use crate::envelope::{Envelope, StanzaType};
use crate::stanza_error::StanzaError;
use crate::stream_error::StreamError;

/// Limits on the XML that a peer may send (threats T2, T5).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The longest first-level element, in bytes.
    pub stanza_bytes: usize,
    /// The maximum nesting depth, not counting the stream element.
    pub depth: usize,
    /// The maximum number of attributes on one element, including namespace declarations.
    pub attributes: usize,
    /// The maximum number of namespace declarations in scope at once, including those of the stream header.
    pub declarations: usize,
    /// The longest element or attribute name, in bytes.
    pub name_bytes: usize,
}

impl Limits {
    /// Before authentication: 10,000 bytes, the minimum that RFC 6120 §13.12 allows.
    pub const BEFORE_AUTHENTICATION: Limits =
        Limits { stanza_bytes: 10_000, depth: 64, attributes: 64, declarations: 32, name_bytes: 256 };
    /// After authentication: 256 KiB.
    pub const AUTHENTICATED: Limits = Limits { stanza_bytes: 256 * 1024, ..Self::BEFORE_AUTHENTICATION };
    /// Limits for rereading a stanza that a server has accepted and may have extended with addresses, a language, the
    /// stream header's declarations, or a wrapping stanza. The owner of the bytes is responsible for limiting their
    /// size.
    pub const REPARSE: Limits = Limits {
        stanza_bytes: u32::MAX as usize,
        depth: DEPTH_MAX,
        attributes: 256,
        declarations: 256,
        ..Self::BEFORE_AUTHENTICATION
    };
}

/// The start tag of a stream (RFC 6120 §4.7).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StreamHeader {
    /// The attribute `to`, unescaped, not prepared.
    pub to: Option<String>,
    /// The attribute `from`, unescaped, not prepared.
    pub from: Option<String>,
    /// The attribute `id`.
    pub id: Option<String>,
    /// The attribute `version`, as written.
    pub version: Option<String>,
    /// The attribute `xml:lang`.
    pub lang: Option<String>,
    /// The stream's content namespace, which is its default namespace. It is `jabber:client` if the default is the
    /// stream namespace (the prefix-free style of RFC 6120 §4.8.5).
    pub content_namespace: String,
}

/// A well-formed first-level element that has a stanza's name but is not a valid stanza. It is answered with an error,
/// and the stream stays open.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RejectedStanza {
    /// The stanza's kind and type, as far as they could be determined.
    pub kind: StanzaType,
    /// The attribute `id`.
    pub id: Option<Box<str>>,
    /// The attribute `to`, if it is a valid JID. It becomes the error's `from`.
    pub to: Option<crate::Jid>,
    /// The error to answer with: `jid-malformed` or `bad-request`.
    pub error: StanzaError,
}

/// A unit of the stream that the scanner yields.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Item {
    /// The stream's start tag.
    Open(StreamHeader),
    /// A stanza in the stream's content namespace.
    Stanza(Envelope),
    /// A stanza with an invalid address or attribute.
    Rejected(RejectedStanza),
    /// Another first-level element: negotiation, stream management.
    Element(Element),
    /// The stream's end tag.
    Close,
}

/// A fatal error in a stream's bytes. The stream is closed with the corresponding [`StreamError`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ScanError {
    /// Not well-formed by XML 1.0 or Namespaces in XML 1.0.
    #[error("the XML is not well-formed: {0}")]
    NotWellFormed(&'static str),
    /// Well-formed XML that XMPP forbids (RFC 6120 §11.1).
    #[error("XMPP does not allow this XML: {0}")]
    Restricted(&'static str),
    /// Bytes that are not UTF-8.
    #[error("the bytes are not UTF-8")]
    Encoding,
    /// One of the [`Limits`] was exceeded.
    #[error("the XML exceeds the limit on {0}")]
    Limit(&'static str),
    /// The stream's namespace is not that of RFC 6120 §4.8.1, or its content namespace is unknown.
    #[error("the stream has a wrong namespace")]
    InvalidNamespace,
    /// Well-formed XML that is not a stream of stanzas.
    #[error("not an XMPP stream: {0}")]
    BadFormat(&'static str),
    /// The stream element lacks its required prefix, or a stanza has a prefix that cannot be removed.
    #[error("a namespace prefix is missing or not supported")]
    BadNamespacePrefix,
    /// A first-level element in the content namespace that is not a stanza.
    #[error("the top-level element is not a stanza")]
    UnsupportedStanzaType,
}

impl ScanError {
    /// An element exceeded [`Limits::stanza_bytes`].
    pub const TOO_LARGE: Self = Self::Limit("bytes of a stanza");
}

impl From<ScanError> for StreamError {
    fn from(error: ScanError) -> Self {
        use crate::stream_error::StreamCondition;
        let condition = match error {
            ScanError::NotWellFormed(_) => StreamCondition::NotWellFormed,
            ScanError::Restricted(_) => StreamCondition::RestrictedXml,
            ScanError::Encoding => StreamCondition::UnsupportedEncoding,
            ScanError::Limit(_) => StreamCondition::PolicyViolation,
            ScanError::InvalidNamespace => StreamCondition::InvalidNamespace,
            ScanError::BadFormat(_) => StreamCondition::BadFormat,
            ScanError::BadNamespacePrefix => StreamCondition::BadNamespacePrefix,
            ScanError::UnsupportedStanzaType => StreamCondition::UnsupportedStanzaType,
        };
        StreamError::new(condition).with_text(error.to_string())
    }
}

/// The former name of [`RejectedStanza`].
#[deprecated(note = "renamed to `RejectedStanza`")]
pub type Rejected = RejectedStanza;
