//! Describes the certificates in use, for administrators.

use std::sync::Arc;

use aws_lc_rs::digest;
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::ParsedCertificate;
use vesta_common::tls::SYSTEM_ROOTS;
use x509_parser::prelude::{FromDer, X509Certificate};

use super::names::{certificate_names, name_matches_host, server_name};
use super::self_signed::LOCAL_CA_NAME_PREFIX;

/// The certificate that a connection manager presents for one name.
#[derive(Clone, Debug)]
pub struct ServedCertificate {
    /// A virtual host, or a further name with a certificate of its own.
    pub name: String,
    /// Whether the configuration names its files.
    pub is_configured: bool,
    /// Whether an administrator has uploaded it.
    pub is_uploaded: bool,
    /// The certificate's contents.
    pub summary: Arc<CertificateSummary>,
}

/// The public contents of a certificate.
#[derive(Debug)]
pub struct CertificateSummary {
    /// The issuer's organization and common name.
    pub issuer: String,
    /// The DNS names and addresses.
    pub names: Vec<String>,
    /// The start of the validity, in seconds since 1970.
    pub not_before: i64,
    /// The end of the validity, in seconds since 1970.
    pub not_after: i64,
    /// The SHA-256 digest, as hexadecimal bytes with colons.
    pub fingerprint: String,
    /// Whether it is self-signed, or from a CA that Vesta has generated.
    pub is_self_signed: bool,
    /// Whether its chain led to one of the system's CAs when it was loaded.
    pub is_trusted: bool,
}

impl CertificateSummary {
    /// Describes the first certificate of a chain. `None` if the chain is empty or that certificate cannot be parsed.
    pub(super) fn of_chain(chain: &[CertificateDer<'_>]) -> Option<Self> {
        let (der, intermediates) = chain.split_first()?;
        let (_, leaf) = X509Certificate::from_der(der).ok()?;
        let parts = leaf.issuer().iter_organization().chain(leaf.issuer().iter_common_name());
        let parts = Vec::from_iter(parts.filter_map(|part| part.as_str().ok()));
        let issuer = if parts.is_empty() { leaf.issuer().to_string() } else { parts.join(", ") };
        let is_self_signed =
            leaf.issuer().as_raw() == leaf.subject().as_raw() || issuer.starts_with(LOCAL_CA_NAME_PREFIX);
        let hash = digest::digest(&digest::SHA256, der);
        Some(Self {
            issuer,
            names: certificate_names(&leaf).collect(),
            not_before: leaf.validity().not_before.timestamp(),
            not_after: leaf.validity().not_after.timestamp(),
            fingerprint: Vec::from_iter(hash.as_ref().iter().map(|byte| format!("{byte:02X}"))).join(":"),
            is_self_signed,
            is_trusted: !is_self_signed && verify_chain(der, intermediates).is_ok(),
        })
    }

    /// Whether one of the certificate's names matches the domain.
    pub fn covers(&self, domain: &str) -> bool {
        let domain = server_name(domain);
        self.names.iter().any(|name| name_matches_host(name, &domain))
    }
}

fn verify_chain(leaf: &CertificateDer<'_>, intermediates: &[CertificateDer<'_>]) -> Result<(), rustls::Error> {
    let algorithms = rustls::crypto::aws_lc_rs::default_provider().signature_verification_algorithms.all;
    let leaf = ParsedCertificate::try_from(leaf)?;
    verify_server_cert_signed_by_trust_anchor(&leaf, &SYSTEM_ROOTS, intermediates, UnixTime::now(), algorithms)
}
