//! Lets an app's back end send messages as its users and into rooms. It is off by default, because it allows impersonation.
//!
//! | file | subject |
//! |---|---|
//! | `commands` | the commands and their inputs |
//! | `idempotency` | makes all attempts with one key send one message |
//! | `delivery`, `requests` | take a message through the [steps of a submission](vesta_engine::submission) |
//! | `sender` | the checks in the sender's account |
//! | `draft`, `bounce` | builds and validates the stanza; explains its bounce |

mod bounce;
mod commands;
mod delivery;
mod draft;
mod idempotency;
mod requests;
mod sender;

use std::sync::Arc;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::hooks::Hooks;
use vesta_engine::module::{Module, Spec};

use crate::manifest::Manifest;

pub(crate) use self::commands::declare;

pub(crate) const MANIFEST: Manifest = Manifest::new(&[("", "apps", "back-end", 1)])
    .with_events(&["failed", "refused", "replayed", "sent"])
    .with_declarations(declare);

const NAME: &str = "back_end";

/// Key `back_end`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Lets administrators and `back-end` tokens send messages as the domain's users, and into its rooms.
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
        vesta_management::request::register_json::<sender::CheckSender, _>(hooks, Arc::new(sender::SenderChecks));
    }
}
