//! The administrator roles, which decide who may run a command.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Each role includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Role {
    /// Reads everything but users' content.
    Viewer,
    /// Manages accounts, groups and sessions.
    UserManager,
    /// Manages rooms, pubsub nodes, bans and the cluster.
    Operator,
    /// Manages settings and access, and reads archives.
    Administrator,
}

impl Role {
    /// The role's name in the API.
    pub fn name(self) -> &'static str {
        match self {
            Role::Viewer => "viewer",
            Role::UserManager => "user-manager",
            Role::Operator => "operator",
            Role::Administrator => "administrator",
        }
    }
}
