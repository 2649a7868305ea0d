//! Indexers: modules that keep values about an archive, such as unread counts.
//!
//! An indexer's changes are part of the message's own write. They need no commit of their own, are durable when the
//! message is, and are not repeated for a retransmission.

use async_trait::async_trait;
use vesta_xmpp::{Envelope, Jid};

use super::context::Context;
use super::filter::Direction;
use crate::data::message_store::{MessageEntry, StoredId, StoredQuery, View};
use crate::data::store::{Change, StoreError};
use crate::data::time::Timestamp;

/// A message that is about to be added to the archive of the context's account or service entity.
#[derive(Debug)]
#[non_exhaustive]
pub struct ArchivedMessage<'a> {
    /// The stanza as it is stored.
    pub stanza: &'a Envelope,
    /// The message's id in the archive.
    pub id: StoredId,
    /// A message to a service entity, or from an account to itself, is inbound.
    pub direction: Direction,
    /// The real sender, whom a room's stanza does not name.
    pub sender: Option<&'a Jid>,
}

/// Adds changes to the write of each archived message.
#[async_trait]
pub trait Indexer: Send + Sync {
    /// Returns the changes for a message. The writes of earlier messages may be pending, so an indexer works on a
    /// cache, and calls [`Context::wait_for_writes`] before it fills that. An error refuses the message. The exception
    /// is a database outage while the sender's own copy is being archived: that copy is stored later, and `restore`
    /// then indexes it.
    async fn index(&self, context: &mut Context<'_>, message: &ArchivedMessage<'_>) -> Result<Vec<Change>, StoreError>;

    /// Returns the changes for a message that has bounced although its write was committed, and is now deleted. The
    /// call can be repeated.
    async fn remove(&self, _: &mut Context<'_>, _: &ArchivedMessage<'_>) -> Result<Vec<Change>, StoreError> {
        Ok(Vec::new())
    }

    /// Returns the changes for a sent message that was stored without those from [`Indexer::index`]. The cache may
    /// already count it.
    async fn restore(&self, _: &mut Context<'_>, _: &ArchivedMessage<'_>) -> Result<Vec<Change>, StoreError> {
        Ok(Vec::new())
    }

    /// Drops the indexer's cache, because some of its changes were not written.
    fn discard(&self, context: &mut Context<'_>);
}

impl Context<'_> {
    /// Waits until reads of the store see all earlier writes of the account, including those of messages and of earlier
    /// leaders.
    pub async fn wait_for_writes(&self) -> Result<(), StoreError> {
        let messages = &self.account.message_store;
        // Pending message writes must finish first. A distributed store also keeps a separate fence for messages, which
        // only loading or writing them advances. Until then, an earlier leader's writes could still arrive.
        let needs_barrier = messages.has_pending_writes() || (!messages.is_loaded() && self.store().is_distributed());
        if needs_barrier {
            // An empty write changes nothing. It serves as a barrier behind the account's earlier writes.
            self.write(Vec::new()).await
        } else {
            self.wait_for_fence().await
        }
    }

    /// The id before which the archived messages of a host or service have expired.
    pub fn archive_cutoff(&self, domain: &str) -> StoredId {
        let retention_ms = self.deployment.hooks_for(domain).and_then(|hooks| hooks.archive_retention_ms);
        let cutoff_ms = match retention_ms {
            Some(retention_ms) => self.now().0.saturating_sub(retention_ms),
            // Messages are kept forever, so the cutoff is the earliest time.
            None => 0,
        };
        StoredId::first_at_or_after(Timestamp(cutoff_ms))
    }

    /// Collects all indexers' changes for a message, which the caller writes together with the message.
    pub(crate) async fn index_message(&mut self, message: ArchivedMessage<'_>) -> Result<Vec<Change>, StoreError> {
        let hooks = self.hooks;
        let mut changes = Vec::new();
        for indexer in &hooks.indexers {
            match indexer.index(self, &message).await {
                Ok(indexer_changes) => changes.extend(indexer_changes),
                Err(error) => {
                    // The earlier indexers have updated their caches, but their changes will not be written.
                    self.discard_indexes();
                    return Err(error);
                }
            }
        }
        self.account.record_added_keys(&changes);
        Ok(changes)
    }

    /// Removes the inbound messages `ids` from the indexes. Messages that are not archived are skipped.
    pub(crate) async fn remove_from_indexes(&mut self, ids: &[StoredId]) -> Result<(), StoreError> {
        let hooks = self.hooks;
        for indexer in &hooks.indexers {
            let query = StoredQuery { ids: Some(ids.to_vec()), ..StoredQuery::oldest(View::Archived, u32::MAX) };
            for stored in self.store().log_page(&self.account.jid, &query).await? {
                let stanza = &Envelope::read_standalone(&stored.stanza)
                    .map_err(|error| StoreError::Broken(error.to_string()))?;
                let message = ArchivedMessage { stanza, id: stored.id, direction: Direction::Inbound, sender: None };
                let changes = indexer.remove(self, &message).await?;
                self.write_index_changes(indexer.as_ref(), changes).await?;
            }
        }
        Ok(())
    }

    /// Adds a sent message that is already stored to the indexes.
    pub(crate) async fn restore_in_indexes(&mut self, entry: &MessageEntry) -> Result<(), StoreError> {
        let hooks = self.hooks;
        for indexer in &hooks.indexers {
            let stanza = &Envelope::read_standalone(&entry.stanza).map_err(|it| StoreError::Broken(it.to_string()))?;
            let message =
                ArchivedMessage { stanza, id: entry.id, direction: Direction::Outbound, sender: stanza.from.as_ref() };
            let changes = indexer.restore(self, &message).await?;
            self.write_index_changes(indexer.as_ref(), changes).await?;
        }
        Ok(())
    }

    /// Writes an indexer's changes. If that fails, drops the indexer's cache, which already reflects them.
    async fn write_index_changes(&mut self, indexer: &dyn Indexer, changes: Vec<Change>) -> Result<(), StoreError> {
        let result = self.write(changes).await;
        if result.is_err() {
            indexer.discard(self);
        }
        result
    }

    /// Drops the caches of all indexers.
    pub(crate) fn discard_indexes(&mut self) {
        let hooks = self.hooks;
        for indexer in &hooks.indexers {
            indexer.discard(self);
        }
    }
}
