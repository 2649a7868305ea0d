//! The operator's settings for room subscriptions: the table `[modules.mucsub]`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Key `mucsub`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Lets users subscribe to rooms, and so send and receive their messages without joining.
    pub enabled: bool,
    /// Most subscribers of one room. One remote domain may have half of them. 0 disables the limit.
    pub subscribers_per_room: u32,
    /// Most rooms of one room service that an account subscribes to. Moderators can subscribe it only up to half of
    /// that. 0 disables the limit.
    pub subscriptions_per_account: u32,
    /// Whom a room's moderator may subscribe: `local` (contacts, and all users of the room's host if the moderator is
    /// one), `contacts` (users who have the moderator as a contact) or `nobody`.
    pub subscribe_others: SubscribeOthers,
    /// Most missed messages per room that a subscriber gets at login. 0 sends none.
    pub offline_messages_max: u32,
    /// A user's own archive queries include the messages of subscribed rooms.
    pub in_user_archive: bool,
}

/// Whom a room's moderator may subscribe. Users of other servers always subscribe themselves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum SubscribeOthers {
    /// Contacts, and all users of the room's host if the moderator is one.
    Local,
    /// Users who have the moderator as a contact.
    Contacts,
    /// Only the service's administrators subscribe other users.
    Nobody,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            enabled: false,
            subscribers_per_room: 5_000,
            subscriptions_per_account: 1_000,
            subscribe_others: SubscribeOthers::Local,
            offline_messages_max: 1_000,
            in_user_archive: false,
        }
    }
}
