//! Translates the routes of Openfire's REST API plug-in to commands. They act on the caller's domain, or else on the default domain.

mod format;
mod groups;
mod rooms;
mod sessions;
mod users;

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::Response;
use axum::routing::{any, get};
use axum::{Extension, Router};
use base64::Engine as _;
use serde_json::{Value, json};

use self::format::Reply;
use crate::access::Caller;
use crate::error::{Result, invalid_input, not_found_error};
use crate::listener::{ClientAddress, credentials, header_text, parse_urlencoded, read_body};
use crate::{Admin, Error, ErrorKind};

const BASE_PATH: &str = "/plugins/restapi/v1";
/// The maximum number of items in one list response. These routes have no paging.
const LIST_ITEMS_MAX: usize = 100_000;
/// The maximum number of commands that run concurrently to build one list.
const CONCURRENT_COMMANDS: usize = 8;

pub(crate) fn routes() -> Router<Arc<Admin>> {
    let readiness = async |State(admin): State<Arc<Admin>>| match admin.router.not_ready_reason() {
        None => StatusCode::OK,
        Some(_) => StatusCode::SERVICE_UNAVAILABLE,
    };
    Router::new()
        .route(&format!("{BASE_PATH}/system/liveness"), get(async || StatusCode::OK))
        .route(&format!("{BASE_PATH}/system/readiness"), get(readiness))
        .route(&format!("{BASE_PATH}/{{*rest}}"), any(handle_request))
}

/// An authenticated request.
struct Call {
    admin: Arc<Admin>,
    caller: Caller,
    domain: String,
    query: Vec<(String, String)>,
    body_text: String,
    body: Value,
}

impl Call {
    async fn run_command(&self, command: &str, input: Value) -> Result<Value> {
        self.admin.call_with_json(&self.caller, command, input).await
    }

    async fn run_list_command(&self, command: &str, input: Value) -> Result<Vec<Value>> {
        let items = self.admin.call_list_command(&self.caller, command, input, LIST_ITEMS_MAX + 1).await?;
        if items.len() > LIST_ITEMS_MAX {
            Err(invalid_input(format!("there are more than {LIST_ITEMS_MAX} items; use /api/v1, which has paging")))
        } else {
            Ok(items)
        }
    }

    fn parameter(&self, name: &str) -> Option<&str> {
        self.query.iter().find(|(key, value)| key == name && !value.is_empty()).map(|(_, value)| value.as_str())
    }

    /// Converts a user name to a JID in this call's domain. A JID is returned unchanged.
    fn account_jid(&self, name: &str) -> String {
        if name.contains('@') { name.to_owned() } else { format!("{name}@{}", self.domain) }
    }

    fn required_field(&self, field: &str) -> Result<&str> {
        self.body[field]
            .as_str()
            .filter(|text| !text.is_empty())
            .ok_or_else(|| invalid_input(format!("{field} is required")))
    }
}

fn localpart(address: &Value) -> &str {
    address.as_str().unwrap_or_default().split('@').next().unwrap_or_default()
}

fn unknown_route_error() -> Error {
    not_found_error("such route")
}

async fn handle_request(
    State(admin): State<Arc<Admin>>,
    Extension(client): Extension<ClientAddress>,
    request: Request,
) -> Response {
    let (head, content) = request.into_parts();
    let path = head.uri.path().strip_prefix(BASE_PATH).unwrap_or_default().trim_matches('/').split('/');
    let path: Vec<_> = path.map(|segment| percent_encoding::percent_decode_str(segment).decode_utf8_lossy()).collect();
    let path: Vec<&str> = path.iter().map(AsRef::as_ref).collect();
    let outcome = async {
        let caller = authenticate(&admin, &head, client).await?;
        let body_text =
            String::from_utf8(read_body(content).await?.into()).map_err(|_| invalid_input("the body is not UTF-8"))?;
        let domain = caller.grant.domain.clone().unwrap_or_else(|| admin.config.default_domain.clone());
        let query = parse_urlencoded(head.uri.query().unwrap_or_default().as_bytes());
        let (call, method) = (
            Call { admin, caller, domain, query, body: format::parse_body(&body_text)?, body_text },
            head.method.as_str(),
        );
        match path[0] {
            "users" | "lockouts" => Box::pin(users::route(&call, method, &path)).await,
            "groups" => Box::pin(groups::route(&call, method, &path[1..])).await,
            "chatrooms" | "chatservices" => Box::pin(rooms::route(&call, method, &path)).await,
            _ => sessions::route(&call, method, &path).await,
        }
    };
    let wants_json = header_text(&head.headers, header::ACCEPT).contains("json");
    let (status, reply) = match outcome.await {
        Ok(reply @ Reply::Created) => (StatusCode::CREATED, reply),
        Ok(reply) => (StatusCode::OK, reply),
        Err(error) => {
            let body = json!({ "resource": path.get(1), "message": error.detail, "exception": exception_name(&error, path[0]) });
            (error.kind.http_status(), Reply::Document("error", body))
        }
    };
    let mut response = reply.into_http_response(status, wants_json);
    if status == StatusCode::UNAUTHORIZED {
        response.headers_mut().insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Basic realm=\"Vesta\""));
    }
    response
}

/// Authenticates a request by HTTP Basic for an account that has a role, by the shared secret, or by an API token.
async fn authenticate(admin: &Admin, head: &Parts, ClientAddress(client): ClientAddress) -> Result<Caller> {
    const FRONT_END_NAME: &str = "openfire-rest";
    // A browser that has cached Basic credentials would attach them to another site's request.
    if head.headers.contains_key(header::ORIGIN)
        || header_text(&head.headers, header::HeaderName::from_static("sec-fetch-site")) == "cross-site"
    {
        return Err(ErrorKind::Forbidden.with_detail("this API cannot be called from a web page"));
    }
    if let Some(basic) = credentials(&head.headers, "Basic") {
        let decoded = base64::engine::general_purpose::STANDARD.decode(basic).unwrap_or_default();
        let decoded = String::from_utf8_lossy(&decoded);
        let (name, password) = decoded.split_once(':').unwrap_or_default();
        return admin.log_in(name, password, client, FRONT_END_NAME).await;
    }
    let secret =
        credentials(&head.headers, "Bearer").unwrap_or_else(|| header_text(&head.headers, header::AUTHORIZATION));
    match &admin.config.openfire_secret {
        // A request without credentials only asks for the challenge, so it does not count as a failed attempt.
        Some(shared) if !secret.is_empty() && !secret.starts_with("vesta_") => {
            admin.check_secret(shared, secret, client).await?;
            Ok(Caller::unrestricted("shared secret", FRONT_END_NAME))
        }
        _ => admin.caller_for_token(secret, FRONT_END_NAME).await,
    }
}

/// Returns the Openfire exception name for an error. Client libraries choose their error type by this name.
fn exception_name(error: &Error, subject: &str) -> &'static str {
    match (error.kind, subject) {
        (ErrorKind::NotFound, _) if error.detail.contains("no group") => "GroupNotFoundException",
        (ErrorKind::NotFound, _) if error.detail.contains("no room service") => "MUCServiceNotFoundException",
        (ErrorKind::NotFound, "chatrooms") => "RoomNotFoundException",
        (ErrorKind::NotFound, _) => "UserNotFoundException",
        (ErrorKind::Conflict, "users") => "UserAlreadyExistsException",
        (ErrorKind::Conflict, "groups") => "GroupAlreadyExistsException",
        (ErrorKind::Conflict, _) => "AlreadyExistsException",
        (ErrorKind::Invalid, _) => "IllegalArgumentException",
        (ErrorKind::Unauthenticated, _) => "RequestNotAuthorised",
        _ => "NotAllowedException",
    }
}
