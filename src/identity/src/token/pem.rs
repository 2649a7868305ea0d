//! Reads public keys and certificates in PEM.

use jsonwebtoken::DecodingKey;
use x509_parser::oid_registry::{OID_EC_P256, OID_NIST_EC_P384, OID_SIG_ED25519};
use x509_parser::pem::Pem;
use x509_parser::prelude::{FromDer, SubjectPublicKeyInfo};
use x509_parser::public_key::{PublicKey, RSAPublicKey};

pub(crate) const SUPPORTED_KEYS: &str = "use RSA with at least 2048 bits, P-256, P-384 or Ed25519";

/// Reads one key from each block, which is a certificate, a `SubjectPublicKeyInfo` or a PKCS #1 RSA key.
pub(crate) fn parse_pem(text: &str) -> Result<Vec<DecodingKey>, String> {
    if text.contains("PRIVATE KEY-----") {
        return Err("this is a private key; extract its public key with `openssl pkey -pubout`".into());
    }
    let mut keys = Vec::new();
    for block in Pem::iter_from_buffer(text.as_bytes()) {
        let der = block.map_err(|error| format!("invalid PEM: {error}"))?.contents;
        let key = if let Ok((_, certificate)) = x509_parser::parse_x509_certificate(&der) {
            key_from_info(certificate.public_key())
        } else if let Ok((_, info)) = SubjectPublicKeyInfo::from_der(&der) {
            key_from_info(&info)
        } else {
            RSAPublicKey::from_der(&der).ok().and_then(|(_, key)| rsa_key(&key, &der))
        };
        keys.push(key.ok_or_else(|| format!("a key is not supported; {SUPPORTED_KEYS}"))?);
    }
    Ok(keys)
}

/// `None` if the key is malformed, or none of the `SUPPORTED_KEYS`.
fn key_from_info(info: &SubjectPublicKeyInfo<'_>) -> Option<DecodingKey> {
    let bytes = &info.subject_public_key.data;
    match info.parsed().ok()? {
        PublicKey::RSA(key) => rsa_key(&key, bytes),
        PublicKey::EC(_) => {
            let curve = info.algorithm.parameters.as_ref()?.as_oid().ok()?;
            (curve == OID_EC_P256 || curve == OID_NIST_EC_P384).then(|| DecodingKey::from_ec_der(bytes))
        }
        _ => (info.algorithm.algorithm == OID_SIG_ED25519).then(|| DecodingKey::from_ed_der(bytes)),
    }
}

fn rsa_key(key: &RSAPublicKey<'_>, der: &[u8]) -> Option<DecodingKey> {
    (key.key_size() >= 2048).then(|| DecodingKey::from_rsa_der(der))
}
