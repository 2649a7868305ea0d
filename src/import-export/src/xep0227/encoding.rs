//! Converts an XML file to UTF-8 while it is read, and repairs the characters that exporters write although XML forbids
//! them.

use std::borrow::Cow;
use std::io::{self, BufRead, Read};
use std::sync::LazyLock;

use encoding_rs::{Decoder, Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};
use regex::{Captures, Regex};

const CHUNK_BYTES: u64 = 1 << 16;
const DECLARATION_BYTES_MAX: usize = 256;
/// The length of the byte order mark in a file that has none.
const NO_MARK: usize = 0;

static DECLARATION: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r#"^[ \t\r\n]*<\?xml[^>]*encoding *= *["']([^"']*)"#).expect("the pattern is valid"));
/// A run of character references, or a forbidden character.
static SUSPECT_CHARACTERS: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"(?:&#[0-9]+;|&#x[0-9a-fA-F]+;)+|[\x00-\x08\x0b\x0c\x0e-\x1f\x{fffe}\x{ffff}]")
        .expect("the pattern is valid")
});

/// Reads `R` as UTF-8.
pub(super) struct Utf8Input<R> {
    source: R,
    /// `None` for UTF-8.
    decoder: Option<Decoder>,
    undecoded: Vec<u8>,
    /// The decoded chunk.
    text: String,
    /// The number of bytes of `text` that the reader has taken.
    consumed: usize,
    has_ended: bool,
    /// The number of bytes read from `R`.
    pub(super) position: u64,
    /// How bytes that are invalid in the file's encoding were read, if there were any.
    pub(super) repair: Option<&'static str>,
}

fn unsupported(name: &str) -> io::Error {
    io::Error::other(format!(
        "the encoding {name:?} is not supported; convert the file with `iconv -f {name:?} -t UTF-8`, and declare UTF-8 in its first line"
    ))
}

/// The encoding of a file that begins with `start`, and the length of its byte order mark (XML 1.0 §F.1).
fn detect(start: &[u8]) -> io::Result<(&'static Encoding, usize)> {
    match start {
        [0xff, 0xfe, 0, 0, ..] | [b'<', 0, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => return Err(unsupported("UTF-32")),
        [0x1f, 0x8b, ..] => {
            return Err(io::Error::other("the file is compressed; unpack it with `gunzip` or `tar xf`"));
        }
        [b'P', b'K', 3, 4, ..] => return Err(io::Error::other("the file is a ZIP archive; unpack it with `unzip`")),
        [b'<', 0, ..] => return Ok((UTF_16LE, NO_MARK)),
        [0, b'<', ..] => return Ok((UTF_16BE, NO_MARK)),
        _ => {}
    }
    if let Some(marked) = Encoding::for_bom(start) {
        return Ok(marked);
    }
    Ok((declared_encoding(start)?, NO_MARK))
}

/// The encoding that the file's XML declaration names, or UTF-8 if it names none.
fn declared_encoding(start: &[u8]) -> io::Result<&'static Encoding> {
    let first_line = String::from_utf8_lossy(&start[..start.len().min(DECLARATION_BYTES_MAX)]);
    let Some(declaration) = DECLARATION.captures(&first_line) else { return Ok(UTF_8) };
    let label = &declaration[1];
    // Java also writes names such as ISO8859_1.
    let spellings = [label.to_owned(), label.replace('_', "-"), label.replace('-', "")];
    let declared = spellings.iter().find_map(|it| Encoding::for_label_no_replacement(it.as_bytes()));
    // A declaration of UTF-16 that can be read as ASCII is left over from a conversion to UTF-8.
    Ok(declared.ok_or_else(|| unsupported(label))?.output_encoding())
}

impl<R: Read> Utf8Input<R> {
    pub(super) fn new(mut source: R) -> io::Result<Self> {
        let mut undecoded = Vec::new();
        let position = source.by_ref().take(CHUNK_BYTES).read_to_end(&mut undecoded)? as u64;
        let (mut encoding, mark_bytes) = detect(&undecoded)?;
        undecoded.drain(..mark_bytes);
        let mut repair = None;
        let is_misdeclared_utf8 =
            encoding == WINDOWS_1252 && !undecoded.is_ascii() && str::from_utf8(&undecoded).is_ok();
        if is_misdeclared_utf8 {
            encoding = UTF_8;
            repair = Some("the file is read as UTF-8, which it is despite its declaration");
        }
        let decoder = (encoding != UTF_8).then(|| encoding.new_decoder_without_bom_handling());
        Ok(Self { source, decoder, undecoded, text: String::new(), consumed: 0, has_ended: false, position, repair })
    }

    fn decode_next_chunk(&mut self) -> io::Result<()> {
        let count = self.source.by_ref().take(CHUNK_BYTES).read_to_end(&mut self.undecoded)? as u64;
        self.position += count;
        self.has_ended = count < CHUNK_BYTES;
        self.consumed = 0;
        self.text.clear();
        let Some(decoder) = &mut self.decoder else {
            self.decode_utf8();
            return Ok(());
        };
        self.text.reserve(decoder.max_utf8_buffer_length(self.undecoded.len()).unwrap_or_default());
        let (_, read, had_errors) = decoder.decode_to_string(&self.undecoded, &mut self.text, self.has_ended);
        self.undecoded.drain(..read);
        if had_errors {
            self.repair =
                Some("bytes that are invalid in the file's encoding are replaced with U+FFFD; check its declaration");
        }
        Ok(())
    }

    /// Decodes UTF-8, and reads invalid bytes as Windows-1252. Java programs and editors may save a file in the
    /// platform's charset under a declaration of UTF-8.
    fn decode_utf8(&mut self) {
        let bytes = std::mem::take(&mut self.undecoded);
        let mut parts = bytes.utf8_chunks().peekable();
        while let Some(part) = parts.next() {
            self.text.push_str(part.valid());
            if parts.peek().is_none() && !self.has_ended {
                // The next chunk may complete this character.
                self.undecoded = part.invalid().into();
            } else if !part.invalid().is_empty() {
                let (decoded, _had_errors) = WINDOWS_1252.decode_without_bom_handling(part.invalid());
                self.text.push_str(&decoded);
                self.repair = Some(
                    "bytes that are not UTF-8 are read as Windows-1252; if that is wrong, declare the encoding in the file's first line",
                );
            }
        }
    }
}

impl<R: Read> BufRead for Utf8Input<R> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while self.consumed == self.text.len() && !self.has_ended {
            self.decode_next_chunk()?;
        }
        Ok(&self.text.as_bytes()[self.consumed..])
    }

    fn consume(&mut self, amount: usize) {
        self.consumed += amount;
    }
}

impl<R: Read> Read for Utf8Input<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.fill_buf()?.read(buffer)?;
        self.consume(count);
        Ok(count)
    }
}

/// Joins references to surrogate pairs, which Java writes for emoji. Replaces forbidden characters with U+FFFD, and
/// then sets `has_replaced`. `xml` must have no CDATA sections.
pub(super) fn repair_characters<'a>(xml: &'a str, has_replaced: &mut bool) -> Cow<'a, str> {
    let is_allowed = |it: &char| matches!(it, '\t' | '\n' | '\r' | ' '..='\u{fffd}' | '\u{10000}'..);
    SUSPECT_CHARACTERS.replace_all(xml, |found: &Captures<'_>| {
        let mut repaired = String::new();
        for character in char::decode_utf16(found[0].split_terminator(';').flat_map(utf16_units)) {
            let character = character.ok().filter(is_allowed);
            *has_replaced |= character.is_none();
            repaired += &format!("&#{};", u32::from(character.unwrap_or(char::REPLACEMENT_CHARACTER)));
        }
        repaired
    })
}

/// Decodes a character reference without its semicolon. Anything else gives the forbidden character 0.
fn utf16_units(reference: &str) -> Vec<u16> {
    let number = match reference.strip_prefix("&#x") {
        Some(digits) => u32::from_str_radix(digits, 16).unwrap_or(0),
        None => reference.trim_start_matches("&#").parse().unwrap_or(0),
    };
    match char::from_u32(number) {
        Some(character) => character.encode_utf16(&mut [0; 2]).to_vec(),
        // The number is half of a surrogate pair, or is beyond Unicode.
        None => vec![u16::try_from(number).unwrap_or(0)],
    }
}
