//! The forms with which users choose and confirm the address for their reset links.

use axum::http::header::SET_COOKIE;
use axum::response::IntoResponse;
use lettre::Address;
use serde_json::{Value, json};
use vesta_storage::administration::recovery_emails::RecoveryEmail;
use vesta_xmpp::BareJid;

use super::error::{PageError, PageResult};
use super::login::start_session;
use super::recovery::{self, LINK_LIFETIME};
use super::throttle::{CONFIRMATION_EMAILS, CONFIRMATIONS_PER_MAILBOX, LINK_FAILURES, RESET_REQUESTS};
use super::user::{User, own_caller};
use super::visit::{Visit, redirect_with_notice};
use crate::services::account_pages::is_eligible;
use crate::services::audit;

pub(super) const CONFIRMATION_PAGE: &str = "confirm-email";
const AUDITED_AS: &str = "user.set-recovery-email";

/// The address for the templates. Null if the user cannot get reset links by email.
pub(super) async fn to_view(visit: &Visit, user: &User) -> PageResult<Value> {
    if !is_eligible(&visit.admin, &user.account, &user.access) {
        return Ok(Value::Null);
    }
    Ok(json!({ "email": visit.admin.store.recovery_email(&user.account).await?.map(|it| it.email) }))
}

/// Handles the form for the recovery address. An empty field removes the address. A new address applies only after its
/// confirmation.
pub(super) async fn change(visit: &Visit, user: &User) -> PageResult {
    let admin = &visit.admin;
    let entered = visit.field("recovery_email").trim();
    if !is_eligible(admin, &user.account, &user.access) {
        return Err(PageError::NOT_ALLOWED);
    }
    user.confirm_identity(visit).await?;
    let current = admin.store.recovery_email(&user.account).await?.map(|it| it.email).unwrap_or_default();
    if entered == current {
        return Ok(redirect_with_notice("password", "unchanged"));
    }
    if entered.is_empty() {
        replace_and_notify(visit, &user.account, None).await?;
        user.record_change(visit, AUDITED_AS, &["email"]).await;
        return Ok(redirect_with_notice("password", "recovery-removed"));
    }
    let address: Address = entered.parse().map_err(|_| PageError::invalid("recovery_email", "email"))?;
    // The request counts against the rate limit whatever its outcome.
    RESET_REQUESTS.guard(visit, |_| true, Box::pin(send_confirmation(visit, user, &address))).await?;
    Ok(redirect_with_notice("password", "recovery-sent"))
}

/// Emails a confirmation link to the address that the user has entered.
async fn send_confirmation(visit: &Visit, user: &User, address: &Address) -> PageResult<()> {
    let admin = &visit.admin;
    let account = &user.account;
    let (Some(smtp), Some(url)) = (&admin.configuration.account_pages().smtp, &user.policy.url) else {
        return Err(PageError::NOT_ALLOWED);
    };
    CONFIRMATION_EMAILS.charge_account(admin, account).await?;
    CONFIRMATIONS_PER_MAILBOX.charge_mailbox(admin, address).await?;
    let lifetime_ms = LINK_LIFETIME.as_millis() as u64;
    let secret = admin.issue_confirmation_link(account, user.access.generation, address.as_ref(), lifetime_ms).await?;
    let link = format!("{url}{CONFIRMATION_PAGE}?token={secret}");
    let [subject, body] =
        recovery::compose(admin, "account-confirmation-email", visit.language, account, &link, lifetime_ms);
    let outcome = smtp.send(address, &subject, &body).await;
    admin.count_page_event(if outcome.is_ok() { "email_sent" } else { "email_failed" });
    outcome.map_err(|error| {
        tracing::warn!(%account, %error, "cannot send a confirmation link; run `vesta ctl mail test`");
        PageError::invalid("recovery_email", "not-sent")
    })
}

/// Stores the new address and notifies the previous one, so that the account's owner learns if someone else has the
/// password. A failure to notify does not prevent the change.
async fn replace_and_notify(visit: &Visit, account: &BareJid, email: Option<String>) -> PageResult<()> {
    let admin = &visit.admin;
    let previous = admin.store.recovery_email(account).await?.filter(|it| Some(&it.email) != email.as_ref());
    admin.replace_recovery_email(account, email.map(|email| RecoveryEmail { email, is_confirmed: true })).await?;
    if let Some(previous) = previous {
        notify_previous_address(visit, account, &previous.email).await;
    }
    Ok(())
}

/// Tells a former recovery address that it was replaced. Does nothing without a mail server or a valid address.
async fn notify_previous_address(visit: &Visit, account: &BareJid, previous: &str) {
    let admin = &visit.admin;
    let pages = admin.configuration.account_pages();
    let Some(smtp) = &pages.smtp else { return };
    let Ok(address) = previous.parse::<Address>() else { return };
    // This email contains no link.
    let link = "";
    let lifetime_ms = 0;
    let [subject, body] =
        recovery::compose(admin, "account-replaced-email", visit.language, account, link, lifetime_ms);
    let outcome = smtp.send(&address, &subject, &body).await;
    admin.count_page_event(if outcome.is_ok() { "email_sent" } else { "email_failed" });
    if let Err(error) = outcome {
        tracing::warn!(%account, %error, "cannot notify the previous recovery email of its replacement");
    }
}

/// The account and the email address that the confirmation link in the page's URL is for.
async fn find_link(visit: &Visit) -> PageResult<(BareJid, String)> {
    visit.admin.confirmation_link(visit.query("token")).await.map_err(PageError::of_link)
}

/// Shows the confirmation form. The link stays valid, because mail filters fetch links.
pub(super) async fn show_confirmation(visit: &mut Visit) -> PageResult {
    let (account, email) = LINK_FAILURES.guard(visit, Result::is_err, find_link(visit)).await?;
    visit.domain = account.domain().into();
    visit.render(CONFIRMATION_PAGE, json!({ "account": account.as_str(), "email": email }))
}

/// Confirms the address. This requires the password, or else the owner of a mistyped address could confirm it and then
/// reset the password.
pub(super) async fn confirm(visit: &Visit) -> PageResult {
    let admin = &visit.admin;
    let (account, email) = LINK_FAILURES.guard(visit, Result::is_err, find_link(visit)).await?;
    let generation = admin.log_in_user(&account, visit.field("password"), visit.client).await?;
    let generation = generation.ok_or(PageError::invalid("password", "wrong-password"))?;
    let was_unused = admin.revoke_token(visit.query("token")).await?;
    if !was_unused {
        return Err(PageError::UNUSABLE_LINK);
    }
    replace_and_notify(visit, &account, Some(email)).await?;
    let input = json!({ "account": account.as_str(), "fields": ["email"] });
    audit::record_entry(admin, &own_caller(&account, "account-page"), AUDITED_AS, account.domain(), &input, None).await;
    let is_sso = false;
    let cookie = start_session(visit, &account, generation, is_sso).await?;
    Ok(([(SET_COOKIE, cookie)], redirect_with_notice("password", "recovery-confirmed")).into_response())
}
