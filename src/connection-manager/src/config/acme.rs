//! The ACME settings.

use std::net::SocketAddr;
use std::path::PathBuf;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use vesta_xmpp::Secret;

/// The ACME settings: the names that need certificates, and the server that issues them.
#[derive(Clone, Debug)]
pub struct AcmeConfig {
    /// The domain names to obtain certificates for.
    pub domain_names: Vec<String>,
    /// The URL of the ACME directory.
    pub directory_url: String,
    /// The account's contact address.
    pub email: Option<String>,
    /// PEM file with the CA of the directory's own certificate, if the system does not trust it.
    pub ca_file: Option<PathBuf>,
    /// Listen addresses that serve only HTTP-01 challenges.
    pub challenge_addresses: Vec<SocketAddr>,
    /// The account at the CA that the ACME account is bound to.
    pub external_account: Option<ExternalAccount>,
    /// The certificate profile to order. `None` is the CA's default.
    pub profile: Option<String>,
}

/// The credentials for external account binding (RFC 8555 §7.3.4).
#[derive(Clone, Debug)]
pub struct ExternalAccount {
    pub(crate) key_id: String,
    pub(crate) key: Secret,
}

impl ExternalAccount {
    /// `None` unless the HMAC key is in base64url or base64, with or without padding.
    pub fn new(key_id: &str, key: &str) -> Option<Self> {
        let base64url = key.trim().trim_end_matches('=').replace('+', "-").replace('/', "_");
        let key = URL_SAFE_NO_PAD.decode(base64url).ok()?;
        Some(Self { key_id: key_id.trim().into(), key: Secret::new(key) })
    }
}
