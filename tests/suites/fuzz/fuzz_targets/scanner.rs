//! Fuzzes the scanner with arbitrary bytes, split at arbitrary points, and compares it with quick-xml and rxml.
//! `oracle` has the invariants.
//!
//! An input's first byte encodes how many of the following bytes are split points, and whether the rest follows a
//! stream header.

#![no_main]

#[path = "../../../../src/xmpp/tests/oracle/mod.rs"]
mod oracle;

use libfuzzer_sys::fuzz_target;

fuzz_target!(|input: &[u8]| {
    let Some((&first, rest)) = input.split_first() else { return };
    let (cuts, text) = rest.split_at(usize::from(first & 7).min(rest.len()));
    let cuts: Vec<usize> = cuts.iter().map(|&cut| usize::from(cut) * 8).collect();
    if first & 8 == 0 {
        oracle::check_invariants(&[oracle::HEADER.as_bytes(), text].concat(), &cuts);
    } else {
        oracle::check_invariants(text, &cuts);
    }
});
