//! Opens HTTP/2 connections to nodes and verifies the peer's identity.

use std::future::Future;
use std::io;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite, BufReader};
use tokio::net::{TcpStream, UnixStream};
use tokio_rustls::TlsConnector;
use tonic::codegen::http::Uri;
use tonic::transport::{Channel, Endpoint};
use tower::Service;

use super::{
    CONNECT_TIMEOUT, CONNECTION_WINDOW_BYTES, HEADER_BYTES_MAX, HTTP2_FRAME_BYTES_MAX, PING_INTERVAL, PING_TIMEOUT,
    READ_BUFFER_BYTES, STREAM_WINDOW_BYTES,
};
use crate::link::LinkError;
use crate::tls::{NodeIdentity, NodeKeys, Role, Security, server_name};

/// A bidirectional byte stream.
trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Duplex for T {}

/// Why a connection attempt failed.
#[derive(Debug, thiserror::Error)]
enum ConnectError {
    #[error("{0}")]
    Unreachable(#[from] io::Error),
    #[error("{0}")]
    Refused(String),
}

/// A connection's destination and transport.
#[derive(Clone)]
enum Target {
    /// A router over TCP.
    Router { address: String, name: Option<Arc<str>>, security: Security },
    /// A router on this machine, over its Unix socket.
    Socket(PathBuf),
}

/// Connects to a router at `address` (`host:port`). With TLS, the peer must present a router's certificate, issued for
/// `name` if that is given.
///
/// # Errors
/// The peer is unreachable or has the wrong identity.
pub(super) async fn connect(address: &str, name: Option<Arc<str>>, security: &Security) -> Result<Channel, LinkError> {
    let target = Target::Router { address: address.to_owned(), name, security: security.clone() };
    let connected = endpoint(address)?.connect_with_connector(Connector(target)).await;
    connected.map_err(|error| link_error(address, &error))
}

/// Like [`connect`], but connects on the first call, and reconnects on the first call after a failure.
///
/// # Errors
/// The address is invalid.
pub(super) fn connect_lazy(address: &str, name: Option<Arc<str>>, security: &Security) -> Result<Channel, LinkError> {
    let target = Target::Router { address: address.to_owned(), name, security: security.clone() };
    Ok(endpoint(address)?.connect_with_connector_lazy(Connector(target)))
}

/// Connects to a router's Unix socket.
///
/// # Errors
/// No process listens there, or permission is denied.
pub(super) async fn connect_socket(path: PathBuf) -> Result<Channel, LinkError> {
    let address = path.display().to_string();
    let connected = endpoint("localhost")?.connect_with_connector(Connector(Target::Socket(path))).await;
    connected.map_err(|error| link_error(&address, &error))
}

/// Builds the HTTP/2 settings of a connection to `address`.
fn endpoint(address: &str) -> Result<Endpoint, LinkError> {
    // The scheme only fills `:scheme`. The connector decides whether to use TLS.
    let endpoint = Endpoint::from_shared(format!("http://{address}")).map_err(|_| LinkError::Unreachable {
        address: address.to_owned(),
        reason: "not of the form host:port".into(),
    })?;
    Ok(endpoint
        .connect_timeout(CONNECT_TIMEOUT)
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_frame_size(HTTP2_FRAME_BYTES_MAX)
        .http2_max_header_list_size(HEADER_BYTES_MAX)
        .http2_keep_alive_interval(PING_INTERVAL)
        .keep_alive_timeout(PING_TIMEOUT)
        .keep_alive_while_idle(true))
}

/// Opens the byte stream for tonic's channel.
struct Connector(Target);

impl Service<Uri> for Connector {
    type Response = TokioIo<Box<dyn Duplex>>;
    type Error = ConnectError;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, ConnectError>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), ConnectError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        let target = self.0.clone();
        Box::pin(async move { Ok(TokioIo::new(open_stream(target).await?)) })
    }
}

async fn open_stream(target: Target) -> Result<Box<dyn Duplex>, ConnectError> {
    match target {
        Target::Socket(path) => Ok(Box::new(UnixStream::connect(path).await?)),
        Target::Router { address, name, security } => {
            let stream = TcpStream::connect(address).await?;
            stream.set_nodelay(true)?;
            match security {
                Security::PlainText => Ok(Box::new(stream)),
                Security::MutualTls(tls) => tls_handshake(stream, &tls.keys(), name.as_deref()).await,
            }
        }
    }
}

/// Performs the TLS handshake, and checks that the peer is a router, and the one called `name` if that is given.
async fn tls_handshake(
    stream: TcpStream,
    keys: &NodeKeys,
    name: Option<&str>,
) -> Result<Box<dyn Duplex>, ConnectError> {
    let buffered = BufReader::with_capacity(READ_BUFFER_BYTES, stream);
    let handshake = TlsConnector::from(keys.client.clone()).connect(server_name(), buffered);
    let stream = match handshake.await {
        Ok(stream) => stream,
        Err(error) if is_tls_error(&error) => return Err(ConnectError::Refused(error.to_string())),
        Err(error) => return Err(ConnectError::Unreachable(error)),
    };
    let (_, tls_session) = stream.get_ref();
    let certificate = tls_session.peer_certificates().and_then(|chain| chain.first());
    let certificate = certificate.ok_or_else(|| ConnectError::Refused("it presented no certificate".to_owned()))?;
    let peer = NodeIdentity::from_certificate(certificate).map_err(|error| ConnectError::Refused(error.to_string()))?;
    let is_expected_router = peer.role == Role::SessionRouter && name.is_none_or(|name| peer.allows_name(name));
    if !is_expected_router {
        return Err(ConnectError::Refused(format!("it is {peer}, not the router {}", name.unwrap_or_default())));
    }
    Ok(Box::new(stream))
}

fn is_tls_error(error: &io::Error) -> bool {
    error.get_ref().is_some_and(|inner| inner.is::<rustls::Error>())
}

/// Determines from tonic's error whether the node was unreachable or had the wrong identity.
fn link_error(address: &str, error: &(dyn std::error::Error + 'static)) -> LinkError {
    let mut cause = error;
    while let Some(next) = cause.source() {
        cause = next;
        if let Some(ConnectError::Refused(reason)) = cause.downcast_ref() {
            return LinkError::Refused { address: address.to_owned(), reason: reason.clone() };
        }
    }
    LinkError::Unreachable { address: address.to_owned(), reason: cause.to_string() }
}

/// Converts the status of a failed call to `address` into a link error.
pub(super) fn call_error(address: &str, status: &tonic::Status) -> LinkError {
    use tonic::Code;
    match status.code() {
        Code::PermissionDenied
        | Code::Unauthenticated
        | Code::Unimplemented
        | Code::InvalidArgument
        | Code::OutOfRange => LinkError::Refused { address: address.to_owned(), reason: status.message().to_owned() },
        // A status with a source comes from the local transport, and one without from the peer or a timeout.
        _ => match std::error::Error::source(status) {
            Some(_) => link_error(address, status),
            None => LinkError::Unreachable { address: address.to_owned(), reason: status.message().to_owned() },
        },
    }
}
