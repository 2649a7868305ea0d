//! The HTTP listener of the console and the two REST APIs.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::http::{HeaderMap, HeaderValue, Request, StatusCode, header};
use axum::response::{IntoResponse, Response};
use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tower::ServiceExt;

use crate::{Admin, console, openfire, rest};

/// Further connections wait in the kernel's backlog (P7).
const CONNECTIONS_MAX: usize = 256;
/// For a request's headers, and for an idle connection.
const HEADER_TIMEOUT: Duration = Duration::from_secs(15);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);

const SECURITY_HEADERS: [(&str, &str); 4] = [
    (
        "content-security-policy",
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; form-action 'self'; \
         base-uri 'none'; frame-ancestors 'none'",
    ),
    ("x-content-type-options", "nosniff"),
    ("referrer-policy", "same-origin"),
    ("cache-control", "no-store"),
];

/// The address of whoever sent a request.
#[derive(Clone, Copy)]
pub(crate) struct Client(pub(crate) IpAddr);

/// Serves until the future is dropped.
pub async fn serve(listener: TcpListener, admin: Arc<Admin>) {
    let routes = console::routes().merge(rest::routes()).merge(openfire::routes()).with_state(admin.clone());
    let mut connections = JoinSet::new();
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept(), if connections.len() < CONNECTIONS_MAX => accepted,
            Some(_) = connections.join_next() => continue,
        };
        let (socket, peer) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::warn!(%error, "cannot accept a console connection; retrying");
                tokio::time::sleep(Duration::from_secs(1)).await;
                continue;
            }
        };
        let (routes, admin) = (routes.clone(), admin.clone());
        let service = hyper::service::service_fn(move |mut request: Request<hyper::body::Incoming>| {
            let client = client(peer.ip().to_canonical(), request.headers(), &admin.config.trusted_proxies);
            request.extensions_mut().insert(Client(client));
            let response = tokio::time::timeout(REQUEST_TIMEOUT, routes.clone().oneshot(request.map(Body::new)));
            async move { response.await.unwrap_or_else(|_| Ok(StatusCode::REQUEST_TIMEOUT.into_response())).map(secured) }
        });
        let mut builder = http1::Builder::new();
        builder.timer(TokioTimer::new()).header_read_timeout(HEADER_TIMEOUT);
        connections.spawn(builder.serve_connection(TokioIo::new(socket), service));
    }
}

fn secured(mut response: Response) -> Response {
    for (name, value) in SECURITY_HEADERS {
        response.headers_mut().entry(name).or_insert(HeaderValue::from_static(value));
    }
    response
}

/// The nearest address that is not a trusted proxy.
fn client(peer: IpAddr, headers: &HeaderMap, proxies: &[ipnet::IpNet]) -> IpAddr {
    let forwarded = headers.get_all("x-forwarded-for").iter().flat_map(|it| it.to_str().unwrap_or_default().split(','));
    let (mut hops, mut client) = (forwarded.rev().map_while(|hop| hop.trim().parse().ok()), peer);
    while proxies.iter().any(|range| range.contains(&client))
        && let Some(hop) = hops.next()
    {
        client = hop;
    }
    client
}

/// A header's text, or an empty one.
pub(crate) fn header_text(headers: &HeaderMap, name: header::HeaderName) -> &str {
    headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

/// The pairs of a query string or a form.
pub(crate) fn pairs(encoded: &[u8]) -> Vec<(String, String)> {
    url::form_urlencoded::parse(encoded).into_owned().collect()
}

/// The credentials in the `Authorization` header, if it has this scheme.
pub(crate) fn credentials<'a>(headers: &'a HeaderMap, scheme: &str) -> Option<&'a str> {
    let (given, credentials) = header_text(headers, header::AUTHORIZATION).split_once(' ')?;
    given.eq_ignore_ascii_case(scheme).then(|| credentials.trim())
}

/// Reads a request's body.
pub(crate) async fn body(body: Body) -> crate::error::Result<bytes::Bytes> {
    axum::body::to_bytes(body, 1024 * 1024)
        .await
        .map_err(|_| crate::error::invalid("the body is incomplete or larger than 1 MiB"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_trusted_proxies_can_name_the_client() {
        let headers =
            HeaderMap::from_iter([("x-forwarded-for".parse().unwrap(), "192.0.2.1, 192.0.2.2".parse().unwrap())]);
        let from = |peer: &str| client(peer.parse().unwrap(), &headers, &["10.0.0.0/8".parse().unwrap()]).to_string();
        assert_eq!([from("10.0.0.1"), from("192.0.2.9")], ["192.0.2.2", "192.0.2.9"]);
    }
}
