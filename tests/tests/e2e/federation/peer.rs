//! Opens the streams on which a test acts as the server of `mantua.test`.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use rustls::crypto::aws_lc_rs::{default_provider, sign};
use rustls::pki_types::pem::PemObject;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, RootCertStore, ServerConfig, SupportedProtocolVersion};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};
use vesta_tests::raw::RawConnection;
use vesta_tests::with_timeout;
use vesta_xmpp::ns;

use super::TestCa;

const HEADER: &str = "<stream:stream xmlns='jabber:server' xmlns:stream='http://etherx.jabber.org/streams' \
                      xmlns:db='jabber:server:dialback' from='mantua.test' to='verona.test' id='1' version='1.0'>";

pub type Peer = RawConnection<TlsStream<TcpStream>>;

pub struct PeerTls {
    identity: Arc<SingleCertAndKey>,
    version: &'static SupportedProtocolVersion,
}

impl PeerTls {
    /// Does not check that the key belongs to the certificate.
    pub fn new(certificate: &Path, key: &Path, version: &'static SupportedProtocolVersion) -> Self {
        let key = sign::any_supported_type(&PemObject::from_pem_file(key).expect("PEM")).expect("a key");
        let chain = vec![PemObject::from_pem_file(certificate).expect("PEM")];
        Self { identity: Arc::new(CertifiedKey::new(chain, key).into()), version }
    }

    /// Accepts a stream with STARTTLS, and offers to use it in both directions.
    pub async fn accept(&self, listener: &TcpListener) -> Peer {
        let mut plain = RawConnection(with_timeout("a connection", listener.accept()).await.expect("a socket").0);
        plain.send(format!("{HEADER}<stream:features><starttls xmlns='{}'/></stream:features>", ns::TLS)).await;
        plain.read_until("/>").await;
        plain.send(format!("<proceed xmlns='{}'/>", ns::TLS)).await;

        let tls =
            ServerConfig::builder_with_provider(default_provider().into()).with_protocol_versions(&[self.version]);
        let tls = tls.expect("a version").with_no_client_auth().with_cert_resolver(self.identity.clone());
        let mut peer: Peer =
            RawConnection(TlsAcceptor::from(Arc::new(tls)).accept(plain.0).await.expect("a handshake").into());
        peer.send(format!("{HEADER}<stream:features><bidi xmlns='urn:xmpp:features:bidi'/></stream:features>")).await;
        peer
    }

    /// Opens a stream with direct TLS, and returns it with its features. `None` if the server refuses the handshake.
    pub async fn connect(&self, address: SocketAddr, ca: &TestCa) -> Option<(Peer, String)> {
        let mut roots = RootCertStore::empty();
        roots.add(ca.issuer.der().clone()).expect("a CA");
        let tls =
            ClientConfig::builder_with_provider(default_provider().into()).with_protocol_versions(&[self.version]);
        let tls =
            tls.expect("a version").with_root_certificates(roots).with_client_cert_resolver(self.identity.clone());
        let name = "verona.test".try_into().expect("a name");
        let socket = RawConnection::connect(address).await.0;
        let mut peer: Peer = RawConnection(TlsConnector::from(Arc::new(tls)).connect(name, socket).await.ok()?.into());
        peer.send(HEADER).await;
        let features = peer.read_until("</stream:features>").await;
        (!features.is_empty()).then_some((peer, features))
    }
}
