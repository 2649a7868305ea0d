//! Serves downloads (`GET` and `HEAD`, with ranges). No file is served in a way that lets a browser execute it (T43).

use std::net::IpAddr;
use std::ops::Range;

use axum::body::Body;
use axum::response::{IntoResponse, Response};
use futures_util::TryStreamExt;
use http::request::Parts;
use http::{HeaderMap, Method, StatusCode, header};
use object_store::{GetOptions, GetResult};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use vesta_common::pool::Permit;
use vesta_requests::upload::{Download, Get};

use super::File;
use crate::metrics::DirectionLabel;
use crate::web::error::HttpError;
use crate::web::file_store::Files;
use crate::web::file_store::diagnosis::{Operation, is_missing_object};
use crate::web::state::WebServer;

/// The media types that browsers may display. All others are downloads.
const INLINE_MEDIA_TYPES: &[&str] = &[
    "audio/aac",
    "audio/flac",
    "audio/mp4",
    "audio/mpeg",
    "audio/ogg",
    "audio/wav",
    "audio/webm",
    "image/avif",
    "image/gif",
    "image/jpeg",
    "image/png",
    "image/webp",
    "text/plain",
    "video/mp4",
    "video/ogg",
    "video/quicktime",
    "video/webm",
];

/// Serves the file that the URL names, or the requested range of it, once a router has authorized the download.
pub(crate) async fn download(web: &WebServer, client: IpAddr, request: Parts) -> Result<Response, HttpError> {
    let files = web.files.as_ref().ok_or_else(HttpError::not_found)?;
    let admission = &web.shared.admission;
    let permit = admission.budgets.downloads.try_take(admission.quota_key(client), 1);
    let permit = permit.ok_or_else(|| web.over_quota_error("Too many downloads are in progress from this address."))?;
    // Only the URL of an upload is signed.
    let signature = None;
    let file = File::resolve(web, &request.uri, signature).await?;
    let Download { size, media_type } = file.call(web, Get { id: file.id.clone(), name: file.name.clone() }).await?;
    let Ok(part) = requested_range(&request.headers, size) else {
        return Ok(
            (StatusCode::RANGE_NOT_SATISFIABLE, [(header::CONTENT_RANGE, format!("bytes */{size}"))]).into_response()
        );
    };
    let body = if request.method == Method::HEAD {
        Body::empty()
    } else {
        let options = GetOptions { range: part.clone().map(Into::into), ..GetOptions::default() };
        let object = files.store.get_opts(&file.path(), options).await;
        let object = object.map_err(|error| report_read_failure(files, &file, &error))?;
        stream_object(web, object, permit)
    };
    Ok(file_response(&file, media_type.as_deref().unwrap_or_default(), size, part, body))
}

/// Logs why a file cannot be read, and returns the response for the client.
fn report_read_failure(files: &Files, file: &File, error: &object_store::Error) -> HttpError {
    if !is_missing_object(error) {
        return files.report_failure(Operation::Read, error);
    }
    tracing::warn!(
        id = file.id,
        "an uploaded file is missing from the store; check its lifecycle rules, and that all managers share it"
    );
    files.health.request_check();
    HttpError::not_found()
}

/// A response body that streams `object`, and counts its bytes in the metrics.
fn stream_object(web: &WebServer, object: GetResult, permit: Permit<IpAddr>) -> Body {
    let content = object.into_stream().inspect_err(|error| {
        tracing::warn!(problem = %Operation::Read.explain(error), "the file store has interrupted a download");
    });
    let counter = web.shared.metrics.file_bytes.get_or_create_owned(&DirectionLabel { direction: "out" });
    Body::from_stream(content.inspect_ok(move |bytes| {
        // The stream owns the permit, so the download counts against the quota until its body is dropped.
        let _permit_guard = &permit;
        counter.inc_by(bytes.len() as u64);
    }))
}

/// Adds the status and the headers to `body`, which is `part` of a file of `size` bytes, or else the whole file.
fn file_response(file: &File, declared_type: &str, size: u64, part: Option<Range<u64>>, body: Body) -> Response {
    let (media_type, disposition) = content_headers(declared_type);
    let name = utf8_percent_encode(&file.name, NON_ALPHANUMERIC);
    let headers = [
        (header::CONTENT_TYPE, media_type),
        (header::CONTENT_DISPOSITION, &format!("{disposition}; filename*=UTF-8''{name}")),
        (header::CONTENT_LENGTH, &part.as_ref().map_or(size, |part| part.end - part.start).to_string()),
        (header::CONTENT_SECURITY_POLICY, "default-src 'none'; frame-ancestors 'none'; sandbox"),
        (header::ACCEPT_RANGES, "bytes"),
        (header::CACHE_CONTROL, "private, max-age=86400, immutable"),
    ];
    let range = part.map(|part| [(header::CONTENT_RANGE, format!("bytes {}-{}/{size}", part.start, part.end - 1))]);
    let status = if range.is_some() { StatusCode::PARTIAL_CONTENT } else { StatusCode::OK };
    (status, range, headers, body).into_response()
}

/// The `Content-Type` and the `Content-Disposition` for a declared media type.
fn content_headers(declared: &str) -> (&'static str, &'static str) {
    let essence = declared.split(';').next().unwrap_or_default().trim();
    match INLINE_MEDIA_TYPES.iter().find(|safe| safe.eq_ignore_ascii_case(essence)) {
        Some(&"text/plain") => ("text/plain; charset=utf-8", "inline"),
        Some(safe) => (safe, "inline"),
        None => ("application/octet-stream", "attachment"),
    }
}

/// Parses the `Range` header. `None` means the whole file. A malformed header and one with several ranges are ignored
/// (RFC 9110 §14.2). An error means that a file of `size` bytes cannot satisfy the range.
fn requested_range(headers: &HeaderMap, size: u64) -> Result<Option<Range<u64>>, impl std::error::Error + use<>> {
    let text = headers.get(header::RANGE).and_then(|value| value.to_str().ok());
    let parsed = text.and_then(|text| http_range_header::parse_range_header(text).ok());
    let Some(single_range) = parsed.filter(|parsed| parsed.len() == 1) else { return Ok(None) };
    single_range.validate(size).map(|ranges| {
        // The header's ranges include their last byte, whereas a `Range` excludes its end.
        let range = ranges.first()?;
        Some(*range.start()..range.end() + 1)
    })
}
