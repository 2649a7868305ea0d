//! The format of an encrypted value: a prefix, then the nonce and the AES-256-GCM ciphertext in base64.

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use aws_lc_rs::digest::{SHA256, digest};
use aws_lc_rs::error::Unspecified;
use base64::prelude::{BASE64_STANDARD, Engine};
use vesta_engine::StoreError;

const PREFIX: &str = "vesta-encrypted:1:";

pub(super) fn is_encrypted(value: &[u8]) -> bool {
    value.starts_with(PREFIX.as_bytes())
}

/// 256 random bits in hexadecimal.
pub(super) fn random_key() -> Result<String, StoreError> {
    let mut bytes = [0; 32];
    aws_lc_rs::rand::fill(&mut bytes).map_err(library_error)?;
    Ok(hex::encode(bytes))
}

fn library_error(_: Unspecified) -> StoreError {
    StoreError::Broken("the cryptographic library has failed".into())
}

pub(super) struct Cipher(LessSafeKey);

impl Cipher {
    /// `key` must be random. It is hashed, but not stretched.
    pub(super) fn new(key: &[u8]) -> Result<Self, StoreError> {
        let key = UnboundKey::new(&AES_256_GCM, digest(&SHA256, key).as_ref()).map_err(library_error)?;
        Ok(Self(LessSafeKey::new(key)))
    }

    /// Authenticates `name` too, so that the result is useless in another row.
    pub(super) fn encrypt(&self, name: &str, value: &[u8]) -> Result<String, StoreError> {
        let mut nonce = [0; NONCE_LEN];
        let mut bytes = value.to_vec();
        aws_lc_rs::rand::fill(&mut nonce).map_err(library_error)?;
        self.0
            .seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::from(name.as_bytes()), &mut bytes)
            .map_err(library_error)?;
        Ok(format!("{PREFIX}{}", BASE64_STANDARD.encode([&nonce[..], &bytes[..]].concat())))
    }

    /// `None` if the value is damaged, or belongs to another key or name.
    pub(super) fn decrypt(&self, name: &str, stored: &[u8]) -> Option<Vec<u8>> {
        let mut bytes = BASE64_STANDARD.decode(stored.strip_prefix(PREFIX.as_bytes())?).ok()?;
        let (nonce, ciphertext) = bytes.split_at_mut_checked(NONCE_LEN)?;
        let nonce = Nonce::try_assume_unique_for_key(nonce).ok()?;
        Some(self.0.open_in_place(nonce, Aad::from(name.as_bytes()), ciphertext).ok()?.to_vec())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn value_decrypts_only_whole_and_with_its_key_and_name() {
        let cipher = Cipher::new(b"one").unwrap();
        let stored = cipher.encrypt("row", b"hush").unwrap().into_bytes();
        assert_eq!(cipher.decrypt("row", &stored).unwrap(), b"hush");
        assert_eq!(cipher.decrypt("other row", &stored), None);
        assert_eq!(Cipher::new(b"two").unwrap().decrypt("row", &stored), None);
        assert!((0..stored.len()).all(|length| cipher.decrypt("row", &stored[..length]).is_none()));
    }
}
