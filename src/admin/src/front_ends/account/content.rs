//! The page on which users delete their conversations and files.

use serde_json::{Value, json};
use vesta_engine::Store;
use vesta_modules::xep0313_archive::RetractedMessages;

use super::error::{PageError, PageResult};
use super::user::User;
use super::visit::{Visit, redirect_with_notice};
use crate::error::none_if_not_found;

const ROWS_PER_LIST: usize = 200;

/// One of the page's lists.
struct List {
    name: &'static str,
    list_command: &'static str,
    delete_command: &'static str,
    /// The input field of `delete_command` that identifies a row.
    key_field: &'static str,
}

const LISTS: [List; 2] = [
    List {
        name: "conversations",
        list_command: "user.conversations",
        delete_command: "user.delete-conversation",
        key_field: "jid",
    },
    List { name: "files", list_command: "user.files", delete_command: "user.delete-file", key_field: "id" },
];

/// Users may delete their content only where the server does not keep retracted messages.
async fn may_delete(visit: &Visit, user: &User) -> PageResult<bool> {
    Ok(match user.policy.retracted_messages {
        RetractedMessages::Auto => !visit.admin.store.has_kept_retracted_messages().await?,
        policy => policy == RetractedMessages::Delete,
    })
}

pub(super) async fn show(visit: &Visit, user: &User) -> PageResult {
    let mut page = json!({ "may_delete": may_delete(visit, user).await? });
    for List { name, list_command, .. } in LISTS {
        let cursor = Some(visit.query(name)).filter(|it| !it.is_empty());
        page[name] = user.run(visit, list_command, json!({ "limit": ROWS_PER_LIST, "cursor": cursor })).await?;
    }
    user.render(visit, "content", page)
}

/// The name and the input of the command that deletes each row that the user has selected.
fn commands_for_selected_rows(visit: &Visit, user: &User) -> Vec<(&'static str, Value)> {
    let mut commands = Vec::new();
    for List { name, delete_command, key_field, .. } in LISTS {
        // The checkbox of a selected row is named `LIST:KEY`.
        let selected_keys = visit.form.keys().filter_map(|checkbox| checkbox.strip_prefix(name)?.strip_prefix(':'));
        for key in selected_keys {
            commands.push((delete_command, json!({ "account": user.account.as_str(), key_field: key })));
        }
    }
    commands
}

/// Deletes the selected conversations and files. A row that no longer exists is not an error.
pub(super) async fn delete(visit: &Visit, user: &User) -> PageResult {
    if !may_delete(visit, user).await? {
        return Err(PageError::NOT_ALLOWED);
    }
    let commands = commands_for_selected_rows(visit, user);
    let rows_on_page_max = LISTS.len() * ROWS_PER_LIST;
    if commands.is_empty() || commands.len() > rows_on_page_max {
        return Err(PageError::invalid("content", "no-content-selected"));
    }
    user.confirm_identity(visit).await?;
    for (command, input) in commands {
        none_if_not_found(visit.admin.call_with_json(&user.caller(), command, input).await)?;
    }
    Ok(redirect_with_notice("content", "content-deleted"))
}
