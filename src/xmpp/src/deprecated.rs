//! The former names of released methods and associated constants, kept as deprecated aliases.

#![allow(clippy::missing_errors_doc)]

#[cfg(feature = "sasl")]
use crate::negotiation::initiating::Initiating;
use crate::payload::archive::{Metadata, Preferences};
#[cfg(feature = "sasl")]
use crate::sasl::{client::Exchange, scram::Salted};
use crate::scan::{Limits, ScanError, Scanner};
use crate::{DedupKey, Element, Envelope, Flags, Jid};

impl Flags {
    /// The former name of [`Flags::MAYBE_DELIVERED`].
    #[deprecated(note = "renamed to `MAYBE_DELIVERED`")]
    pub const AGAIN: Self = Self::MAYBE_DELIVERED;

    /// The former name of [`Flags::MAYBE_APPLIED`].
    #[deprecated(note = "renamed to `MAYBE_APPLIED`")]
    pub const REPEATED: Self = Self::MAYBE_APPLIED;

    /// The former name of [`Flags::JOIN_RESPONSE`].
    #[deprecated(note = "renamed to `JOIN_RESPONSE`")]
    pub const WELCOME: Self = Self::JOIN_RESPONSE;

    /// The former name of [`Flags::REORDERED`].
    #[deprecated(note = "renamed to `REORDERED`")]
    pub const OVERTAKEN: Self = Self::REORDERED;
}

impl Envelope {
    /// The former name of [`Envelope::unstored_dedup_key`].
    #[deprecated(note = "renamed to `unstored_dedup_key`")]
    pub fn unlogged(&self) -> Option<DedupKey> {
        self.unstored_dedup_key()
    }

    /// The former name of [`Envelope::can_be_deduplicated`].
    #[deprecated(note = "renamed to `can_be_deduplicated`")]
    pub fn is_recognisable(&self) -> bool {
        self.can_be_deduplicated()
    }

    /// The former name of [`Envelope::is_ephemeral`].
    #[deprecated(note = "renamed to `is_ephemeral`")]
    pub fn is_fleeting(&self) -> bool {
        self.is_ephemeral()
    }

    /// The former name of [`Envelope::write_standalone`].
    #[deprecated(note = "renamed to `write_standalone`")]
    pub fn write_alone(&self, out: &mut Vec<u8>) {
        self.write_standalone(out)
    }

    /// The former name of [`Envelope::account_stored_id`].
    #[deprecated(note = "renamed to `account_stored_id`")]
    pub fn logged_by_account(&self) -> u64 {
        self.account_stored_id()
    }

    /// The former name of [`Envelope::read_standalone`].
    #[deprecated(note = "renamed to `read_standalone`")]
    pub fn read_alone(bytes: &[u8]) -> Result<Self, ScanError> {
        Self::read_standalone(bytes)
    }

    /// The former name of [`Envelope::strip_server_asserted`].
    #[deprecated(note = "renamed to `strip_server_asserted`")]
    pub fn take_out_asserted(&mut self, is_ours: impl Fn(&Jid) -> bool) -> Result<usize, ScanError> {
        self.strip_server_asserted(is_ours)
    }

    /// The former name of [`Envelope::strip_impersonations`].
    #[deprecated(note = "renamed to `strip_impersonations`")]
    pub fn take_out_impersonations(&mut self, is_ours: impl Fn(&Jid) -> bool) -> Result<usize, ScanError> {
        self.strip_impersonations(is_ours)
    }
}

impl Limits {
    /// The former name of [`Limits::REPARSE`].
    #[deprecated(note = "renamed to `REPARSE`")]
    pub const PASSED_ON: Self = Self::REPARSE;
}

impl Scanner {
    /// The former name of [`Scanner::is_buffering`].
    #[deprecated(note = "renamed to `is_buffering`")]
    pub fn is_gathering(&self) -> bool {
        self.is_buffering()
    }
}

impl Metadata {
    /// The former name of [`Metadata::request`].
    #[deprecated(note = "renamed to `request`")]
    pub fn question() -> Element {
        Self::request()
    }
}

impl Preferences {
    /// The former name of [`Preferences::request`].
    #[deprecated(note = "renamed to `request`")]
    pub fn question() -> Element {
        Self::request()
    }
}

#[cfg(feature = "sasl")]
impl Initiating {
    /// The former name of [`Initiating::with_salted_password`].
    #[deprecated(note = "renamed to `with_salted_password`")]
    #[must_use]
    pub fn knowing(self, salted: Option<Salted>) -> Self {
        self.with_salted_password(salted)
    }
}

#[cfg(feature = "sasl")]
impl Exchange {
    /// The former name of [`Exchange::with_cached_password`].
    #[deprecated(note = "renamed to `with_cached_password`")]
    #[must_use]
    pub fn knowing(self, salted: Option<Salted>) -> Self {
        self.with_cached_password(salted)
    }
}
