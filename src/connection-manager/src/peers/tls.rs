//! TLS with other servers. The handshake accepts any certificate whose key the peer holds. The chain is checked
//! afterwards, when the peer's domain, and therefore its policy, is known (T53).

use std::sync::Arc;

use rustls::client::Resumption;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::{Acceptor, NoServerSessionStorage};
use rustls::sign::SingleCertAndKey;
use rustls::{ClientConfig, ServerConfig};
use tokio_rustls::{LazyConfigAcceptor, TlsConnector};
use vesta_notice::notice;

use super::PeerContext;
use super::dns::domain_to_ascii;
use super::xml::{CloseCause, XmlStream};
use crate::tls::deferred::DeferredVerifier;

const ALPN: &[u8] = b"xmpp-server";

pub(super) type CertificateChain = Vec<CertificateDer<'static>>;

fn handshake_error(cause: impl std::fmt::Display) -> CloseCause {
    CloseCause::Lost(notice!("peer-handshake-failed", "the TLS handshake has failed: {cause}", cause))
}

/// Runs the handshake as the TLS server, and replaces `xml` with the encrypted stream. Returns the peer's chain, which
/// is not verified yet. `local` is the domain that the peer has addressed before STARTTLS. Without it, the peer's SNI
/// chooses the certificate.
pub(super) async fn accept(
    context: &PeerContext,
    xml: &mut XmlStream,
    local: Option<&str>,
) -> Result<CertificateChain, CloseCause> {
    let started = LazyConfigAcceptor::new(Acceptor::default(), xml.take_io().await?).await.map_err(handshake_error)?;
    let hello = started.client_hello();
    let provider = &context.config.trust_store.provider;
    let domain = local.or(hello.server_name()).unwrap_or_default();
    let identity = context.shared.certificates.for_domain(domain).certified_key.clone();
    let mut config = ServerConfig::builder_with_provider(provider.clone())
        .with_safe_default_protocol_versions()
        .map_err(handshake_error)?
        .with_client_cert_verifier(Arc::new(DeferredVerifier(provider.clone())))
        .with_cert_resolver(Arc::new(SingleCertAndKey::from(identity)));
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    // rustls refuses a peer that offers only other protocols, so ALPN is set only if the peer offers ours.
    let offers_alpn = hello.alpn().is_some_and(|mut protocols| protocols.any(|protocol| protocol == ALPN));
    if offers_alpn {
        config.alpn_protocols.push(ALPN.to_vec());
    }
    let stream = started.into_stream(Arc::new(config)).await.map_err(handshake_error)?;
    let (_, tls_session) = stream.get_ref();
    let chain = tls_session.peer_certificates().unwrap_or_default().to_vec();
    *xml = XmlStream::new(stream);
    Ok(chain)
}

/// Runs the handshake as the TLS client, with the certificate of `local`, and replaces `xml` with the encrypted stream.
/// Returns the peer's chain, which is not verified yet.
pub(super) async fn connect(
    context: &PeerContext,
    xml: &mut XmlStream,
    local: &str,
    remote: &str,
    is_direct: bool,
) -> Result<CertificateChain, CloseCause> {
    let provider = &context.config.trust_store.provider;
    let identity = context.shared.certificates.for_domain(local).certified_key.clone();
    let mut config = ClientConfig::builder_with_provider(provider.clone())
        .with_safe_default_protocol_versions()
        .map_err(handshake_error)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(DeferredVerifier(provider.clone())))
        .with_client_cert_resolver(Arc::new(SingleCertAndKey::from(identity)));
    config.resumption = Resumption::disabled();
    if is_direct {
        config.alpn_protocols.push(ALPN.to_vec());
    }
    let name = ServerName::try_from(domain_to_ascii(remote))
        .map_err(|_| CloseCause::NoServer(format!("{remote} is not a DNS name").into()))?;
    let stream =
        TlsConnector::from(Arc::new(config)).connect(name, xml.take_io().await?).await.map_err(handshake_error)?;
    let (_, tls_session) = stream.get_ref();
    let chain = tls_session.peer_certificates().unwrap_or_default().to_vec();
    *xml = XmlStream::new(stream);
    Ok(chain)
}
