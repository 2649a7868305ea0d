//! XEP-0313: Message Archive Management (version 1.1.3), with the extended fields, of users' archives.
//!
//! What a user sends and receives is kept in the account's log, one entry for each message, whatever number of resources had it. A
//! message is delivered when it is durable, and bears its id in the archive by then (XEP-0359). Which messages are kept is one table
//! (`rules`) and what their owner wants (`preferences`, XEP-0441). Pages, the form and the metadata are in `pages`.
//!
//! Somebody else's archive can't even be asked for: no handler is registered for it, and the engine's `service-unavailable` tells nothing
//! of the account (T14).
//!
//! Messages of rooms are not kept here (§5.1.1 leaves it open), but by their rooms, which answer with the same pages.

pub(crate) mod pages;
pub(crate) mod preferences;
mod rules;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use async_trait::async_trait;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::hooks::{Context, Flow, Hook, Hooks, InboundMessage, Order, OutboundMessage};
use vesta_engine::module::{Module, Spec, Status};
use vesta_xmpp::payload::archive::Policy;
use vesta_xmpp::{Envelope, Jid, ns};

/// What is fulfilled.
pub const SPEC: Spec = Spec {
    number: 313,
    title: "Message Archive Management",
    version: "1.1.3",
    status: Status::Complete,
    since: "0.1.0",
    note: "archives of users and of rooms, with `urn:xmpp:mam:2#extended`",
};

/// How pages are asked for.
const RESULT_SETS: Spec = Spec {
    number: 59,
    title: "Result Set Management",
    version: "1.0.1",
    status: Status::Complete,
    since: "0.1.0",
    note: "for archives; without access by index, which the specification leaves open",
};

/// How results carry messages.
const FORWARDING: Spec = Spec {
    number: 297,
    title: "Stanza Forwarding",
    version: "1.0",
    status: Status::Complete,
    since: "0.1.0",
    note: "",
};

/// How archived messages are named.
const STANZA_IDS: Spec = Spec {
    number: 359,
    title: "Unique and Stable Stanza IDs",
    version: "0.7.0",
    status: Status::Complete,
    since: "0.1.0",
    note: "a retransmission (same sender, recipient, origin-id and content) is neither stored nor delivered again; a room adds an origin-id to a private message for several devices",
};

/// What owners want archived.
const PREFERENCES: Spec = Spec {
    number: 441,
    title: "Message Archive Management Preferences",
    version: "0.2.0",
    status: Status::Complete,
    since: "0.1.0",
    note: "",
};

/// Key `archive`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Enables the module. While it is disabled, nothing is archived and existing archives cannot be queried.
    pub enabled: bool,
    /// What is archived for users who have set no preference: `always` (everything), `roster` (conversations with contacts) or
    /// `never`. An archived message takes about 500 bytes for the sender and the same for the recipient.
    pub default: DefaultPolicy,
    /// Days after which archived messages are deleted, also in rooms. 0 keeps them forever.
    pub retention_days: u32,
    /// Messages per page if the client requests no page size.
    pub page_default: u32,
    /// Largest page size, at most 500. Larger requests get this many messages.
    pub page_max: u32,
    /// Most addresses in a user's archiving preferences. More are refused with `policy-violation`.
    pub preferences_max: usize,
    /// Whether the store has a search index (XEP-0431). The server sets it from `storage.search_index`.
    #[serde(skip)]
    pub is_searchable: bool,
}

/// What is archived for users who have not said what they want.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum DefaultPolicy {
    /// Everything.
    Always,
    /// What comes from and goes to contacts in the roster.
    Roster,
    /// Nothing.
    Never,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            enabled: true,
            is_searchable: false,
            default: DefaultPolicy::Always,
            retention_days: 0,
            page_default: 50,
            page_max: 100,
            preferences_max: 1_000,
        }
    }
}

/// More messages than this are in no page: they have room in a session's outbox.
const PAGE_MAX: u32 = 500;
const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

/// Has the archives of a host, those of its rooms too, keep what they have for so many days; 0: for ever.
pub(crate) fn keep_for(days: u32, hooks: &mut Hooks) {
    if days > 0 {
        hooks.log_retention(u64::from(days) * DAY_MS);
    }
}

/// The module.
pub struct Archive {
    config: Config,
}

impl Archive {
    /// With `config`.
    pub fn new(config: &Config) -> Self {
        Self { config: config.clone() }
    }

    /// Whether a message belongs into the account's archive; `peer` is the other side.
    async fn keeps(
        &self,
        context: &mut Context<'_>,
        stanza: &Envelope,
        peer: Option<&Jid>,
    ) -> Result<bool, vesta_engine::StoreError> {
        match peer {
            Some(peer) if rules::is_kept(stanza) => preferences::want(context, self.default_policy(), peer).await,
            _ => Ok(false),
        }
    }

    fn default_policy(&self) -> Policy {
        match self.config.default {
            DefaultPolicy::Always => Policy::Always,
            DefaultPolicy::Roster => Policy::Roster,
            DefaultPolicy::Never => Policy::Never,
        }
    }
}

impl Module for Archive {
    fn name(&self) -> &'static str {
        "archive"
    }

    fn specs(&self) -> &'static [Spec] {
        &[SPEC, RESULT_SETS, FORWARDING, STANZA_IDS, PREFERENCES]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        hooks.account.feature(ns::ARCHIVE).feature(ns::ARCHIVE_EXTENDED).feature(ns::STANZA_ID);
        if self.config.is_searchable {
            hooks.account.feature(pages::FULL_TEXT);
        }
        keep_for(self.config.retention_days, hooks);
        hooks.outbound_message(Order::Records, self.clone());
        hooks.inbound_message(Order::Records, self.clone());
        pages::register(&self.config, hooks);
        preferences::register(self.default_policy(), self.config.preferences_max, hooks);
    }
}

#[async_trait]
impl Hook<OutboundMessage> for Archive {
    async fn on(&self, context: &mut Context<'_>, event: &mut OutboundMessage) -> Flow {
        match self.keeps(context, &event.stanza, event.stanza.to.as_ref()).await {
            Ok(archived) => event.archived |= archived,
            Err(error) => return Flow::Reject(error.into()),
        }
        Flow::Continue
    }
}

#[async_trait]
impl Hook<InboundMessage> for Archive {
    async fn on(&self, context: &mut Context<'_>, event: &mut InboundMessage) -> Flow {
        match self.keeps(context, &event.stanza, event.stanza.from.as_ref()).await {
            Ok(archived) => event.archived |= archived,
            Err(error) => return Flow::Reject(error.into()),
        }
        Flow::Continue
    }
}

pub(crate) fn declare(declarations: &mut vesta_management::Declarations) {
    declarations.personal_data.push(Box::new(preferences::InPreferences));
}
