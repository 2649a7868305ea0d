//! The ACME settings, and the keys of ACME's shared state.

use std::net::SocketAddr;
use std::path::PathBuf;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use vesta_xmpp::sasl::Hash;
use vesta_xmpp::{BareJid, Secret};

/// Separates the chain from the key in a stored value. It does not occur in PEM.
pub(super) const CHAIN_KEY_SEPARATOR: char = '|';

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

impl AcmeConfig {
    /// The JID under which the `shared_state` module stores the certificate for the domain `name`. Used by cluster nodes that read the
    /// database directly.
    pub fn certificate_storage_jid(&self, name: &str, first_host: &str) -> Option<BareJid> {
        crate::state::shared_state::jid_for_key(&self.shared_state_key("certificate", name), first_host)
    }

    /// Splits a stored certificate into its chain and its private key, both in PEM.
    pub fn split_chain_and_key(stored: &str) -> Option<(&str, &str)> {
        stored.split_once(CHAIN_KEY_SEPARATOR)
    }

    /// A digest of the settings whose correction may let a failed order succeed.
    pub(super) fn digest(&self) -> String {
        let account = self.external_account.as_ref().map(|it| (&it.key_id, it.key.expose()));
        digest(&format!("{:?}", (&self.email, &self.ca_file, &self.challenge_addresses, &self.profile, account)))
    }

    /// Builds a shared-state key. It includes the directory URL, so that a switch from a staging server orders new certificates.
    pub(super) fn shared_state_key(&self, kind: &str, name: &str) -> String {
        format!("acme {kind} {} {name}", self.directory_url)
    }
}

/// The credentials for external account binding (RFC 8555 §7.3.4).
#[derive(Clone, Debug)]
pub struct ExternalAccount {
    pub(super) key_id: String,
    pub(super) key: Secret,
}

impl ExternalAccount {
    /// `None` unless the HMAC key is in base64url or base64, with or without padding.
    pub fn new(key_id: &str, key: &str) -> Option<Self> {
        let key = URL_SAFE_NO_PAD.decode(key.trim().trim_end_matches('=').replace('+', "-").replace('/', "_")).ok()?;
        Some(Self { key_id: key_id.trim().into(), key: Secret::new(key) })
    }
}

pub(super) fn challenge_key(token: &str) -> String {
    format!("acme challenge {token}")
}

pub(super) fn digest(text: &str) -> String {
    crate::random::encode_hex(&Hash::Sha256.compute_digest(text.as_bytes())[..16])
}
