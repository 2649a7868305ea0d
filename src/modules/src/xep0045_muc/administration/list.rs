//! The admin command that lists rooms.

use futures_util::{StreamExt, TryStreamExt, stream};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_management::Role::Viewer;
use vesta_management::coded::Result;
use vesta_management::database::AccountValue;
use vesta_management::list::{Listing, Page};
use vesta_management::types::{Domain, Time};
use vesta_management::{CommandContext, Declarations};
use vesta_xmpp::payload::data_form::Form;
use vesta_xmpp::{BareJid, Element, ns};

use super::super::room::ROOM_KEY;
use super::configuration::Configuration;
use super::{main_service, service_named, services};
use crate::xep0045_muc::requests::CountOccupants;

/// The number of rooms per database query when scanning all rooms.
const SCAN_PAGE_SIZE: u64 = 1_000;
/// The number of rooms that are asked for their occupant counts at once.
const COUNT_CONCURRENCY: usize = 32;

pub(super) fn declare(it: &mut Declarations) {
    it.define("room.list", "GET /rooms", Viewer, "Rooms", list);
}

/// The number of a service's rooms.
pub async fn room_count(call: &CommandContext, service: &BareJid) -> Result<u64> {
    Ok(call.database().data_count(service.as_str(), ROOM_KEY).await?)
}

#[derive(Deserialize, JsonSchema)]
struct ListRooms {
    /// The domain, or that of its room service.
    domain: Domain,
    /// Lists only the rooms of the service at this subdomain.
    service: Option<String>,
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

pub(super) fn stored_configuration(value: &[u8]) -> Configuration {
    let form = Element::parse(value).ok().and_then(|room| Form::parse(room.child(ns::DATA_FORMS, "x")?).ok());
    form.as_ref().map(Configuration::read).unwrap_or_default()
}

fn parse_room_row(stored: AccountValue) -> RoomRow {
    let it = stored_configuration(&stored.value);
    RoomRow {
        room: stored.account,
        title: it.title.unwrap_or_default(),
        public: it.public == Some(true),
        members_only: it.members_only == Some(true),
        persistent: it.persistent == Some(true),
        created: Time(stored.created_at),
        announcements: it.announcements == Some(true),
        password_protected: it.password_protected == Some(true),
        occupants: None,
    }
}

async fn read_room_rows(call: &CommandContext, service: &str, start: &str, limit: u64) -> Result<Vec<RoomRow>> {
    let end = char::MAX.to_string();
    let stored = call.database().values_in_domain(service, ROOM_KEY, start..&end, limit).await?;
    Ok(stored.into_iter().map(parse_room_row).collect())
}

async fn list(
    call: CommandContext,
    ListRooms { domain, service, with_occupants, listing }: ListRooms,
) -> Result<Page<RoomRow>> {
    main_service(&call, domain.as_str())?;
    let services = match service {
        Some(name) => vec![service_named(&call, domain.as_str(), &name)?],
        None => services(&call, domain.as_str())?,
    };
    let mut page = read_page(&call, &services, &listing).await?;
    if with_occupants && let Err(error) = add_occupant_counts(&call, &mut page.items).await {
        tracing::warn!(%error, "listing rooms without some of their occupant counts");
    }
    Ok(page)
}

/// A search or a non-default sort order has to scan all rooms.
async fn read_page(call: &CommandContext, services: &[BareJid], listing: &Listing) -> Result<Page<RoomRow>> {
    let (mut rows, mut total) = (Vec::new(), 0);
    if listing.search.is_none() && listing.has_default_order() {
        let (start, limit) = (listing.paging.start_key(), listing.paging.fetch_limit());
        for service in services {
            rows.extend(read_room_rows(call, service.as_str(), start, limit).await?);
            total += room_count(call, service).await?;
        }
        return Ok(Page { total: Some(total), ..listing.paging.sort_and_page(rows, |row| row.room.clone()) });
    }
    for service in services {
        let mut start = Some(String::new());
        while let Some(from) = start {
            let mut page = read_room_rows(call, service.as_str(), &from, SCAN_PAGE_SIZE + 1).await?;
            start = page.split_off(page.len().min(SCAN_PAGE_SIZE as usize)).pop().map(|next| next.room);
            rows.extend(
                page.into_iter().filter(|row| listing.matches_address(&row.room) || listing.matches_search(&row.title)),
            );
        }
    }
    if listing.sort.as_deref() == Some("occupants") {
        add_occupant_counts(call, &mut rows).await?;
    }
    listing.sorted_page(rows, |row| row.room.clone())
}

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
