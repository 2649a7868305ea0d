//! The messages of OAUTHBEARER (RFC 7628).

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;

use super::SaslCondition;
use super::message::unescape_name;
use crate::Secret;

/// The mechanism's registered SASL name.
pub const NAME: &str = "OAUTHBEARER";
/// The client's response to an error challenge (§3.2.3).
pub const ERROR_RESPONSE: &[u8] = b"\x01";

/// The client's first message (§3.1).
#[derive(Clone, Debug)]
pub struct Request {
    /// The authorization identity, if the client names one.
    pub authzid: Option<String>,
    /// The bearer token. A client sends an empty token to discover where to obtain one.
    pub token: Secret,
}

impl Request {
    /// Parses the message.
    ///
    /// # Errors
    /// Returns `malformed-request` if the message is not a valid OAUTHBEARER request.
    pub fn parse(message: &[u8]) -> Result<Self, SaslCondition> {
        Self::parse_fields(message).ok_or(SaslCondition::MalformedRequest)
    }

    /// Reads the GS2 header and the pair `auth=Bearer TOKEN`. The byte 0x01 ends the header and each pair.
    fn parse_fields(message: &[u8]) -> Option<Self> {
        let (header, pairs) = std::str::from_utf8(message).ok()?.split_once('\x01')?;
        let after_binding_flag = header.strip_prefix("n,").or_else(|| header.strip_prefix("y,"))?;
        let authzid = match after_binding_flag.strip_suffix(',').unwrap_or(after_binding_flag) {
            "" => None,
            field => Some(unescape_name(field.strip_prefix("a=")?)?),
        };
        let value = pairs.split('\x01').find_map(|pair| pair.strip_prefix("auth="))?.trim();
        let (scheme, token) = value.split_once(' ').unwrap_or((value, ""));
        let is_known_scheme = scheme.is_empty() || scheme.eq_ignore_ascii_case("bearer");
        if !is_known_scheme {
            return None;
        }
        Some(Self { authzid, token: token.trim().into() })
    }

    /// Serializes the client's initial response.
    pub fn to_bytes(&self) -> Vec<u8> {
        let authzid = self.authzid.as_ref().map(|name| format!("a={}", super::message::escape_name(name)));
        [b"n,", authzid.unwrap_or_default().as_bytes(), b",\x01auth=Bearer ", self.token.expose(), b"\x01\x01"].concat()
    }
}

/// Whether a password begins with the header of a JWT (RFC 7519). The rest is not checked, so that a truncated or
/// carelessly pasted token is not mistaken for a password.
pub fn is_jwt(password: &Secret) -> bool {
    const ALGORITHM_KEY: &[u8] = b"\"alg\"";
    let Ok(text) = std::str::from_utf8(password.expose()) else { return false };
    let token = text.trim_start().trim_start_matches("Bearer ");
    let Some((encoded_header, _)) = token.split_once('.') else { return false };
    let Ok(header) = URL_SAFE_NO_PAD.decode(encoded_header.trim_end_matches('=')) else { return false };
    let is_json_object = header.trim_ascii_start().starts_with(b"{");
    let names_algorithm = header.windows(ALGORITHM_KEY.len()).any(|window| window == ALGORITHM_KEY);
    is_json_object && names_algorithm
}

/// Like [`prepare_password`](super::prepare_password), but also accepts a JWT that is too long for a password.
pub(crate) fn prepare_password_or_jwt(password: &Secret) -> Option<Secret> {
    match super::prepare_password(password) {
        Some(prepared) => Some(prepared),
        None if is_jwt(password) => Some(password.clone()),
        None => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tells_tokens_from_passwords() {
        for token in ["eyJhbGciOiJIUzI1NiJ9.e30.c2ln", "Bearer eyJhbGciOiJIUzI1NiJ9.e3", " eyJhbGciOiJub25lIn0=.e30.\n"]
        {
            assert!(is_jwt(&token.into()), "{token}");
        }
        for password in ["", "correct.horse.battery", "eyJ.e.e", "e30.e30.e30"] {
            assert!(!is_jwt(&password.into()), "{password}");
        }
    }

    #[test]
    fn parses_the_forms_that_clients_send() {
        for (message, authzid, token) in [
            ("n,a=ann@example.com,\x01host=example.com\x01auth=Bearer abc=\x01\x01", Some("ann@example.com"), "abc="),
            ("n,,\x01auth=bearer abc\x01\x01", None, "abc"),
            ("n,\x01auth=Bearer abc\x01\x01", None, "abc"),
            ("n,,\x01auth=\x01\x01", None, ""),
        ] {
            let request = Request::parse(message.as_bytes()).unwrap();
            assert_eq!((request.authzid.as_deref(), request.token.expose()), (authzid, token.as_bytes()));
        }
        for message in [
            "",
            "n,,",
            "n,,\x01host=a\x01\x01",
            "p=tls-exporter,,\x01auth=Bearer a\x01\x01",
            "n,,\x01auth=Basic a\x01\x01",
        ] {
            assert!(Request::parse(message.as_bytes()).is_err(), "{message:?}");
        }
    }
}
