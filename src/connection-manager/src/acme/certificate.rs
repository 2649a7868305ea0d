//! Reads the parts of a stored certificate that decide its renewal.

use std::ops::Range;

use instant_acme::CertificateIdentifier;
use x509_parser::extensions::ParsedExtension;

pub(super) struct Certificate {
    pub(super) serial: String,
    pub(super) public_key: Vec<u8>,
    /// In seconds since 1970.
    pub(super) validity: Range<i64>,
    /// The identifier of RFC 9773 §4.1. `None` if the certificate does not name its issuer's key.
    pub(super) id: Option<CertificateIdentifier<'static>>,
}

impl Certificate {
    /// Reads the first certificate of a PEM chain, which is the leaf. Returns `None` if there is no valid one.
    pub(super) fn parse(chain: &str) -> Option<Self> {
        let (_, pem) = x509_parser::pem::parse_x509_pem(chain.as_bytes()).ok()?;
        let leaf = pem.parse_x509().ok()?;
        let issuer_key = leaf.iter_extensions().find_map(|extension| match extension.parsed_extension() {
            ParsedExtension::AuthorityKeyIdentifier(authority) => authority.key_identifier.as_ref(),
            _ => None,
        });
        Some(Self {
            serial: leaf.raw_serial_as_string(),
            public_key: leaf.public_key().subject_public_key.data.to_vec(),
            validity: leaf.validity().not_before.timestamp()..leaf.validity().not_after.timestamp(),
            id: issuer_key.map(|key| CertificateIdentifier::new(key.0.into(), leaf.raw_serial().into())),
        })
    }
}
