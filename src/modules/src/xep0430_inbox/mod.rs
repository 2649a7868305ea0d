//! XEP-0430: Inbox (version 0.2.0).
//!
//! The inbox is an index of the archives. It stores counters and archive ids, in the same write as each message, and
//! never a message's text.
//!
//! | file | subject |
//! |---|---|
//! | `message` | which messages count |
//! | `timeline` | a conversation's counter, and read positions |
//! | `cache`, `chats` | an account's one-to-one conversations, and how messages change them |
//! | `room`, `groups` | the values that a room writes, and how an account reads them |
//! | `archive` | bounded reads of the archive |
//! | `badge` | the cached total for push notifications |
//! | `markers` | marking as read |
//! | `listing` | sorting and paging |
//! | `query`, `commands` | the client's request, and the admin commands |

mod archive;
mod badge;
mod cache;
mod chats;
pub(crate) mod commands;
mod groups;
mod listing;
mod markers;
pub(crate) mod message;
mod query;
pub(crate) mod room;
#[cfg(test)]
mod tests;
mod timeline;

use std::sync::Arc;

use async_trait::async_trait;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::StoreError;
use vesta_engine::hooks::{ArchivedMessage, Context, Flow, Hook, Hooks, Indexer, Order, Scope};
use vesta_engine::module::{Module, Spec, Status};
use vesta_engine::store::Change;
use vesta_xmpp::{MessageType, StanzaType};

use crate::manifest::{Manifest, SettingsPlace};
use crate::xep0163_pep::{Conversions, Pep};
pub(crate) use badge::{TotalObserver, unread_total};
pub use commands::forget_conversation;

pub(crate) const MANIFEST: Manifest =
    Manifest::new(&[SettingsPlace { prefix: "", topic: "apps", section: "inbox", rank: 1 }])
        .with_events(&["evicted", "failed", "marked_read", "queried", "updated"])
        .with_declarations(commands::declare);

/// The XEP that this module implements.
pub const SPEC: Spec = Spec {
    number: 430,
    title: "Inbox",
    version: "0.2.0",
    status: Status::Complete,
    since: "0.1.2",
    note: "off by default; one-to-one conversations and local rooms",
};

pub(crate) const NAME: &str = "inbox";
const NAMESPACE: &str = "urn:xmpp:inbox:1";

/// Key `inbox`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Keeps each user's list of conversations with unread counts. It covers the messages that are archived from then
    /// on.
    pub enabled: bool,
    /// Most conversations in an inbox with contacts, and with others to whom the user has written. The oldest is
    /// dropped.
    pub conversations_max: usize,
    /// Most unanswered conversations with strangers in an inbox. The oldest is dropped.
    pub strangers_max: usize,
}

impl Default for Config {
    fn default() -> Self {
        Self { enabled: false, conversations_max: 1_000, strangers_max: 1_000 }
    }
}

/// The inbox module. It must run before `displayed`, which removes markers from messages, and before `push`, which
/// reads the counts.
pub struct Inbox {
    pub(crate) config: Config,
    /// The personal nodes, if XEP-0490 is enabled.
    pub(crate) pep: Option<Arc<Pep>>,
    pub(crate) total_observer: TotalObserver,
}

/// Makes PEP pass the read positions that clients publish (XEP-0490) to the inbox.
pub(crate) fn add_conversions(conversions: &mut Conversions, observer: TotalObserver) {
    conversions.publish_observers.push((crate::xep0490_displayed::NODE, Arc::new(markers::PublishedMarkers(observer))));
}

impl Module for Inbox {
    fn name(&self) -> &'static str {
        NAME
    }

    fn specs(&self) -> &'static [Spec] {
        &[SPEC]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        hooks.account.feature(NAMESPACE);
        hooks.server.feature(NAMESPACE);
        hooks.iq_get(NAMESPACE, "inbox", Scope::OwnAccount, Arc::new(query::QueryHandler));
        let markers = Arc::new(markers::Markers(self.pep.clone(), self.total_observer));
        hooks.outbound_message(Order::Changes, markers.clone());
        commands::register(hooks, markers);
        hooks.outbound_message(Order::Copies, Arc::new(badge::Badge(self.total_observer)));
        hooks.watcher(Arc::new(badge::Badge(self.total_observer)));
        hooks.signal(crate::xep0045_muc::mucsub::CHANGED_SIGNAL, Arc::new(badge::Badge(self.total_observer)));
        hooks.account_renamed(Order::Filters, Arc::new(WaitForWrites));
        hooks.grantee_removed(Order::Filters, Arc::new(WaitForWrites));
        hooks.add_indexer(self);
    }
}

#[async_trait]
impl Indexer for Inbox {
    async fn index(&self, context: &mut Context<'_>, message: &ArchivedMessage<'_>) -> Result<Vec<Change>, StoreError> {
        // A message that is too deeply nested to parse is still archived and delivered.
        let Ok(summary) = message.stanza.to_element().map(|it| message::Summary::of(&it)) else {
            context.count_event(NAME, "failed", 1);
            return Ok(Vec::new());
        };
        let is_user_account = context.routes.is_host(context.account.jid.domain());
        // An archive belongs either to a user or to a room.
        let changes = if is_user_account {
            chats::record(context, self, message, &summary).await?
        } else if message.stanza.kind == StanzaType::Message(MessageType::Groupchat) {
            room::record(context, message, &summary).await?
        } else {
            Vec::new()
        };
        context.count_event(NAME, "updated", usize::from(!changes.is_empty()));
        Ok(changes)
    }

    async fn remove(
        &self,
        context: &mut Context<'_>,
        message: &ArchivedMessage<'_>,
    ) -> Result<Vec<Change>, StoreError> {
        let is_user_account = context.routes.is_host(context.account.jid.domain());
        let change = if is_user_account {
            chats::remove(context, message).await?
        } else {
            room::remove(context, message).await?
        };
        Ok(Vec::from_iter(change))
    }

    async fn restore(
        &self,
        context: &mut Context<'_>,
        message: &ArchivedMessage<'_>,
    ) -> Result<Vec<Change>, StoreError> {
        match chats::rewrite(context, message).await? {
            Some(change) => Ok(vec![change]),
            None => self.index(context, message).await,
        }
    }

    fn discard(&self, context: &mut Context<'_>) {
        context.account.forget_cached::<cache::Chats>();
        context.account.forget_cached::<timeline::Timeline>();
    }
}

/// Completes the pending writes before the engine moves or deletes the values that name another account.
struct WaitForWrites;

#[async_trait]
impl<E: Send> Hook<E> for WaitForWrites {
    async fn on(&self, context: &mut Context<'_>, _: &mut E) -> Flow {
        context.wait_for_writes().await.map_or_else(|error| Flow::Reject(error.into()), |()| Flow::Continue)
    }
}
