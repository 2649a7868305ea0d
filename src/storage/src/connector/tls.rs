//! The tunnel's TLS configuration, and the remedies for failed handshakes.

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rustls::client::WebPkiServerVerifier;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{AlertDescription, CertificateError, ClientConfig, Error, RootCertStore};
use vesta_common::tls::system_certificates;

use super::verifier::{Roots, Verifier};

/// Who may have issued the server's certificate.
#[derive(PartialEq, Eq)]
pub(super) enum Trust {
    Anyone,
    System,
    File(String),
}

/// The TLS parameters of a URL.
pub(super) struct TlsSettings {
    pub server_name: String,
    pub checks_name: bool,
    pub trust: Trust,
    pub revocation_list: Option<String>,
    pub certificate: Option<String>,
    pub key: Option<String>,
    pub requires_tls13: bool,
}

impl TlsSettings {
    /// Builds the TLS configuration. It blocks while it reads the files. Each connection calls it, so renewed
    /// certificates need no restart.
    pub fn load(&self) -> Result<ClientConfig, String> {
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let verifier = Verifier {
            roots: self.load_roots(&provider)?,
            checks_name: self.checks_name,
            algorithms: provider.signature_verification_algorithms,
        };
        let tls13 = [&rustls::version::TLS13];
        let builder = ClientConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(if self.requires_tls13 { &tls13[..] } else { rustls::DEFAULT_VERSIONS })
            .map_err(|error| error.to_string())?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));
        let Some(certificate) = &self.certificate else { return Ok(builder.with_no_client_auth()) };
        let chain = read_pem("sslcert", certificate)?;
        let key_source = self.key.as_ref().ok_or("sslcert needs sslkey")?;
        let key_der = read_pem::<PrivateKeyDer<'_>>("sslkey", key_source)?.remove(0);
        let key =
            provider.key_provider.load_private_key(key_der).map_err(|error| format!("cannot use sslkey: {error}"))?;
        // `with_client_auth_cert` would refuse a version 1 certificate, which PostgreSQL accepts.
        let resolver = SingleCertAndKey::from(CertifiedKey::new(chain, key));
        Ok(builder.with_client_cert_resolver(Arc::new(resolver)))
    }

    /// Reads the trusted CAs and the revocation lists. `None` if any certificate is accepted.
    fn load_roots(&self, provider: &Arc<CryptoProvider>) -> Result<Option<Roots>, String> {
        let certificates = match &self.trust {
            Trust::Anyone => return Ok(None),
            Trust::System => system_certificates(),
            Trust::File(path) => read_pem("sslrootcert", path)?,
        };
        let mut store = RootCertStore::empty();
        store.add_parsable_certificates(certificates.iter().cloned());
        if self.trust == Trust::System {
            store.extend(webpki_roots::TLS_SERVER_ROOTS.iter().cloned());
        }
        let revocation_lists = match &self.revocation_list {
            Some(path) => read_pem("sslcrl", path)?,
            None => Vec::new(),
        };
        let chains = WebPkiServerVerifier::builder_with_provider(store.into(), provider.clone())
            .with_crls(revocation_lists)
            .enforce_revocation_expiration()
            .build()
            .map_err(|error| format!("cannot use sslrootcert or sslcrl: {error}"))?;
        Ok(Some(Roots { certificates, chains }))
    }
}

/// Reads at least one item. `source` is a path, or the PEM text itself.
fn read_pem<T: PemObject>(parameter: &str, source: &str) -> Result<Vec<T>, String> {
    let pem = if source.contains("-----BEGIN") {
        source.trim().as_bytes().to_vec()
    } else {
        std::fs::read(source).map_err(|error| format!("cannot read {parameter} {source}: {error}"))?
    };
    match T::pem_slice_iter(&pem).collect::<Result<Vec<_>, _>>() {
        Ok(items) if !items.is_empty() => Ok(items),
        _ => Err(format!("{parameter} has no usable content; it must be an unencrypted PEM file")),
    }
}

/// The operating system's CA certificates in the form that sqlx takes.
pub(super) fn system_roots_pem() -> Vec<u8> {
    let pem = |der| format!("-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n", STANDARD.encode(der));
    system_certificates().into_iter().map(pem).collect::<String>().into_bytes()
}

/// The cause of a failed handshake, with its remedy.
pub(super) fn explain(error: &Error) -> String {
    use AlertDescription::{HandshakeFailure, ProtocolVersion};
    use CertificateError::{BadSignature, NotValidForName, NotValidForNameContext, UnknownIssuer};
    let remedy = match error {
        Error::General(explanation) => return explanation.clone(),
        Error::InvalidCertificate(UnknownIssuer | BadSignature) => {
            "Set sslrootcert to the file of the server's CA, or to a copy of its self-signed certificate"
        }
        Error::InvalidCertificate(NotValidForName | NotValidForNameContext { .. }) => {
            "Connect by a name in the certificate's subjectAltName, or reissue it with this name"
        }
        Error::InvalidCertificate(_) => "Renew the server's certificate, and check this machine's clock",
        Error::PeerIncompatible(_) | Error::AlertReceived(HandshakeFailure | ProtocolVersion) => {
            "The server must offer TLS 1.3, or TLS 1.2 with ECDHE and AES-GCM"
        }
        Error::AlertReceived(_) => "Check that the server trusts sslcert, and that sslkey belongs to it",
        _ => "See the server's log",
    };
    format!("{error}. {remedy}")
}
