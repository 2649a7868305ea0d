//! Renames a group. A group's address is the hash of its name, so a copy takes its place. Both exist until every
//! reference has moved, so nobody loses a contact or a right in between. Repeating an interrupted rename completes it.

use schemars::JsonSchema;
use serde::Deserialize;
use vesta_management::Role::UserManager;
use vesta_management::coded::{ErrorKind, Result, none_if_not_found};
use vesta_management::types::Saved;
use vesta_management::{CommandContext, Declarations};
use vesta_xmpp::BareJid;

use super::groups::{Details, Group, get};
use super::{all_accounts, rights};
use crate::entity::{service_address, stored_values};
use crate::groups::bookmarks::list::ENTITY_NAME;
use crate::groups::publish::reference_key;
use crate::groups::requests::{GroupRenamed, Request};
use crate::groups::stored::{Header, RENAMED_FROM_KEY, SUBDOMAIN, Sharing, check_name};

pub(super) fn declare(it: &mut Declarations) {
    let text = "Rename group. It keeps its members, sharing, rights in rooms and bookmarks.";
    it.define("group.rename", "POST /domains/{domain}/groups/{name}/rename", UserManager, text, rename);
}

#[derive(Deserialize, JsonSchema)]
struct NewName {
    #[serde(flatten)]
    group: Group,
    /// The group's new name.
    new_name: String,
}

async fn rename(call: CommandContext, NewName { group: old, new_name }: NewName) -> Result<Saved<Details>> {
    let host = old.domain.as_str();
    let new = old.sibling(&new_name);
    let Header { label, sharing, .. } = old.header(&call).await?;
    check_name(&new.name).map_err(|cause| ErrorKind::Invalid.because(cause).at("new_name"))?;
    // The rename ends by deleting the old group. So the caller must be allowed to delete it, and neither a directory
    // nor the configuration file may depend on it.
    old.check_permitted(&call, &Request::Delete).await?;
    call.require_unsynchronized(host, &old.name, None).await?;
    call.require_group_not_in_file(host, &old.name)?;
    let rooms = rooms_of(&call, &old).await?;

    create_copy(&call, &old, &new).await?;
    // The copy begins as a hidden group, which the mark turns into a rule. So a shared group's copy gets it later.
    if sharing == Sharing::Nobody {
        copy_mark(&call, &old, &new).await?;
    }
    copy_members(&call, &old, &new).await?;
    old.extend_privacy_rules(&call, label.as_ref().unwrap_or(&new.name)).await?;
    new.send_request(&call, Request::Configure { label, sharing }).await?;
    copy_mark(&call, &old, &new).await?;
    old.replace_as_viewer(&call, Some(&new.name)).await?;
    // The rooms and the host's bookmarks store the group's name, so each of them is told the new one.
    let bookmarks = service_address(Some(ENTITY_NAME), SUBDOMAIN, host);
    for entity in rooms.into_iter().chain(bookmarks) {
        none_if_not_found(call.request(&entity, GroupRenamed { old: old.name.clone(), new: new.name.clone() }).await)?;
    }
    call.rename_group_in_settings(host, &old.name, &new.name).await?;
    // The members may have changed meanwhile.
    copy_members(&call, &old, &new).await?;
    old.delete(&call).await?;
    // Removing the former name marks the rename as complete.
    new.send_request(&call, Request::RenameFrom(None)).await?;
    let notice = notice!("group-renamed", "Renamed the group to {name:?}.", name = new.name);
    Ok(Saved::new(notice, get(call, new).await?))
}

/// The rooms that refer to a group. Fails if the service of one is disabled.
async fn rooms_of(call: &CommandContext, group: &Group) -> Result<Vec<BareJid>> {
    let engine = call.engine();
    let mut rooms = Vec::new();
    let Some(hooks) = engine.hooks(group.domain.as_str()) else { return Ok(rooms) };
    let room_domains = Vec::from_iter(hooks.claimed_domains("muc"));
    for domain in room_domains {
        let found = stored_values(call.database(), domain, &reference_key(&group.name)).await?;
        if !found.is_empty() && !engine.routes().is_local(domain) {
            return Err(failure!(
                Conflict,
                "module-disabled",
                "modules.{module} is disabled at {domain}",
                module = "muc",
                domain
            ));
        }
        rooms.extend(found.into_iter().map(|(room, _)| room));
    }
    Ok(rooms)
}

/// Creates `new` as a hidden group, unless an interrupted rename has done so. Then copies the properties of `old`, and
/// whether it is delegated.
async fn create_copy(call: &CommandContext, old: &Group, new: &Group) -> Result<()> {
    let source = old.address(call)?;
    let copy = new.address(call)?;
    let has_copy = call.database().data(&copy, RENAMED_FROM_KEY).await?.is_some_and(|name| name == old.name);
    if !has_copy {
        let label = None;
        new.create(call, label, Sharing::Nobody).await.map_err(|error| error.at("new_name"))?;
        if let Err(error) = new.send_request(call, Request::RenameFrom(Some(old.name.clone()))).await {
            new.delete(call).await?;
            return Err(error);
        }
    }
    call.save_properties(&copy, &call.properties(&source).await?).await?;
    let is_delegated = rights::is_delegated(call, &source).await?;
    new.send_request(call, Request::Delegate(is_delegated)).await
}

/// Copies whether `old` contains all accounts.
async fn copy_mark(call: &CommandContext, old: &Group, new: &Group) -> Result<()> {
    let source = old.address(call)?;
    // `IncludeAll` checks that the group can hold `count` members. The copy only takes over the mark, so the count is
    // 0.
    let count = if all_accounts::is_marked(call, &source).await? { Some(0) } else { None };
    new.send_request(call, Request::IncludeAll(count)).await
}

/// Gives `new` exactly the members of `old`, with their names in rosters.
async fn copy_members(call: &CommandContext, old: &Group, new: &Group) -> Result<()> {
    if new.header(call).await?.is_rule {
        return Ok(());
    }
    let source = old.current(call).await?;
    let existing = new.members(call).await?;
    new.change_members(call, Request::Remove, Vec::from_iter(&existing - &source.members)).await?;
    new.change_members(call, Request::Add, Vec::from_iter(&source.members - &existing)).await?;
    let copied_names = new.current(call).await?.names.clone();
    for member in &source.members {
        if copied_names.get(member) != source.names.get(member) {
            let name = source.names.get(member).cloned().unwrap_or_default();
            new.send_request(call, Request::SetName { member: member.clone(), name }).await?;
        }
    }
    Ok(())
}
