//! Checks an uploaded certificate against its key and its domain, and puts its chain in order.

use std::cmp::Reverse;

use tokio_rustls::rustls::client::verify_server_name;
use tokio_rustls::rustls::crypto::aws_lc_rs::sign::any_supported_type;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use tokio_rustls::rustls::server::ParsedCertificate;
use x509_parser::prelude::{GeneralName, X509Certificate};
use x509_parser::time::ASN1Time;

use super::certificate_files::Contents;
use crate::error::Result;
use crate::state::deployment::ascii_name;
use crate::types::{Time, now};

const PEM_BYTES_MAX: usize = 32 * 1024;
/// This many bytes make a line of 64 characters in base64.
const PEM_LINE_BYTES: usize = 48;
/// How many of a certificate's names an error lists.
const SHOWN_NAMES_MAX: usize = 5;

/// A certificate that is ready to be stored.
pub(crate) struct Upload {
    /// The chain, leaf first, and then the private key.
    pub(crate) pem: String,
    /// The certificate's DNS names, in lower case.
    pub(crate) names: Vec<String>,
    /// The number of certificates in the files that are not part of the chain.
    pub(crate) unused_count: usize,
}

/// An uploaded certificate, which may become part of the chain.
struct Candidate<'a> {
    der: &'a [u8],
    x509: X509Certificate<'a>,
}

impl Candidate<'_> {
    fn is_issued_by(&self, other: &Candidate<'_>) -> bool {
        self.x509.issuer().as_raw() == other.x509.subject().as_raw()
    }

    fn is_self_signed(&self) -> bool {
        self.is_issued_by(self)
    }
}

/// Builds a domain's certificate from input fields, given by name and value. Any file may hold any part.
pub(crate) fn prepare(domain: &str, files: &[(&str, Option<String>)]) -> Result<Upload> {
    let mut contents = Contents::default();
    for (field, value) in files {
        if let Some(value) = value {
            contents.add_file(field, value)?;
        }
    }
    let Contents { mut certificates, keys } = contents;
    certificates.sort();
    certificates.dedup();
    if certificates.is_empty() {
        return Err(invalid!("certificate-missing", "the files hold no certificate").at("certificate"));
    }
    let key = only_key(&keys)?;
    let mut candidates = candidates_by_preference(&certificates);
    let leaf_position = position_of_leaf(&candidates, key).map_err(|error| error.at("private_key"))?;
    let leaf = candidates.remove(leaf_position);
    check_name(&leaf, domain).map_err(|error| error.at("certificate"))?;
    check_usable(&leaf.x509).map_err(|error| error.at("certificate"))?;
    let names = dns_names(&leaf.x509);
    let mut pem = take_chain_as_pem(leaf, &mut candidates);
    pem += &encode_key(key);
    if pem.len() > PEM_BYTES_MAX {
        return Err(invalid!("certificate-too-large", "the certificate with its chain and key must be at most 32 KiB")
            .at("certificate"));
    }
    Ok(Upload { pem, names, unused_count: candidates.len() })
}

fn dns_names(leaf: &X509Certificate<'_>) -> Vec<String> {
    let Ok(Some(extension)) = leaf.subject_alternative_name() else { return Vec::new() };
    let names = extension.value.general_names.iter().filter_map(|name| match name {
        GeneralName::DNSName(name) => Some(name.to_ascii_lowercase()),
        _ => None,
    });
    names.collect()
}

fn only_key<'a>(keys: &'a [PrivateKeyDer<'static>]) -> Result<&'a PrivateKeyDer<'static>> {
    match keys {
        [] => Err(invalid!("private-key-missing", "the files hold no private key").at("private_key")),
        [key] => Ok(key),
        _ => Err(invalid!("private-key-ambiguous", "the files hold more than one private key").at("private_key")),
    }
}

/// Parses and sorts the certificates. It prefers a valid certificate to an expired one, a cross-signed CA to its
/// self-signed form, and then the one that expires last.
fn candidates_by_preference(certificates: &[Vec<u8>]) -> Vec<Candidate<'_>> {
    let mut candidates = Vec::new();
    for der in certificates {
        if let Ok((_, x509)) = x509_parser::parse_x509_certificate(der) {
            candidates.push(Candidate { der, x509 });
        }
    }
    candidates.sort_by_key(|candidate| {
        let validity = candidate.x509.validity();
        (!validity.is_valid(), candidate.is_self_signed(), Reverse(validity.not_after.timestamp()))
    });
    candidates
}

/// Encodes the leaf and then each issuer, up to a self-signed certificate or one whose issuer was not uploaded. It
/// removes those issuers from `candidates`.
fn take_chain_as_pem<'a>(leaf: Candidate<'a>, candidates: &mut Vec<Candidate<'a>>) -> String {
    let mut pem = encode_pem("CERTIFICATE", leaf.der);
    let mut last = leaf;
    while !last.is_self_signed()
        && let Some(issuer) = candidates.iter().position(|it| last.is_issued_by(it))
    {
        last = candidates.remove(issuer);
        pem += &encode_pem("CERTIFICATE", last.der);
    }
    pem
}

fn encode_key(key: &PrivateKeyDer<'_>) -> String {
    let label = match key {
        PrivateKeyDer::Pkcs1(_) => "RSA PRIVATE KEY",
        PrivateKeyDer::Sec1(_) => "EC PRIVATE KEY",
        _ => "PRIVATE KEY",
    };
    encode_pem(label, key.secret_der())
}

/// Finds the certificate that belongs to the private key.
fn position_of_leaf(candidates: &[Candidate<'_>], key: &PrivateKeyDer<'_>) -> Result<usize> {
    let signer = any_supported_type(key).map_err(|_| {
        invalid!(
            "private-key-unsupported",
            "the key must be RSA with 2048 to 8192 bits, ECDSA with P-256, P-384 or P-521, or Ed25519"
        )
    })?;
    let public_key = signer.public_key();
    let position = candidates.iter().position(|it| public_key.as_deref() == Some(it.x509.public_key().raw));
    position.ok_or_else(|| invalid!("private-key-mismatch", "the key does not belong to the certificate"))
}

/// Fails unless clients would accept the certificate for the domain. The error lists the names that it has instead.
fn check_name(leaf: &Candidate<'_>, domain: &str) -> Result<()> {
    let Ok(Some(extension)) = leaf.x509.subject_alternative_name() else {
        return Err(invalid!(
            "certificate-unnamed",
            "the certificate has no subject alternative name, so clients would reject it"
        ));
    };
    let der = CertificateDer::from(leaf.der);
    let parsed = ParsedCertificate::try_from(&der)
        .map_err(|cause| invalid!("certificate-unusable", "the certificate cannot be used: {cause}", cause))?;
    if ServerName::try_from(ascii_name(domain)).is_ok_and(|name| verify_server_name(&parsed, &name).is_ok()) {
        return Ok(());
    }
    let mut names = Vec::from_iter(extension.value.general_names.iter().map(|name| match name {
        GeneralName::DNSName(name) => name.escape_debug().to_string(),
        other => other.to_string(),
    }));
    if names.len() > SHOWN_NAMES_MAX {
        names.truncate(SHOWN_NAMES_MAX);
        names.push("…".into());
    }
    let names = names.join(", ");
    Err(invalid!("certificate-wrong-name", "the certificate is for {names}, not for {domain}", names, domain))
}

/// Fails unless the certificate is valid now, and may be used by a TLS server.
fn check_usable(leaf: &X509Certificate<'_>) -> Result<()> {
    let time = |time: ASN1Time| Time(u64::try_from(time.timestamp()).unwrap_or(0) * 1000);
    let start = time(leaf.validity().not_before);
    let end = time(leaf.validity().not_after);
    if end.0 < now() {
        return Err(invalid!("certificate-expired", "the certificate expired at {end}", date = date_and_time(&end).0));
    }
    if start.0 > now() {
        let (date, time) = date_and_time(&start);
        return Err(invalid!("certificate-not-yet-valid", "the certificate is not valid before {start}", date, time));
    }
    if let Ok(Some(usage)) = leaf.extended_key_usage()
        && !usage.value.server_auth
        && !usage.value.any
    {
        return Err(invalid!("certificate-wrong-usage", "the certificate is not issued for TLS servers"));
    }
    Ok(())
}

/// Splits an RFC 3339 timestamp in UTC.
pub(crate) fn date_and_time(timestamp: &impl ToString) -> (String, String) {
    let text = timestamp.to_string();
    let (date, time) = text.trim_end_matches('Z').split_once('T').unwrap_or_default();
    (date.into(), time.into())
}

fn encode_pem(label: &str, der: &[u8]) -> String {
    let lines = Vec::from_iter(der.chunks(PEM_LINE_BYTES).map(vesta_xmpp::sasl::encode_base64));
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", lines.join("\n"))
}
