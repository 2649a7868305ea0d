//! Imports groups. Their roster items need no import, because Vesta computes them from the groups, as Openfire does.

use std::collections::{BTreeMap, BTreeSet};

use vesta_modules::groups::{group_address, imported_group_changes};
use vesta_xmpp::BareJid;

use super::accounts::properties_row;
use super::{Context, Import};
use crate::{Result, xml};

#[derive(Default)]
pub(super) struct Group {
    /// All members, including remote ones.
    pub(super) members: BTreeSet<BareJid>,
    properties: BTreeMap<String, String>,
}

pub(super) type Groups = BTreeMap<String, Group>;

pub(super) fn import(import: &mut Import<'_>) -> Result<Groups> {
    let mut groups = Groups::new();
    import.for_each_row("ofgroup", "groups", &["groupname"], |_, row| {
        let group = groups.entry(row.text("groupname").into()).or_default();
        group.properties.extend(row.clean_text("description").map(|text| ("description".into(), text)));
        Ok(())
    })?;
    import.for_each_row("ofgroupprop", "group properties", &["groupname", "name"], |_, row| {
        let group = groups.get_mut(row.text("groupname")).ok_or("the group is not in the database")?;
        group.properties.extend(row.clean_text("name").zip(row.clean_text("propvalue")));
        Ok(())
    })?;
    import.for_each_row("ofgroupuser", "group members", &["groupname", "username"], |context, row| {
        let (group, name) =
            (groups.get_mut(row.text("groupname")).ok_or("the group is not in the database")?, row.text("username"));
        let member = if name.contains('@') { xml::parse_jid(name)?.to_bare() } else { context.account_jid(name)? };
        if row.flag("administrator") {
            let list = group.properties.entry("administrators".into()).or_default();
            list.extend([if list.is_empty() { "" } else { "," }, member.as_str()]);
        }
        group.members.insert(member);
        Ok(())
    })?;
    groups.iter().try_for_each(|(name, group)| save_group(&mut import.context, name, group))?;
    Ok(groups)
}

fn save_group(context: &mut Context<'_>, name: &str, group: &Group) -> Result<()> {
    let sharing = |key: &str| {
        group.properties.get(&format!("sharedRoster.{key}")).map(|value| value.trim()).filter(|value| !value.is_empty())
    };
    let (local, others): (Vec<_>, Vec<_>) = group.members.iter().partition(|member| {
        member.domain() == context.domain
            && (context.ensure_importing(member).is_ok() || context.importer.is_known(member))
    });
    let members = Vec::from_iter(
        local.into_iter().map(|member| (member.clone(), context.full_names.get(member).cloned().unwrap_or_default())),
    );
    let (is_hidden, importer) = (matches!(sharing("showInRoster"), None | Some("nobody")), &mut *context.importer);
    let stored =
        imported_group_changes(name.trim(), sharing("displayName").filter(|label| *label != name), is_hidden, &members);
    let (changes, entity) = match stored.and_then(|changes| {
        Ok((changes, group_address(&context.domain, Some(name.trim())).ok_or("the domain is too long")?))
    }) {
        Ok(stored) => stored,
        Err(reason) => {
            importer.report.record_skipped("groups", name, reason);
            return Ok(());
        }
    };
    if !importer.create_account_or_entity("groups", &entity, name, importer.options.now)? {
        return Ok(());
    }
    others.iter().for_each(|member| {
        importer.report.record_skipped("group members", format_args!("{name} {member}"), "not an account here")
    });
    if !is_hidden
        && (sharing("showInRoster") == Some("everybody") || sharing("groupList").is_some_and(|list| list != name))
    {
        importer.report.record_changed("groups", name, "only its own members see it in their rosters");
    }
    importer.report.record_imported("group members", members.len());
    let notes = group
        .properties
        .iter()
        .filter(|(key, _)| !key.starts_with("sharedRoster."))
        .map(|(key, value)| format!("{key}={value}"));
    importer.add_row(&entity, properties_row(&Vec::from_iter(notes)))?;
    importer.add_changes(&entity, changes)
}
