//! Handles uploads (`PUT`): claims the upload slot, streams the body to the storage, and reports the outcome to the
//! router.

use std::sync::Arc;

use axum::response::{IntoResponse, Response};
use http::{StatusCode, header};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use object_store::ObjectStoreExt;
use object_store::buffered::BufWriter;
use tokio::io::AsyncWriteExt;
use tokio::sync::oneshot;
use tokio::time::timeout;
use vesta_requests::upload::{Claim, Release, Stored};
use vesta_xmpp::stanza_error::Condition;

use super::File;
use crate::admission::budgets::UPLOADS_PER_ACCOUNT;
use crate::metrics::DirectionLabel;
use crate::random;
use crate::web::error::HttpError;
use crate::web::file_store::diagnosis::Operation;
use crate::web::file_store::{Files, STALL_TIMEOUT};
use crate::web::state::{Request, WebServer};

/// How long an upload may wait for buffer space. The account's earlier uploads, which can be large, may be using it.
const BUFFER_WAIT_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(30 * 60);

pub(crate) async fn upload(web: &Arc<WebServer>, request: Request) -> Result<Response, HttpError> {
    // Run the upload in its own task, so that the upload slot is released even if the client disconnects.
    let (sender, outcome) = oneshot::channel();
    let task_web = web.clone();
    web.spawn(async move {
        let _ = sender.send(Box::pin(receive_upload(&task_web, request)).await);
    });
    outcome.await.map_err(|_| HttpError::new(StatusCode::SERVICE_UNAVAILABLE, "The server is stopping."))??;
    Ok(StatusCode::CREATED.into_response())
}

/// Verifies the URL, claims the upload slot, stores the body, and reports the outcome to the router.
async fn receive_upload(web: &WebServer, request: Request) -> Result<(), HttpError> {
    let files = web.files.as_ref().ok_or_else(HttpError::not_found)?;
    let (head, body) = request.into_parts();
    let value = |name| head.headers.get(name).and_then(|value| value.to_str().ok());
    let size = value(header::CONTENT_LENGTH).and_then(|length| length.parse::<u64>().ok());
    let size = size.ok_or_else(|| HttpError::new(StatusCode::LENGTH_REQUIRED, "The upload needs a Content-Length."))?;
    let signature = head.uri.query().unwrap_or_default();
    let file = File::resolve(web, &head.uri, Some(signature)).await.map_err(not_found_as_forbidden)?;
    let Some(_upload) = web.shared.admission.budgets.uploads.try_take(Some(file.quota_key()), 1) else {
        let text =
            format!("Too many uploads in progress (at most {UPLOADS_PER_ACCOUNT} per account, fewer under load).");
        return Err(web.over_quota_error(text));
    };
    // A random id of this `PUT`, by which the router tells its claim on the slot from another request's.
    let attempt = random::encode_hex(&random::bytes::<8>());
    let id = file.id.clone();
    let media_type = value(header::CONTENT_TYPE).map(Into::into);
    let claim = Claim { id: id.clone(), attempt: attempt.clone(), name: file.name.clone(), size, media_type };
    file.call(web, claim).await.map_err(|error| not_found_as_forbidden(error.into()))?;
    if let Err(failure) = store_file(web, files, &file, body, size).await {
        if let Err(error) = file.call(web, Release { id, attempt }).await {
            tracing::debug!(%error, "cannot release an upload slot; the client needs a new one");
        }
        return Err(failure);
    }
    report_stored(web, files, &file, Stored { id, attempt }).await
}

/// Tells the router that the file is completely stored.
async fn report_stored(web: &WebServer, files: &Files, file: &File, stored: Stored) -> Result<(), HttpError> {
    let outcome = file.call(web, stored).await;
    // If the file's metadata record has ended during the upload, its sweep may already have run, so the object is
    // deleted here. After any other error, a sweep deletes the object when the record expires.
    let has_record_ended = outcome.as_ref().is_err_and(|error| error.condition == Condition::ItemNotFound);
    if has_record_ended && let Err(error) = files.store.delete(&file.path()).await {
        tracing::warn!(%error, "cannot delete an upload whose slot has ended; the next scan retries");
    }
    outcome.map_err(|error| not_found_as_forbidden(error.into()))
}

/// For an upload, an unknown file means that the slot is invalid. Other errors stay as they are.
fn not_found_as_forbidden(failure: HttpError) -> HttpError {
    match failure {
        HttpError(StatusCode::NOT_FOUND, _) => {
            HttpError::new(StatusCode::FORBIDDEN, "The slot is invalid or has expired.")
        }
        other => other,
    }
}

/// Waits for buffer space, and writes the body to the store. After a failure, deletes the parts written so far.
async fn store_file(web: &WebServer, files: &Files, file: &File, body: Incoming, size: u64) -> Result<(), HttpError> {
    // One part is being filled while another is written.
    let buffer_bytes = size.min(2 * files.part_bytes as u64);
    let buffers = web.shared.admission.budgets.upload_buffers.take(Some(file.quota_key()), buffer_bytes);
    let Ok(_buffers) = timeout(BUFFER_WAIT_TIMEOUT, buffers).await else {
        return Err(HttpError::new(StatusCode::SERVICE_UNAVAILABLE, "Too many uploads are in progress."));
    };
    let mut writer =
        BufWriter::with_capacity(files.store.clone(), file.path(), files.part_bytes).with_max_concurrency(1);
    if let Err(failure) = copy_body(web, files, body, size, &mut writer).await {
        if let Err(error) = writer.abort().await {
            tracing::warn!(%error, "cannot delete the parts of an incomplete upload");
        }
        return Err(failure);
    }
    writer.shutdown().await.map_err(|error| files.report_failure(Operation::Write, &error))?;
    // The last check has failed but this write has succeeded, so the store may have recovered.
    if files.health.problem().is_some() {
        files.health.request_check();
    }
    Ok(())
}

/// Copies the body to `writer`. Fails if the client stalls, or if the body does not have exactly `size` bytes.
async fn copy_body(
    web: &WebServer,
    files: &Files,
    mut body: Incoming,
    size: u64,
    writer: &mut BufWriter,
) -> Result<(), HttpError> {
    let wrong_length = || HttpError::new(StatusCode::BAD_REQUEST, format!("The upload must have {size} bytes."));
    let counter = web.shared.metrics.file_bytes.get_or_create_owned(&DirectionLabel { direction: "in" });
    let mut remaining = size;
    loop {
        let frame = timeout(STALL_TIMEOUT, body.frame()).await;
        let frame = frame.map_err(|_| HttpError::new(StatusCode::REQUEST_TIMEOUT, "The upload has stalled."))?;
        let Some(frame) = frame.transpose().map_err(|_| wrong_length())? else {
            return if remaining == 0 { Ok(()) } else { Err(wrong_length()) };
        };
        let Some(bytes) = frame.data_ref() else { continue };
        remaining = remaining.checked_sub(bytes.len() as u64).ok_or_else(wrong_length)?;
        counter.inc_by(bytes.len() as u64);
        // `write_all` copies the bytes. Keeping the frame instead could keep a whole receive buffer alive for a few
        // bytes.
        writer.write_all(bytes).await.map_err(|error| files.report_failure(Operation::Write, &error))?;
    }
}
