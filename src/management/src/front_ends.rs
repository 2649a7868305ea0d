//! Converts an [`Error`] to an HTTP response (RFC 9457), and a router's administration error to an [`Error`].

use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use serde_json::json;
use vesta_wire::administration::AdministrationError;

use crate::{Error, ErrorKind};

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
    let body = json!({ "type": "about:blank", "title": status.canonical_reason(), "status": status.as_u16(), "detail": detail });
    let mut response = (status, [(header::CONTENT_TYPE, "application/problem+json")], body.to_string()).into_response();
    if status == StatusCode::UNAUTHORIZED {
        response.headers_mut().insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
    }
    response
}

impl IntoResponse for Error {
    fn into_response(self) -> Response {
        problem_response(self.kind.http_status(), &self.detail)
    }
}

impl From<AdministrationError> for Error {
    fn from(error: AdministrationError) -> Self {
        let kind = match &error {
            AdministrationError::Exists => ErrorKind::Conflict,
            AdministrationError::Invalid(text) if text.argument("condition") == Some("conflict") => ErrorKind::Conflict,
            AdministrationError::NotFound(_) => ErrorKind::NotFound,
            AdministrationError::Invalid(_) => ErrorKind::Invalid,
            AdministrationError::NoLeader | AdministrationError::Unavailable(_) => ErrorKind::Unavailable,
        };
        kind.with_detail(error.to_string())
    }
}
