//! What commands print: to standard output, until nobody reads it any more (`vesta ctl … | head`).

use std::fmt::Display;
use std::io::{ErrorKind, Write};

/// Prints a line. When the reader has gone, the command has done its work.
pub fn line(text: impl Display) {
    write(format_args!("{text}\n"));
}

/// Prints text as it is.
pub fn text(text: impl Display) {
    write(format_args!("{text}"));
}

fn write(text: std::fmt::Arguments<'_>) {
    match std::io::stdout().lock().write_fmt(text) {
        Ok(()) => {}
        Err(error) if error.kind() == ErrorKind::BrokenPipe => std::process::exit(0),
        Err(error) => {
            eprintln!("vesta: standard output can't be written: {error}");
            std::process::exit(1);
        }
    }
}

/// Prints tab-separated columns. Control characters in users' text are escaped, so that they cannot break the row or act on a terminal.
pub fn row<'a>(columns: impl IntoIterator<Item = &'a str>) {
    let escape =
        |letter: char| if letter.is_control() { letter.escape_default().collect() } else { String::from(letter) };
    line(columns.into_iter().map(|column| column.chars().map(escape).collect()).collect::<Vec<String>>().join("\t"));
}
