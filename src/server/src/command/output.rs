//! Prints all command output. Each function escapes the characters that could forge a row or control a terminal (T60), so callers pass
//! users' text unescaped. Line breaks and tabs between values come only from this file.

use std::fmt::Display;
use std::io::{ErrorKind, Write};

use vesta_common::text::{escape, escape_as_json};

/// Prints one line.
pub fn line(text: impl Display) {
    write(&(escape(&text.to_string()) + "\n"));
}

/// Prints an empty line, and then one line.
pub fn heading(text: impl Display) {
    write("\n");
    line(text);
}

/// Prints tab-separated columns.
pub fn row<'a>(columns: impl IntoIterator<Item = &'a str>) {
    write(&(Vec::from_iter(columns.into_iter().map(escape)).join("\t") + "\n"));
}

/// Prints indented JSON. Escaping uses JSON's syntax, so the value is unchanged.
pub fn json(value: &serde_json::Value) {
    text(format_args!("{value:#}\n"));
}

/// Prints a document, keeping its line breaks and tabs. Its format must escape those characters in users' text, as JSON and TOML do.
pub fn text(text: impl Display) {
    write(&escape_document(&text.to_string()));
}

/// Prints one line to standard error.
pub fn error_line(text: impl Display) {
    write_error(&escape(&text.to_string()));
}

/// Prints a message of several lines to standard error. It must quote only the operator's own input.
pub fn error_text(text: impl Display) {
    write_error(&escape_document(&text.to_string()));
}

fn escape_document(text: &str) -> String {
    let line = |line: &str| Vec::from_iter(line.split('\t').map(escape_as_json)).join("\t");
    Vec::from_iter(text.split('\n').map(line)).join("\n")
}

/// Writes to standard output. If the pipe is closed (`vesta ctl … | head`), the process exits successfully.
fn write(text: &str) {
    match std::io::stdout().lock().write_all(text.as_bytes()) {
        Ok(()) => {}
        Err(error) if error.kind() == ErrorKind::BrokenPipe => std::process::exit(0),
        Err(error) => {
            error_line(format_args!("vesta: standard output can't be written: {error}"));
            std::process::exit(1);
        }
    }
}

#[expect(clippy::print_stderr, reason = "the text is escaped")]
fn write_error(line: &str) {
    eprintln!("{line}");
}
