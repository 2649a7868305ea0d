//! The API token of an app's back end. Its rights cannot be a [`Role`], because each role includes all those below it.
//! Instead, each command declares whether the token may run it.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_management::Role;

/// The name of a back end's role in the database. The token's scopes follow the name, separated by spaces. A router of
/// an earlier release does not know this name, and so refuses the token.
const STORED_ROLE: &str = "back-end";

/// The rights of an API token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum TokenRole {
    /// Reads everything but users' content.
    Viewer,
    /// Manages accounts, groups and sessions.
    UserManager,
    /// Manages rooms, pubsub nodes, bans and the cluster.
    Operator,
    /// Manages settings and access, and reads archives.
    Administrator,
    /// Sends messages as users, reads inboxes, and manages an app's accounts and rooms.
    BackEnd,
}

impl TokenRole {
    /// The role that the token's creator must have, and keep.
    pub(crate) fn required_role(self) -> Role {
        match self {
            Self::Viewer => Role::Viewer,
            Self::UserManager => Role::UserManager,
            Self::Operator => Role::Operator,
            Self::Administrator | Self::BackEnd => Role::Administrator,
        }
    }

    pub(crate) fn name(self) -> &'static str {
        if self == Self::BackEnd { STORED_ROLE } else { self.required_role().name() }
    }
}
