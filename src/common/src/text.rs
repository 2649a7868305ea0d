//! Sanitizes, truncates and escapes text from other systems.

/// Whether XML 1.0 allows a character.
pub fn is_xml_char(character: char) -> bool {
    matches!(character, '\t' | '\n' | '\r' | ' '..='\u{fffd}' | '\u{10000}'..)
}

/// The text without the characters that XML forbids.
pub fn strip_invalid_xml_chars(text: &str) -> String {
    text.chars().filter(|it| is_xml_char(*it)).collect()
}

/// Returns the longest prefix of `text` that has at most `bytes_max` bytes and ends at a character boundary.
pub fn truncated(text: &str, bytes_max: usize) -> &str {
    &text[..text.floor_char_boundary(bytes_max)]
}

/// Whether a terminal or a line parser would interpret a character instead of displaying it: control characters, line
/// and paragraph separators, and bidirectional controls (Unicode UAX #9).
pub fn is_terminal_control(character: char) -> bool {
    character.is_control()
        || matches!(character, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Escapes control characters, as in `\n` and `\u{9b}`, so that the text is one line and cannot control a terminal
/// (T60).
pub fn escape_controls(text: &str) -> String {
    escape_with(text, |character| character.escape_default().collect())
}

/// Like [`escape_controls`], but with the escapes of JSON and TOML, such as `\n` and `\u009b`. Escaping a line of JSON
/// does not change its parsed value.
pub fn escape_as_json(text: &str) -> String {
    escape_with(text, |character| match character {
        '\n' | '\r' | '\t' => character.escape_default().collect(),
        _ => format!("\\u{:04x}", u32::from(character)),
    })
}

fn escape_with(text: &str, replacement: impl Fn(char) -> String) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        if is_terminal_control(character) { escaped.push_str(&replacement(character)) } else { escaped.push(character) }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn controls_are_escaped_and_ordinary_text_is_unchanged() {
        let hostile = "a\n\t\u{1b}\u{7f}\u{9b}\u{2028}\u{202e}\u{2066}";
        assert_eq!(escape_controls(hostile), r"a\n\t\u{1b}\u{7f}\u{9b}\u{2028}\u{202e}\u{2066}");
        assert_eq!(escape_as_json(hostile), r"a\n\t\u001b\u007f\u009b\u2028\u202e\u2066");
        let ordinary = "C:\\ \"Caf\u{e9}\" \u{5e9}\u{5dc}\u{5d5}\u{5dd} \u{1f469}\u{200d}\u{1f4bb}";
        assert_eq!([escape_controls(ordinary), escape_as_json(ordinary)], [ordinary; 2]);
    }
}
