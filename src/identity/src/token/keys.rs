//! Reads a provider's signing keys (RFC 7517), each on its own, so that an unusable key does not affect the others.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::DecodingKey;
use serde_json::Value;

use super::pem::parse_pem;

const RSA_BITS_MIN: usize = 2048;

#[derive(Debug)]
pub(crate) struct SigningKey {
    pub(crate) id: Option<String>,
    pub(crate) key: DecodingKey,
}

#[derive(Debug, Default)]
pub(crate) struct KeySet {
    pub(crate) usable: Vec<SigningKey>,
    /// The ids of signing keys that are malformed or of an unsupported type.
    pub(crate) skipped: Vec<String>,
}

impl KeySet {
    /// Reads a JSON Web Key Set, without the keys that are meant for encryption.
    pub(crate) fn parse(document: &Value) -> Self {
        let mut set = Self::default();
        for jwk in document["keys"].as_array().into_iter().flatten().filter(|jwk| jwk["use"] != "enc") {
            set.add(jwk["kid"].as_str(), public_key(jwk));
        }
        set
    }

    /// Reads an object that maps key ids to PEM, as Firebase publishes it. `None` for any other document.
    pub(crate) fn from_certificates(document: &Value) -> Option<Self> {
        let mut set = Self::default();
        for (id, text) in document.as_object().filter(|it| !it.is_empty())? {
            let pem = text.as_str().filter(|it| it.contains("-----BEGIN"))?;
            // Further certificates are the first one's chain.
            let first_key = parse_pem(pem).ok().and_then(|keys| keys.into_iter().next());
            set.add(Some(id), first_key);
        }
        Some(set)
    }

    fn add(&mut self, id: Option<&str>, key: Option<DecodingKey>) {
        match key {
            Some(key) => self.usable.push(SigningKey { id: id.map(str::to_owned), key }),
            None => self.skipped.push(id.unwrap_or_default().to_owned()),
        }
    }
}

/// Reads one JSON Web Key. `None` if it is malformed, too weak or of an unsupported type.
///
/// Tolerates base64 padding, and the leading zero that Java's `BigInteger` adds to a modulus (RFC 7518 §6.3.1.1).
pub(crate) fn public_key(jwk: &Value) -> Option<DecodingKey> {
    let text = |name: &str| jwk[name].as_str().map(|it| it.trim_end_matches('='));
    let integer = |name: &str| {
        let decoded = URL_SAFE_NO_PAD.decode(text(name)?).ok()?;
        let bytes = Vec::from_iter(decoded.into_iter().skip_while(|byte| *byte == 0));
        (!bytes.is_empty()).then_some(bytes)
    };
    match (text("kty")?, text("crv")) {
        ("RSA", _) => {
            let modulus = integer("n").filter(|bytes| bytes.len() * 8 >= RSA_BITS_MIN)?;
            Some(DecodingKey::from_rsa_raw_components(&modulus, &integer("e")?))
        }
        ("EC", Some("P-256" | "P-384")) => DecodingKey::from_ec_components(text("x")?, text("y")?).ok(),
        ("OKP", Some("Ed25519")) => DecodingKey::from_ed_components(text("x")?).ok(),
        _ => None,
    }
}
