//! The page on which users export their data and delete their account.

use std::sync::Arc;

use serde_json::json;

use super::error::{PageError, PageResult};
use super::login::redirect_to_login;
use super::throttle;
use super::user::User;
use super::visit::Visit;
use crate::commands::all::command;

pub(super) fn show(visit: &Visit, user: &User) -> PageResult {
    user.render(visit, "data", json!({}))
}

/// Sends the user's data as a download. The exports in progress and those per hour are both limited.
pub(super) async fn export(visit: &Visit, user: &User) -> PageResult {
    let admin = &visit.admin;
    user.confirm_identity(visit).await?;
    let permit = admin.account_pages.exports.try_take(Some(user.account.to_string()), 1).ok_or(PageError::THROTTLED)?;
    throttle::EXPORTS.charge_account(admin, &user.account).await?;
    let output = user.run(visit, "user.export", json!({})).await?;
    let download = command("user.export")?.download.ok_or(PageError::NOT_FOUND)?;
    let mut response = download(admin.clone(), output);
    // The response carries the permit, so the export counts as in progress until the response is dropped.
    response.extensions_mut().insert(Arc::new(permit));
    admin.count_page_event("exported");
    Ok(response)
}

pub(super) async fn delete_account(visit: &Visit, user: &User) -> PageResult {
    if !user.can_delete_account() {
        return Err(PageError::NOT_ALLOWED);
    }
    if visit.field("understood").is_empty() {
        return Err(PageError::invalid("understood", "not-confirmed"));
    }
    user.confirm_identity(visit).await?;
    user.run(visit, "user.remove", json!({})).await?;
    visit.admin.count_page_event("deleted");
    Ok(redirect_to_login(visit, "deleted"))
}
