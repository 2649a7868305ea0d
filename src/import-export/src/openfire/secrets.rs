//! Decrypts passwords and properties with the parameters in Openfire's `conf/security.xml`.

use std::cell::OnceCell;
use std::num::NonZeroU32;
use std::path::Path;

use aes_gcm::aead::consts::U16;
use aes_gcm::aead::{Aead, KeyInit};
use aws_lc_rs::cipher::{AES_128, DecryptionContext, PaddedBlockDecryptingKey, UnboundCipherKey};
use aws_lc_rs::pbkdf2;
use cbc::cipher::block_padding::Pkcs7;
use cbc::cipher::{BlockModeDecrypt, KeyIvInit};
use data_encoding::HEXLOWER_PERMISSIVE;
use vesta_xmpp::sasl::{Hash, decode_base64};

use super::properties::XmlFile;
use crate::{Result, input_error};

/// The AES key and IV that are built into every Openfire.
const BUILT_IN_KEY: [u8; 16] = 0xf246_5d2a_d173_0b18_cb86_95a3_b1e5_8927_u128.to_be_bytes();
const BUILT_IN_IV: [u8; 16] = 0xcd91_a7c5_278b_39e0_fa72_d029_8365_9d74_u128.to_be_bytes();
const BUILT_IN_BLOWFISH_SECRET: &str = "Blowfish-CBC";
const PBKDF2_ROUNDS: NonZeroU32 = NonZeroU32::new(100_000).expect("not zero");

/// AES-GCM with Openfire's IV of 16 bytes. aws-lc-rs supports only the usual 12.
type Gcm = aes_gcm::AesGcm<aes_gcm::aes::Aes128, U16>;

/// The keys with which Openfire has encrypted its properties.
#[derive(Default)]
pub(super) struct SecurityConfig {
    /// The content of `security.xml`. Empty if there is none.
    pub(super) file: XmlFile,
    /// The current property key, and those of a pending key change.
    keys: Vec<PropertyKey>,
    built_in_key: PropertyKey,
    /// If set, Blowfish keys are derived by PBKDF2 with this salt. Otherwise they are derived by SHA-1.
    salt: Option<Vec<u8>>,
}

#[derive(Default)]
struct PropertyKey {
    /// `None` for the built-in key.
    secret: Option<String>,
    blowfish: OnceCell<Blowfish>,
}

/// A derived Blowfish key.
pub(super) struct Blowfish(Vec<u8>);

fn parse_base64(text: &str) -> Option<Vec<u8>> {
    decode_base64(&text.split_whitespace().collect::<String>()).ok()
}

/// Whether `text` is an IV and at least one block, each of 8 bytes, in hexadecimal.
fn has_blowfish_shape(text: &str) -> bool {
    text.len() >= 32 && text.len().is_multiple_of(16) && text.bytes().all(|it| it.is_ascii_hexdigit())
}

/// Whether one of Openfire's ciphers could have produced this value.
pub(super) fn may_be_ciphertext(value: &str, has_iv: bool) -> bool {
    let has_aes_length = |bytes: Vec<u8>| bytes.len() >= 16 && (has_iv || bytes.len().is_multiple_of(16));
    has_blowfish_shape(value) || (!value.contains(' ') && parse_base64(value).is_some_and(has_aes_length))
}

/// The current property key, followed by the old and the new key of a pending change.
fn read_property_keys(file: &XmlFile, path: &Path) -> Result<Vec<PropertyKey>> {
    let mut secrets = Vec::new();
    if let Some(obfuscated) = file.value("encrypt.key.current") {
        let secret = decrypt_cbc(obfuscated, &BUILT_IN_KEY, BUILT_IN_IV);
        secrets.push(secret.ok_or_else(|| input_error(path, "encrypt/key/current is invalid"))?);
    }
    secrets.extend(file.values("encrypt.key.old").map(String::from));
    secrets.extend(file.values("encrypt.key.new").map(String::from));
    Ok(secrets.into_iter().map(|secret| PropertyKey { secret: Some(secret), blowfish: OnceCell::new() }).collect())
}

/// The salt of the Blowfish keys, if they are derived by PBKDF2.
fn read_blowfish_salt(file: &XmlFile, path: &Path) -> Result<Option<Vec<u8>>> {
    let uses_pbkdf2 = file.value("encrypt.blowfish.kdf").is_some_and(|name| name.eq_ignore_ascii_case("pbkdf2"));
    if !uses_pbkdf2 {
        return Ok(None);
    }
    // Openfire creates the salt when it first uses Blowfish, which a site with AES may never do.
    let Some(text) = file.value("encrypt.blowfish.salt") else { return Ok(None) };
    let salt = parse_base64(text).ok_or_else(|| input_error(path, "encrypt/blowfish/salt is not base64"))?;
    Ok(Some(salt))
}

impl SecurityConfig {
    pub(super) fn read(path: Option<&Path>) -> Result<Self> {
        let Some(path) = path else { return Ok(Self::default()) };
        let file = XmlFile::read(path)?;
        if file.root != "security" {
            return Err(input_error(path, "not Openfire's security.xml"));
        }
        let keys = read_property_keys(&file, path)?;
        let salt = read_blowfish_salt(&file, path)?;
        Ok(Self { file, keys, built_in_key: PropertyKey::default(), salt })
    }

    pub(super) fn lists_as_encrypted(&self, property: &str) -> bool {
        self.file.values("encrypt.property.name").any(|name| name == property)
    }

    pub(super) fn derive_blowfish_key(&self, secret: &str) -> Blowfish {
        let Some(salt) = &self.salt else { return Blowfish::from_sha1(secret) };
        let mut key = vec![0; 32];
        pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA512, PBKDF2_ROUNDS, salt, secret.as_bytes(), &mut key);
        Blowfish(key)
    }

    /// Tries every key and cipher, because an interrupted change of either leaves values of both kinds.
    pub(super) fn decrypt_property(&self, value: &str, iv: Option<&str>) -> Option<String> {
        let iv = iv.and_then(|iv| parse_base64(iv)?.try_into().ok());
        let decrypt = |key: &PropertyKey| {
            if has_blowfish_shape(value) { self.decrypt_blowfish(key, value) } else { key.decrypt_aes(value, iv) }
        };
        // CBC is not authenticated, so a wrong key can yield valid padding.
        let is_text = |plain: &String| !plain.chars().any(|it| it.is_control() && !it.is_ascii_whitespace());
        self.keys.iter().chain([&self.built_in_key]).filter_map(decrypt).find(is_text)
    }

    /// Tries the key that `security.xml` prescribes, and then the SHA-1 key that older values have.
    fn decrypt_blowfish(&self, key: &PropertyKey, value: &str) -> Option<String> {
        let secret = key.secret.as_deref().unwrap_or(BUILT_IN_BLOWFISH_SECRET);
        let cipher = key.blowfish.get_or_init(|| self.derive_blowfish_key(secret));
        cipher.decrypt(value).or_else(|| Blowfish::from_sha1(secret).decrypt(value))
    }
}

impl PropertyKey {
    /// Tries AES-GCM if the value has an IV, and then AES-CBC.
    fn decrypt_aes(&self, value: &str, iv: Option<[u8; 16]>) -> Option<String> {
        // The secret's bytes overwrite the start of the built-in key.
        let mut key = BUILT_IN_KEY;
        for (byte, secret_byte) in key.iter_mut().zip(self.secret.as_deref().unwrap_or_default().bytes()) {
            *byte = secret_byte;
        }
        if let Some(iv) = iv
            && let Some(plain) = decrypt_gcm(value, &key, iv)
        {
            return Some(plain);
        }
        decrypt_cbc(value, &key, iv.unwrap_or(BUILT_IN_IV))
    }
}

fn decrypt_gcm(text: &str, key: &[u8; 16], iv: [u8; 16]) -> Option<String> {
    let cipher = Gcm::new_from_slice(key).ok()?;
    let ciphertext = parse_base64(text)?;
    let plain = cipher.decrypt(&iv.into(), ciphertext.as_slice()).ok()?;
    String::from_utf8(plain).ok()
}

fn decrypt_cbc(text: &str, key: &[u8; 16], iv: [u8; 16]) -> Option<String> {
    let key = PaddedBlockDecryptingKey::cbc_pkcs7(UnboundCipherKey::new(&AES_128, key).ok()?).ok()?;
    let mut bytes = parse_base64(text)?;
    let plain = key.decrypt(&mut bytes, DecryptionContext::Iv128(iv.into())).ok()?;
    String::from_utf8(plain.into()).ok()
}

impl Blowfish {
    fn from_sha1(secret: &str) -> Self {
        Self(Hash::Sha1.compute_digest(secret.as_bytes()))
    }

    /// Decrypts `text`, which is the IV followed by the CBC ciphertext, in hexadecimal. The plaintext is UTF-16.
    pub(super) fn decrypt(&self, text: &str) -> Option<String> {
        let mut bytes = HEXLOWER_PERMISSIVE.decode(text.trim().as_bytes()).ok()?;
        let (iv, data) = bytes.split_at_mut_checked(8)?;
        let decryptor = cbc::Decryptor::<blowfish::Blowfish>::new_from_slices(&self.0, iv).ok()?;
        let plain = decryptor.decrypt_padded::<Pkcs7>(data).ok()?;
        encoding_rs::UTF_16BE.decode_without_bom_handling_and_without_replacement(plain).map(Into::into)
    }
}
