//! Errors of account changes, and the conversion of internal errors to stanza errors. The conversion logs the details
//! of the error, so callers need not log them again.

use vesta_xmpp::StanzaError;
use vesta_xmpp::stanza_error::{Condition, ErrorType};

use super::ports::OutcomeUnknown;
use super::store::StoreError;

impl From<StoreError> for StanzaError {
    /// `wait / resource-constraint` while the database or the shard is unavailable, `cancel / internal-server-error`
    /// for a bug.
    fn from(error: StoreError) -> Self {
        match error {
            // The sender never gets this error, because the next leader handles the stanza
            // (`StorePorts::yield_to_next`).
            StoreError::Fenced => tracing::debug!(%error, "leadership lost; the next leader handles the stanza"),
            _ => tracing::warn!(%error, "cannot process a stanza; its sender gets an error. Check the database"),
        }
        let condition = match error {
            StoreError::Unavailable(_) | StoreError::Fenced => Condition::ResourceConstraint,
            StoreError::Broken(_) => Condition::InternalServerError,
        };
        StanzaError::new(condition).with_text("The server is temporarily unavailable.")
    }
}

impl From<OutcomeUnknown> for StanzaError {
    /// `wait / resource-constraint`.
    fn from(error: OutcomeUnknown) -> Self {
        // A router fails only when it has lost leadership, and it has already logged the reason.
        tracing::debug!(%error, "leadership lost; the next leader handles the stanza");
        StanzaError::new(Condition::ResourceConstraint)
            .with_type(ErrorType::Wait)
            .with_text("The server is temporarily unavailable.")
    }
}

impl From<AccountError> for StanzaError {
    /// `conflict` for a name that is taken, `not-acceptable` for an unusable password (XEP-0077 §3.1),
    /// `registration-required` if the account does not exist.
    fn from(error: AccountError) -> Self {
        match error {
            AccountError::Exists => Condition::Conflict.into(),
            AccountError::NotFound => Condition::RegistrationRequired.into(),
            AccountError::Password(_) => StanzaError::new(Condition::NotAcceptable).with_text(error.to_string()),
            AccountError::Store(error) => error.into(),
            AccountError::Undecided(error) => error.into(),
        }
    }
}

/// Why an account could not be created, changed or removed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AccountError {
    /// The account already exists.
    #[error("the account exists already")]
    Exists,
    /// The account does not exist.
    #[error("there is no such account")]
    NotFound,
    /// The password is unusable, for the given reason.
    #[error("the password can't be used: {0}")]
    Password(String),
    /// The store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The operation's outcome is unknown, for example because the shard has no leader or no quorum.
    #[error(transparent)]
    Undecided(#[from] OutcomeUnknown),
}
