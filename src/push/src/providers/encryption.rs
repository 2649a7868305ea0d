//! Message encryption for Web Push (RFC 8291): one `aes128gcm` record (RFC 8188).

use aws_lc_rs::aead::{AES_128_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use aws_lc_rs::agreement::{self, ECDH_P256, ParsedPublicKey, PrivateKey, UnparsedPublicKey};
use aws_lc_rs::error::Unspecified;
use aws_lc_rs::hkdf::{HKDF_SHA256, Salt};

use super::keys::decode_base64;

/// The plaintext that fits into the 4096 bytes which every push service accepts (RFC 8291 §4).
pub(super) const PLAINTEXT_BYTES_MAX: usize = 3993;
const RECORD_SIZE: u32 = 4096;
const PUBLIC_KEY_BYTES: u8 = 65;
const AUTH_SECRET_BYTES: usize = 16;
const UNCOMPRESSED_POINT: u8 = 4;
const LAST_RECORD_DELIMITER: u8 = 2;

/// The keys of a browser's subscription.
pub(super) struct SubscriptionKeys {
    pub p256dh: Vec<u8>,
    pub auth: Vec<u8>,
}

impl SubscriptionKeys {
    pub fn parse(p256dh: &str, auth: &str) -> Result<Self, &'static str> {
        let is_point = |key: &Vec<u8>| {
            key.first() == Some(&UNCOMPRESSED_POINT)
                && key.len() == usize::from(PUBLIC_KEY_BYTES)
                && ParsedPublicKey::try_from(UnparsedPublicKey::new(&ECDH_P256, key)).is_ok()
        };
        let p256dh = decode_base64(p256dh)
            .filter(is_point)
            .ok_or("The key p256dh must be an uncompressed P-256 point in base64url.")?;
        let auth = decode_base64(auth)
            .filter(|it| it.len() == AUTH_SECRET_BYTES)
            .ok_or("The secret auth must be 16 bytes in base64url.")?;
        Ok(Self { p256dh, auth })
    }

    pub fn encrypt(&self, plaintext: &[u8]) -> Result<Vec<u8>, Unspecified> {
        let mut salt = [0; 16];
        aws_lc_rs::rand::fill(&mut salt)?;
        self.encrypt_with(&PrivateKey::generate(&ECDH_P256)?, &salt, plaintext)
    }

    /// Derives the key and the nonce (RFC 8291 §3.4), and returns the header followed by the encrypted record.
    fn encrypt_with(&self, ephemeral: &PrivateKey, salt: &[u8], plaintext: &[u8]) -> Result<Vec<u8>, Unspecified> {
        let public = ephemeral.compute_public_key()?;
        let browser = UnparsedPublicKey::new(&ECDH_P256, &self.p256dh);
        let secret = agreement::agree(ephemeral, browser, Unspecified, |shared| {
            hkdf(&self.auth, shared, &[b"WebPush: info\0", &self.p256dh, public.as_ref()])
        })?;
        let key = hkdf(salt, &secret, &[b"Content-Encoding: aes128gcm\0"])?;
        let key = LessSafeKey::new(UnboundKey::new(&AES_128_GCM, &key[..AES_128_GCM.key_len()])?);
        let nonce = hkdf(salt, &secret, &[b"Content-Encoding: nonce\0"])?;
        let mut record = [plaintext, &[LAST_RECORD_DELIMITER]].concat();
        key.seal_in_place_append_tag(
            Nonce::try_assume_unique_for_key(&nonce[..NONCE_LEN])?,
            Aad::empty(),
            &mut record,
        )?;
        // The header (RFC 8188 §2.1) is the salt, the record size, and the sender's public key after its length.
        Ok([salt, &RECORD_SIZE.to_be_bytes(), &[PUBLIC_KEY_BYTES], public.as_ref(), &record].concat())
    }
}

/// HKDF-SHA-256. A shorter output is a prefix of this one.
fn hkdf(salt: &[u8], secret: &[u8], info: &[&[u8]]) -> Result<[u8; 32], Unspecified> {
    let mut output = [0; 32];
    Salt::new(HKDF_SHA256, salt).extract(secret).expand(info, HKDF_SHA256)?.fill(&mut output)?;
    Ok(output)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::providers::keys::encode_base64;

    const P256DH: &str = "BCVxsr7N_eNgVRqvHtD0zTZsEc6-VV-JvLexhqUzORcxaOzi6-AYWXvTBHm4bjyPjs7Vd8pZGH6SRpkNtoIAiw4";
    const AUTH: &str = "BTBZMqHH6r4Tts7J_aSIgg";

    #[test]
    fn example_of_rfc_8291_is_reproduced() {
        let keys = SubscriptionKeys::parse(P256DH, AUTH).unwrap();
        let scalar = decode_base64("yfWPiYE-n46HLnH0KqZOF1fJJU3MYrct3AELtAQ-oRw").unwrap();
        let ephemeral = PrivateKey::from_private_key(&ECDH_P256, &scalar).unwrap();
        let salt = decode_base64("DGv6ra1nlYgDCS1FRnbzlw").unwrap();
        let body = keys.encrypt_with(&ephemeral, &salt, b"When I grow up, I want to be a watermelon").unwrap();
        let expected = "DGv6ra1nlYgDCS1FRnbzlwAAEABBBP4z9KsN6nGRTbVYI_c7VJSPQTBtkgcy27ml\
                        mlMoZIIgDll6e3vCYLocInmYWAmS6TlzAC8wEqKK6PBru3jl7A_yl95bQpu6cVPT\
                        pK4Mqgkf1CXztLVBSt2Ks3oZwbuwXPXLWyouBWLVWGNWQexSgSxsj_Qulcy4a-fN";
        assert_eq!(encode_base64(body), expected);
        assert_eq!(keys.encrypt(&[0; PLAINTEXT_BYTES_MAX]).unwrap().len(), 4096);
    }

    #[test]
    fn point_off_the_curve_or_short_secret_is_refused() {
        assert!(SubscriptionKeys::parse(&encode_base64([4; 65]), AUTH).is_err());
        assert!(SubscriptionKeys::parse(P256DH, "AAAA").is_err());
    }
}
