//! The routes for sessions, broadcasts and the count of offline messages.

use serde_json::{Value, json};
use vesta_xmpp::Jid;

use super::call::{Call, required};
use super::failure::Outcome;
use crate::command_registry::text_of;
use crate::error::none_if_not_found;

pub(super) async fn list(call: &Call) -> Outcome<Value> {
    list_matching(call, json!({ "domain": call.domain })).await
}

pub(super) async fn list_of_user(call: &Call) -> Outcome<Value> {
    list_matching(call, json!({ "account": call.account()? })).await
}

async fn list_matching(call: &Call, filter: Value) -> Outcome<Value> {
    let rows = call.list("session.list", filter).await?;
    Ok(json!({ "sessions": Value::from_iter(rows.iter().filter_map(|row| to_entity(call, row))) }))
}

fn to_entity(call: &Call, row: &Value) -> Option<Value> {
    let jid = Jid::parse(&text_of(&row["session"])).ok()?;
    let presence = match row["presence"].as_str().unwrap_or_default() {
        "online" => "Online",
        "away" => "Away",
        "chat" => "Available to Chat",
        "dnd" => "Do Not Disturb",
        "xa" => "Extended Away",
        _ => "Unknown/Not Recognized",
    };
    Some(json!({
        "sessionId": jid.as_str(),
        "username": jid.local(),
        "resource": jid.resource(),
        "node": if call.admin.router.leads_shard_of(&jid.to_bare()) { "Local" } else { "Remote" },
        "sessionStatus": if row["presence"] == "detached" { "Detached" } else { "Authenticated" },
        "presenceStatus": presence,
        "presenceMessage": row["status_text"].as_str().filter(|text| !text.is_empty()),
        "priority": row["priority"].as_i64().unwrap_or(0),
        "hostAddress": row["ip_address"],
        "hostName": row["ip_address"],
        "creationDate": row["since"],
        "lastActionDate": row["presence_since"].as_str().or(row["since"].as_str()),
        "secure": row["tls_version"] != "",
    }))
}

pub(super) async fn close(call: &Call) -> Outcome<()> {
    none_if_not_found(call.run("session.close", json!({ "session": call.account()? })).await)?;
    Ok(())
}

pub(super) async fn count(call: &Call) -> Outcome<Value> {
    let cluster = call.run("session.count", json!({ "domain": call.domain })).await?;
    let (local, _) = call.admin.router.session_and_account_counts(Some(&call.domain));
    Ok(json!({ "localSessions": local, "clusterSessions": cluster["sessions"] }))
}

pub(super) async fn broadcast(call: &Call) -> Outcome<()> {
    call.run("message.broadcast", json!({ "domain": call.domain, "body": required(&call.body, "body")? })).await?;
    Ok(())
}

pub(super) async fn count_unread(call: &Call) -> Outcome<Value> {
    let account = call.account_jid(call.path("jid"))?;
    let user = none_if_not_found(call.run("user.show", json!({ "account": account })).await)?;
    let count = user.and_then(|user| user["offline_messages"].as_u64()).unwrap_or(0);
    Ok(json!({ "jid": call.path("jid"), "count": count }))
}
