//! The two versions of OMEMO, and how their keys and key derivations differ.

use serde::{Deserialize, Serialize};
use vesta_xmpp::ns;

use super::OmemoError;
use super::crypto::{self, IdentitySecret, Key};

/// The byte before each Curve25519 key in the legacy version.
const LEGACY_KEY_TYPE: u8 = 5;
/// The bit of an Edwards key's last byte that the Montgomery form lacks.
const SIGN_BIT: u8 = 0x80;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) enum Version {
    /// XEP-0384 0.3, on version 3 of the Signal protocol. Most clients use it.
    Legacy,
    /// `urn:xmpp:omemo:2`.
    Two,
}

/// The `info` of each HKDF.
pub(super) struct Labels {
    pub(super) key_exchange: &'static str,
    pub(super) root_chain: &'static str,
    pub(super) message_keys: &'static str,
}

impl Version {
    pub(super) const ALL: [Self; 2] = [Self::Legacy, Self::Two];

    pub(super) fn namespace(self) -> &'static str {
        match self {
            Self::Legacy => ns::OMEMO_LEGACY,
            Self::Two => ns::OMEMO,
        }
    }

    pub(super) fn labels(self) -> Labels {
        match self {
            Self::Legacy => {
                Labels { key_exchange: "WhisperText", root_chain: "WhisperRatchet", message_keys: "WhisperMessageKeys" }
            }
            Self::Two => Labels {
                key_exchange: "OMEMO X3DH",
                root_chain: "OMEMO Root Chain",
                message_keys: "OMEMO Message Key Material",
            },
        }
    }

    /// The length of a ratchet message's tag.
    pub(super) fn tag_bytes(self) -> usize {
        match self {
            Self::Legacy => 8,
            Self::Two => 16,
        }
    }

    pub(super) fn encode_key(self, key: &Key) -> Vec<u8> {
        match self {
            Self::Legacy => [&[LEGACY_KEY_TYPE][..], &key.0].concat(),
            Self::Two => key.0.to_vec(),
        }
    }

    pub(super) fn decode_key(self, bytes: &[u8]) -> Result<Key, OmemoError> {
        match (self, bytes) {
            (Self::Legacy, [LEGACY_KEY_TYPE, key @ ..]) => Key::from_slice(key),
            (Self::Legacy, _) => Err(OmemoError::Malformed("a key has an unknown type")),
            (Self::Two, key) => Key::from_slice(key),
        }
    }

    /// The public identity key in the form that this version sends: Montgomery for the legacy one, and else Edwards.
    pub(super) fn public_identity(self, identity: &IdentitySecret) -> Key {
        match self {
            Self::Legacy => identity.agreement_secret().public(),
            Self::Two => identity.edwards_public(),
        }
    }

    /// The Montgomery form of an identity key that this version has sent.
    pub(super) fn agreement_key(self, identity: &Key) -> Result<Key, OmemoError> {
        match self {
            Self::Legacy => Ok(*identity),
            Self::Two => crypto::to_montgomery(identity),
        }
    }

    /// Signs a prekey. A legacy signature carries the identity key's sign in its own highest bit, which Ed25519 leaves
    /// 0.
    pub(super) fn sign_prekey(self, identity: &IdentitySecret, prekey: &Key) -> Vec<u8> {
        let mut signature = identity.sign(&self.encode_key(prekey));
        if self == Self::Legacy
            && let Some(last) = signature.last_mut()
        {
            let [.., key_last] = identity.edwards_public().0;
            *last |= key_last & SIGN_BIT;
        }
        signature
    }

    pub(super) fn verify_prekey(self, identity: &Key, prekey: &Key, signature: &[u8]) -> Result<(), OmemoError> {
        let mut signature = signature.to_vec();
        let mut edwards = *identity;
        if self == Self::Legacy
            && let Some(last) = signature.last_mut()
        {
            edwards = crypto::to_edwards(identity, u8::from(*last & SIGN_BIT != 0))?;
            *last &= !SIGN_BIT;
        }
        crypto::verify_signature(&edwards, &self.encode_key(prekey), &signature)
    }
}
