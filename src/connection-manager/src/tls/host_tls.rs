//! Builds the TLS configuration for one certificate from its PEM data.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use aws_lc_rs::digest;
use rustls::ServerConfig;
use rustls::crypto::CryptoProvider;
use rustls::crypto::aws_lc_rs::Ticketer;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::NoClientAuth;
use rustls::server::danger::ClientCertVerifier;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use x509_parser::prelude::{FromDer, X509Certificate};

use super::config::HostCertificate;
use super::deferred::DeferredVerifier;
use super::names::{certificate_names, name_matches_host, server_name};
use super::summary::CertificateSummary;
use super::{ALPN, TlsError};

/// A warning is logged for a certificate that expires within this time.
const EXPIRY_WARNING_PERIOD: Duration = Duration::from_secs(14 * 24 * 3600);

/// The TLS configuration of one virtual host.
#[derive(Debug)]
pub(crate) struct HostTls {
    /// The rustls configuration for client streams, with the host's certificate.
    pub(crate) config: Arc<ServerConfig>,
    /// Like `config`, but also requests a client certificate.
    pub(crate) mutual_tls_config: Arc<ServerConfig>,
    /// Like `config`, but with the ALPN protocols of HTTPS.
    pub(crate) https_config: Arc<ServerConfig>,
    /// The chain and key, for streams with other servers.
    pub(crate) certified_key: Arc<CertifiedKey>,
    /// The channel binding `tls-server-end-point` (RFC 5929 §4.1), where it is defined for the certificate.
    pub(crate) end_point_binding: Option<Vec<u8>>,
    pub(super) summary: Arc<CertificateSummary>,
}

/// Checks that a host's certificate and key can be read and belong together.
///
/// # Errors
/// The error that a connection manager would fail to start with.
pub fn check_certificate(files: &HostCertificate) -> Result<(), TlsError> {
    load_host_tls(&Arc::new(rustls::crypto::aws_lc_rs::default_provider()), files).map(drop)
}

/// The DNS names and IP addresses in a file's first certificate.
pub(super) fn read_certificate_names(path: &Path) -> Result<Vec<String>, TlsError> {
    let chain = parse_chain(path, &read_file(path)?)?;
    let (_, leaf) = X509Certificate::from_der(&chain[0])
        .map_err(|error| TlsError::InvalidContent { path: path.to_owned(), reason: error.to_string() })?;
    Ok(certificate_names(&leaf).collect())
}

pub(super) fn load_host_tls(provider: &Arc<CryptoProvider>, files: &HostCertificate) -> Result<HostTls, TlsError> {
    parse_host_tls(provider, files, &read_file(&files.certificate)?, &read_file(&files.key)?)
}

/// Builds a host's TLS configuration from PEM data. `files` only supplies the host name and the paths for error
/// messages.
pub(super) fn parse_host_tls(
    provider: &Arc<CryptoProvider>,
    files: &HostCertificate,
    chain: &[u8],
    key: &[u8],
) -> Result<HostTls, TlsError> {
    let chain = parse_chain(&files.certificate, chain)?;
    let key = parse_key(&files.key, key)?;
    let end_point_binding = inspect_leaf(&chain[0], files)?;
    let summary = Arc::new(summarize(&files.certificate, &chain)?);
    let pair_error = |error: rustls::Error| TlsError::InvalidKeyPair {
        certificate: files.certificate.clone(),
        key: files.key.clone(),
        reason: error.to_string(),
    };
    let certified_key = Arc::new(CertifiedKey::from_der(chain, key, provider).map_err(pair_error)?);
    let config = build_server_config(provider, &certified_key, Arc::new(NoClientAuth)).map_err(pair_error)?;
    let client_verifier = Arc::new(DeferredVerifier(provider.clone()));
    let mutual_tls_config =
        Arc::new(build_server_config(provider, &certified_key, client_verifier).map_err(pair_error)?);
    let mut https_config = config.clone();
    https_config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Ok(HostTls {
        config: Arc::new(config),
        mutual_tls_config,
        https_config: Arc::new(https_config),
        certified_key,
        end_point_binding,
        summary,
    })
}

/// The rustls configuration for client streams. `verifier` decides whether a client certificate is requested.
fn build_server_config(
    provider: &Arc<CryptoProvider>,
    certified_key: &Arc<CertifiedKey>,
    verifier: Arc<dyn ClientCertVerifier>,
) -> Result<ServerConfig, rustls::Error> {
    let mut config = ServerConfig::builder_with_provider(provider.clone())
        .with_safe_default_protocol_versions()?
        .with_client_cert_verifier(verifier)
        .with_cert_resolver(Arc::new(SingleCertAndKey::from(certified_key.clone())));
    config.alpn_protocols = vec![ALPN.to_vec()];
    // Stateless tickets (RFC 8446 §4.6.1) save a returning client half the handshake. One ticket is enough, because
    // each resumed connection issues a new one.
    config.ticketer = Ticketer::new()?;
    config.send_tls13_tickets = 1;
    Ok(config)
}

pub(super) fn summarize(path: &Path, chain: &[CertificateDer<'_>]) -> Result<CertificateSummary, TlsError> {
    CertificateSummary::of_chain(chain)
        .ok_or_else(|| TlsError::InvalidContent { path: path.to_owned(), reason: "holds no valid certificate".into() })
}

pub(super) fn parse_chain(path: &Path, pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let chain = CertificateDer::pem_slice_iter(pem).collect::<Result<Vec<_>, _>>();
    match chain {
        Ok(chain) if !chain.is_empty() => Ok(chain),
        Ok(_) => Err(TlsError::InvalidContent { path: path.to_owned(), reason: "holds no PEM certificate".to_owned() }),
        Err(error) => Err(TlsError::InvalidContent { path: path.to_owned(), reason: error.to_string() }),
    }
}

fn parse_key(path: &Path, pem: &[u8]) -> Result<PrivateKeyDer<'static>, TlsError> {
    PrivateKeyDer::from_pem_slice(pem).map_err(|error| TlsError::InvalidContent {
        path: path.to_owned(),
        reason: format!("holds no PEM private key: {error}"),
    })
}

fn read_file(path: &Path) -> Result<Vec<u8>, TlsError> {
    fs::read(path).map_err(|source| TlsError::File { path: path.to_owned(), source })
}

/// Warns of a certificate that clients will refuse, and computes its channel binding.
fn inspect_leaf(leaf: &CertificateDer<'_>, files: &HostCertificate) -> Result<Option<Vec<u8>>, TlsError> {
    let (_, certificate) = X509Certificate::from_der(leaf)
        .map_err(|error| TlsError::InvalidContent { path: files.certificate.clone(), reason: error.to_string() })?;
    let path = files.certificate.display();
    let validity = certificate.validity();
    let lifetime = (validity.not_after - validity.not_before).unwrap_or_default().unsigned_abs();
    match validity.time_to_expiration() {
        None => {
            tracing::warn!(host = files.host, %path, "the certificate has expired or is not valid yet; replace it")
        }
        // The warning waits for half of the lifetime, or a short-lived certificate would get it when it is issued.
        Some(left) if left.unsigned_abs() < EXPIRY_WARNING_PERIOD.min(lifetime / 2) => {
            tracing::warn!(host = files.host, %path, days = left.whole_days(), "the certificate expires soon; renew it");
        }
        Some(_) => {}
    }
    if !certificate_names(&certificate).any(|name| name_matches_host(&name, &server_name(&files.host))) {
        tracing::warn!(host = files.host, %path, "the certificate does not cover this domain, so clients will reject it; replace it");
    }
    Ok(end_point_digest(&certificate).map(|algorithm| digest::digest(algorithm, leaf).as_ref().to_vec()))
}

/// RFC 5929 §4.1: the hash function of the certificate's signature, SHA-256 in place of MD5 and SHA-1; not defined for
/// signatures without a single hash function (Ed25519).
fn end_point_digest(certificate: &X509Certificate<'_>) -> Option<&'static digest::Algorithm> {
    match certificate.signature_algorithm.algorithm.to_id_string().as_str() {
        // MD5, SHA-1 and SHA-256 with RSA; SHA-1 and SHA-256 with ECDSA.
        "1.2.840.113549.1.1.4"
        | "1.2.840.113549.1.1.5"
        | "1.2.840.113549.1.1.11"
        | "1.2.840.10045.4.1"
        | "1.2.840.10045.4.3.2" => Some(&digest::SHA256),
        // SHA-384 with RSA or ECDSA.
        "1.2.840.113549.1.1.12" | "1.2.840.10045.4.3.3" => Some(&digest::SHA384),
        // SHA-512 with RSA or ECDSA.
        "1.2.840.113549.1.1.13" | "1.2.840.10045.4.3.4" => Some(&digest::SHA512),
        _ => None,
    }
}
