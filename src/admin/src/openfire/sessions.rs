//! Openfire's routes for sessions, broadcasts and the count of offline messages.

use serde_json::{Value, json};

use super::format::Reply;
use super::{Call, localpart, unknown_route};
use crate::error::Result;
use crate::registry::text_of;

pub(super) async fn route(call: &Call, method: &str, path: &[&str]) -> Result<Reply> {
    match (method, path) {
        ("GET", ["sessions", user @ ..]) if user.len() < 2 => {
            let filter = json!({ "domain": call.domain, "account": user.first().map(|name| call.account(name)) });
            Ok(Reply::list("sessions", call.list("session.list", filter).await?.iter().map(to_openfire_session)))
        }
        ("DELETE", ["sessions", user]) => {
            for session in call.list("session.list", json!({ "account": call.account(user) })).await? {
                crate::error::optional(call.run("session.close", json!({ "session": session["session"] })).await)?;
            }
            Ok(Reply::Done)
        }
        ("POST", ["messages", "users"]) => call
            .run("message.broadcast", json!({ "domain": call.domain, "body": call.required_field("body")? }))
            .await
            .map(|_| Reply::Created),
        ("GET", ["archive", "messages", "unread", jid]) => {
            let user = call.run("user.show", json!({ "account": call.account(jid) })).await?;
            Ok(Reply::Document("archive", json!({ "jid": jid, "count": user["offline_messages"] })))
        }
        ("GET", ["system", "statistics", "sessions"]) => {
            let count = call.run("session.count", json!({ "domain": call.domain })).await?;
            Ok(Reply::Document(
                "sessions",
                json!({ "localSessions": count["sessions"], "clusterSessions": count["sessions"] }),
            ))
        }
        _ => Err(unknown_route()),
    }
}

/// Converts a command's time value to milliseconds since 1970.
pub(super) fn to_unix_millis(time: &Value) -> Option<u64> {
    serde_json::from_value(time.clone()).ok().map(|time: crate::types::Time| time.0)
}

fn to_openfire_session(row: &Value) -> Value {
    let presence = match row["presence"].as_str().unwrap_or_default() {
        "online" => "Online",
        "away" => "Away",
        "chat" => "Available to Chat",
        "dnd" => "Do Not Disturb",
        "xa" => "Extended Away",
        _ => "Unknown/Not Recognized",
    };
    json!({
        "sessionId": row["session"],
        "username": localpart(&row["session"]),
        "resource": text_of(&row["session"]).split_once('/').map(|(_, resource)| resource),
        "node": "Local",
        "sessionStatus": if row["presence"] == "detached" { "Detached" } else { "Authenticated" },
        "presenceStatus": presence,
        "presenceMessage": row["status_text"].as_str().filter(|text| !text.is_empty()),
        "priority": row["priority"].as_i64().unwrap_or(0),
        "creationDate": to_unix_millis(&row["since"]),
        "lastActionDate": to_unix_millis(&row["since"]),
    })
}
