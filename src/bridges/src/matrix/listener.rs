//! The application service's HTTP listener.

use std::sync::Arc;

use aws_lc_rs::constant_time::verify_slices_are_equal;
use axum::body::{Body, to_bytes};
use axum::extract::{Path, Request, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post, put};
use axum::{Json, Router};
use reqwest::Method;
use serde_json::{Value, json};

use super::{Service, sign};
use crate::link::{DropReason, Origin};
use crate::xmpp::XmppHandle;

/// The largest transaction body: enough for 100 Matrix events of the maximum size, with their previous content.
const TRANSACTION_BYTES_MAX: usize = 32 << 20;
const FILE_NAME_BYTES_MAX: usize = 200;
/// The media types that a browser may display inline instead of downloading.
const INLINE_MEDIA_TYPES: [&str; 6] = ["image/png", "image/jpeg", "image/gif", "image/webp", "audio/", "video/"];

type SharedState = State<(Arc<Service>, Arc<XmppHandle>)>;

/// The event in which a file was shared.
pub(super) struct FileEvent {
    pub(super) room: String,
    pub(super) event: String,
}

/// The parts of a file's URL. The links of release 0.1.3 and earlier have no room and event.
#[derive(serde::Deserialize)]
struct MediaPath {
    signature: String,
    room: Option<String>,
    event: Option<String>,
    server: String,
    id: String,
}

/// The text that a link's signature covers.
fn media_purpose(server: &str, id: &str, shared_in: Option<&FileEvent>) -> String {
    match shared_in {
        Some(FileEvent { room, event }) => format!("shared media {}", json!([server, id, room, event])),
        None => format!("media {server}/{id}"),
    }
}

pub(super) fn routes(service: Arc<Service>, xmpp: Arc<XmppHandle>) -> Router {
    Router::new()
        .route("/_matrix/app/v1/transactions/{id}", put(handle_transaction))
        .route("/_matrix/app/v1/ping", post(handle_transaction))
        .route("/media/{signature}/{server}/{id}/{name}", get(serve_media))
        .route("/media/{signature}/{room}/{event}/{server}/{id}/{name}", get(serve_media))
        .fallback(async || error_response(StatusCode::NOT_FOUND, "M_NOT_FOUND"))
        .with_state((service, xmpp))
}

fn error_response(status: StatusCode, code: &str) -> Response {
    (status, Json(json!({ "errcode": code }))).into_response()
}

impl Service {
    fn is_valid_signature(&self, purpose: &str, given: &[u8]) -> bool {
        verify_slices_are_equal(sign(&self.signing_key, purpose).as_bytes(), given).is_ok()
    }

    /// Returns a signed URL through which anyone can fetch one file, until its event is redacted. The homeserver's own
    /// media URLs require a login.
    pub(super) fn media_url(&self, server: &str, id: &str, name: &str, shared_in: &FileEvent) -> Option<String> {
        let base_url = self.config.public_url.clone().unwrap_or_else(|| self.config.callback_url());
        let mut url = url::Url::parse(&base_url).ok()?;
        // A name that consists of dots would change the URL's path.
        let name = vesta_common::text::truncated(name, FILE_NAME_BYTES_MAX);
        let name = if name.trim_matches('.').is_empty() { "file" } else { name };
        let signature = sign(&self.signing_key, &media_purpose(server, id, Some(shared_in)));
        let FileEvent { room, event } = shared_in;
        let path = ["media", &signature, room, event, server, id, name];
        url.path_segments_mut().ok()?.pop_if_empty().extend(path);
        Some(url.into())
    }
}

/// Handles a transaction from the homeserver. Responds only after the XMPP server has confirmed its events, so the
/// homeserver retries until then.
async fn handle_transaction(State((service, xmpp)): SharedState, request: Request) -> Response {
    let token = request.headers().get(header::AUTHORIZATION).and_then(|it| it.as_bytes().strip_prefix(b"Bearer "));
    if !token.is_some_and(|token| service.is_valid_signature("hs_token", token)) {
        return error_response(StatusCode::FORBIDDEN, "M_FORBIDDEN");
    }
    let Ok(body) = to_bytes(request.into_body(), TRANSACTION_BYTES_MAX).await else {
        return error_response(StatusCode::PAYLOAD_TOO_LARGE, "M_TOO_LARGE");
    };
    // Parse each event separately, so that one malformed event does not block the others permanently.
    #[derive(serde::Deserialize)]
    struct Transaction {
        #[serde(default)]
        events: Vec<ruma_common::serde::Raw<Value>>,
    }
    let Ok(Transaction { events }) = serde_json::from_slice(&body) else {
        return error_response(StatusCode::BAD_REQUEST, "M_NOT_JSON");
    };
    let is_ping = events.is_empty();
    for event in events {
        match serde_json::from_str(event.json().get()) {
            Ok(event) => service.on_event(&xmpp, event).await,
            Err(_) => {
                xmpp.drop_message(&Origin::remote(None, None), DropReason::Malformed, "a Matrix event cannot be read")
            }
        }
    }
    if !is_ping {
        xmpp.flush().await;
    }
    Json(json!({})).into_response()
}

/// Serves a URL from `media_url` by streaming the file from the homeserver.
async fn serve_media(
    State((service, _)): SharedState,
    Path(MediaPath { signature, room, event, server, id }): Path<MediaPath>,
) -> Response {
    let shared_in = room.zip(event).map(|(room, event)| FileEvent { room, event });
    if !service.is_valid_signature(&media_purpose(&server, &id, shared_in.as_ref()), signature.as_bytes()) {
        return error_response(StatusCode::NOT_FOUND, "M_NOT_FOUND");
    }
    if let Some(FileEvent { room, event }) = &shared_in
        && service.is_redacted(room, event).await == Some(true)
    {
        return error_response(StatusCode::NOT_FOUND, "M_NOT_FOUND");
    }
    let download = async {
        let request =
            service.api.request(Method::GET, &["client", "v1", "media", "download", &server, &id], &[]).ok()?;
        request.send().await.ok()
    };
    let Some(response) = download.await.filter(|it| it.status().is_success()) else {
        return error_response(StatusCode::BAD_GATEWAY, "M_UNKNOWN");
    };
    let kind = response
        .headers()
        .get(header::CONTENT_TYPE)
        .and_then(|it| it.to_str().ok())
        .filter(|it| INLINE_MEDIA_TYPES.iter().any(|safe| it.starts_with(safe)));
    let headers = [
        (header::CONTENT_TYPE, kind.unwrap_or("application/octet-stream").to_owned()),
        (header::CONTENT_SECURITY_POLICY, "sandbox; default-src 'none'".into()),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff".into()),
    ];
    // Clients ask for the size before they download a file.
    let length = response.headers().get(header::CONTENT_LENGTH).cloned().map(|it| [(header::CONTENT_LENGTH, it)]);
    (headers, length, Body::new(reqwest::Body::from(response))).into_response()
}
