//! Fuzzes the CSV reader, which detects a file's encoding, separator and header. The rows' line numbers must increase.

#![no_main]

#[allow(dead_code, reason = "the target uses a part of the file")]
#[path = "../../../src/migration/src/delimited.rs"]
mod delimited;
#[allow(dead_code, reason = "the target uses a part of the file")]
#[path = "../../../src/migration/src/users/header.rs"]
mod header;
#[allow(dead_code, reason = "the target uses a part of the file")]
#[path = "../../../src/migration/src/users/table.rs"]
mod table;

use std::fmt::Display;

use libfuzzer_sys::fuzz_target;

// Stubs for the items that these files import from their own crate.
enum Error {
    Input(String),
}

type Result<T> = std::result::Result<T, Error>;

struct Report;

impl Report {
    fn record_changed(&mut self, _kind: &str, _subject: impl Display, _reason: impl Into<String>) {}

    fn record_skipped(&mut self, _kind: &str, _subject: impl Display, _reason: impl Into<String>) {}
}

fuzz_target!(|input: &[u8]| {
    let mut last = 0;
    let outcome = table::read(input, &mut Report, &mut |row| {
        assert!(std::mem::replace(&mut last, row.line) < row.line);
        row.get(header::Column::Account).map(drop).ok_or_else(String::new)
    });
    if let Err(Error::Input(reason)) = outcome {
        assert!(!reason.is_empty());
    }
});
