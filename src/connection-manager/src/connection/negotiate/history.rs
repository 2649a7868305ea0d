//! Records a stream's login attempts for the login history.
//!
//! An attempt is *pending* from the first verdict on a credential until its outcome is known. A denial, a failed bind
//! or the end of the negotiation finishes it, which writes it to the manager's buffer for the routers.

use vesta_common::logins::{LoginAttempt, LoginOutcome, SESSION_LIMIT_TEXT};
use vesta_xmpp::negotiation::receiving::FailureCause;
use vesta_xmpp::sasl::SaslCondition;
use vesta_xmpp::sasl::login::{Credential, Verdict};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::stream_error::StreamCondition;
use vesta_xmpp::{BareJid, StanzaError};

use super::{AbortReason, Negotiation};

/// The attempt that has no outcome yet.
#[derive(Debug, Default)]
pub(super) struct PendingAttempt {
    account: Option<BareJid>,
    /// Whether the attempt was delayed because of earlier failed logins.
    pub(super) was_delayed: bool,
}

/// The outcome to record if a credential is refused with `not-authorized`. A locked account gets that condition too,
/// which the router detects when it stores the attempt.
pub(super) fn outcome_if_rejected(credential: &Credential) -> LoginOutcome {
    match credential {
        Credential::Question(_) => LoginOutcome::WrongPassword,
        Credential::Token(_) | Credential::Bearer(_) => LoginOutcome::TokenRejected,
        _ => LoginOutcome::Refused,
    }
}

/// The outcome to record for a negotiation that has ended without a session.
fn outcome_of_abort(abort: &AbortReason) -> LoginOutcome {
    match abort.stream_error().map(|error| error.condition) {
        None | Some(StreamCondition::ConnectionTimeout) => LoginOutcome::Incomplete,
        Some(
            StreamCondition::ResourceConstraint
            | StreamCondition::SystemShutdown
            | StreamCondition::InternalServerError,
        ) => LoginOutcome::Unavailable,
        Some(StreamCondition::PolicyViolation) => LoginOutcome::Refused,
        Some(_) => LoginOutcome::InvalidRequest,
    }
}

impl Negotiation {
    /// Notes the account of the pending attempt. A denial also finishes the attempt, with the outcome `if_rejected` if
    /// its condition is `not-authorized`. After any other verdict the attempt stays pending.
    pub(super) fn record_verdict(&mut self, account: &BareJid, verdict: &Verdict, if_rejected: LoginOutcome) {
        let account = if let Verdict::Granted(grant) = verdict { &grant.account } else { account };
        self.pending_attempt.account = Some(account.clone());
        let Verdict::Denied(condition) = verdict else { return };
        self.finish_attempt(match condition {
            SaslCondition::NotAuthorized => if_rejected,
            SaslCondition::AccountDisabled => LoginOutcome::Disabled,
            SaslCondition::CredentialsExpired => LoginOutcome::TokenExpired,
            SaslCondition::InvalidMechanism => LoginOutcome::UnsupportedMechanism,
            SaslCondition::TemporaryAuthFailure => LoginOutcome::Unavailable,
            _ => LoginOutcome::Refused,
        });
    }

    /// Finishes the pending attempt after a router has refused the bind.
    pub(super) fn record_bind_error(&mut self, error: &StanzaError) {
        // The session limit is also a `resource-constraint` error, so only its text identifies it.
        let outcome = if error.text.as_deref() == Some(SESSION_LIMIT_TEXT) {
            LoginOutcome::SessionLimit
        } else if error.condition == Condition::ResourceConstraint {
            LoginOutcome::Unavailable
        } else {
            LoginOutcome::Refused
        };
        self.finish_attempt(outcome);
    }

    /// Finishes the pending attempt with the outcome of the whole negotiation.
    pub(super) fn record_end_of_negotiation(&mut self, outcome: &Result<(), AbortReason>) {
        // A failed bind finishes the attempt and clears its account. If a second bind succeeds, restore the account.
        if let Some(bound) = &self.bound_session {
            self.pending_attempt.account.get_or_insert_with(|| bound.session().jid.to_bare());
        }
        let Err(abort) = outcome else { return self.finish_attempt(LoginOutcome::Success) };
        match self.unrecorded_refusal(abort) {
            Some(refusal) => {
                self.pending_attempt.account = self.state_machine.named_account().cloned();
                self.finish_attempt(refusal);
            }
            None => self.finish_attempt(outcome_of_abort(abort)),
        }
    }

    /// The outcome of a refusal that has ended the login and is not in the history yet, such as that of a malformed
    /// SASL message. `None` if nothing was refused, or if a router has refused, because its answer is recorded already.
    /// A refusal from which the client recovers with another mechanism is never recorded.
    fn unrecorded_refusal(&self, abort: &AbortReason) -> Option<LoginOutcome> {
        let Some(last) = self.state_machine.last_failure() else {
            let outcome = outcome_of_abort(abort);
            // A router's refusal of the bind can end the stream. It has finished the attempt, so no account is pending.
            let is_recorded = self.is_authenticated && self.pending_attempt.account.is_none();
            let is_refusal = matches!(outcome, LoginOutcome::Refused | LoginOutcome::InvalidRequest);
            return (is_refusal && !is_recorded).then_some(outcome);
        };
        match last.cause {
            // A router's verdict is recorded already, and an exchange that the client has aborted is no refusal.
            FailureCause::Verdict | FailureCause::Aborted => None,
            FailureCause::ChannelBinding => Some(LoginOutcome::ChannelBinding),
            _ => Some(LoginOutcome::InvalidRequest),
        }
    }

    /// Writes the pending attempt to the login history, and clears it. Nothing is written if no history is kept, if the
    /// attempt has no account, or if the login is anonymous.
    fn finish_attempt(&mut self, outcome: LoginOutcome) {
        let PendingAttempt { account, was_delayed } = std::mem::take(&mut self.pending_attempt);
        let address = self.admission_guard.address;
        let method = self.state_machine.mechanism();
        if let Some(buffer) = self.shared.login_buffer.get()
            && let Some(account) = account
            && method != "ANONYMOUS"
        {
            let account = account.as_str().into();
            let method = method.into();
            buffer.record(LoginAttempt { account, address, method, outcome, was_delayed });
        }
    }
}
