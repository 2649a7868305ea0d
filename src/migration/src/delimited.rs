//! Decodes a CSV file and splits it into records.
//!
//! The crate `csv` accepts any quoting without an error, and takes a quotation mark after a space as text. Either would change a password.

use std::borrow::Cow;

use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};

use crate::{Error, Report, Result};

/// The maximum size of a CSV file.
pub const FILE_BYTES_MAX: usize = 64 << 20;
pub(crate) const SEPARATORS: [char; 4] = [',', ';', '\t', '|'];
pub(crate) const UNCLOSED_QUOTE: &str =
    "a quotation mark is not closed, so the following lines would be part of one field";
pub(crate) const STRAY_QUOTE: &str =
    "text follows a closing quotation mark; write a quotation mark inside a field twice";
/// The most columns that spreadsheet programs allow.
const CELLS_MAX: usize = 16_384;

const SPREADSHEET: &str = "this is a spreadsheet file; save it as CSV";
const BINARY_FORMATS: [(&[u8], &str); 3] = [
    (b"PK\x03\x04", SPREADSHEET),
    (b"\xd0\xcf\x11\xe0", SPREADSHEET),
    (b"\x1f\x8b", "the file is compressed; unpack it with gunzip"),
];

pub(crate) fn line_error(line: usize, reason: impl std::fmt::Display) -> Error {
    Error::Input(format!("line {line}: {reason}"))
}

fn decode_bytes<'a>(bytes: &'a [u8], report: &mut Report) -> Result<Cow<'a, str>> {
    if bytes.len() > FILE_BYTES_MAX {
        return Err(Error::Input("the file is larger than 64 MiB; split it".into()));
    }
    if let Some((_, remedy)) = BINARY_FORMATS.iter().find(|(magic, _)| bytes.starts_with(magic)) {
        return Err(Error::Input((*remedy).into()));
    }
    let (encoding, start) = Encoding::for_bom(bytes).unwrap_or(match bytes {
        [0, _, ..] => (UTF_16BE, 0),
        [_, 0, ..] => (UTF_16LE, 0),
        _ => (UTF_8, 0),
    });
    let (text, has_errors) = encoding.decode_without_bom_handling(&bytes[start..]);
    if !has_errors {
        return Ok(text);
    }
    let line = text.split('\u{fffd}').next().unwrap_or_default().matches('\n').count() + 1;
    if start > 0 || encoding != UTF_8 || text.contains(|it: char| !it.is_ascii() && it != '\u{fffd}') {
        return Err(line_error(
            line,
            format_args!("the file is partly {}, and partly not; save it as UTF-8", encoding.name()),
        ));
    }
    report.record_changed(
        "files",
        format_args!("line {line}"),
        "not UTF-8, so it was read as Windows-1252 (Western European)",
    );
    Ok(WINDOWS_1252.decode_without_bom_handling(bytes).0)
}

/// Returns the file's text, with `\n` as the line ending.
pub(crate) fn decode(bytes: &[u8], report: &mut Report) -> Result<String> {
    let text = decode_bytes(bytes, report)?;
    // `copy a.csv+b.csv` on Windows keeps each file's byte order mark, and appends U+001A.
    let text = text.trim_start_matches('\u{feff}').trim_end_matches('\u{1a}');
    Ok(text.replace("\r\n", "\n").replace('\r', "\n").replace("\n\u{feff}", "\n"))
}

pub(crate) struct Cell<'a> {
    /// The content. Without quotation marks, it includes the outer spaces.
    pub(crate) text: Cow<'a, str>,
    pub(crate) is_quoted: bool,
}

impl Cell<'_> {
    pub(crate) fn is_blank(&self) -> bool {
        self.text.trim().is_empty()
    }
}

pub(crate) struct Record<'a> {
    /// The number of the line on which the record starts.
    pub(crate) line: usize,
    pub(crate) cells: Vec<Cell<'a>>,
    /// Whether text follows a closing quotation mark. The cells are then unreliable.
    pub(crate) has_stray_quote: bool,
}

/// Iterates over the records that are not blank. Ends after the first error.
#[derive(Clone)]
pub(crate) struct Records<'a> {
    rest: &'a str,
    separator: char,
    line: usize,
}

impl<'a> Records<'a> {
    pub(crate) fn new(text: &'a str, separator: char, first_line: usize) -> Self {
        Self { rest: text, separator, line: first_line }
    }

    fn read_record(&mut self) -> Result<Record<'a>> {
        let mut record = Record { line: self.line, cells: Vec::new(), has_stray_quote: false };
        while record.cells.len() < CELLS_MAX {
            self.read_cell(&mut record)?;
            let Some(rest) = self.rest.strip_prefix(self.separator) else {
                self.rest = self.rest.strip_prefix('\n').unwrap_or_default();
                self.line += 1;
                return Ok(record);
            };
            self.rest = rest;
        }
        Err(line_error(record.line, format_args!("more than {CELLS_MAX} fields")))
    }

    fn read_cell(&mut self, record: &mut Record<'a>) -> Result<()> {
        let is_padding = |it: char| it.is_whitespace() && it != '\n' && it != self.separator;
        let Some(quoted) = self.rest.trim_start_matches(is_padding).strip_prefix('"') else {
            record.cells.push(Cell { text: self.read_to_separator().into(), is_quoted: false });
            return Ok(());
        };
        let end = closing_quote(quoted).ok_or_else(|| line_error(self.line, UNCLOSED_QUOTE))?;
        let text = &quoted[..end];
        self.rest = &quoted[end + 1..];
        if !self.read_to_separator().trim().is_empty() {
            if text.contains('\n') {
                return Err(line_error(self.line, UNCLOSED_QUOTE));
            }
            record.has_stray_quote = true;
        }
        self.line += text.matches('\n').count();
        record.cells.push(Cell { text: text.replace("\"\"", "\"").into(), is_quoted: true });
        Ok(())
    }

    fn read_to_separator(&mut self) -> &'a str {
        let (text, rest) = self.rest.split_at(self.rest.find([self.separator, '\n']).unwrap_or(self.rest.len()));
        self.rest = rest;
        text
    }
}

impl<'a> Iterator for Records<'a> {
    type Item = Result<Record<'a>>;

    fn next(&mut self) -> Option<Self::Item> {
        while !self.rest.is_empty() {
            match self.read_record() {
                Ok(record) if !record.has_stray_quote && record.cells.iter().all(Cell::is_blank) => {}
                outcome => return Some(outcome.inspect_err(|_| self.rest = "")),
            }
        }
        None
    }
}

/// The position of the first quotation mark that is not doubled.
fn closing_quote(text: &str) -> Option<usize> {
    let mut position = text.find('"')?;
    while let Some(rest) = text[position..].strip_prefix("\"\"") {
        position += 2 + rest.find('"')?;
    }
    Some(position)
}
