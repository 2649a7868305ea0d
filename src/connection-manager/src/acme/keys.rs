//! The keys and values of ACME's shared state.

use vesta_xmpp::BareJid;
use vesta_xmpp::sasl::Hash;

use crate::config::acme::AcmeConfig;

/// Separates the chain from the key in a stored value. It does not occur in PEM.
pub(super) const CHAIN_KEY_SEPARATOR: char = '|';

impl AcmeConfig {
    /// The JID under which the `shared_state` module stores the certificate for the domain `name`. Used by cluster
    /// nodes that read the database directly.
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

    /// Builds a shared-state key. It includes the directory URL, so that a switch from a staging server orders new
    /// certificates.
    pub(super) fn shared_state_key(&self, kind: &str, name: &str) -> String {
        format!("acme {kind} {} {name}", self.directory_url)
    }
}

/// The shared-state key of the response to the HTTP-01 challenge with this token.
pub(super) fn challenge_key(token: &str) -> String {
    format!("acme challenge {token}")
}

/// The first 128 bits of the text's SHA-256 hash, in hexadecimal.
pub(super) fn digest(text: &str) -> String {
    crate::random::encode_hex(&Hash::Sha256.compute_digest(text.as_bytes())[..16])
}
