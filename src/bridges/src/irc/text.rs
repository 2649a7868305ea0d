//! Converts the text of IRC users: its encoding, and its formatting codes.

use encoding_rs::WINDOWS_1252;

use super::line::strip_control_characters;
use crate::styling::{Style, StyledText};

/// A server may have cut a text of this length to fit its line.
const CUT_TEXT_BYTES_MIN: usize = 300;
/// How far from the end the cut can be. ngIRCd appends `[CUT]`.
const CUT_MARGIN_BYTES: usize = 8;

/// Reads UTF-8 where it is valid, and the other bytes as Windows-1252. The rest of a character that was cut at either
/// end becomes U+FFFD.
pub(super) fn decode(bytes: &[u8]) -> String {
    let has_utf8 = bytes.utf8_chunks().any(|chunk| !chunk.valid().is_ascii());
    let may_be_cut = has_utf8 || bytes.len() >= CUT_TEXT_BYTES_MIN;
    let mut text = String::new();
    let mut position = 0;
    for chunk in bytes.utf8_chunks() {
        text.push_str(chunk.valid());
        position += chunk.valid().len();
        let Some(first_byte) = chunk.invalid().first() else { break };
        let begins_character = (0xc2..=0xf4).contains(first_byte);
        let is_cut_start = has_utf8 && !begins_character && text.chars().all(|it| it == char::REPLACEMENT_CHARACTER);
        // These begin punctuation, currency signs and emoji, and are rare in Windows-1252.
        let is_part_of_symbol = matches!(chunk.invalid(), [0xe2 | 0xf0, _, ..]);
        let is_cut_end =
            (may_be_cut || is_part_of_symbol) && begins_character && bytes.len() - position <= CUT_MARGIN_BYTES;
        if is_cut_start || is_cut_end {
            text.push(char::REPLACEMENT_CHARACTER);
        } else {
            text.push_str(&WINDOWS_1252.decode_without_bom_handling(chunk.invalid()).0);
        }
        position += chunk.invalid().len();
    }
    text
}

/// A message's text for XMPP, with styles in place of formatting codes, and without colors. `None` for blank text, and
/// for CTCP other than an action.
pub(super) fn to_styled_text(text: &str) -> Option<String> {
    let text = match text.strip_prefix('\u{1}') {
        Some(request) => format!("/me {}", request.strip_prefix("ACTION ")?),
        None => text.to_owned(),
    };
    let mut styled = StyledText::default();
    let mut styles = Vec::new();
    let mut rest = text.as_str();
    while let Some((at, code)) = rest.char_indices().find(|(_, it)| it.is_control() && !it.is_whitespace()) {
        styled.push(&strip_control_characters(&rest[..at]), &styles);
        rest = &rest[at + code.len_utf8()..];
        match code {
            '\u{2}' => toggle(&mut styles, Style::Strong),
            '\u{1d}' => toggle(&mut styles, Style::Emphasis),
            '\u{1e}' => toggle(&mut styles, Style::Strike),
            '\u{11}' => toggle(&mut styles, Style::Code),
            '\u{f}' => styles.clear(),
            '\u{3}' => rest = skip_colors(rest, skip_color_number),
            '\u{4}' => rest = skip_colors(rest, skip_hex_color),
            _ => {}
        }
    }
    styled.push(&strip_control_characters(rest), &styles);
    Some(styled.finish()).filter(|it| !it.trim().is_empty())
}

fn toggle(styles: &mut Vec<Style>, style: Style) {
    if styles.contains(&style) {
        styles.retain(|it| *it != style);
    } else {
        styles.push(style);
    }
}

/// Skips the values of a color code: the foreground, and optionally a comma and the background.
fn skip_colors(text: &str, skip_color: fn(&str) -> Option<&str>) -> &str {
    let Some(after_foreground) = skip_color(text) else { return text };
    after_foreground.strip_prefix(',').and_then(skip_color).unwrap_or(after_foreground)
}

/// Skips one or two digits. `None` if the text does not begin with a digit.
fn skip_color_number(text: &str) -> Option<&str> {
    let digit_count = text.bytes().take(2).take_while(u8::is_ascii_digit).count();
    if digit_count == 0 { None } else { Some(&text[digit_count..]) }
}

fn skip_hex_color(text: &str) -> Option<&str> {
    let (color, rest) = text.split_at_checked("RRGGBB".len())?;
    color.bytes().all(|it| it.is_ascii_hexdigit()).then_some(rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cut_utf8_and_windows_1252_are_both_readable() {
        let long = "a".repeat(CUT_TEXT_BYTES_MIN);
        assert_eq!(decode(&[long.as_bytes(), b"\xe2\x82"].concat()), format!("{long}\u{fffd}"));
        for (bytes, text) in [
            (&b"5 \x80, \x93caf\xe9\x94"[..], "5 €, “café”"),
            (b"caf\xe9", "café"),
            (b"abc \xe2\x82", "abc \u{fffd}"),
            (b"\xd0\xb4\xd0\xb0\xd0", "да\u{fffd}"),
            (b"\xd0\xb4\xd0\xb0\xe2\x82[CUT]", "да\u{fffd}[CUT]"),
            (b"\xb4\xd0\xb0", "\u{fffd}а"),
            (b"\xc3\xa9 and \xe9 in one line", "é and é in one line"),
        ] {
            assert_eq!(decode(bytes), text);
        }
    }

    #[test]
    fn formatting_becomes_styles_without_colors() {
        assert_eq!(to_styled_text("\u{1}ACTION \u{3}04,12is\u{3}, \u{2}red\u{1}").unwrap(), "/me is, *red*");
        assert_eq!(to_styled_text("\u{1d}\u{4}FF0000a \u{11}b\u{f} c").unwrap(), "_a_ _`b`_ c");
        assert_eq!(to_styled_text("\u{1}VERSION\u{1}"), None);
    }
}
