//! Imports the affiliations of users and groups with rooms.
//!
//! Openfire gives a user the strongest of their own affiliation and their groups'. In Vesta the personal one wins, so one that a group
//! outranks is left out.

use std::collections::{BTreeMap, HashMap};

use vesta_modules::xep0045_muc::{GroupAffiliation, ImportedAffiliation};
use vesta_xmpp::BareJid;
use vesta_xmpp::payload::muc::Affiliation;

use super::Import;
use super::group_tables::{AFFILIATION_TABLES, Groups, Origin, find_group, group_name};
use super::rooms::Room;
use crate::{Importer, Report, Result, xml};

const KIND: &str = "room affiliations";

fn strength(affiliation: &Affiliation) -> Option<usize> {
    [Affiliation::Member, Affiliation::Outcast, Affiliation::Admin, Affiliation::Owner]
        .iter()
        .position(|it| it == affiliation)
}

#[derive(Default)]
struct RoomAffiliations {
    people: BTreeMap<BareJid, ImportedAffiliation>,
    /// The keys are those of [`Groups`].
    groups: BTreeMap<String, Affiliation>,
}

pub(super) fn import(import: &mut Import<'_>, rooms: &HashMap<i64, Room>, groups: &mut Groups) -> Result<()> {
    let mut all: BTreeMap<&BareJid, RoomAffiliations> = BTreeMap::new();
    for table in AFFILIATION_TABLES {
        import.for_each_row(table, KIND, &["roomid", "jid"], |context, row| {
            let room =
                &row.number("roomid").and_then(|id| rooms.get(&id)).ok_or("their room is not imported")?.stored.jid;
            let affiliation = match row.number("affiliation") {
                Some(10) => Affiliation::Owner,
                Some(20) => Affiliation::Admin,
                None | Some(30) => Affiliation::Member,
                Some(40) => Affiliation::Outcast,
                Some(_) => return Err("unknown affiliation".into()),
            };
            let lists = all.entry(room).or_default();
            let Some(name) = group_name(row.text("jid")) else {
                lists.add_person(xml::parse_jid(row.text("jid"))?.to_bare(), affiliation, row.clean_text("nickname"));
                return Ok(());
            };
            let (name, group) =
                find_group(groups, &name).ok_or_else(|| format!("the group {name:?} is not in the database"))?;
            if group.imported_name.is_some() {
                let known = lists.groups.entry(name.clone()).or_insert(affiliation);
                *known = std::cmp::max_by_key(*known, affiliation, strength);
            } else if group.origin == Origin::Database {
                let reason = "the group is not imported, so each of its members has a personal affiliation";
                context.importer.report.record_changed(KIND, format_args!("{name} in {room}"), reason);
                group.members.iter().for_each(|member| lists.add_person(member.clone(), affiliation, None));
            } else {
                return Err(format!("the group {name:?} is not imported").into());
            }
            Ok(())
        })?;
    }
    all.into_iter().try_for_each(|(room, lists)| lists.save(import.context.importer, room, groups))?;
    report_service_administrators(import)
}

impl RoomAffiliations {
    fn add_person(&mut self, jid: BareJid, affiliation: Affiliation, nick: Option<String>) {
        let person = self.people.entry(jid.clone()).or_insert(ImportedAffiliation { jid, affiliation, nick: None });
        person.affiliation = std::cmp::max_by_key(person.affiliation, affiliation, strength);
        person.nick = nick.or(person.nick.take());
    }

    fn remove_outranked_people(&mut self, room: &BareJid, groups: &Groups, report: &mut Report) {
        self.people.retain(|jid, person| {
            let stronger = || self.groups.iter().filter(|(_, it)| strength(it) > strength(&person.affiliation));
            let describe = |(group, affiliation): (&String, &Affiliation)| {
                format!("{jid} ({}) and {group} ({}) in {room}", person.affiliation.name(), affiliation.name())
            };
            let own = stronger().filter(|(name, _)| groups[*name].members.contains(jid)).max_by_key(|(_, it)| strength(it));
            if let Some(group) = own {
                let reason = "the user has the group's affiliation, as in Openfire; the personal one and its reserved nickname are dropped";
                report.record_changed(KIND, describe(group), reason);
                return false;
            }
            for group in stronger().filter(|(name, _)| groups[*name].origin != Origin::Database) {
                let reason = "the personal affiliation now overrides the external group's; remove it if the user is in that group";
                report.record_changed(KIND, describe(group), reason);
            }
            true
        });
    }

    fn save(mut self, importer: &mut Importer, room: &BareJid, groups: &mut Groups) -> Result<()> {
        self.remove_outranked_people(room, groups, &mut importer.report);
        importer.report.record_imported(KIND, self.people.len() + self.groups.len());
        for (name, affiliation) in self.groups {
            let Some(group) = groups.get_mut(&name) else { continue };
            group.member_rooms.extend((affiliation == Affiliation::Member).then(|| room.clone()));
            let reference = group.imported_name.clone().map(|group| GroupAffiliation { group, affiliation });
            importer.add_changes(room, reference.map(|it| it.to_store_change()))?;
        }
        importer.add_changes(room, self.people.into_values().map(ImportedAffiliation::into_store_change))
    }
}

/// Reports the users and groups that own all rooms of one service. Vesta has one such list, of accounts, for all its services.
fn report_service_administrators(import: &mut Import<'_>) -> Result<()> {
    import.for_each_row("ofmucserviceprop", "room service properties", &["name"], |context, row| {
        let list = if row.text("name") == "sysadmin.jid" { row.text("propvalue") } else { "" };
        for address in list.split(',').map(str::trim).filter(|address| !address.is_empty()) {
            context.importer.report.record_skipped(
                "room service administrators",
                group_name(address).map_or_else(|| address.into(), |name| format!("the group {name}")),
                "list their accounts in modules.muc.administrators, which applies to all room services",
            );
        }
        Ok(())
    })
}
