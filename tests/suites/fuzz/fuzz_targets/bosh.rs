//! Fuzzes the BOSH request parser. The quick session id lookup must agree with the full parse, and the payload must be
//! shorter than the request.

#![no_main]

#[allow(dead_code, reason = "the target uses a part of the file")]
#[path = "../../../../src/connection-manager/src/web/bosh/body.rs"]
mod body;

use body::Body;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|input: &[u8]| {
    let sid = Body::peek_session_id(input);
    if let Some(body) = Body::parse(&input.to_vec().into()) {
        assert!(body.payload.len() < input.len());
        assert_eq!(body.attribute("sid"), sid.as_deref());
    }
});
