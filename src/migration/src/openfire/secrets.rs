//! Decrypts passwords and properties with the parameters in Openfire's `conf/security.xml`.

use std::cell::OnceCell;
use std::num::NonZeroU32;
use std::path::Path;

use aws_lc_rs::cipher::{AES_128, DecryptionContext, PaddedBlockDecryptingKey, UnboundCipherKey};
use aws_lc_rs::pbkdf2;
use cbc::cipher::block_padding::Pkcs7;
use cbc::cipher::{BlockModeDecrypt, KeyIvInit};
use data_encoding::HEXLOWER_PERMISSIVE;
use vesta_xmpp::Element;
use vesta_xmpp::sasl::{Hash, decode_base64};

use crate::xml::SkipReason;
use crate::{Result, input_error};

/// The AES key and IV that are built into every Openfire.
const BUILT_IN_KEY: [u8; 16] = 0xf246_5d2a_d173_0b18_cb86_95a3_b1e5_8927_u128.to_be_bytes();
const BUILT_IN_IV: [u8; 16] = 0xcd91_a7c5_278b_39e0_fa72_d029_8365_9d74_u128.to_be_bytes();
const PBKDF2_ROUNDS: NonZeroU32 = NonZeroU32::new(100_000).expect("not zero");

#[derive(Default)]
pub(super) struct SecurityConfig {
    uses_aes: bool,
    /// The key that encrypts properties, if one is set.
    property_key: Option<String>,
    /// If set, Blowfish keys are derived by PBKDF2 with this salt. Otherwise they are derived by SHA-1.
    salt: Option<Vec<u8>>,
    property_cipher: OnceCell<Blowfish>,
}

/// A derived Blowfish key.
pub(super) struct Blowfish(Vec<u8>);

fn parse_base64(text: &str) -> Option<Vec<u8>> {
    decode_base64(&text.split_whitespace().collect::<String>()).ok()
}

impl SecurityConfig {
    pub(super) fn read(path: Option<&Path>) -> Result<Self> {
        let Some(path) = path else { return Ok(Self::default()) };
        let root = crate::xep0227::read_document(path)?;
        let text = |names: &[&str]| {
            names
                .iter()
                .try_fold(&root, |parent: &Element, name| parent.child("", name))
                .map(|it| it.text().trim().to_owned())
                .filter(|it| !it.is_empty())
        };
        if root.name() != "security" {
            return Err(input_error(path, "not Openfire's security.xml"));
        }
        let salt = || {
            text(&["encrypt", "blowfish", "salt"])
                .and_then(|salt| parse_base64(&salt))
                .ok_or_else(|| input_error(path, "encrypt/blowfish/salt is missing or not base64"))
        };
        let key = |key: String| {
            decrypt_aes(&key, &BUILT_IN_KEY, BUILT_IN_IV)
                .ok_or_else(|| input_error(path, "encrypt/key/current is invalid"))
        };
        Ok(Self {
            uses_aes: text(&["encrypt", "algorithm"]).is_some_and(|name| name.eq_ignore_ascii_case("AES")),
            property_key: text(&["encrypt", "key", "current"]).map(key).transpose()?,
            salt: text(&["encrypt", "blowfish", "kdf"])
                .is_some_and(|name| name.eq_ignore_ascii_case("pbkdf2"))
                .then(salt)
                .transpose()?,
            property_cipher: OnceCell::new(),
        })
    }

    pub(super) fn derive_blowfish_key(&self, secret: &str) -> Blowfish {
        let Some(salt) = &self.salt else { return Blowfish(Hash::Sha1.compute_digest(secret.as_bytes())) };
        let mut key = vec![0; 32];
        pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA512, PBKDF2_ROUNDS, salt, secret.as_bytes(), &mut key);
        Blowfish(key)
    }

    pub(super) fn decrypt_property(&self, value: &str, iv: Option<&str>) -> std::result::Result<String, SkipReason> {
        if !self.uses_aes {
            let cipher = self
                .property_cipher
                .get_or_init(|| self.derive_blowfish_key(self.property_key.as_deref().unwrap_or("Blowfish-CBC")));
            return cipher
                .decrypt(value)
                .ok_or_else(|| "cannot be decrypted; name conf/security.xml with --security-xml".into());
        }
        let mut key = BUILT_IN_KEY;
        key.iter_mut()
            .zip(self.property_key.as_deref().unwrap_or_default().bytes())
            .for_each(|(byte, key_byte)| *byte = key_byte);
        let iv = iv.and_then(|iv| parse_base64(iv)?.try_into().ok()).unwrap_or(BUILT_IN_IV);
        decrypt_aes(value, &key, iv).ok_or_else(|| "cannot be decrypted; AES-GCM is not supported".into())
    }
}

fn decrypt_aes(text: &str, key: &[u8; 16], iv: [u8; 16]) -> Option<String> {
    let (key, mut bytes) =
        (PaddedBlockDecryptingKey::cbc_pkcs7(UnboundCipherKey::new(&AES_128, key).ok()?).ok()?, parse_base64(text)?);
    String::from_utf8(key.decrypt(&mut bytes, DecryptionContext::Iv128(iv.into())).ok()?.into()).ok()
}

impl Blowfish {
    /// Decrypts `text`, which is the IV followed by the CBC ciphertext, in hexadecimal. The plaintext is UTF-16.
    pub(super) fn decrypt(&self, text: &str) -> Option<String> {
        let mut bytes = HEXLOWER_PERMISSIVE.decode(text.trim().as_bytes()).ok()?;
        let (iv, data) = bytes.split_at_mut_checked(8)?;
        let plain = cbc::Decryptor::<blowfish::Blowfish>::new_from_slices(&self.0, iv)
            .ok()?
            .decrypt_padded::<Pkcs7>(data)
            .ok()?;
        encoding_rs::UTF_16BE.decode_without_bom_handling_and_without_replacement(plain).map(Into::into)
    }
}
