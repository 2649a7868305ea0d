//! Fuzzes the parser of a bytestream's SOCKS5 request. An accepted address must be 40 hexadecimal digits.

#![no_main]

use libfuzzer_sys::fuzz_target;
use vesta_xmpp::bytestreams::parse_request;

fuzz_target!(|input: &[u8]| {
    if let Some((address, reply)) = input.first_chunk().and_then(parse_request) {
        assert!(address.len() == 40 && address.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f')));
        assert_eq!((reply[1], &reply[2..]), (0, &input[2..reply.len()]));
    }
});
