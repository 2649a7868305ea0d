//! Counts a stream's failed authentications (RFC 6120 §6.4.5), and remembers the last one for the server's log.
//!
//! Only a failure that tested a credential is a guess. slixmpp 1.8, for example, fails the channel binding of all six
//! SCRAM mechanisms before it logs in with PLAIN.

use crate::BareJid;
use crate::sasl::{SaslCondition, SaslFailure};

/// The limit on failures that tested no credential. It lets a client try every mechanism once.
const UNTESTED_FAILURES_MAX: u32 = 16;

/// A step of a login that the server has refused without ending the stream.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LoginFailure {
    /// The kind of failure.
    pub cause: FailureCause,
    /// English text for the operator. It can quote the client's input.
    pub description: String,
}

/// The kind of a [`LoginFailure`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum FailureCause {
    /// The client asked for something that is not offered, or sent an invalid message.
    #[default]
    Request,
    /// The client aborted the exchange.
    Aborted,
    /// The client's channel binding was not offered or did not match.
    ChannelBinding,
    /// The driver refused the credentials or the resource.
    Verdict,
}

/// The failed authentications of one connection.
#[derive(Debug, Default)]
pub(super) struct Failures {
    /// The number of credentials that were tested and rejected.
    guesses: u32,
    /// The number of failures of any cause.
    total: u32,
    /// The cause to record if the current attempt fails.
    pub(super) current_cause: FailureCause,
    pub(super) last: Option<LoginFailure>,
    /// The account that the client has named last. Nothing proves that the client owns it.
    pub(super) named_account: Option<BareJid>,
}

impl Failures {
    /// Counts a denial at once, because a client that has seen it can still abort the exchange.
    pub(super) fn record_denial(&mut self, condition: SaslCondition) {
        self.current_cause = FailureCause::Verdict;
        if !matches!(condition, SaslCondition::InvalidMechanism | SaslCondition::TemporaryAuthFailure) {
            self.guesses += 1;
        }
    }

    /// Counts a `<failure/>` that the server sends, and keeps its description for the log.
    pub(super) fn record_failure(&mut self, failure: SaslFailure) {
        self.total += 1;
        let mut cause = std::mem::take(&mut self.current_cause);
        if cause == FailureCause::Request && failure.condition == SaslCondition::Aborted {
            cause = FailureCause::Aborted;
        }
        let detail = match (failure.text, cause) {
            (Some(text), _) => format!(" ({text})"),
            (None, FailureCause::ChannelBinding) => " (the channel binding does not match)".into(),
            (None, _) => String::new(),
        };
        self.remember(cause, format!("SASL error {}{detail}", failure.condition.name()));
    }

    /// Keeps a failure for the log, without counting it.
    pub(super) fn remember(&mut self, cause: FailureCause, description: String) {
        self.last = Some(LoginFailure { cause, description });
    }

    /// Whether the stream must end because it has failed too often.
    pub(super) fn is_limit_reached(&self, guesses_max: u32) -> bool {
        let untested_failures = self.total.saturating_sub(self.guesses);
        self.guesses >= guesses_max || untested_failures >= UNTESTED_FAILURES_MAX
    }
}
