//! Finds the code that destroys stored messages. The store's traits are released, so their methods cannot take a
//! permit, and this test stands in for the compiler.

use std::collections::BTreeSet;

use crate::fixtures::test_source_path;
use crate::tidy::tracked_files;

/// The crates that serve users and administrators.
const CRATES: [&str; 3] = ["admin", "engine", "modules"];

const DESTROYING_CALLS: [&str; 8] = [
    ".delete_messages(",
    ".erase_conversations",
    ".log_delete(",
    "Change::LogReplace",
    "AccountAction::Remove",
    "call.remove_account(",
    "context.remove_account(",
    "lifecycle::remove(",
];

/// The files that may contain such a call, each with the reason.
const ALLOWED: [(&str, &str); 8] = [
    ("modules/src/destruction.rs", "The methods of a permit."),
    ("modules/src/retraction/mod.rs", "A tombstone without a permit keeps the content."),
    ("admin/src/services/account_actions.rs", "It takes a permit."),
    ("modules/src/xep0175_anonymous.rs", "It calls `Server::remove_account`, which asks the guard."),
    ("admin/src/front_ends/grpc/mod.rs", "It runs the command `user.remove`."),
    ("engine/src/engine/administration.rs", "It executes an account action."),
    ("engine/src/rfc6121/routing/repair.rs", "It deletes a message whose sender has got an error."),
    ("admin/src/services/erasure/messages.rs", "It asks the guard for each archive."),
];

#[test]
fn only_listed_files_destroy_messages_without_a_permit() {
    let root = test_source_path("../src");
    let mut found = BTreeSet::new();
    for file in tracked_files(&root) {
        let is_searched = CRATES.iter().any(|name| file.starts_with(&format!("{name}/src/")));
        if !is_searched || !file.ends_with(".rs") || file.contains("test") {
            continue;
        }
        // Git lists a deleted file until the deletion is staged.
        let Ok(text) = std::fs::read_to_string(root.join(&file)) else { continue };
        let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
        let unguarded = code.replace("permit.delete_messages(", "");
        if DESTROYING_CALLS.iter().any(|call| unguarded.contains(call)) {
            found.insert(file);
        }
    }
    let allowed = BTreeSet::from(ALLOWED.map(|(file, _)| file.to_owned()));
    let differences = Vec::from_iter(found.symmetric_difference(&allowed));
    assert!(differences.is_empty(), "get a permit from `Guard::may_destroy`, or update `ALLOWED`: {differences:?}");
}
