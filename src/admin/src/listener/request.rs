//! Reads the parts of an HTTP request, for the console and the REST APIs.

use std::net::IpAddr;

use axum::body::Body;
use axum::http::{HeaderMap, header};

/// The IP address of the client that sent a request.
#[derive(Clone, Copy)]
pub(crate) struct ClientAddress(pub(crate) IpAddr);

/// Returns a header's value, or an empty string if it is missing or not ASCII.
pub(crate) fn header_text(headers: &HeaderMap, name: header::HeaderName) -> &str {
    headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

/// Parses a query string or a URL-encoded form into name-value pairs.
pub(crate) fn parse_urlencoded(encoded: &[u8]) -> Vec<(String, String)> {
    url::form_urlencoded::parse(encoded).into_owned().collect()
}

/// The credentials in the `Authorization` header, if it has this scheme.
pub(crate) fn credentials<'a>(headers: &'a HeaderMap, scheme: &str) -> Option<&'a str> {
    let (given, credentials) = header_text(headers, header::AUTHORIZATION).split_once(' ')?;
    given.eq_ignore_ascii_case(scheme).then(|| credentials.trim())
}

/// Reads a request's body.
pub(crate) async fn read_body(body: Body) -> crate::error::Result<bytes::Bytes> {
    axum::body::to_bytes(body, 1024 * 1024)
        .await
        .map_err(|_| crate::error::invalid_input("the body is incomplete or larger than 1 MiB"))
}
