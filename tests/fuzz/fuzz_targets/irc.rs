//! IRC lines in both directions. No text can become a second command.

#![no_main]

// `line` gets its helpers from this crate.
extern crate self as vesta_common;

#[allow(dead_code, reason = "the target uses a part of the file")]
#[path = "../../../src/bridges/src/irc/line.rs"]
mod line;
#[allow(dead_code, reason = "the target uses a part of the file")]
#[path = "../../../src/common/src/text.rs"]
mod text;

use libfuzzer_sys::fuzz_target;

fuzz_target!(|input: &[u8]| {
    let parsed = line::Line::parse(input);
    line::plain_text(parsed.last());
    let text = String::from_utf8_lossy(input);
    for part in line::split(&text, 100).into_iter().chain([line::one_line(&text)]) {
        assert!(!part.contains(['\r', '\n', '\0']), "{part:?}");
    }
});
