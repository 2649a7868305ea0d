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

/// Those of the named groups that the account is in. The account may belong to another domain than the groups.
async fn joined_among(call: &Call, account: &str, names: &[String]) -> Result<Vec<String>> {
    let is_in_same_domain = account.rsplit('@').next() == Some(call.domain.as_str());
    if is_in_same_domain {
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
    let missing = Vec::from_iter(names.iter().filter(|name| !joined.contains(name)).cloned());
    let mut progress = JoinProgress::default();
    let outcome = progress.join_all(call, &account, missing).await;
    let Err(error) = outcome else { return Ok(()) };
    let rollback = progress.undo(call, &account).await;
    Err(Failure::from(error).after_rollback(rollback))
}

/// The changes that `join` has made so far.
#[derive(Default)]
struct JoinProgress {
    created_groups: Vec<String>,
    joined_groups: Vec<String>,
}

impl JoinProgress {
    /// Adds the account to each group, and stops at the first failure.
    async fn join_all(&mut self, call: &Call, account: &str, names: Vec<String>) -> Result<()> {
        for name in names {
            let is_new = create_if_missing(call, &name).await?;
            if is_new {
                self.created_groups.push(name.clone());
            }
            // If the account was an administrator and has left by other means than this API, the group's properties
            // still name it. It must join as an ordinary member.
            groups::remove_administrator(call, &name, account).await?;
            groups::change_members(call, "group.add", &name, vec![account.to_owned()]).await?;
            self.joined_groups.push(name);
        }
        Ok(())
    }

    async fn undo(&self, call: &Call, account: &str) -> Result<()> {
        for name in &self.joined_groups {
            groups::change_members(call, "group.remove", name, vec![account.to_owned()]).await?;
        }
        for name in &self.created_groups {
            // A concurrent request may have added a member.
            if groups::members(call, name).await?.is_empty() {
                call.run("group.delete", groups::input(call, name)).await?;
            }
        }
        Ok(())
    }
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
        // This read only checks that the group exists.
        call.run("group.get", groups::input(call, name)).await?;
    }
    for name in joined_among(call, &account, names).await? {
        groups::change_members(call, "group.remove", &name, vec![account.clone()]).await?;
        groups::remove_administrator(call, &name, &account).await?;
    }
    Ok(())
}
