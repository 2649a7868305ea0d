//! Shared real-time block lists: pubsub nodes whose item ids are the SHA-256 of a bare JID or a domain. Listed users
//! cannot reach strangers, use the pubsub service, or take part in rooms of which they are not members.
//!
//! | file | subject |
//! |---|---|
//! | `stored` | a list's address, entries and status in the database |
//! | `subscriber` | subscribes, fetches and applies notifications, on the host's shard |
//! | `filter` | each router's copy of the entries, and the checks of inbound stanzas |
//! | `commands` | the commands and the job |

mod commands;
mod filter;
mod next_check;
mod stored;
mod subscriber;

use std::sync::Arc;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::hooks::{Hooks, Order};
use vesta_engine::module::{Module, Spec};

pub(crate) use self::filter::{BlockLists, REFUSAL_TEXT};
pub use self::stored::Source;
use crate::manifest::{ConsolePage, Manifest, SettingsPlace};

pub(crate) const MANIFEST: Manifest =
    Manifest::new(&[SettingsPlace { prefix: "", topic: "privacy", section: "spam", rank: 3 }])
        .with_events(&["fetch_failed", "fetched", "refused"])
        .with_declarations(commands::declare)
        .with_pages(&[ConsolePage {
            name: "block-lists",
            section: "moderation",
            rank: 11,
            command: "blocklist.list",
            detail_pages: &[],
        }]);

/// The largest response from a list's service. Prosody ignores paging, and sends the whole list in one stanza. The
/// stanza must fit into a message between nodes.
pub const RESPONSE_BYTES_MAX: usize = 8 << 20;

/// Key `block_lists`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Enables the module. It does nothing until `sources` is set.
    pub enabled: bool,
    /// The lists, each as `SERVICE/NODE`, such as `xmppbl.org/muc_bans_sha256`. A list on another server needs
    /// federation.
    pub sources: Vec<Source>,
}

impl Default for Config {
    fn default() -> Self {
        Self { enabled: true, sources: Vec::new() }
    }
}

impl Module for BlockLists {
    fn name(&self) -> &'static str {
        "block_lists"
    }

    fn specs(&self) -> &'static [Spec] {
        &[]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        subscriber::register(self.sources.clone(), hooks);
        hooks.inbound_contact(Order::Filters, self);
        crate::strangers::awaited::register(hooks);
    }
}
