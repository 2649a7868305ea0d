//! Creates a cluster CA and the certificates that it signs, for `vesta certificates`.

use std::ops::Range;
use std::time::SystemTime;

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose,
    SanType,
};

use super::{NodeIdentity, SERVER_NAME};

/// A certificate and its key.
#[derive(Clone)]
pub struct PemCertificateAndKey {
    /// The certificate, as PEM.
    pub certificate: String,
    /// Its private key (PKCS #8), as PEM. Secret.
    pub key: String,
}

/// A name is not valid in a certificate, or the CA's files are malformed.
#[derive(Debug, thiserror::Error)]
#[error("cannot create the certificate: {0}")]
pub struct IssueError(#[from] rcgen::Error);

fn base_parameters(common_name: &str, validity: Range<SystemTime>) -> CertificateParams {
    let mut parameters = CertificateParams::default();
    parameters.distinguished_name.push(DnType::CommonName, common_name);
    parameters.not_before = validity.start.into();
    parameters.not_after = validity.end.into();
    parameters
}

/// Creates a CA for one cluster.
///
/// # Errors
/// Key generation failed.
pub fn create_ca(validity: Range<SystemTime>) -> Result<PemCertificateAndKey, IssueError> {
    let key = KeyPair::generate()?;
    let mut parameters = base_parameters("Vesta cluster CA", validity);
    parameters.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    parameters.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    let certificate = parameters.self_signed(&key)?.pem();
    Ok(PemCertificateAndKey { certificate, key: key.serialize_pem() })
}

/// Creates a node or role certificate, signed by `ca`.
///
/// # Errors
/// The CA's certificate or key is malformed.
pub fn issue_certificate(
    ca: &PemCertificateAndKey,
    identity: &NodeIdentity,
    validity: Range<SystemTime>,
) -> Result<PemCertificateAndKey, IssueError> {
    let issuer = Issuer::from_ca_cert_pem(&ca.certificate, KeyPair::from_pem(&ca.key)?)?;
    let key = KeyPair::generate()?;
    let mut parameters = base_parameters(identity.name.as_deref().unwrap_or(identity.role.name()), validity);
    let own_name = match identity.name {
        Some(_) => SanType::URI(identity.to_string().try_into()?),
        None => SanType::DnsName(identity.role.dns_name().try_into()?),
    };
    parameters.subject_alt_names = vec![SanType::DnsName(SERVER_NAME.try_into()?), own_name];
    parameters.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    parameters.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    parameters.use_authority_key_identifier_extension = true;
    let certificate = parameters.signed_by(&key, &issuer)?.pem();
    Ok(PemCertificateAndKey { certificate, key: key.serialize_pem() })
}

/// A validity period that covers every test run.
#[cfg(test)]
pub(crate) fn test_validity() -> Range<SystemTime> {
    SystemTime::UNIX_EPOCH..SystemTime::UNIX_EPOCH + std::time::Duration::from_secs(4_000_000_000)
}

#[cfg(test)]
mod tests {
    use rustls::pki_types::CertificateDer;
    use rustls::pki_types::pem::PemObject;

    use super::super::{Role, expires_at};
    use super::*;

    #[test]
    fn issued_certificate_states_its_identity_and_expiry() {
        for name in [Some("sr-1".to_owned()), None] {
            let identity = NodeIdentity { role: Role::SessionRouter, name };
            let issued = issue_certificate(&create_ca(test_validity()).unwrap(), &identity, test_validity()).unwrap();
            let certificate = CertificateDer::from_pem_slice(issued.certificate.as_bytes()).unwrap();
            assert_eq!(NodeIdentity::from_certificate(&certificate), Ok(identity));
            assert_eq!(expires_at(&certificate), Some(4_000_000_000));
        }
    }
}
