//! The catalog of a service's rooms, for administrators' lists and channel search (XEP-0433).
//!
//! Each room has one entry, with a sort key for each order of the catalog and a summary from which lists are built
//! without loading the room. Orders are identified by their number.

use vesta_engine::catalog::{CatalogEntry, CatalogRow, StaleValue};
use vesta_management::list::fold;
use vesta_xmpp::payload::data_form::Form;
use vesta_xmpp::{Element, ns};

use super::room::{ROOM_KEY, RoomConfig};
use crate::catalog::{Catalog, SEPARATOR, number_key, text_key};

pub(crate) const ROOMS: Catalog = Catalog { key: ROOM_KEY, describe };

/// The order of all rooms by address.
pub(super) const ALL_ROOMS: usize = 0;
/// The order of the public rooms by address.
pub(crate) const PUBLIC_ROOMS: usize = 1;
/// The fields of `room.list` by which the remaining orders sort.
const SORT_FIELDS: [&str; 8] =
    ["room", "title", "created", "public", "members_only", "persistent", "announcements", "password_protected"];

/// The number of the catalog's order that sorts by this field. `None` if the catalog has no such order.
pub(super) fn order_by(field: &str) -> Option<usize> {
    SORT_FIELDS.iter().position(|it| *it == field).map(|index| PUBLIC_ROOMS + 1 + index)
}

/// A room as its catalog entry describes it.
pub(crate) struct RoomSummary<'a> {
    pub(crate) address: &'a str,
    pub(crate) name: &'a str,
    /// Empty unless the room is public.
    pub(crate) description: &'a str,
    pub(crate) language: &'a str,
    pub(crate) created_at: u64,
    pub(crate) is_public: bool,
    pub(crate) is_members_only: bool,
    pub(crate) is_persistent: bool,
    pub(crate) is_for_announcements: bool,
    pub(crate) has_password: bool,
    pub(crate) is_non_anonymous: bool,
    is_locked: bool,
    /// For a temporary room, the cluster generation in which it was stored. A new generation has lost the occupants,
    /// and with them the room, so the room is not listed in any other.
    temporary_room_generation: Option<u64>,
}

impl<'a> RoomSummary<'a> {
    /// Parses the summary that `describe` has written.
    pub(crate) fn of(row: &'a CatalogRow) -> Self {
        let mut fields = row.summary.split(SEPARATOR);
        let [flags, created_at, generation, name, description, language] =
            std::array::from_fn(|_| fields.next().unwrap_or_default());
        // The flags are digits, in the order in which `describe` writes them.
        let flag = |index: usize| flags.as_bytes().get(index) == Some(&b'1');
        Self {
            address: &row.name,
            name,
            description,
            language,
            created_at: created_at.parse().unwrap_or(0),
            is_public: flag(0),
            is_members_only: flag(1),
            is_persistent: flag(2),
            is_for_announcements: flag(3),
            has_password: flag(4),
            is_non_anonymous: flag(5),
            is_locked: flag(6),
            temporary_room_generation: generation.parse().ok(),
        }
    }

    /// Whether users can find the room in this cluster generation.
    pub(crate) fn is_listed(&self, generation: u64) -> bool {
        self.is_public && !self.is_locked && self.temporary_room_generation.is_none_or(|it| it == generation)
    }
}

/// The configuration in a room's stored element. A room whose configuration is corrupt counts as not public.
fn config_or_hidden(room: Option<&Element>, address: &vesta_xmpp::BareJid) -> RoomConfig {
    let form = room.and_then(|room| Form::parse(room.child(ns::DATA_FORMS, "x")?).ok());
    form.and_then(|form| RoomConfig::default().with_form(&form).ok()).unwrap_or_else(|| {
        tracing::warn!(room = %address, "a room's stored configuration is corrupt; only administrators can list it");
        RoomConfig { is_public: false, ..RoomConfig::default() }
    })
}

/// Builds a room's catalog entry from its stored value.
fn describe(stored: &StaleValue) -> CatalogEntry {
    let address = &stored.owner;
    let room = Element::parse(&stored.value).ok();
    let config = config_or_hidden(room.as_ref(), address);
    let attribute = |name| room.as_ref().and_then(|room| room.attribute(name));
    let flags = [
        config.is_public,
        config.is_members_only,
        config.is_persistent,
        config.is_for_announcements,
        config.has_password,
        config.is_non_anonymous,
        attribute("locked").is_some(),
    ]
    .map(|flag| u8::from(flag).to_string());
    // An entry has one key per order. An empty key sorts by address alone, and `None` leaves the room out of the order.
    let all_rooms_key = Some(String::new());
    let public_rooms_key = config.is_public.then(String::new);
    let mut sort_keys = vec![all_rooms_key, public_rooms_key];
    // The keys of `SORT_FIELDS` follow: the address, the title, the time of creation, and then the first five flags.
    let keys = [text_key(address.as_str()), text_key(&config.name), number_key(stored.created_at.0)];
    let field_keys = keys.into_iter().chain(flags.clone()).take(SORT_FIELDS.len());
    sort_keys.extend(field_keys.map(Some));
    let name = config.name.as_str();
    let description = if config.is_public { config.description.as_str() } else { "" };
    let flags = flags.concat();
    let created_at = stored.created_at.0.to_string();
    let generation = attribute("generation").unwrap_or_default();
    CatalogEntry {
        name: address.to_string(),
        sort_keys,
        // The localpart comes last, so that a search can append the domain.
        search_text: fold(&[name, description, address.local().unwrap_or_default()].join(" ")),
        summary: [flags.as_str(), &created_at, generation, name, description, &config.language].join(SEPARATOR),
    }
}

/// Reads a room's title without loading the room.
pub(crate) async fn load_title(
    store: &dyn vesta_engine::Store,
    room: &vesta_xmpp::BareJid,
) -> Result<Option<String>, vesta_engine::StoreError> {
    let config = store.data(room, ROOM_KEY).await?.and_then(|it| super::room::stored::config_of(&it));
    Ok(config.map(|it| it.name).filter(|it| !it.is_empty()))
}
