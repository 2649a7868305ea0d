//! Decodes the escape sequences in each database's strings.

const OCTAL: u32 = 8;
const HEXADECIMAL: u32 = 16;

/// Reads up to `digits_max` digits. Returns their value and their count.
fn leading_number(text: &[u8], radix: u32, digits_max: usize) -> (u32, usize) {
    let digits = text.iter().take(digits_max).map_while(|byte| char::from(*byte).to_digit(radix));
    digits.fold((0, 0), |(value, count), digit| (value * radix + digit, count + 1))
}

pub(super) fn push_character(character: char, text: &mut Vec<u8>) {
    text.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
}

/// A function that is given the bytes after a backslash. It appends the decoded sequence to the text, and returns how
/// many of the bytes it has used.
pub(super) type Unescape = fn(&[u8], &mut Vec<u8>) -> usize;

/// Decodes one of MySQL's sequences. `\%` and `\_` keep their backslash.
pub(super) fn mysql(sequence: &[u8], text: &mut Vec<u8>) -> usize {
    match sequence.first() {
        None => return 0,
        Some(b'0') => text.push(0),
        Some(b'b') => text.push(0x08),
        Some(b'n') => text.push(b'\n'),
        Some(b'r') => text.push(b'\r'),
        Some(b't') => text.push(b'\t'),
        Some(b'Z') => text.push(0x1a),
        Some(wildcard @ (b'%' | b'_')) => text.extend([b'\\', *wildcard]),
        Some(other) => text.push(*other),
    }
    1
}

/// Decodes one of PostgreSQL's sequences: an octal or hexadecimal byte, a Unicode character, or a letter.
pub(super) fn postgres(sequence: &[u8], text: &mut Vec<u8>) -> usize {
    let (value, length) = match sequence {
        [] => return 0,
        [b'0'..=b'7', ..] => leading_number(sequence, OCTAL, 3),
        [b'x', digit, ..] if digit.is_ascii_hexdigit() => {
            let (value, count) = leading_number(&sequence[1..], HEXADECIMAL, 2);
            (value, 1 + count)
        }
        [letter @ (b'u' | b'U'), digit, ..] if digit.is_ascii_hexdigit() => {
            let digits_max = if *letter == b'u' { 4 } else { 8 };
            let (value, count) = leading_number(&sequence[1..], HEXADECIMAL, digits_max);
            push_character(char::from_u32(value).unwrap_or(char::REPLACEMENT_CHARACTER), text);
            return 1 + count;
        }
        [letter, ..] => (u32::from(postgres_letter(*letter)), 1),
    };
    text.push(value as u8);
    length
}

/// The control character that a letter stands for. Any other byte stands for itself.
fn postgres_letter(letter: u8) -> u8 {
    match letter {
        b'b' => 0x08,
        b'f' => 0x0c,
        b'n' => b'\n',
        b'r' => b'\r',
        b't' => b'\t',
        b'v' => 0x0b,
        other => other,
    }
}

/// HSQLDB writes UTF-16 units as `\uXXXX`, and leaves other backslashes as they are.
pub(super) fn hsqldb(sequence: &[u8], text: &mut Vec<u8>) -> usize {
    if let Some(length) = utf16(sequence, b"u", text) {
        return length;
    }
    text.push(b'\\');
    0
}

/// Oracle's `UNISTR` takes UTF-16 units as `\XXXX`.
pub(super) fn unistr(sequence: &[u8], text: &mut Vec<u8>) -> usize {
    utf16(sequence, b"", text).unwrap_or_else(|| mysql(sequence, text))
}

/// Decodes a UTF-16 unit that is written as `prefix` and four hexadecimal digits, or two such units if they are a
/// surrogate pair. Returns the length of the sequence.
fn utf16(sequence: &[u8], prefix: &[u8], text: &mut Vec<u8>) -> Option<usize> {
    let unit = |sequence: &[u8]| {
        let (value, count) = leading_number(sequence.strip_prefix(prefix)?, HEXADECIMAL, 4);
        (count == 4).then_some(value as u16)
    };
    let length = prefix.len() + 4;
    let first = unit(sequence)?;
    let second = sequence[length..].strip_prefix(b"\\").and_then(unit);
    let character =
        char::decode_utf16([first].into_iter().chain(second)).next()?.unwrap_or(char::REPLACEMENT_CHARACTER);
    push_character(character, text);
    // Each unit has a backslash, but the caller has consumed the first one.
    Some(character.len_utf16() * (length + 1) - 1)
}

/// Appends `escaped` to `text`, and decodes each sequence in it with `unescape`.
pub(super) fn decode(mut escaped: &[u8], unescape: Unescape, text: &mut Vec<u8>) {
    while let Some(index) = memchr::memchr(b'\\', escaped) {
        text.extend_from_slice(&escaped[..index]);
        escaped = &escaped[index + 1..];
        let length = unescape(escaped, text);
        escaped = &escaped[length..];
    }
    text.extend_from_slice(escaped);
}

/// Appends the bytes that `digits` stand for. Returns false if `digits` is not hexadecimal.
pub(super) fn decode_hex(digits: &[u8], text: &mut Vec<u8>) -> bool {
    // The pairs are counted from the end, so that an odd first digit is a byte of its own.
    for pair in digits.rchunks(2).rev() {
        let (value, _) = leading_number(pair, HEXADECIMAL, 2);
        text.push(value as u8);
    }
    digits.iter().all(u8::is_ascii_hexdigit)
}
