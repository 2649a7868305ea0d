//! The page on which users change their password.

use serde_json::json;

use super::error::{PageError, PageResult};
use super::login::redirect_to_login;
use super::recovery_email;
use super::user::User;
use super::visit::Visit;

pub(super) async fn show(visit: &Visit, user: &User) -> PageResult {
    let recovery = recovery_email::to_view(visit, user).await?;
    user.render(visit, "password", json!({ "recovery": recovery }))
}

/// Changes the password. That ends all of the account's sessions, including this one.
pub(super) async fn change(visit: &Visit, user: &User) -> PageResult {
    if !user.can_change_password() {
        return Err(PageError::NOT_ALLOWED);
    }
    let password = visit.new_password(user.account.domain())?;
    user.confirm_identity(visit).await?;
    user.run(visit, "user.passwd", json!({ "password": password })).await.map_err(|error| error.at("new_password"))?;
    visit.admin.count_page_event("password_changed");
    Ok(redirect_to_login(visit, "password"))
}
