//! The route that shows the audit log as Openfire's security log.

use serde_json::{Value, json};

use super::call::{Call, LIST_ITEMS_MAX, items};
use super::failure::Outcome;
use super::format::to_unix_millis;
use crate::command_registry::text_of;
use crate::types::Time;

const DEFAULT_LIMIT: u64 = 100;
/// The most audit entries per query.
const PAGE_SIZE: u64 = 1_000;

/// An actor without the caller's domain.
fn username<'a>(call: &Call, actor: &'a str) -> &'a str {
    actor.rsplit_once('@').filter(|(_, domain)| *domain == call.domain).map_or(actor, |(name, _)| name)
}

/// Converts an audit entry to an entry of Openfire's log.
fn to_entity(entry: &Value, username: &str, time_seconds: u64) -> Value {
    json!({
        "logId": entry["id"],
        "username": username,
        "timestamp": time_seconds,
        "summary": format!("{}: {}", text_of(&entry["command"]), text_of(&entry["outcome"])),
        "node": entry["via"],
        "details": entry["input"],
    })
}

/// Lists the matching entries, newest first. Times are seconds since 1970, and 0 means no bound.
pub(super) async fn list(call: &Call) -> Outcome<Value> {
    let query = &call.query;
    let user = call.query.text("username").map(|name| username(call, name));
    let mut to_skip = query.number("offset")?.unwrap_or(0);
    let limit = query.number("limit")?.unwrap_or(DEFAULT_LIMIT);
    let start = query.number("startTime")?.unwrap_or(0);
    let end = query.number("endTime")?.filter(|end| *end != 0).unwrap_or(u64::MAX);
    let mut logs = Vec::new();
    let mut cursor = Value::Null;
    // `end` is inclusive and `until` is exclusive. An end beyond 32 bits, which is after the year 2106, sets no bound.
    let until = (end < u64::from(u32::MAX)).then(|| Time((end + 1) * 1000));
    let page_size = if user.is_some() {
        // The search also matches other entries, which are dropped below, so a search for a user reads full pages.
        PAGE_SIZE
    } else {
        // One entry more than needed lets the loop below end without reading another page.
        to_skip.saturating_add(limit).min(PAGE_SIZE - 1) + 1
    };
    loop {
        let input = json!({ "search": user, "until": until, "limit": page_size, "cursor": cursor });
        let mut page = call.run("audit.list", input).await?;
        for entry in items(&page["items"]) {
            let time = to_unix_millis(&entry["time"]).unwrap_or(0) / 1000;
            let actor = text_of(&entry["actor"]);
            if time < start || logs.len() as u64 == limit {
                return Ok(json!({ "logs": logs }));
            }
            if time > end || user.is_some_and(|user| user != username(call, &actor)) {
                continue;
            }
            if to_skip > 0 {
                to_skip -= 1;
                continue;
            }
            logs.push(to_entity(entry, username(call, &actor), time));
        }
        if logs.len() > LIST_ITEMS_MAX {
            let count = LIST_ITEMS_MAX;
            return Err(invalid!("list-too-long", "there are more than {count} entries; lower the limit", count).into());
        }
        cursor = page["next"].take();
        if cursor.is_null() {
            return Ok(json!({ "logs": logs }));
        }
    }
}
