//! Accepts TCP connections and authenticates the peer before any HTTP/2 is read.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, BufReader, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio_rustls::TlsAcceptor;
use tonic::transport::server::Connected;

use super::access::Peer;
use super::server::ListenerState;
use super::{CONNECT_TIMEOUT, READ_BUFFER_BYTES};
use crate::tls::{NodeIdentity, Security};

/// The delay before retrying a failed accept, which usually means that no file descriptors are left.
pub(super) const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// Accepts TCP connections and sends each to `accepted` once its peer is identified.
pub(super) async fn accept(
    listener: TcpListener,
    security: Security,
    accepted: mpsc::Sender<Connection>,
    state: ListenerState,
) {
    tokio::select! {
        () = state.stop.cancelled() => {}
        () = accept_forever(&listener, &security, &accepted, &state) => {}
    }
}

/// Accepts connections up to the listener's limit. Each handshake runs in its own task, so that a slow peer delays no
/// other.
async fn accept_forever(
    listener: &TcpListener,
    security: &Security,
    accepted: &mpsc::Sender<Connection>,
    state: &ListenerState,
) {
    loop {
        let permit = state.acquire_permit().await;
        match listener.accept().await {
            Ok((stream, address)) => {
                let authentication = authenticate(stream, security.clone(), permit, accepted.clone());
                let handshake = async move {
                    if let Err(error) = authentication.await {
                        log_failed_handshake(address, &error);
                    }
                };
                state.tasks.spawn(state.stop.clone().run_until_cancelled_owned(handshake));
            }
            Err(error) => {
                tracing::warn!(%error, "cannot accept connections on the cluster port; check the limit on open files");
                tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
            }
        }
    }
}

/// Logs a failed handshake with its likely cause.
fn log_failed_handshake(address: SocketAddr, error: &io::Error) {
    let tls_error = error.get_ref().and_then(|inner| inner.downcast_ref::<tokio_rustls::rustls::Error>());
    if matches!(tls_error, Some(tokio_rustls::rustls::Error::InvalidMessage(_))) {
        tracing::warn!(%address, %error, "refused a connection to the cluster port that does not use TLS");
        return;
    }
    match error.kind() {
        io::ErrorKind::InvalidData | io::ErrorKind::Other => {
            tracing::warn!(%address, %error, "refused a connection to the cluster port; if it came from a node, check that node's certificate");
        }
        io::ErrorKind::TimedOut => tracing::warn!(%address, "a TLS handshake on the cluster port timed out"),
        // Port checks and stopping nodes cause this.
        _ => tracing::debug!(%address, %error, "a connection to the cluster port ended during its handshake"),
    }
}

/// Identifies the peer and sends the connection to `accepted`.
async fn authenticate(
    stream: TcpStream,
    security: Security,
    permit: OwnedSemaphorePermit,
    accepted: mpsc::Sender<Connection>,
) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let connection = match security {
        Security::PlainText => Connection::new(stream, Peer::Unauthenticated, permit),
        Security::MutualTls(tls) => {
            let stream = BufReader::with_capacity(READ_BUFFER_BYTES, stream);
            let handshake = TlsAcceptor::from(tls.keys().server.clone()).accept(stream);
            let stream = tokio::time::timeout(CONNECT_TIMEOUT, handshake).await??;
            let (_, tls_session) = stream.get_ref();
            let certificate = tls_session.peer_certificates().and_then(|chain| chain.first());
            let certificate = certificate.ok_or_else(|| io::Error::other("no certificate was presented"))?;
            let node = NodeIdentity::from_certificate(certificate).map_err(io::Error::other)?;
            Connection::new(stream, Peer::Node(node), permit)
        }
    };
    accepted
        .send(connection)
        .await
        .map_err(|_| io::Error::new(io::ErrorKind::ConnectionAborted, "the node is stopping"))
}

/// A bidirectional byte stream.
trait Duplex: AsyncRead + AsyncWrite + Send {}
impl<T: AsyncRead + AsyncWrite + Send> Duplex for T {}

/// A connection whose peer is identified.
pub(super) struct Connection {
    stream: Pin<Box<dyn Duplex>>,
    peer: Peer,
    /// The permit that counts this connection against the listener's limit, released on drop.
    _permit: OwnedSemaphorePermit,
}

impl Connection {
    pub(super) fn new(
        stream: impl AsyncRead + AsyncWrite + Send + 'static,
        peer: Peer,
        permit: OwnedSemaphorePermit,
    ) -> Self {
        Self { stream: Box::pin(stream), peer, _permit: permit }
    }
}

impl Connected for Connection {
    type ConnectInfo = Peer;

    fn connect_info(&self) -> Peer {
        self.peer.clone()
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.stream.as_mut().poll_read(context, buffer)
    }
}

impl AsyncWrite for Connection {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.stream.as_mut().poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream.as_mut().poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream.as_mut().poll_shutdown(context)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffers: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.stream.as_mut().poll_write_vectored(context, buffers)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}
