//! Groups, which an administrator or a directory manages. Rosters and rooms refer to them and keep no copy.
//!
//! A group is an entity of the service `roster-groups.HOST`. Each router caches the groups that it has used. A change
//! is stored, then applied by each router, and then announced to the rooms and online accounts that it concerns.
//!
//! | part | subject |
//! |---|---|
//! | `stored`, `requests` | a group and its stored form; the requests to a group |
//! | `membership` | who is in a group, also in a group of all accounts, which is a rule |
//! | `former_members` | the remote members who have left, for the retraction of a broadcast |
//! | [`bookmarks`] | rooms and URLs that an administrator puts into the members' clients |
//! | `change` | the record of a change, which is stored until the change is published |
//! | `index`, `loading`, `cache` | the cached groups; how a router reads them and their changes, and when |
//! | `publish` | telling routers, rooms and accounts of a change |
//! | `service` | storing a change; an account's reaction to it; members' names, renames and other domains |
//! | [`commands`] | the commands of `vesta ctl`, REST and the console |
//! | [`broadcast`] | the module that sends a message to each member |

pub mod bookmarks;
pub mod broadcast;
mod cache;
mod change;
pub mod commands;
mod former_members;
mod index;
mod loading;
mod membership;
mod publish;
mod requests;
mod service;
mod stored;
#[cfg(test)]
pub(crate) mod tests;

use std::sync::Arc;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::hooks::{Hooks, Order, Scope};
use vesta_engine::module::{Module, Spec};

use crate::manifest::{ConsolePage, Manifest, SettingsPlace};

pub(crate) use self::cache::GroupCache;
pub use self::membership::Members;
pub(crate) use self::membership::read_users;
pub(crate) use self::publish::{REFERENCE_KEY_PREFIX, reference_key, upgrade_pending_error};
pub(crate) use self::requests::{
    GroupChanged, NAMESPACE as REQUEST_NAMESPACE, ReferenceRequest, privacy_reference_key,
};
pub use self::stored::{SUBDOMAIN, Sharing, group_address, shared_group_changes};

pub(crate) const MANIFEST: Manifest =
    Manifest::new(&[SettingsPlace { prefix: "", topic: "contacts", section: "rosters", rank: 11 }])
        .with_events(&["loaded", "published"])
        .with_declarations(commands::declare)
        .with_pages(&[
            ConsolePage { name: "groups", section: "groups", rank: 1, command: "group.list", detail_pages: &["group"] },
            ConsolePage {
                name: "bookmarks",
                section: "groups",
                rank: 2,
                command: "bookmark.list",
                detail_pages: &["bookmark"],
            },
        ]);

/// The most members of a group that is shared with nobody, unless `members_max` is higher.
pub const UNSHARED_MEMBERS_MAX: usize = 100_000;

/// Key `groups`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Enables the module. While it is off, groups are not shown in rosters and give no rights in rooms.
    pub enabled: bool,
    /// Most members of a group that rosters show. A client can be sent about 10,000 presences at once, from all its
    /// groups and rooms.
    pub members_max: usize,
}

impl Default for Config {
    fn default() -> Self {
        Self { enabled: true, members_max: 8_000 }
    }
}

/// The module that provides groups.
pub struct Groups {
    members_max: usize,
    pub(crate) cache: Arc<GroupCache>,
}

impl Groups {
    /// Creates the module from its configuration.
    pub fn new(config: &Config) -> Self {
        Self { members_max: config.members_max, cache: Arc::default() }
    }
}

impl Module for Groups {
    fn name(&self) -> &'static str {
        "groups"
    }

    fn specs(&self) -> &'static [Spec] {
        &[]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        if let Some(service) = group_address(&hooks.host().domain, None) {
            hooks.service(service.domain().to_owned(), self.clone());
            hooks.signal(publish::NOTICE_SIGNAL, self.clone());
            hooks.signal(publish::LEGACY_SIGNAL, self.clone());
            hooks.session_available(Order::Copies, self.clone());
            hooks.inbound_subscription(Order::Changes, self.clone());
            hooks.account_created(Order::Changes, self.clone());
            hooks.rename_only_grants(service.domain());
            hooks.account_renamed(Order::Changes, self.clone());
            for scope in [Scope::OwnAccount, Scope::Server] {
                hooks.iq_get(requests::SHARED_GROUPS_NAMESPACE, "sharedgroup", scope, self.clone());
            }
            hooks.groups(self.cache.clone());
        }
    }
}
