//! Prints all command output. Each function escapes the characters that could forge a row or control a terminal, so
//! callers pass users' text unescaped. Line breaks and tabs between values come only from this file.

use std::fmt::Display;
use std::io::{ErrorKind, IsTerminal, Write};
use std::sync::atomic::{AtomicBool, Ordering};

use vesta_common::text::{escape_as_json, escape_controls};

static IS_DIVERTED: AtomicBool = AtomicBool::new(false);

/// Prints all further text to standard error, because standard output carries a file or JSON.
pub fn divert_to_stderr() {
    IS_DIVERTED.store(true, Ordering::Relaxed);
}

/// Prints one line.
pub fn print_line(text: impl Display) {
    write_stdout(&(escape_controls(&text.to_string()) + "\n"));
}

/// Prints an empty line, and then one line.
pub fn print_heading(text: impl Display) {
    write_stdout("\n");
    print_line(text);
}

/// Prints tab-separated columns.
pub fn print_row<'a>(columns: impl IntoIterator<Item = &'a str>) {
    let escaped = Vec::from_iter(columns.into_iter().map(escape_controls));
    write_stdout(&(escaped.join("\t") + "\n"));
}

/// Prints tab-separated rows. A terminal gets a header and aligned columns instead, with commas between a cell's lines.
pub fn print_table<R: AsRef<[String]>>(header: &[&str], rows: impl IntoIterator<Item = R>) {
    if !std::io::stdout().is_terminal() {
        for row in rows {
            print_row(row.as_ref().iter().map(String::as_str));
        }
        return;
    }
    let mut lines = vec![Vec::from_iter(header.iter().map(|name| name.to_uppercase()))];
    for row in rows {
        let cells = row.as_ref().iter().map(|cell| escape_controls(&cell.replace('\n', ", ")));
        lines.push(cells.collect());
    }
    print_aligned(&lines, header.len());
}

/// Prints lines of escaped cells, and pads each cell to the width of its column.
fn print_aligned(lines: &[Vec<String>], column_count: usize) {
    /// A longer cell shifts the rest of its own row only.
    const COLUMN_WIDTH_MAX: usize = 60;
    let mut widths = vec![0; column_count];
    for line in lines {
        for (width, cell) in widths.iter_mut().zip(line) {
            *width = cell.chars().count().clamp(*width, COLUMN_WIDTH_MAX);
        }
    }
    for line in lines {
        let cells = Vec::from_iter(line.iter().zip(&widths).map(|(cell, &width)| format!("{cell:width$}")));
        write_stdout(&format!("{}\n", cells.join("  ").trim_end()));
    }
}

/// On a terminal, prints the header of a single column whose lines follow.
pub fn print_column_header(name: &str) {
    print_table::<[String; 1]>(&[name], []);
}

/// Prints a question, and leaves the cursor after it.
pub fn print_prompt(text: &str) -> std::io::Result<()> {
    write_stdout(&escape_controls(text));
    std::io::stdout().flush()
}

/// Prints indented JSON. Escaping uses JSON's syntax, so the value is unchanged.
pub fn print_json(value: &serde_json::Value) {
    print_text(format_args!("{value:#}\n"));
}

/// Prints a document, keeping its line breaks and tabs. Its format must escape those characters in users' text, as JSON
/// and TOML do.
pub fn print_text(text: impl Display) {
    write_stdout(&escape_document(&text.to_string()));
}

/// Prints one line to standard error.
pub fn print_error_line(text: impl Display) {
    write_stderr(&escape_controls(&text.to_string()));
}

/// Prints a message of several lines to standard error. It must quote only the operator's own input.
pub fn print_error_text(text: impl Display) {
    write_stderr(&escape_document(&text.to_string()));
}

/// Escapes all control characters except line breaks and tabs.
fn escape_document(text: &str) -> String {
    let mut lines = Vec::new();
    for line in text.split('\n') {
        let cells = Vec::from_iter(line.split('\t').map(escape_as_json));
        lines.push(cells.join("\t"));
    }
    lines.join("\n")
}

/// Writes to standard output. If the pipe is closed (`vesta ctl … | head`), the process exits successfully.
fn write_stdout(text: &str) {
    if IS_DIVERTED.load(Ordering::Relaxed) {
        return write_stderr(text.strip_suffix('\n').unwrap_or(text));
    }
    match std::io::stdout().lock().write_all(text.as_bytes()) {
        Ok(()) => {}
        Err(error) if error.kind() == ErrorKind::BrokenPipe => super::spool::exit(0),
        Err(error) => {
            print_error_line(format_args!("vesta: standard output can't be written: {error}"));
            super::spool::exit(1);
        }
    }
}

/// A closed standard error cannot be reported, and must not stop an import or a restore halfway.
fn write_stderr(line: &str) {
    writeln!(std::io::stderr(), "{line}").ok();
}
