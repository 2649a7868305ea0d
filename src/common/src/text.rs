//! Text from other systems.

/// Whether XML 1.0 allows a character.
pub fn is_xml_char(character: char) -> bool {
    matches!(character, '\t' | '\n' | '\r' | ' '..='\u{fffd}' | '\u{10000}'..)
}

/// The text without the characters that XML forbids.
pub fn for_xml(text: &str) -> String {
    text.chars().filter(|it| is_xml_char(*it)).collect()
}

/// The longest beginning of a text that has at most this many bytes.
pub fn truncated(text: &str, bytes_max: usize) -> &str {
    &text[..text.floor_char_boundary(bytes_max)]
}
