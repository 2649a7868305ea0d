//! Logs users in through their domain's OpenID provider.

use axum::http::header::SET_COOKIE;
use axum::response::{AppendHeaders, IntoResponse, Redirect};
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use serde_json::json;
use vesta_common::logins::LoginOutcome;
use vesta_identity::oidc::{self, Failure, Oidc};

use super::error::{PageError, PageResult};
use super::login::start_session;
use super::visit::Visit;
use crate::error::ErrorKind;
use crate::services::access::sso::CALLBACK_PAGE;
use crate::services::logins::history::{ACCOUNT_PAGE, outcome_of_error};
use crate::support::crypto::random_secret;

/// The cookie that holds a pending login's secret and domain.
const PENDING_LOGIN_COOKIE: &str = "vesta_account_sso";
const REFUSED: PageError = PageError::new(ErrorKind::Unauthenticated, "sso");

fn login_error(failure: Failure) -> PageError {
    match failure {
        Failure::Refused(reason) => {
            tracing::info!(reason, "refused a single sign-on to the account pages");
            REFUSED
        }
        Failure::Unavailable(cause) => ErrorKind::Unavailable.because(cause).into(),
    }
}

/// Charges the rate limit for single sign-on. Returns the domain's provider, and the URL to which the provider sends
/// browsers back.
async fn throttle_and_find_provider(visit: &Visit, domain: &str) -> PageResult<(Oidc, String)> {
    let admin = &visit.admin;
    admin.throttle_sso(visit.client).await?;
    let is_enabled = admin.hosts_with_provider(oidc::PROVIDER_NAME).iter().any(|host| host == domain);
    if !is_enabled {
        return Err(REFUSED);
    }
    let url = admin.configuration.account_policy(domain).url.ok_or(REFUSED)?;
    let provider = Oidc::new(&admin.identity_settings(domain)?.oidc, domain);
    Ok((provider.map_err(|reason| ErrorKind::Unavailable.because(reason))?, url + CALLBACK_PAGE))
}

/// Redirects the browser to the provider, and remembers the pending login in a cookie.
pub(super) async fn begin(visit: &Visit) -> PageResult {
    let (provider, callback) = throttle_and_find_provider(visit, &visit.domain).await?;
    let secret = random_secret()?;
    let target = provider.authorization_url(&callback, &secret).await.map_err(login_error)?;
    let pending = format!("{secret}:{}", utf8_percent_encode(&visit.domain, NON_ALPHANUMERIC));
    // The browser returns from the provider's site, so it would not send a `SameSite=Strict` cookie.
    let cookie = visit.new_cookie(PENDING_LOGIN_COOKIE, &pending, "Max-Age=600; SameSite=Lax");
    Ok(([(SET_COOKIE, cookie)], Redirect::to(&target)).into_response())
}

/// Handles the browser's return from the provider: verifies the login, provisions the account and starts a session.
pub(super) async fn finish(visit: &Visit) -> PageResult {
    let pending = visit.cookie(PENDING_LOGIN_COOKIE).split_once(':');
    if visit.query("code").is_empty() {
        return Err(REFUSED);
    }
    let (secret, domain) = pending.ok_or(REFUSED)?;
    let domain = percent_decode_str(domain).decode_utf8_lossy();
    let engine = visit.admin.router.engine().clone();
    let (provider, callback) = throttle_and_find_provider(visit, &domain).await?;
    let user = provider.finish_login(&callback, secret, visit.query("state"), visit.query("code")).await;
    let identity = user.map_err(login_error)?.identity;

    let lookup = engine.login_policy(&domain).ok_or(REFUSED)?.look_up(&identity.account).await;
    let generation = visit.admin.provision_account(&identity, lookup.as_ref()).await;
    let outcome = generation.as_ref().map_or_else(outcome_of_error, |_| LoginOutcome::Success);
    visit.admin.record_login(&identity.account, visit.client, ACCOUNT_PAGE, outcome);
    let generation =
        generation.map_err(|error| if error.kind == ErrorKind::Forbidden { REFUSED } else { error.into() })?;

    let is_sso = true;
    let session_cookie = start_session(visit, &identity.account, generation, is_sso).await?;
    let expired_pending_cookie = visit.new_cookie(PENDING_LOGIN_COOKIE, "", "Max-Age=0");
    let cookies = [(SET_COOKIE, session_cookie), (SET_COOKIE, expired_pending_cookie)];
    // After an HTTP redirect, the browser's next request would still count as cross-site, and so lack the session
    // cookie. Therefore answer with a page that sends the browser onward.
    Ok((AppendHeaders(cookies), visit.render("onward", json!({}))?).into_response())
}
