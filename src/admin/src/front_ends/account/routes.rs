//! Maps a request to its page. A POST runs the page's action; if that fails, the page is shown again with the error.

use axum::response::Response;

use super::error::{PageError, PageResult};
use super::user::User;
use super::visit::Visit;
use super::{
    assets, content, data, devices, invitation, login, password, profile, recovery_email, reset, sso, throttle,
};
use crate::error::ErrorKind;
use crate::services::access::sso::CALLBACK_PAGE;

#[derive(Clone, Copy)]
enum PublicPage {
    Login,
    Forgot,
    Reset,
    Invitation,
    ConfirmEmail,
}

/// The pages whose handlers take a [`User`], which requires a login (threat T44).
#[derive(Clone, Copy)]
enum UserPage {
    Profile,
    Password,
    Devices,
    Data,
    Content,
}

pub(super) async fn respond(mut visit: Visit) -> Response {
    let outcome = route(&mut visit).await;
    outcome.unwrap_or_else(|error| visit.error_page(error))
}

async fn route(visit: &mut Visit) -> PageResult {
    if visit.request.is_post {
        visit.read_form().await?;
    }
    match visit.request.path.as_str() {
        "" => serve_user(visit, UserPage::Profile).await,
        "password" => serve_user(visit, UserPage::Password).await,
        "devices" => serve_user(visit, UserPage::Devices).await,
        "data" => serve_user(visit, UserPage::Data).await,
        "content" => serve_user(visit, UserPage::Content).await,
        "login" => serve_public(visit, PublicPage::Login).await,
        "forgot" => serve_public(visit, PublicPage::Forgot).await,
        "reset" => serve_public(visit, PublicPage::Reset).await,
        "invite" => serve_public(visit, PublicPage::Invitation).await,
        recovery_email::CONFIRMATION_PAGE => serve_public(visit, PublicPage::ConfirmEmail).await,
        _ => serve_page_without_form(visit).await,
    }
}

/// Serves the pages and files that have no form, and therefore accept no POST.
async fn serve_page_without_form(visit: &mut Visit) -> PageResult {
    if visit.request.is_post {
        return Err(PageError::NOT_FOUND);
    }
    match visit.request.path.as_str() {
        "welcome" => Box::pin(invitation::show_welcome(visit)).await,
        "sso" => Box::pin(sso::begin(visit)).await,
        CALLBACK_PAGE => Box::pin(sso::finish(visit)).await,
        name => assets::serve(&visit.admin.configuration.account_pages(), name).ok_or(PageError::NOT_FOUND),
    }
}

async fn serve_public(visit: &mut Visit, page: PublicPage) -> PageResult {
    if visit.request.is_post {
        let outcome = match page {
            PublicPage::Login => Box::pin(login::log_in(visit)).await,
            PublicPage::Forgot => reset::request_email(visit).await,
            PublicPage::Reset => Box::pin(reset::set_password(visit)).await,
            PublicPage::Invitation => Box::pin(invitation::register(visit)).await,
            PublicPage::ConfirmEmail => Box::pin(recovery_email::confirm(visit)).await,
        };
        match outcome {
            Ok(response) => return Ok(response),
            Err(error) => visit.error = Some(error),
        }
    }
    match page {
        PublicPage::Login => login::show(visit),
        PublicPage::Forgot => reset::show_request_form(visit),
        PublicPage::Reset => Box::pin(reset::show(visit)).await,
        PublicPage::Invitation => invitation::show(visit).await,
        PublicPage::ConfirmEmail => Box::pin(recovery_email::show_confirmation(visit)).await,
    }
}

async fn serve_user(visit: &mut Visit, page: UserPage) -> PageResult {
    let user = match User::authenticate(visit).await {
        Err(error) if error.kind == ErrorKind::Unauthenticated => {
            // Show the login form instead. Only a visitor who has submitted a form also sees the error.
            visit.error = visit.request.is_post.then_some(error);
            return login::show(visit);
        }
        user => user?,
    };
    visit.domain = user.account.domain().into();
    if visit.request.is_post {
        match Box::pin(run_action(visit, &user)).await {
            Ok(response) => return Ok(response),
            Err(error) => visit.error = Some(error),
        }
    }
    match page {
        UserPage::Profile => profile::show(visit, &user).await,
        UserPage::Password => password::show(visit, &user).await,
        UserPage::Devices => devices::show(visit, &user).await,
        UserPage::Content => content::show(visit, &user).await,
        UserPage::Data => data::show(visit, &user),
    }
}

/// Runs the action that a logged-in user's form names. All actions but the logout count against a rate limit.
async fn run_action(visit: &Visit, user: &User) -> PageResult {
    if visit.field("_action") == "logout" {
        return login::log_out(visit).await;
    }
    throttle::CHANGES.charge_account(&visit.admin, &user.account).await?;
    match visit.field("_action") {
        "profile" => profile::save(visit, user).await,
        "avatar" => profile::upload_avatar(visit, user).await,
        "remove-avatar" => profile::set_avatar(visit, user, None).await,
        "password" => password::change(visit, user).await,
        "recovery" => recovery_email::change(visit, user).await,
        "revoke" => devices::revoke(visit, user).await,
        "delete-content" => content::delete(visit, user).await,
        "export" => data::export(visit, user).await,
        "delete" => data::delete_account(visit, user).await,
        _ => Err(PageError::new(ErrorKind::Invalid, "stale-form")),
    }
}
