//! XEP-0313: Message Archive Management (version 1.1.3) for users' archives, with the extended query fields.
//!
//! The messages that a user sends and receives are kept in the account's message store, one entry per message
//! regardless of how many resources received it. A message is delivered once it is durable, and then carries its
//! archive id (XEP-0359). A table (`rules`) and the owner's preferences (`preferences`, XEP-0441) decide which messages
//! are archived. `pages` handles paging, the query form and the metadata.
//!
//! No handler is registered for queries to another account's archive. The engine answers them with
//! `service-unavailable`, which reveals nothing about the account (T14).
//!
//! Room messages are not stored in users' archives (§5.1.1 leaves this open). Rooms archive them, and use the same
//! paging code. `xep0045_muc/mucsub/user_archive` can merge them into the results of a user's query.

#[cfg(test)]
mod clock_tests;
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

use crate::manifest::{Manifest, SettingsPlace};
pub use crate::retraction::RetractedMessages;

pub(crate) const MANIFEST: Manifest =
    Manifest::new(&[SettingsPlace { prefix: "", topic: "archive", section: "archive", rank: 1 }])
        .with_declarations(declare)
        .with_ranges(&[("page_default", 1..=500), ("page_max", 1..=500)]);

/// The XEP that this module implements.
pub const SPEC: Spec = Spec {
    number: 313,
    title: "Message Archive Management",
    version: "1.1.3",
    status: Status::Partial,
    since: "0.1.0",
    note: "archives of users and of rooms, with `urn:xmpp:mam:2#extended`. Optional and missing: the field `include-groupchat`",
};

/// The XEP for paging.
const RESULT_SETS_SPEC: Spec = Spec {
    number: 59,
    title: "Result Set Management",
    version: "1.0",
    status: Status::Partial,
    since: "0.1.0",
    note: "optional and missing: access by index in archives; paging backwards or by index in the list of rooms",
};

/// The XEP for wrapping messages in results.
const FORWARDING_SPEC: Spec = Spec {
    number: 297,
    title: "Stanza Forwarding",
    version: "1.0",
    status: Status::Complete,
    since: "0.1.0",
    note: "",
};

/// The XEP for the ids of archived messages.
const STANZA_IDS_SPEC: Spec = Spec {
    number: 359,
    title: "Unique and Stable Stanza IDs",
    version: "0.7.0",
    status: Status::Complete,
    since: "0.1.0",
    note: "a retransmission (same sender, recipient, origin-id and content) is neither stored nor delivered again; a room adds an origin-id to a private message for several devices",
};

/// The XEP for archiving preferences.
const PREFERENCES_SPEC: Spec = Spec {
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
    /// What is archived for users who have set no preference: `always` (everything), `roster` (conversations with
    /// contacts) or `never`. An archived message takes about 500 bytes for the sender and the same for the recipient.
    pub default: DefaultPolicy,
    /// Days after which archived messages are deleted, also in rooms. 0 keeps them forever.
    pub retention_days: u32,
    /// What happens to the content of a retracted or removed message, also in rooms. Users never see it again. `keep`
    /// shows it in audited archive searches, and lets only retention and an erasure destroy archived messages. `auto`
    /// is `delete`, except that a database from before release 0.1.3 keeps retracted one-to-one messages.
    pub retracted_messages: RetractedMessages,
    /// What happens to a temporary room's archive when the room ends. `keep` shows it in audited archive searches until
    /// its retention ends. `auto` is `keep`, except with a database from before release 0.1.3. With
    /// `retracted_messages = "keep"`, the archive is always kept.
    pub temporary_rooms: TemporaryRooms,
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

/// The archiving policy for users who have set no preference.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum DefaultPolicy {
    /// Everything.
    Always,
    /// Messages to and from contacts in the roster.
    Roster,
    /// Nothing.
    Never,
}

/// What happens to the archive of a temporary room that ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum TemporaryRooms {
    /// Kept, except with a database from before release 0.1.3.
    Auto,
    /// Kept for audited archive searches.
    Keep,
    /// Deleted.
    Delete,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            enabled: true,
            is_searchable: false,
            default: DefaultPolicy::Always,
            retention_days: 0,
            retracted_messages: RetractedMessages::Auto,
            temporary_rooms: TemporaryRooms::Auto,
            page_default: 50,
            page_max: 100,
            preferences_max: 1_000,
        }
    }
}

/// The upper limit of messages per page, so that a page fits into a session's outbox.
const PAGE_MESSAGES_MAX: u32 = 500;
const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

/// Sets the retention of a host's archives, including those of its rooms, to `days`. 0 keeps messages forever.
pub(crate) fn set_retention(days: u32, hooks: &mut Hooks) {
    if days > 0 {
        hooks.set_archive_retention(u64::from(days) * DAY_MS);
    }
}

/// The message archive (MAM) module.
pub struct Archive {
    config: Config,
    extension: Option<&'static dyn pages::QueryExtension>,
}

impl Archive {
    /// Creates the module from its configuration.
    pub fn new(config: &Config) -> Self {
        Self { config: config.clone(), extension: None }
    }

    pub(crate) fn with_extension(self, extension: &'static dyn pages::QueryExtension) -> Self {
        Self { extension: Some(extension), ..self }
    }

    /// Whether a message belongs in the account's archive. `peer` is the other party.
    async fn should_archive(
        &self,
        context: &mut Context<'_>,
        stanza: &Envelope,
        peer: Option<&Jid>,
    ) -> Result<bool, vesta_engine::StoreError> {
        match peer {
            Some(peer) if rules::is_archivable(stanza) => {
                preferences::is_archiving_allowed(context, self.default_policy(), peer).await
            }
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
        &[SPEC, RESULT_SETS_SPEC, FORWARDING_SPEC, STANZA_IDS_SPEC, PREFERENCES_SPEC]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        hooks.account.feature(ns::ARCHIVE).feature(ns::ARCHIVE_EXTENDED).feature(ns::STANZA_ID);
        // XEP-0424: the archive stores retractions.
        hooks.account.feature(ns::RETRACTION);
        if self.config.is_searchable {
            hooks.account.feature(pages::FULL_TEXT_FEATURE);
        }
        set_retention(self.config.retention_days, hooks);
        if self.config.retracted_messages == RetractedMessages::Keep {
            hooks.keep_all_messages();
        }
        hooks.outbound_message(Order::Records, self.clone());
        hooks.inbound_message(Order::Records, self.clone());
        crate::retraction::register(hooks, self.config.retracted_messages);
        pages::register(&self.config, self.extension, hooks);
        preferences::register(self.default_policy(), self.config.preferences_max, hooks);
    }
}

#[async_trait]
impl Hook<OutboundMessage> for Archive {
    async fn on(&self, context: &mut Context<'_>, event: &mut OutboundMessage) -> Flow {
        match self.should_archive(context, &event.stanza, event.stanza.to.as_ref()).await {
            Ok(archived) => event.archived |= archived,
            Err(error) => return Flow::Reject(error.into()),
        }
        Flow::Continue
    }
}

#[async_trait]
impl Hook<InboundMessage> for Archive {
    async fn on(&self, context: &mut Context<'_>, event: &mut InboundMessage) -> Flow {
        match self.should_archive(context, &event.stanza, event.stanza.from.as_ref()).await {
            Ok(archived) => event.archived |= archived,
            Err(error) => return Flow::Reject(error.into()),
        }
        Flow::Continue
    }
}

pub(crate) fn declare(declarations: &mut vesta_management::Declarations) {
    declarations.define_account_data(preferences::PreferencesPersonalData);
}
