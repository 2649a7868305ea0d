//! The routes that invite users and groups to a room.

use std::collections::BTreeSet;

use serde_json::json;

use super::call::{Call, batches, strings};
use super::failure::Outcome;
use super::{groups, services};
use crate::error::Result;

pub(super) async fn invite(call: &Call) -> Outcome<()> {
    let room = services::requested_room(call)?;
    // This read only checks that the room exists.
    call.run("room.subject", json!({ "room": room })).await?;
    let mut named = BTreeSet::new();
    let mut in_groups = BTreeSet::new();
    for name in call.path_or_list("jid", "jidsToInvite") {
        if groups::is_meant_by(call, &name).await? {
            in_groups.extend(groups::members(call, &name).await?);
        } else {
            named.insert(call.account_jid(&name)?);
        }
    }
    let mut banned = send(call, &room, &named | &in_groups, call.body["reason"].as_str()).await?;
    // Only users who were named directly cause an error. Banned members of a group are skipped silently.
    banned.retain(|user| named.contains(user));
    if !banned.is_empty() {
        let users = banned.join(", ");
        let error =
            failure!(Forbidden, "invitees-banned", "all were invited except these banned users: {users}", users);
        return Err(error.into());
    }
    Ok(())
}

/// Invites the users who are not banned, and returns the others.
pub(super) async fn send(
    call: &Call,
    room: &str,
    users: BTreeSet<String>,
    reason: Option<&str>,
) -> Result<Vec<String>> {
    let mut banned = Vec::new();
    for batch in batches(&Vec::from_iter(users)) {
        let output = call.run("room.invite", json!({ "room": room, "users": batch, "reason": reason })).await?;
        banned.extend(strings(&output["banned"]));
    }
    Ok(banned)
}
