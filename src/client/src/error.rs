//! The client's error type.

use std::sync::Arc;

use vesta_xmpp::negotiation::initiating::Failure;
use vesta_xmpp::payload::PayloadError;
use vesta_xmpp::scan::ScanError;
use vesta_xmpp::stream_error::StreamCondition;
use vesta_xmpp::stream_management::HandledCountTooHigh;
use vesta_xmpp::{JidError, StanzaError, StreamError};

/// An error from a client operation or its connection.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    /// The server's address could not be found.
    #[error("the server of {domain} can't be found: {reason}")]
    Lookup {
        /// The account's domain.
        domain: String,
        /// The reason that the lookup failed.
        reason: String,
    },
    /// The configured list of endpoints is empty.
    #[error("no endpoint of the server is configured")]
    NoEndpoint,
    /// No connection to the server, or TLS failed.
    #[error("no connection to {address}: {reason}")]
    Connect {
        /// The last address tried.
        address: String,
        /// The reason that the connection failed.
        reason: String,
    },
    /// The settings for TLS can't be used.
    #[error("TLS can't be set up: {0}")]
    Tls(String),
    /// Plaintext data arrived after the server's `<proceed/>`, which suggests a man-in-the-middle attack (threat T6).
    #[error("the server sent plaintext where the TLS handshake should begin")]
    DataBeforeTls,
    /// Stream negotiation or login failed.
    #[error(transparent)]
    Negotiation(#[from] Failure),
    /// The server ended the stream with an error.
    #[error(transparent)]
    Stream(#[from] StreamError),
    /// The server sent data that is not valid XMPP.
    #[error(transparent)]
    Scan(#[from] ScanError),
    /// The server acknowledged more stanzas than were sent (XEP-0198 §4).
    #[error(transparent)]
    Miscounted(#[from] HandledCountTooHigh),
    /// The server keeps sending requests without acknowledging the responses.
    #[error("the server has stopped acknowledging stanzas")]
    Unacknowledged,
    /// The connection broke.
    #[error("the connection broke: {0}")]
    Io(Arc<std::io::Error>),
    /// The server closed the connection, or the client has already ended.
    #[error("the connection is closed")]
    Closed,
    /// There is currently no connection.
    #[error("the client is not connected")]
    NotConnected,
    /// The named operation timed out.
    #[error("{0} took too long")]
    TimedOut(&'static str),
    /// More than [`PENDING_MAX`](crate::PENDING_MAX) requests are waiting for a response.
    #[error("too many requests are awaiting a response")]
    TooManyRequests,
    /// A request was answered with an error.
    #[error(transparent)]
    Refused(#[from] StanzaError),
    /// A response does not match its specification.
    #[error("the answer is malformed: {0}")]
    Malformed(String),
}

/// The category of an [`Error`]. Later releases may add categories.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum ErrorKind {
    /// The client's configuration cannot be used.
    Configuration,
    /// The server cannot be found or reached.
    Unreachable,
    /// The server refused the credentials.
    Authentication,
    /// Stream negotiation failed for another reason.
    Negotiation,
    /// The server or a peer violated the protocol, or an argument is malformed.
    Protocol,
    /// The connection is lost or closed.
    Disconnected,
    /// An operation timed out.
    TimedOut,
    /// Too many requests are waiting for a response.
    TooManyRequests,
    /// A request was answered with an error.
    Refused,
}

impl Error {
    /// The error's category.
    pub fn kind(&self) -> ErrorKind {
        match self {
            Error::NoEndpoint | Error::Tls(_) => ErrorKind::Configuration,
            Error::Lookup { .. } | Error::Connect { .. } => ErrorKind::Unreachable,
            Error::Negotiation(Failure::Authentication(_)) => ErrorKind::Authentication,
            Error::Negotiation(_) | Error::DataBeforeTls => ErrorKind::Negotiation,
            Error::Scan(_) | Error::Miscounted(_) | Error::Unacknowledged | Error::Malformed(_) => ErrorKind::Protocol,
            Error::Stream(_) | Error::Io(_) | Error::Closed | Error::NotConnected => ErrorKind::Disconnected,
            Error::TimedOut(_) => ErrorKind::TimedOut,
            Error::TooManyRequests => ErrorKind::TooManyRequests,
            Error::Refused(_) => ErrorKind::Refused,
        }
    }

    /// Whether the error is transient, so that a retry may succeed. Wrong credentials and replacement by a newer
    /// session are permanent.
    pub fn is_transient(&self) -> bool {
        match self {
            Error::Stream(error) | Error::Negotiation(Failure::Stream(error)) => !matches!(
                error.condition,
                StreamCondition::Conflict | StreamCondition::HostUnknown | StreamCondition::NotAuthorized
            ),
            Error::Negotiation(Failure::Authentication(failure)) => {
                failure.condition == vesta_xmpp::sasl::SaslCondition::TemporaryAuthFailure
            }
            Error::Negotiation(Failure::Bind(_) | Failure::Closed) => true,
            Error::Negotiation(_) | Error::Tls(_) | Error::NoEndpoint => false,
            _ => true,
        }
    }
}

impl From<std::io::Error> for Error {
    fn from(error: std::io::Error) -> Self {
        Error::Io(Arc::new(error))
    }
}

impl From<PayloadError> for Error {
    fn from(error: PayloadError) -> Self {
        Error::Malformed(error.to_string())
    }
}

impl From<JidError> for Error {
    fn from(error: JidError) -> Self {
        Error::Malformed(error.to_string())
    }
}

impl From<vesta_xmpp::element::ElementError> for Error {
    fn from(error: vesta_xmpp::element::ElementError) -> Self {
        Error::Malformed(error.to_string())
    }
}
