//! Fuzzes the CSV reader, which detects a file's encoding, separator and header. The rows' line numbers must increase.

#![no_main]

#[macro_use]
extern crate vesta_notice;

#[allow(dead_code, reason = "the target uses a part of the file")]
#[path = "../../../../src/import-export/src/delimited.rs"]
mod delimited;
#[allow(dead_code, reason = "the target uses a part of the file")]
#[path = "../../../../src/import-export/src/users/header.rs"]
mod header;
#[allow(dead_code, reason = "the target uses a part of the file")]
#[path = "../../../../src/import-export/src/item_kind.rs"]
mod item_kind;
#[allow(dead_code, reason = "the target uses a part of the file")]
#[path = "../../../../src/import-export/src/users/table.rs"]
mod table;

use std::fmt::Display;

use item_kind::ItemKind;
use libfuzzer_sys::fuzz_target;
use vesta_notice::Notice;

// Stubs for the items that these files import from their own crate.
enum Outcome {
    Changed,
    Skipped,
}

fn is_among(word: &str, list: &str) -> bool {
    list.split(' ').any(|it| it == word)
}

struct Report;

impl Report {
    fn record(&mut self, _outcome: Outcome, _kind: impl Into<ItemKind>, _subject: impl Display, _reason: Notice) {}

    fn record_skipped(&mut self, _kind: impl Into<ItemKind>, _subject: impl Display, _reason: impl Into<String>) {}
}

fuzz_target!(|input: &[u8]| {
    let mut last = 0;
    let outcome = table::read(input, &mut Report, &mut |row| {
        assert!(std::mem::replace(&mut last, row.line) < row.line);
        row.get(header::Column::Account).map(drop).ok_or_else(Notice::default)
    });
    if let Err(reason) = outcome {
        assert!(!reason.english().is_empty());
    }
});
