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

/// A way to connect to the server.
struct Link {
    rel: &'static str,
    href: String,
    priority: i32,
}

/// Serves the host-meta document, as JSON or as XML.
pub(crate) fn respond(
    web: &WebServer,
    connection: &Connection,
    request: &Request,
    is_json: bool,
) -> Result<Response, HttpError> {
    let base = Option::clone(&web.shared.public_url.load()).or_else(|| requested_url(web, connection, request));
    let base = base.ok_or_else(|| HttpError::new(StatusCode::BAD_REQUEST, "The request has no valid Host header."))?;
    let http = base.as_str().trim_end_matches('/');
    let websocket = Link {
        rel: "urn:xmpp:alt-connections:websocket",
        // `http` becomes `ws`, and `https` becomes `wss`.
        href: format!("{}/ws", http.replacen("http", "ws", 1)),
        priority: WEBSOCKET_PRIORITY,
    };
    let bosh =
        Link { rel: "urn:xmpp:alt-connections:xbosh", href: format!("{http}/http-bind"), priority: BOSH_PRIORITY };
    let links = [websocket, bosh];
    if is_json { Ok(json_response(web, &base, links)) } else { Ok(xml_response(links)) }
}

fn xml_response(links: [Link; 2]) -> Response {
    let links = links.map(|link| Element::new(XRD_NAMESPACE, "Link").with("rel", link.rel).with("href", link.href));
    let mut xml = b"<?xml version='1.0' encoding='utf-8'?>".to_vec();
    Element::new(XRD_NAMESPACE, "XRD").with_children(links).write(&mut xml, "");
    ([(header::CONTENT_TYPE, "application/xrd+xml")], xml).into_response()
}

/// The JSON document. It has the additions of XEP-0487 only if the public addresses are configured.
fn json_response(web: &WebServer, base: &Url, links: [Link; 2]) -> Response {
    let has_public_ips = !web.config.public_ips.is_empty();
    let mut objects = Vec::new();
    for Link { rel, href, priority } in links {
        let mut object = json!({ "rel": rel, "href": href });
        if has_public_ips {
            object["ips"] = web.config.public_ips.iter().map(|ip| Value::from(ip.to_string())).collect();
            object["sni"] = base.host_str().into();
            object["priority"] = priority.into();
            object["weight"] = LINK_WEIGHT.into();
        }
        objects.push(object);
    }
    let document = if has_public_ips {
        json!({ "xmpp": { "ttl": TTL_SECONDS }, "links": objects })
    } else {
        json!({ "links": objects })
    };
    axum::Json(document).into_response()
}

/// The base URL at which the client has reached this server, according to its request.
fn requested_url(web: &WebServer, connection: &Connection, request: &Request) -> Option<Url> {
    let is_forwarded_https = web.is_trusted_proxy(connection.peer)
        && request.headers().get("x-forwarded-proto").is_some_and(|scheme| scheme == "https");
    let scheme = if connection.scheme == Scheme::Https || is_forwarded_https { "https" } else { "http" };
    format!("{scheme}://{}", caller::authority(request)?).parse().ok()
}
