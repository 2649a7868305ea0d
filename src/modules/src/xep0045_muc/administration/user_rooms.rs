//! Lists the rooms that a user is in, subscribes to, or has an affiliation with.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_management::Role::Viewer;
use vesta_management::coded::Result;
use vesta_management::command::BackEndScope;
use vesta_management::list::{Listing, Page};
use vesta_management::types::{Account, Room};
use vesta_management::{CommandContext, Declarations};
use vesta_xmpp::BareJid;
use vesta_xmpp::payload::muc::Affiliation;

use super::groups::{RoomRow, add_titles};
use super::{check_room, real_addresses, services};
use crate::entity::{decode_stored, stored_values};
use crate::groups::commands::names_of_groups;
use crate::groups::reference_key;
use crate::xep0045_muc::requests::{GroupAffiliation, ListDirectedPresence};
use crate::xep0045_muc::room::groups::PRECEDENCE;
use crate::xep0045_muc::room::{AFFILIATION_KEY_PREFIX, stored_affiliation};
use crate::xep0045_muc::settings::MODULE_NAME;
use crate::xep0045_muc::subscription;

pub(super) fn declare(it: &mut Declarations) {
    let text = "Rooms. Lists this server's rooms that the user is in, subscribes to, or has an affiliation with.";
    it.define("user.rooms", "GET /users/{account}/rooms", Viewer, text, list).allow_scope(BackEndScope::Read);
}

#[derive(Deserialize, JsonSchema)]
struct UserListing {
    /// The account, as user@domain.
    account: Account,
    #[serde(flatten)]
    listing: Listing,
}

#[derive(Serialize, JsonSchema)]
struct Row {
    #[serde(flatten)]
    room: RoomRow,
    /// The group that gives the affiliation.
    group: Option<String>,
    /// The user's nickname, if they are in the room now.
    nick: Option<String>,
    subscribed: bool,
}

impl AsMut<RoomRow> for Row {
    fn as_mut(&mut self) -> &mut RoomRow {
        &mut self.room
    }
}

async fn list(call: CommandContext, UserListing { account, listing }: UserListing) -> Result<Page<Row>> {
    call.require_account(&account).await?;
    let mut affiliations = load_affiliations(&call, &account).await?;
    let mut nicks = load_nicks(&call, &account).await?;
    let subscriptions =
        BTreeMap::from_iter(call.database().values_granted_to(&account, subscription::KEY_PREFIX, u32::MAX).await?);
    let mut rooms = BTreeSet::from_iter(affiliations.keys().chain(nicks.keys()).chain(subscriptions.keys()).cloned());
    let is_visible =
        |room: &BareJid| call.caller_domain().is_none_or(|own| call.engine().host_of(room.domain()) == Some(own));
    rooms.retain(|room| check_room(&call, room).is_ok() && is_visible(room));
    let mut rows = Vec::new();
    for room in rooms {
        let Standing { affiliation, group } = affiliations.remove(&room).unwrap_or_default();
        let nick = nicks.remove(&room);
        let subscribed = subscriptions.contains_key(&room);
        let room = RoomRow { room: Room(room), affiliation: affiliation.name(), title: String::new() };
        rows.push(Row { room, group, nick, subscribed });
    }
    add_titles(&call, &mut rows).await?;
    rows.retain(|it| listing.matches_search(it.room.room.as_str()) || listing.matches_search(&it.room.title));
    listing.sorted_page(rows, |it| it.room.room.to_string())
}

/// An account's affiliation with a room.
#[derive(Default)]
struct Standing {
    affiliation: Affiliation,
    /// The group that gives the affiliation. `None` for a personal one.
    group: Option<String>,
}

/// The account's affiliations, by room.
async fn load_affiliations(call: &CommandContext, account: &BareJid) -> Result<BTreeMap<BareJid, Standing>> {
    let mut found = Vec::new();
    for name in names_of_groups(call, account).await? {
        for service in services(call, account.domain())? {
            for (room, value) in stored_values(call.database(), service.as_str(), &reference_key(&name)).await? {
                let GroupAffiliation { group, affiliation } = decode_stored(&value)?;
                found.push((room, Standing { affiliation, group: Some(group) }));
            }
        }
    }
    // The map keeps the last entry for each room. So the groups come in rising precedence, and personal affiliations
    // last.
    found.sort_by_key(|(_, standing)| PRECEDENCE.iter().rev().position(|it| *it == standing.affiliation));
    let personal = call.database().values_granted_to(account, AFFILIATION_KEY_PREFIX, u32::MAX).await?;
    for (room, value) in personal {
        found.push((room, Standing { affiliation: stored_affiliation(&value), group: None }));
    }
    Ok(found.into_iter().filter(|(_, standing)| standing.affiliation != Affiliation::None).collect())
}

/// The account's nickname in each room that it is in. A session's directed presence still names a room that has removed
/// the user, so each room is asked to confirm the nickname.
async fn load_nicks(call: &CommandContext, account: &BareJid) -> Result<BTreeMap<BareJid, String>> {
    let mut nicks = BTreeMap::new();
    // This fails if rooms are disabled.
    call.service_of(MODULE_NAME, account.domain())?;
    for target in call.request(account, ListDirectedPresence {}).await?.addresses {
        let Some(nick) = target.resource() else { continue };
        let room = target.to_bare();
        let real_jids = real_addresses(call, &room, std::slice::from_ref(&target)).await?;
        if real_jids.iter().any(|it| it.bare_str() == account.as_str()) {
            nicks.insert(room, nick.to_owned());
        }
    }
    Ok(nicks)
}
