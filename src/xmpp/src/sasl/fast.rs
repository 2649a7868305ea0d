//! FAST tokens (XEP-0484) and their `HT-SHA-256-*` mechanisms.
//!
//! ```text
//! client: authcid NUL HMAC(token, "Initiator" + channel binding)
//! server: HMAC(token, "Responder" + channel binding)
//! ```

use super::{ChannelBindingType, ChannelBindings, Hash, scram};
use crate::payload::date_time::DateTime;
use crate::{Element, Secret, ns};

/// A hashed-token mechanism, identified by its channel binding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HashedToken(pub Option<ChannelBindingType>);

impl HashedToken {
    /// All hashed-token mechanisms, strongest first.
    pub const ALL: [Self; 3] =
        [Self(Some(ChannelBindingType::TlsExporter)), Self(Some(ChannelBindingType::TlsServerEndPoint)), Self(None)];

    /// The mechanism's name.
    pub fn name(self) -> &'static str {
        match self.0 {
            Some(ChannelBindingType::TlsExporter) => "HT-SHA-256-EXPR",
            Some(ChannelBindingType::TlsServerEndPoint) => "HT-SHA-256-ENDP",
            None => "HT-SHA-256-NONE",
        }
    }

    /// The mechanism with this name.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|mechanism| mechanism.name() == name)
    }

    /// The channel binding data, or `None` if the connection lacks this mechanism's type.
    pub fn binding(self, bindings: &ChannelBindings) -> Option<&[u8]> {
        match self.0 {
            Some(kind) => bindings.data(kind),
            None => Some(&[]),
        }
    }
}

/// The client's proof that it has the token.
pub fn client_proof(token: &Secret, binding: &[u8]) -> Secret {
    // A SCRAM server signature is a plain HMAC, so it serves for both proofs.
    Secret::new(scram::server_signature(Hash::Sha256, token, &[b"Initiator", binding].concat()))
}

/// The server's proof that it has the token.
pub fn server_proof(token: &Secret, binding: &[u8]) -> Secret {
    Secret::new(scram::server_signature(Hash::Sha256, token, &[b"Responder", binding].concat()))
}

/// A FAST token as the server issues it.
#[derive(Clone, Debug)]
pub struct Token {
    /// The token's secret, as printable text.
    pub secret: Secret,
    /// When the token expires.
    pub expiry: DateTime,
}

impl Token {
    /// Writes the `<token/>`.
    pub fn to_element(&self) -> Element {
        let token = Element::new(ns::FAST, "token").with("expiry", self.expiry.to_string());
        token.with("token", String::from_utf8_lossy(self.secret.expose()))
    }

    /// Parses `<token/>`.
    pub fn parse(element: &Element) -> Option<Self> {
        Some(Self {
            secret: element.attribute("token")?.into(),
            expiry: DateTime::parse(element.attribute("expiry")?)?,
        })
    }
}
