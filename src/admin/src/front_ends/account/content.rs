//! The page on which users delete their conversations and files.

use serde_json::json;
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

pub(super) async fn delete(visit: &Visit, user: &User) -> PageResult {
    if !may_delete(visit, user).await? {
        return Err(PageError::NOT_ALLOWED);
    }
    let mut commands = Vec::new();
    for List { name, delete_command, key_field, .. } in LISTS {
        // The checkbox of a selected row is named `LIST:KEY`.
        let selected = visit.form.keys().filter_map(|it| it.strip_prefix(name)?.strip_prefix(':'));
        commands
            .extend(selected.map(|it| (delete_command, json!({ "account": user.account.as_str(), key_field: it }))));
    }
    if !(1..=LISTS.len() * ROWS_PER_LIST).contains(&commands.len()) {
        return Err(PageError::invalid("content", "no-content-selected"));
    }
    user.confirm_identity(visit).await?;
    for (command, input) in commands {
        none_if_not_found(visit.admin.call_with_json(&user.caller(), command, input).await)?;
    }
    Ok(redirect_with_notice("content", "content-deleted"))
}
