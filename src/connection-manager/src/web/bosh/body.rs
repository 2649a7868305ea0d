//! The `<body/>` that wraps each BOSH request and response.

use bytes::Bytes;
use vesta_xmpp::framing::{element_length, tag_length, without_declaration, write_attribute};
use vesta_xmpp::{Element, ns};

/// The maximum length of a request's `<body>` start tag.
const START_TAG_BYTES_MAX: usize = 4096;
/// The largest request id (XEP-0124 §14.1).
const RID_MAX: u64 = (1 << 53) - 1;

/// A parsed BOSH request.
#[derive(Debug)]
pub(crate) struct Body {
    /// The element without its children.
    pub(super) start_tag: Element,
    pub(crate) rid: u64,
    /// The children as raw XML. The stream's scanner validates them.
    pub(super) payload: Bytes,
}

impl Body {
    /// Parses a complete request. Returns `None` unless it is exactly one `<body/>` with a valid `rid`.
    pub(crate) fn parse(request: &Bytes) -> Option<Self> {
        let bytes = without_declaration(request.trim_ascii());
        if element_length(bytes)? != bytes.len() {
            return None;
        }
        let (tag, rest) = bytes.split_at(start_tag_length(bytes)?);
        // The end tag begins at the last `<`. After an empty-element tag, `rest` is empty.
        let end_tag_offset = rest.iter().rposition(|byte| *byte == b'<').unwrap_or(0);
        let (payload, end_tag) = rest.split_at(end_tag_offset);
        let start_tag = Element::parse(&[tag, end_tag].concat()).ok()?;
        if !start_tag.is(ns::HTTP_BIND, "body") {
            return None;
        }
        let rid = start_tag.attribute("rid")?.parse().ok().filter(|rid| *rid <= RID_MAX)?;
        Some(Self { start_tag, rid, payload: request.slice_ref(payload) })
    }

    /// Extracts the session id from the first bytes of an incomplete request.
    pub(crate) fn peek_session_id(beginning: &[u8]) -> Option<String> {
        let bytes = without_declaration(beginning.trim_ascii_start());
        // Rewrite the start tag as an empty element, so that it can be parsed on its own.
        let tag = bytes[..start_tag_length(bytes)?].strip_suffix(b">")?;
        let empty = [tag.strip_suffix(b"/").unwrap_or(tag), b"/>"].concat();
        Some(Element::parse(&empty).ok()?.attribute("sid")?.to_owned())
    }

    pub(crate) fn attribute(&self, name: &str) -> Option<&str> {
        self.start_tag.attribute(name)
    }

    pub(super) fn numeric_attribute(&self, name: &str) -> Option<u64> {
        self.attribute(name)?.parse().ok()
    }

    /// Whether the request asks for a stream restart (XEP-0206 §5).
    pub(super) fn is_restart(&self) -> bool {
        matches!(self.start_tag.attribute_namespaced(ns::XBOSH, "restart"), Some("true" | "1"))
    }
}

/// The length of the start tag at the beginning of `bytes`. `None` if the tag is incomplete or too long.
fn start_tag_length(bytes: &[u8]) -> Option<usize> {
    tag_length(bytes).filter(|length| *length <= START_TAG_BYTES_MAX)
}

/// The terminal binding conditions (XEP-0124 §17.2).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Condition {
    BadRequest,
    HostUnknown,
    ImproperAddressing,
    ItemNotFound,
    PolicyViolation,
    RemoteConnectionFailed,
    RemoteStreamError,
}

impl Condition {
    pub(super) fn name(self) -> &'static str {
        match self {
            Condition::BadRequest => "bad-request",
            Condition::HostUnknown => "host-unknown",
            Condition::ImproperAddressing => "improper-addressing",
            Condition::ItemNotFound => "item-not-found",
            Condition::PolicyViolation => "policy-violation",
            Condition::RemoteConnectionFailed => "remote-connection-failed",
            Condition::RemoteStreamError => "remote-stream-error",
        }
    }

    pub(crate) fn to_response(self) -> Bytes {
        build_response([("type", "terminate"), ("condition", self.name())], &[])
    }
}

const BODY_END_TAG: &[u8] = b"</body>";

/// Returns the payload of a body built by [`build_response`], given the payload's length.
pub(super) fn payload_of(response: &Bytes, length: usize) -> Bytes {
    let end = response.len() - BODY_END_TAG.len();
    response.slice(end - length..end)
}

/// Serializes a `<body/>` with these attributes around `payload`.
pub(super) fn build_response<'a>(attributes: impl IntoIterator<Item = (&'a str, &'a str)>, payload: &[u8]) -> Bytes {
    let mut out = Vec::with_capacity(payload.len() + 128);
    out.extend_from_slice(b"<body");
    write_attribute("xmlns", ns::HTTP_BIND, &mut out);
    for (name, value) in attributes {
        write_attribute(name, value, &mut out);
    }
    // XEP-0206 §4, §7: stream features and stream errors need the `stream` prefix declared.
    if str::from_utf8(payload).is_ok_and(|payload| payload.contains("<stream:")) {
        write_attribute("xmlns:stream", ns::STREAM, &mut out);
    }
    for part in [b">", payload, BODY_END_TAG] {
        out.extend_from_slice(part);
    }
    out.into()
}
