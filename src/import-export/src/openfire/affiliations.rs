//! Imports the affiliations of users and groups with rooms.
//!
//! Openfire gives a user the strongest of their own affiliation and their groups'. In Vesta the personal one wins, so
//! one that a group outranks is left out.

use std::collections::BTreeMap;

use vesta_modules::xep0045_muc::{GroupAffiliation, ImportedAffiliation};
use vesta_xmpp::BareJid;
use vesta_xmpp::payload::muc::Affiliation;

use super::access::bare_jid;
use super::group_tables::{AFFILIATION_TABLES, Group, Groups, Origin, find_group, group_name};
use super::rooms::Room;
use super::tables::Row;
use super::{Context, Import, RowResult};
use crate::{Importer, Report, Result};

const KIND: &str = "room affiliations";

/// An affiliation's rank in Openfire, where the highest one wins.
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
    /// Whether a group is banned whose members Vesta will not learn.
    has_unenforceable_ban: bool,
    /// Whether the room had an owner in Openfire.
    had_owner: bool,
}

pub(super) fn import(import: &mut Import<'_>, rooms: &mut BTreeMap<i64, Room>, groups: &mut Groups) -> Result<()> {
    let mut all: BTreeMap<BareJid, RoomAffiliations> = BTreeMap::new();
    for table in AFFILIATION_TABLES {
        import.for_each_row(table, KIND, &["roomid", "jid"], |context, row| {
            let room = row.number("roomid").and_then(|id| rooms.get(&id)).ok_or("their room is not imported")?;
            let room = &room.stored.jid;
            let affiliation = match table {
                "ofmucmember" => Affiliation::Member,
                _ => read_affiliation(row, room, &mut context.importer.report)?,
            };
            let lists = all.entry(room.clone()).or_default();
            lists.had_owner |= affiliation == Affiliation::Owner;
            match group_name(row.text("jid")) {
                Some(name) => lists.add_group(groups, &name, affiliation, room, &mut context.importer.report),
                None => lists.add_address(context, row, affiliation, room),
            }
        })?;
    }
    for room in rooms.values_mut() {
        let Some(lists) = all.remove(&room.stored.jid) else { continue };
        if lists.has_unenforceable_ban {
            room.closing_cause = Some("it bans a group whose members are not in the database");
        }
        lists.save(import.context.importer, &room.stored.jid, groups)?;
    }
    Ok(())
}

/// Reads Openfire's code for an affiliation in `ofMucAffiliation`.
fn read_affiliation(row: &Row<'_>, room: &BareJid, report: &mut Report) -> RowResult<Affiliation> {
    match row.number("affiliation") {
        Some(10) => Ok(Affiliation::Owner),
        Some(20) => Ok(Affiliation::Admin),
        Some(40) => Ok(Affiliation::Outcast),
        // Openfire ignores other numbers too. It reads members only from `ofMucMember`.
        Some(_) => Err("unknown affiliation".into()),
        None => {
            let reason = "the affiliation cannot be read, so it becomes a ban";
            report.record_changed(KIND, format_args!("{} in {room}", row.text("jid")), reason);
            Ok(Affiliation::Outcast)
        }
    }
}

impl RoomAffiliations {
    /// Adds the affiliation of the user or domain that the row names. A ban always applies. Any other affiliation is
    /// kept only if the address still belongs to the same person.
    fn add_address(
        &mut self,
        context: &mut Context<'_>,
        row: &Row<'_>,
        affiliation: Affiliation,
        room: &BareJid,
    ) -> RowResult {
        let jid = bare_jid(row, "jid")?;
        if affiliation != Affiliation::Outcast {
            context.check_grantee(&jid)?;
        } else if jid.local().is_none() {
            let reason = "the ban of a domain applies to all its users who have no other affiliation";
            context.importer.report.record_changed(KIND, format_args!("{jid} in {room}"), reason);
        }
        self.add_person(jid, affiliation, row.clean_text("nickname"));
        Ok(())
    }

    /// Adds a group's affiliation. If the group is not imported, its members get personal affiliations instead.
    fn add_group(
        &mut self,
        groups: &Groups,
        name: &str,
        affiliation: Affiliation,
        room: &BareJid,
        report: &mut Report,
    ) -> RowResult {
        let (name, group) =
            find_group(groups, name).ok_or_else(|| format!("the group {name:?} is not in the database"))?;
        if affiliation == Affiliation::Outcast {
            self.complete_group_ban(name, group, room, report);
        }
        if group.imported_name.is_some() {
            let known = self.groups.entry(name.clone()).or_insert(affiliation);
            *known = std::cmp::max_by_key(*known, affiliation, strength);
        } else if group.origin == Origin::Database {
            let reason = "the group is not imported, so each of its members has a personal affiliation";
            report.record_changed(KIND, format_args!("{name} in {room}"), reason);
            for member in &group.members {
                self.add_person(member.clone(), affiliation, None);
            }
        } else {
            return Err(format!("the group {name:?} is not imported").into());
        }
        Ok(())
    }

    /// Handles the people whom the ban of a group would miss in Vesta.
    fn complete_group_ban(&mut self, name: &str, group: &Group, room: &BareJid, report: &mut Report) {
        match group.origin {
            Origin::Database => {
                // The members whose accounts are not imported have left the group, so each gets a personal ban.
                for member in &group.removed_members {
                    self.add_person(member.clone(), Affiliation::Outcast, None);
                }
            }
            Origin::Directory if group.imported_name.is_some() => {
                let reason =
                    "the ban takes effect at the directory's first synchronization; wait for that before users log in";
                report.record_changed(KIND, format_args!("{name} in {room}"), reason);
            }
            _ => self.has_unenforceable_ban = true,
        }
    }

    fn has_owner(&self) -> bool {
        self.people.values().map(|it| &it.affiliation).chain(self.groups.values()).any(|it| *it == Affiliation::Owner)
    }

    /// Adds a personal affiliation. Of several for one address, the strongest one is kept.
    fn add_person(&mut self, jid: BareJid, affiliation: Affiliation, nick: Option<String>) {
        let person = self.people.entry(jid.clone()).or_insert(ImportedAffiliation { jid, affiliation, nick: None });
        person.affiliation = std::cmp::max_by_key(person.affiliation, affiliation, strength);
        person.nick = nick.or(person.nick.take());
    }

    /// Whether a personal affiliation can stay. It cannot if one of the user's groups outranks it, or if it may
    /// override an external group's ban. Reports those cases, and each other external group that it may now override.
    fn review_person(
        &self,
        person: &ImportedAffiliation,
        room: &BareJid,
        groups: &Groups,
        report: &mut Report,
    ) -> bool {
        let jid = &person.jid;
        let stronger_groups = || self.groups.iter().filter(|(_, it)| strength(it) > strength(&person.affiliation));
        let describe = |(group, affiliation): (&String, &Affiliation)| {
            format!("{jid} ({}) and {group} ({}) in {room}", person.affiliation.name(), affiliation.name())
        };

        let own_groups = stronger_groups().filter(|(name, _)| groups[*name].members.contains(jid));
        if let Some(group) = own_groups.max_by_key(|(_, it)| strength(it)) {
            let reason = "the user has the group's affiliation, as in Openfire; the personal one and its reserved nickname are dropped";
            report.record_changed(KIND, describe(group), reason);
            return false;
        }

        // The database does not list the members of an external group, so the user may be one of them.
        let external_groups = || stronger_groups().filter(|(name, _)| groups[*name].origin != Origin::Database);
        let is_local = room.domain().ends_with(&format!(".{}", jid.domain()));
        if is_local && let Some(ban) = external_groups().find(|(_, it)| **it == Affiliation::Outcast) {
            let reason = "a personal membership would override the external group's ban; grant it again if the user is not in that group";
            report.record_skipped(KIND, describe(ban), reason);
            return false;
        }
        for group in external_groups() {
            let reason =
                "the personal affiliation now overrides the external group's; remove it if the user is in that group";
            report.record_changed(KIND, describe(group), reason);
        }
        true
    }

    fn remove_outranked_people(&mut self, room: &BareJid, groups: &Groups, report: &mut Report) {
        for (jid, person) in std::mem::take(&mut self.people) {
            let can_stay = self.review_person(&person, room, groups, report);
            if can_stay {
                self.people.insert(jid, person);
            }
        }
    }

    /// Writes the room's affiliations, and records in each group the rooms of which it is a member.
    fn save(mut self, importer: &mut Importer, room: &BareJid, groups: &mut Groups) -> Result<()> {
        self.remove_outranked_people(room, groups, &mut importer.report);
        if self.had_owner && !self.has_owner() {
            let reason = "none of its owners is imported; name one with `vesta ctl room affiliation`";
            importer.report.record_changed("rooms", room, reason);
        }
        importer.report.record_imported(KIND, self.people.len() + self.groups.len());
        for (name, affiliation) in self.groups {
            let Some(group) = groups.get_mut(&name) else { continue };
            if affiliation == Affiliation::Member {
                group.member_rooms.insert(room.clone());
            }
            if let Some(imported_name) = group.imported_name.clone() {
                let reference = GroupAffiliation { group: imported_name, affiliation };
                importer.add_changes(room, [reference.to_store_change()])?;
            }
        }
        importer.add_changes(room, self.people.into_values().map(ImportedAffiliation::into_store_change))
    }
}
