//! A router's copy of the lists, and the check of strangers' stanzas.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use async_lock::Semaphore;
use async_trait::async_trait;
use vesta_engine::StoreError;
use vesta_engine::hooks::{Contact, Context, Flow, Hook};
use vesta_engine::relayed::mediated_sender;
use vesta_xmpp::{IqType, Jid, PresenceType, StanzaType};

use super::stored::{Entries, Source, entry_of};
use crate::strangers::{after_failed_lookup, awaited, has_conversation, refuse};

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
            && !context.has_sent_directed_presence(sender).await
            && !context.contacts().await?.contains(sender)
            && !has_conversation(context, &sender.to_bare().into(), Some(&context.account.jid)).await?)
    }
}

#[async_trait]
impl Hook<Contact> for BlockLists {
    fn applies(&self, event: &Contact) -> bool {
        use PresenceType::{Available, Error, Subscribe, Unavailable};

        matches!(
            event.stanza.kind,
            StanzaType::Message(_)
                | StanzaType::Presence(Available | Unavailable | Error | Subscribe)
                | StanzaType::Iq(IqType::Set)
        )
    }

    /// Refuses a stanza if its sender, or the user on whose behalf a room relays it, is a listed stranger.
    async fn on(&self, context: &mut Context<'_>, event: &mut Contact) -> Flow {
        let stanza = &event.stanza;
        if awaited::is_awaited(context, stanza) {
            return Flow::Continue;
        }
        for sender in stanza.from.clone().into_iter().chain(mediated_sender(stanza)) {
            match self.is_listed_stranger(context, &sender).await {
                Ok(false) => {}
                Ok(true) => {
                    context.count_event("block_lists", "refused", 1);
                    return refuse(stanza, REFUSAL_TEXT);
                }
                Err(error) => return after_failed_lookup(stanza, error),
            }
        }
        Flow::Continue
    }
}
