//! Prepares and enforces the three parts of a JID (RFC 7622 §3.2–3.4).
//!
//! **Plain ASCII**, which is nearly all input, never reaches PRECIS or IDNA. One table lists the parts in which each
//! byte is allowed. Text that is already prepared is borrowed, and upper case is mapped to lower case. There is no
//! cache of prepared parts, because a lookup would cost more than this scan.
//!
//! **Other text** goes through the profiles until it no longer changes. As RFC 8264 §7 specifies, it is rejected if it
//! is not stable after three additional rounds. Hence `prepare(prepare(x)) == prepare(x)` for every `x`. The profiles
//! know the characters of Unicode 6.3, the version of IANA's PRECIS tables.
//!
//! Choices that the specifications leave open:
//! - A domainpart is normalized to *one* form: lower-case U-labels without a trailing dot, using the mapping of UTS #46
//!   (non-transitional, so `ß` is preserved). Single labels (`localhost`) and IPv4 addresses are accepted unchanged.
//!   IPv6 addresses need brackets and are put in canonical form. Hyphens in the third and fourth position are accepted,
//!   because such names exist. A label has at most 63 bytes in its DNS encoding. The whole domainpart has the length
//!   limit of RFC 7622, not that of DNS.
//! - A part may contain at most 64 characters whose validity depends on their context (such as Arabic-Indic digits),
//!   because checking them takes quadratic time.
//! - A resourcepart may begin or end with a space. RFC 7622 §3.5 lists that as an error, but the profile does not
//!   forbid it (erratum 4560).
//! - A resourcepart may contain emoji that OpaqueString rejects: see [`super::emoji`].

use std::borrow::Cow;
use std::net::Ipv6Addr;

use idna::uts46::{AsciiDenyList, DnsLength, Hyphens, Uts46};
use precis_profiles::precis_core::profile::PrecisFastInvocation as _;
use precis_profiles::{OpaqueString, UsernameCaseMapped};

use super::emoji;
use super::{JidError, PART_BYTES_MAX, Part};

/// Prepares a localpart: UsernameCaseMapped, without the characters of RFC 7622 §3.3.1.
///
/// # Errors
/// Empty, too long, or a forbidden character.
pub fn prepare_local(text: &str) -> Result<Cow<'_, str>, JidError> {
    if let Some(prepared) = prepare_ascii(text, LOCALPART_BIT) {
        return check_length(prepared, Part::Local);
    }
    apply_until_stable(text, Part::Local, enforce_username)
}

/// A domain, followed by its parent domains from the nearest to the top level.
pub fn domain_and_parents(domain: &str) -> impl Iterator<Item = &str> {
    std::iter::successors(Some(domain), |domain| domain.split_once('.').map(|(_label, parent)| parent))
}

/// Prepares a domainpart: an IP literal, or labels in their Unicode form (RFC 7622 §3.2). A trailing dot is removed.
///
/// # Errors
/// The text is empty, too long, or not a domain name.
pub fn prepare_domain(text: &str) -> Result<Cow<'_, str>, JidError> {
    if let Some(address) = text.strip_prefix('[').and_then(|text| text.strip_suffix(']')) {
        let address: Ipv6Addr = address.parse().map_err(|_| JidError::Forbidden(Part::Domain))?;
        return Ok(format!("[{address}]").into());
    }
    match prepare_ascii(text.strip_suffix('.').unwrap_or(text), DOMAINPART_BIT) {
        Some(name) if name.is_empty() || are_plain_labels(&name) => check_length(name, Part::Domain),
        _ => apply_until_stable(text, Part::Domain, to_unicode_labels),
    }
}

/// Prepares a resourcepart with OpaqueString (RFC 7622 §3.4), leaving emoji unchanged.
///
/// # Errors
/// The text is empty, too long, or contains a forbidden character.
pub fn prepare_resource(text: &str) -> Result<Cow<'_, str>, JidError> {
    match prepare_ascii(text, RESOURCEPART_BIT) {
        Some(prepared) => check_length(prepared, Part::Resource),
        None => apply_until_stable(text, Part::Resource, enforce_opaque_string_keeping_emoji),
    }
}

/// The fast path: returns plain ASCII unchanged or lowercased. Returns `None` if a character is outside `class` in both
/// forms.
fn prepare_ascii(text: &str, class: u8) -> Option<Cow<'_, str>> {
    if text.bytes().all(|byte| is_in_class(byte, class)) {
        return Some(text.into());
    }
    if text.bytes().all(|byte| is_in_class(byte.to_ascii_lowercase(), class)) {
        return Some(text.to_ascii_lowercase().into());
    }
    None
}

/// Applies `profile` until it changes nothing: once, and at most three times more (RFC 8264 §7).
fn apply_until_stable<'t>(
    text: &str,
    part: Part,
    profile: impl Fn(&str) -> Option<String>,
) -> Result<Cow<'t, str>, JidError> {
    // Preparation shrinks a character to no less than a third of its bytes (full-width forms), so longer text would
    // still be too long.
    if text.len() > 3 * PART_BYTES_MAX {
        return Err(JidError::TooLong(part));
    }
    // Normalisation can introduce contextual characters, so each round counts them.
    let apply = |text: &str| {
        if !is_cheap_to_prepare(text) {
            return Err(JidError::Forbidden(part));
        }
        profile(text).ok_or(JidError::Forbidden(part))
    };
    let mut prepared = apply(text)?;
    for _ in 0..3 {
        let next_round = apply(&prepared)?;
        if next_round == prepared {
            return check_length(prepared.into(), part);
        }
        prepared = next_round;
    }
    Err(JidError::Forbidden(part))
}

/// Whether a PRECIS profile can process `text` quickly. A profile rescans the whole text for each contextual character.
pub(crate) fn is_cheap_to_prepare(text: &str) -> bool {
    text.chars().filter(|&character| is_contextual(character)).nth(CONTEXTUAL_CHARS_MAX).is_none()
}

/// Whether a character is allowed only in certain contexts (RFC 5892 appendix A).
fn is_contextual(character: char) -> bool {
    matches!(
        character,
        '\u{B7}'
            | '\u{375}'
            | '\u{5F3}'..='\u{5F4}'
            | '\u{660}'..='\u{669}'
            | '\u{6F0}'..='\u{6F9}'
            | '\u{200C}'..='\u{200D}'
            | '\u{30FB}'
    )
}

fn check_length(text: Cow<'_, str>, part: Part) -> Result<Cow<'_, str>, JidError> {
    match text.len() {
        0 => Err(JidError::Empty(part)),
        1..=PART_BYTES_MAX => Ok(text),
        _ => Err(JidError::TooLong(part)),
    }
}

/// Whether every label is a valid letter-digit-hyphen label, and none is an A-label (`xn--`), which must be decoded
/// first.
fn are_plain_labels(name: &str) -> bool {
    name.split('.').all(|label| is_label(label) && !label.starts_with("xn--"))
}

fn is_label(label: &str) -> bool {
    (1..=LABEL_BYTES_MAX).contains(&label.len()) && !label.starts_with('-') && !label.ends_with('-')
}

/// Applies UsernameCaseMapped, and rejects the ASCII characters that a localpart must not contain.
fn enforce_username(text: &str) -> Option<String> {
    let prepared = UsernameCaseMapped::enforce(text).ok()?;
    // Check after enforcement, because the width mapping turns U+FF20 into a plain `@`.
    let has_forbidden_byte = prepared.bytes().any(|byte| byte.is_ascii() && !is_in_class(byte, LOCALPART_BIT));
    if has_forbidden_byte { None } else { Some(prepared.into_owned()) }
}

/// Converts a domain name to its Unicode form.
fn to_unicode_labels(text: &str) -> Option<String> {
    let (name, outcome) = Uts46::new().to_unicode(text.as_bytes(), AsciiDenyList::STD3, Hyphens::CheckFirstLast);
    outcome.ok()?;
    let name = name.strip_suffix('.').unwrap_or(&name);
    let ascii_name =
        Uts46::new().to_ascii(name.as_bytes(), AsciiDenyList::STD3, Hyphens::CheckFirstLast, DnsLength::Ignore).ok()?;
    ascii_name.split('.').all(is_label).then(|| name.to_owned())
}

/// Applies OpaqueString to the text between emoji, and copies the emoji unchanged.
fn enforce_opaque_string_keeping_emoji(text: &str) -> Option<String> {
    let mut prepared = String::with_capacity(text.len());
    let mut rest = text;
    while !rest.is_empty() {
        let (plain, emoji, after) = emoji::split_at_first_emoji(rest);
        if !plain.is_empty() {
            prepared.push_str(&OpaqueString::enforce(plain).ok()?);
        }
        prepared.push_str(emoji);
        rest = after;
    }
    Some(prepared)
}

/// Maximum number of [contextual](is_contextual) characters in a part. It is far more than any real name has, and low
/// enough that no address is expensive to check.
const CONTEXTUAL_CHARS_MAX: usize = 64;

/// The longest label, in bytes (RFC 1035 §2.3.4).
const LABEL_BYTES_MAX: usize = 63;

const LOCALPART_BIT: u8 = 1;
const DOMAINPART_BIT: u8 = 2;
const RESOURCEPART_BIT: u8 = 4;

/// For each ASCII byte, the parts of a prepared JID in which it is allowed.
static ALLOWED_PARTS_BY_BYTE: [u8; 128] = build_allowed_parts_table();

fn is_in_class(byte: u8, class: u8) -> bool {
    ALLOWED_PARTS_BY_BYTE.get(usize::from(byte)).is_some_and(|classes| classes & class != 0)
}

const fn build_allowed_parts_table() -> [u8; 128] {
    let mut classes = [0; 128];
    let mut byte = b' ';
    while byte < 0x7F {
        classes[byte as usize] |= RESOURCEPART_BIT;
        if !matches!(byte, b' ' | b'"' | b'&' | b'\'' | b'/' | b':' | b'<' | b'>' | b'@' | b'A'..=b'Z') {
            classes[byte as usize] |= LOCALPART_BIT;
        }
        if matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.') {
            classes[byte as usize] |= DOMAINPART_BIT;
        }
        byte += 1;
    }
    classes
}
