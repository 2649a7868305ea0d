//! Reads the audit log.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_storage::audit::ListedEntry;

use super::access::List;
use super::domain_or_empty;
use crate::access::Role::Administrator;
use crate::error::Result;
use crate::registry::{Call, Registry};
use crate::types::{Page, Time};

pub(super) fn register(registry: &mut Registry) {
    registry.add("audit.list", "GET /audit", Administrator, "Audit log", list_entries);
}

#[derive(Deserialize, JsonSchema)]
struct AuditSearch {
    /// Text to look for in the actor, the command or its input.
    search: Option<String>,
    #[serde(flatten)]
    list: List,
}

#[derive(Serialize, JsonSchema)]
struct Entry {
    time: Time,
    actor: String,
    via: String,
    command: String,
    #[schemars(extend("format" = "json"))]
    input: String,
    /// `done`, `failed` with the cause, or `started` if the outcome is unknown.
    outcome: String,
    #[schemars(extend("x-column" = false))]
    id: u64,
}

async fn list_entries(
    call: Call,
    AuditSearch { search, list: List { domain, paging } }: AuditSearch,
) -> Result<Page<Entry>> {
    let text = search.as_deref().unwrap_or_default().trim();
    let rows = call
        .store
        .audit_page(domain_or_empty(&domain), text, paging.descending_cursor()?, paging.fetch_limit())
        .await?;
    let entry = |ListedEntry { id, recorded_at, actor, interface: via, command, input, outcome }| Entry {
        time: Time(recorded_at),
        actor,
        via,
        command,
        input,
        outcome,
        id,
    };
    let entries = rows.into_iter().map(entry).collect();
    Ok(paging.build_page(entries, |entry| entry.id.to_string()))
}
