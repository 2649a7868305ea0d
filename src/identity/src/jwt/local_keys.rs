//! Reads the keys of `secret`, `secret_file` and `key_file`. Errors never quote a key.

use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::DecodingKey;
use serde_json::Value;

use super::Config;
use crate::token::keys::{KeySet, SigningKey, public_key};
use crate::token::pem::{SUPPORTED_KEYS, parse_pem};

/// One token is enough to guess a shorter key offline (RFC 7518 §3.2).
const SECRET_BYTES_MIN: usize = 32;

type Parser = fn(&str) -> Result<Vec<SigningKey>, String>;

pub(super) fn read(config: &Config) -> Result<KeySet, String> {
    let mut usable = Vec::new();
    if let Some(secret) = config.secret.as_ref().filter(|secret| !secret.0.is_empty()) {
        usable.extend(parse_secrets(&secret.0).map_err(|cause| format!("secret: {cause}"))?);
    }
    usable.extend(read_file("secret_file", config.secret_file.as_deref(), parse_secrets)?);
    usable.extend(read_file("key_file", config.key_file.as_deref(), parse_key_file)?);
    Ok(KeySet { usable, ..KeySet::default() })
}

fn read_file(setting: &str, path: Option<&Path>, parse: Parser) -> Result<Vec<SigningKey>, String> {
    let Some(path) = path.filter(|path| !path.as_os_str().is_empty()) else { return Ok(Vec::new()) };
    let text = vesta_common::secret::read(path).map_err(|cause| format!("{setting}: {cause}"))?;
    parse(&text).map_err(|cause| format!("{setting}: {}: {cause}", path.display()))
}

fn parse_secrets(text: &str) -> Result<Vec<SigningKey>, String> {
    // Anyone who knows a public key, or a comment, could otherwise sign tokens with it.
    if text.contains("-----BEGIN") || text.contains("\"kty\"") {
        return Err("this is PEM or a JWK, which belongs into key_file".into());
    }
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
    let key = |line: &str| {
        if line.starts_with('#') {
            Err("a line begins with #; remove comments and old keys, because every line is a key".into())
        } else {
            shared_key(line.as_bytes()).map(|key| SigningKey { id: None, key })
        }
    };
    lines.map(key).collect()
}

fn shared_key(bytes: &[u8]) -> Result<DecodingKey, String> {
    match DecodingKey::from_secret(bytes) {
        Ok(key) if bytes.len() >= SECRET_BYTES_MIN => Ok(key),
        _ => Err(format!(
            "a shared key needs at least {SECRET_BYTES_MIN} bytes on one line; create one with `openssl rand -hex 32`"
        )),
    }
}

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

/// Unlike a published key set, a file may hold shared keys.
fn parse_jwks(text: &str) -> Result<Vec<SigningKey>, String> {
    let document: Value = serde_json::from_str(text).map_err(|error| format!("invalid JSON: {error}"))?;
    if let Some(set) = KeySet::from_certificates(&document) {
        return Ok(set.usable);
    }
    // The document is a key set, or else a single JWK.
    let jwks = document["keys"].as_array().map_or(std::slice::from_ref(&document), Vec::as_slice);
    let mut keys = Vec::new();
    for jwk in jwks.iter().filter(|jwk| jwk["use"] != "enc") {
        let key = match jwk["k"].as_str() {
            Some(encoded) if jwk["kty"] == "oct" => {
                let bytes =
                    URL_SAFE_NO_PAD.decode(encoded.trim_end_matches('=')).map_err(|_| "\"k\" must be base64url")?;
                Some(shared_key(&bytes)?)
            }
            _ => public_key(jwk),
        };
        if let Some(key) = key {
            keys.push(SigningKey { id: jwk["kid"].as_str().map(str::to_owned), key });
        }
    }
    Ok(keys)
}
