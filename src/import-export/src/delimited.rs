//! Decodes a CSV file and splits it into records.
//!
//! The crate `csv` accepts any quoting without an error, and takes a quotation mark after a space as text. Either would
//! change a password.

use std::borrow::Cow;

use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};

use crate::{Notice, Outcome, Report};

/// The maximum size of a CSV file.
pub const FILE_BYTES_MAX: usize = 64 << 20;
pub(crate) const SEPARATORS: [char; 4] = [',', ';', '\t', '|'];
/// The most columns that spreadsheet programs allow.
const CELLS_MAX: usize = 16_384;

pub(crate) fn line_error(line: usize, reason: impl Into<Notice>) -> Notice {
    notice!("csv-line-invalid", "line {line}: {rest}", line, rest = reason.into())
}

/// Names a line in the report.
pub(crate) fn line_label(place: impl std::fmt::Display) -> Notice {
    notice!("csv-line", "line {place}", place)
}

fn unclosed_quote(line: usize) -> Notice {
    let reason = notice!(
        "csv-quote-unclosed",
        "a quotation mark is not closed, so the following lines would be part of one field"
    );
    line_error(line, reason)
}

/// Fails for a file that is too large, or that begins like a file of another format.
fn check_is_text(bytes: &[u8]) -> Result<(), Notice> {
    const ZIP_MAGIC: &[u8] = b"PK\x03\x04";
    const XLS_MAGIC: &[u8] = b"\xd0\xcf\x11\xe0";
    const GZIP_MAGIC: &[u8] = b"\x1f\x8b";
    if bytes.len() > FILE_BYTES_MAX {
        return Err(notice!("csv-too-large", "the file is larger than 64 MiB; split it"));
    }
    if bytes.starts_with(ZIP_MAGIC) || bytes.starts_with(XLS_MAGIC) {
        return Err(notice!("csv-is-spreadsheet", "this is a spreadsheet file; save it as CSV"));
    }
    if bytes.starts_with(GZIP_MAGIC) {
        return Err(notice!("csv-is-compressed", "the file is compressed; unpack it with gunzip"));
    }
    Ok(())
}

/// Decodes UTF-8 or UTF-16. A file that shows no sign of either is read as Windows-1252, which is reported.
fn decode_bytes<'a>(bytes: &'a [u8], report: &mut Report) -> Result<Cow<'a, str>, Notice> {
    check_is_text(bytes)?;
    // Without a byte order mark, a zero byte in the first character shows UTF-16.
    let (encoding, bom_length) = Encoding::for_bom(bytes).unwrap_or(match bytes {
        [0, _, ..] => (UTF_16BE, 0),
        [_, 0, ..] => (UTF_16LE, 0),
        _ => (UTF_8, 0),
    });
    let (text, has_errors) = encoding.decode_without_bom_handling(&bytes[bom_length..]);
    if !has_errors {
        return Ok(text);
    }
    let before_first_error = text.split(char::REPLACEMENT_CHARACTER).next().unwrap_or_default();
    let line = before_first_error.matches('\n').count() + 1;
    // A byte order mark, UTF-16, or one valid character beyond ASCII shows that the file is not simply Windows-1252.
    let is_partly_unicode = bom_length > 0
        || encoding != UTF_8
        || text.contains(|it: char| !it.is_ascii() && it != char::REPLACEMENT_CHARACTER);
    if is_partly_unicode {
        let encoding = encoding.name();
        let reason =
            notice!("csv-encoding-mixed", "the file is partly {encoding}, and partly not; save it as UTF-8", encoding);
        return Err(line_error(line, reason));
    }
    let reason = notice!("csv-encoding-guessed", "not UTF-8, so it was read as Windows-1252 (Western European)");
    report.record(Outcome::Changed, "files", line_label(line), reason);
    let (text, _) = WINDOWS_1252.decode_without_bom_handling(bytes);
    Ok(text)
}

/// Returns the file's text, with `\n` as the line ending.
pub(crate) fn decode(bytes: &[u8], report: &mut Report) -> Result<String, Notice> {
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

    fn read_record(&mut self) -> Result<Record<'a>, Notice> {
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
        Err(line_error(record.line, notice!("csv-too-wide", "more than {limit} fields", limit = CELLS_MAX)))
    }

    /// Adds the next cell to the record, and stops before the separator or the line ending.
    fn read_cell(&mut self, record: &mut Record<'a>) -> Result<(), Notice> {
        let is_padding = |it: char| it.is_whitespace() && it != '\n' && it != self.separator;
        let Some(quoted) = self.rest.trim_start_matches(is_padding).strip_prefix('"') else {
            record.cells.push(Cell { text: self.read_to_separator().into(), is_quoted: false });
            return Ok(());
        };
        let end = closing_quote(quoted).ok_or_else(|| unclosed_quote(self.line))?;
        let text = &quoted[..end];
        self.rest = &quoted[end + 1..];
        let after_quote = self.read_to_separator();
        if !after_quote.trim().is_empty() {
            // Across lines, the supposed closing mark probably opens a cell of a later record.
            if text.contains('\n') {
                return Err(unclosed_quote(self.line));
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
    type Item = Result<Record<'a>, Notice>;

    fn next(&mut self) -> Option<Self::Item> {
        while !self.rest.is_empty() {
            match self.read_record() {
                Ok(record) if !record.has_stray_quote && record.cells.iter().all(Cell::is_blank) => {}
                Ok(record) => return Some(Ok(record)),
                Err(error) => {
                    self.rest = "";
                    return Some(Err(error));
                }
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
