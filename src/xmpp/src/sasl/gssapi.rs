//! The server's messages in SASL GSSAPI (RFC 4752). The caller's Kerberos library verifies and wraps them.
//!
//! ```text
//! client: ticket                      server: its own proof, if the client asks for mutual authentication
//! client: empty, after such a proof   server: wrap(security layers on offer)
//! client: wrap(layer, authzid)        server: success
//! ```

use super::SaslCondition;
use crate::{BareJid, Secret};

/// The mechanism's registered SASL name.
pub const NAME: &str = "GSSAPI";
/// The bit that selects neither integrity nor confidentiality protection (§3.3).
const NO_SECURITY_LAYER: u8 = 1;
/// The server's offer (§3.2): no security layer, because TLS protects the stream.
pub const SECURITY_LAYER_OFFER: [u8; 4] = [NO_SECURITY_LAYER, 0, 0, 0];

/// A client's message.
#[derive(Debug)]
#[non_exhaustive]
pub struct Message {
    /// Whether the message begins a new exchange.
    pub is_first: bool,
    /// The GSS-API token.
    pub token: Secret,
}

/// The server's answer to a [`Message`].
#[derive(Debug)]
#[non_exhaustive]
pub enum Step {
    /// The exchange continues with this challenge.
    Challenge(Vec<u8>),
    /// The client has proved that it is this account's principal.
    Authenticated(BareJid),
    /// The exchange has failed.
    Failure(SaslCondition),
}

/// The authorization identity in the client's unwrapped last message, which may be empty. `None` if the message is
/// malformed or selects a security layer.
pub fn authorization_identity(message: &[u8]) -> Option<&str> {
    // The message is the chosen layer, three bytes of buffer size, and the identity. The size should be zero without a
    // layer, but it is ignored because some clients send their default.
    let [NO_SECURITY_LAYER, _, _, _, authzid @ ..] = message else { return None };
    std::str::from_utf8(authzid.strip_suffix(b"\0").unwrap_or(authzid)).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_message_must_select_no_security_layer() {
        assert_eq!(authorization_identity(b"\x01\0\0\0"), Some(""));
        assert_eq!(authorization_identity(b"\x01\x01\0\0ann\0"), Some("ann"));
        for message in [&b"\x01\0\0"[..], b"\x04\0\0\0ann", b"\x01\0\0\0\xff"] {
            assert_eq!(authorization_identity(message), None);
        }
    }
}
