//! Which devices the client encrypts for, and accepts messages from.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::OmemoError;
use super::crypto::Key;

/// A device's public identity key. Clients show it as 64 hexadecimal digits, which are the same in both versions.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fingerprint(pub(super) Key);

impl fmt::Display for Fingerprint {
    /// Writes eight groups of eight digits.
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&Vec::from_iter(self.0.0.chunks(4).map(hex::encode)).join(" "))
    }
}

impl fmt::Debug for Fingerprint {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, formatter)
    }
}

impl FromStr for Fingerprint {
    type Err = OmemoError;

    /// Ignores the spaces, hyphens and colons with which clients group the digits.
    fn from_str(text: &str) -> Result<Self, OmemoError> {
        let digits = text.replace(|it: char| it.is_whitespace() || it == '-' || it == ':', "");
        Key::try_from(digits).map(Self).map_err(|_| OmemoError::Malformed("a fingerprint has 64 hexadecimal digits"))
    }
}

/// How the client treats a device that it has not seen before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum TrustPolicy {
    /// Trusts an account's new devices until one of its fingerprints is [verified](DeviceTrust::Verified). Until then,
    /// a server that adds a device of its own can read along.
    BlindUntilVerified,
    /// Trusts only verified fingerprints.
    Manual,
}

/// The trust in one fingerprint.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum DeviceTrust {
    /// Not trusted, until the application decides.
    Undecided,
    /// Trusted by [`TrustPolicy::BlindUntilVerified`].
    Blind,
    /// Trusted, because the application has compared the fingerprint.
    Verified,
    /// Never trusted.
    Distrusted,
}

impl TrustPolicy {
    pub(super) fn accepts(self, trust: DeviceTrust) -> bool {
        trust == DeviceTrust::Verified || (trust == DeviceTrust::Blind && self == Self::BlindUntilVerified)
    }
}
