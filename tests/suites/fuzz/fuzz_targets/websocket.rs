//! Fuzzes the WebSocket codec. Its output must not depend on how the input is split, and must be at most 8 times the
//! input's size.

#![no_main]

#[allow(dead_code, reason = "the target uses a part of the file")]
#[path = "../../../../src/connection-manager/src/connection/websocket/codec.rs"]
mod codec;

use libfuzzer_sys::fuzz_target;

fuzz_target!(|input: &[u8]| {
    let Some((&size, frames)) = input.split_first() else { return };
    let [whole, split] = [usize::MAX, usize::from(size) + 1].map(|size| {
        let mut codec = codec::Codec::new(1_000);
        frames.to_vec().chunks_mut(size).for_each(|chunk| codec.receive(chunk));
        (codec.decoded_input, codec.encoded_output, codec.close_code)
    });
    assert!(whole.0.len() + whole.1.len() <= 8 * frames.len());
    assert_eq!(whole, split);
});
