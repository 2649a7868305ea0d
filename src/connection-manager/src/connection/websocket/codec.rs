//! Converts between WebSocket frames (RFC 6455 §5) and the bytes of an XML stream.
//!
//! tungstenite encodes and decodes the frame headers. Its connection type is not used, because it keeps its buffers,
//! and an idle session must own none.

use std::io::Cursor;

use tungstenite::protocol::frame::FrameHeader;
use tungstenite::protocol::frame::coding::{CloseCode, Control, Data, OpCode};
use vesta_xmpp::StreamError;
use vesta_xmpp::framing::{self, Part};
use vesta_xmpp::stream_error::StreamCondition;

/// Maximum payload of a control frame (RFC 6455 §5.5).
const CONTROL_PAYLOAD_BYTES_MAX: u64 = 125;
/// Pings are not answered while this many bytes are queued for a client that does not read.
const PONG_BACKLOG_BYTES_MAX: usize = 64 * 1024;

/// The frame encoder and decoder of one connection. It does no I/O.
#[derive(Debug, Default)]
pub(super) struct Codec {
    pub(super) message_bytes_max: usize,
    /// The received bytes of an incomplete frame.
    partial_frame: Vec<u8>,
    /// The fragments of a message, while one is incomplete.
    fragments: Option<Vec<u8>>,
    /// Decoded stream bytes that the reader has not consumed yet.
    pub(super) decoded_input: Vec<u8>,
    /// Frames to send, of which `sent_bytes` are written.
    pub(super) encoded_output: Vec<u8>,
    pub(super) sent_bytes: usize,
    /// The code for our close frame, set when the input has ended. Further input is discarded.
    pub(super) close_code: Option<CloseCode>,
    /// A framing error. The reader gets it after the bytes that preceded it.
    pub(super) error: Option<StreamError>,
    has_sent_close: bool,
}

/// A client's error: the code for our close frame, and the stream error that the reader gets.
type Violation = (CloseCode, StreamError);

fn violation(code: CloseCode, condition: StreamCondition, text: &str) -> Violation {
    (code, StreamError::new(condition).with_text(text))
}

fn protocol_error() -> Violation {
    violation(CloseCode::Protocol, StreamCondition::BadFormat, "invalid WebSocket frame")
}

impl Codec {
    pub(super) fn new(message_bytes_max: usize) -> Self {
        Self { message_bytes_max, ..Self::default() }
    }

    /// Decodes the complete frames in the received bytes, and keeps the rest for the next call.
    pub(super) fn receive(&mut self, bytes: &mut [u8]) {
        let mut partial = std::mem::take(&mut self.partial_frame);
        let is_continued = !partial.is_empty();
        let input = if is_continued {
            partial.extend_from_slice(bytes);
            &mut partial[..]
        } else {
            bytes
        };
        let mut at = 0;
        while self.close_code.is_none() {
            match self.decode_frame(&mut input[at..]) {
                Ok(Some(length)) => at += length,
                // The buffered frame is still incomplete, so keep its buffer instead of copying it.
                Ok(None) if is_continued && at == 0 => {
                    self.partial_frame = partial;
                    return;
                }
                Ok(None) => {
                    self.partial_frame = input[at..].to_vec();
                    return;
                }
                Err((code, error)) => {
                    self.close_code = Some(code);
                    self.error = Some(error);
                }
            }
        }
    }

    /// Processes the frame at the start of `bytes`, and returns its length if it is complete.
    fn decode_frame(&mut self, bytes: &mut [u8]) -> Result<Option<usize>, Violation> {
        let mut cursor = Cursor::new(&*bytes);
        let Some((header, length)) = FrameHeader::parse(&mut cursor).map_err(|_| protocol_error())? else {
            return Ok(None);
        };
        let start = cursor.position() as usize;
        let mask = self.check_header(&header, length)?;
        let Some(payload) = bytes.get_mut(start..start + length as usize) else { return Ok(None) };
        unmask(payload, mask);
        let end = start + payload.len();
        match header.opcode {
            OpCode::Data(_) if header.is_final && self.fragments.is_none() => self.decode_message(payload)?,
            OpCode::Data(_) => {
                self.add_fragment(payload, header.is_final)?;
                self.add_whitespace(start);
            }
            OpCode::Control(Control::Close) => {
                self.fragments = None;
                self.close_code = Some(CloseCode::Normal);
                self.close();
            }
            OpCode::Control(control) => {
                if control == Control::Ping && self.encoded_output.len() < PONG_BACKLOG_BYTES_MAX {
                    self.send(OpCode::Control(Control::Pong), payload);
                }
                self.add_whitespace(end);
            }
        }
        Ok(Some(end))
    }

    /// Appends a fragment to the incomplete message, and decodes the message after its final fragment.
    fn add_fragment(&mut self, payload: &[u8], is_final: bool) -> Result<(), Violation> {
        let mut message = self.fragments.take().unwrap_or_default();
        message.extend_from_slice(payload);
        if is_final {
            return self.decode_message(&message);
        }
        self.fragments = Some(message);
        Ok(())
    }

    /// Passes spaces to the reader in place of bytes that carry no XML: a control frame, or the header of a fragment.
    /// Those bytes thus reset the idle timer and count against the byte rate limit.
    fn add_whitespace(&mut self, byte_count: usize) {
        self.decoded_input.resize(self.decoded_input.len() + byte_count, b' ');
    }

    /// Checks a header before its payload is buffered, and returns the mask.
    fn check_header(&self, header: &FrameHeader, length: u64) -> Result<[u8; 4], Violation> {
        let is_valid = match header.opcode {
            OpCode::Data(Data::Binary) => {
                return Err(violation(CloseCode::Unsupported, StreamCondition::BadFormat, "XMPP needs text frames"));
            }
            // A continuation frame is required exactly while a fragmented message is incomplete.
            OpCode::Data(data) => (data == Data::Continue) == self.fragments.is_some(),
            OpCode::Control(_) => header.is_final && length <= CONTROL_PAYLOAD_BYTES_MAX,
        };
        let has_reserved_bits = header.rsv1 || header.rsv2 || header.rsv3;
        let buffered = self.fragments.as_ref().map_or(0, Vec::len);
        if matches!(header.opcode, OpCode::Data(_)) && length > self.message_bytes_max.saturating_sub(buffered) as u64 {
            let text = format!("the message is larger than {} bytes", self.message_bytes_max);
            return Err(violation(CloseCode::Size, StreamCondition::PolicyViolation, &text));
        }
        if !is_valid || has_reserved_bits {
            return Err(protocol_error());
        }
        // A client must mask every frame (RFC 6455 §5.1).
        header.mask.ok_or_else(protocol_error)
    }

    fn decode_message(&mut self, message: &[u8]) -> Result<(), Violation> {
        framing::read_message(message, &mut self.decoded_input).map_err(|error| (CloseCode::Normal, error))
    }

    /// Encodes the complete XML stream parts at the start of `bytes` as frames, and returns the number of bytes
    /// consumed.
    pub(super) fn encode(&mut self, bytes: &[u8]) -> usize {
        let mut rest = bytes;
        let mut document = Vec::new();
        // An estimate that leaves room for frame headers and namespace declarations.
        self.encoded_output.reserve(bytes.len() + bytes.len() / 4 + 32);
        while let Some(part) = framing::next_part(&mut rest) {
            // RFC 7395 §3.8: pings replace whitespace keepalives.
            let opcode =
                if part == Part::Whitespace { OpCode::Control(Control::Ping) } else { OpCode::Data(Data::Text) };
            document.clear();
            part.write_document(&mut document);
            self.send(opcode, &document);
        }
        bytes.len() - rest.len()
    }

    /// Queues a frame, unless our close frame has been queued, which must be the last one.
    fn send(&mut self, opcode: OpCode, payload: &[u8]) {
        if !self.has_sent_close {
            let header = FrameHeader { opcode, ..FrameHeader::default() };
            header.format(payload.len() as u64, &mut self.encoded_output).expect("writing to a vector cannot fail");
            self.encoded_output.extend_from_slice(payload);
        }
    }

    pub(super) fn close(&mut self) {
        let code = u16::from(self.close_code.unwrap_or(CloseCode::Normal));
        self.send(OpCode::Control(Control::Close), &code.to_be_bytes());
        self.has_sent_close = true;
    }
}

/// XORs the payload with the repeated mask (RFC 6455 §5.3), four bytes at a time.
fn unmask(payload: &mut [u8], mask: [u8; 4]) {
    let (words, rest) = payload.as_chunks_mut::<4>();
    for word in words {
        *word = (u32::from_ne_bytes(*word) ^ u32::from_ne_bytes(mask)).to_ne_bytes();
    }
    for (byte, mask_byte) in rest.iter_mut().zip(mask) {
        *byte ^= mask_byte;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(first: u8, payload: &str) -> Vec<u8> {
        let mask = [1, 2, 3, 4];
        let masked = payload.bytes().zip(mask.into_iter().cycle()).map(|(byte, mask)| byte ^ mask);
        [first, 0x80 | payload.len() as u8].into_iter().chain(mask).chain(masked).collect()
    }

    fn codec() -> Codec {
        Codec::new(20)
    }

    #[test]
    fn fragments_and_pings_are_decoded_however_the_bytes_are_split() {
        let bytes = [frame(0x01, "<a>te"), frame(0x89, "hi"), frame(0x80, "xt</a>"), frame(0x81, "<b/>")].concat();
        for size in 1..=bytes.len() {
            let mut codec = codec();
            bytes.clone().chunks_mut(size).for_each(|chunk| codec.receive(chunk));
            assert_eq!(codec.decoded_input.trim_ascii(), b"<a>text</a>      <b/>");
            assert_eq!(codec.encoded_output, b"\x8a\x02hi");
            assert_eq!((codec.partial_frame.capacity(), codec.fragments, codec.close_code), (0, None, None));
        }
    }

    #[test]
    fn invalid_frames_end_the_input_with_their_close_code() {
        let long = "<a>0123456789";
        for (mut bytes, code) in [
            (frame(0x82, "<a/>"), CloseCode::Unsupported),
            (frame(0x80, "<a/>"), CloseCode::Protocol),
            (frame(0xc1, "<a/>"), CloseCode::Protocol),
            (frame(0x09, ""), CloseCode::Protocol),
            (b"\x81\x04<a/>".to_vec(), CloseCode::Protocol),
            ([frame(0x01, long), frame(0x80, long)].concat(), CloseCode::Size),
            ([&b"\x81\xff"[..], &[0xff; 12]].concat(), CloseCode::Size),
        ] {
            let mut codec = codec();
            codec.receive(&mut bytes);
            assert_eq!((codec.close_code, codec.error.is_some()), (Some(code), true), "{bytes:?}");
        }
    }

    #[test]
    fn keepalive_becomes_a_ping() {
        let mut codec = codec();
        assert_eq!(codec.encode(b" <iq/>"), 6);
        assert_eq!(codec.encoded_output, b"\x89\x00\x81\x1b<iq xmlns='jabber:client'/>");
    }
}
