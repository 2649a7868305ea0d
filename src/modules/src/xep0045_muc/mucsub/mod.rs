//! MUC/Sub (`urn:xmpp:mucsub:0`), ejabberd's extension of rooms: a subscriber receives a room's events, and speaks in
//! it, without joining.
//!
//! | part | subject |
//! |---|---|
//! | `consent` | whom a moderator may subscribe, and how the user ends that |
//! | `requests` | the requests to a room and to the service, with the checks that need the store |
//! | `delivery` | sends events to subscribers |
//! | `room_store` | reads a room's messages on a subscriber's shard |
//! | `ended` | what a room keeps for its former subscribers |
//! | `catch_up` | delivers the messages that a subscriber has missed |
//! | `user_archive` | merges subscribed rooms into a user's archive queries |
//!
//! The protocol and the stored forms are in `subscription`, and the room's own rules for subscribers in
//! `room/subscribers`.
//!
//! A subscription is one value in the room's data, under a grant's key. The account has no copy that could disagree
//! with it: the index of grants lists an account's rooms. The room treats a subscriber as an occupant without sessions,
//! so one set of rules serves both.

mod catch_up;
pub(crate) mod consent;
pub(super) mod delivery;
pub(super) mod ended;
pub(super) mod requests;
mod room_store;
pub(crate) mod user_archive;

use std::sync::Arc;

use vesta_engine::hooks::Hooks;
use vesta_engine::module::{Module, Spec};

use crate::manifest::{Manifest, SettingsPlace};

pub use super::subscription::*;

pub(crate) const MANIFEST: Manifest =
    Manifest::new(&[SettingsPlace { prefix: "", topic: "apps", section: "mucsub", rank: 1 }]).with_events(&[
        "catch_up_truncated",
        "caught_up",
        "subscribed",
        "unsubscribed",
    ]);

/// The disco feature of an account whose archive queries include its subscribed rooms.
const USER_ARCHIVE_FEATURE: &str = "urn:vesta:mucsub:user-archive:0";
/// The signal from a room to an account whose subscription has changed. Its topic is `subscribed`, with the stored
/// value as its body, or `unsubscribed`.
pub const CHANGED_SIGNAL: &str = "mucsub-changed";

/// The module that enables subscriptions in a host's rooms.
pub struct MucSub(pub Config);

impl Module for MucSub {
    fn name(&self) -> &'static str {
        MODULE_NAME
    }

    fn specs(&self) -> &'static [Spec] {
        &[]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        consent::register(hooks);
        catch_up::register(hooks, self.0.offline_messages_max);
        if self.0.in_user_archive {
            hooks.account.feature(USER_ARCHIVE_FEATURE);
        }
    }
}
