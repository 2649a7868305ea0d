//! Converts an [`Error`] to an HTTP response (RFC 9457), and a router's administration error to an [`Error`].

use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use serde_json::{Value, json};
use vesta_notice::in_english;
use vesta_wire::administration::AdministrationError;

use crate::{Error, ErrorKind, coded};

impl ErrorKind {
    /// The HTTP status for this kind of error.
    pub fn http_status(self) -> StatusCode {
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

/// Builds an `application/problem+json` error response (RFC 9457).
pub fn problem_response(status: StatusCode, detail: &str) -> Response {
    problem_with(status, json!({ "detail": detail }))
}

/// Builds the response from `body`, a JSON object, after adding the standard fields of RFC 9457 to it.
fn problem_with(status: StatusCode, mut body: Value) -> Response {
    body["type"] = "about:blank".into();
    body["title"] = status.canonical_reason().into();
    body["status"] = status.as_u16().into();
    let mut response = (status, [(header::CONTENT_TYPE, "application/problem+json")], body.to_string()).into_response();
    if status == StatusCode::UNAUTHORIZED {
        response.headers_mut().insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
    }
    response
}

impl IntoResponse for Error {
    fn into_response(self) -> Response {
        coded::Error::from(self).into_response()
    }
}

impl coded::Error {
    /// The HTTP response, with another status than that of the error's kind.
    pub fn into_response_with(self, status: StatusCode) -> Response {
        let code = self.code();
        let field = self.notice.field();
        let arguments = in_english(json!(self.notice.arguments()));
        problem_with(
            status,
            json!({ "detail": self.to_string(), "code": code, "field": field, "arguments": arguments }),
        )
    }
}

impl IntoResponse for coded::Error {
    fn into_response(self) -> Response {
        let status = self.kind.http_status();
        self.into_response_with(status)
    }
}

impl From<AdministrationError> for Error {
    fn from(error: AdministrationError) -> Self {
        coded::Error::from(error).into()
    }
}

impl From<AdministrationError> for coded::Error {
    fn from(error: AdministrationError) -> Self {
        match error {
            AdministrationError::Exists => failure!(Conflict, "account-exists", "{error}").at("account"),
            AdministrationError::Invalid(notice) if notice.argument("condition") == Some("conflict") => {
                ErrorKind::Conflict.because(notice)
            }
            AdministrationError::Invalid(notice) => ErrorKind::Invalid.because(notice),
            AdministrationError::NotFound(notice) => ErrorKind::NotFound.because(notice),
            AdministrationError::NoLeader => failure!(Unavailable, "no-leader", "{error}"),
            AdministrationError::Unavailable(notice) => ErrorKind::Unavailable.because(notice),
        }
    }
}
