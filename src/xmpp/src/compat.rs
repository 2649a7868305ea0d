//! The former names of released methods and associated constants, kept as deprecated aliases.

#![allow(clippy::missing_errors_doc)]

#[cfg(feature = "sasl")]
use crate::negotiation::initiating::Initiating;
#[cfg(feature = "sasl")]
use crate::negotiation::initiating::Resumption;
#[cfg(feature = "sasl")]
use crate::negotiation::receiving::{Action, Event, Input, Output, Receiving, TlsProperties};
use crate::payload::archive::{Metadata, Preferences, Query};
use crate::payload::muc::user::User;
use crate::payload::stanza_id::{OriginId, StanzaId};
#[cfg(feature = "sasl")]
use crate::sasl::login::Credential;
#[cfg(feature = "sasl")]
use crate::sasl::{Hash, Mechanism, client::Exchange, scram::SaltedPassword};
use crate::scan::{Limits, ScanError, Scanner};
#[cfg(feature = "sasl")]
use crate::stream_error::StreamCondition;
use crate::{BareJid, DedupKey, Element, Envelope, Flags, Jid, StanzaType};

impl Flags {
    /// The former name of [`Self::SERVER_ASSERTED`].
    #[deprecated(note = "renamed to `SERVER_ASSERTED`")]
    pub const ASSERTED: Flags = Self::SERVER_ASSERTED;

    /// The former name of [`Self::VISIBLE_CONTENT`].
    #[deprecated(note = "renamed to `VISIBLE_CONTENT`")]
    pub const CONTENT: Flags = Self::VISIBLE_CONTENT;

    /// The former name of [`Self::SESSION_COPY`].
    #[deprecated(note = "renamed to `SESSION_COPY`")]
    pub const COPY: Flags = Self::SESSION_COPY;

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
    /// The former name of [`Self::sender_bare_jid`].
    #[deprecated(note = "renamed to `sender_bare_jid`")]
    pub fn from_bare(&self) -> Option<BareJid> {
        self.sender_bare_jid()
    }

    /// The former name of [`Self::estimated_size`].
    #[deprecated(note = "renamed to `estimated_size`")]
    pub fn weight(&self) -> usize {
        self.estimated_size()
    }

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
    /// The former name of [`Self::with_resumption`].
    #[deprecated(note = "renamed to `with_resumption`")]
    #[must_use]
    pub fn resuming(self, resumption: Option<Resumption>) -> Self {
        self.with_resumption(resumption)
    }

    /// The former name of [`Self::salted_password`].
    #[deprecated(note = "renamed to `salted_password`")]
    pub fn salted(&self) -> Option<&SaltedPassword> {
        self.salted_password()
    }

    /// The former name of [`Initiating::with_salted_password`].
    #[deprecated(note = "renamed to `with_salted_password`")]
    #[must_use]
    pub fn knowing(self, salted: Option<SaltedPassword>) -> Self {
        self.with_salted_password(salted)
    }
}

#[cfg(feature = "sasl")]
impl Exchange {
    /// The former name of [`Exchange::with_cached_password`].
    #[deprecated(note = "renamed to `with_cached_password`")]
    #[must_use]
    pub fn knowing(self, salted: Option<SaltedPassword>) -> Self {
        self.with_cached_password(salted)
    }
}

impl StanzaType {
    /// The former name of [`Self::element_name`].
    #[deprecated(note = "renamed to `element_name`")]
    pub fn element(self) -> &'static str {
        self.element_name()
    }
}

#[cfg(feature = "sasl")]
impl Receiving {
    /// [`Self::step`] for a driver that supports only the default login policy, and answers [`Action::Ask`].
    #[deprecated(note = "use `step`")]
    pub fn handle(&mut self, event: Event, random: &mut dyn FnMut(&mut [u8])) -> Vec<Action> {
        self.step(Input::Event(event), random).into_iter().map(output_to_action).collect()
    }

    /// The former name of [`Self::set_tls_properties`].
    #[deprecated(note = "renamed to `set_tls_properties`")]
    pub fn set_channel(&mut self, channel: TlsProperties) {
        self.set_tls_properties(channel);
    }

    /// The former name of [`Self::exclude_scram_hashes`].
    #[deprecated(note = "renamed to `exclude_scram_hashes`")]
    pub fn limit_scram(&mut self, unusable: Vec<Hash>) {
        self.exclude_scram_hashes(unusable);
    }
}

/// Converts an output for [`Receiving::handle`]. An output that such a driver cannot serve fails the stream.
#[cfg(feature = "sasl")]
fn output_to_action(output: Output) -> Action {
    match output {
        Output::Action(action) => action,
        Output::Verify(attempt) if let Credential::Question(question) = attempt.credential.clone() => {
            Action::Ask(question)
        }
        _ => Action::Fail(StreamCondition::InternalServerError.into()),
    }
}

impl Query {
    /// The former name of [`Self::filter_form`].
    #[deprecated(note = "renamed to `filter_form`")]
    pub fn form() -> Element {
        Self::filter_form()
    }
}

impl User {
    /// The former name of [`Self::from_stanza`].
    #[deprecated(note = "renamed to `from_stanza`")]
    pub fn of(stanza: &Element) -> Option<Self> {
        Self::from_stanza(stanza)
    }
}

impl StanzaId {
    /// The former name of [`Self::from_stanza`].
    #[deprecated(note = "renamed to `from_stanza`")]
    pub fn of(stanza: &Element, by: &str) -> Option<Self> {
        Self::from_stanza(stanza, by)
    }
}

impl OriginId {
    /// The former name of [`Self::from_stanza`].
    #[deprecated(note = "renamed to `from_stanza`")]
    pub fn of(stanza: &Envelope) -> Option<Self> {
        Self::from_stanza(stanza)
    }
}

#[cfg(feature = "sasl")]
impl Mechanism {
    /// The former name of [`Self::ALL_SCRAM`].
    #[deprecated(note = "renamed to `ALL_SCRAM`")]
    pub const WITHOUT_PASSWORD: &[Mechanism] = Self::ALL_SCRAM;
}

#[cfg(feature = "sasl")]
impl Hash {
    /// The former name of [`Self::compute_digest`].
    #[deprecated(note = "renamed to `compute_digest`")]
    pub fn of(self, bytes: &[u8]) -> Vec<u8> {
        self.compute_digest(bytes)
    }
}
