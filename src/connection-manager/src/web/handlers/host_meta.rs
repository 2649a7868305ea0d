//! Discovery of the WebSocket and BOSH URLs: XEP-0156, with the additions of XEP-0487 if the public addresses are
//! configured.

use axum::response::{IntoResponse, Response};
use http::{StatusCode, header};
use serde_json::{Value, json};
use url::Url;
use vesta_xmpp::Element;

use crate::config::protocol::Scheme;
use crate::web::caller;
use crate::web::error::HttpError;
use crate::web::state::{Connection, Request, WebServer};

const XRD_NAMESPACE: &str = "http://docs.oasis-open.org/ns/xri/xrd-1.0";
const TTL_SECONDS: u32 = 3600;
/// Clients try the link with the lower number first, as with SRV records.
const WEBSOCKET_PRIORITY: i32 = 10;
const BOSH_PRIORITY: i32 = 20;
const LINK_WEIGHT: i32 = 50;

pub(crate) fn respond(
    web: &WebServer,
    connection: &Connection,
    request: &Request,
    is_json: bool,
) -> Result<Response, HttpError> {
    let base = Option::clone(&web.shared.public_url.load()).or_else(|| requested_url(web, connection, request));
    let base = base.ok_or_else(|| HttpError::new(StatusCode::BAD_REQUEST, "The request has no valid Host header."))?;
    let http = base.as_str().trim_end_matches('/');
    let links = [
        ("urn:xmpp:alt-connections:websocket", format!("{}/ws", http.replacen("http", "ws", 1))),
        ("urn:xmpp:alt-connections:xbosh", format!("{http}/http-bind")),
    ];
    if !is_json {
        let links = links.map(|(rel, href)| Element::new(XRD_NAMESPACE, "Link").with("rel", rel).with("href", href));
        let mut xml = b"<?xml version='1.0' encoding='utf-8'?>".to_vec();
        Element::new(XRD_NAMESPACE, "XRD").with_children(links).write(&mut xml, "");
        return Ok(([(header::CONTENT_TYPE, "application/xrd+xml")], xml).into_response());
    }
    let mut links = links.map(|(rel, href)| json!({ "rel": rel, "href": href }));
    if web.config.public_ips.is_empty() {
        return Ok(axum::Json(json!({ "links": links })).into_response());
    }
    for (link, priority) in links.iter_mut().zip([WEBSOCKET_PRIORITY, BOSH_PRIORITY]) {
        link["ips"] = web.config.public_ips.iter().map(|ip| Value::from(ip.to_string())).collect();
        link["sni"] = base.host_str().into();
        link["priority"] = priority.into();
        link["weight"] = LINK_WEIGHT.into();
    }
    Ok(axum::Json(json!({ "xmpp": { "ttl": TTL_SECONDS }, "links": links })).into_response())
}

/// The base URL at which the client has reached this server, according to its request.
fn requested_url(web: &WebServer, connection: &Connection, request: &Request) -> Option<Url> {
    let is_forwarded_https = web.is_trusted_proxy(connection.peer)
        && request.headers().get("x-forwarded-proto").is_some_and(|scheme| scheme == "https");
    let scheme = if connection.scheme == Scheme::Https || is_forwarded_https { "https" } else { "http" };
    format!("{scheme}://{}", caller::authority(request)?).parse().ok()
}
