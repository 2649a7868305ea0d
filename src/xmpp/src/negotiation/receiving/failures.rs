//! Counts a stream's failed authentications (RFC 6120 §6.4.5), and remembers the last one for the server's log.
//!
//! Only a failure that tested a credential is a guess. slixmpp 1.8, for example, fails the channel binding of all six SCRAM mechanisms
//! before it logs in with PLAIN.

use crate::BareJid;
use crate::sasl::{SaslCondition, SaslFailure};

/// The limit on failures that tested no credential. It lets a client try every mechanism once.
const UNTESTED_FAILURES_MAX: u32 = 16;

/// A failed authentication.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct FailedAuthentication {
    /// The error that the client was sent.
    pub failure: SaslFailure,
    /// The step that failed.
    pub cause: FailureCause,
}

/// The step at which an authentication failed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum FailureCause {
    /// The client aborted, named a mechanism that is not offered, or sent an invalid message.
    #[default]
    Request,
    /// The client's channel binding was not offered or did not match.
    ChannelBinding,
    /// The driver denied the login.
    Verdict,
}

/// The failed authentications of one connection.
#[derive(Debug, Default)]
pub(super) struct Failures {
    guesses: u32,
    total: u32,
    /// The cause to record if the current attempt fails.
    pub(super) current_cause: FailureCause,
    pub(super) last: Option<FailedAuthentication>,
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

    pub(super) fn record_failure(&mut self, failure: SaslFailure) {
        self.total += 1;
        let cause = std::mem::take(&mut self.current_cause);
        self.last = Some(FailedAuthentication { failure, cause });
    }

    pub(super) fn is_limit_reached(&self, guesses_max: u32) -> bool {
        self.guesses >= guesses_max || self.total.saturating_sub(self.guesses) >= UNTESTED_FAILURES_MAX
    }
}
