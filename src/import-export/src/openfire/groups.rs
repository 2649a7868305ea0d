//! Imports groups. Their roster items need no import, because Vesta computes them from the groups, as Openfire does.
//!
//! A directory's group is stored without members, so that its sharing and its rights are in place when the first
//! synchronization fills it.

use std::collections::BTreeSet;

use vesta_modules::groups::{Sharing, UNSHARED_MEMBERS_MAX, group_address, shared_group_changes};
use vesta_xmpp::BareJid;

use super::accounts::properties_row;
pub(super) use super::group_tables::Groups;
use super::group_tables::{self, Group, Origin, find_group};
use super::{Context, Import};
use crate::{Error, Report, Result, xml};

const SHARING_PROPERTIES: [&str; 3] =
    ["sharedRoster.showInRoster", "sharedRoster.displayName", "sharedRoster.groupList"];
const LABEL_BYTES_MAX: usize = 255;

pub(super) fn import(import: &mut Import<'_>) -> Result<Groups> {
    let mut groups = group_tables::read(import)?;
    let mut created = Vec::new();
    // All groups are created before any is saved, because a group's sharing depends on which others are imported.
    for (name, group) in &mut groups {
        remove_unknown_members(&mut import.context, name, group)?;
        if let Some(entity) = create_group(&mut import.context, name, group)? {
            created.push((name.clone(), entity));
        }
    }
    for (name, entity) in &created {
        save_group(&mut import.context, name, entity, &groups)?;
    }
    Ok(groups)
}

/// Moves the members who must not keep their rights to `removed_members`.
fn remove_unknown_members(context: &mut Context<'_>, name: &str, group: &mut Group) -> Result<()> {
    for member in &group.members {
        if let Some(reason) = context.grant_refusal(member)? {
            context.importer.report.record_skipped("group members", format_args!("{name} {member}"), reason);
            group.removed_members.insert(member.clone());
        }
    }
    group.members.retain(|member| !group.removed_members.contains(member));
    Ok(())
}

/// Creates the group's entity, and sets its `imported_name`. Returns the entity's address if this import may write its
/// data.
fn create_group(context: &mut Context<'_>, name: &str, group: &mut Group) -> Result<Option<BareJid>> {
    let importer = &mut *context.importer;
    let new_name = xml::sanitize(name.trim());
    // The changes are built only to check the name.
    let entity = shared_group_changes(&new_name, None, Sharing::Nobody, &[])
        .and_then(|_| group_address(&context.domain, Some(&new_name)).ok_or("the domain is too long"));
    let entity = match entity {
        Ok(entity) => entity,
        Err(reason) => {
            importer.report.record_skipped("groups", name, reason);
            return Ok(None);
        }
    };
    // The directory may have been synchronized before the import. Any other group of this name can be unrelated.
    let uses_existing = group.origin == Origin::Directory && importer.exists(&entity);
    let is_created = importer.create_account_or_entity("groups", &entity, name, importer.options.now)?;
    let note = match (group.origin, is_created) {
        (Origin::Directory, true) => Some("it gets its members at the directory's first synchronization"),
        (Origin::OtherProvider, true) => {
            Some("its members are not in the database; add them with `vesta ctl group add`")
        }
        _ => uses_existing.then_some("the existing group gets the directory group's rights, and keeps its own sharing"),
    };
    if let Some(note) = note {
        importer.report.record_changed("groups", name, note);
    }
    if is_created && name.trim() != name {
        importer.report.record_changed("groups", name, "the spaces around its name are removed");
    }
    group.imported_name = (is_created || uses_existing).then_some(new_name);
    Ok(is_created.then_some(entity))
}

/// The imported names of the other groups that see this one. Reports those that are not imported.
fn imported_viewers(name: &str, groups: &Groups, report: &mut Report) -> BTreeSet<String> {
    let mut viewers = BTreeSet::new();
    for viewer in groups[name].viewer_names(name) {
        let subject = format!("{viewer} of {name}");
        match find_group(groups, viewer).map(|(spelling, group)| (spelling, &group.imported_name)) {
            Some((spelling, _)) if spelling == name => {}
            Some((_, Some(imported_name))) => {
                viewers.insert(imported_name.clone());
            }
            Some(_) => report.record_skipped(
                "viewer groups",
                subject,
                "it is not imported, so its members no longer see the group",
            ),
            None => report.record_skipped("viewer groups", subject, "Openfire has no group of this name"),
        }
    }
    viewers
}

/// Who sees the group in their roster.
fn sharing_of(name: &str, groups: &Groups, report: &mut Report) -> Sharing {
    let viewers = imported_viewers(name, groups, report);
    match groups[name].sharing_property("showInRoster") {
        Some("everybody") => Sharing::Everybody,
        Some("onlyGroup") if viewers.is_empty() => Sharing::Members,
        Some("onlyGroup") => Sharing::Groups(viewers),
        None | Some("nobody") => Sharing::Nobody,
        Some(mode) => {
            let reason = format!("shared with nobody, which is how Openfire treats the mode {mode:?}");
            report.record_changed("groups", name, reason);
            Sharing::Nobody
        }
    }
}

/// The group's name in rosters. `None` if that is the group's own name.
fn label_of(name: &str, group: &Group, report: &mut Report) -> Option<String> {
    let original = group.sharing_property("displayName").filter(|label| *label != name)?;
    let label = original[..original.floor_char_boundary(LABEL_BYTES_MAX)].replace(char::is_control, " ");
    if label != original {
        report.record_changed("groups", name, "its name in rosters is cut to one line of 255 bytes");
    }
    Some(label.trim().to_owned()).filter(|label| !label.is_empty())
}

/// Writes a group's sharing, members and remaining properties.
fn save_group(context: &mut Context<'_>, name: &str, entity: &BareJid, groups: &Groups) -> Result<()> {
    let group = &groups[name];
    let importer = &mut *context.importer;
    let sharing = sharing_of(name, groups, &mut importer.report);
    let label = label_of(name, group, &mut importer.report);
    let name_of = |member| context.full_names.get(member).cloned().unwrap_or_default();
    let members = Vec::from_iter(group.members.iter().map(|member| (member.clone(), name_of(member))));
    let members_max = importer.ensure_host(&context.domain).group_members_max;
    let limit = if group.is_shared() { members_max } else { members_max.max(UNSHARED_MEMBERS_MAX) };
    if members.len() > limit {
        let reason =
            format!("all members are imported, but none can be added past {limit}; raise modules.groups.members_max");
        importer.report.record_changed("groups", format_args!("{name} ({} members)", members.len()), reason);
    }
    importer.report.record_imported("group members", members.len());
    let notes = group
        .properties
        .iter()
        .filter(|(key, _)| !SHARING_PROPERTIES.contains(&key.as_str()))
        .map(|(key, value)| format!("{key}={value}"));
    importer.add_row(entity, properties_row(&Vec::from_iter(notes)))?;
    let imported_name = group.imported_name.as_deref().unwrap_or(name);
    let changes = shared_group_changes(imported_name, label.as_deref(), sharing, &members)
        .map_err(|reason| Error::Input(format!("the group {name:?}: {reason}")))?;
    importer.add_changes(entity, changes)
}
