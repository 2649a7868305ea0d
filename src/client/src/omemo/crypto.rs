//! The primitives, from aws-lc-rs. curve25519-dalek only converts between the two forms of a public key.

use aws_lc_rs::cipher::{self, PaddedBlockDecryptingKey, PaddedBlockEncryptingKey, UnboundCipherKey};
use aws_lc_rs::signature::{self, Ed25519KeyPair, KeyPair};
use aws_lc_rs::{aead, agreement, constant_time, digest, hkdf, hmac};
use curve25519_dalek::MontgomeryPoint;
use curve25519_dalek::edwards::CompressedEdwardsY;
use serde::{Deserialize, Serialize};

use super::OmemoError;
use crate::random;

pub(super) const KEY_BYTES: usize = 32;
pub(super) const GCM_NONCE_BYTES: usize = 12;
pub(super) const GCM_TAG_BYTES: usize = 16;

/// A secret or public key. It has no `Debug`, so that no secret reaches a log.
#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(super) struct Key(pub(super) [u8; KEY_BYTES]);

impl Key {
    pub(super) fn random() -> Self {
        Self(random_bytes())
    }

    pub(super) fn from_slice(bytes: &[u8]) -> Result<Self, OmemoError> {
        bytes.try_into().map(Self).map_err(|_| OmemoError::Malformed("a key has the wrong length"))
    }

    fn x25519(&self) -> agreement::PrivateKey {
        agreement::PrivateKey::from_private_key(&agreement::X25519, &self.0).expect("any 32 bytes are a key")
    }

    /// The public key of this X25519 secret.
    pub(super) fn public(&self) -> Key {
        let public = self.x25519().compute_public_key().expect("every secret has a public key");
        Self::from_slice(public.as_ref()).expect("an X25519 key has 32 bytes")
    }

    /// X25519. Fails for a public key of low order.
    pub(super) fn agree(&self, public: &Key) -> Result<Key, OmemoError> {
        let public = agreement::UnparsedPublicKey::new(&agreement::X25519, public.0);
        agreement::agree(&self.x25519(), public, INVALID_KEY, Self::from_slice)
    }
}

const INVALID_KEY: OmemoError = OmemoError::Malformed("a public key is invalid");

impl From<Key> for String {
    fn from(key: Key) -> Self {
        hex::encode(key.0)
    }
}

impl TryFrom<String> for Key {
    type Error = hex::FromHexError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        hex::FromHex::from_hex(text).map(Self)
    }
}

pub(super) fn random_bytes<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    random::fill(&mut bytes);
    bytes
}

/// A device's long-term key pair, as the seed of an Ed25519 key.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct IdentitySecret(pub(super) Key);

impl IdentitySecret {
    fn ed25519(&self) -> Ed25519KeyPair {
        Ed25519KeyPair::from_seed_unchecked(&self.0.0).expect("any 32 bytes are a seed")
    }

    pub(super) fn edwards_public(&self) -> Key {
        Key::from_slice(self.ed25519().public_key().as_ref()).expect("an Ed25519 key has 32 bytes")
    }

    /// The same scalar as an X25519 secret (RFC 8032 §5.1.5).
    pub(super) fn agreement_secret(&self) -> Key {
        let hash = digest::digest(&digest::SHA512, &self.0.0);
        Key::from_slice(&hash.as_ref()[..KEY_BYTES]).expect("the slice has 32 bytes")
    }

    pub(super) fn sign(&self, message: &[u8]) -> Vec<u8> {
        self.ed25519().sign(message).as_ref().to_vec()
    }
}

pub(super) fn verify_signature(edwards: &Key, message: &[u8], signature: &[u8]) -> Result<(), OmemoError> {
    let key = signature::UnparsedPublicKey::new(&signature::ED25519, edwards.0);
    key.verify(message, signature).map_err(|_| OmemoError::Malformed("the bundle's signature is wrong"))
}

pub(super) fn to_montgomery(edwards: &Key) -> Result<Key, OmemoError> {
    Ok(Key(CompressedEdwardsY(edwards.0).decompress().ok_or(INVALID_KEY)?.to_montgomery().0))
}

/// `sign_bit` is 0 or 1. It selects one of the two Edwards points of a Montgomery key.
pub(super) fn to_edwards(montgomery: &Key, sign_bit: u8) -> Result<Key, OmemoError> {
    Ok(Key(MontgomeryPoint(montgomery.0).to_edwards(sign_bit).ok_or(INVALID_KEY)?.compress().0))
}

struct OutputLength(usize);

impl hkdf::KeyType for OutputLength {
    fn len(&self) -> usize {
        self.0
    }
}

/// HKDF-SHA-256, whose output is split into `N` keys.
pub(super) fn derive_keys<const N: usize>(salt: &Key, input: &[u8], info: &str) -> [Key; N] {
    let mut keys = [[0; KEY_BYTES]; N];
    let output = keys.as_flattened_mut();
    let secret = hkdf::Salt::new(hkdf::HKDF_SHA256, &salt.0).extract(input);
    let info = [info.as_bytes()];
    let material = secret.expand(&info, OutputLength(output.len()));
    material.and_then(|it| it.fill(output)).expect("the output is within HKDF's limit");
    keys.map(Key)
}

/// HMAC-SHA-256.
pub(super) fn authenticate(key: &Key, data: &[u8]) -> Key {
    let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &key.0), data);
    Key::from_slice(tag.as_ref()).expect("SHA-256 has 32 bytes")
}

/// The keys for one message under AES-256-CBC and HMAC-SHA-256.
pub(super) struct CbcKeys {
    encryption: Key,
    authentication: Key,
    iv: [u8; 16],
}

impl CbcKeys {
    pub(super) fn derive(secret: &Key, info: &str) -> Self {
        let [encryption, authentication, rest] = derive_keys(&Key::default(), &secret.0, info);
        Self { encryption, authentication, iv: *rest.0.first_chunk().expect("a key is longer than an IV") }
    }

    fn cipher_key(&self) -> UnboundCipherKey {
        UnboundCipherKey::new(&cipher::AES_256, &self.encryption.0).expect("the key has 256 bits")
    }

    pub(super) fn encrypt(&self, plaintext: &[u8]) -> Vec<u8> {
        let mut data = plaintext.to_vec();
        let key = PaddedBlockEncryptingKey::cbc_pkcs7(self.cipher_key()).expect("AES supports CBC");
        // The IV is derived from a key that is used once.
        key.less_safe_encrypt(&mut data, cipher::EncryptionContext::Iv128(self.iv.into()))
            .expect("padding fits any length");
        data
    }

    /// The tag over `data`, cut to `length` bytes.
    pub(super) fn tag(&self, data: &[u8], length: usize) -> Vec<u8> {
        authenticate(&self.authentication, data).0[..length].to_vec()
    }

    /// Checks that `tag` is that of `authenticated`, which must include `ciphertext`, and only then decrypts.
    pub(super) fn decrypt(
        &self,
        ciphertext: &[u8],
        authenticated: &[u8],
        tag: &[u8],
        tag_bytes: usize,
    ) -> Result<Vec<u8>, OmemoError> {
        constant_time::verify_slices_are_equal(&self.tag(authenticated, tag_bytes), tag)
            .map_err(|_| OmemoError::Undecryptable)?;
        let mut data = ciphertext.to_vec();
        let key = PaddedBlockDecryptingKey::cbc_pkcs7(self.cipher_key()).expect("AES supports CBC");
        let plaintext = key.decrypt(&mut data, cipher::DecryptionContext::Iv128(self.iv.into()));
        Ok(plaintext.map_err(|_| OmemoError::Undecryptable)?.to_vec())
    }
}

/// AES-GCM with a key of 128 or 256 bits, which must be used for one message only.
fn gcm_key(key: &[u8]) -> Result<aead::LessSafeKey, OmemoError> {
    let algorithm = if key.len() == KEY_BYTES { &aead::AES_256_GCM } else { &aead::AES_128_GCM };
    let key = aead::UnboundKey::new(algorithm, key).map_err(|_| OmemoError::Malformed("a key has the wrong length"))?;
    Ok(aead::LessSafeKey::new(key))
}

/// Encrypts `data` in place, and appends its tag.
pub(super) fn seal_gcm(key: &[u8], nonce: [u8; GCM_NONCE_BYTES], data: &mut Vec<u8>) -> Result<(), OmemoError> {
    let sealed =
        gcm_key(key)?.seal_in_place_append_tag(aead::Nonce::assume_unique_for_key(nonce), aead::Aad::empty(), data);
    sealed.map_err(|_| OmemoError::Malformed("the data is too long for AES-GCM"))
}

/// The reverse of [`seal_gcm`].
pub(super) fn open_gcm(key: &[u8], nonce: &[u8], data: &mut Vec<u8>) -> Result<(), OmemoError> {
    let nonce = aead::Nonce::try_assume_unique_for_key(nonce)
        .map_err(|_| OmemoError::Malformed("the IV does not have 12 bytes"))?;
    let length =
        gcm_key(key)?.open_in_place(nonce, aead::Aad::empty(), data).map_err(|_| OmemoError::Undecryptable)?.len();
    data.truncate(length);
    Ok(())
}
