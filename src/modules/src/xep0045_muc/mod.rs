//! XEP-0045: Multi-User Chat (version 1.35.6).
//!
//! Rooms live under a domain of their own beside each virtual host's, one or more services for each ([`vesta_engine::service`]). A room is an entity
//! of its shard: who is in it, with nick, role and presence, is replicated, so that nobody leaves when its leader dies; configuration,
//! affiliations, subject and archive are in the store.
//!
//! | part | subject |
//! |---|---|
//! | `room` | the rules, without I/O: what a stanza changes, and what follows |
//! | `service` | has rooms loaded, asked, and what follows done |
//! | `requests` | what a room itself is asked |
//! | `guests` | keeps guests from reaching other servers |
//! | `commands` | what administrators ask of the service (XEP-0050) |
//! | [`administration`] | the commands of `vesta ctl`, REST and the console; export and erasure |
//! | `settings` | the configuration |
//! | `discovery` | what the service and its rooms tell of themselves (§6) |
//! | `directory` | the public rooms, for searches |
//! | `removal` | revokes a removed account's affiliations |
//! | `relay` | requests between occupants, who know each other by their nicks only (§17.4) |
//!
//! Of what the specification leaves open, rooms don't change nicks or lock them down (status code 210), don't write to people whose
//! affiliation changes while they are away (101), and don't show absent members (102, 103). Nobody has to be told that the service ends
//! (332): rooms outlive the process that leads them, and a single process ends all sessions with them.

pub mod administration;
mod commands;
mod directory;
mod discovery;
mod guests;
mod relay;
mod removal;
mod requests;
mod room;
mod service;
mod settings;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use vesta_engine::hooks::{DiscoItem, Hooks, Privilege};
use vesta_engine::module::{Module, Spec, Status};
use vesta_xmpp::BareJid;

use crate::xep0313_archive::{self, pages::Pages};
pub(crate) use directory::{Channel, channels};
pub use room::stored::{Person, StoredRoom};
pub use settings::{Config, Creation, Limits};

/// What is fulfilled.
pub const SPEC: Spec = Spec {
    number: 45,
    title: "Multi-User Chat",
    version: "1.35.6",
    status: Status::Complete,
    since: "0.1.0",
    note: "occupants outlive the router that leads their room",
};

/// Invitations that need no room to carry them.
const DIRECT_INVITATIONS: Spec = Spec {
    number: 249,
    title: "Direct MUC Invitations",
    version: "1.2",
    status: Status::Complete,
    since: "0.1.0",
    note: "passed on, and added to mediated ones",
};

/// Who is who, whatever the nick.
const OCCUPANT_IDS: Spec = Spec {
    number: 421,
    title: "Occupant identifiers for semi-anonymous MUCs",
    version: "1.0.1",
    status: Status::Complete,
    since: "0.1.0",
    note: "",
};

/// Whether a client is still in a room.
const SELF_PING: Spec = Spec {
    number: 410,
    title: "MUC Self-Ping (Schrödinger's Chat)",
    version: "1.1.0",
    status: Status::Complete,
    since: "0.1.0",
    note: "answered by the room itself",
};

/// What rooms can be asked to do beside XEP-0045.
const COMMANDS: Spec = Spec {
    number: 50,
    title: "Ad-Hoc Commands",
    version: "1.3.0",
    status: Status::Partial,
    since: "0.1.0",
    note: "of rooms, for their hats; of the service, for its administrators",
};

/// What else somebody is in a room.
const HATS: Spec =
    Spec { number: 317, title: "Hats", version: "0.3.1", status: Status::Complete, since: "0.1.0", note: "" };

/// Names that no room has.
const UNIQUE_NAMES: Spec = Spec {
    number: 307,
    title: "Unique Room Names for Multi-User Chat",
    version: "0.1",
    status: Status::Complete,
    since: "0.1.0",
    note: "",
};

/// Messages that their authors take back.
const RETRACTION: Spec = Spec {
    number: 424,
    title: "Message Retraction",
    version: "0.4.2",
    status: Status::Partial,
    since: "0.1.0",
    note: "in rooms: the archive keeps a tombstone",
};

/// Messages that moderators take back.
const MODERATION: Spec = Spec {
    number: 425,
    title: "Moderated Message Retraction",
    version: "0.3.0",
    status: Status::Complete,
    since: "0.1.0",
    note: "the archive keeps a tombstone",
};

/// What has changed in a list of affiliations.
const AFFILIATION_VERSIONS: Spec = Spec {
    number: 463,
    title: "MUC Affiliations Versioning",
    version: "0.2.0",
    status: Status::Complete,
    since: "0.1.0",
    note: "for lists of up to 1,000 people",
};

/// Pictures of rooms.
const AVATARS: Spec =
    Spec { number: 486, title: "MUC Avatars", version: "0.1.0", status: Status::Complete, since: "0.1.0", note: "" };

/// Time between two messages of a speaker.
const SLOW_MODE: Spec =
    Spec { number: 500, title: "MUC Slow Mode", version: "0.1.1", status: Status::Complete, since: "0.1.0", note: "" };

/// The module.
pub struct Rooms {
    config: Config,
    /// Who owns every room.
    administrators: Arc<[BareJid]>,
    /// Of the rooms' archives.
    pages: Pages,
    /// For how many days these keep what was said. There are archives of rooms also where users have none.
    retention_days: u32,
}

impl Rooms {
    /// With its configuration, and that of archives.
    pub fn new(config: &Config, archive: &xep0313_archive::Config) -> Self {
        let administrators = config.administrators.iter().map(|it| it.0.clone()).collect();
        let (config, pages) = (config.clone(), Pages::new(archive));
        Self { config, administrators, pages, retention_days: archive.retention_days }
    }
}

impl Module for Rooms {
    fn name(&self) -> &'static str {
        "muc"
    }

    fn specs(&self) -> &'static [Spec] {
        &[
            SPEC,
            COMMANDS,
            DIRECT_INVITATIONS,
            UNIQUE_NAMES,
            HATS,
            SELF_PING,
            OCCUPANT_IDS,
            RETRACTION,
            MODERATION,
            AFFILIATION_VERSIONS,
            AVATARS,
            SLOW_MODE,
        ]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        xep0313_archive::keep_for(self.retention_days, hooks);
        hooks.bans(room::PERSON, room::is_ban);
        self.administrators.iter().for_each(|account| hooks.privilege(account.clone(), Privilege::Operator));
        for (place, subdomain) in self.config.subdomains().iter().enumerate() {
            let domain = format!("{subdomain}.{}", hooks.host().domain);
            match BareJid::parse(&domain) {
                Ok(address) if address.local().is_none() => {
                    let name = if place == 0 { "Rooms".into() } else { format!("Rooms ({subdomain})") };
                    hooks.server.item(DiscoItem { jid: address.clone().into(), node: None, name: Some(name) });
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
