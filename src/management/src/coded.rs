//! The error of a command as a value with a stable code. The plain [`Error`](crate::Error) has only a text, and `?`
//! converts either way.
//!
//! The plain error and `StanzaError` are released types with only public fields, so they cannot gain a code. A shard's
//! handler therefore passes the notice of a refusal to `Context::explain`.

use serde::{Deserialize, Serialize};
use vesta_engine::StoreError;
pub use vesta_notice::{Notice, notice};
use vesta_xmpp::StanzaError;
use vesta_xmpp::payload::PayloadError;

use crate::error::Error as PlainError;
pub use crate::error::ErrorKind;

/// A failed command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Encoding", into = "Encoding")]
pub struct Error {
    /// The category of the failure.
    pub kind: ErrorKind,
    /// The cause.
    pub notice: Notice,
}

/// A command's outcome.
pub type Result<T> = std::result::Result<T, Error>;

/// An [`Error`] of the given kind. The other arguments are those of [`notice!`].
#[macro_export]
macro_rules! failure {
    ($kind:ident, $($notice:tt)*) => { $crate::ErrorKind::$kind.because($crate::coded::notice!($($notice)*)) };
}

/// An [`ErrorKind::Invalid`] error, for wrong input.
#[macro_export]
macro_rules! invalid {
    ($($notice:tt)*) => { $crate::failure!(Invalid, $($notice)*) };
}

/// An [`ErrorKind::NotFound`] error.
#[macro_export]
macro_rules! not_found {
    ($($notice:tt)*) => { $crate::failure!(NotFound, $($notice)*) };
}

/// A successful result that is [`Done`](crate::types::Done).
#[macro_export]
macro_rules! done {
    ($($notice:tt)*) => { Ok($crate::types::Done::from($crate::coded::notice!($($notice)*))) };
}

impl ErrorKind {
    /// A failure of this kind.
    pub fn because(self, notice: impl Into<Notice>) -> Error {
        Error { kind: self, notice: notice.into() }
    }
}

impl Error {
    /// The notice's code, or else the name of the kind.
    pub fn code(&self) -> &str {
        self.notice.code().unwrap_or(match self.kind {
            ErrorKind::Invalid => "invalid",
            ErrorKind::Unauthenticated => "unauthenticated",
            ErrorKind::Forbidden => "forbidden",
            ErrorKind::NotFound => "not-found",
            ErrorKind::Conflict => "conflict",
            ErrorKind::Throttled => "throttled",
            ErrorKind::Unavailable => "unavailable",
        })
    }

    /// Names the input field that the error is about.
    pub fn at(self, field: &str) -> Self {
        self.kind.because(self.notice.at(field))
    }
}

/// The error for a domain that is no virtual host.
pub fn no_domain(domain: impl std::fmt::Display) -> Error {
    not_found!("domain-not-found", "there is no domain {domain}", domain)
}

/// The error for an account that does not exist.
pub fn no_account(account: impl std::fmt::Display) -> Error {
    not_found!("account-not-found", "there is no account {account}", account)
}

/// The error for a shard's response that cannot be decoded.
pub fn unreadable_response(cause: impl std::fmt::Display) -> Error {
    failure!(Unavailable, "response-unreadable", "cannot read a module's answer: {cause}", cause)
}

/// Turns "not found" into `None`.
pub fn none_if_not_found<T>(outcome: Result<T>) -> Result<Option<T>> {
    match outcome {
        Ok(value) => Ok(Some(value)),
        Err(error) if error.kind == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

impl std::fmt::Display for Error {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.notice.fmt(formatter)
    }
}

impl std::error::Error for Error {}

/// The serialized form of an `Error`: the JSON of a plain error, plus `notice`. Earlier releases ignore that field when
/// they read an error, and omit it when they write one.
#[derive(Serialize, Deserialize)]
struct Encoding {
    kind: ErrorKind,
    detail: String,
    notice: Option<Notice>,
}

impl From<Encoding> for Error {
    fn from(encoding: Encoding) -> Self {
        encoding.kind.because(encoding.notice.unwrap_or_else(|| encoding.detail.into()))
    }
}

impl From<Error> for Encoding {
    fn from(error: Error) -> Self {
        Self { kind: error.kind, detail: error.to_string(), notice: Some(error.notice) }
    }
}

impl From<PlainError> for Error {
    fn from(error: PlainError) -> Self {
        error.kind.because(error.detail)
    }
}

impl From<Error> for PlainError {
    fn from(error: Error) -> Self {
        Self { kind: error.kind, detail: error.notice.into() }
    }
}

impl From<Error> for StanzaError {
    fn from(error: Error) -> Self {
        PlainError::from(error).into()
    }
}

impl From<StoreError> for Error {
    fn from(cause: StoreError) -> Self {
        failure!(Unavailable, "database-failed", "{rest}", rest = cause.to_string())
    }
}

impl From<PayloadError> for Error {
    fn from(cause: PayloadError) -> Self {
        unreadable_response(cause)
    }
}
