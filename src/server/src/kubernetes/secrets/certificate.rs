//! Parses and creates certificates. Times are seconds since 1970.

use std::ops::Range;
use std::time::{Duration, SystemTime};

use aws_lc_rs::digest::{Context, SHA256};
use base64::prelude::{BASE64_STANDARD, Engine};
use rcgen::{CertificateParams, DnType, ExtendedKeyUsagePurpose, KeyPair};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use vesta_wire::tls::PemCertificateAndKey;
use x509_parser::parse_x509_certificate;

pub(super) type Certificate = CertificateDer<'static>;

/// One day, in seconds.
pub(super) const DAY: u64 = 86_400;
/// Certificates are backdated by this much, so that a node with a slow clock accepts them.
const CLOCK_SKEW: u64 = 3600;
const SELF_SIGNED_DAYS: u64 = 3650;
/// The bytes per line of a PEM file. They make 64 characters of base64 (RFC 7468 §2).
const PEM_LINE_BYTES: usize = 48;

/// Identifies a list of certificates by the first 8 bytes of their SHA-256 hash.
pub fn fingerprint(certificates: &[CertificateDer<'_>]) -> String {
    let mut digest = Context::new(&SHA256);
    certificates.iter().for_each(|certificate| digest.update(certificate));
    hex::encode(&digest.finish().as_ref()[..8])
}

/// Parses a PEM file. Returns no certificate if any is malformed, because a node would not load the file either.
pub(super) fn from_pem(pem: &str) -> Vec<Certificate> {
    Certificate::pem_slice_iter(pem.as_bytes()).collect::<Result<_, _>>().unwrap_or_default()
}

pub(super) fn to_pem(certificates: &[Certificate]) -> String {
    let encode = |certificate: &Certificate| {
        let lines: Vec<_> = certificate.chunks(PEM_LINE_BYTES).map(|bytes| BASE64_STANDARD.encode(bytes)).collect();
        format!("-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n", lines.join("\n"))
    };
    certificates.iter().map(encode).collect()
}

/// Whether `ca` has signed the first certificate of `chain`.
pub(super) fn is_signed_by(chain: &[Certificate], ca: &Certificate) -> bool {
    let Some(Ok((_, leaf))) = chain.first().map(|leaf| parse_x509_certificate(leaf)) else { return false };
    parse_x509_certificate(ca).is_ok_and(|(_, ca)| leaf.verify_signature(Some(ca.public_key())).is_ok())
}

/// The validity period of a certificate that is issued at `now` for `days`.
pub(super) fn validity(now: u64, days: u64) -> Range<SystemTime> {
    let at = |seconds| SystemTime::UNIX_EPOCH + Duration::from_secs(seconds);
    at(now.saturating_sub(CLOCK_SKEW))..at(now + days * DAY)
}

/// Creates a key and a self-signed certificate for `domain`.
pub(super) fn self_signed(domain: &str, now: u64) -> Result<PemCertificateAndKey, Box<dyn std::error::Error>> {
    let ascii_name = url::Host::parse(domain)?.to_string();
    let validity = validity(now, SELF_SIGNED_DAYS);
    let mut parameters = CertificateParams::new([ascii_name.clone()])?;
    parameters.distinguished_name.push(DnType::CommonName, ascii_name);
    parameters.not_before = validity.start.into();
    parameters.not_after = validity.end.into();
    parameters.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    let key = KeyPair::generate()?;
    Ok(PemCertificateAndKey { certificate: parameters.self_signed(&key)?.pem(), key: key.serialize_pem() })
}
