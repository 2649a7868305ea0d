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
        match bytes.get(at) {
            None => return Ok(None),
            Some(&byte) if is_name_byte(byte) => {
                ored_bytes |= byte;
                at += 1;
            }
            // An ASCII name is valid if its first byte may start a name.
            Some(_) if ored_bytes < 0x80 && BYTE_CLASSES[usize::from(bytes[start])] & NAME_START != 0 => {
                return Ok(Some(at));
            }
            Some(_) => return check_name(&bytes[start..at]).map(|()| Some(at)),
        }
    }
}

/// Checks a name without a colon (`NCName`) whose bytes have all passed [`is_name_byte`].
pub(super) fn check_name(name: &[u8]) -> Result<(), ScanError> {
    const EMPTY_NAME: ScanError = ScanError::NotWellFormed("a name is empty");
    const INVALID_NAME_START: ScanError = ScanError::NotWellFormed("a name starts with an invalid character");
    const INVALID_CHARACTER: ScanError = ScanError::NotWellFormed("a name contains an invalid character");
    let &first = name.first().ok_or(EMPTY_NAME)?;
    if name.is_ascii() {
        return if BYTE_CLASSES[usize::from(first)] & NAME_START != 0 { Ok(()) } else { Err(INVALID_NAME_START) };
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
    let mut has_special = false;
    let mut has_ampersand = false;
    let mut has_bracket = false;
    for &byte in text {
        has_special |= !(b' '..0x80).contains(&byte);
        has_ampersand |= byte == b'&';
        has_bracket |= byte == b']';
    }
    if has_special {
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
    // U+FFFE and U+FFFF. No other UTF-8 sequence contains these bytes.
    let noncharacter = || bytes.windows(3).any(|it| it == [0xEF, 0xBF, 0xBE] || it == [0xEF, 0xBF, 0xBF]);
    if has_control || (maybe_noncharacter && noncharacter()) {
        return Err(ScanError::NotWellFormed("a character that is not allowed in XML"));
    }
    Ok(())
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

static BYTE_CLASSES: [u8; 256] = build_byte_classes();

const fn build_byte_classes() -> [u8; 256] {
    let mut classes = [0; 256];
    let mut byte = 0;
    while byte < 256 {
        let it = byte as u8;
        let letter = it.is_ascii_alphabetic() || it == b'_';
        if letter {
            classes[byte] |= NAME_START;
        }
        if letter || it.is_ascii_digit() || it == b'-' || it == b'.' || !it.is_ascii() {
            classes[byte] |= NAME_BYTE;
        }
        if it.is_ascii() && it >= b' ' && !matches!(it, b'<' | b'&' | b'\'' | b'"') {
            classes[byte] |= PLAIN_VALUE_BYTE;
        }
        byte += 1;
    }
    classes
}
