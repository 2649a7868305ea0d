//! Reads the rows of PostgreSQL's `COPY` and of CSV files. The `csv` crate cannot tell `NULL` from `"NULL"`, and
//! accepts a file that ends inside quotes.

use std::io::{self, BufRead};

use super::escapes;
use super::lines::Lines;
use super::record::Record;

fn without_line_ending(mut line: &[u8]) -> &[u8] {
    while let [start @ .., b'\r' | b'\n'] = line {
        line = start;
    }
    line
}

/// Reads one line of tab-separated values, in which `\N` is NULL. Returns false for the line `\.` that ends the block.
pub(super) fn read_copy_row(lines: &mut Lines<impl BufRead>, record: &mut Record) -> io::Result<bool> {
    lines.require_line()?;
    record.begin(lines.number());
    let line = without_line_ending(lines.take_rest());
    let mut start = 0;
    for end in memchr::memchr_iter(b'\t', line).chain([line.len()]) {
        if &line[start..end] != b"\\N" {
            escapes::decode(&line[start..end], escapes::postgres, &mut record.bytes);
        }
        record.end_value()?;
        start = end + 1;
    }
    Ok(line != b"\\.")
}

/// Moves to the first row of a CSV file, and returns the first possible separator in it that is outside quotes.
pub(super) fn find_separator(lines: &mut Lines<impl BufRead>) -> io::Result<u8> {
    let byte_order_mark = "\u{feff}".as_bytes();
    if lines.rest().starts_with(byte_order_mark) {
        lines.take(byte_order_mark.len());
    }
    // Excel's hint, and the first line of PowerShell's `Export-Csv`.
    if lines.rest().starts_with(b"sep=") || lines.rest().starts_with(b"#TYPE ") {
        lines.take_rest();
    }
    skip_empty_lines(lines)?;
    // Splitting at the quotes gives parts that are alternately outside and inside them.
    let mut unquoted = lines.rest().split(|byte| *byte == b'"').step_by(2).flatten();
    Ok(*unquoted.find(|byte| b",;\t|".contains(byte)).unwrap_or(&b','))
}

/// Skips lines without values, and the dashes that `sqlcmd` prints below the header. Returns false at the end of the
/// file.
fn skip_empty_lines(lines: &mut Lines<impl BufRead>) -> io::Result<bool> {
    while lines.rest().iter().all(|byte| b",;\t|- \r\n\x1a".contains(byte)) {
        if !lines.next_line()? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Appends the text in the quotes that begin here to `value`. Does nothing if no quote begins here.
fn read_quoted_text(lines: &mut Lines<impl BufRead>, value: &mut Vec<u8>) -> io::Result<()> {
    while lines.rest().starts_with(b"\"") {
        lines.take(1);
        lines.read_until(b"\"", value)?;
        // A doubled quote stands for one quote, and its second half opens the next part of the value.
        if lines.rest().starts_with(b"\"") {
            value.push(b'"');
        }
    }
    Ok(())
}

/// Reads the next row into `record`. Returns false at the end of the file.
pub(super) fn read_csv_row(lines: &mut Lines<impl BufRead>, separator: u8, record: &mut Record) -> io::Result<bool> {
    if !skip_empty_lines(lines)? {
        return Ok(false);
    }
    record.begin(lines.number());
    loop {
        let is_quoted = lines.rest().starts_with(b"\"");
        read_quoted_text(lines, &mut record.bytes)?;
        let rest = without_line_ending(lines.rest());
        let end = memchr::memchr(separator, rest);
        let unquoted = &rest[..end.unwrap_or(rest.len())];
        match unquoted {
            [_, ..] if is_quoted => record.fault = Some("text follows a closing quote"),
            b"NULL" | b"(null)" | b"[NULL]" => record.has_null_word = true,
            b"\\N" => {}
            field => record.bytes.extend_from_slice(field),
        }
        record.end_value()?;
        let Some(end) = end else {
            lines.take_rest();
            return Ok(true);
        };
        lines.take(end + 1);
    }
}
