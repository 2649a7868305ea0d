//! Parses a JWT, and verifies its signature and lifetime.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::{Algorithm, AlgorithmFamily, DecodingKey, Validation};
use serde_json::Value;

use super::keys::KeySet;
use super::{Failure, refusal_error};

/// The tolerated difference between clocks.
pub(crate) const LEEWAY_SECONDS: u64 = 10;

/// A JWT. Parsing verifies nothing.
pub(crate) struct Jwt<'a> {
    text: &'a str,
    pub(crate) header: Value,
    pub(crate) claims: Value,
}

impl<'a> Jwt<'a> {
    /// Returns `None` for an opaque token, which may contain dots too.
    pub(crate) fn parse(text: &'a str) -> Option<Self> {
        let object = |part: &str| {
            let json = URL_SAFE_NO_PAD.decode(part.trim_end_matches('=')).ok()?;
            serde_json::from_slice::<Value>(&json).ok().filter(Value::is_object)
        };
        let [header, claims, _signature] = Vec::from_iter(text.splitn(4, '.'))[..] else { return None };
        Some(Self { text, header: object(header)?, claims: object(claims)? })
    }

    /// The signature's algorithm, which must be a public-key algorithm. The library does not support `none`.
    pub(crate) fn algorithm(&self) -> Result<Algorithm, Failure> {
        let name = &self.header["alg"];
        let algorithm = name.as_str().and_then(|name| name.parse::<Algorithm>().ok());
        algorithm.filter(|it| !AlgorithmFamily::Hmac.algorithms().contains(it)).ok_or_else(|| {
            refusal_error(format!("the token's algorithm {name} is not supported; choose RS256 at the provider"))
        })
    }

    /// The keys that may have signed the token. A key fits only its own family of algorithms, so a public key is never
    /// an HMAC secret.
    fn candidates<'k>(&'k self, algorithm: Algorithm, keys: &'k KeySet) -> impl Iterator<Item = &'k DecodingKey> {
        let id = self.header["kid"].as_str();
        // The ids are compared only if both the token and the key have one.
        let named = keys.usable.iter().filter(move |key| id.is_none() || key.id.is_none() || key.id.as_deref() == id);
        named.map(|it| &it.key).filter(move |key| key.family().algorithms().contains(&algorithm))
    }

    /// Whether one of the keys has signed the token, whatever its claims.
    pub(crate) fn is_signed_by(&self, algorithm: Algorithm, keys: &KeySet) -> bool {
        let (message, signature) = self.text.trim_end_matches('=').rsplit_once('.').unwrap_or_default();
        self.candidates(algorithm, keys)
            .any(|key| matches!(jsonwebtoken::crypto::verify(signature, message.as_bytes(), key, algorithm), Ok(true)))
    }

    /// Whether one of the keys has signed the token. Fails if one has, but the token is not valid now.
    pub(crate) fn verify(&self, algorithm: Algorithm, keys: &KeySet) -> Result<bool, Failure> {
        let mut validation = Validation::new(algorithm);
        validation.set_required_spec_claims(&["exp", "iss"]);
        validation.leeway = LEEWAY_SECONDS;
        validation.validate_nbf = true;
        // The caller checks the audience, in the same way as for introspected tokens.
        validation.validate_aud = false;
        for key in self.candidates(algorithm, keys) {
            let Err(error) = jsonwebtoken::decode::<Value>(self.text, key, &validation) else { return Ok(true) };
            let reason: String = match error.kind() {
                ErrorKind::ExpiredSignature => "the token has expired; get a new one, or check the clocks".into(),
                ErrorKind::ImmatureSignature => "the token is not valid yet; check the clocks".into(),
                ErrorKind::MissingRequiredClaim(name) => {
                    format!("the token lacks the claim {name:?}; add it at the provider")
                }
                // This key does not verify the token, but another one may.
                _ => continue,
            };
            return Err(Failure::Refused(reason));
        }
        Ok(false)
    }
}
