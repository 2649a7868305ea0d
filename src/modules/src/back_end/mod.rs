//! Lets an app's back end send, read, edit and delete the messages of its users and rooms. It is off by default,
//! because it allows impersonation.
//!
//! | file | subject |
//! |---|---|
//! | `commands` | the commands that send |
//! | `changes` | the commands that edit and delete |
//! | `history`, `versions` | the commands that read; joins messages with their corrections |
//! | `archive` | finds a conversation's messages and their senders |
//! | `presence` | the presence of many users |
//! | `idempotency` | makes all attempts with one key send one message |
//! | `delivery`, `requests` | take a message through the [steps of a submission](vesta_engine::submission) |
//! | `sender` | the checks in the sender's account |
//! | `draft`, `bounce` | builds and validates the stanza; explains its bounce |

mod archive;
mod bounce;
mod changes;
mod commands;
mod delivery;
mod draft;
mod history;
mod idempotency;
mod presence;
mod requests;
mod sender;
mod versions;

use std::sync::Arc;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::hooks::Hooks;
use vesta_engine::module::{Module, Spec};
use vesta_management::request::register_json;

use crate::manifest::{Manifest, SettingsPlace};

fn declare(declarations: &mut vesta_management::Declarations) {
    for declare in [commands::declare, history::declare, changes::declare, presence::declare] {
        declare(declarations);
    }
}

pub(crate) const MANIFEST: Manifest =
    Manifest::new(&[SettingsPlace { prefix: "", topic: "apps", section: "back-end", rank: 1 }])
        .with_events(&["failed", "refused", "replayed", "sent"])
        .with_declarations(declare);

const NAME: &str = "back_end";

/// Key `back_end`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Lets administrators and `back-end` tokens send, read, edit and delete the messages of the domain's users and
    /// rooms.
    pub enabled: bool,
}

/// The module for an app's back end.
pub struct BackEnd;

impl Module for BackEnd {
    fn name(&self) -> &'static str {
        NAME
    }

    fn specs(&self) -> &'static [Spec] {
        &[]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        register_json(hooks, Arc::new(archive::IdConverter));
        register_json(hooks, Arc::new(presence::PresenceReader));
        register_json(hooks, Arc::new(sender::SenderChecks));
    }
}
