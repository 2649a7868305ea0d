//! A verifier that accepts any certificate whose key the peer holds. The caller checks the chain after the handshake,
//! when it knows the domain.
//!
//! rustls cannot parse some certificates, such as those of X.509 version 1. Their chain check always fails, but the
//! handshake succeeds, so that the peer can authenticate by dialback or by a password.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{
    CryptoProvider, verify_tls12_signature, verify_tls13_signature, verify_tls13_signature_with_raw_key,
};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use x509_parser::x509::SubjectPublicKeyInfo;

#[derive(Debug)]
pub(crate) struct DeferredVerifier(pub(crate) Arc<CryptoProvider>);

fn public_key(certificate: &[u8]) -> Result<SubjectPublicKeyInfo<'_>, Error> {
    let (_, parsed) = x509_parser::parse_x509_certificate(certificate).map_err(|_| CertificateError::BadEncoding)?;
    Ok(parsed.tbs_certificate.subject_pki)
}

/// Implements the signature checks, which the client and server verifiers share.
macro_rules! check_signatures {
    () => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            let algorithms = &self.0.signature_verification_algorithms;
            if ParsedCertificate::try_from(certificate).is_ok() {
                return verify_tls12_signature(message, certificate, signature, algorithms);
            }
            // rustls verifies with a bare key only for TLS 1.3, so try the signature scheme's algorithms directly.
            let key = public_key(certificate)?.subject_public_key.data;
            let matching = algorithms.mapping.iter().filter(|(scheme, _)| *scheme == signature.scheme);
            let mut candidates = matching.flat_map(|(_, scheme_algorithms)| *scheme_algorithms);
            let is_valid = candidates.any(|it| it.verify_signature(&key, message, signature.signature()).is_ok());
            is_valid.then(HandshakeSignatureValid::assertion).ok_or(CertificateError::BadSignature.into())
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            let algorithms = &self.0.signature_verification_algorithms;
            if ParsedCertificate::try_from(certificate).is_ok() {
                return verify_tls13_signature(message, certificate, signature, algorithms);
            }
            verify_tls13_signature_with_raw_key(message, &public_key(certificate)?.raw.into(), signature, algorithms)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            self.0.signature_verification_algorithms.supported_schemes()
        }
    };
}

impl ServerCertVerifier for DeferredVerifier {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    check_signatures!();
}

impl ClientCertVerifier for DeferredVerifier {
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        Ok(ClientCertVerified::assertion())
    }

    check_signatures!();
}
