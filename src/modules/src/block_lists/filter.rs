//! A router's copy of the lists, and the checks of strangers' messages, invitations and contact requests.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use async_lock::Semaphore;
use async_trait::async_trait;
use vesta_engine::StoreError;
use vesta_engine::hooks::{Context, Flow, Hook, InboundMessage, InboundSubscription, UndeliverableMessage};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Envelope, Jid, PresenceType, StanzaError, StanzaType};

use super::stored::{Entries, Source, entry_of};
use crate::entity::mediated_sender;
use crate::strangers::{has_conversation, has_directed_presence};

pub(crate) const REFUSAL_TEXT: &str = "Your address is on a block list that this server uses.";
/// How long a router uses its cached lists before it compares their versions with the stored ones.
const CACHE_LIFETIME_MS: u64 = 1_000;

/// The module for shared block lists.
pub(crate) struct BlockLists {
    pub(super) sources: Vec<Source>,
    cache: Mutex<Cache>,
    /// Lets one event at a time read from the store.
    read_gate: Semaphore,
}

#[derive(Default)]
struct Cache {
    /// When the versions were last compared, in milliseconds since 1970.
    checked_at: u64,
    /// Each list's version and entries, by its name.
    lists: BTreeMap<String, (String, Entries)>,
}

impl BlockLists {
    pub(crate) fn new(sources: Vec<Source>) -> Self {
        Self { sources, cache: Mutex::default(), read_gate: Semaphore::new(1) }
    }

    fn cache(&self) -> MutexGuard<'_, Cache> {
        self.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether a list has this user or its domain. No list can shut out a whole local domain.
    pub(crate) async fn contains(&self, context: &Context<'_>, user: &Jid) -> bool {
        self.reload_if_stale(context).await;
        let names = [user.bare_str(), user.domain()].into_iter().filter(|it| !context.routes.is_local(it));
        names.map(entry_of).any(|entry| self.cache().lists.values().any(|(_, entries)| entries.contains(&entry)))
    }

    /// Brings the cache up to date once its lifetime has passed. While the store is away, the cache stays as it is.
    async fn reload_if_stale(&self, context: &Context<'_>) {
        let is_stale =
            || context.now().0.abs_diff(self.cache().checked_at) > CACHE_LIFETIME_MS && !context.store().is_away();
        if is_stale() {
            let _permit = self.read_gate.acquire().await;
            // Another event may have reloaded the lists while this one waited.
            if is_stale() {
                if let Err(error) = self.reload(context).await {
                    tracing::warn!(%error, "cannot read the block lists; using their last known entries");
                }
                self.cache().checked_at = context.now().0;
            }
        }
    }

    /// Reads the entries of each list whose stored version differs from the cached one.
    async fn reload(&self, context: &Context<'_>) -> Result<(), StoreError> {
        for source in &self.sources {
            let version = source.status(context).await?.version;
            if self.cache().lists.get(&source.name()).is_none_or(|(cached, _)| *cached != version) {
                let entries = source.entries(context).await?;
                self.cache().lists.insert(source.name(), (version, entries));
            }
        }
        Ok(())
    }

    /// Whether the sender is on a list, and unknown to the account. The sender's own earlier messages do not make it
    /// known, because they may be spam.
    async fn is_listed_stranger(&self, context: &mut Context<'_>, sender: &Jid) -> Result<bool, StoreError> {
        Ok(sender.bare_str() != context.account.jid.as_str()
            && self.contains(context, sender).await
            && !has_directed_presence(context, sender)
            && !context.contacts().await?.contains(sender)
            && !has_conversation(context, &sender.to_bare().into(), Some(&context.account.jid)).await?)
    }

    /// Refuses a stanza if its sender, or the user on whose behalf a room relays it, is a listed stranger.
    async fn check(&self, context: &mut Context<'_>, stanza: &Envelope) -> Flow {
        if stanza.kind.is_error() {
            return Flow::Continue;
        }
        for sender in stanza.from.clone().into_iter().chain(mediated_sender(stanza)) {
            match self.is_listed_stranger(context, &sender).await {
                Ok(false) => continue,
                Ok(true) => context.count_event("block_lists", "refused", 1),
                Err(error) => return Flow::Reject(error.into()),
            }
            // A room gets no error, because it would take one as a sign that the recipient has left.
            let is_relayed_by_room = stanza.from != Some(sender);
            let is_silent = stanza.flags.is_chat_state_alone() || is_relayed_by_room;
            return if is_silent {
                Flow::Handled
            } else {
                Flow::Reject(StanzaError::new(Condition::PolicyViolation).with_text(REFUSAL_TEXT))
            };
        }
        Flow::Continue
    }
}

#[async_trait]
impl Hook<InboundMessage> for BlockLists {
    async fn on(&self, context: &mut Context<'_>, event: &mut InboundMessage) -> Flow {
        self.check(context, &event.stanza).await
    }
}

/// A nonexistent account answers like an existing one (threat T14).
#[async_trait]
impl Hook<UndeliverableMessage> for BlockLists {
    fn applies(&self, event: &UndeliverableMessage) -> bool {
        !event.account_exists
    }

    async fn on(&self, context: &mut Context<'_>, event: &mut UndeliverableMessage) -> Flow {
        self.check(context, &event.stanza).await
    }
}

#[async_trait]
impl Hook<InboundSubscription> for BlockLists {
    fn applies(&self, event: &InboundSubscription) -> bool {
        event.stanza.kind == StanzaType::Presence(PresenceType::Subscribe)
    }

    async fn on(&self, context: &mut Context<'_>, event: &mut InboundSubscription) -> Flow {
        self.check(context, &event.stanza).await
    }
}
