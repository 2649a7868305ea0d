//! The self-signed certificate that test servers present to clients, valid for the domain and its subdomains.

use std::path::{Path, PathBuf};

use rcgen::{CertificateParams, KeyPair};
use rustls::pki_types::CertificateDer;

use super::DOMAIN;

/// A certificate and the paths of its files.
#[derive(Clone)]
pub struct Certificate {
    /// The certificate in DER encoding.
    pub der: CertificateDer<'static>,
    /// PEM file with the certificate.
    pub certificate_path: PathBuf,
    /// PEM file with its key.
    pub key_path: PathBuf,
}

impl Certificate {
    /// Generates a certificate and writes its files to `directory`.
    ///
    /// # Panics
    /// The files can't be written.
    pub fn generate(directory: &Path) -> Self {
        Self::generate_for(directory, vec![DOMAIN.to_owned(), format!("*.{DOMAIN}")])
    }

    /// Generates a certificate for `names` and writes its files to `directory`.
    ///
    /// # Panics
    /// The files can't be written.
    pub fn generate_for(directory: &Path, names: Vec<String>) -> Self {
        let pair = KeyPair::generate().expect("a key");
        let params = CertificateParams::new(names).expect("plain names");
        let signed = params.self_signed(&pair).expect("a certificate");
        let certificate_path = directory.join("clients.pem");
        let key_path = directory.join("clients.key");
        std::fs::write(&certificate_path, signed.pem()).expect("a writable directory");
        std::fs::write(&key_path, pair.serialize_pem()).expect("a writable directory");
        Self { der: signed.der().clone(), certificate_path, key_path }
    }
}
