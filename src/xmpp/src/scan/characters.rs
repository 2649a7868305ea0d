//! Checks the characters of names, values and text against XML 1.0 (fifth edition) §2.2, §2.3 and Namespaces in XML
//! 1.0 §3.
//!
//! Each check has a fast path for plain ASCII, with one table look-up or one comparison per byte.

use super::ScanError;
use super::reference;

/// White space (XML 1.0 §2.3, `S`).
pub(super) fn is_space(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t' | b'\r' | b'\n')
}

/// How many bytes of white space `bytes` begins with.
pub(super) fn leading_whitespace_len(bytes: &[u8]) -> usize {
    bytes.iter().position(|&byte| !is_space(byte)).unwrap_or(bytes.len())
}

/// Whether a byte may be part of a name. All non-ASCII bytes pass here, and [`check_name`] validates them.
pub(super) fn is_name_byte(byte: u8) -> bool {
    BYTE_CLASSES[usize::from(byte)] & NAME_BYTE != 0
}

/// Whether a byte of an attribute value needs no further check: ASCII, and not a quote, markup or a control character.
pub(super) fn is_plain_value_byte(byte: u8) -> bool {
    BYTE_CLASSES[usize::from(byte)] & PLAIN_VALUE_BYTE != 0
}

/// Reads the name without a colon (`NCName`) at `start` and returns its end offset, or `Ok(None)` if `bytes` ends
/// first.
pub(super) fn read_name(bytes: &[u8], start: usize) -> Result<Option<usize>, ScanError> {
    let mut at = start;
    // The bitwise OR of all bytes stays below 0x80 as long as the name is ASCII.
    let mut ored_bytes = 0;
    loop {
        let Some(&byte) = bytes.get(at) else { return Ok(None) };
        if !is_name_byte(byte) {
            break;
        }
        ored_bytes |= byte;
        at += 1;
    }
    // An ASCII name is valid if its first byte may start a name. Every other name gets the full check.
    let is_valid_ascii_name = ored_bytes < 0x80 && is_ascii_name_start(bytes[start]);
    if !is_valid_ascii_name {
        check_name(&bytes[start..at])?;
    }
    Ok(Some(at))
}

/// Whether a byte is an ASCII character that may start a name.
fn is_ascii_name_start(byte: u8) -> bool {
    BYTE_CLASSES[usize::from(byte)] & NAME_START != 0
}

/// Checks a name without a colon (`NCName`) whose bytes have all passed [`is_name_byte`].
pub(super) fn check_name(name: &[u8]) -> Result<(), ScanError> {
    const EMPTY_NAME: ScanError = ScanError::NotWellFormed("a name is empty");
    const INVALID_NAME_START: ScanError = ScanError::NotWellFormed("a name starts with an invalid character");
    const INVALID_CHARACTER: ScanError = ScanError::NotWellFormed("a name contains an invalid character");
    let &first = name.first().ok_or(EMPTY_NAME)?;
    if name.is_ascii() {
        return if is_ascii_name_start(first) { Ok(()) } else { Err(INVALID_NAME_START) };
    }
    let mut characters = as_text(name)?.chars();
    if !characters.next().is_some_and(is_name_start) {
        return Err(INVALID_NAME_START);
    }
    if characters.all(is_name_character) { Ok(()) } else { Err(INVALID_CHARACTER) }
}

/// Converts bytes to text, and fails if they are not UTF-8.
pub(super) fn as_text(bytes: &[u8]) -> Result<&str, ScanError> {
    std::str::from_utf8(bytes).map_err(|_| ScanError::Encoding)
}

/// Checks character data: the text between two tags, outside CDATA sections.
pub(super) fn check_text(text: &[u8]) -> Result<(), ScanError> {
    // The loop has no early exit, so that the compiler vectorizes it.
    let mut has_control_or_non_ascii = false;
    let mut has_ampersand = false;
    let mut has_bracket = false;
    for &byte in text {
        has_control_or_non_ascii |= !(b' '..0x80).contains(&byte);
        has_ampersand |= byte == b'&';
        has_bracket |= byte == b']';
    }
    if has_control_or_non_ascii {
        check_characters(text)?;
    }
    if has_bracket && memchr::memmem::find(text, b"]]>").is_some() {
        return Err(ScanError::NotWellFormed("]]> in character data"));
    }
    if has_ampersand { reference::check_references(text) } else { Ok(()) }
}

/// Checks that bytes are UTF-8 and that every character is one that XML can carry (`Char`).
pub(super) fn check_characters(bytes: &[u8]) -> Result<(), ScanError> {
    as_text(bytes)?;
    let mut has_control = false;
    let mut maybe_noncharacter = false;
    for &byte in bytes {
        has_control |= byte < b' ' && !is_space(byte);
        maybe_noncharacter |= byte == 0xEF;
    }
    if has_control || (maybe_noncharacter && contains_noncharacter(bytes)) {
        return Err(ScanError::NotWellFormed("a character that is not allowed in XML"));
    }
    Ok(())
}

/// Whether UTF-8 text contains U+FFFE or U+FFFF. No other UTF-8 sequence contains their bytes.
fn contains_noncharacter(bytes: &[u8]) -> bool {
    bytes.windows(3).any(|window| matches!(window, [0xEF, 0xBF, 0xBE | 0xBF]))
}

/// `Char` of XML 1.0 §2.2. Surrogates need no check, because a `char` cannot hold one.
pub(super) fn is_xml_character(character: char) -> bool {
    match character {
        '\t' | '\n' | '\r' => true,
        '\u{FFFE}' | '\u{FFFF}' => false,
        _ => character >= ' ',
    }
}

/// `NameStartChar` of XML 1.0 §2.3 without the colon.
fn is_name_start(character: char) -> bool {
    matches!(character,
        'A'..='Z' | '_' | 'a'..='z'
        | '\u{C0}'..='\u{D6}' | '\u{D8}'..='\u{F6}' | '\u{F8}'..='\u{2FF}'
        | '\u{370}'..='\u{37D}' | '\u{37F}'..='\u{1FFF}' | '\u{200C}'..='\u{200D}'
        | '\u{2070}'..='\u{218F}' | '\u{2C00}'..='\u{2FEF}' | '\u{3001}'..='\u{D7FF}'
        | '\u{F900}'..='\u{FDCF}' | '\u{FDF0}'..='\u{FFFD}' | '\u{10000}'..='\u{EFFFF}')
}

/// `NameChar` of XML 1.0 §2.3 without the colon.
fn is_name_character(character: char) -> bool {
    is_name_start(character)
        || matches!(character,
            '-' | '.' | '0'..='9' | '\u{B7}' | '\u{300}'..='\u{36F}' | '\u{203F}'..='\u{2040}')
}

const NAME_START: u8 = 1;
const NAME_BYTE: u8 = 1 << 1;
const PLAIN_VALUE_BYTE: u8 = 1 << 2;

/// For each byte, the classes that it belongs to, as a combination of the three bits above.
static BYTE_CLASSES: [u8; 256] = build_byte_classes();

const fn build_byte_classes() -> [u8; 256] {
    let mut classes = [0; 256];
    let mut index = 0;
    while index < 256 {
        let byte = index as u8;
        let starts_name = byte.is_ascii_alphabetic() || byte == b'_';
        if starts_name {
            classes[index] |= NAME_START;
        }
        if starts_name || matches!(byte, b'0'..=b'9' | b'-' | b'.') || !byte.is_ascii() {
            classes[index] |= NAME_BYTE;
        }
        if byte.is_ascii() && byte >= b' ' && !matches!(byte, b'<' | b'&' | b'\'' | b'"') {
            classes[index] |= PLAIN_VALUE_BYTE;
        }
        index += 1;
    }
    classes
}
