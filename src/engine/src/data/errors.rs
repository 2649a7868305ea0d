//! The errors of changes to accounts, and which stanza error the sender sees when something of ours failed. The detail goes to the log, once, here.

use vesta_xmpp::StanzaError;
use vesta_xmpp::stanza_error::{Condition, ErrorType};

use super::ports::Undecided;
use super::store::StoreError;

impl From<StoreError> for StanzaError {
    /// `wait / resource-constraint` while the database or the shard is away, `cancel / internal-server-error` for a bug.
    fn from(error: StoreError) -> Self {
        match error {
            // Nobody gets this answer: see `Ports::yield_to_next`.
            StoreError::Fenced => tracing::debug!(%error, "leadership lost; the next leader handles the stanza"),
            _ => tracing::warn!(%error, "cannot process a stanza; its sender gets an error. Check the database"),
        }
        match error {
            StoreError::Unavailable(_) | StoreError::Fenced => StanzaError::new(Condition::ResourceConstraint),
            StoreError::Broken(_) => StanzaError::new(Condition::InternalServerError),
        }
        .with_text("the server can't do this just now")
    }
}

impl From<Undecided> for StanzaError {
    /// `wait / resource-constraint`.
    fn from(error: Undecided) -> Self {
        // A router gives up only when its leadership is over, and has said why.
        tracing::debug!(%error, "leadership lost; the next leader handles the stanza");
        StanzaError::new(Condition::ResourceConstraint)
            .with_type(ErrorType::Wait)
            .with_text("the server can't do this just now")
    }
}

impl From<AccountError> for StanzaError {
    /// `conflict` for a name that is taken, `not-acceptable` for a password that can't be used (XEP-0077 §3.1),
    /// `registration-required` where there is no account.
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

/// Why an account was not made, changed or removed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AccountError {
    /// It exists.
    #[error("the account exists already")]
    Exists,
    /// It does not exist.
    #[error("there is no such account")]
    NotFound,
    /// The password can't be used: what is wrong with it.
    #[error("the password can't be used: {0}")]
    Password(String),
    /// Durable data can't be reached.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The work could not be done just now.
    #[error(transparent)]
    Undecided(#[from] Undecided),
}
