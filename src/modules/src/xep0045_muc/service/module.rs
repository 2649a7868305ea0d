//! The module: its XEPs, its settings and the hooks that it registers.

use std::sync::Arc;

use vesta_engine::hooks::{DiscoItem, Hooks, Order, Privilege};
use vesta_engine::module::{Module, Spec, Status};
use vesta_xmpp::BareJid;

use super::inbox::ReadPositions;
use super::plain_joins::PlainJoins;
use super::rename;
use crate::groups::GroupCache;
use crate::xep0045_muc::settings::{Config, MODULE_NAME};
use crate::xep0045_muc::{mucsub, room};
use crate::xep0313_archive::{self, pages::QueryHandler};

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
    pub(super) config: Config,
    /// The service administrators, who own every room.
    pub(super) administrators: Arc<[BareJid]>,
    /// The paging limits of the rooms' archives.
    pub(super) archive_queries: QueryHandler,
    /// The retention of the rooms' archives, in days. Rooms have archives even if user archives are disabled.
    pub(super) retention_days: u32,
    pub(super) temporary_rooms: xep0313_archive::TemporaryRooms,
    /// `None` if the host uses no shared block list.
    pub(crate) block_lists: Option<Arc<crate::block_lists::BlockLists>>,
    pub(super) groups: Arc<GroupCache>,
    pub(super) subscriptions: mucsub::Config,
    /// `None` if the inbox is disabled.
    pub(crate) read_positions: Option<&'static dyn ReadPositions>,
}

impl MucService {
    /// Creates the module from its own configuration and that of the archive module.
    pub fn new(config: &Config, archive: &xep0313_archive::Config) -> Self {
        let administrators = config.administrators.iter().map(|it| it.0.clone()).collect();
        let config = config.clone();
        let archive_queries = QueryHandler::new(archive);
        Self {
            config,
            administrators,
            archive_queries,
            retention_days: archive.retention_days,
            temporary_rooms: archive.temporary_rooms,
            block_lists: None,
            groups: Arc::default(),
            subscriptions: mucsub::Config::default(),
            read_positions: None,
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

    /// Registers a room service at each configured subdomain, and returns the services' domains.
    fn register_services(self: &Arc<Self>, hooks: &mut Hooks) -> Vec<String> {
        let mut domains = Vec::new();
        for (index, subdomain) in self.config.subdomains().iter().enumerate() {
            let domain = format!("{subdomain}.{}", hooks.host().domain);
            match BareJid::parse(&domain) {
                Ok(address) if address.local().is_none() => {
                    let is_main_service = index == 0;
                    let name = if is_main_service { "Rooms".into() } else { format!("Rooms ({subdomain})") };
                    let is_hidden =
                        self.config.hidden_services.iter().any(|hidden| hidden.eq_ignore_ascii_case(subdomain));
                    if !is_hidden {
                        hooks.server.item(DiscoItem { jid: address.clone().into(), node: None, name: Some(name) });
                    }
                    hooks.service(address.domain().to_owned(), self.clone());
                    domains.push(address.domain().to_owned());
                }
                _ => tracing::error!(
                    domain,
                    "a room service is disabled because its subdomain does not form a valid domain; correct modules.muc"
                ),
            }
        }
        domains
    }
}

impl Module for MucService {
    fn name(&self) -> &'static str {
        MODULE_NAME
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
        super::occupancy::register(hooks);
        for account in self.administrators.iter() {
            hooks.grant_privilege(account.clone(), Privilege::Operator);
        }
        let domains = self.register_services(hooks);
        hooks.outbound_presence(Order::Changes, Arc::new(PlainJoins { domains }));
    }
}
