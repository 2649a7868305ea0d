//! The binary messages inside a `<key/>` element, in both versions. They are protocol buffers.

use prost::Message;

use super::OmemoError;
use super::crypto::Key;
use super::version::Version;

/// The first byte of a legacy message: its version and its sender's newest version, both 3.
const LEGACY_VERSION_BYTE: u8 = 0x33;
const INVALID: OmemoError = OmemoError::Malformed("a key element cannot be decoded");

#[derive(Message)]
struct LegacyRatchetFields {
    #[prost(bytes, required, tag = 1)]
    ratchet_key: Vec<u8>,
    #[prost(uint32, required, tag = 2)]
    number: u32,
    #[prost(uint32, required, tag = 3)]
    previous_count: u32,
    #[prost(bytes, required, tag = 4)]
    ciphertext: Vec<u8>,
}

#[derive(Message)]
struct LegacyExchangeFields {
    #[prost(uint32, optional, tag = 1)]
    prekey_id: Option<u32>,
    #[prost(bytes, required, tag = 2)]
    ephemeral_key: Vec<u8>,
    #[prost(bytes, required, tag = 3)]
    identity: Vec<u8>,
    #[prost(bytes, required, tag = 4)]
    message: Vec<u8>,
    /// Unused in OMEMO, but some libraries require it.
    #[prost(uint32, required, tag = 5)]
    registration_id: u32,
    #[prost(uint32, required, tag = 6)]
    signed_prekey_id: u32,
}

/// `OMEMOMessage`.
#[derive(Message)]
struct RatchetFields {
    #[prost(uint32, required, tag = 1)]
    number: u32,
    #[prost(uint32, required, tag = 2)]
    previous_count: u32,
    #[prost(bytes, required, tag = 3)]
    ratchet_key: Vec<u8>,
    #[prost(bytes, required, tag = 4)]
    ciphertext: Vec<u8>,
}

/// `OMEMOAuthenticatedMessage`.
#[derive(Message)]
struct AuthenticatedFields {
    #[prost(bytes, required, tag = 1)]
    tag: Vec<u8>,
    #[prost(bytes, required, tag = 2)]
    message: Vec<u8>,
}

/// `OMEMOKeyExchange`.
#[derive(Message)]
struct ExchangeFields {
    #[prost(uint32, required, tag = 1)]
    prekey_id: u32,
    #[prost(uint32, required, tag = 2)]
    signed_prekey_id: u32,
    #[prost(bytes, required, tag = 3)]
    identity: Vec<u8>,
    #[prost(bytes, required, tag = 4)]
    ephemeral_key: Vec<u8>,
    #[prost(bytes, required, tag = 5)]
    message: Vec<u8>,
}

fn decode<T: Message + Default>(bytes: &[u8]) -> Result<T, OmemoError> {
    T::decode(bytes).map_err(|_| INVALID)
}

fn decode_legacy<T: Message + Default>(bytes: &[u8]) -> Result<T, OmemoError> {
    decode(bytes.strip_prefix(&[LEGACY_VERSION_BYTE]).ok_or(INVALID)?)
}

fn encode_legacy(fields: &impl Message) -> Vec<u8> {
    [vec![LEGACY_VERSION_BYTE], fields.encode_to_vec()].concat()
}

/// A message of the Double Ratchet.
pub(super) struct RatchetMessage {
    pub(super) ratchet_key: Key,
    /// Its position in its chain, from 0.
    pub(super) number: u32,
    /// The length of the sender's previous chain.
    pub(super) previous_count: u32,
    pub(super) ciphertext: Vec<u8>,
}

impl RatchetMessage {
    pub(super) fn encode(self, version: Version) -> Vec<u8> {
        let Self { number, previous_count, ciphertext, .. } = self;
        let ratchet_key = version.encode_key(&self.ratchet_key);
        match version {
            Version::Legacy => encode_legacy(&LegacyRatchetFields { ratchet_key, number, previous_count, ciphertext }),
            Version::Two => RatchetFields { number, previous_count, ratchet_key, ciphertext }.encode_to_vec(),
        }
    }

    pub(super) fn decode(version: Version, bytes: &[u8]) -> Result<Self, OmemoError> {
        let RatchetFields { number, previous_count, ratchet_key, ciphertext } = match version {
            Version::Legacy => {
                let LegacyRatchetFields { ratchet_key, number, previous_count, ciphertext } = decode_legacy(bytes)?;
                // Most legacy senders give the last message's number instead of the count. One key too many is
                // harmless.
                RatchetFields { number, previous_count: previous_count.saturating_add(1), ratchet_key, ciphertext }
            }
            Version::Two => decode(bytes)?,
        };
        Ok(Self { ratchet_key: version.decode_key(&ratchet_key)?, number, previous_count, ciphertext })
    }
}

/// An encoded [`RatchetMessage`] with its tag.
pub(super) struct Authenticated {
    pub(super) message: Vec<u8>,
    pub(super) tag: Vec<u8>,
}

impl Authenticated {
    fn encode(self, version: Version) -> Vec<u8> {
        let Self { message, tag } = self;
        match version {
            Version::Legacy => [message, tag].concat(),
            Version::Two => AuthenticatedFields { tag, message }.encode_to_vec(),
        }
    }

    fn decode(version: Version, bytes: &[u8]) -> Result<Self, OmemoError> {
        if version == Version::Two {
            let AuthenticatedFields { tag, message } = decode(bytes)?;
            return Ok(Self { message, tag });
        }
        let (message, tag) = bytes.split_at(bytes.len().checked_sub(version.tag_bytes()).ok_or(INVALID)?);
        Ok(Self { message: message.to_vec(), tag: tag.to_vec() })
    }
}

/// What the recipient needs to build a session (X3DH).
#[derive(Clone, serde::Serialize, serde::Deserialize)]
pub(super) struct KeyExchange {
    pub(super) prekey_id: u32,
    pub(super) signed_prekey_id: u32,
    /// The initiator's identity key.
    pub(super) identity: Key,
    pub(super) ephemeral_key: Key,
}

/// The content of a `<key/>`.
pub(super) struct KeyMessage {
    pub(super) exchange: Option<KeyExchange>,
    pub(super) authenticated: Authenticated,
}

impl KeyMessage {
    pub(super) fn encode(self, version: Version) -> Vec<u8> {
        let message = self.authenticated.encode(version);
        let Some(KeyExchange { prekey_id, signed_prekey_id, identity, ephemeral_key }) = self.exchange else {
            return message;
        };
        let identity = version.encode_key(&identity);
        let ephemeral_key = version.encode_key(&ephemeral_key);
        match version {
            Version::Legacy => encode_legacy(&LegacyExchangeFields {
                prekey_id: Some(prekey_id),
                ephemeral_key,
                identity,
                message,
                registration_id: 0,
                signed_prekey_id,
            }),
            Version::Two => {
                ExchangeFields { prekey_id, signed_prekey_id, identity, ephemeral_key, message }.encode_to_vec()
            }
        }
    }

    pub(super) fn decode(version: Version, is_exchange: bool, bytes: &[u8]) -> Result<Self, OmemoError> {
        if !is_exchange {
            return Ok(Self { exchange: None, authenticated: Authenticated::decode(version, bytes)? });
        }
        let fields: ExchangeFields = match version {
            Version::Legacy => {
                let LegacyExchangeFields { prekey_id, ephemeral_key, identity, message, signed_prekey_id, .. } =
                    decode_legacy(bytes)?;
                let prekey_id = prekey_id.ok_or(OmemoError::Malformed("a key exchange has no prekey"))?;
                ExchangeFields { prekey_id, signed_prekey_id, identity, ephemeral_key, message }
            }
            Version::Two => decode(bytes)?,
        };
        let exchange = KeyExchange {
            prekey_id: fields.prekey_id,
            signed_prekey_id: fields.signed_prekey_id,
            identity: version.decode_key(&fields.identity)?,
            ephemeral_key: version.decode_key(&fields.ephemeral_key)?,
        };
        Ok(Self { exchange: Some(exchange), authenticated: Authenticated::decode(version, &fields.message)? })
    }
}
