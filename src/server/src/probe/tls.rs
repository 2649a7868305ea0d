//! STARTTLS, and the check of the server's certificate.

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, aws_lc_rs::default_provider};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme};
use vesta_client::{Config, Error, Stream, Trust};
use vesta_xmpp::negotiation::initiating::Failure;
use vesta_xmpp::scan::Item;
use vesta_xmpp::{Element, StreamError, escape_into, ns};

use super::step::Cause;

/// The files' current and previous contents are trusted, because a server may load a new certificate later than the
/// probe.
const TRUSTED_VERSIONS: usize = 2;

type Certificates = Vec<CertificateDer<'static>>;

/// Whether the handshake has authenticated the server.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ServerIdentity {
    Verified,
    /// The server must prove itself with SCRAM. It must get neither a password nor a token.
    Unknown,
}

/// Trusts the system's CAs, and the certificates and CAs in files that are read for each connection.
pub(crate) struct TlsConnector {
    files: Vec<PathBuf>,
    /// Whether a handshake may succeed with a certificate that is not trusted.
    allows_unknown: bool,
    /// The contents of the files, newest first.
    versions: VecDeque<Certificates>,
}

impl TlsConnector {
    pub(crate) fn new(files: Vec<PathBuf>, allows_unknown: bool) -> Self {
        Self { files, allows_unknown, versions: VecDeque::new() }
    }

    /// Negotiates TLS on a new connection.
    pub(super) async fn secure(&mut self, stream: &mut Stream, config: &Config) -> Result<ServerIdentity, Cause> {
        self.reload()?;
        let verifier = Arc::new(self.verifier());
        let tls = ClientConfig::builder_with_provider(Arc::new(default_provider()))
            .with_safe_default_protocol_versions()
            .map_err(|error| error.to_string())?
            .dangerous()
            .with_custom_certificate_verifier(verifier.clone())
            .with_no_client_auth();
        request_tls(stream, config.account.domain()).await?;
        let config = config.clone().with_trust(Trust::Custom(Arc::new(tls)));
        let is_direct_tls = false;
        stream.upgrade_to_tls(&config, is_direct_tls).await?;
        Ok(if verifier.has_verified.load(Ordering::Relaxed) {
            ServerIdentity::Verified
        } else {
            ServerIdentity::Unknown
        })
    }

    /// Reads the files, and remembers their content if it has changed.
    fn reload(&mut self) -> Result<(), String> {
        let mut current = Certificates::new();
        for file in &self.files {
            let read = CertificateDer::pem_file_iter(file).and_then(Iterator::collect::<Result<Certificates, _>>);
            current.extend(read.map_err(|error| format!("{}: {error}", file.display()))?);
        }
        if self.versions.front() != Some(&current) {
            self.versions.push_front(current);
            self.versions.truncate(TRUSTED_VERSIONS);
        }
        Ok(())
    }

    fn verifier(&self) -> Verifier {
        let pinned: Certificates = self.versions.iter().flatten().cloned().collect();
        let mut roots = RootCertStore::clone(&vesta_common::tls::SYSTEM_ROOTS);
        roots.add_parsable_certificates(pinned.clone());
        Verifier {
            roots,
            pinned,
            allows_unknown: self.allows_unknown,
            algorithms: default_provider().signature_verification_algorithms,
            has_verified: AtomicBool::new(false),
        }
    }
}

/// Opens the stream, and returns when the server expects the handshake (RFC 6120 §5.4.2).
async fn request_tls(stream: &mut Stream, domain: &str) -> Result<(), Error> {
    let mut header =
        format!("<stream:stream xmlns='{}' xmlns:stream='{}' version='1.0' to='", ns::CLIENT, ns::STREAM).into_bytes();
    escape_into(&mut header, domain);
    header.extend_from_slice(b"'>");
    stream.send_raw(&header).await?;
    loop {
        match stream.next().await? {
            Item::Open(_) => {}
            Item::Element(it) if it.is(ns::STREAM, "features") => {
                stream.send_element(&Element::new(ns::TLS, "starttls")).await?
            }
            Item::Element(it) if it.is(ns::TLS, "proceed") => return Ok(()),
            Item::Element(it) if it.is(ns::STREAM, "error") => return Err(StreamError::from_element(&it).into()),
            _ => return Err(Failure::TlsRefused.into()),
        }
    }
}

/// Checks the certificate of one connection. An expired one always fails, as it does for users.
#[derive(Debug)]
struct Verifier {
    roots: RootCertStore,
    /// Certificates that are accepted as they are, whatever their issuer and name.
    pinned: Certificates,
    allows_unknown: bool,
    algorithms: WebPkiSupportedAlgorithms,
    /// Set during the handshake if the certificate is trusted.
    has_verified: AtomicBool,
}

fn is_expiry(error: &rustls::Error) -> bool {
    matches!(
        error,
        rustls::Error::InvalidCertificate(CertificateError::Expired | CertificateError::ExpiredContext { .. })
    )
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let parsed = ParsedCertificate::try_from(certificate)?;
        let is_pinned = self.pinned.iter().any(|pinned| pinned.as_ref() == certificate.as_ref());
        let chain =
            verify_server_cert_signed_by_trust_anchor(&parsed, &self.roots, intermediates, now, self.algorithms.all);
        let is_verified = match chain.and_then(|()| verify_server_name(&parsed, name)) {
            Ok(()) => true,
            Err(error) if is_expiry(&error) => return Err(error),
            Err(_) if is_pinned => true,
            Err(_) if self.allows_unknown => false,
            Err(error) => return Err(error),
        };
        self.has_verified.store(is_verified, Ordering::Relaxed);
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        rustls::crypto::verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        rustls::crypto::verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
