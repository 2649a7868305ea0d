//! XEP-0045: Multi-User Chat (version 1.35.5).
//!
//! Each virtual host has one or more MUC services, each under its own domain ([`vesta_engine::service`]). A room lives on one shard, like
//! an account. Its occupants, with their nicks, roles and presence, are replicated, so they stay in the room when its leader fails. Its
//! configuration, affiliations, subject and archive are in the store.
//!
//! | part | subject |
//! |---|---|
//! | `room` | the rules, without I/O: the state changes and effects of a stanza |
//! | `service` | loads rooms, passes stanzas to them, and applies the effects |
//! | `requests` | requests to a room itself |
//! | `groups` | keeps a room's groups current |
//! | [`mucsub`] | subscriptions, by which users take part without joining |
//! | `catch_up` | delivers the messages that an occupant has missed |
//! | `guests` | keeps guests from reaching other servers |
//! | `inbox` | the room's readers, for their inboxes |
//! | `commands` | administrators' ad-hoc commands to the service (XEP-0050) |
//! | [`administration`] | the commands of `vesta ctl`, REST and the console; export and erasure |
//! | `settings` | the configuration |
//! | `defaults` | the configuration with which a service's new rooms start |
//! | `discovery` | service discovery for the service and its rooms (§6) |
//! | `directory` | the public rooms, for searches |
//! | `removal` | revokes a removed account's affiliations |
//! | `rename` | moves a renamed account's affiliations |
//! | `relay` | requests between occupants, who know only each other's nicks (§17.4) |
//!
//! These optional parts are omitted: rooms do not rewrite nicks (status code 210), do not notify absent users of affiliation
//! changes (101), and do not show absent members (102, 103). The shutdown notice (332) is not needed: in a cluster, rooms outlive the
//! process that leads them, and a single process ends all sessions when it stops.

pub mod administration;
mod catch_up;
mod commands;
mod defaults;
mod directory;
mod discovery;
mod groups;
mod guests;
mod inbox;
pub mod mucsub;
mod relay;
mod removal;
mod rename;
mod requests;
mod room;
mod service;
mod settings;
#[cfg(test)]
pub(crate) mod tests;

use std::sync::Arc;

use vesta_engine::hooks::{DiscoItem, Hooks, Privilege};
use vesta_engine::module::{Module, Spec, Status};
use vesta_xmpp::BareJid;

use crate::groups::GroupCache;
use crate::xep0313_archive::{self, pages::QueryHandler};
pub use defaults::put_room_defaults;
pub(crate) use directory::{Channel, find_public_channels};
pub use room::groups::GroupAffiliation;
pub use room::stored::{ImportedAffiliation, StoredRoom};
pub use settings::{Config, Creation, Limits};

/// This module's entry in the table of supported XEPs.
pub const SPEC: Spec = Spec {
    number: 45,
    title: "Multi-User Chat",
    version: "1.35.5",
    status: Status::Partial,
    since: "0.1.0",
    note: "missing: the shutdown notice (status code 332). Optional and missing: rewritten nicks (210), affiliation notices to absent users (101), lists of absent members (102, 103)",
};

/// Stable occupant identifiers that do not depend on the nick.
const OCCUPANT_IDS_SPEC: Spec = Spec {
    number: 421,
    title: "Occupant identifiers for semi-anonymous MUCs",
    version: "1.0.1",
    status: Status::Complete,
    since: "0.1.0",
    note: "",
};

/// Lets a client check whether it is still in a room.
const SELF_PING_SPEC: Spec = Spec {
    number: 410,
    title: "MUC Self-Ping (Schrödinger's Chat)",
    version: "1.1.0",
    status: Status::Complete,
    since: "0.1.0",
    note: "answered by the room itself",
};

/// Ad-hoc commands for room operations beyond XEP-0045.
const COMMANDS_SPEC: Spec = Spec {
    number: 50,
    title: "Ad-Hoc Commands",
    version: "1.3.0",
    status: Status::Complete,
    since: "0.1.0",
    note: "for service administration, rooms, invitations and push devices",
};

/// Custom occupant labels in addition to role and affiliation.
const HATS_SPEC: Spec = Spec {
    number: 317,
    title: "Hats",
    version: "0.3.1",
    status: Status::Partial,
    since: "0.1.0",
    note: "missing: the recommended `hats#hash` in a room's information",
};

/// Generation of unique room names.
const UNIQUE_NAMES_SPEC: Spec = Spec {
    number: 307,
    title: "Unique Room Names for Multi-User Chat",
    version: "0.1",
    status: Status::Complete,
    since: "0.1.0",
    note: "",
};

/// Retraction of messages by their authors.
const RETRACTION_SPEC: Spec = Spec {
    number: 424,
    title: "Message Retraction",
    version: "0.4.2",
    status: Status::Complete,
    since: "0.1.0",
    note: "archives keep a tombstone",
};

/// Retraction of messages by moderators.
const MODERATION_SPEC: Spec = Spec {
    number: 425,
    title: "Moderated Message Retraction",
    version: "0.3.0",
    status: Status::Complete,
    since: "0.1.0",
    note: "the archive keeps a tombstone",
};

/// Incremental updates of affiliation lists.
const AFFILIATION_VERSIONS_SPEC: Spec = Spec {
    number: 463,
    title: "MUC Affiliations Versioning",
    version: "0.2.0",
    status: Status::Partial,
    since: "0.1.0",
    note: "missing: versions for lists of more than 1,000 people",
};

/// Room avatars.
const AVATARS_SPEC: Spec =
    Spec { number: 486, title: "MUC Avatars", version: "0.1.0", status: Status::Complete, since: "0.1.0", note: "" };

/// A minimum interval between an occupant's messages.
const SLOW_MODE_SPEC: Spec =
    Spec { number: 500, title: "MUC Slow Mode", version: "0.1.1", status: Status::Complete, since: "0.1.0", note: "" };

/// The multi-user chat module.
pub struct MucService {
    config: Config,
    /// The service administrators, who own every room.
    administrators: Arc<[BareJid]>,
    /// The paging limits of the rooms' archives.
    archive_queries: QueryHandler,
    /// The retention of the rooms' archives, in days. Rooms have archives even if user archives are disabled.
    retention_days: u32,
    keeps_retracted: bool,
    groups: Arc<GroupCache>,
    subscriptions: mucsub::Config,
}

impl MucService {
    /// Creates the module from its own configuration and that of the archive module.
    pub fn new(config: &Config, archive: &xep0313_archive::Config) -> Self {
        let administrators = config.administrators.iter().map(|it| it.0.clone()).collect();
        let (config, archive_queries) = (config.clone(), QueryHandler::new(archive));
        Self {
            config,
            administrators,
            archive_queries,
            retention_days: archive.retention_days,
            keeps_retracted: archive.retracted_messages == crate::retraction::RetractedMessages::Keep,
            groups: Arc::default(),
            subscriptions: mucsub::Config::default(),
        }
    }

    /// Sets the rules for subscriptions, which also need the module [`mucsub::MucSub`].
    #[must_use]
    pub fn with_subscriptions(self, subscriptions: mucsub::Config) -> Self {
        Self { subscriptions, ..self }
    }

    pub(crate) fn with_groups(self, groups: Arc<GroupCache>) -> Self {
        Self { groups, ..self }
    }
}

impl Module for MucService {
    fn name(&self) -> &'static str {
        "muc"
    }

    fn specs(&self) -> &'static [Spec] {
        &[
            SPEC,
            COMMANDS_SPEC,
            UNIQUE_NAMES_SPEC,
            HATS_SPEC,
            SELF_PING_SPEC,
            OCCUPANT_IDS_SPEC,
            RETRACTION_SPEC,
            MODERATION_SPEC,
            AFFILIATION_VERSIONS_SPEC,
            AVATARS_SPEC,
            SLOW_MODE_SPEC,
        ]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        xep0313_archive::set_retention(self.retention_days, hooks);
        hooks.add_ban_predicate(room::AFFILIATION_KEY_PREFIX, room::is_ban);
        rename::register(self.clone(), hooks);
        mucsub::ended::register(hooks);
        self.administrators.iter().for_each(|account| hooks.grant_privilege(account.clone(), Privilege::Operator));
        for (index, subdomain) in self.config.subdomains().iter().enumerate() {
            let domain = format!("{subdomain}.{}", hooks.host().domain);
            match BareJid::parse(&domain) {
                Ok(address) if address.local().is_none() => {
                    let name = if index == 0 { "Rooms".into() } else { format!("Rooms ({subdomain})") };
                    if !self.config.hidden_services.iter().any(|hidden| hidden.eq_ignore_ascii_case(subdomain)) {
                        hooks.server.item(DiscoItem { jid: address.clone().into(), node: None, name: Some(name) });
                    }
                    hooks.service(address.domain().to_owned(), self.clone());
                }
                _ => tracing::error!(
                    domain,
                    "a room service is disabled because its subdomain does not form a valid domain; correct modules.muc"
                ),
            }
        }
    }
}
