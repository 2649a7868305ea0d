//! Reads a BOSH request's body, subject to size limits and memory quotas (T2). The body may reach the full stanza size
//! limit only if its session has logged in.

use std::net::IpAddr;

use bytes::Bytes;
use http::StatusCode;
use http_body_util::BodyExt;
use hyper::body::{Body as _, Incoming};

use super::{LoginState, login_state};
use crate::web::bosh::body::{Body, Condition};
use crate::web::error::HttpError;
use crate::web::state::WebServer;

/// Allowance for the `<body/>` wrapper on top of the stanza size limit, before and after login.
const WRAPPER_BYTES_BEFORE_LOGIN: usize = 4 * 1024;
const WRAPPER_BYTES_AFTER_LOGIN: usize = 16 * 1024;

pub(super) enum Refusal {
    /// The client gets this terminal binding condition, which ends its BOSH session.
    Terminal(Condition),
    /// The client gets this HTTP error, and may repeat the request.
    Http(HttpError),
}

pub(super) fn incomplete_body_error() -> HttpError {
    HttpError::new(StatusCode::BAD_REQUEST, "The request is incomplete.")
}

/// Reads the whole body. Its memory is charged to the client's address while it is within the limit before login, and
/// to the session's account once it exceeds that limit.
pub(super) async fn read(web: &WebServer, client: IpAddr, mut body: Incoming) -> Result<Bytes, Refusal> {
    let limits = &web.shared.limits;
    let admission = &web.shared.admission;
    let pre_login_max = web.shared.stanza_bytes_before_auth() + WRAPPER_BYTES_BEFORE_LOGIN;
    let post_login_max = limits.stanza_bytes_after_auth + WRAPPER_BYTES_AFTER_LOGIN;
    let over_quota_error =
        |scope| Refusal::Http(web.over_quota_error(format!("Too many incomplete requests from this {scope}.")));
    let length = body.size_hint().exact();
    if length.is_some_and(|length| length > post_login_max as u64) {
        return Err(Refusal::Terminal(Condition::PolicyViolation));
    }
    let mut bytes = Vec::new();
    let mut address_permit = None;
    let mut account_permit = None;
    while let Some(frame) = body.frame().await {
        let Ok(data) = frame.map_err(|_| Refusal::Http(incomplete_body_error()))?.into_data() else { continue };
        // Copied, because a few bytes could otherwise keep a whole receive buffer alive.
        bytes.extend_from_slice(&data);
        drop(data);
        if bytes.len() > post_login_max {
            return Err(Refusal::Terminal(Condition::PolicyViolation));
        }
        if bytes.len() > pre_login_max && account_permit.is_none() {
            // Charge the bytes to the client's address during the login lookup, which may have to ask another manager.
            let permit =
                admission.budgets.small_request_bytes.try_take(admission.quota_key(client), bytes.len() as u64);
            let _lookup_permit = permit.ok_or_else(|| over_quota_error("address"))?;
            let sid = Body::peek_session_id(&bytes).ok_or(Refusal::Terminal(Condition::PolicyViolation))?;
            let quota_key = match login_state(web, &sid).await {
                LoginState::LoggedIn(account) => account,
                LoginState::Pending => return Err(Refusal::Terminal(Condition::PolicyViolation)),
                LoginState::NoSession => return Err(Refusal::Terminal(Condition::ItemNotFound)),
                LoginState::Unknown => vesta_common::client_address::network_of(client).to_string(),
            };
            let permit = admission
                .budgets
                .large_request_bytes
                .try_take(Some(quota_key), length.unwrap_or(post_login_max as u64));
            address_permit = None;
            account_permit = Some(permit.ok_or_else(|| over_quota_error("account"))?);
        }
        // A request that arrives in one piece is not buffered, so it needs no permit and is never refused.
        if address_permit.is_none() && account_permit.is_none() && !body.is_end_stream() {
            let amount = length.map_or(pre_login_max as u64, |length| length.min(pre_login_max as u64));
            let permit = admission.budgets.small_request_bytes.try_take(admission.quota_key(client), amount);
            address_permit = Some(permit.ok_or_else(|| over_quota_error("address"))?);
        }
    }
    Ok(bytes.into())
}
