//! The routes for the groups that one user is in.

use serde_json::{Value, json};

use super::call::Call;
use super::failure::{Failure, Outcome};
use super::groups;
use crate::error::{ErrorKind, Result};

pub(super) async fn groups_of(call: &Call, account: &str) -> Result<Vec<String>> {
    call.list_field("user.groups", json!({ "account": account }), "name").await
}

pub(super) async fn list(call: &Call) -> Outcome<Value> {
    Ok(json!({ "groupnames": groups_of(call, &call.account()?).await? }))
}

pub(super) async fn add(call: &Call) -> Outcome<()> {
    join(call, &call.path_or_list("groupName", "groupnames")).await
}

pub(super) async fn remove(call: &Call) -> Outcome<()> {
    leave(call, &call.path_or_list("groupName", "groupnames")).await
}

/// Those of the named groups that the account is in. It may be on another domain.
async fn joined_among(call: &Call, account: &str, names: &[String]) -> Result<Vec<String>> {
    if account.rsplit('@').next() == Some(call.domain.as_str()) {
        return Ok(groups_of(call, account).await?.into_iter().filter(|name| names.contains(name)).collect());
    }
    let mut joined = Vec::new();
    for name in names {
        if groups::exists(call, name).await? && groups::has_member(call, name, account).await? {
            joined.push(name.clone());
        }
    }
    Ok(joined)
}

/// Adds the path's user to all of these groups, or to none. A missing group is created, and is shared with nobody.
pub(super) async fn join(call: &Call, names: &[String]) -> Outcome<()> {
    let account = call.account()?;
    let joined = joined_among(call, &account, names).await?;
    let mut created = Vec::new();
    let mut added = Vec::new();
    let steps = async {
        for name in Vec::from_iter(names.iter().filter(|name| !joined.contains(name))) {
            if create_if_missing(call, name).await? {
                created.push(name.clone());
            }
            // The group's properties still name an administrator who has left by other means than this API.
            groups::remove_administrator(call, name, &account).await?;
            groups::change_members(call, "group.add", name, vec![account.clone()]).await?;
            added.push(name.clone());
        }
        Result::Ok(())
    };
    let Err(error) = steps.await else { return Ok(()) };
    let rollback = async {
        for name in &added {
            groups::change_members(call, "group.remove", name, vec![account.clone()]).await?;
        }
        for name in &created {
            // A concurrent request may have added a member.
            if groups::members(call, name).await?.is_empty() {
                call.run("group.delete", groups::input(call, name)).await?;
            }
        }
        Ok(())
    };
    Err(Failure::from(error).after_rollback(rollback.await))
}

/// Returns whether this request has created the group.
async fn create_if_missing(call: &Call, name: &str) -> Result<bool> {
    if groups::exists(call, name).await? {
        return Ok(false);
    }
    match groups::create_unshared(call, name).await {
        Err(error) if error.kind == ErrorKind::Conflict => Ok(false),
        outcome => outcome.map(|()| true),
    }
}

/// Removes the path's user from these groups, if all of them exist.
pub(super) async fn leave(call: &Call, names: &[String]) -> Outcome<()> {
    let account = call.account()?;
    for name in names {
        call.run("group.get", groups::input(call, name)).await?;
    }
    for name in joined_among(call, &account, names).await? {
        groups::change_members(call, "group.remove", &name, vec![account.clone()]).await?;
        groups::remove_administrator(call, &name, &account).await?;
    }
    Ok(())
}
