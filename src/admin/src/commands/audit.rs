//! Reads the audit log.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_storage::sql::Record;

use super::access::List;
use super::or_empty;
use crate::access::Role::Administrator;
use crate::error::Result;
use crate::registry::{Call, Registry};
use crate::types::{Page, Time};

pub(super) fn register(registry: &mut Registry) {
    registry.add("audit.list", "GET /audit", Administrator, "Audit log", audit);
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
    #[serde(skip)]
    id: u64,
}

async fn audit(call: Call, AuditSearch { search, list: List { domain, paging } }: AuditSearch) -> Result<Page<Entry>> {
    macro_rules! select {
        ($condition:literal) => {
            concat!(
                "SELECT id, at, actor, via, command, input, outcome FROM audit_log WHERE ",
                $condition,
                " AND id <= $2 AND (actor || ' ' || command || ' ' || input) LIKE $3 ESCAPE '!' ORDER BY id DESC LIMIT $4"
            )
        };
    }
    let sql = if domain.is_some() { select!("domain = $1") } else { select!("$1 = ''") };
    let pattern =
        format!("%{}%", search.unwrap_or_default().trim().replace('!', "!!").replace('%', "!%").replace('_', "!_"));
    let params =
        [or_empty(&domain).into(), paging.start_number()?.into(), pattern.as_str().into(), paging.fetch().into()];
    let entry = |row: &Record| {
        Ok(Entry {
            time: Time(row.number("at")?),
            actor: row.text("actor")?,
            via: row.text("via")?,
            command: row.text("command")?,
            input: row.text("input")?,
            outcome: row.text("outcome")?,
            id: row.number("id")?,
        })
    };
    let entries = call.store.query(sql, &params).await?.iter().map(entry).collect::<Result<_>>()?;
    Ok(paging.page(entries, |entry| entry.id.to_string()))
}
