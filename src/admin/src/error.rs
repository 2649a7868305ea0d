//! Why a command has failed.

use axum::http::StatusCode;
use serde::{Deserialize, Serialize};
use vesta_engine::StoreError;
use vesta_wire::administration::AdministrationError;
use vesta_xmpp::payload::PayloadError;

/// The kinds of failure, which each front end maps to its own codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ErrorKind {
    /// The input is wrong.
    Invalid,
    /// The credentials are missing, wrong or expired.
    Unauthenticated,
    /// The caller's role or domain does not allow it.
    Forbidden,
    /// The subject does not exist.
    NotFound,
    /// The subject exists already, or its state does not allow it.
    Conflict,
    /// Too many attempts.
    Throttled,
    /// The cluster or the database cannot do it now.
    Unavailable,
}

/// A failure, with a sentence for the person who caused it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Error {
    /// Its kind.
    pub kind: ErrorKind,
    /// The cause.
    pub detail: String,
}

pub(crate) type Result<T> = std::result::Result<T, Error>;

impl ErrorKind {
    pub(crate) fn because(self, detail: impl Into<String>) -> Error {
        Error { kind: self, detail: detail.into() }
    }

    pub(crate) fn status(self) -> StatusCode {
        match self {
            ErrorKind::Invalid => StatusCode::BAD_REQUEST,
            ErrorKind::Unauthenticated => StatusCode::UNAUTHORIZED,
            ErrorKind::Forbidden => StatusCode::FORBIDDEN,
            ErrorKind::NotFound => StatusCode::NOT_FOUND,
            ErrorKind::Conflict => StatusCode::CONFLICT,
            ErrorKind::Throttled => StatusCode::TOO_MANY_REQUESTS,
            ErrorKind::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        }
    }
}

pub(crate) fn invalid(detail: impl Into<String>) -> Error {
    ErrorKind::Invalid.because(detail)
}

pub(crate) fn missing(subject: impl std::fmt::Display) -> Error {
    ErrorKind::NotFound.because(format!("there is no {subject}"))
}

/// Turns "not found" into `None`.
pub(crate) fn optional<T>(outcome: Result<T>) -> Result<Option<T>> {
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
        ErrorKind::Unavailable.because(error.to_string())
    }
}

impl From<PayloadError> for Error {
    fn from(error: PayloadError) -> Self {
        ErrorKind::Unavailable.because(format!("cannot read a module's answer: {error}"))
    }
}

impl From<AdministrationError> for Error {
    fn from(error: AdministrationError) -> Self {
        let kind = match &error {
            AdministrationError::Exists => ErrorKind::Conflict,
            AdministrationError::Invalid(text) if text.starts_with("conflict") => ErrorKind::Conflict,
            AdministrationError::NotFound(_) => ErrorKind::NotFound,
            AdministrationError::Invalid(_) => ErrorKind::Invalid,
            AdministrationError::NoLeader | AdministrationError::Unavailable(_) => ErrorKind::Unavailable,
        };
        kind.because(error.to_string())
    }
}
