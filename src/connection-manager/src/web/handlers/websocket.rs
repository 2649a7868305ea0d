//! The HTTP handshake of a WebSocket (RFC 6455 §4.2, RFC 7395 §3.1). Afterwards the socket is an ordinary client
//! connection.

use std::net::IpAddr;
use std::sync::Arc;

use axum::response::{IntoResponse, Response};
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header};
use hyper_util::rt::TokioIo;
use tokio::time::Instant;
use vesta_xmpp::framing::SUBPROTOCOL;

use crate::connection::{Encryption, Transport, WebSocket};
use crate::metrics::TransportLabel;
use crate::web::error::HttpError;
use crate::web::state::{Connection, Request, WebServer};

/// Answers the handshake, and spawns the task that serves the socket once hyper has handed it over.
pub(crate) fn upgrade(
    web: &Arc<WebServer>,
    connection: &Connection,
    client: IpAddr,
    request: Request,
) -> Result<Response, HttpError> {
    let Some(key) = websocket_key(request.headers()) else {
        let headers = [(header::UPGRADE, "websocket"), (header::SEC_WEBSOCKET_VERSION, "13")];
        return Ok(
            (StatusCode::UPGRADE_REQUIRED, headers, "This URL accepts only XMPP over WebSocket.\n").into_response()
        );
    };
    if !header_contains(request.headers(), header::SEC_WEBSOCKET_PROTOCOL, SUBPROTOCOL) {
        return Err(HttpError::new(StatusCode::BAD_REQUEST, "The WebSocket subprotocol must be \"xmpp\"."));
    }
    let accept = tungstenite::handshake::derive_accept_key(key.as_bytes());
    let shared = web.shared.clone();
    // The WebSocket takes over the admission of its HTTP connection. A trusted proxy's connection has none, so its
    // client is admitted now.
    let admitted =
        connection.admission_guard.lock().take().map(|admitted| admitted.with_transport(TransportLabel::WebSocket));
    let admitted = admitted.or_else(|| shared.admission.admit(client, TransportLabel::WebSocket, Instant::now()));
    let admitted = admitted.ok_or_else(|| HttpError::new(StatusCode::TOO_MANY_REQUESTS, "Too many connections."))?;
    let upgraded = hyper::upgrade::on(request);
    web.spawn(async move {
        let Some(parts) = upgraded.await.ok().and_then(|it| it.downcast::<TokioIo<Transport>>().ok()) else {
            return tracing::debug!("connection closed during the WebSocket handshake");
        };
        let socket = WebSocket::new(parts.io.into_inner(), &parts.read_buf, shared.stanza_bytes_before_auth());
        shared.serve(Transport::WebSocket(Box::new(socket)), admitted, Encryption::External);
    });
    let headers = [
        (header::UPGRADE, "websocket"),
        (header::CONNECTION, "Upgrade"),
        (header::SEC_WEBSOCKET_PROTOCOL, SUBPROTOCOL),
        (header::SEC_WEBSOCKET_ACCEPT, &accept),
    ];
    Ok((StatusCode::SWITCHING_PROTOCOLS, headers).into_response())
}

/// The `Sec-WebSocket-Key` of a request to upgrade to WebSocket version 13. `None` for any other request.
fn websocket_key(headers: &HeaderMap) -> Option<&HeaderValue> {
    let is_upgrade = header_contains(headers, header::UPGRADE, "websocket")
        && header_contains(headers, header::CONNECTION, "upgrade");
    let is_supported = is_upgrade && header_contains(headers, header::SEC_WEBSOCKET_VERSION, "13");
    if is_supported { headers.get(header::SEC_WEBSOCKET_KEY) } else { None }
}

/// Whether one of the comma-separated values of the header `name` is `token`, in any case.
fn header_contains(headers: &HeaderMap, name: HeaderName, token: &str) -> bool {
    let values = headers.get_all(name).iter().filter_map(|value| value.to_str().ok());
    values.flat_map(|value| value.split(',')).any(|item| item.trim().eq_ignore_ascii_case(token))
}
