//! Helpers for stream headers (RFC 6120 §4.7) and for building SASL elements.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;

use crate::framing::write_attribute;
use crate::sasl::encode_base64;
use crate::{Element, ns};

/// The attributes of a header that we send.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Header<'a> {
    pub from: Option<&'a str>,
    pub to: Option<&'a str>,
    pub id: Option<&'a str>,
}

impl Header<'_> {
    /// Appends the XML declaration and the start tag of a stream between client and server.
    pub(super) fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(b"<?xml version='1.0'?><stream:stream");
        let attributes = [
            ("xmlns", Some(ns::CLIENT)),
            ("xmlns:stream", Some(ns::STREAM)),
            ("from", self.from),
            ("to", self.to),
            ("id", self.id),
            ("version", Some("1.0")),
            ("xml:lang", Some("en")),
        ];
        for (name, value) in attributes {
            let Some(value) = value else { continue };
            write_attribute(name, value, out);
        }
        out.push(b'>');
    }
}

/// Whether the peer speaks XMPP 1.0 or later. The version is a numeric `major.minor`. A higher major version falls back
/// to ours, and a missing version counts as older than 1.0 (RFC 6120 §4.7.5).
pub(super) fn version_is_supported(version: Option<&str>) -> bool {
    let Some((major, minor)) = version.and_then(|version| version.split_once('.')) else { return false };
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    // The number is not parsed, because it may have any number of digits.
    let is_major_positive = major.bytes().any(|digit| digit != b'0');
    is_number(major) && is_number(minor) && is_major_positive
}

/// Generates an identifier or nonce: 24 printable characters that encode 144 random bits (threat T16).
pub(super) fn random_token(random: &mut dyn FnMut(&mut [u8])) -> String {
    let mut bytes = [0; 18];
    random(&mut bytes);
    URL_SAFE_NO_PAD.encode(bytes)
}

/// Builds `<challenge/>`, `<response/>` or `<success/>` with base64 data. Empty data is omitted.
pub(super) fn sasl_element(name: &str, data: &[u8]) -> Bytes {
    let data = if data.is_empty() { String::new() } else { encode_base64(data) };
    format!("<{name} xmlns='{}'>{data}</{name}>", ns::SASL).into()
}

/// An element of SASL2 whose content is base64 data.
pub(super) fn sasl2_element(name: &str, data: &[u8]) -> Element {
    let element = Element::new(ns::SASL2, name);
    if data.is_empty() { element } else { element.with_text(encode_base64(data)) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_compared_as_numbers() {
        for version in ["1.0", "01.00", "1.1", "2.0", "10.0"] {
            assert!(version_is_supported(Some(version)), "{version:?}");
        }
        for version in
            [None, Some(""), Some("0.9"), Some("0.10"), Some("1"), Some("one.zero"), Some("-1.0"), Some("1.")]
        {
            assert!(!version_is_supported(version), "{version:?}");
        }
    }

    #[test]
    fn token_encodes_the_supplied_random_bytes() {
        assert_eq!(random_token(&mut |bytes: &mut [u8]| bytes.fill(0xFF)), "_".repeat(24));
    }
}
