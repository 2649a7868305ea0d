//! Validates character and entity references (XML 1.0 §4.1) on input, and resolves them when a value is needed.
//!
//! RFC 6120 §11.1 allows only the five predefined entities. There is no DTD that could define others.

use std::borrow::Cow;

use memchr::memchr;

use super::ScanError;
use super::characters::{as_text, check_name, is_name_byte, is_xml_character};

/// Checks every reference in `text`.
pub(super) fn check_references(text: &[u8]) -> Result<(), ScanError> {
    let mut rest = text;
    while let Some(at) = memchr(b'&', rest) {
        let (_, length) = resolve_reference(&rest[at..])?;
        rest = &rest[at + length..];
    }
    Ok(())
}

/// Returns an attribute's value with line endings normalized (§2.11), then white space normalized (XML 1.0 §3.3.3) and
/// references resolved. `raw` is the text between the quotes.
pub(super) fn unescape(raw: &[u8]) -> Result<Cow<'_, str>, ScanError> {
    let text = as_text(raw)?;
    if !raw.iter().any(|byte| matches!(byte, b'&' | b'\t' | b'\r' | b'\n')) {
        return Ok(Cow::Borrowed(text));
    }
    let mut value = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(at) = rest.find(['&', '\t', '\r', '\n']) {
        value.push_str(&rest[..at]);
        rest = &rest[at..];
        let (character, length) = match rest.as_bytes() {
            [b'&', ..] => resolve_reference(rest.as_bytes())?,
            [b'\r', b'\n', ..] => (' ', 2),
            _ => (' ', 1),
        };
        value.push(character);
        rest = &rest[length..];
    }
    value.push_str(rest);
    Ok(Cow::Owned(value))
}

/// The character that the reference at the front of `text` stands for, and the reference's length in bytes.
fn resolve_reference(text: &[u8]) -> Result<(char, usize), ScanError> {
    const MALFORMED: ScanError = ScanError::NotWellFormed("an unescaped &");
    let end = memchr(b';', text).ok_or(MALFORMED)?;
    let name = &text[1..end];
    let character = match name {
        b"lt" => '<',
        b"gt" => '>',
        b"amp" => '&',
        b"apos" => '\'',
        b"quot" => '"',
        [b'#', b'x', digits @ ..] => parse_character_code(digits, 16)?,
        [b'#', digits @ ..] => parse_character_code(digits, 10)?,
        // A well-formed reference to another entity gets a different error from a malformed one.
        _ if name.iter().all(|&byte| is_name_byte(byte) || byte == b':') => {
            name.split(|&byte| byte == b':').try_for_each(check_name)?;
            return Err(ScanError::Restricted("an entity that is not predefined"));
        }
        _ => return Err(MALFORMED),
    };
    Ok((character, end + 1))
}

fn parse_character_code(digits: &[u8], radix: u32) -> Result<char, ScanError> {
    const MALFORMED: ScanError = ScanError::NotWellFormed("a character reference without a number");
    const ILLEGAL_CHARACTER: ScanError =
        ScanError::NotWellFormed("a reference to a character that is not allowed in XML");
    if digits.is_empty() {
        return Err(MALFORMED);
    }
    let mut number: u32 = 0;
    for &digit in digits {
        let digit = char::from(digit).to_digit(radix).ok_or(MALFORMED)?;
        // There may be any number of leading zeros. A saturated value is rejected like any other number that is too
        // large.
        number = number.saturating_mul(radix).saturating_add(digit);
    }
    char::from_u32(number).filter(|&character| is_xml_character(character)).ok_or(ILLEGAL_CHARACTER)
}
