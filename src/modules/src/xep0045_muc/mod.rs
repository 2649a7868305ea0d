//! XEP-0045: Multi-User Chat (version 1.35.5).
//!
//! Each virtual host has one or more MUC services, each under its own domain ([`vesta_engine::service`]). A room lives
//! on one shard, like an account. Its occupants, with their nicks, roles and presence, are replicated, so they stay in
//! the room when its leader fails. Its configuration, affiliations, subject and archive are in the store.
//!
//! | part | subject |
//! |---|---|
//! | `messages`, `subscription` | helpers and values that the other parts share |
//! | `requests` | the typed requests to a room, and their XML |
//! | `room` | the rules, without I/O: the state changes and effects of a stanza |
//! | `service` | loads rooms, passes stanzas to them, and applies the effects |
//! | [`mucsub`] | subscriptions, by which users take part without joining |
//! | [`administration`] | the commands of `vesta ctl`, REST and the console; export and erasure |
//! | `settings` | the configuration |
//! | `defaults` | the configuration with which a service's new rooms start |
//! | `directory` | the catalog of rooms, for lists and searches |
//! | `kept_archives` | the archives of temporary rooms that have ended |
//! | `removal` | revokes a removed account's affiliations |
//!
//! These optional parts are omitted: rooms do not rewrite nicks (status code 210), do not notify absent users of
//! affiliation changes (101), and do not show absent members (102, 103). The shutdown notice (332) is not needed: in a
//! cluster, rooms outlive the process that leads them, and a single process ends all sessions when it stops.

pub mod administration;
mod defaults;
mod directory;
mod kept_archives;
mod messages;
pub mod mucsub;
mod removal;
pub(crate) mod requests;
mod room;
mod service;
mod settings;
mod subscription;
#[cfg(test)]
pub(crate) mod tests;

pub use defaults::put_room_defaults;
pub(crate) use directory::{PUBLIC_ROOMS, ROOMS, RoomSummary, load_title};
pub use requests::GroupAffiliation;
pub use room::stored::{ImportedAffiliation, StoredRoom};
pub(crate) use service::inbox;
pub use service::module::{MucService, SPEC};
pub use settings::{Config, Creation, Limits};

use crate::manifest::{ConsolePage, Manifest, SettingsPlace};

pub(crate) const MANIFEST: Manifest = Manifest::new(&[
    SettingsPlace { prefix: "", topic: "rooms", section: "rooms", rank: 1 },
    SettingsPlace { prefix: "limits.", topic: "rooms", section: "room-limits", rank: 1 },
])
.with_events(&["catch_up_truncated", "caught_up"])
.with_declarations(administration::declare)
.with_granting_keys(&["administrators", "creators"])
.with_ranges(&[("limits.occupant_list_max", 0..=8_000)])
.with_pages(&[
    ConsolePage { name: "rooms", section: "rooms", rank: 1, command: "room.list", detail_pages: &["room"] },
    ConsolePage {
        name: "room-services",
        section: "rooms",
        rank: 2,
        command: "room.list",
        detail_pages: &["room-service"],
    },
]);

/// The name and the built-in default of each field in a room's configuration form.
pub fn default_form_values() -> Vec<(&'static str, Vec<String>)> {
    room::RoomConfig::default_values()
}
