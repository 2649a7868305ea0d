//! Logs users in with a password, and out.

use axum::http::header::SET_COOKIE;
use axum::response::{IntoResponse, Redirect, Response};
use serde_json::json;
use vesta_engine::login::CredentialGeneration;
use vesta_identity::oidc;
use vesta_xmpp::BareJid;

use super::error::{PageError, PageResult};
use super::user::SESSION_COOKIE;
use super::visit::Visit;
use crate::error::ErrorKind;

/// The page that the visitor wanted before the login. The default is the profile page, whose path is empty.
fn next_page(visit: &Visit) -> &'static str {
    let wanted = [visit.request.path.as_str(), visit.query("next")];
    ["password", "devices", "data"].into_iter().find(|page| wanted.contains(page)).unwrap_or_default()
}

pub(super) fn show(visit: &Visit) -> PageResult {
    let mut sso_domains = visit.admin.hosts_with_provider(oidc::PROVIDER_NAME);
    sso_domains.retain(|host| visit.admin.configuration.account_policy(host).url.is_some());
    visit.render("login", json!({ "sso_domains": sso_domains, "next": next_page(visit) }))
}

/// Checks the password and starts a session. The error is the same for a missing account, a locked one and a wrong
/// password (threat T14).
pub(super) async fn log_in(visit: &Visit) -> PageResult {
    let count_and_refuse = || {
        visit.admin.count_page_event("login_failed");
        PageError::new(ErrorKind::Unauthenticated, "login")
    };
    let account = visit.named_account().ok_or_else(count_and_refuse)?;
    let generation =
        visit.admin.log_in_user(&account, visit.field("password"), visit.client).await?.ok_or_else(count_and_refuse)?;
    let is_sso = false;
    let cookie = start_session(visit, &account, generation, is_sso).await?;
    Ok(([(SET_COOKIE, cookie)], Redirect::to(&format!("./{}", next_page(visit)))).into_response())
}

/// Starts a session of the account pages, and returns the `Set-Cookie` value.
pub(super) async fn start_session(
    visit: &Visit,
    account: &BareJid,
    generation: CredentialGeneration,
    is_sso: bool,
) -> PageResult<String> {
    let secret = visit.admin.begin_user_session(account, generation, is_sso).await?;
    visit.admin.count_page_event("login");
    Ok(visit.new_cookie(SESSION_COOKIE, &secret, "SameSite=Strict"))
}

pub(super) async fn log_out(visit: &Visit) -> PageResult {
    visit.admin.revoke_token(visit.cookie(SESSION_COOKIE)).await?;
    Ok(redirect_to_login(visit, "logout"))
}

/// Deletes the cookie, and shows a notice on the login page of the visitor's domain.
pub(super) fn redirect_to_login(visit: &Visit, notice: &str) -> Response {
    let target = crate::support::pages::url("./", [("done", notice), ("domain", visit.domain.as_str())]);
    ([(SET_COOKIE, visit.new_cookie(SESSION_COOKIE, "", "Max-Age=0"))], Redirect::to(&target)).into_response()
}
