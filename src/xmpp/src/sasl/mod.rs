//! SASL (RFC 6120 §6): client and server state machines for PLAIN (RFC 4616) and SCRAM (RFC 5802, 7677) with channel
//! binding.
//!
//! The server's state machine never holds a SCRAM verifier. It sends [`CredentialQuery`]s to the session routers, which
//! hold the verifiers, and continues with the [`CredentialAnswer`]s. The connection manager, which faces the Internet,
//! therefore learns neither StoredKey nor ServerKey. [`login`] extends those queries to [`bearer`] tokens, [`fast`]
//! tokens, certificates and guests.

pub mod bearer;
pub mod client;
pub mod failure;
pub mod fast;
pub mod gssapi;
pub mod login;
mod message;
pub mod scram;
pub mod server;
#[cfg(test)]
pub(crate) mod tests;

use crate::names::named_enum;
use crate::{BareJid, Secret};
pub use failure::{SaslCondition, SaslFailure};
pub use message::{PASSWORD_BYTES_MAX, decode_base64, encode_base64, prepare_password};

/// The hash function of a SCRAM mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Hash {
    /// SCRAM-SHA-1 (RFC 5802).
    Sha1,
    /// SCRAM-SHA-256 (RFC 7677).
    Sha256,
    /// SCRAM-SHA-512.
    Sha512,
}

/// A password-based SASL mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Mechanism {
    /// PLAIN (RFC 4616). Only ever offered inside TLS.
    Plain,
    /// A SCRAM mechanism (RFC 5802).
    Scram {
        /// The hash function.
        hash: Hash,
        /// Whether the channel is bound: the `-PLUS` variant.
        plus: bool,
    },
}

impl Mechanism {
    /// Every mechanism, strongest first: channel-bound before unbound, longer hashes before shorter ones, and PLAIN
    /// last.
    pub const ALL: &[Mechanism] = &[
        Mechanism::Scram { hash: Hash::Sha512, plus: true },
        Mechanism::Scram { hash: Hash::Sha256, plus: true },
        Mechanism::Scram { hash: Hash::Sha1, plus: true },
        Mechanism::Scram { hash: Hash::Sha512, plus: false },
        Mechanism::Scram { hash: Hash::Sha256, plus: false },
        Mechanism::Scram { hash: Hash::Sha1, plus: false },
        Mechanism::Plain,
    ];

    /// The mechanisms that never reveal the password to the server: all but PLAIN.
    pub const ALL_SCRAM: &[Mechanism] = {
        let (scram, _plain) = Self::ALL.split_at(Self::ALL.len() - 1);
        scram
    };

    /// The registered name.
    pub fn name(self) -> &'static str {
        match self {
            Mechanism::Plain => "PLAIN",
            Mechanism::Scram { hash: Hash::Sha1, plus: false } => "SCRAM-SHA-1",
            Mechanism::Scram { hash: Hash::Sha1, plus: true } => "SCRAM-SHA-1-PLUS",
            Mechanism::Scram { hash: Hash::Sha256, plus: false } => "SCRAM-SHA-256",
            Mechanism::Scram { hash: Hash::Sha256, plus: true } => "SCRAM-SHA-256-PLUS",
            Mechanism::Scram { hash: Hash::Sha512, plus: false } => "SCRAM-SHA-512",
            Mechanism::Scram { hash: Hash::Sha512, plus: true } => "SCRAM-SHA-512-PLUS",
        }
    }

    /// The mechanism with this registered name.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|mechanism| mechanism.name() == name)
    }

    /// Whether this is a `-PLUS` variant.
    pub fn is_plus(self) -> bool {
        matches!(self, Mechanism::Scram { plus: true, .. })
    }
}

named_enum! {
    /// A type of channel binding. The stronger one comes first.
    ChannelBindingType {
        /// `tls-exporter` (RFC 9266), which requires TLS 1.3.
        TlsExporter = "tls-exporter",
        /// RFC 5929 §4: hash of the server's certificate.
        TlsServerEndPoint = "tls-server-end-point",
    }
}

/// The channel binding data of one TLS connection. Empty without TLS.
#[derive(Clone, Debug, Default)]
pub struct ChannelBindings {
    /// 32 bytes of keying material (RFC 9266 §2).
    pub tls_exporter: Option<Vec<u8>>,
    /// The hash of the server's certificate (RFC 5929 §4.1).
    pub tls_server_end_point: Option<Vec<u8>>,
}

impl ChannelBindings {
    /// The channel binding data of the given type.
    pub fn data(&self, kind: ChannelBindingType) -> Option<&[u8]> {
        match kind {
            ChannelBindingType::TlsExporter => self.tls_exporter.as_deref(),
            ChannelBindingType::TlsServerEndPoint => self.tls_server_end_point.as_deref(),
        }
    }

    /// The types for which data is available, strongest first.
    pub fn types(&self) -> impl Iterator<Item = ChannelBindingType> + '_ {
        ChannelBindingType::ALL.iter().copied().filter(|&kind| self.data(kind).is_some())
    }

    /// Whether the connection has no channel binding data of any type.
    pub fn is_empty(&self) -> bool {
        self.types().next().is_none()
    }
}

/// A request from the server's SASL state machine to the node that holds the SCRAM verifiers. The account's JID is
/// already prepared.
#[derive(Clone, Debug)]
pub enum CredentialQuery {
    /// Requests the salt and iteration count for a SCRAM exchange. An unknown account is answered like a known one
    /// (threat T14).
    Salt {
        /// The account that wants to authenticate.
        account: BareJid,
        /// The mechanism's hash function.
        hash: Hash,
    },
    /// Asks whether a SCRAM proof is valid (RFC 5802 §3).
    Proof {
        /// The account that wants to authenticate.
        account: BareJid,
        /// The mechanism's hash function.
        hash: Hash,
        /// SCRAM's AuthMessage, which the proof signs.
        auth_message: Vec<u8>,
        /// SCRAM's ClientProof.
        proof: Secret,
    },
    /// Asks whether a password is correct.
    Password {
        /// The account that wants to authenticate.
        account: BareJid,
        /// The password, prepared by OpaqueString (RFC 8265).
        password: Secret,
    },
}

impl CredentialQuery {
    /// The kind of credential check: `salt`, `proof` or `password`.
    pub fn name(&self) -> &'static str {
        match self {
            CredentialQuery::Salt { .. } => "salt",
            CredentialQuery::Proof { .. } => "proof",
            CredentialQuery::Password { .. } => "password",
        }
    }

    /// The account that wants to authenticate.
    pub fn account(&self) -> &BareJid {
        match self {
            CredentialQuery::Salt { account, .. }
            | CredentialQuery::Proof { account, .. }
            | CredentialQuery::Password { account, .. } => account,
        }
    }
}

/// The answer to a [`CredentialQuery`].
#[derive(Clone, Debug)]
pub enum CredentialAnswer {
    /// The answer to [`CredentialQuery::Salt`].
    Salt {
        /// The account's salt.
        salt: Vec<u8>,
        /// The iteration count.
        iterations: u32,
    },
    /// The answer to [`CredentialQuery::Proof`] or [`CredentialQuery::Password`] if the credentials are correct.
    Accepted {
        /// ServerSignature, empty for PLAIN.
        server_signature: Vec<u8>,
    },
    /// The credentials are wrong, the account is disabled, or the store is unavailable.
    Denied(SaslCondition),
}

/// The former name of [`CredentialQuery`].
#[deprecated(note = "renamed to `CredentialQuery`")]
pub use CredentialQuery as Question;

/// The former name of [`CredentialAnswer`].
#[deprecated(note = "renamed to `CredentialAnswer`")]
pub use CredentialAnswer as Answer;
