//! RFC 7395: presents a WebSocket as the byte stream that a TCP client would send and receive.

mod codec;

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tungstenite::protocol::frame::coding::CloseCode;

use self::codec::Codec;

/// A WebSocket after its HTTP handshake.
#[derive(Debug)]
pub(crate) struct WebSocket<T> {
    inner: T,
    codec: Codec,
}

impl<T: AsyncWrite + Unpin> WebSocket<T> {
    /// Wraps an upgraded connection. `received` holds the bytes that the HTTP server has read beyond the request.
    pub(crate) fn new(inner: T, received: &[u8], message_limit: usize) -> Self {
        let mut codec = Codec::new(message_limit);
        codec.receive(&mut received.to_vec());
        Self { inner, codec }
    }

    pub(super) fn inner(&self) -> &T {
        &self.inner
    }

    pub(super) fn set_message_limit(&mut self, bytes: usize) {
        self.codec.message_bytes_max = bytes;
    }

    /// Writes all encoded frames, and then frees their buffer.
    fn poll_send(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Codec { encoded_output: encoded, sent_bytes, .. } = &mut self.codec;
        while *sent_bytes < encoded.len() {
            match ready!(Pin::new(&mut self.inner).poll_write(cx, &encoded[*sent_bytes..]))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                count => *sent_bytes += count,
            }
        }
        *encoded = Vec::new();
        *sent_bytes = 0;
        Poll::Ready(Ok(()))
    }
}

impl<T: AsyncRead + AsyncWrite + Unpin> AsyncRead for WebSocket<T> {
    /// Returns decoded bytes first, then any framing error, then the end of the input. It reads from the connection
    /// only if none of these is pending.
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        loop {
            // Flush pongs and the reply to a close frame, without blocking the read.
            if !this.codec.encoded_output.is_empty()
                && let Poll::Ready(Err(error)) = Pin::new(&mut *this).poll_flush(cx)
            {
                return Poll::Ready(Err(error));
            }
            let codec = &mut this.codec;
            if !codec.decoded_input.is_empty() {
                let count = codec.decoded_input.len().min(buffer.remaining());
                buffer.put_slice(&codec.decoded_input[..count]);
                codec.decoded_input = codec.decoded_input[count..].to_vec();
                return Poll::Ready(Ok(()));
            }
            if let Some(error) = codec.error.take() {
                return Poll::Ready(Err(io::Error::other(error)));
            }
            match codec.close_code {
                // After a framing error, pass the raw input on for the caller to discard. Unread input would make the
                // kernel reset the connection before the client has read our error.
                Some(code) if code != CloseCode::Normal => return Pin::new(&mut this.inner).poll_read(cx, buffer),
                // The input has ended. Filling no bytes reports the end of the stream.
                Some(_) => return Poll::Ready(Ok(())),
                None => {}
            }
            // The caller's buffer serves as scratch space for the raw frames.
            let mut raw = ReadBuf::new(buffer.initialize_unfilled());
            ready!(Pin::new(&mut this.inner).poll_read(cx, &mut raw))?;
            if raw.filled().is_empty() {
                return Poll::Ready(Ok(()));
            }
            codec.receive(raw.filled_mut());
        }
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for WebSocket<T> {
    /// `bytes` must begin with a complete part of the XML stream: its start tag, an element, whitespace or its end tag.
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        ready!(self.poll_send(cx))?;
        Poll::Ready(Ok(self.codec.encode(bytes)))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_send(cx))?;
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.codec.close();
        ready!(self.as_mut().poll_flush(cx))?;
        Pin::new(&mut self.inner).poll_shutdown(cx)
    }
}
