//! Fuzzes the parsers of OMEMO's device lists, bundles, messages, envelopes and links. No forged message may decrypt.

#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|input: &[u8]| vesta_client::omemo::fuzzing::parse(input));
