//! RFC 7395: presents a WebSocket as the byte stream that TCP would carry.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures_util::{SinkExt, StreamExt};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::client::ClientRequestBuilder;
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;
use tokio_tungstenite::tungstenite::{self, Message};
use vesta_xmpp::framing::{self, Part};

use crate::Transport;

const READ_BUFFER_BYTES: usize = 4096;

pub(crate) struct WebSocket {
    inner: WebSocketStream<Box<dyn Transport>>,
    /// Received stream bytes that have not been read yet.
    input: Vec<u8>,
    /// Written stream bytes. The first `sent_bytes` of them have already been sent as WebSocket messages.
    output: Vec<u8>,
    sent_bytes: usize,
}

pub(crate) async fn connect(
    url: &str,
    transport: Box<dyn Transport>,
    stanza_bytes_max: usize,
) -> Result<WebSocket, tungstenite::Error> {
    let request = ClientRequestBuilder::new(url.parse()?).with_sub_protocol(framing::SUBPROTOCOL);
    let message_bytes_max = super::container_bytes_max(stanza_bytes_max);
    let config =
        WebSocketConfig::default().read_buffer_size(READ_BUFFER_BYTES).max_message_size(Some(message_bytes_max));
    let (inner, _) = tokio_tungstenite::client_async_with_config(request, transport, Some(config)).await?;
    Ok(WebSocket { inner, input: Vec::new(), output: Vec::new(), sent_bytes: 0 })
}

impl WebSocket {
    /// Sends each complete part of the XML output, such as a stanza, as one WebSocket message.
    fn poll_send(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        loop {
            let mut rest = &self.output[self.sent_bytes..];
            let Some(part) = framing::next_part(&mut rest) else {
                // Keep only the incomplete part at the end.
                self.output.drain(..self.sent_bytes);
                self.sent_bytes = 0;
                return Poll::Ready(Ok(()));
            };
            ready!(self.inner.poll_ready_unpin(cx)).map_err(io::Error::other)?;
            let mut document = Vec::new();
            part.write_document(&mut document);
            let message = match part {
                // RFC 7395 forbids whitespace keepalives, so a WebSocket ping takes their place.
                Part::Whitespace => Message::Ping(Default::default()),
                _ => Message::text(String::from_utf8(document).map_err(io::Error::other)?),
            };
            self.sent_bytes = self.output.len() - rest.len();
            self.inner.start_send_unpin(message).map_err(io::Error::other)?;
        }
    }
}

impl AsyncRead for WebSocket {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        while this.input.is_empty() {
            match ready!(this.inner.poll_next_unpin(cx)).transpose().map_err(io::Error::other)? {
                None | Some(Message::Close(_)) => return Poll::Ready(Ok(())),
                Some(Message::Text(text)) => {
                    framing::read_message(text.as_bytes(), &mut this.input).map_err(io::Error::other)?;
                }
                Some(Message::Binary(_)) => {
                    return Poll::Ready(Err(io::Error::other("the server sent a binary frame")));
                }
                Some(_) => {}
            }
        }
        let count = this.input.len().min(buffer.remaining());
        buffer.put_slice(&this.input[..count]);
        this.input.drain(..count);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for WebSocket {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        ready!(self.poll_send(cx))?;
        self.output.extend_from_slice(bytes);
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_send(cx))?;
        self.inner.poll_flush_unpin(cx).map_err(io::Error::other)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_send(cx))?;
        self.inner.poll_close_unpin(cx).map_err(io::Error::other)
    }
}
