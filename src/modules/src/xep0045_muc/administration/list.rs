//! The admin command that lists rooms.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use futures_util::{StreamExt, TryStreamExt, stream};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::Timestamp;
use vesta_engine::catalog::{CatalogQuery, CatalogRow, StaleValue};
use vesta_management::Role::Viewer;
use vesta_management::coded::Result;
use vesta_management::command::BackEndScope;
use vesta_management::list::{EXACT_TOTAL_MAX, Listing, Page};
use vesta_management::types::{Domain, Time};
use vesta_management::{CommandContext, Declarations};
use vesta_xmpp::BareJid;

use super::super::directory::{ALL_ROOMS, PUBLIC_ROOMS, ROOMS, RoomSummary, order_by};
use super::super::room::ROOM_KEY;
use super::{main_service, service_named, services};
use crate::catalog::{Filter, has_search, listing_query, successor};
use crate::xep0045_muc::requests::CountOccupants;

/// The number of rooms that are asked for their occupant counts at once.
const COUNT_CONCURRENCY: usize = 32;

pub(super) fn declare(it: &mut Declarations) {
    it.define("room.list", "GET /rooms", Viewer, "Rooms", list).allow_scope(BackEndScope::Read);
}

/// The number of a service's rooms.
pub async fn room_count(call: &CommandContext, service: &BareJid) -> Result<u64> {
    Ok(call.database().catalog_size(service.as_str(), ROOM_KEY).await?)
}

#[derive(Deserialize, JsonSchema)]
struct ListRooms {
    /// The domain, or that of its room service.
    domain: Domain,
    /// Lists only the rooms of the service at this subdomain.
    service: Option<String>,
    /// Lists only the public rooms.
    #[serde(default)]
    only_public: bool,
    /// Counts each room's occupants.
    #[serde(default)]
    with_occupants: bool,
    #[serde(flatten)]
    listing: Listing,
}

#[derive(Serialize, JsonSchema)]
struct RoomRow {
    #[schemars(extend("format" = "room"))]
    room: String,
    title: String,
    public: bool,
    members_only: bool,
    persistent: bool,
    created: Time,
    #[schemars(extend("x-column" = false))]
    announcements: bool,
    #[schemars(extend("x-column" = false))]
    password_protected: bool,
    /// The number of occupants, if it was requested and the room's shard is available.
    #[schemars(extend("x-column" = false))]
    occupants: Option<u64>,
}

fn room_row(row: &CatalogRow) -> RoomRow {
    let it = RoomSummary::of(row);
    RoomRow {
        room: it.address.into(),
        title: it.name.into(),
        public: it.is_public,
        members_only: it.is_members_only,
        persistent: it.is_persistent,
        created: Time(it.created_at),
        announcements: it.is_for_announcements,
        password_protected: it.has_password,
        occupants: None,
    }
}

async fn list(
    call: CommandContext,
    ListRooms { domain, service, only_public, with_occupants, listing }: ListRooms,
) -> Result<Page<RoomRow>> {
    // This fails if rooms are disabled.
    main_service(&call, domain.as_str())?;
    let services = match service {
        Some(name) => vec![service_named(&call, domain.as_str(), &name)?],
        None => services(&call, domain.as_str())?,
    };
    let matches = |row: &CatalogRow| {
        let room = RoomSummary::of(row);
        (room.is_public || !only_public) && (listing.matches_address(room.address) || listing.matches_search(room.name))
    };
    let is_filtered = only_public || has_search(&listing);
    let filter = is_filtered.then_some::<Filter<'_>>(&matches);
    let default_order = if only_public { PUBLIC_ROOMS } else { ALL_ROOMS };
    let catalog_order = match listing.sorted_field::<RoomRow>()? {
        Some(field) => order_by(field),
        None => Some(default_order),
    };
    let Some(order) = catalog_order else {
        return page_by_occupants(&call, &services, &listing, filter).await;
    };
    let Page { items, next, total } = ROOMS.page(call.database(), &services, &listing, order, filter).await?;
    // Before the last page of a long filtered list, the total is the number of all rooms. A list of the public rooms
    // omits it.
    let total = total.filter(|it| !only_public || next.is_none() || *it <= EXACT_TOTAL_MAX);
    let mut page = Page { items: items.iter().map(room_row).collect(), next, total };
    if with_occupants && let Err(error) = add_occupant_counts(&call, &mut page.items).await {
        tracing::warn!(%error, "listing rooms without some of their occupant counts");
    }
    Ok(page)
}

/// The requested page of the rooms, sorted by their number of occupants. Only the routers know the occupants, so this
/// order is not in the catalog.
async fn page_by_occupants(
    call: &CommandContext,
    services: &[BareJid],
    listing: &Listing,
    filter: Option<Filter<'_>>,
) -> Result<Page<RoomRow>> {
    let store = call.database();
    // A shard has one record per occupant, so these are the occupant counts by room. `None` if a shard has not
    // answered.
    let counts = call.record_counts(services).await?;
    // With all counts and no filter, only the rooms that can be on the page are read. Otherwise all matches are.
    let (found, total) = match (&counts, filter) {
        (Some(counts), None) => {
            (first_by_occupants(call, services, listing, counts).await?, Some(ROOMS.size(store, services).await?))
        }
        _ => {
            let query = listing_query(listing, ALL_ROOMS);
            (ROOMS.read_merged(store, services, &query, &|row| filter.is_none_or(|it| it(row))).await?, None)
        }
    };
    let mut rows = Vec::from_iter(found.iter().map(room_row));
    match counts {
        Some(counts) => {
            for row in &mut rows {
                row.occupants = Some(counts.get(&row.room).copied().unwrap_or(0));
            }
        }
        None => add_occupant_counts(call, &mut rows).await?,
    }
    let page = listing.sorted_page(rows, |row| row.room.clone())?;
    Ok(Page { total: total.or(page.total), ..page })
}

/// The rooms that can be on the pages up to the requested one: the first empty rooms by name, and the first occupied
/// rooms by their number of occupants. `counts` has only the occupied rooms.
async fn first_by_occupants(
    call: &CommandContext,
    services: &[BareJid],
    listing: &Listing,
    counts: &BTreeMap<String, u64>,
) -> Result<Vec<CatalogRow>> {
    let limit = (listing.paging.position()? + listing.paging.fetch_limit()) as usize;
    let query = CatalogQuery { order: ALL_ROOMS, limit, ..CatalogQuery::default() };
    let mut rows = ROOMS.read_merged(call.database(), services, &query, &|row| !counts.contains_key(&row.name)).await?;
    let mut occupied = Vec::from_iter(counts);
    if listing.descending {
        occupied.sort_by_key(|(_, count)| Reverse(**count));
        occupied.truncate(limit);
    } else {
        // The empty rooms come first, so the occupied ones only fill the rest.
        occupied.sort_by_key(|(_, count)| **count);
        occupied.truncate(limit - rows.len());
    }
    for (room, _) in occupied {
        if let Some(row) = read_catalog_row(call, room).await? {
            rows.push(row);
        }
    }
    Ok(rows)
}

/// Builds one room's catalog row from its stored value. `None` if the room is not stored.
async fn read_catalog_row(call: &CommandContext, room: &str) -> Result<Option<CatalogRow>> {
    let Ok(owner) = BareJid::from_prepared(room) else { return Ok(None) };
    let end = successor(room);
    let only_this_room = room..end.as_str();
    let limit = 1;
    let mut values = call.database().values_in_domain(owner.domain(), ROOM_KEY, only_this_room, limit).await?;
    let Some(stored) = values.pop() else { return Ok(None) };
    // The catalog describes a room from a `StaleValue`. Its group and change id play no part in the row.
    let value = StaleValue {
        group: Default::default(),
        owner,
        created_at: Timestamp(stored.created_at),
        value: stored.value.into(),
        change_id: 0,
    };
    Ok((ROOMS.describe)(&value).into_row(ALL_ROOMS))
}

/// Asks the room for its number of occupants, unless the row has it already.
async fn add_occupant_count(call: &CommandContext, row: &mut RoomRow) -> Result<()> {
    if row.occupants.is_none()
        && let Ok(room) = BareJid::from_prepared(&row.room)
    {
        row.occupants = Some(call.request(&room, CountOccupants {}).await?.count);
    }
    Ok(())
}

/// Stops at the first failure, so that an unavailable shard costs one timeout.
async fn add_occupant_counts(call: &CommandContext, rows: &mut [RoomRow]) -> Result<()> {
    let requests = Vec::from_iter(rows.iter_mut().map(|row| add_occupant_count(call, row)));
    stream::iter(requests).buffer_unordered(COUNT_CONCURRENCY).try_collect().await
}
