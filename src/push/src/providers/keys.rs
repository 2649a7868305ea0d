//! Reads signing keys, and signs JSON Web Tokens with them. No error contains a secret.

use std::path::Path;

use aws_lc_rs::agreement::{self, ECDH_P256};
use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair, RSA_PKCS1_SHA256, RsaKeyPair};
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject;
use serde_json::{Value, json};
use vesta_common::secret::{self, Hidden};

use crate::push::{Action, Failure};

/// An app's secret for one provider, not yet parsed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Credentials {
    pub(super) secret: Hidden,
    pub(super) key_id: Option<String>,
    /// The configuration key that supplied the secret, for errors.
    pub(super) source: String,
}

impl Credentials {
    /// Reads the secret from the one of `KEY`, `KEY_file` and `KEY_variable` that is set.
    pub(super) fn read(
        key: &str,
        value: Option<&Hidden>,
        file: Option<&Path>,
        variable: Option<&str>,
    ) -> Result<Self, String> {
        let (source, secret) = match (value, file, variable) {
            (Some(value), None, None) => (key.to_owned(), Ok(value.0.clone())),
            // The operator has put the key where the file's name belongs. A read error would print it.
            (None, Some(file), None) if file.to_string_lossy().contains("PRIVATE KEY") => {
                return Err(format!("{key}_file: set a file's name; the key itself belongs in {key}"));
            }
            (None, Some(file), None) => (format!("{key}_file"), secret::read(file)),
            (None, None, Some(name)) => (
                format!("{key}_variable"),
                std::env::var(name).map_err(|_| "the environment has no such variable".into()),
            ),
            _ => return Err(format!("{key}_file: set exactly one of {key}_file, {key}_variable and {key}")),
        };
        let secret = secret.map_err(|reason| format!("{source}: {reason}"))?;
        Ok(Self { secret: Hidden(secret.trim_start_matches('\u{feff}').into()), key_id: None, source })
    }
}

pub(super) enum SigningKey {
    Es256(EcdsaKeyPair),
    Rs256(RsaKeyPair),
}

impl SigningKey {
    /// Parses a P-256 key: PKCS #8 or SEC 1 in PEM, or the bare scalar in base64url that Web Push libraries generate.
    pub fn es256(text: &str) -> Option<Self> {
        let algorithm = &ECDSA_P256_SHA256_FIXED_SIGNING;
        if let Some(der) = parse_pem(text) {
            return EcdsaKeyPair::from_private_key_der(algorithm, der.secret_der()).ok().map(Self::Es256);
        }
        let scalar = decode_base64(text)?;
        let public = agreement::PrivateKey::from_private_key(&ECDH_P256, &scalar).ok()?.compute_public_key().ok()?;
        EcdsaKeyPair::from_private_key_and_public_key(algorithm, &scalar, public.as_ref()).ok().map(Self::Es256)
    }

    pub fn rs256(pem: &str) -> Option<Self> {
        let der = parse_pem(pem)?;
        RsaKeyPair::from_pkcs8(der.secret_der())
            .or_else(|_| RsaKeyPair::from_der(der.secret_der()))
            .ok()
            .map(Self::Rs256)
    }

    pub fn public_key(&self) -> String {
        match self {
            Self::Es256(pair) => encode_base64(pair.public_key()),
            Self::Rs256(pair) => encode_base64(pair.public_key()),
        }
    }

    pub fn sign_jwt(&self, key_id: Option<&str>, claims: &Value) -> Result<String, Failure> {
        let algorithm = if matches!(self, Self::Es256(_)) { "ES256" } else { "RS256" };
        let mut header = json!({ "typ": "JWT", "alg": algorithm });
        if let Some(key_id) = key_id {
            header["kid"] = key_id.into();
        }
        let input = format!("{}.{}", encode_base64(header.to_string()), encode_base64(claims.to_string()));
        let random = SystemRandom::new();
        let signature = match self {
            Self::Es256(pair) => pair.sign(&random, input.as_bytes()).map(encode_base64),
            Self::Rs256(pair) => {
                let mut signature = vec![0; pair.public_modulus_len()];
                pair.sign(&RSA_PKCS1_SHA256, &random, input.as_bytes(), &mut signature)
                    .map(|()| encode_base64(signature))
            }
        };
        let signature = signature.map_err(|_| Action::Discard.because("cannot sign with the app's key"))?;
        Ok(format!("{input}.{signature}"))
    }
}

/// Parses a private key in PEM. Also accepts indented lines, and spaces or `\n` for line breaks, as is common in
/// environment variables.
fn parse_pem(text: &str) -> Option<PrivateKeyDer<'static>> {
    let to_line = |part: &str| {
        if part.starts_with("BEGIN ") || part.starts_with("END ") {
            format!("-----{part}-----")
        } else {
            part.split_whitespace().collect()
        }
    };
    let unescaped = text.replace("\\n", "\n");
    let lines: Vec<String> = unescaped.split("-----").map(to_line).collect();
    PrivateKeyDer::from_pem_slice(lines.join("\n").as_bytes()).ok()
}

pub(super) fn encode_base64(bytes: impl AsRef<[u8]>) -> String {
    BASE64_URL_SAFE_NO_PAD.encode(bytes)
}

/// Decodes either alphabet, with or without padding.
pub(super) fn decode_base64(text: &str) -> Option<Vec<u8>> {
    BASE64_URL_SAFE_NO_PAD.decode(text.trim().trim_end_matches('=').replace('+', "-").replace('/', "_")).ok()
}

#[cfg(test)]
mod tests {
    use aws_lc_rs::encoding::{AsBigEndian, AsDer};
    use base64::prelude::BASE64_STANDARD;

    use super::*;

    #[test]
    fn every_common_form_of_a_key_is_read() {
        let pair = EcdsaKeyPair::generate(&ECDSA_P256_SHA256_FIXED_SIGNING).unwrap();
        let pem = |label: &str, der: &[u8]| {
            format!("-----BEGIN {label}-----\n{}\n-----END {label}-----", BASE64_STANDARD.encode(der))
        };
        let pkcs8 = pem("PRIVATE KEY", pair.to_pkcs8v1().unwrap().as_ref());
        let sec1 = pem("EC PRIVATE KEY", pair.private_key().as_der().unwrap().as_ref());
        for text in [
            pkcs8.replace('\n', " "),
            format!("{pkcs8:?}"),
            pkcs8.replace('\n', "\r\n  "),
            pkcs8.replace('\n', "\\n"),
            format!("{}\n{sec1}", pem("EC PARAMETERS", b"curve")),
            encode_base64(pair.private_key().as_be_bytes().unwrap().as_ref()),
        ] {
            assert_eq!(SigningKey::es256(&text).unwrap().public_key(), encode_base64(pair.public_key()));
        }
        assert!(SigningKey::es256(&encode_base64(pair.public_key())).is_none());
        assert!(SigningKey::rs256(&pkcs8).is_none());
    }
}
