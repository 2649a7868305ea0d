//! Checks an uploaded certificate against its key and its domain, and puts its chain in order.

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
/// How many of a certificate's names an error lists.
const SHOWN_NAMES_MAX: usize = 5;

/// A certificate that is ready to be stored.
pub(crate) struct Upload {
    /// The chain, leaf first, and then the private key.
    pub(crate) pem: String,
    /// The number of certificates in the files that are not part of the chain.
    pub(crate) unused_count: usize,
}

struct Candidate<'a> {
    der: &'a [u8],
    x509: X509Certificate<'a>,
}

impl Candidate<'_> {
    fn is_issued_by(&self, other: &Candidate<'_>) -> bool {
        self.x509.issuer().as_raw() == other.x509.subject().as_raw()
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
    let key = match &keys[..] {
        _ if certificates.is_empty() => {
            return Err(invalid!("certificate-missing", "the files hold no certificate").at("certificate"));
        }
        [] => return Err(invalid!("private-key-missing", "the files hold no private key").at("private_key")),
        [key] => key,
        _ => {
            return Err(invalid!("private-key-ambiguous", "the files hold more than one private key").at("private_key"));
        }
    };
    let mut candidates = Vec::from_iter(
        certificates
            .iter()
            .filter_map(|der| Some(Candidate { der, x509: x509_parser::parse_x509_certificate(der).ok()?.1 })),
    );
    // Prefer a valid certificate to an expired one, a cross-signed CA to its self-signed form, and then the newest.
    candidates.sort_by_key(|it| {
        (!it.x509.validity().is_valid(), it.is_issued_by(it), -it.x509.validity().not_after.timestamp())
    });
    let leaf_position = position_of_leaf(&candidates, key).map_err(|error| error.at("private_key"))?;
    let mut last = candidates.remove(leaf_position);
    check_name(&last, domain).and_then(|()| check_usable(&last.x509)).map_err(|error| error.at("certificate"))?;
    let mut pem = encode_pem("CERTIFICATE", last.der);
    // Append each issuer, up to a self-signed certificate or one whose issuer was not uploaded.
    while !last.is_issued_by(&last)
        && let Some(issuer) = candidates.iter().position(|it| last.is_issued_by(it))
    {
        last = candidates.remove(issuer);
        pem += &encode_pem("CERTIFICATE", last.der);
    }
    let label = match key {
        PrivateKeyDer::Pkcs1(_) => "RSA PRIVATE KEY",
        PrivateKeyDer::Sec1(_) => "EC PRIVATE KEY",
        _ => "PRIVATE KEY",
    };
    pem += &encode_pem(label, key.secret_der());
    if pem.len() > PEM_BYTES_MAX {
        return Err(invalid!("certificate-too-large", "the certificate with its chain and key must be at most 32 KiB")
            .at("certificate"));
    }
    Ok(Upload { pem, unused_count: candidates.len() })
}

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
    if leaf.extended_key_usage().ok().flatten().is_some_and(|usage| !usage.value.server_auth && !usage.value.any) {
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
    let lines = Vec::from_iter(der.chunks(48).map(vesta_xmpp::sasl::encode_base64));
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", lines.join("\n"))
}
