//! Answers the requests that connection managers forward: limits those in progress, and adds the security headers.

use std::sync::Arc;

use axum::body::HttpBody;
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use vesta_wire::pages::{Header, Message, PageRequest, PageResponse};

use super::routes;
use super::visit::Visit;
use crate::error::{ErrorKind, Result};
use crate::state::Admin;
use crate::support::crypto::random_secret;

/// The headers of a response that does not set them itself.
const DEFAULT_HEADERS: [(&str, &str); 6] = [
    (
        "content-security-policy",
        "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'; sandbox allow-downloads",
    ),
    // The chat page has the same origin. This keeps its scripts out of an account page that they open in a window.
    ("cross-origin-opener-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
    ("referrer-policy", "same-origin"),
    ("cache-control", "no-store"),
    ("x-robots-tag", "noindex"),
];

/// Answers an encoded `PageRequest` with an encoded `PageResponse`.
pub(crate) async fn answer(admin: Arc<Admin>, request: Bytes) -> Bytes {
    let response = respond(&admin, request).await.unwrap_or_else(|error| {
        tracing::warn!(%error, "cannot answer a request for the account pages");
        PageResponse { status: 502, ..PageResponse::default() }
    });
    response.encode_to_vec().into()
}

/// Renders the requested page, or continues a download.
async fn respond(admin: &Arc<Admin>, request: Bytes) -> Result<PageResponse> {
    let request = PageRequest::decode(request).map_err(|it| ErrorKind::Invalid.because(it.to_string()))?;
    let pages = &admin.account_pages;
    // A request with a continuation key asks for the next part of a download.
    if let Some(key) = &request.continuation {
        return pages
            .downloads
            .next_part(key)
            .await
            .ok_or_else(|| invalid!("download-failed", "a download has failed or timed out"));
    }
    let visit = Visit::new(admin.clone(), request)?;
    // The request counts as in progress for as long as the permit lives.
    let permit = pages.requests.try_take(visit.limited_network(), 1);
    let response = if !admin.configuration.account_pages().is_enabled {
        (StatusCode::NOT_FOUND, "Not found.\n").into_response()
    } else if permit.is_some() {
        Box::pin(routes::respond(visit)).await
    } else {
        visit.error_page(super::error::PageError::THROTTLED)
    };
    drop(permit);
    to_first_part(admin, response).await
}

/// Converts a response for the connection manager. A body of known size is sent at once. Any other body becomes a
/// download, whose parts the manager fetches with a continuation key.
async fn to_first_part(admin: &Admin, mut response: Response) -> Result<PageResponse> {
    for (name, value) in DEFAULT_HEADERS {
        response.headers_mut().entry(name).or_insert(HeaderValue::from_static(value));
    }
    let headers = response
        .headers()
        .iter()
        .map(|(name, value)| Header { name: name.as_str().into(), value: value.as_bytes().into() })
        .collect();
    let mut part = PageResponse { status: response.status().as_u16().into(), headers, ..PageResponse::default() };
    if response.status() == StatusCode::TOO_MANY_REQUESTS {
        admin.count_page_event("throttled");
    }
    let has_known_size = response.body().size_hint().exact().is_some();
    if has_known_size {
        let body = axum::body::to_bytes(response.into_body(), vesta_wire::grpc::MESSAGE_BYTES_MAX / 2).await;
        part.body = body.map_err(|error| ErrorKind::Invalid.because(error.to_string()))?;
    } else {
        let key = random_secret()?;
        part.continuation = Some(key.clone());
        admin.router.spawn(admin.account_pages.downloads.begin(key, response));
    }
    Ok(part)
}
