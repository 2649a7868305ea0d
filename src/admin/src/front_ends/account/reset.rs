//! The pages on which a visitor asks for a reset link, and uses one.

use axum::response::{IntoResponse, Redirect};
use serde_json::json;

use super::error::{PageError, PageResult};
use super::login::redirect_to_login;
use super::recovery;
use super::throttle::{LINK_FAILURES, RESET_REQUESTS};
use super::user::own_caller;
use super::visit::Visit;
use crate::services::access::user_tokens::ResetLink;
use crate::state::account_pages::ResetRequest;
use crate::support::crypto::digest;

/// Whether any host offers a reset by email. All hosts count, because the form takes the addresses of all domains.
fn any_host_offers_email(visit: &Visit) -> bool {
    visit.admin.hosts().iter().any(|host| visit.admin.offers_email_reset(host))
}

pub(super) fn show_request_form(visit: &Visit) -> PageResult {
    visit.render("forgot", json!({ "has_email": any_host_offers_email(visit) }))
}

/// Queues a request for a reset link. The response must not reveal whether the account exists, so this reads nothing
/// about the account. It does not report a full queue either, because only the requests of existing accounts take long
/// enough to fill it.
pub(super) async fn request_email(visit: &Visit) -> PageResult {
    let admin = &visit.admin;
    // The form has one field. Its text may be valid as an account's JID, as an email address, or as both.
    let account = visit.named_account().filter(|account| admin.require_host(account.domain()).is_ok());
    let email = visit.field("account").trim().parse::<lettre::Address>().ok();
    let is_offered = match (&account, &email) {
        (_, Some(_)) => any_host_offers_email(visit),
        (Some(account), None) => admin.offers_email_reset(account.domain()),
        (None, None) => return Err(PageError::invalid("account", "not-an-account")),
    };
    if !is_offered {
        return Err(PageError::NOT_ALLOWED);
    }
    // The action is empty, because this call only charges the rate limit.
    RESET_REQUESTS.guard(visit, Result::is_ok, async { Ok(()) }).await?;
    let request = ResetRequest { account, email, language: visit.language, client: visit.client };
    let is_queued = admin.account_pages.reset_requests.try_send(request).is_ok();
    if !is_queued {
        tracing::warn!("dropped a request for a reset link, because too many wait for the mail server");
        admin.count_page_event("email_dropped");
    }
    let target = crate::support::pages::url("forgot", [("done", "requested"), ("domain", visit.domain.as_str())]);
    Ok(Redirect::to(&target).into_response())
}

/// Looks up the link's token. A link from an email is valid only while the account has the same recovery address.
async fn find_link(visit: &Visit) -> PageResult<ResetLink> {
    let link = visit.admin.reset_link(visit.query("token")).await.map_err(PageError::of_link)?;
    if link.email_digest.is_some() {
        let recipient = recovery::recipient(&visit.admin, &link.account).await?;
        if link.email_digest != recipient.map(|(address, _)| digest(address.to_string())) {
            return Err(PageError::UNUSABLE_LINK);
        }
    }
    Ok(link)
}

/// Shows the form for the new password. The link stays valid, because mail filters and chat clients fetch links.
pub(super) async fn show(visit: &mut Visit) -> PageResult {
    let link = LINK_FAILURES.guard(visit, Result::is_err, find_link(visit)).await?;
    visit.domain = link.account.domain().into();
    visit.render("reset", json!({ "account": link.account.as_str() }))
}

pub(super) async fn set_password(visit: &mut Visit) -> PageResult {
    let link = LINK_FAILURES.guard(visit, Result::is_err, use_link(visit)).await?;
    visit.domain = link.account.domain().into();
    visit.admin.count_page_event("password_reset");
    Ok(redirect_to_login(visit, "password"))
}

/// Consumes the link's token, and sets the new password.
async fn use_link(visit: &Visit) -> PageResult<ResetLink> {
    let admin = &visit.admin;
    let link = find_link(visit).await?;
    let input = json!({ "account": link.account.as_str(), "password": visit.new_password(link.account.domain())? });
    // Of two concurrent requests, only the one that deletes the token continues.
    let was_unused = admin.store.delete_token(&link.token.hash).await?;
    if !was_unused {
        return Err(PageError::UNUSABLE_LINK);
    }
    let outcome = admin.call_with_json(&own_caller(&link.account, "reset-link"), "user.passwd", input).await;
    if let Err(error) = outcome {
        // Restore the token, so that the user can try again. If the password has changed despite the error, the
        // account's credential generation has risen, and the restored token is invalid.
        admin.store.insert_token(&link.token).await?;
        return Err(PageError::from(error).at("new_password"));
    }
    Ok(link)
}
