//! Checks the server's certificate as far as `sslmode` asks. In every mode, the server must prove that it has the
//! certificate's key.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, SignatureScheme};
use x509_parser::prelude::{X509Certificate, X509Version, parse_x509_certificate};

const VERSION_1: &str = "the server's certificate has X.509 version 1, whose chain Vesta cannot verify. Reissue it with a \
    subjectAltName (openssl x509 -req -extfile FILE), or use sslmode=require without sslrootcert to encrypt without verification";

/// The trusted certificates.
#[derive(Debug)]
pub(super) struct Roots {
    pub certificates: Vec<CertificateDer<'static>>,
    pub chains: Arc<WebPkiServerVerifier>,
}

#[derive(Debug)]
pub(super) struct Verifier {
    /// `None` accepts every certificate.
    pub roots: Option<Roots>,
    pub checks_name: bool,
    pub algorithms: WebPkiSupportedAlgorithms,
}

fn parse<'a>(der: &'a CertificateDer<'_>) -> Result<X509Certificate<'a>, Error> {
    let (_rest, certificate) = parse_x509_certificate(der).map_err(|_| CertificateError::BadEncoding)?;
    Ok(certificate)
}

/// Checks a self-signed certificate that is itself trusted. Without alternative names, its common name counts.
fn verify_pinned(der: &CertificateDer<'_>, name: &ServerName<'_>, now: UnixTime) -> Result<(), Error> {
    let certificate = parse(der)?;
    let now = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
    if now < certificate.validity().not_before.timestamp() {
        return Err(CertificateError::NotValidYet.into());
    }
    if now > certificate.validity().not_after.timestamp() {
        return Err(CertificateError::Expired.into());
    }
    let lacks_alternative_names = matches!(certificate.subject_alternative_name(), Ok(None));
    if !lacks_alternative_names {
        return verify_server_name(&ParsedCertificate::try_from(der)?, name);
    }
    let common_name = certificate.subject().iter_common_name().next().and_then(|it| it.as_str().ok());
    let is_match = common_name.is_some_and(|it| it.eq_ignore_ascii_case(&name.to_str()));
    if is_match { Ok(()) } else { Err(CertificateError::NotValidForName.into()) }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        der: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        use CertificateError::{NotValidForName, NotValidForNameContext, UnknownIssuer};
        let Some(roots) = &self.roots else { return Ok(ServerCertVerified::assertion()) };
        let certificate = parse(der)?;
        let is_self_issued = certificate.subject().as_raw() == certificate.issuer().as_raw();
        let is_pinned = is_self_issued && roots.certificates.iter().any(|root| root[..] == der[..]);
        let outcome = if is_pinned {
            verify_pinned(der, name, now)
        } else if is_self_issued && certificate.is_ca() {
            Err(UnknownIssuer.into())
        } else if certificate.version() == X509Version::V1 {
            Err(Error::General(VERSION_1.into()))
        } else if certificate.is_ca() {
            Err(Error::General("the server's certificate is that of a CA. Reissue it with CA:FALSE".into()))
        } else {
            roots.chains.verify_server_cert(der, intermediates, name, ocsp, now).map(drop)
        };
        match outcome {
            // The name is checked last, so all other checks have passed.
            Err(Error::InvalidCertificate(NotValidForName | NotValidForNameContext { .. })) if !self.checks_name => {}
            outcome => outcome?,
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        if ParsedCertificate::try_from(der).is_ok() {
            return verify_tls12_signature(message, der, signed, &self.algorithms);
        }
        // rustls cannot parse this certificate, which may have version 1. It takes a bare key only for TLS 1.3, so the
        // signature is verified here.
        let certificate = parse(der)?;
        let key = &certificate.public_key().subject_public_key.data;
        for (scheme, algorithms) in self.algorithms.mapping {
            if *scheme != signed.scheme {
                continue;
            }
            if algorithms.iter().any(|algorithm| algorithm.verify_signature(key, message, signed.signature()).is_ok()) {
                return Ok(HandshakeSignatureValid::assertion());
            }
        }
        Err(CertificateError::BadSignature.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        // The bare key also works for a certificate that rustls cannot parse.
        let certificate = parse(der)?;
        let key = certificate.public_key().raw;
        verify_tls13_signature_with_raw_key(message, &key.into(), signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
