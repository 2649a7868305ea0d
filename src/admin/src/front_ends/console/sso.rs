//! Logs administrators in to the console through an OpenID provider.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{RawQuery, State};
use axum::http::{HeaderMap, header};
use axum::response::{AppendHeaders, Html, IntoResponse, Redirect, Response};
use vesta_common::logins::LoginOutcome;
use vesta_engine::login::RevocationCause;
use vesta_identity::oidc::{self, Failure, Oidc, User};

use super::login::{LoginView, cookie, cookie_attributes, login_error_page, start_session};
use super::request::{local_path_or_root, parameter_value};
use crate::command_registry::{Caller, Grant};
use crate::error::{Error, ErrorKind, Result};
use crate::front_ends::request::{ClientAddress, parse_urlencoded};
use crate::services::access::sso::redirect_uri;
use crate::services::logins::history::outcome_of_error;
use crate::state::Admin;
use crate::support::crypto::random_secret;
use crate::support::pages::{Language, render, url};

/// The cookie that holds a pending login's secret, domain and target page.
const PENDING_LOGIN_COOKIE: &str = "vesta_sso";

fn login_error(failure: Failure) -> Error {
    match failure {
        Failure::Refused(reason) => ErrorKind::Unauthenticated.because(reason),
        Failure::Unavailable(cause) => {
            tracing::warn!(cause, "a console login has failed; run `vesta ctl oidc test`");
            failure!(Unavailable, "provider-unavailable", "the identity provider is unavailable; try again later")
        }
    }
}

/// Charges the rate limit for single sign-on, and returns the domain's provider.
async fn oidc_provider(admin: &Admin, domain: &str, ClientAddress(client): ClientAddress) -> Result<Oidc> {
    admin.throttle_sso(client).await?;
    if !admin.hosts_with_provider(oidc::PROVIDER_NAME).iter().any(|host| host == domain) {
        return Err(not_found!(
            "sso-not-found",
            "there is no single sign-on for this domain, or the login has expired"
        ));
    }
    Oidc::new(&admin.identity_settings(domain)?.oidc, domain).map_err(|cause| ErrorKind::Invalid.because(cause))
}

/// Redirects the browser to the provider, and remembers the pending login in a cookie.
pub(super) async fn begin_login(
    State(admin): State<Arc<Admin>>,
    Extension(client): Extension<ClientAddress>,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
) -> Response {
    let query = parse_urlencoded(query.unwrap_or_default().as_bytes());
    let outcome = async {
        let domain = parameter_value(&query, "domain");
        let secret = random_secret()?;
        let provider = oidc_provider(&admin, domain, client).await?;
        let target = provider.authorization_url(&redirect_uri(&admin), &secret).await.map_err(login_error)?;
        let pending =
            url("", [("secret", secret.as_str()), ("domain", domain), ("next", parameter_value(&query, "next"))]);
        // The browser returns from the provider's site, so it would not send a `SameSite=Strict` cookie.
        let attributes = cookie_attributes(&admin, &headers)?.replace("Strict", "Lax");
        // The cookie holds the query string without its leading `?`.
        let cookie = format!("{PENDING_LOGIN_COOKIE}={}; Max-Age=600; {attributes}", &pending[1..]);
        Ok(([(header::SET_COOKIE, cookie)], Redirect::to(&target)).into_response())
    };
    outcome.await.unwrap_or_else(|error| login_error_page(&error, LoginView::new(&admin, &headers)))
}

/// A page that forwards the browser to `next`. An HTTP redirect would still count as cross-site, and arrive without the
/// session cookie.
fn redirect_page(next: &str, headers: &HeaderMap) -> Result<Html<String>> {
    render("onward.html", Language::of_request(headers), vec![("next", local_path_or_root(next).into())]).map(Html)
}

/// The role that the user's groups at the provider give. `None` if they give none, or are unknown.
fn grant_from_groups(admin: &Admin, domain: &str, user: &User) -> Option<Grant> {
    let Ok(Some(role_name)) = &user.role else { return None };
    let role = serde_json::from_value((*role_name).into()).ok()?;
    Some(Grant { role, domain: admin.role_scope(domain).map(Into::into) })
}

fn no_role_error(user: &User) -> Error {
    let account = &user.identity.account;
    match &user.role {
        Ok(_) => failure!(Forbidden, "sso-no-role", "{account} has no role in this console", account),
        Err(cause) => {
            failure!(Forbidden, "sso-role-unknown", "the role of {account} is unknown: {cause}", account, cause)
        }
    }
}

/// Provisions an OpenID user's account, and stores the role that the user's groups give. Returns the caller, and
/// whether the caller's role comes from those groups.
async fn caller_for_user(admin: &Admin, domain: &str, user: &User) -> Result<(Caller, bool)> {
    let account = &user.identity.account;
    let engine = admin.router.engine().clone();
    let group_grant = grant_from_groups(admin, domain, user);
    let previous_sso_role = admin.store.sso_role(account).await?;
    let no_role = || no_role_error(user);
    if let Err(cause) = &user.role {
        tracing::warn!(%account, cause, "the user's groups are unknown, so they give no role in the console");
    }
    // Refuse a user without any role before provisioning, so that a failed login creates no account.
    if group_grant.is_none() && previous_sso_role.is_none() && admin.grant_of(account).await?.is_none() {
        return Err(no_role());
    }

    let policy =
        engine.login_policy(domain).ok_or_else(|| not_found!("domain-not-found", "there is no such domain", domain))?;
    let lookup = policy.look_up(account).await;
    let mut generation = admin.provision_account(&user.identity, lookup.as_ref()).await?;
    // Unknown groups give no role, so this also revokes the previous one. They stay unknown at every later login, so a
    // removal from the group would otherwise never take effect.
    let new_role = group_grant.as_ref().map(Grant::to_stored);
    if new_role != previous_sso_role {
        // Only console sessions use a role from single sign-on, so no session has to end when the account gets such a
        // role for the first time.
        if previous_sso_role.is_some() {
            admin.revoke_logins(account, RevocationCause::Role).await?;
            generation = admin.validate_credential_generation(account, None).await?.ok_or_else(no_role)?;
        }
        admin.store.set_sso_role(account, new_role.as_ref()).await?;
    }

    // The role from the groups applies only if the account's own role does not cover it.
    let own_grant = admin.grant_of(account).await?;
    let is_covered = |grant: &Grant| own_grant.as_ref().is_some_and(|own| own.covers(grant));
    let group_grant = group_grant.filter(|grant| !is_covered(grant));
    let is_role_external = group_grant.is_some();
    let grant = group_grant.or(own_grant).ok_or_else(no_role)?;
    Ok((Caller::for_account(account, grant, Some(generation), "console"), is_role_external))
}

/// Whether neither the provider's groups nor the account itself give the user a role.
async fn lacks_any_role(admin: &Admin, user: &User) -> bool {
    let has_role_from_groups = matches!(user.role, Ok(Some(_)));
    !has_role_from_groups && matches!(admin.grant_of(&user.identity.account).await, Ok(None))
}

/// Logs why the provider has sent the browser back without a code, and returns the error for the user.
fn report_incomplete_login(query: &[(String, String)]) -> Error {
    let [error, description] =
        ["error", "error_description"].map(|name| format!("{:.300}", parameter_value(query, name)));
    tracing::info!(?error, ?description, "the OpenID provider has not completed a console login");
    failure!(Unauthenticated, "sso-incomplete", "the identity provider has not completed the login")
}

/// Handles the browser's return from the provider: verifies the login, records it, and starts a session.
pub(super) async fn finish_login(
    State(admin): State<Arc<Admin>>,
    Extension(client): Extension<ClientAddress>,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
) -> Response {
    let query = parse_urlencoded(query.unwrap_or_default().as_bytes());
    let pending = parse_urlencoded(cookie(&headers, PENDING_LOGIN_COOKIE).as_bytes());
    let outcome = async {
        let domain = parameter_value(&pending, "domain");
        let provider = oidc_provider(&admin, domain, client).await?;
        let state = parameter_value(&query, "state");
        let code = parameter_value(&query, "code");
        if code.is_empty() {
            return Err(report_incomplete_login(&query));
        }
        let secret = parameter_value(&pending, "secret");
        let user = provider.finish_login(&redirect_uri(&admin), secret, state, code).await.map_err(login_error)?;

        let caller = caller_for_user(&admin, domain, &user).await;
        let login_outcome = match &caller {
            Ok(_) => LoginOutcome::Success,
            Err(_) if lacks_any_role(&admin, &user).await => LoginOutcome::NoRole,
            Err(error) => outcome_of_error(error),
        };
        let ClientAddress(address) = client;
        admin.record_login(&user.identity.account, address, "console", login_outcome);
        let (caller, is_role_external) = caller?;

        let attributes = cookie_attributes(&admin, &headers)?;
        let session_cookie = start_session(&admin, &caller, is_role_external, address, attributes).await?;
        let expired_pending_cookie = format!("{PENDING_LOGIN_COOKIE}=; Path=/; Max-Age=0");
        let cookies = [(header::SET_COOKIE, session_cookie), (header::SET_COOKIE, expired_pending_cookie)];
        Ok((AppendHeaders(cookies), redirect_page(parameter_value(&pending, "next"), &headers)?).into_response())
    };
    outcome.await.unwrap_or_else(|error| login_error_page(&error, LoginView::new(&admin, &headers)))
}
