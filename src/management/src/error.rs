//! The kinds of failure, and the error without a code. Built-in commands return [`crate::coded::Error`].

use serde::{Deserialize, Serialize};
use vesta_engine::StoreError;
use vesta_xmpp::StanzaError;
use vesta_xmpp::payload::PayloadError;
use vesta_xmpp::stanza_error::Condition;

/// The kinds of failure, which each front end maps to its own codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ErrorKind {
    /// The input is wrong.
    Invalid,
    /// The credentials are missing, wrong or expired.
    Unauthenticated,
    /// The caller's role or domain does not allow the command.
    Forbidden,
    /// The command's target does not exist.
    NotFound,
    /// The command's target exists already, or its state does not allow the command.
    Conflict,
    /// Too many attempts.
    Throttled,
    /// The cluster or the database is temporarily unavailable.
    Unavailable,
}

/// A failed command, with an explanation for the caller.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Error {
    /// The category of the failure.
    pub kind: ErrorKind,
    /// The human-readable explanation.
    pub detail: String,
}

/// A command's outcome.
pub type Result<T> = std::result::Result<T, Error>;

impl ErrorKind {
    /// A failure of this kind.
    pub fn with_detail(self, detail: impl Into<String>) -> Error {
        Error { kind: self, detail: detail.into() }
    }
}

/// An [`ErrorKind::Invalid`] error, for wrong input.
pub fn invalid_input(detail: impl Into<String>) -> Error {
    ErrorKind::Invalid.with_detail(detail)
}

/// An [`ErrorKind::NotFound`] error with the text "there is no `subject`".
pub fn not_found_error(subject: impl std::fmt::Display) -> Error {
    ErrorKind::NotFound.with_detail(format!("there is no {subject}"))
}

/// Turns "not found" into `None`.
pub fn none_if_not_found<T>(outcome: Result<T>) -> Result<Option<T>> {
    match outcome {
        Err(Error { kind: ErrorKind::NotFound, .. }) => Ok(None),
        outcome => outcome.map(Some),
    }
}

impl std::fmt::Display for Error {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str(&self.detail)
    }
}

impl std::error::Error for Error {}

impl From<StoreError> for Error {
    fn from(error: StoreError) -> Self {
        ErrorKind::Unavailable.with_detail(error.to_string())
    }
}

impl From<PayloadError> for Error {
    fn from(error: PayloadError) -> Self {
        ErrorKind::Unavailable.with_detail(format!("cannot read a module's answer: {error}"))
    }
}

impl From<Error> for StanzaError {
    fn from(error: Error) -> Self {
        let condition = match error.kind {
            ErrorKind::Invalid => Condition::BadRequest,
            ErrorKind::Unauthenticated | ErrorKind::Forbidden => Condition::Forbidden,
            ErrorKind::NotFound => Condition::ItemNotFound,
            ErrorKind::Conflict => Condition::Conflict,
            ErrorKind::Throttled | ErrorKind::Unavailable => Condition::ResourceConstraint,
        };
        StanzaError::new(condition).with_text(error.detail)
    }
}
