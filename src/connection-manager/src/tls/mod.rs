//! TLS towards clients: rustls on aws-lc-rs, TLS 1.2 and 1.3, preferring the hybrid group X25519MLKEM768.
//!
//! The server name in the ClientHello selects the virtual host's certificate ([`selection`]). A host without one
//! gets a self-signed one ([`self_signed`]). The [`ChannelBindings`] come from the connection and the certificate used
//! in its handshake, so a concurrent reload does not affect them.
//!
//! The client chooses the cipher suite. Forcing AES-128 would make some handshakes slightly cheaper, but phones already
//! prefer the cheaper suite, and a client may want a stronger one.

pub(crate) mod certificates;
pub(crate) mod client_certificates;
pub(crate) mod config;
pub(crate) mod deferred;
pub(crate) mod host_tls;
pub(crate) mod https;
pub(crate) mod names;
mod selection;
pub(crate) mod self_signed;
mod sources;
pub(crate) mod summary;
pub(crate) mod trust_store;

use std::io;
use std::path::PathBuf;

use rustls::ProtocolVersion;
use rustls::server::Acceptor;
use tokio::net::TcpStream;
use tokio_rustls::server::TlsStream;
use tokio_rustls::{LazyConfigAcceptor, StartHandshake};
use vesta_xmpp::sasl::ChannelBindings;

pub(crate) use certificates::Certificates;

/// The only protocol that clients may name in ALPN (XEP-0368 §4).
pub(crate) const ALPN: &[u8] = b"xmpp-client";
/// The limit on rustls's buffer for a peer, in either direction: a full record plus the backlog of a slow reader.
const BUFFER_BYTES: usize = 64 * 1024;

/// Why a certificate cannot be used. Each variant names the file and the problem.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file can't be read or written.
    #[error("{path}: {source}")]
    File {
        /// The file.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// A file contains no PEM section of the expected kind.
    #[error("{path}: {reason}")]
    InvalidContent {
        /// The file.
        path: PathBuf,
        /// The problem with the file's content.
        reason: String,
    },
    /// The certificate and key do not match, or the key type is unsupported.
    #[error("{certificate} and {key}: {reason}")]
    InvalidKeyPair {
        /// The certificate's file.
        certificate: PathBuf,
        /// The key's file.
        key: PathBuf,
        /// Why the certificate and key cannot be used together.
        reason: String,
    },
    /// A self-signed certificate could not be made.
    #[error("cannot generate a certificate for {host}: {reason}")]
    SelfSigningFailed {
        /// The virtual host.
        host: String,
        /// The cause, as text for the operator.
        reason: String,
    },
}

/// Reads the ClientHello.
///
/// # Errors
/// The peer sent something other than a ClientHello, or disconnected.
pub(crate) async fn read_client_hello(stream: TcpStream) -> io::Result<Box<StartHandshake<TcpStream>>> {
    LazyConfigAcceptor::new(Acceptor::default(), stream).await.map(Box::new)
}

/// Completes the server side of the handshake, and returns the stream with its channel bindings. `addressed_host` is
/// the host in the stream header before STARTTLS.
///
/// # Errors
/// The peer offered no acceptable parameters, or disconnected.
pub(crate) async fn accept(
    certificates: &Certificates,
    handshake: Box<StartHandshake<TcpStream>>,
    addressed_host: Option<&str>,
    asks_for_certificate: bool,
) -> io::Result<(Box<TlsStream<TcpStream>>, ChannelBindings)> {
    let host = certificates.for_client(handshake.client_hello().server_name(), addressed_host);
    let config = if asks_for_certificate { &host.mutual_tls_config } else { &host.config };
    let mut stream = Box::new(handshake.into_stream(config.clone()).await?);
    let (_, connection) = stream.get_mut();
    connection.set_buffer_limit(Some(BUFFER_BYTES));
    let bindings = ChannelBindings {
        tls_exporter: tls_exporter_binding(connection),
        tls_server_end_point: host.end_point_binding.clone(),
    };
    Ok((stream, bindings))
}

/// Completes the handshake of an HTTPS connection.
pub(crate) async fn accept_web(
    certificates: &Certificates,
    handshake: Box<StartHandshake<TcpStream>>,
) -> io::Result<Box<TlsStream<TcpStream>>> {
    let host = certificates.for_domain(handshake.client_hello().server_name().unwrap_or_default());
    let mut stream = Box::new(handshake.into_stream(host.https_config.clone()).await?);
    let (_, connection) = stream.get_mut();
    connection.set_buffer_limit(Some(BUFFER_BYTES));
    Ok(stream)
}

/// Exports the `tls-exporter` binding (RFC 9266 §2), for TLS 1.3 only. Under TLS 1.2 it is unsafe without the extended
/// master secret (§4.2).
fn tls_exporter_binding(connection: &rustls::ServerConnection) -> Option<Vec<u8>> {
    if connection.protocol_version() != Some(ProtocolVersion::TLSv1_3) {
        return None;
    }
    // In TLS 1.3 an empty context is equivalent to no context. RFC 9266 specifies an empty one.
    connection.export_keying_material(vec![0; 32], b"EXPORTER-Channel-Binding", Some(b"")).ok()
}
