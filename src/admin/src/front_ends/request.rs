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

/// Parses a multipart form. The content of a file becomes base64.
pub(crate) async fn parse_multipart(content: bytes::Bytes, boundary: String) -> multer::Result<Vec<(String, String)>> {
    let mut parts =
        multer::Multipart::new(futures_util::stream::iter([Ok::<_, std::convert::Infallible>(content)]), boundary);
    let mut fields = Vec::new();
    while let Some(part) = parts.next_field().await? {
        let name = part.name().unwrap_or_default().to_owned();
        let is_file = part.file_name().is_some();
        let bytes = part.bytes().await?;
        let value =
            if is_file { vesta_xmpp::sasl::encode_base64(&bytes) } else { String::from_utf8_lossy(&bytes).into() };
        fields.push((name, value));
    }
    Ok(fields)
}

/// The credentials in the `Authorization` header, if it has this scheme.
pub(crate) fn credentials<'a>(headers: &'a HeaderMap, scheme: &str) -> Option<&'a str> {
    let (given, credentials) = header_text(headers, header::AUTHORIZATION).split_once(' ')?;
    given.eq_ignore_ascii_case(scheme).then(|| credentials.trim())
}

/// Reads a request's body.
pub(crate) async fn read_body(body: Body) -> crate::error::Result<bytes::Bytes> {
    let content = axum::body::to_bytes(body, 1024 * 1024).await;
    content.map_err(|_| invalid!("body-too-large", "the body is incomplete or larger than 1 MiB"))
}
