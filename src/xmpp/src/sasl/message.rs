//! The building blocks of PLAIN and SCRAM messages: base64, names, attributes and the GS2 header (RFC 5801 §4, RFC
//! 5802 §5.1).

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use precis_profiles::OpaqueString;
use precis_profiles::precis_core::profile::PrecisFastInvocation as _;

use super::{ChannelBindingType, SaslCondition};
use crate::Secret;
use crate::jid::is_cheap_to_prepare;

/// Decodes the text of `<auth/>`, `<challenge/>`, `<response/>` or `<success/>`. A single `=` is empty data (RFC
/// 6120 §6.4.2). Decoding is strict, as RFC 6120 §13.9.1 requires: no whitespace, and only canonical padding.
///
/// # Errors
/// [`SaslCondition::IncorrectEncoding`].
pub fn decode_base64(text: &str) -> Result<Vec<u8>, SaslCondition> {
    match text {
        "=" => Ok(Vec::new()),
        text => STANDARD.decode(text).map_err(|_| SaslCondition::IncorrectEncoding),
    }
}

/// Encodes data for a SASL element. Empty data is written as `=`.
pub fn encode_base64(data: &[u8]) -> String {
    if data.is_empty() { "=".into() } else { STANDARD.encode(data) }
}

/// Prepares a typed password with the OpaqueString profile (RFC 8265 §4.2).
///
/// Returns `None` if the password is empty, is not UTF-8, contains a character that the profile forbids, is longer than
/// [`PASSWORD_BYTES_MAX`], or has so many contextual characters that preparing it would be expensive for a server.
pub fn prepare_password(password: &Secret) -> Option<Secret> {
    let text = std::str::from_utf8(password.expose()).ok()?;
    if text.len() > PASSWORD_BYTES_MAX || !is_cheap_to_prepare(text) {
        return None;
    }
    let prepared = OpaqueString::enforce(text).ok()?;
    Some(Secret::from(&*prepared))
}

/// The maximum length of a password in bytes, before preparation.
pub const PASSWORD_BYTES_MAX: usize = 1024;

/// Writes a `saslname`: `,` and `=` are escaped (RFC 5802 §5.1).
pub(super) fn escape_name(name: &str) -> String {
    name.replace('=', "=3D").replace(',', "=2C")
}

/// Reads a `saslname`. Returns `None` if the name is empty or has an `=` that starts neither `=2C` nor `=3D`.
pub(super) fn unescape_name(text: &str) -> Option<String> {
    let mut pieces = text.split('=');
    let mut name = String::from(pieces.next()?);
    for piece in pieces {
        let (escaped, rest) = piece.split_at_checked(2)?;
        name.push(match escaped {
            "2C" => ',',
            "3D" => '=',
            _ => return None,
        });
        name.push_str(rest);
    }
    (!name.is_empty()).then_some(name)
}

/// The client's channel binding flag: the first field of the GS2 header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BindingFlag {
    /// `n`: the client can't bind, or has no type in common with the server.
    Unsupported,
    /// `y`: the client can bind but thinks that the server can't.
    NotOffered,
    /// `p=…`: the channel is bound.
    Bound(ChannelBindingType),
}

impl BindingFlag {
    /// Reads the field. Returns `None` if it is malformed or names an unknown binding type.
    pub(super) fn parse(text: &str) -> Option<Self> {
        match text {
            "n" => Some(BindingFlag::Unsupported),
            "y" => Some(BindingFlag::NotOffered),
            _ => ChannelBindingType::from_name(text.strip_prefix("p=")?).map(BindingFlag::Bound),
        }
    }

    /// The GS2 header without authorization identity.
    pub(super) fn gs2_header(self) -> String {
        match self {
            BindingFlag::Unsupported => "n,,".into(),
            BindingFlag::NotOffered => "y,,".into(),
            BindingFlag::Bound(kind) => format!("p={},,", kind.name()),
        }
    }
}

/// Takes the attribute `name` off the front of `message`. The attributes of SCRAM come in a fixed order.
pub(super) fn take_attribute<'m>(message: &mut &'m str, name: char) -> Option<&'m str> {
    let value = message.strip_prefix(name)?.strip_prefix('=')?;
    let (value, rest) = value.split_once(',').unwrap_or((value, ""));
    *message = rest;
    Some(value)
}

/// Whether `text` is a valid nonce: printable ASCII without a comma (RFC 5802 §7).
pub(super) fn is_nonce(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_graphic() && byte != b',')
}

/// RFC 5802 §5.1: extension attributes are ignored, but must be well-formed.
pub(super) fn are_valid_extensions(text: &str) -> bool {
    text.is_empty() || text.split(',').all(is_attribute)
}

/// Whether `text` has the form of a SCRAM attribute: one letter, `=`, and a value.
fn is_attribute(text: &str) -> bool {
    matches!(text.as_bytes(), [name, b'=', ..] if name.is_ascii_alphabetic())
}

/// XEP-0474 §6.1: the server's offer as the text to hash. Each side builds it from the lists that it sent or received.
/// `binding_types` is empty if the server sent no such list.
pub(super) fn downgrade_hash_input<'o>(
    mechanisms: impl Iterator<Item = &'o str>,
    binding_types: impl Iterator<Item = &'o str>,
) -> String {
    let mechanisms = join_sorted(mechanisms.collect());
    let binding_types = join_sorted(binding_types.collect());
    if binding_types.is_empty() {
        return mechanisms;
    }
    format!("{mechanisms}{LIST_SEPARATOR}{binding_types}")
}

/// Separates the list of mechanisms from the list of channel binding types (XEP-0474 §6.1).
const LIST_SEPARATOR: &str = "\u{1F}";
/// Separates the names within one list.
const NAME_SEPARATOR: &str = "\u{1E}";

fn join_sorted(mut names: Vec<&str>) -> String {
    names.sort_unstable();
    names.join(NAME_SEPARATOR)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sasl::Hash;

    #[test]
    fn base64_is_strict() {
        assert_eq!(decode_base64("AGp1bGlldA=="), Ok(b"\0juliet".to_vec()));
        assert_eq!(decode_base64("="), Ok(Vec::new()));
        for text in ["AGp1bGlldA", "AGp1 bGlldA==", "AGp1bGlldA==\n", "AG=1", "====", "==", "AGp1bGlldB==", "é"] {
            assert_eq!(decode_base64(text), Err(SaslCondition::IncorrectEncoding), "{text:?}");
        }
        assert_eq!(encode_base64(b""), "=");
    }

    #[test]
    fn downgrade_protection_hash_matches_xep_0474_section_6_3() {
        let text = downgrade_hash_input(
            ["SCRAM-SHA-1", "SCRAM-SHA-1-PLUS"].into_iter(),
            ["tls-server-end-point", "tls-exporter"].into_iter(),
        );
        assert_eq!(encode_base64(&Hash::Sha1.compute_digest(text.as_bytes())), "G6k/rBLDqgOhRRaCuuatSDFkJ08=");
        assert_eq!(downgrade_hash_input(["B", "A"].into_iter(), [].into_iter()), "A\u{1E}B");
    }

    #[test]
    fn commas_and_equals_signs_in_names_are_escaped() {
        assert_eq!(escape_name("a=b,c"), "a=3Db=2Cc");
        assert_eq!(unescape_name("a=3Db=2Cc").as_deref(), Some("a=b,c"));
        for text in ["", "a=", "a=2", "a=2c", "a=3d", "=é", "a=20"] {
            assert_eq!(unescape_name(text), None, "{text:?}");
        }
    }

    #[test]
    fn password_is_prepared_with_the_opaque_string_profile() {
        let prepared = |text: &str| {
            let password = prepare_password(&Secret::from(text))?;
            Some(String::from_utf8(password.expose().to_vec()).expect("UTF-8"))
        };
        assert_eq!(prepared("correct horse"), Some("correct horse".into()));
        // RFC 8265 §4.3: other spaces become U+0020, the text is composed, case is kept.
        assert_eq!(prepared("Jack\u{1680}of Diamonds"), Some("Jack of Diamonds".into()));
        assert_eq!(prepared("e\u{301}"), Some("\u{e9}".into()));
        assert_eq!(prepared(""), None);
        assert!(prepared(&"a".repeat(1024)).is_some());
        assert_eq!(prepared(&"a".repeat(1025)), None);
        assert_eq!(prepared(&"\u{660}".repeat(65)), None);
        assert_eq!(prepared("my cat is a \tby"), None);
        assert!(prepare_password(&Secret::new([0xFF])).is_none());
    }
}
