//! Fuzzes the conversion between SDP and Jingle in both directions. No Jingle value may inject an SDP line.

#![no_main]

#[allow(dead_code, reason = "the target uses a part of the file")]
#[path = "../../../../src/client/src/calls/sdp.rs"]
mod sdp;

use libfuzzer_sys::fuzz_target;
use vesta_xmpp::Element;

// Stubs for the items that `sdp` imports from the client library.
#[derive(Debug)]
enum Error {
    Malformed(String),
}

mod random {
    pub fn id() -> String {
        "0".repeat(32)
    }

    pub fn next_u64() -> u64 {
        0
    }
}

mod jingle {
    pub const JINGLE_NS: &str = "urn:xmpp:jingle:1";

    pub fn contents(jingle: &vesta_xmpp::Element) -> impl Iterator<Item = &vesta_xmpp::Element> {
        jingle.children().filter(|it| it.is(JINGLE_NS, "content"))
    }
}

fuzz_target!(|input: &[u8]| {
    let converted = |children| Element::new(jingle::JINGLE_NS, "jingle").with_children(children);
    let from_sdp = || sdp::to_jingle(&String::from_utf8_lossy(input), true).ok().map(converted);
    match Element::parse(input).ok().or_else(from_sdp).map(|jingle| sdp::from_jingle(&jingle, true)) {
        Some(Ok(text)) => assert!(text.split("\r\n").all(|line| !line.contains(['\r', '\n'])), "{text:?}"),
        Some(Err(Error::Malformed(reason))) => assert!(!reason.is_empty()),
        None => {}
    }
});
