//! JID Escaping (XEP-0106): user names with characters that a localpart cannot contain.

/// Each character that is escaped, with its escape sequence.
const SEQUENCES: [(char, &str); 10] = [
    (' ', r"\20"),
    ('"', r"\22"),
    ('&', r"\26"),
    ('\'', r"\27"),
    ('/', r"\2f"),
    (':', r"\3a"),
    ('<', r"\3c"),
    ('>', r"\3e"),
    ('@', r"\40"),
    ('\\', r"\5c"),
];

/// A backslash and two hexadecimal digits.
const SEQUENCE_BYTES: usize = 3;

/// The character whose escape sequence begins `text`. Letter case is ignored, because JID preparation removes it.
fn leading_escape(text: &str) -> Option<char> {
    let start = text.get(..SEQUENCE_BYTES)?;
    SEQUENCES.iter().find(|(_, sequence)| sequence.eq_ignore_ascii_case(start)).map(|(character, _)| *character)
}

/// Escapes a user name: `ann lee` becomes `ann\20lee`. A space at either end must not be escaped, so such a name stays
/// invalid.
pub fn escape_local(name: &str) -> String {
    let mut local = String::with_capacity(name.len());
    for (index, character) in name.char_indices() {
        let is_literal = match character {
            ' ' => index == 0 || index + 1 == name.len(),
            // A backslash is escaped only where it would be read as the start of an escape sequence.
            '\\' => leading_escape(&name[index..]).is_none(),
            _ => false,
        };
        match SEQUENCES.iter().find(|(escaped, _)| *escaped == character) {
            Some((_, sequence)) if !is_literal => local.push_str(sequence),
            _ => local.push(character),
        }
    }
    local
}

/// Reverses [`escape_local`].
pub fn unescape_local(local: &str) -> String {
    let mut name = String::with_capacity(local.len());
    let mut rest = local;
    while let Some(first) = rest.chars().next() {
        let (character, length) = match leading_escape(rest) {
            Some(escaped) => (escaped, SEQUENCE_BYTES),
            None => (first, first.len_utf8()),
        };
        name.push(character);
        rest = &rest[length..];
    }
    name
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escaping_is_reversible() {
        for (name, local) in [
            ("zoë o'neil", r"zoë\20o\27neil"),
            (r"corp\ann\", r"corp\ann\"),
            (r"a\20b\2F", r"a\5c20b\5c2F"),
            (r"a\ b", r"a\\20b"),
            (" ann ", " ann "),
        ] {
            assert_eq!(escape_local(name), local);
            assert_eq!(unescape_local(local), name);
        }
    }
}
