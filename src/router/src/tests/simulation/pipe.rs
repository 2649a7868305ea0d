//! A simulated party's end of an XML stream with a connection manager. It never blocks.

use bytes::{Buf, BytesMut};
use futures_util::FutureExt;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::task::unconstrained;
use vesta_xmpp::scan::{Item, Limits, Scanner};

pub(super) struct XmlPipe {
    stream: DuplexStream,
    input: BytesMut,
    scanner: Scanner,
}

impl XmlPipe {
    pub(super) fn new(stream: DuplexStream) -> Self {
        Self { stream, input: BytesMut::new(), scanner: Scanner::new(Limits::REPARSE) }
    }

    /// Expects a new stream header.
    pub(super) fn restart(&mut self) {
        self.scanner = Scanner::new(Limits::REPARSE);
    }

    /// The next item, if one has arrived. A closed connection is reported as the end of the stream.
    pub(super) fn read(&mut self) -> Option<Item> {
        loop {
            let mut rest = &self.input[..];
            let item = self.scanner.next(&mut rest).expect("the manager writes XMPP");
            self.input.advance(self.input.len() - rest.len());
            if item.is_some() {
                return item;
            }
            self.input.reserve(4_096);
            if !matches!(unconstrained(self.stream.read_buf(&mut self.input)).now_or_never()?, Ok(1..)) {
                return Some(Item::Close);
            }
        }
    }

    pub(super) fn write(&mut self, bytes: &[u8]) {
        // Ignore write errors: the next read detects a connection that the manager has closed.
        let _written =
            unconstrained(self.stream.write_all(bytes)).now_or_never().expect("the pipe's buffer is not full");
    }
}
