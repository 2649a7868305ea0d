//! The page on which users see and revoke their devices. A client without SASL2 is no device, and appears only as a
//! connection.

use serde_json::{Value, json};

use super::error::{PageError, PageResult};
use super::user::User;
use super::visit::{Visit, redirect_with_notice};
use crate::command_registry::text_of;
use crate::error::none_if_not_found;

/// All rows that a list command returns for the user's account.
async fn list(visit: &Visit, user: &User, command: &str) -> PageResult<Vec<Value>> {
    let input = json!({ "account": user.account.as_str() });
    Ok(visit.admin.call_list_command(&user.caller(), command, input, usize::MAX).await?)
}

pub(super) async fn show(visit: &Visit, user: &User) -> PageResult {
    let devices = list(visit, user, "user.clients").await?;
    let sessions = list(visit, user, "session.list").await?;
    user.render(visit, "devices", json!({ "devices": devices, "sessions": sessions }))
}

/// Closes the selected sessions, and revokes the selected devices. The form only selects among the user's own lists, so
/// it cannot name another account's session.
pub(super) async fn revoke(visit: &Visit, user: &User) -> PageResult {
    // The checkbox of a selected row is named after the row's key field and its value, as in `id:VALUE`.
    let is_selected = |key: &str, row: &Value| visit.form.contains_key(&format!("{key}:{}", text_of(&row[key])));
    let mut commands = Vec::new();
    for row in list(visit, user, "session.list").await?.iter().filter(|row| is_selected("session", row)) {
        commands.push(("session.close", json!({ "session": row["session"] })));
    }
    for row in list(visit, user, "user.clients").await?.iter().filter(|row| is_selected("id", row)) {
        commands.push(("user.revoke", json!({ "account": user.account.as_str(), "id": row["id"] })));
    }
    if commands.is_empty() {
        return Err(PageError::invalid("devices", "nothing-selected"));
    }
    user.confirm_identity(visit).await?;
    for (command, input) in commands {
        none_if_not_found(visit.admin.call_with_json(&user.caller(), command, input).await)?;
    }
    Ok(redirect_with_notice("devices", "revoked"))
}
