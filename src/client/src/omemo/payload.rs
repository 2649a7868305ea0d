//! Encrypts a message's content once, under a key that each device then gets through its session.

use super::OmemoError;
use super::crypto::{self, CbcKeys, GCM_NONCE_BYTES, GCM_TAG_BYTES, KEY_BYTES, Key};
use super::elements::Encrypted;
use super::version::Version;

const LEGACY_KEY_BYTES: usize = 16;
const LABEL: &str = "OMEMO Payload";
const TAG_BYTES: usize = 16;

/// Returns an element without keys, and the secret that each key must hold. Without `content`, the message only
/// maintains a session.
pub(super) fn seal(
    version: Version,
    sender_device_id: u32,
    content: Option<&[u8]>,
) -> Result<(Encrypted, Vec<u8>), OmemoError> {
    let mut encrypted = Encrypted { version, sender_device_id, keys: Vec::new(), iv: Vec::new(), payload: None };
    let secret = match (version, content) {
        (Version::Legacy, _) => {
            let key = crypto::random_bytes::<LEGACY_KEY_BYTES>();
            let nonce = crypto::random_bytes::<GCM_NONCE_BYTES>();
            let mut data = content.unwrap_or_default().to_vec();
            crypto::seal_gcm(&key, nonce, &mut data)?;
            let tag = data.split_off(data.len() - GCM_TAG_BYTES);
            encrypted.iv = nonce.to_vec();
            encrypted.payload = content.is_some().then_some(data);
            [&key[..], &tag].concat()
        }
        (Version::Two, Some(content)) => {
            let key = Key::random();
            let keys = CbcKeys::derive(&key, LABEL);
            let tag = keys.tag(encrypted.payload.insert(keys.encrypt(content)), TAG_BYTES);
            [&key.0[..], &tag].concat()
        }
        (Version::Two, None) => vec![0; KEY_BYTES],
    };
    Ok((encrypted, secret))
}

/// The reverse of [`seal`].
pub(super) fn open(encrypted: &Encrypted, secret: &[u8]) -> Result<Option<Vec<u8>>, OmemoError> {
    let Some(payload) = &encrypted.payload else { return Ok(None) };
    let key_bytes = if encrypted.version == Version::Legacy { LEGACY_KEY_BYTES } else { KEY_BYTES };
    let (key, tag) = secret.split_at_checked(key_bytes).ok_or(OmemoError::Undecryptable)?;
    match encrypted.version {
        Version::Legacy => {
            let mut data = [payload, tag].concat();
            crypto::open_gcm(key, &encrypted.iv, &mut data)?;
            Ok(Some(data))
        }
        Version::Two => {
            CbcKeys::derive(&Key::from_slice(key)?, LABEL).decrypt(payload, payload, tag, TAG_BYTES).map(Some)
        }
    }
}
