//! A test client that sends and expects raw XML.

use std::net::SocketAddr;
use std::sync::Arc;

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadHalf, WriteHalf};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::{Fixture, HOSTS};

/// A TCP or TLS connection.
pub(super) trait Io: AsyncRead + AsyncWrite + Unpin + Send {}
impl<T: AsyncRead + AsyncWrite + Unpin + Send> Io for T {}

/// The client's end of a stream.
pub(super) struct Client<S = Box<dyn Io>> {
    io: S,
    /// Input that was read but not yet consumed by the test.
    unread_text: String,
}

/// A TLS configuration that trusts only the certificates that the manager generated for its hosts.
pub(super) fn tls_config(world: &Fixture) -> ClientConfig {
    let mut roots = RootCertStore::empty();
    for host in HOSTS {
        let path = world.data_dir.path().join(format!("tls/{host}.crt.pem"));
        for certificate in CertificateDer::pem_file_iter(path).expect("a PEM file") {
            roots.add(certificate.expect("a certificate")).expect("a trust anchor");
        }
    }
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let mut config = builder.expect("versions").with_root_certificates(roots).with_no_client_auth();
    config.alpn_protocols = vec![b"xmpp-client".to_vec()];
    config
}

/// Runs a TLS handshake as the client.
pub(super) async fn handshake(
    tcp: TcpStream,
    config: ClientConfig,
    name: &str,
) -> std::io::Result<TlsStream<TcpStream>> {
    let name = ServerName::try_from(name.to_owned()).expect("a server name");
    TlsConnector::from(Arc::new(config)).connect(name, tcp).await
}

pub(super) fn stream_header_xml(to: &str) -> String {
    format!(
        "<?xml version='1.0'?><stream:stream xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams' \
         version='1.0' to='{to}'>"
    )
}

/// SASL PLAIN for juliet with the password that [`Router::answer_login`](super::Router::answer_login) accepts.
pub(super) const PLAIN_AUTH_XML: &str =
    "<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='PLAIN'>AGp1bGlldAByMG0zMA==</auth>";

pub(super) fn bind_request_xml(resource: &str) -> String {
    format!(
        "<iq type='set' id='bind'><bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'><resource>{resource}</resource></bind></iq>"
    )
}

pub(super) const STARTTLS: &str = "<starttls xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>";

impl Client {
    pub(super) async fn connect_tcp(address: SocketAddr) -> Self {
        Self::from_io(TcpStream::connect(address).await.expect("a connection"))
    }

    pub(super) fn from_io(io: impl Io + 'static) -> Self {
        Self { io: Box::new(io), unread_text: String::new() }
    }

    /// Splits the connection into halves that can read and write concurrently.
    pub(super) fn split(self) -> (ReadHalf<impl Io>, WriteHalf<impl Io>) {
        tokio::io::split(self.io)
    }

    pub(super) async fn connect_direct_tls(world: &Fixture, host: &str) -> Self {
        let tcp = TcpStream::connect(world.direct_tls_address()).await.expect("a connection");
        Self::from_io(handshake(tcp, tls_config(world), host).await.expect("a handshake"))
    }
}

/// A plaintext client that can upgrade to TLS.
pub(super) type PlaintextClient = Client<TcpStream>;

impl PlaintextClient {
    pub(super) async fn connect(address: SocketAddr) -> Self {
        Self { io: TcpStream::connect(address).await.expect("a connection"), unread_text: String::new() }
    }

    /// Returns the socket, and asserts that no input is left unread.
    pub(super) fn into_inner(self) -> TcpStream {
        assert_eq!(self.unread_text, "");
        self.io
    }
}

impl<S: Io> Client<S> {
    pub(super) async fn send(&mut self, xml: &str) {
        self.send_bytes(xml.as_bytes()).await;
    }

    pub(super) async fn send_bytes(&mut self, bytes: &[u8]) {
        self.io.write_all(bytes).await.expect("the manager reads");
        self.io.flush().await.expect("the manager reads");
    }

    /// Sends bytes and ignores errors, because the manager may have stopped reading.
    pub(super) async fn try_send(&mut self, bytes: &[u8]) {
        let _ = self.io.write_all(bytes).await;
        let _ = self.io.flush().await;
    }

    /// Reads up to and including `until`.
    pub(super) async fn expect(&mut self, until: &str) -> String {
        loop {
            if let Some(at) = self.unread_text.find(until) {
                let rest = self.unread_text.split_off(at + until.len());
                return std::mem::replace(&mut self.unread_text, rest);
            }
            assert!(self.read_more().await, "the stream ended before {until:?}: {:?}", self.unread_text);
        }
    }

    /// Reads to the end of the connection.
    pub(super) async fn read_to_end(&mut self) -> String {
        while self.read_more().await {}
        std::mem::take(&mut self.unread_text)
    }

    async fn read_more(&mut self) -> bool {
        let mut bytes = vec![0; 65536];
        match self.io.read(&mut bytes).await {
            Ok(0) | Err(_) => false,
            Ok(count) => {
                self.unread_text.push_str(&String::from_utf8_lossy(&bytes[..count]));
                true
            }
        }
    }

    /// Opens a stream and reads its features.
    pub(super) async fn open_stream(&mut self, to: &str) -> String {
        self.send(&stream_header_xml(to)).await;
        self.expect("</stream:features>").await
    }

    /// Opens a stream on an encrypted connection and authenticates.
    pub(super) async fn authenticate(&mut self) {
        self.open_stream(HOSTS[0]).await;
        self.send(PLAIN_AUTH_XML).await;
        self.expect("<success xmlns='urn:ietf:params:xml:ns:xmpp-sasl'").await;
        self.expect(">").await;
        self.open_stream(HOSTS[0]).await;
    }

    /// Authenticates on an encrypted connection and binds a resource.
    pub(super) async fn log_in(&mut self, resource: &str) {
        self.authenticate().await;
        self.send(&bind_request_xml(resource)).await;
        self.expect("</iq>").await;
    }
}
