//! HTTP error responses.

use axum::response::{IntoResponse, Response};
use http::StatusCode;
use vesta_xmpp::StanzaError;
use vesta_xmpp::stanza_error::Condition;

/// An HTTP error response: a status code and a human-readable message.
#[derive(Debug)]
pub(crate) struct HttpError(pub(super) StatusCode, pub(super) String);

impl HttpError {
    pub(super) fn new(status: StatusCode, text: impl Into<String>) -> Self {
        Self(status, text.into())
    }

    pub(super) fn not_found() -> Self {
        Self::new(StatusCode::NOT_FOUND, "Not found.")
    }
}

/// Maps a router's stanza error to an HTTP status.
impl From<StanzaError> for HttpError {
    fn from(error: StanzaError) -> Self {
        let status = match error.condition {
            Condition::ItemNotFound | Condition::ServiceUnavailable | Condition::JidMalformed => {
                return Self::not_found();
            }
            Condition::BadRequest | Condition::NotAcceptable => StatusCode::BAD_REQUEST,
            Condition::Conflict => StatusCode::CONFLICT,
            _ => StatusCode::SERVICE_UNAVAILABLE,
        };
        Self::new(status, error.text.unwrap_or_else(|| error.condition.name().into()))
    }
}

impl IntoResponse for HttpError {
    fn into_response(self) -> Response {
        (self.0, self.1 + "\n").into_response()
    }
}
