//! Recognizes the emoji that a resourcepart may contain although OpaqueString rejects them.
//!
//! PRECIS knows no emoji newer than Unicode 6.3, and its FreeformClass forbids the invisible characters that join emoji
//! (U+200D) or select their presentation (U+FE0F, tags). People use all of these in nicknames, which are resourceparts
//! (XEP-0045), and other servers forward them. Complete sequences in the form of UTS #51 are therefore accepted
//! unchanged. An invisible character anywhere else stays forbidden. Normalisation affects no character of such a
//! sequence, so preparation stays idempotent.
//!
//! ```text
//! emoji   = element *( U+200D element )
//! element = ( astral / symbol U+FE0F / keycap ) *( U+FE0E / U+FE0F / tag )
//! ```

/// Splits `text` into the text before its first emoji, the emoji, and the rest. Without an emoji, the first part is the
/// whole text.
pub(super) fn split_at_first_emoji(text: &str) -> (&str, &str, &str) {
    for (at, _) in text.char_indices() {
        let (plain, rest) = text.split_at(at);
        if let Some(len) = emoji_len(rest) {
            let (emoji, after) = rest.split_at(len);
            return (plain, emoji, after);
        }
    }
    (text, "", "")
}

/// The length in bytes of the emoji at the start of `text`.
fn emoji_len(text: &str) -> Option<usize> {
    let mut len = emoji_element_len(text)?;
    while let Some(next) = text[len..].strip_prefix(ZERO_WIDTH_JOINER).and_then(emoji_element_len) {
        len += ZERO_WIDTH_JOINER.len_utf8() + next;
    }
    Some(len)
}

/// The length in bytes of the `element` at the start of `text`: a base character and its modifiers.
fn emoji_element_len(text: &str) -> Option<usize> {
    let mut characters = text.chars();
    let first = characters.next()?;
    let base_len = match (first, characters.next()) {
        ('\u{1F000}'..='\u{1FAFF}', _) => first.len_utf8(),
        ('0'..='9' | '#' | '*', Some(EMOJI_STYLE)) if characters.next() == Some(KEYCAP) => {
            first.len_utf8() + EMOJI_STYLE.len_utf8() + KEYCAP.len_utf8()
        }
        (_, Some(EMOJI_STYLE)) if is_symbol(first) => first.len_utf8() + EMOJI_STYLE.len_utf8(),
        _ => return None,
    };
    let modifiers = text[base_len..].chars().take_while(|&character| is_modifier(character));
    Some(base_len + modifiers.map(char::len_utf8).sum::<usize>())
}

/// Whether a character is in one of the emoji blocks outside the astral planes. Characters that could compose with a
/// combining mark are excluded.
fn is_symbol(character: char) -> bool {
    matches!(
        character,
        '©' | '®'
            | '\u{203C}'
            | '\u{2049}'
            | '\u{2122}'
            | '\u{2139}'
            | '\u{2195}'..='\u{2199}'
            | '\u{21A9}'..='\u{21AA}'
            | '\u{231A}'..='\u{2328}'
            | '\u{23CF}'..='\u{23FA}'
            | '\u{24C2}'
            | '\u{25AA}'..='\u{27BF}'
            | '\u{2934}'..='\u{2935}'
            | '\u{2B05}'..='\u{2B55}'
            | '\u{3030}'
            | '\u{303D}'
            | '\u{3297}'
            | '\u{3299}'
    )
}

/// Whether a character is a presentation selector (text or emoji style) or a tag, as in regional flags.
fn is_modifier(character: char) -> bool {
    matches!(character, '\u{FE0E}' | EMOJI_STYLE | '\u{E0020}'..='\u{E007F}')
}

const ZERO_WIDTH_JOINER: char = '\u{200D}';
const EMOJI_STYLE: char = '\u{FE0F}';
const KEYCAP: char = '\u{20E3}';
