//! Reads the keys of `secret`, `secret_file` and `key_file`. Errors never quote a key.

use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::DecodingKey;
use serde_json::Value;

use super::Config;
use crate::token::keys::{KeySet, SigningKey, public_key};
use crate::token::pem::{SUPPORTED_KEYS, parse_pem};

/// The minimum length of a shared key. One token is enough to guess a shorter key offline (RFC 7518 §3.2).
const SECRET_BYTES_MIN: usize = 32;

type Parser = fn(&str) -> Result<Vec<SigningKey>, String>;

/// Reads the keys of all three settings. An error begins with the name of the setting.
pub(super) fn read(config: &Config) -> Result<KeySet, String> {
    let mut usable = Vec::new();
    if let Some(secret) = config.secret.as_ref().filter(|secret| !secret.0.is_empty()) {
        usable.extend(parse_secrets(&secret.0).map_err(|cause| format!("secret: {cause}"))?);
    }
    usable.extend(read_file("secret_file", config.secret_file.as_deref(), parse_secrets)?);
    usable.extend(read_file("key_file", config.key_file.as_deref(), parse_key_file)?);
    Ok(KeySet { usable, ..KeySet::default() })
}

/// Reads the keys in the file that `setting` names. A setting that is absent or empty gives no keys.
fn read_file(setting: &str, path: Option<&Path>, parse: Parser) -> Result<Vec<SigningKey>, String> {
    let Some(path) = path.filter(|path| !path.as_os_str().is_empty()) else { return Ok(Vec::new()) };
    let text = vesta_common::secret::read(path).map_err(|cause| format!("{setting}: {cause}"))?;
    parse(&text).map_err(|cause| format!("{setting}: {}: {cause}", path.display()))
}

/// Parses shared keys, one per line.
fn parse_secrets(text: &str) -> Result<Vec<SigningKey>, String> {
    // Every line becomes a shared key. Public keys and comments are therefore refused, because anyone who knows such a
    // line could sign tokens with it.
    if text.contains("-----BEGIN") || text.contains("\"kty\"") {
        return Err("this is PEM or a JWK, which belongs into key_file".into());
    }
    let mut keys = Vec::new();
    for line in text.lines().map(str::trim).filter(|line| !line.is_empty()) {
        if line.starts_with('#') {
            return Err("a line begins with #; remove comments and old keys, because every line is a key".into());
        }
        keys.push(SigningKey { id: None, key: shared_key(line.as_bytes())? });
    }
    Ok(keys)
}

fn shared_key(bytes: &[u8]) -> Result<DecodingKey, String> {
    match DecodingKey::from_secret(bytes) {
        Ok(key) if bytes.len() >= SECRET_BYTES_MIN => Ok(key),
        _ => Err(format!(
            "a shared key needs at least {SECRET_BYTES_MIN} bytes on one line; create one with `openssl rand -hex 32`"
        )),
    }
}

/// Parses the contents of `key_file`, which is JSON or PEM.
fn parse_key_file(text: &str) -> Result<Vec<SigningKey>, String> {
    let keys = if text.trim_start().starts_with('{') {
        parse_jwks(text)?
    } else {
        parse_pem(text)?.into_iter().map(|key| SigningKey { id: None, key }).collect()
    };
    if keys.is_empty() {
        return Err(format!("it has no usable key as JWKS, JWK or PEM; {SUPPORTED_KEYS}"));
    }
    Ok(keys)
}

/// Parses a key set, a single JWK, or a JSON object of certificates. Encryption keys and unsupported keys are skipped.
fn parse_jwks(text: &str) -> Result<Vec<SigningKey>, String> {
    let document: Value = serde_json::from_str(text).map_err(|error| format!("invalid JSON: {error}"))?;
    if let Some(set) = KeySet::from_certificates(&document) {
        return Ok(set.usable);
    }
    // The document is a key set, or else a single JWK.
    let jwks = document["keys"].as_array().map_or(std::slice::from_ref(&document), Vec::as_slice);
    let mut keys = Vec::new();
    for jwk in jwks.iter().filter(|jwk| jwk["use"] != "enc") {
        if let Some(key) = parse_jwk(jwk)? {
            keys.push(SigningKey { id: jwk["kid"].as_str().map(str::to_owned), key });
        }
    }
    Ok(keys)
}

/// Parses one JWK. Unlike a published key set, a file may hold shared keys. Returns `None` for an unusable public key.
fn parse_jwk(jwk: &Value) -> Result<Option<DecodingKey>, String> {
    if jwk["kty"] == "oct"
        && let Some(encoded) = jwk["k"].as_str()
    {
        let bytes = URL_SAFE_NO_PAD.decode(encoded.trim_end_matches('=')).map_err(|_| "\"k\" must be base64url")?;
        return shared_key(&bytes).map(Some);
    }
    Ok(public_key(jwk))
}
