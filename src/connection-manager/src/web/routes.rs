//! Maps a request to its handler, and applies what all handlers share: bans, the origin check, CORS and metrics.

use std::net::IpAddr;
use std::sync::Arc;

use axum::body::{Body, HttpBody};
use axum::response::{IntoResponse, Response};
use futures_util::future::Either;
use http::header::{self, HeaderValue};
use http::{Method, StatusCode};
use tokio::sync::oneshot;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::caller;
use super::error::HttpError;
use super::handlers::{account_pages, bosh, chat, files, host_meta, module_routes, websocket};
use super::state::{Connection, Request, WebServer};
use crate::config::protocol::Scheme;
use crate::metrics::{LimitLabel, STATUS_CLASSES, WebRequestLabels};

const ACME_CHALLENGE_PREFIX: &str = "/.well-known/acme-challenge/";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Route {
    WebSocket,
    Bosh,
    HostMeta { is_json: bool },
    Upload,
    Download,
    AcmeChallenge,
    Chat,
    Account,
    Module,
    Unknown,
}

impl Route {
    fn from_request(request: &Request, scheme: Scheme) -> Self {
        let path = request.uri().path();
        if path.starts_with(ACME_CHALLENGE_PREFIX) {
            return Route::AcmeChallenge;
        }
        if scheme == Scheme::AcmeOnly {
            return Route::Unknown;
        }
        match path.strip_suffix('/').unwrap_or(path) {
            "/ws" | "/xmpp-websocket" => Route::WebSocket,
            "/http-bind" => Route::Bosh,
            "/.well-known/host-meta" => Route::HostMeta { is_json: false },
            "/.well-known/host-meta.json" => Route::HostMeta { is_json: true },
            "" | "/chat" => Route::Chat,
            _ => Self::from_prefix(path, request.method()),
        }
    }

    /// The route for a path that is none of the fixed ones.
    fn from_prefix(path: &str, method: &Method) -> Self {
        if path.starts_with(files::PATH_PREFIX) {
            if method == Method::PUT { Route::Upload } else { Route::Download }
        } else if path.starts_with(module_routes::PATH_PREFIX) {
            Route::Module
        } else if path == "/account" || path.starts_with(account_pages::PATH_PREFIX) {
            Route::Account
        } else if path.starts_with("/chat/") {
            Route::Chat
        } else {
            Route::Unknown
        }
    }

    /// The route's metric label, which must be one of `metrics::labels::WEB_ROUTES`, and its allowed methods.
    fn label_and_methods(self) -> (&'static str, &'static str) {
        match self {
            Route::WebSocket => ("websocket", "GET"),
            Route::Bosh => ("bosh", "POST, OPTIONS"),
            Route::HostMeta { .. } => ("host_meta", "GET, HEAD, OPTIONS"),
            Route::Upload => ("upload", "GET, HEAD, PUT, OPTIONS"),
            Route::Download => ("download", "GET, HEAD, PUT, OPTIONS"),
            Route::AcmeChallenge => ("acme", "GET"),
            Route::Chat => ("chat", "GET, HEAD"),
            Route::Account => ("account", "GET, HEAD, POST"),
            Route::Module => ("module", "GET, POST"),
            Route::Unknown => ("unknown", ""),
        }
    }
}

/// Returns the response's future, which hyper drops when the connection closes, possibly before it has polled it.
///
/// A page that unloads sends its last BOSH request and closes at once. That request must still be processed, so it runs
/// as a task.
pub(super) fn start_request(
    web: Arc<WebServer>,
    connection: Arc<Connection>,
    mut request: Request,
) -> impl Future<Output = Response> + Send {
    let route = Route::from_request(&request, connection.scheme);
    if route != Route::Bosh {
        return Either::Left(async move { respond(&web, &connection, route, request).await });
    }
    let closed = CancellationToken::new();
    let (reply, response) = oneshot::channel();
    request.extensions_mut().insert(bosh::ConnectionClosed(closed.clone()));
    let guard = closed.drop_guard();
    web.clone().spawn(async move {
        let response = respond(&web, &connection, route, request).await;
        // Nobody receives the response if the connection has closed.
        let _ = reply.send(response);
    });
    Either::Right(async move {
        // When hyper drops this future, the guard cancels `closed`.
        let _guard = guard;
        response.await.unwrap_or_else(|_| StatusCode::SERVICE_UNAVAILABLE.into_response())
    })
}

/// Runs the route's handler, counts the response, and adds the headers that all responses share.
async fn respond(web: &Arc<WebServer>, connection: &Connection, route: Route, request: Request) -> Response {
    let allowed_origin = allowed_origin(web, route, &request);
    let languages =
        if route == Route::Account { request.headers().get(header::ACCEPT_LANGUAGE).cloned() } else { None };
    let is_head = request.method() == Method::HEAD;
    let mut response = match dispatch(web, connection, route, request).await {
        Err(error) if route == Route::Account => account_pages::refusal(web, error, languages.as_ref()),
        outcome => outcome.into_response(),
    };
    count_response(web, route, response.status());
    let headers = response.headers_mut();
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    if let Some(origin) = allowed_origin {
        headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    }
    if is_head { without_body(response) } else { response }
}

/// The value for `Access-Control-Allow-Origin`, if pages of another origin may read the response.
fn allowed_origin(web: &WebServer, route: Route, request: &Request) -> Option<HeaderValue> {
    match route {
        // Any origin may access files and host-meta, because they are public and use no cookies.
        Route::HostMeta { .. } | Route::Upload | Route::Download => Some(HeaderValue::from_static("*")),
        Route::Bosh if caller::is_origin_allowed(web, request) => request.headers().get(header::ORIGIN).cloned(),
        _ => None,
    }
}

/// Counts a response in the metrics, by its route and the class of its status.
fn count_response(web: &WebServer, route: Route, status: StatusCode) {
    let first_digit = usize::from(status.as_u16() / 100).clamp(1, 5);
    let status_class = STATUS_CLASSES[first_digit - 1];
    let (label, _) = route.label_and_methods();
    web.shared.metrics.web_requests.get_or_create(&WebRequestLabels { route: label, status: status_class }).inc();
}

/// The response to a HEAD request. hyper drops the body on HTTP/1, but sends it on HTTP/2, where it is a protocol
/// error.
fn without_body(response: Response) -> Response {
    let (mut head, body) = response.into_parts();
    // A handler that has dropped the body itself has set the length.
    if let Some(length) = body.size_hint().exact().filter(|length| *length > 0) {
        head.headers.entry(header::CONTENT_LENGTH).or_insert(length.into());
    }
    Response::from_parts(head, Body::empty())
}

/// Checks the client and the method, and calls the route's handler.
async fn dispatch(
    web: &Arc<WebServer>,
    connection: &Connection,
    route: Route,
    request: Request,
) -> Result<Response, HttpError> {
    let client = caller::client_ip(connection.peer, request.headers(), |it| web.is_trusted_proxy(it));
    admit_request(web, client, route, &request)?;
    let (_, methods) = route.label_and_methods();
    if route != Route::Unknown && !methods.split(", ").any(|method| method == request.method()) {
        let text = format!("This URL accepts only {methods}.\n");
        return Ok((StatusCode::METHOD_NOT_ALLOWED, [(header::ALLOW, methods)], text).into_response());
    }
    match route {
        Route::Unknown => Err(HttpError::not_found()),
        _ if request.method() == Method::OPTIONS => Ok(preflight_response(methods)),
        Route::WebSocket => websocket::upgrade(web, connection, client, request),
        Route::Bosh => bosh::respond(web, client, request).await,
        Route::HostMeta { is_json } => host_meta::respond(web, connection, &request, is_json),
        Route::Upload => files::upload(web, request).await,
        Route::Download => files::download(web, client, request.into_parts().0).await,
        Route::AcmeChallenge => {
            serve_acme_challenge(web, request.uri().path()[ACME_CHALLENGE_PREFIX.len()..].to_owned()).await
        }
        Route::Module => module_routes::respond(web, request).await,
        Route::Account => account_pages::respond(web, connection.scheme, client, request).await,
        Route::Chat => chat::respond(web, request).await,
    }
}

/// Refuses a client that is banned or over its rate limit, and a page whose origin may not open XMPP streams.
fn admit_request(web: &WebServer, client: IpAddr, route: Route, request: &Request) -> Result<(), HttpError> {
    // These routes cause a request to a router, so they count against the rate limit of the address.
    let is_costly =
        matches!(route, Route::Upload | Route::Download | Route::AcmeChallenge | Route::Module | Route::Account);
    web.shared.admission.check_request(client, is_costly, Instant::now()).map_err(|limit| match limit {
        LimitLabel::Banned => HttpError::new(StatusCode::FORBIDDEN, "This address is banned."),
        _ => HttpError::new(StatusCode::TOO_MANY_REQUESTS, "Too many requests from this address."),
    })?;
    if matches!(route, Route::WebSocket | Route::Bosh) && !caller::is_origin_allowed(web, request) {
        let text = "Pages of this origin may not connect. The operator can add it to web.origins.";
        return Err(HttpError::new(StatusCode::FORBIDDEN, text));
    }
    Ok(())
}

fn preflight_response(methods: &'static str) -> Response {
    let headers = [
        (header::ACCESS_CONTROL_ALLOW_METHODS, methods),
        (header::ACCESS_CONTROL_ALLOW_HEADERS, "Content-Type, Range"),
        (header::ACCESS_CONTROL_MAX_AGE, "86400"),
    ];
    (StatusCode::NO_CONTENT, headers).into_response()
}

async fn serve_acme_challenge(web: &WebServer, token: String) -> Result<Response, HttpError> {
    let response = crate::acme::challenge_response(&web.shared, &token).await?;
    response.map(IntoResponse::into_response).ok_or_else(HttpError::not_found)
}
