//! Raw sockets for sending hostile input, without a scanner or any protocol checks.

use std::net::SocketAddr;
use std::sync::Arc;

use rustls::pki_types::ServerName;
use rustls::{ClientConfig, RootCertStore};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::deployment::{Certificate, DOMAIN};
use crate::with_timeout;

/// A plaintext or TLS connection to a server.
pub struct RawConnection<T>(pub T);

impl RawConnection<TcpStream> {
    /// Opens a plaintext connection.
    ///
    /// # Panics
    /// The connection is refused.
    pub async fn connect(address: SocketAddr) -> Self {
        Self(with_timeout("a TCP connection", TcpStream::connect(address)).await.expect("the server listens"))
    }
}

impl<T: AsyncRead + AsyncWrite + Unpin> RawConnection<T> {
    /// Sends bytes and ignores write errors. Read from the connection to see whether the server has closed it.
    pub async fn send(&mut self, bytes: impl AsRef<[u8]>) {
        let _ = self.0.write_all(bytes.as_ref()).await;
        let _ = self.0.flush().await;
    }

    /// Reads until `end` has arrived or the connection is closed.
    pub async fn read_until(&mut self, end: &str) -> String {
        let mut all = Vec::new();
        with_timeout(&format!("the server to send {end:?}"), async {
            let mut buffer = [0; 4096];
            while !String::from_utf8_lossy(&all).contains(end) {
                match self.0.read(&mut buffer).await {
                    Ok(0) | Err(_) => break,
                    Ok(count) => all.extend_from_slice(&buffer[..count]),
                }
            }
        })
        .await;
        String::from_utf8_lossy(&all).into_owned()
    }

    /// Reads until the connection is closed, cleanly or not.
    pub async fn read_until_closed(&mut self) -> String {
        let mut all = Vec::new();
        with_timeout("the server to close the connection", async {
            let mut buffer = [0; 4096];
            while let Ok(count @ 1..) = self.0.read(&mut buffer).await {
                all.extend_from_slice(&buffer[..count]);
            }
        })
        .await;
        String::from_utf8_lossy(&all).into_owned()
    }
}

/// The parameters that the client offers in the TLS handshake.
pub struct TlsOffer {
    /// The version of TLS.
    pub version: &'static rustls::SupportedProtocolVersion,
    /// The ALPN protocol, such as `xmpp-client`.
    pub alpn_protocol: &'static [u8],
}

/// Opens a direct TLS connection.
///
/// # Errors
/// The handshake fails.
///
/// # Panics
/// The connection is refused.
pub async fn connect_direct_tls(
    address: SocketAddr,
    certificate: &Certificate,
    offer: &TlsOffer,
) -> std::io::Result<RawConnection<TlsStream<TcpStream>>> {
    let mut roots = RootCertStore::empty();
    roots.add(certificate.der.clone()).expect("a certificate");
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let builder = ClientConfig::builder_with_provider(provider).with_protocol_versions(&[offer.version]);
    let mut config = builder.expect("known versions").with_root_certificates(roots).with_no_client_auth();
    config.alpn_protocols = vec![offer.alpn_protocol.to_vec()];
    let name = ServerName::try_from(DOMAIN).expect("a name");
    let connection = RawConnection::connect(address).await.0;
    with_timeout("a TLS handshake", TlsConnector::from(Arc::new(config)).connect(name, connection))
        .await
        .map(RawConnection)
}
