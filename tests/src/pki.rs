//! A CA that a test creates to issue server and client certificates.

use std::path::{Path, PathBuf};

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, SanType};

/// A CA whose files are in one directory.
pub struct Ca {
    /// PEM file with its certificate.
    pub certificate_path: PathBuf,
    issuer: CertifiedIssuer<'static, KeyPair>,
}

/// A certificate with its key.
pub struct IssuedCertificate {
    /// The certificate.
    pub certificate: rcgen::Certificate,
    /// The key.
    pub key: KeyPair,
}

impl Ca {
    /// Creates a CA, and writes its certificate to `NAME.pem` in `directory`.
    pub fn new(directory: &Path, name: &str) -> Self {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, name);
        let issuer = CertifiedIssuer::self_signed(params, KeyPair::generate().expect("a key")).expect("a certificate");
        let certificate_path = directory.join(format!("{name}.pem"));
        std::fs::write(&certificate_path, issuer.pem()).expect("a writable directory");
        Self { certificate_path, issuer }
    }

    /// Issues a certificate.
    pub fn issue(&self, common_name: &str, names: Vec<SanType>) -> IssuedCertificate {
        let mut params = CertificateParams::default();
        let key = KeyPair::generate().expect("a key");
        params.distinguished_name.push(DnType::CommonName, common_name);
        params.subject_alt_names = names;
        IssuedCertificate { certificate: params.signed_by(&key, &self.issuer).expect("a certificate"), key }
    }

    /// Writes `server.pem` and `server.key` for 127.0.0.1 and localhost.
    pub fn issue_for_loopback(&self, directory: &Path) {
        let names =
            vec![SanType::IpAddress([127, 0, 0, 1].into()), SanType::DnsName("localhost".try_into().expect("a name"))];
        let issued = self.issue("localhost", names);
        std::fs::write(directory.join("server.pem"), issued.certificate.pem()).expect("a writable directory");
        std::fs::write(directory.join("server.key"), issued.key.serialize_pem()).expect("a writable directory");
    }
}
