//! The admin commands for the affiliations of groups.

use futures_util::future::try_join_all;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::shard_request::Encoded;
use vesta_management::Role::{Operator, Viewer};
use vesta_management::coded::Result;
use vesta_management::list::{Listing, Page};
use vesta_management::types::{Domain, Done, Room};
use vesta_management::{CommandContext, Declarations};
use vesta_xmpp::BareJid;
use vesta_xmpp::payload::muc::Affiliation;

use super::people::parse_affiliation;
use super::{RoomListing, affiliations_of, check_room, no_room, send_to_room, services};
use crate::entity::{parse_stored_xml, stored_values};
use crate::groups::commands::Group;
use crate::groups::{REFERENCE_KEY_PREFIX, reference_key};
use crate::xep0045_muc::requests::{GroupAffiliation, SetGroupAffiliation};
use crate::xep0045_muc::room::{DirectoryEntry, ROOM_KEY};

/// The number of rooms whose titles are read at once.
const TITLE_BATCH_SIZE: usize = 64;
/// The most members that the notice about a group's ban names as exempt.
const NAMED_EXEMPTIONS_MAX: usize = 10;

pub(super) fn declare(it: &mut Declarations) {
    let text = "Groups. Lists the groups whose members are affiliated with the room.";
    it.define("room.groups", "GET /rooms/{room}/groups", Viewer, text, list_groups);
    let text = "Set group affiliation. Users have it while they are in the group, unless they have a personal one.";
    it.define("room.group-affiliation", "PUT /rooms/{room}/groups/{group}", Operator, text, set_affiliation);
    let text = "Rooms. Lists the rooms in which the group has an affiliation.";
    it.define("group.rooms", "GET /domains/{domain}/groups/{name}/rooms", Viewer, text, list_rooms);
}

/// The groups that a room refers to.
pub async fn groups_of(call: &CommandContext, room: &BareJid) -> Result<Vec<GroupAffiliation>> {
    check_room(call, room)?;
    if !call.database().account_exists(room).await? {
        return Err(no_room(room));
    }
    let mut groups = Vec::new();
    for (_, value) in call.database().data_with_prefix(room, REFERENCE_KEY_PREFIX).await? {
        groups.extend(GroupAffiliation::decode(&parse_stored_xml(&value)?));
    }
    Ok(groups)
}

/// Sets or removes a group's affiliation with a room.
pub async fn set_group_affiliation(call: &CommandContext, room: &BareJid, grant: GroupAffiliation) -> Result<()> {
    send_to_room(call, room, SetGroupAffiliation { grant }).await
}

#[derive(Serialize, JsonSchema)]
struct GroupRow {
    group: String,
    affiliation: &'static str,
}

async fn list_groups(call: CommandContext, RoomListing { room, listing }: RoomListing) -> Result<Page<GroupRow>> {
    let groups = groups_of(&call, &room).await?;
    let rows = groups.into_iter().map(|it| GroupRow { group: it.group, affiliation: it.affiliation.name() });
    listing.searched_page(rows, |it| it.group.clone())
}

#[derive(Deserialize, JsonSchema)]
struct NewAffiliation {
    /// The room, as name@rooms.domain.
    room: Room,
    /// The name of a group of the room's domain.
    group: String,
    /// "outcast" bans the group's members. "none" removes the group from the room.
    #[schemars(extend("enum" = ["member", "admin", "owner", "outcast", "none"]))]
    affiliation: String,
}

async fn set_affiliation(
    call: CommandContext,
    NewAffiliation { room, group, affiliation: name }: NewAffiliation,
) -> Result<Done> {
    let affiliation = parse_affiliation(&name)?;
    let is_referenced = groups_of(&call, &room).await?.iter().any(|it| it.group == group);
    let host = call.engine().host_of(room.domain()).and_then(|host| BareJid::parse(host).ok());
    let group = Group { domain: Domain(host.ok_or_else(|| no_room(&room))?), name: group };
    let removes_group = is_referenced && affiliation == Affiliation::None;
    if removes_group {
        call.require_unsynchronized(group.domain.as_str(), &group.name, Some(&room)).await?;
    } else {
        // This fails if the group does not exist.
        group.sharing(&call).await?;
    }
    let is_ban = affiliation == Affiliation::Outcast;
    let exempt = if is_ban { members_exempt_from_ban(&call, &room, &group).await? } else { Vec::new() };
    set_group_affiliation(&call, &room, GroupAffiliation { group: group.name.clone(), affiliation }).await?;
    let group = group.name;
    let count = exempt.len();
    let affiliation = name;
    let saved =
        notice!("group-affiliation-set", "The affiliation of the group {group:?} is now {affiliation}.", affiliation);
    let names = exempt[..count.min(NAMED_EXEMPTIONS_MAX)].join(", ");
    let exemptions = notice!(
        "room-ban-exemptions",
        "A personal affiliation exempts {count} of its members, including {names}.",
        count,
        names
    );
    Ok(if count == 0 { saved } else { saved.followed_by(exemptions) }.into())
}

/// The group's members whom a ban of the group does not affect, because a personal affiliation takes precedence.
async fn members_exempt_from_ban(call: &CommandContext, room: &BareJid, group: &Group) -> Result<Vec<String>> {
    let personal = affiliations_of(call, room).await?.into_iter();
    let not_banned = personal.filter(|(_, own)| *own != Affiliation::Outcast).map(|(user, _)| user.into()).collect();
    let members = group.members_among(call, &not_banned).await?;
    Ok(members.iter().map(ToString::to_string).collect())
}

#[derive(Deserialize, JsonSchema)]
struct RoomsQuery {
    #[serde(flatten)]
    group: Group,
    #[serde(flatten)]
    listing: Listing,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct RoomRow {
    pub(super) room: Room,
    pub(super) affiliation: &'static str,
    #[schemars(extend("x-column" = false))]
    pub(super) title: String,
}

impl AsMut<RoomRow> for RoomRow {
    fn as_mut(&mut self) -> &mut RoomRow {
        self
    }
}

async fn list_rooms(call: CommandContext, RoomsQuery { group, listing }: RoomsQuery) -> Result<Page<RoomRow>> {
    // This fails if the group does not exist.
    group.sharing(&call).await?;
    let mut rows = Vec::new();
    for service in services(&call, group.domain.as_str())? {
        for (room, value) in stored_values(call.database(), service.as_str(), &reference_key(&group.name)).await? {
            let grant = GroupAffiliation::decode(&parse_stored_xml(&value)?);
            let title = String::new();
            rows.extend(grant.map(|it| RoomRow { room: Room(room), affiliation: it.affiliation.name(), title }));
        }
    }
    // Each title costs a read. Unless the search or the order depends on titles, only those of the page are read.
    let needs_all_titles = listing.search.is_some() || listing.sort.as_deref() == Some("title");
    if needs_all_titles {
        add_titles(&call, &mut rows).await?;
        rows.retain(|it| listing.matches_search(it.room.as_str()) || listing.matches_search(&it.title));
    }
    let mut page = listing.sorted_page(rows, |it| it.room.to_string())?;
    if !needs_all_titles {
        add_titles(&call, &mut page.items).await?;
    }
    Ok(page)
}

/// Reads each room's title from the database into its row.
pub(super) async fn add_titles(call: &CommandContext, rows: &mut [impl AsMut<RoomRow> + Send]) -> Result<()> {
    for batch in rows.chunks_mut(TITLE_BATCH_SIZE) {
        let reads = Vec::from_iter(batch.iter_mut().map(|row| call.database().data(&row.as_mut().room, ROOM_KEY)));
        let values = try_join_all(reads).await?;
        for (row, value) in batch.iter_mut().zip(values) {
            row.as_mut().title = value.and_then(|it| DirectoryEntry::parse(&it)).unwrap_or_default().name;
        }
    }
    Ok(())
}

/// Lists the groups through which a user has an affiliation with a room. Empty if there are none.
pub(super) async fn describe_groups_of(call: &CommandContext, room: &BareJid, user: &BareJid) -> Result<String> {
    let host = call.engine().host_of(room.domain()).unwrap_or_default().to_owned();
    let mut found = Vec::new();
    for GroupAffiliation { group, affiliation } in groups_of(call, room).await? {
        if crate::groups::commands::is_member(call, &host, &group, user).await? {
            found.push(format!("{group:?} ({})", affiliation.name()));
        }
    }
    Ok(found.join(", "))
}
