//! Modules' routes on the public web listener ([`Hooks::add_http_route`](super::hooks::Hooks::add_http_route)).
//!
//! A connection manager passes the HTTP request to the leader of the virtual host's shard, which handles it in sequence
//! with the host's other work. So a route is for small pages and forms. Anybody can call a route.

use async_trait::async_trait;
use vesta_requests::Encoded;
use vesta_requests::http::{Forward, NAMESPACE, Reply};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Envelope, StanzaError};

use super::hooks::{Context, IqAnswer};

/// The largest body of a response.
pub const RESPONSE_BYTES_MAX: usize = 128 * 1024;

/// An HTTP request to a module's route.
#[derive(Debug)]
#[non_exhaustive]
pub struct HttpRequest {
    /// The path after `/modules/HOST`, as it was sent.
    pub path: String,
    /// The query without its `?`, as it was sent.
    pub query: String,
    /// The request body, at most 16 KiB.
    pub body: Vec<u8>,
}

/// A module's HTTP response. Scripts in it are blocked, because it shares its origin with the chat page.
#[derive(Debug)]
#[non_exhaustive]
pub struct HttpResponse {
    /// The status code.
    pub status: u16,
    /// The media type.
    pub content_type: &'static str,
    /// The response body, at most [`RESPONSE_BYTES_MAX`] bytes.
    pub body: Vec<u8>,
}

impl HttpResponse {
    /// Creates a response with status 200.
    pub fn new(content_type: &'static str, body: impl Into<Vec<u8>>) -> Self {
        Self { status: 200, content_type, body: body.into() }
    }
}

/// Answers the requests of a route.
#[async_trait]
pub trait HttpHandler: Send + Sync {
    /// Answers a request. The context's account is the virtual host's bare JID. `item-not-found` becomes 404,
    /// `bad-request` 400, `conflict` 409, and most other errors 503.
    async fn respond(&self, context: &mut Context<'_>, request: HttpRequest) -> Result<HttpResponse, StanzaError>;
}

/// Whether the stanza carries an HTTP request that a connection manager has forwarded.
pub(crate) fn is_request(stanza: &Envelope) -> bool {
    stanza.payload.as_ref().is_some_and(|payload| payload.is(NAMESPACE, "request"))
}

/// Passes a forwarded HTTP request to the handler of its route, and encodes the response as the IQ's result.
pub(crate) async fn respond(context: &mut Context<'_>, stanza: &Envelope) -> IqAnswer {
    let Ok(Some(request)) = stanza.payload_element() else { return Err(Condition::BadRequest.into()) };
    let Forward { method, path, query, body } = Forward::decode(&request).ok_or(Condition::BadRequest)?;
    // Only a domain has routes, not its accounts.
    if !context.account.jid.is_domain() {
        return Err(Condition::ItemNotFound.into());
    }
    let matches_path = |route: &str| route == path || (route.ends_with('/') && path.starts_with(route));
    let routes = &context.hooks.http_routes;
    let route = routes.iter().find(|(route_method, route_path, _)| *route_method == method && matches_path(route_path));
    let (.., handler) = route.ok_or(Condition::ItemNotFound)?;
    let response = handler.respond(context, HttpRequest { path, query, body }).await?;
    if response.body.len() > RESPONSE_BYTES_MAX {
        return Err(
            StanzaError::new(Condition::InternalServerError).with_text("The module's response is larger than 128 KiB.")
        );
    }
    let HttpResponse { status, content_type, body } = response;
    Ok(Some(Reply { status, media_type: content_type.into(), body }.encode()))
}
