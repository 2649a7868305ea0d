//! Verifies other servers' certificates.

use std::path::PathBuf;
use std::sync::Arc;

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{CertificateError, Error, RootCertStore};
use vesta_common::tls::SYSTEM_ROOTS;
use vesta_notice::{Notice, notice};
use x509_parser::x509::X509Version;

use super::TlsError;
use super::names::domain_to_ascii;

/// The trusted CAs.
#[derive(Clone, Debug)]
pub struct TrustStore {
    verifier: Option<Arc<WebPkiServerVerifier>>,
    pub(crate) provider: Arc<CryptoProvider>,
}

impl TrustStore {
    /// Loads the system's CAs and those in these PEM files.
    ///
    /// # Errors
    /// A file is unreadable, or has no usable certificate.
    pub fn load(files: &[PathBuf]) -> Result<Self, TlsError> {
        let mut roots = RootCertStore::clone(&SYSTEM_ROOTS);
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        for path in files {
            let pem = std::fs::read(path).map_err(|source| TlsError::File { path: path.clone(), source })?;
            let without_byte_order_mark = pem.strip_prefix(b"\xef\xbb\xbf").unwrap_or(&pem);
            let (added_count, _) =
                roots.add_parsable_certificates(CertificateDer::pem_slice_iter(without_byte_order_mark).flatten());
            if added_count == 0 {
                return Err(TlsError::InvalidContent { path: path.clone(), reason: "holds no PEM certificate".into() });
            }
        }
        // Without any CA there is no verifier, and no certificate is valid.
        Ok(Self {
            verifier: WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider.clone()).build().ok(),
            provider,
        })
    }

    /// Verifies a chain as a server certificate, even if the peer was the TLS client, because public CAs issue no
    /// client certificates.
    pub(crate) fn verify(&self, chain: &[CertificateDer<'_>], domain: &str) -> Result<(), Notice> {
        let (leaf, intermediates) = chain.split_first().ok_or("no certificate was presented")?;
        let verifier = self.verifier.as_ref().ok_or("this system trusts no CA; set federation.ca")?;
        let name = ServerName::try_from(domain_to_ascii(domain)).map_err(|error| error.to_string())?;
        match verifier.verify_server_cert(leaf, intermediates, &name, &[], UnixTime::now()) {
            Ok(_) => Ok(()),
            Err(error) => Err(describe_refusal(&error, leaf)),
        }
    }
}

/// Explains why a certificate is invalid. rustls has no readable text for the certificates that OpenSSL creates by
/// default.
fn describe_refusal(error: &Error, leaf: &[u8]) -> Notice {
    let leaf = x509_parser::parse_x509_certificate(leaf).ok().map(|(_, leaf)| leaf);
    let is_self_signed_ca = leaf.as_ref().is_some_and(|it| it.is_ca() && it.subject() == it.issuer());
    if leaf.is_some_and(|it| it.version() == X509Version::V1) {
        notice!("certificate-version-1", "it has X.509 version 1, which cannot hold a DNS name")
    } else if is_self_signed_ca {
        notice!("certificate-is-ca", "it is self-signed, and marked as a CA")
    } else if *error == CertificateError::UnknownIssuer.into() {
        notice!("certificate-issuer-unknown", "it is self-signed, or its CA is not trusted")
    } else {
        error.to_string().into()
    }
}
