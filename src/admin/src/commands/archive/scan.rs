//! Searches archives from the newest message backwards, with a bounded number of queries.

use std::collections::BinaryHeap;

use vesta_engine::Store;
use vesta_engine::message_store::{StoredId, StoredQuery};
use vesta_management::list::fold;
use vesta_xmpp::BareJid;

use super::{Message, message_row};
use crate::error::{ErrorKind, Result};
use crate::registry::Call;

const BATCH_SIZE: u32 = 100;
const BATCHES_MAX: u64 = 1_000;
/// Each search of a domain's full-text index takes several statements, so there are fewer and larger ones.
const INDEX_BATCH_SIZE: u32 = 500;
const INDEX_BATCHES_MAX: u64 = 20;

/// The methods pass each match to `found`. If they stop at the limit, they return an id from which on all messages were searched.
pub(super) struct Scan<'a, F> {
    pub(super) call: &'a Call,
    pub(super) query: StoredQuery,
    pub(super) text: &'a str,
    pub(super) found: F,
}

impl<F: FnMut(Message)> Scan<'_, F> {
    fn uses_index(&self) -> bool {
        !self.text.is_empty() && self.call.store.has_search_index()
    }

    fn bounds(&self) -> (StoredId, StoredId) {
        (self.query.after.unwrap_or_default(), self.query.before.unwrap_or(StoredId(u64::MAX)))
    }

    pub(super) async fn search_archive(self, owner: &BareJid) -> Result<Option<StoredId>> {
        let unread = BinaryHeap::from([(self.bounds().1, owner.to_string())]);
        self.merge(unread).await
    }

    pub(super) async fn search_domains(self, domains: &[&str]) -> Result<Option<StoredId>> {
        if self.uses_index() {
            return self.search_index(domains).await;
        }
        let (after, before) = self.bounds();
        let archives = self.call.store.recent_archives(domains, after, before, BATCHES_MAX + 1).await?;
        let unread = archives.into_iter().map(|(owner, newest)| (StoredId(newest.0 + 1), owner)).collect();
        self.merge(unread).await
    }

    /// `unread` has each archive with the id below which it is unread. The next batch comes from the archive with the highest id.
    async fn merge(mut self, mut unread: BinaryHeap<(StoredId, String)>) -> Result<Option<StoredId>> {
        let words = if self.uses_index() { String::new() } else { fold(self.text) };
        for _ in 0..BATCHES_MAX {
            let Some((before, archive)) = unread.pop() else { break };
            let owner =
                BareJid::parse(&archive).map_err(|error| ErrorKind::Unavailable.with_detail(error.to_string()))?;
            (self.query.before, self.query.ids, self.query.limit) = (Some(before), None, BATCH_SIZE);
            if self.uses_index() {
                self.query.ids = self.call.store.log_search(&owner, self.text, &self.query).await?;
            }
            let batch = self.call.store.scan_messages(&owner, &self.query).await?;
            for stored in &batch {
                let message = message_row(&archive, stored.id, &stored.stanza);
                let body = fold(&message.body);
                if words.split_whitespace().all(|word| body.contains(word)) {
                    (self.found)(message);
                }
            }
            if batch.len() == BATCH_SIZE as usize {
                unread.push((batch[0].id, archive));
            }
        }
        Ok(unread.pop().map(|(before, _)| before))
    }

    async fn search_index(mut self, domains: &[&str]) -> Result<Option<StoredId>> {
        let ((after, mut before), mut owner) = (self.bounds(), String::new());
        for _ in 0..INDEX_BATCHES_MAX {
            let hits =
                self.call.store.search_domains(domains, self.text, after, (before, &owner), INDEX_BATCH_SIZE).await?;
            let is_last = hits.len() < INDEX_BATCH_SIZE as usize;
            for hit in hits {
                (self.found)(message_row(&hit.owner, hit.id, &hit.stanza));
                (before, owner) = (hit.id, hit.owner);
            }
            if is_last {
                return Ok(None);
            }
        }
        Ok(Some(before))
    }
}
