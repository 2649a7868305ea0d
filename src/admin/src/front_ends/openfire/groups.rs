//! The routes for groups. A group's description and administrators are among its properties.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::call::{Call, batches, required, strings};
use super::failure::{Failure, Outcome};
use crate::command_registry::text_of;
use crate::error::{Result, none_if_not_found};

/// A group's properties.
#[derive(Clone, Default, PartialEq)]
struct Notes {
    description: Option<String>,
    administrators: BTreeSet<String>,
    other_lines: Vec<String>,
}

impl Notes {
    async fn load(call: &Call, name: &str) -> Result<Self> {
        let mut notes = Self::default();
        let output = call.run("group.properties", input(call, name)).await?;
        for line in strings(&output["properties"]) {
            match line.split_once('=') {
                Some(("description", text)) => notes.description = Some(text.to_owned()),
                // The importer writes all administrators on one line.
                Some(("administrators", list)) => notes.administrators.extend(split_addresses(list)),
                Some(("admin", account)) => {
                    notes.administrators.insert(account.to_owned());
                }
                _ => notes.other_lines.push(line),
            }
        }
        Ok(notes)
    }

    async fn save(&self, call: &Call, name: &str) -> Result<()> {
        let mut lines = self.other_lines.clone();
        if let Some(text) = &self.description {
            lines.push(format!("description={text}"));
        }
        lines.extend(self.administrators.iter().map(|account| format!("admin={account}")));
        call.run("group.set-properties", json!({ "domain": call.domain, "name": name, "properties": lines })).await?;
        Ok(())
    }
}

/// Splits a list at the commas that follow a domain. A user name may contain commas.
fn split_addresses(list: &str) -> impl Iterator<Item = String> {
    let mut is_in_domain = false;
    let is_separator = move |it: char| {
        is_in_domain |= it == '@';
        let ends_address = it == ',' && is_in_domain;
        if ends_address {
            is_in_domain = false;
        }
        ends_address
    };
    list.split_terminator(is_separator).map(|address| address.trim().to_owned())
}

#[derive(Clone, Default)]
struct Group {
    /// All members, including the administrators.
    members: BTreeSet<String>,
    is_shared: bool,
    notes: Notes,
}

impl Group {
    async fn load(call: &Call, name: &str) -> Result<Self> {
        let is_shared = call.run("group.get", input(call, name)).await?["hidden"] == false;
        Ok(Self { is_shared, members: members(call, name).await?, notes: Notes::load(call, name).await? })
    }

    fn administrators(&self) -> BTreeSet<String> {
        &self.members & &self.notes.administrators
    }

    fn ordinary_members(&self) -> BTreeSet<String> {
        &self.members - &self.notes.administrators
    }

    /// This group with the fields that the request's body has.
    fn with_body(&self, call: &Call) -> Result<Self> {
        // The accounts in one of the body's lists, or `current` if the body omits that list.
        let accounts = |list: &str, current: BTreeSet<String>| match &call.body[list] {
            Value::Null => Ok(current),
            names => strings(names).iter().map(|name| call.account_jid(name)).collect::<Result<_>>(),
        };
        let mut new = self.clone();
        new.notes.administrators = accounts("admins", self.administrators())?;
        new.members = &accounts("members", self.members.clone())? | &new.notes.administrators;
        new.notes.description = call.body["description"].as_str().map(str::to_owned).or(new.notes.description);
        new.is_shared = call.body["shared"].as_bool().unwrap_or(self.is_shared);
        Ok(new)
    }

    /// Applies the differences. Sharing ends first and begins last, so that no roster shows a member who should stay
    /// unseen.
    async fn change_to(&self, new: &Self, call: &Call, name: &str) -> Result<()> {
        let sharing = json!({ "domain": call.domain, "name": name, "hidden": !new.is_shared });
        if self.notes != new.notes {
            new.notes.save(call, name).await?;
        }
        if self.is_shared && !new.is_shared {
            call.run("group.update", sharing.clone()).await?;
        }
        change_members(call, "group.add", name, Vec::from_iter(&new.members - &self.members)).await?;
        change_members(call, "group.remove", name, Vec::from_iter(&self.members - &new.members)).await?;
        if new.is_shared && !self.is_shared {
            call.run("group.update", sharing).await?;
        }
        Ok(())
    }
}

/// The input of a command about one group.
pub(super) fn input(call: &Call, name: &str) -> Value {
    json!({ "domain": call.domain, "name": name })
}

pub(super) async fn exists(call: &Call, name: &str) -> Result<bool> {
    Ok(none_if_not_found(call.run("group.get", input(call, name)).await)?.is_some())
}

/// Whether a name that may be a user's or a group's means the group. An account takes precedence, because otherwise a
/// user manager could capture the account's rights by creating a group with its name.
pub(super) async fn is_meant_by(call: &Call, name: &str) -> Result<bool> {
    if name.contains('@') || !exists(call, name).await? {
        return Ok(false);
    }
    let Ok(account) = call.account_jid(name) else { return Ok(true) };
    Ok(!call.account_exists(&account).await?)
}

pub(super) async fn names(call: &Call) -> Result<Vec<String>> {
    call.list_field("group.list", json!({ "domain": call.domain }), "name").await
}

pub(super) async fn members(call: &Call, name: &str) -> Result<BTreeSet<String>> {
    call.list_field("group.show", input(call, name), "account").await.map(BTreeSet::from_iter)
}

pub(super) async fn has_member(call: &Call, name: &str, account: &str) -> Result<bool> {
    // In the default order, a cursor is the first address of its page.
    let query = json!({ "domain": call.domain, "name": name, "cursor": account, "limit": 1 });
    Ok(call.run("group.show", query).await?["items"][0]["account"] == account)
}

/// Runs `group.add` or `group.remove`.
pub(super) async fn change_members(call: &Call, command: &str, name: &str, accounts: Vec<String>) -> Result<()> {
    for batch in batches(&accounts) {
        call.run(command, json!({ "domain": call.domain, "name": name, "accounts": batch })).await?;
    }
    Ok(())
}

pub(super) async fn create_unshared(call: &Call, name: &str) -> Result<()> {
    call.run("group.create", json!({ "domain": call.domain, "name": name, "hidden": true })).await.map(drop)
}

/// Removes an account from the group's administrators, if it is one.
pub(super) async fn remove_administrator(call: &Call, name: &str, account: &str) -> Result<()> {
    let mut notes = Notes::load(call, name).await?;
    let was_administrator = notes.administrators.remove(account);
    if was_administrator {
        notes.save(call, name).await?;
    }
    Ok(())
}

pub(super) async fn list(call: &Call) -> Outcome<Value> {
    let mut groups = Vec::new();
    for row in call.list("group.list", json!({ "domain": call.domain })).await? {
        let name = text_of(&row["name"]);
        let notes = Notes::load(call, &name).await?;
        // Openfire's plug-in lists no administrators here. They are included because release 0.1.1 listed them.
        let mut admins = Vec::new();
        for account in notes.administrators {
            if has_member(call, &name, &account).await? {
                admins.push(account);
            }
        }
        let is_shared = row["hidden"] == false;
        groups.push(
            json!({ "name": row["name"], "description": notes.description, "shared": is_shared, "admins": admins }),
        );
    }
    Ok(json!({ "groups": groups }))
}

pub(super) async fn show(call: &Call) -> Outcome<Value> {
    let group = Group::load(call, call.path("groupName")).await?;
    Ok(json!({
        "name": call.path("groupName"),
        "description": group.notes.description,
        "admins": group.administrators(),
        "members": group.ordinary_members(),
        "shared": group.is_shared,
    }))
}

/// Creates a group. If its members or properties are refused, deletes the group again.
pub(super) async fn create(call: &Call) -> Outcome<()> {
    let name = required(&call.body, "name")?;
    let empty = Group::default();
    let new = empty.with_body(call)?;
    create_unshared(call, name).await?;
    let outcome = empty.change_to(&new, call, name).await;
    let Err(error) = outcome else { return Ok(()) };
    let rollback = call.run("group.delete", input(call, name)).await;
    Err(Failure::from(error).after_rollback(rollback))
}

/// Changes a group. If a step fails, restores the group as it was.
pub(super) async fn update(call: &Call) -> Outcome<()> {
    let name = call.path("groupName");
    if required(&call.body, "name").is_ok_and(|new| new != name) {
        return Err(invalid!("name-immutable", "groups cannot be renamed").into());
    }
    let old_sharing = call.run("group.get", input(call, name)).await?;
    let old = Group::load(call, name).await?;
    let new = old.with_body(call)?;
    let outcome = old.change_to(&new, call, name).await;
    let Err(error) = outcome else { return Ok(()) };
    let rollback = async {
        Group::load(call, name).await?.change_to(&old, call, name).await?;
        call.run("group.update", old_sharing).await
    };
    Err(Failure::from(error).after_rollback(rollback.await))
}

pub(super) async fn delete(call: &Call) -> Outcome<()> {
    call.run("group.delete", input(call, call.path("groupName"))).await?;
    Ok(())
}
