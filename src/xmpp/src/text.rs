//! Escapes text for XML output.

/// Appends `text` to `out`, escaped for use in an attribute value (with either quote) or in character data.
///
/// Carriage return, line feed and tab become character references: an attribute value would otherwise come back
/// normalised to spaces (XML 1.0 §3.3.3). Characters that XML 1.0 cannot carry at all are written as U+FFFD.
pub fn escape_into(out: &mut Vec<u8>, text: &str) {
    let bytes = text.as_bytes();
    if needs_no_escaping(bytes) {
        return out.extend_from_slice(bytes);
    }
    // The offset of the first byte that has not been written yet.
    let mut plain_from = 0;
    for (at, &byte) in bytes.iter().enumerate() {
        let replacement: &[u8] = match byte {
            b'&' => b"&amp;",
            b'<' => b"&lt;",
            b'>' => b"&gt;",
            b'\'' => b"&apos;",
            b'"' => b"&quot;",
            b'\r' => b"&#13;",
            b'\n' => b"&#10;",
            b'\t' => b"&#9;",
            0x00..=0x1F => "\u{FFFD}".as_bytes(),
            // U+FFFE and U+FFFF are EF BF BE and EF BF BF.
            0xEF if bytes[at..].starts_with(&[0xEF, 0xBF, 0xBE]) || bytes[at..].starts_with(&[0xEF, 0xBF, 0xBF]) => {
                out.extend_from_slice(&bytes[plain_from..at]);
                out.extend_from_slice("\u{FFFD}".as_bytes());
                plain_from = at + 3;
                continue;
            }
            _ => continue,
        };
        out.extend_from_slice(&bytes[plain_from..at]);
        out.extend_from_slice(replacement);
        plain_from = at + 1;
    }
    out.extend_from_slice(&bytes[plain_from..]);
}

/// Whether `bytes` needs no escaping by [`escape_into`]. This is the common case and a hot path, because every stanza's
/// addresses pass through it. It has no early exit within a chunk, so that the compiler can check sixteen bytes at a
/// time.
fn needs_no_escaping(bytes: &[u8]) -> bool {
    let Some(last_chunk) = bytes.last_chunk::<16>() else { return is_plain(bytes) };
    // The last chunk overlaps the others, so that the remainder need not be checked byte by byte.
    let (chunks, _remainder) = bytes.as_chunks::<16>();
    is_plain(last_chunk) && chunks.iter().all(|chunk| is_plain(chunk))
}

/// Whether no byte of `chunk` may need escaping. The check has no branches, so that the compiler vectorizes it.
#[inline]
fn is_plain(chunk: &[u8]) -> bool {
    let mut has_special = false;
    for &byte in chunk {
        let is_control = byte < 0x20;
        let is_markup = (byte == b'&') | (byte == b'<') | (byte == b'>');
        let is_quote = (byte == b'\'') | (byte == b'"');
        let may_start_noncharacter = byte == 0xEF;
        has_special |= is_control | is_markup | is_quote | may_start_noncharacter;
    }
    !has_special
}

#[cfg(test)]
mod tests {
    use super::{escape_into, needs_no_escaping};

    fn escaped(text: &str) -> String {
        let mut out = Vec::new();
        escape_into(&mut out, text);
        String::from_utf8(out).expect("escaping keeps UTF-8")
    }

    #[test]
    fn markup_quotes_and_line_endings_are_escaped() {
        assert_eq!(escaped("a<b>&'\"\r\n\tc"), "a&lt;b&gt;&amp;&apos;&quot;&#13;&#10;&#9;c");
    }

    #[test]
    fn every_character_that_needs_escaping_is_detected() {
        for character in (0..=0x7F).map(char::from).chain(['é', '\u{FFFD}', '\u{FFFE}']) {
            let text = format!("romeo@montague.example/{character}orchard");
            assert!(!needs_no_escaping(text.as_bytes()) || escaped(&text) == text, "{character:?}");
            assert_eq!(
                needs_no_escaping(text.as_bytes()),
                escaped(&text) == text && character != '\u{FFFD}',
                "{character:?}"
            );
        }
    }

    #[test]
    fn markup_is_escaped_at_every_position() {
        for (before, after) in (0..40).flat_map(|before| (0..40).map(move |after| (before, after))) {
            let before = "a".repeat(before);
            let after = "b".repeat(after);
            assert_eq!(escaped(&format!("{before}<{after}")), format!("{before}&lt;{after}"));
        }
    }

    #[test]
    fn illegal_xml_characters_become_the_replacement_character() {
        assert_eq!(escaped("a\u{0}b\u{FFFE}c\u{FFFF}d\u{FFFD}"), "a\u{FFFD}b\u{FFFD}c\u{FFFD}d\u{FFFD}");
    }
}
