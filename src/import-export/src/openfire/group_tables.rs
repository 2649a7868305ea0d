//! Reads Openfire's groups. One that a directory provides has no row in `ofGroup`, and is known only from the tables
//! that mention it.

use std::collections::{BTreeMap, BTreeSet};

use data_encoding::BASE32HEX_NOPAD;
use vesta_xmpp::BareJid;

use super::providers::{Provider, Providers, Subject};
use super::{Context, Import};
use crate::{Result, xml};

pub(super) const AFFILIATION_TABLES: [&str; 2] = ["ofmucaffiliation", "ofmucmember"];

/// Where Openfire gets a group's members.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Origin {
    #[default]
    Database,
    Directory,
    OtherProvider,
}

#[derive(Default)]
pub(super) struct Group {
    pub(super) origin: Origin,
    /// All members, including remote ones. Empty unless they are in the database.
    pub(super) members: BTreeSet<BareJid>,
    /// The members whose accounts are not imported. They lose the group's rights, but its bans still apply to them.
    pub(super) removed_members: BTreeSet<BareJid>,
    pub(super) properties: BTreeMap<String, String>,
    /// The name by which other data can refer to the group. `None` if the group is not imported.
    pub(super) imported_name: Option<String>,
    /// The rooms in which the group has the affiliation member.
    pub(super) member_rooms: BTreeSet<BareJid>,
}

/// The groups, by their names in Openfire.
pub(super) type Groups = BTreeMap<String, Group>;

impl Group {
    /// The property `sharedRoster.KEY`, unless it is blank.
    pub(super) fn sharing_property(&self, key: &str) -> Option<&str> {
        self.properties.get(&format!("sharedRoster.{key}")).map(|value| value.trim()).filter(|value| !value.is_empty())
    }

    pub(super) fn is_shared(&self) -> bool {
        matches!(self.sharing_property("showInRoster"), Some("onlyGroup" | "everybody"))
    }

    /// The names of the groups that see this one, which is called `name`. If there are none, Openfire's list is absent,
    /// empty or the group's own name, depending on its version.
    pub(super) fn viewer_names(&self, name: &str) -> Vec<&str> {
        let applies = self.sharing_property("showInRoster") == Some("onlyGroup");
        let list = self.sharing_property("groupList").filter(|list| applies && *list != name).unwrap_or_default();
        list.split([',', '\t', '\n', '\r']).map(str::trim).filter(|name| !name.is_empty()).collect()
    }
}

/// Finds a group and its own spelling of `name`. A directory ignores letter case.
pub(super) fn find_group<'a>(groups: &'a Groups, name: &str) -> Option<(&'a String, &'a Group)> {
    groups.get_key_value(name).or_else(|| {
        let name = name.to_lowercase();
        groups.iter().find(|(other, group)| group.origin == Origin::Directory && other.to_lowercase() == name)
    })
}

/// Decodes a group's address, which is `BASE32HEX(NAME)@DOMAIN/MD5(NAME)`.
pub(super) fn group_name(address: &str) -> Option<String> {
    let (name, rest) = address.trim().split_once('@')?;
    let (_, resource) = rest.split_once('/')?;
    let is_md5 = resource.len() == 32 && resource.bytes().all(|it| it.is_ascii_hexdigit());
    if !is_md5 {
        return None;
    }
    let encoded = name.trim_end_matches('=').to_uppercase();
    String::from_utf8(BASE32HEX_NOPAD.decode(encoded.as_bytes()).ok()?).ok()
}

/// The origin of the groups that are not in `ofGroup`, if there can be any.
fn external_origin(context: &Context<'_>) -> Option<Origin> {
    let providers = Providers::of(context, Subject::Group);
    if providers.includes(Provider::Ldap) {
        return Some(Origin::Directory);
    }
    providers.includes(Provider::Other).then_some(Origin::OtherProvider)
}

/// Reads all groups with their properties: those in the database, and the external ones that have an effect.
pub(super) fn read(import: &mut Import<'_>) -> Result<Groups> {
    let mut groups = read_database_groups(import)?;
    let external = external_origin(&import.context);
    import.for_each_row("ofgroupprop", "group properties", &["groupname", "name"], |_, row| {
        let name = row.text("groupname");
        let origin = groups.get(name).map(|it| it.origin).or(external).ok_or("the group is not in the database")?;
        let group = groups.entry(name.into()).or_insert_with(|| Group { origin, ..Group::default() });
        let key = row.clean_text("name").ok_or("the name is empty")?;
        if group.properties.contains_key(&key) {
            return Err("the group already has a property of this name".into());
        }
        group.properties.insert(key, row.clean_text("propvalue").unwrap_or_default());
        Ok(())
    })?;
    if let Some(origin) = external {
        keep_used_groups(import, &mut groups, origin)?;
    }
    Ok(groups)
}

fn read_database_groups(import: &mut Import<'_>) -> Result<Groups> {
    let mut groups = Groups::new();
    let providers = Providers::of(&import.context, Subject::Group);
    import.for_each_row("ofgroup", "groups", &["groupname"], |_, row| {
        if !providers.includes(Provider::Database) {
            return Err(if providers.includes(Provider::Ldap) {
                "Openfire ignores the groups in its database, because it uses the directory's".into()
            } else {
                Subject::Group.unused_reason().into()
            });
        }
        let group = groups.entry(row.text("groupname").into()).or_default();
        if let Some(description) = row.clean_text("description") {
            group.properties.insert("description".into(), description);
        }
        Ok(())
    })?;
    import.for_each_row("ofgroupuser", "group members", &["groupname", "username"], |context, row| {
        let group = groups.get_mut(row.text("groupname")).ok_or("their group is not imported")?;
        let name = row.text("username");
        let member = if name.contains('@') { xml::parse_jid(name)?.to_bare() } else { context.account_jid(name)? };
        if row.flag("administrator") {
            let list = group.properties.entry("administrators".into()).or_default();
            if !list.is_empty() {
                list.push(',');
            }
            list.push_str(member.as_str());
        }
        group.members.insert(member);
        Ok(())
    })?;
    Ok(groups)
}

/// The names of the groups that other groups, room affiliations and bookmarks refer to.
fn mentioned_groups(import: &mut Import<'_>, groups: &Groups) -> Result<BTreeSet<String>> {
    let viewers = groups.iter().flat_map(|(name, group)| group.viewer_names(name));
    let mut mentioned = BTreeSet::from_iter(viewers.map(str::to_owned));
    for table in AFFILIATION_TABLES {
        import.tables.preview(table, |row| {
            if let Some(name) = group_name(row.text("jid")) {
                mentioned.insert(name);
            }
        })?;
    }
    import.tables.preview("ofbookmarkperm", |row| {
        // The type 0 names a user, and any other type a group.
        let is_for_group = row.number("bookmarktype") != Some(0);
        if is_for_group && let Some(name) = row.clean_text("name") {
            mentioned.insert(name);
        }
    })?;
    Ok(mentioned)
}

/// Adds the external groups that other data refers to, and drops those that have no effect.
fn keep_used_groups(import: &mut Import<'_>, groups: &mut Groups, origin: Origin) -> Result<()> {
    let mentioned = mentioned_groups(import, groups)?;
    let mut used = BTreeSet::new();
    for name in mentioned {
        let name = find_group(groups, &name).map_or(&name, |(spelling, _)| spelling).clone();
        groups.entry(name.clone()).or_insert_with(|| Group { origin, ..Group::default() });
        used.insert(name);
    }
    groups.retain(|name, group| {
        let is_used = group.origin == Origin::Database || group.is_shared() || used.contains(name);
        if !is_used {
            let reason = "an external group that is neither shared nor referred to";
            import.context.importer.report.record_skipped("groups", name, reason);
        }
        is_used
    });
    Ok(())
}
