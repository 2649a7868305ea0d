//! Finds the caller of a request.

use std::net::IpAddr;

use axum::http::{HeaderMap, header};
use base64::Engine as _;

use crate::command_registry::Caller;
use crate::error::Result;
use crate::front_ends::request::{credentials, header_text};
use crate::state::Admin;

const FRONT_END_NAME: &str = "openfire-rest";

/// Authenticates a request by HTTP Basic for an account that has a role, by the shared secret, or by an API token.
pub(super) async fn by_headers(admin: &Admin, headers: &HeaderMap, client: IpAddr) -> Result<Caller> {
    // A browser that has cached Basic credentials would attach them to another site's request.
    let is_from_web_page = headers.contains_key(header::ORIGIN)
        || header_text(headers, header::HeaderName::from_static("sec-fetch-site")) == "cross-site";
    if is_from_web_page {
        return Err(failure!(Forbidden, "origin-refused", "this API cannot be called from a web page"));
    }
    if let Some(basic) = credentials(headers, "Basic") {
        let decoded = base64::engine::general_purpose::STANDARD.decode(basic).unwrap_or_default();
        let decoded = String::from_utf8_lossy(&decoded);
        let (name, password) = decoded.split_once(':').unwrap_or_default();
        let second_factor = None;
        return admin.log_in(name, password, second_factor, client, FRONT_END_NAME).await;
    }
    let secret = credentials(headers, "Bearer").unwrap_or_else(|| header_text(headers, header::AUTHORIZATION));
    by_secret(admin, secret, client).await
}

/// Authenticates a request by the shared secret or an API token.
pub(super) async fn by_secret(admin: &Admin, secret: &str, client: IpAddr) -> Result<Caller> {
    let is_api_token = secret.starts_with("vesta_");
    match &admin.config.openfire_secret {
        // A request without credentials only asks for the challenge, so it does not count as a failed attempt.
        Some(shared) if !secret.is_empty() && !is_api_token => {
            admin.check_secret(shared, secret, client).await?;
            Ok(Caller::unrestricted("shared secret", FRONT_END_NAME))
        }
        _ => admin.caller_for_token(secret, FRONT_END_NAME).await,
    }
}
