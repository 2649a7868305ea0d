//! An invitation's landing page (XEP-0401), and registration in the browser.

use axum::http::header::SET_COOKIE;
use axum::response::{IntoResponse, Redirect};
use serde_json::json;
use vesta_modules::xep0401_invitations::landing::{self, OpenInvitation, RegisterInvited};
use vesta_xmpp::{BareJid, Jid};

use super::error::{PageError, PageResult};
use super::login::start_session;
use super::throttle::{LINK_FAILURES, Limit};
use super::user::{User, own_caller};
use super::visit::Visit;
use crate::error::ErrorKind;
use crate::services::audit;

const UNUSABLE_INVITATION: PageError = PageError::new(ErrorKind::NotFound, "invitation");

/// The visitor's operating system. The first match counts, because Android's user agent also names Linux, and that of
/// iOS names Mac OS.
fn platform(user_agent: &str) -> Option<&'static str> {
    let platforms = [
        ("Android", "android"),
        ("CrOS", "android"),
        ("iPhone", "ios"),
        ("iPad", "ios"),
        ("Mac OS", "macos"),
        ("Windows", "windows"),
        ("Linux", "linux"),
    ];
    platforms.into_iter().find(|(marker, _)| user_agent.contains(marker)).map(|(_, platform)| platform)
}

/// The invitation whose token is in the page's URL.
async fn find(visit: &Visit) -> PageResult<OpenInvitation> {
    visit.admin.require_not_suspended(&visit.domain)?;
    let found = landing::find(&visit.admin.unrestricted_module_call(), &visit.domain, visit.query("token")).await?;
    found.ok_or(UNUSABLE_INVITATION)
}

pub(super) async fn show(visit: &Visit) -> PageResult {
    let invitation = LINK_FAILURES.guard(visit, Result::is_err, find(visit)).await?;
    visit.render("invitation", json!({ "invitation": invitation, "platform": platform(visit.header("user-agent")) }))
}

/// The page after a registration.
pub(super) async fn show_welcome(visit: &mut Visit) -> PageResult {
    let account = User::authenticate(visit).await?.account;
    visit.domain = account.domain().into();
    visit.render("welcome", json!({ "account": account.as_str(), "platform": platform(visit.header("user-agent")) }))
}

/// Creates the invited account, and logs the visitor in.
pub(super) async fn register(visit: &Visit) -> PageResult {
    let admin = &visit.admin;
    let config = visit.admin.configuration.account_pages();
    let count = u64::from(config.registrations_per_hour);
    let is_address_limited = config.limits_loopback_registrations || !visit.client.to_canonical().is_loopback();
    // Failed attempts count against the limit for links, and successful ones against the limit for registrations.
    let attempt = Box::pin(LINK_FAILURES.guard(visit, Result::is_err, create_account(visit)));
    // A count of 0 turns the limit for registrations off.
    let account = if count > 0 && is_address_limited {
        let registrations = Limit { name: "registration", count, seconds: 3600 };
        registrations.guard(visit, Result::is_ok, attempt).await?
    } else {
        attempt.await?
    };
    let input = json!({ "account": account.as_str() });
    audit::record_entry(admin, &own_caller(&account, "invitation"), "user.add", &visit.domain, &input, None).await;
    admin.count_page_event("registered");
    let login = admin.log_in_user(&account, visit.field("new_password"), visit.client).await;
    let Ok(Some(generation)) = login else {
        // The login may be throttled, or a directory may claim the name. The registration has succeeded all the same.
        return Ok(super::login::redirect_to_login(visit, "registered"));
    };
    let is_sso = false;
    let cookie = start_session(visit, &account, generation, is_sso).await?;
    Ok(([(SET_COOKIE, cookie)], Redirect::to("welcome")).into_response())
}

/// Creates the account with the name that the invitation prescribes, or else with the name that the visitor entered.
async fn create_account(visit: &Visit) -> PageResult<BareJid> {
    let invitation = find(visit).await?;
    if !invitation.can_register {
        return Err(PageError::NOT_ALLOWED);
    }
    let name = invitation.user_name.as_deref().unwrap_or(visit.field("user_name").trim());
    // The visitor may have entered the whole address.
    let name = match name.split_once('@') {
        Some((local_part, domain)) if domain.to_lowercase() == visit.domain => local_part,
        _ => name,
    };
    let address = Jid::from_parts(Some(name), &visit.domain, None);
    let account = address.map_err(|_| PageError::invalid("user_name", "user-name"))?.to_bare();
    let request =
        RegisterInvited { token: visit.query("token").into(), password: visit.new_password(&visit.domain)?.into() };
    visit.admin.unrestricted_module_call().send_json(&account, request).await.map_err(|error| match error.kind {
        ErrorKind::Conflict => PageError::invalid("user_name", "name-taken"),
        ErrorKind::NotFound => UNUSABLE_INVITATION,
        _ => PageError::from(error).at("new_password"),
    })?;
    Ok(account)
}
