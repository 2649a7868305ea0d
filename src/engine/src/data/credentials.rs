//! An account's stored verifiers, and the change that replaces them.

use std::collections::BTreeMap;

use vesta_xmpp::Secret;
use vesta_xmpp::sasl::Hash;
use vesta_xmpp::sasl::scram::Keys;

use super::store_change::Change;
use super::time::Timestamp;

/// The SCRAM verifiers of an account. Passwords are stored in no other form.
#[derive(Clone, Debug)]
pub struct Credentials {
    /// One verifier per hash function.
    pub verifiers: BTreeMap<Hash, Verifier>,
}

/// A SCRAM verifier (RFC 5802 §3).
#[derive(Clone, Debug)]
pub struct Verifier {
    /// The salt.
    pub salt: Vec<u8>,
    /// The iteration count.
    pub iterations: u32,
    /// The SCRAM `StoredKey`, which verifies the client's proof.
    pub stored_key: Secret,
    /// The SCRAM `ServerKey`, which signs the server's final message.
    pub server_key: Secret,
    /// Keys for the password as other clients prepare it, with the same salt and iteration count. Empty for an ASCII
    /// password.
    pub alternatives: Vec<Keys>,
}

impl Verifier {
    /// The keys of every accepted form of the password.
    pub(crate) fn into_keys(self) -> Vec<Keys> {
        let primary = Keys { stored_key: self.stored_key, server_key: self.server_key };
        std::iter::once(primary).chain(self.alternatives).collect()
    }
}

/// The changes that are stored atomically with an account's next
/// [`CredentialGeneration`](crate::login::CredentialGeneration).
#[derive(Clone, Debug, Default)]
pub struct AccessChange {
    /// Replaces the verifiers.
    pub credentials: Option<Credentials>,
    /// Changes to the stored values that link the account to identity providers.
    pub value_changes: Vec<Change>,
    /// The provider's name and the time, if a provider takes the account over without an administrator's command. The
    /// store records the takeover in the audit log.
    pub takeover_audit_entry: Option<(String, Timestamp)>,
}
