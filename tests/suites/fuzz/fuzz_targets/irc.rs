//! Fuzzes the parsing and writing of IRC lines. No text may inject a second command.

#![no_main]

// `line` imports helpers from `vesta_common`, so this crate takes that name.
extern crate self as vesta_common;

#[allow(dead_code, reason = "the target uses a part of the file")]
#[path = "../../../../src/bridges/src/irc/line.rs"]
mod line;
#[allow(dead_code, reason = "the target uses a part of the file")]
#[path = "../../../../src/bridges/src/styling.rs"]
mod styling;
#[allow(dead_code, reason = "the target uses a part of the file")]
#[path = "../../../../src/common/src/text.rs"]
mod text;

#[path = "../../../../src/bridges/src/irc/text.rs"]
mod irc_text;

use libfuzzer_sys::fuzz_target;

fuzz_target!(|input: &[u8]| {
    let parsed = line::Line::parse(input, irc_text::decode);
    irc_text::to_styled_text(parsed.last_parameter());
    let text = String::from_utf8_lossy(input);
    styling::parse_spans(&text);
    for part in line::split_into_lines(&text, 100).into_iter().chain([line::strip_control_characters(&text)]) {
        assert!(!part.contains(['\r', '\n', '\0']), "{part:?}");
    }
});
