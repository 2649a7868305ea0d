//! Finds the encoding, the separator and the header of a CSV file.

use std::borrow::Cow;

use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};

use crate::{Error, Report, Result};

/// The maximum size of a CSV file.
pub const FILE_BYTES_MAX: usize = 64 << 20;
/// How many non-empty lines are searched for the header.
const HEADER_LINES_MAX: usize = 30;
const SEPARATORS: [u8; 4] = *b",;\t|";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Column {
    Account,
    Password,
    Domain,
    Name,
    GivenName,
    FamilyName,
    Email,
}

impl Column {
    /// Recognizes a column by its heading, ignoring case, spaces and punctuation.
    fn from_heading(heading: &str) -> Option<Self> {
        Some(match heading.to_lowercase().replace(|it: char| !it.is_alphanumeric(), "").as_str() {
            "username" | "user" | "account" | "jid" | "login" | "userid" | "uid" => Self::Account,
            "password" | "passwd" | "pass" => Self::Password,
            "domain" | "host" => Self::Domain,
            "name" | "fullname" | "displayname" => Self::Name,
            "firstname" | "givenname" => Self::GivenName,
            "lastname" | "familyname" | "surname" => Self::FamilyName,
            "email" | "mail" | "emailaddress" => Self::Email,
            _ => return None,
        })
    }
}

pub(super) struct Row<'a> {
    pub(super) line: usize,
    header: &'a Header,
    fields: &'a csv::StringRecord,
}

impl Row<'_> {
    /// The row's value in `column`, or `None` if it is empty. A password keeps its outer spaces, unless the header shows that fields are
    /// padded.
    pub(super) fn get(&self, column: Column) -> Option<&str> {
        let text = self.fields.get(self.header.columns.iter().position(|it| *it == Some(column))?)?;
        Some(if column == Column::Password && !self.header.is_padded { text } else { text.trim() })
            .filter(|it| !it.is_empty())
    }
}

struct Header {
    separator: u8,
    columns: Vec<Option<Column>>,
    is_padded: bool,
}

fn line_error(line: usize, reason: impl std::fmt::Display) -> Error {
    Error::Input(format!("line {line}: {reason}"))
}

fn decode<'a>(bytes: &'a [u8], report: &mut Report) -> Result<Cow<'a, str>> {
    if bytes.len() > FILE_BYTES_MAX {
        return Err(Error::Input("the file is larger than 64 MiB; split it".into()));
    }
    if bytes.starts_with(b"PK\x03\x04") || bytes.starts_with(b"\xd0\xcf\x11\xe0") {
        return Err(Error::Input("this is a spreadsheet file; save it as CSV".into()));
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

fn reader(text: &str, separator: u8) -> csv::Reader<&[u8]> {
    csv::ReaderBuilder::new().delimiter(separator).has_headers(false).flexible(true).from_reader(text.as_bytes())
}

/// Parses a line as the header. Returns `None` unless it has a user name column and a password column.
fn parse_header(number: usize, line: &str, report: &mut Report) -> Result<Option<Header>> {
    for separator in SEPARATORS {
        let Some(Ok(headings)) = reader(line, separator).into_records().next() else { continue };
        let columns = Vec::from_iter(headings.iter().map(Column::from_heading));
        if !columns.contains(&Some(Column::Account)) || !columns.contains(&Some(Column::Password)) {
            continue;
        }
        for (index, (heading, column)) in headings.iter().zip(&columns).enumerate() {
            match columns[..index].iter().position(|other| other == column) {
                _ if heading.trim().is_empty() => {}
                _ if column.is_none() => report.record_skipped("columns", heading, "unknown"),
                Some(first) => {
                    return Err(line_error(
                        number,
                        format_args!("the columns {:?} and {heading:?} mean the same; keep one", &headings[first]),
                    ));
                }
                None => {}
            }
        }
        let is_padded = headings
            .iter()
            .zip(&columns)
            .any(|(heading, column)| *column == Some(Column::Password) && heading != heading.trim())
            || headings.iter().skip(1).all(|heading| heading.starts_with(' '));
        return Ok(Some(Header { separator, columns, is_padded }));
    }
    Ok(None)
}

/// Calls `each` with every row that is not empty. If `each` returns an error, the row is reported as skipped.
pub(super) fn read(
    bytes: &[u8],
    report: &mut Report,
    each: &mut dyn FnMut(&Row<'_>) -> std::result::Result<(), String>,
) -> Result<()> {
    let text = decode(bytes, report)?.replace("\r\n", "\n").replace('\r', "\n") + "\n";
    let lines = || (1..).zip(text.split_inclusive('\n'));
    let mut candidates =
        lines().filter(|(_, line)| line.contains(char::is_alphanumeric)).take(HEADER_LINES_MAX).peekable();
    let first = candidates.peek().ok_or_else(|| Error::Input("the file is empty".into()))?.0;
    let found = candidates
        .find_map(|(number, line)| parse_header(number, line, report).map(|it| Some((number, it?))).transpose())
        .transpose()?;
    let (header_line, header) = found.ok_or_else(|| {
        line_error(first, "expected a header with the columns \"username\" and \"password\" here or in the next lines")
    })?;
    let body = &text[lines().take(header_line).map(|(_, line)| line.len()).sum()..];
    let (mut records, mut fields) = (reader(body, header.separator), csv::StringRecord::new());
    let (mut line, mut start) = (header_line + 1, 0);
    while records.read_record(&mut fields).map_err(|error| line_error(line, error))? {
        let raw = &body[start..records.position().byte() as usize];
        let row = Row { line: line + raw.len() - raw.trim_start_matches('\n').len(), header: &header, fields: &fields };
        (line, start) = (line + raw.matches('\n').count(), start + raw.len());
        let has_unclosed_quote = |(field, column): (&str, Option<&Option<Column>>)| {
            field.contains('\n') && (column.is_some_and(Option::is_some) || raw.matches('"').count() % 2 == 1)
        };
        if fields.iter().enumerate().any(|(index, field)| has_unclosed_quote((field, header.columns.get(index)))) {
            return Err(line_error(
                row.line,
                "a quotation mark is not closed, so the following lines would be part of one field",
            ));
        }
        if fields.iter().all(|field| field.trim().is_empty()) {
            continue;
        }
        let has_extra_fields = fields.iter().skip(header.columns.len()).any(|field| !field.trim().is_empty());
        let outcome = match fields.len() {
            _ if has_extra_fields => Err(format!(
                "more fields than the header; put a field with {:?} in quotation marks",
                char::from(header.separator)
            )),
            1 => Err(format!("only one field; the header's separator is {:?}", char::from(header.separator))),
            _ if row.get(Column::Account).and_then(Column::from_heading) == Some(Column::Account)
                && row.get(Column::Password).and_then(Column::from_heading) == Some(Column::Password) =>
            {
                Err("repeats the header".into())
            }
            _ => each(&row),
        };
        if let Err(reason) = outcome {
            report.record_skipped("rows", format_args!("line {}", row.line), reason);
        }
    }
    Ok(())
}
