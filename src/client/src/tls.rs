//! Client-side TLS: trust roots, negotiated parameters and channel bindings (RFC 9266).

use std::sync::Arc;

use aws_lc_rs::digest;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms, aws_lc_rs as provider};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{
    CertificateError, CipherSuite, ClientConfig, ClientConnection, DigitallySignedStruct, NamedGroup, ProtocolVersion,
    RootCertStore, SignatureScheme,
};
use vesta_xmpp::sasl::ChannelBindings;

use crate::Error;
use crate::config::Trust;

/// The ALPN protocol for direct TLS (XEP-0368).
const ALPN: &[u8] = b"xmpp-client";

/// The negotiated TLS parameters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsInfo {
    /// The version of TLS.
    pub protocol: ProtocolVersion,
    /// The cipher suite.
    pub cipher_suite: CipherSuite,
    /// The key exchange group. `X25519MLKEM768` is post-quantum secure.
    pub group: Option<NamedGroup>,
    /// The protocol agreed on by ALPN, if there was one.
    pub alpn: Option<Vec<u8>>,
}

impl TlsInfo {
    pub(crate) fn from_connection(connection: &ClientConnection) -> Option<Self> {
        Some(Self {
            protocol: connection.protocol_version()?,
            cipher_suite: connection.negotiated_cipher_suite()?.suite(),
            group: connection.negotiated_key_exchange_group().map(|group| group.name()),
            alpn: connection.alpn_protocol().map(<[u8]>::to_vec),
        })
    }
}

/// Exports the `tls-exporter` binding (RFC 9266 §2), for TLS 1.3 only. Under TLS 1.2 it is unsafe without the extended
/// master secret (§4.2).
pub(crate) fn channel_bindings(connection: &ClientConnection) -> ChannelBindings {
    let tls_exporter = if connection.protocol_version() == Some(ProtocolVersion::TLSv1_3) {
        connection.export_keying_material(vec![0; 32], b"EXPORTER-Channel-Binding", Some(b"")).ok()
    } else {
        None
    };
    ChannelBindings { tls_exporter, tls_server_end_point: None }
}

/// Builds the TLS configuration for `trust`. `direct` adds the ALPN protocol of XEP-0368.
pub(crate) fn client_config(trust: &Trust, direct: bool) -> Result<Arc<ClientConfig>, Error> {
    let mut config = match trust {
        Trust::Custom(config) => ClientConfig::clone(config),
        Trust::System => config_with_roots(system_roots()?, &[])?,
        Trust::SystemAnd(listed) => config_with_roots(system_roots()?, listed)?,
        Trust::Only(listed) => config_with_roots(RootCertStore::empty(), listed)?,
        Trust::Pinned(fingerprints) => {
            config_with_verifier(Arc::new(Verifier::new(Acceptance::Pinned(fingerprints.clone()))))?
        }
    };
    config.alpn_protocols = if direct { vec![ALPN.to_vec()] } else { Vec::new() };
    Ok(Arc::new(config))
}

fn system_roots() -> Result<RootCertStore, Error> {
    let found = rustls_native_certs::load_native_certs();
    let mut roots = RootCertStore::empty();
    // Some systems carry certificates that no verifier can use.
    let (added, _) = roots.add_parsable_certificates(found.certs);
    if added == 0 {
        let reasons: Vec<_> = found.errors.iter().map(ToString::to_string).collect();
        return Err(Error::Tls(format!("the system has no trusted CA certificates. {}", reasons.join("; "))));
    }
    Ok(roots)
}

/// Trusts the CAs in `roots`, and each `listed` certificate as a CA and as the server's own.
fn config_with_roots(mut roots: RootCertStore, listed: &[CertificateDer<'static>]) -> Result<ClientConfig, Error> {
    for certificate in listed {
        roots.add(certificate.clone()).map_err(tls_error)?;
    }
    let chains = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), crypto_provider()).build();
    let chains = chains.map_err(|error| Error::Tls(error.to_string()))?;
    config_with_verifier(Arc::new(Verifier::new(Acceptance::Chain { chains, listed: listed.to_vec() })))
}

fn config_with_verifier(verifier: Arc<dyn ServerCertVerifier>) -> Result<ClientConfig, Error> {
    let builder = ClientConfig::builder_with_provider(crypto_provider()).with_safe_default_protocol_versions();
    let builder = builder.map_err(tls_error)?;
    Ok(builder.dangerous().with_custom_certificate_verifier(verifier).with_no_client_auth())
}

fn crypto_provider() -> Arc<CryptoProvider> {
    Arc::new(provider::default_provider())
}

fn tls_error(error: rustls::Error) -> Error {
    Error::Tls(error.to_string())
}

/// Which certificates a [`Verifier`] accepts.
#[derive(Debug)]
enum Acceptance {
    /// Those with one of these SHA-256 fingerprints.
    Pinned(Vec<[u8; 32]>),
    /// Those with a valid chain, and the `listed` ones.
    Chain { chains: Arc<WebPkiServerVerifier>, listed: Vec<CertificateDer<'static>> },
}

#[derive(Debug)]
struct Verifier {
    acceptance: Acceptance,
    algorithms: WebPkiSupportedAlgorithms,
}

impl Verifier {
    fn new(acceptance: Acceptance) -> Self {
        Self { acceptance, algorithms: provider::default_provider().signature_verification_algorithms }
    }
}

/// Whether a certificate is in its period of validity, and was refused for being marked as a CA. `openssl req -x509`
/// marks every certificate so.
fn is_refused_as_ca(error: &rustls::Error) -> bool {
    let rustls::Error::InvalidCertificate(CertificateError::Other(other)) = error else { return false };
    matches!(other.0.downcast_ref(), Some(webpki::Error::CaUsedAsEndEntity))
}

/// Checks the name of a certificate that the user has listed. One from a plain `openssl req -x509` has no name to
/// check.
fn verify_name_if_any(certificate: &CertificateDer<'_>, name: &ServerName<'_>) -> Result<(), rustls::Error> {
    match rustls::client::verify_server_name(&ParsedCertificate::try_from(certificate)?, name) {
        Err(rustls::Error::InvalidCertificate(CertificateError::NotValidForNameContext { presented, .. }))
            if presented.is_empty() =>
        {
            Ok(())
        }
        outcome => outcome,
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        match &self.acceptance {
            Acceptance::Pinned(fingerprints) => {
                let fingerprint = digest::digest(&digest::SHA256, end_entity);
                if !fingerprints.iter().any(|pinned| pinned == fingerprint.as_ref()) {
                    return Err(CertificateError::ApplicationVerificationFailure.into());
                }
            }
            Acceptance::Chain { chains, listed } => {
                match chains.verify_server_cert(end_entity, intermediates, server_name, ocsp_response, now) {
                    Err(error) if is_refused_as_ca(&error) && listed.contains(end_entity) => {
                        verify_name_if_any(end_entity, server_name)?
                    }
                    outcome => return outcome,
                }
            }
        }
        Ok(ServerCertVerified::assertion())
    }

    // The certificate may be public, so only the signature proves that the server has the private key.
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
