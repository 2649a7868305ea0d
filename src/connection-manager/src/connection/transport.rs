//! The byte stream under a client's XML stream.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, Interest, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::server::TlsStream;
use vesta_xmpp::StreamError;

use super::websocket::WebSocket;

/// How a stream gets its encryption.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Encryption {
    /// The client may ask for STARTTLS.
    Starttls,
    /// The connection begins with a TLS handshake.
    Direct,
    /// The HTTP layer, or a proxy in front of it, has done the handshake. Browsers cannot use channel binding.
    External,
}

/// Extracts the stream error from a read that failed because the client violated WebSocket framing.
pub(super) fn framing_error(error: &io::Error) -> Option<StreamError> {
    error.get_ref()?.downcast_ref().cloned()
}

/// A client's socket. The TLS state is boxed, because it is larger than the rest of an idle session.
#[derive(Debug)]
pub(crate) enum Transport {
    Tcp(TcpStream),
    Tls(Box<TlsStream<TcpStream>>),
    WebSocket(Box<WebSocket<Transport>>),
    /// An in-memory pipe, for a BOSH session or a simulation.
    Memory(tokio::io::DuplexStream),
}

/// How often to check whether a peer with unread input has closed.
const CLOSE_POLL_INTERVAL: Duration = Duration::from_millis(250);

impl Transport {
    fn socket(&self) -> Option<&TcpStream> {
        match self {
            Transport::Tcp(stream) => Some(stream),
            Transport::Tls(stream) => Some(stream.get_ref().0),
            Transport::WebSocket(stream) => stream.inner().socket(),
            Transport::Memory(_) => None,
        }
    }

    /// The TLS session, if this process terminates it and it carries only this stream.
    pub(super) fn tls(&self) -> Option<&rustls::ServerConnection> {
        match self {
            Transport::Tls(stream) => Some(stream.get_ref().1),
            Transport::WebSocket(stream) => stream.inner().tls(),
            Transport::Tcp(_) | Transport::Memory(_) => None,
        }
    }

    /// Sets the maximum element size for WebSocket, which buffers whole elements. Other transports ignore it.
    pub(super) fn set_element_limit(&mut self, bytes: usize) {
        if let Transport::WebSocket(stream) = self {
            stream.set_message_limit(bytes);
        }
    }

    /// Waits until the peer has closed its side, without reading what it may have sent before.
    pub(super) async fn closed(&self) {
        // An in-memory pipe cannot be checked without reading, so it never counts as closed.
        let Some(stream) = self.socket() else { return std::future::pending().await };
        while stream.ready(Interest::READABLE).await.is_ok_and(|ready| !ready.is_read_closed()) {
            // Unread input keeps the socket readable, so this loop would spin without a pause.
            tokio::time::sleep(CLOSE_POLL_INTERVAL).await;
        }
    }
}

macro_rules! delegate {
    ($self:ident, $method:ident($($argument:expr),*)) => {
        match $self.get_mut() {
            Transport::Tcp(stream) => Pin::new(stream).$method($($argument),*),
            Transport::Tls(stream) => Pin::new(&mut **stream).$method($($argument),*),
            Transport::WebSocket(stream) => Pin::new(&mut **stream).$method($($argument),*),
            Transport::Memory(stream) => Pin::new(stream).$method($($argument),*),
        }
    };
}

impl AsyncRead for Transport {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        delegate!(self, poll_read(cx, buffer))
    }
}

impl AsyncWrite for Transport {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        delegate!(self, poll_write(cx, bytes))
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        delegate!(self, poll_flush(cx))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        delegate!(self, poll_shutdown(cx))
    }
}
