//! The API token of an app's back end. Its rights are a list of commands, because each [`Role`] includes all those below it.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_management::Role;

/// The role's name in the database. A router of an earlier release does not know it, and so refuses the token.
const STORED_ROLE: &str = "back-end";

/// The commands that a back end may run, on accounts without a role.
pub(crate) const COMMANDS: &[&str] = &[
    "inbox.list",
    "inbox.mark-read",
    "jwt.add-user",
    "jwt.revoke",
    "message.send-as",
    "room.affiliation",
    "room.affiliations",
    "room.close",
    "room.create",
    "room.get",
    "room.invite",
    "room.kick",
    "room.occupants",
    "room.send",
    "room.set-affiliations",
    "room.set-subject",
    "room.show",
    "room.subscribe",
    "room.subscribers",
    "room.unsubscribe",
    "room.update",
    "user.add",
    "user.lock",
    "user.profile",
    "user.remove",
    "user.set-profile",
    "user.show",
    "user.subscriptions",
    "user.unlock",
];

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
