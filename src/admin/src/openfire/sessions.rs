//! Openfire's routes for sessions, broadcasts and the count of offline messages.

use serde_json::{Value, json};

use super::format::Reply;
use super::{Call, localpart, unknown_route_error};
use crate::error::Result;
use crate::registry::text_of;

pub(super) async fn route(call: &Call, method: &str, path: &[&str]) -> Result<Reply> {
    match (method, path) {
        ("GET", ["sessions", user @ ..]) if user.len() < 2 => {
            let filter = json!({ "domain": call.domain, "account": user.first().map(|name| call.account_jid(name)) });
            Ok(Reply::list(
                "sessions",
                call.run_list_command("session.list", filter).await?.iter().map(to_openfire_session),
            ))
        }
        ("DELETE", ["sessions", user]) => {
            for session in call.run_list_command("session.list", json!({ "account": call.account_jid(user) })).await? {
                crate::error::none_if_not_found(
                    call.run_command("session.close", json!({ "session": session["session"] })).await,
                )?;
            }
            Ok(Reply::Done)
        }
        ("POST", ["messages", "users"]) => call
            .run_command("message.broadcast", json!({ "domain": call.domain, "body": call.required_field("body")? }))
            .await
            .map(|_| Reply::Created),
        ("GET", ["archive", "messages", "unread", jid]) => {
            let user = call.run_command("user.show", json!({ "account": call.account_jid(jid) })).await?;
            Ok(Reply::Document("archive", json!({ "jid": jid, "count": user["offline_messages"] })))
        }
        ("GET", ["system", "statistics", "sessions"]) => {
            let count = call.run_command("session.count", json!({ "domain": call.domain })).await?;
            Ok(Reply::Document(
                "sessions",
                json!({ "localSessions": count["sessions"], "clusterSessions": count["sessions"] }),
            ))
        }
        _ => Err(unknown_route_error()),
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
