//! Hides expired messages until their partition is dropped. A domain's *cutoff* is the message id below which its
//! archived messages have expired.
//!
//! Offline messages do not expire, and must stay visible in the archive: a client that has read the archive does not
//! receive them again. A query that reaches below the cutoff is therefore split in two, so that neither part scans
//! expired rows.

use std::sync::atomic::Ordering;

use vesta_engine::StoreError;
use vesta_engine::message_store::{StoredId, StoredMessage, StoredQuery, View};
use vesta_xmpp::BareJid;

use crate::database::reads::Reader;
use crate::statements::message_store::page::MessageQuery;
use crate::store::SqlStore;

/// The page size for scanning offline messages below the cutoff.
const SCAN_PAGE_SIZE: u32 = 100;

/// An archive query, split at the cutoff.
pub(crate) struct SplitQuery {
    /// The offline messages below the cutoff.
    older_offline: StoredQuery,
    /// All messages from the cutoff on.
    pub(crate) unexpired: StoredQuery,
}

impl SqlStore {
    /// Splits a query at its domain's cutoff. `None` if the query cannot match an expired message.
    pub(crate) fn split_at_cutoff(&self, account: &BareJid, query: &StoredQuery) -> Option<SplitQuery> {
        let cutoff = self.cutoffs.first_unexpired_id(account.domain());
        let last_expired = Some(StoredId(cutoff.0.checked_sub(1)?));
        let starts_after_cutoff = query.after >= last_expired;
        if query.view != View::Archived || starts_after_cutoff {
            return None;
        }
        let before = Some(query.before.map_or(cutoff, |before| before.min(cutoff)));
        Some(SplitQuery {
            older_offline: StoredQuery { view: View::Waiting, before, ..query.clone() },
            unexpired: StoredQuery { after: last_expired, ..query.clone() },
        })
    }

    /// Reads a page of messages without the expired ones.
    pub(crate) async fn unexpired_page(
        &self,
        reader: &Reader,
        account: &BareJid,
        query: &StoredQuery,
    ) -> Result<Vec<StoredMessage>, StoreError> {
        // A query for specific ids is not split, because a session may need a just delivered offline message again. The
        // ids that clients name are checked by a count, which does apply the cutoff.
        match self.split_at_cutoff(account, query) {
            Some(split) if query.ids.is_none() => Box::pin(self.split_page(reader, account, split)).await,
            _ => MessageQuery::new(reader, account, query).fetch_page().await,
        }
    }

    /// Reads both parts of a split query, and joins them into one page. A backward page takes the newer part first.
    async fn split_page(
        &self,
        reader: &Reader,
        account: &BareJid,
        split: SplitQuery,
    ) -> Result<Vec<StoredMessage>, StoreError> {
        let SplitQuery { mut older_offline, unexpired } = split;
        let newer = MessageQuery::new(reader, account, &unexpired).fetch_page().await?;
        // Going backwards, the older part only fills the rest of the page.
        if unexpired.backwards {
            older_offline.limit -= newer.len() as u32;
        }
        let mut page = self.archived_offline_page(account, older_offline).await?;
        page.extend(newer);
        page.truncate(unexpired.limit as usize);
        Ok(page)
    }

    /// Counts a query's messages without the expired ones.
    pub(crate) async fn unexpired_count(&self, account: &BareJid, query: &StoredQuery) -> Result<u64, StoreError> {
        let Some(split) = self.split_at_cutoff(account, query) else {
            return MessageQuery::new(&self.reader, account, query).count().await;
        };
        let mut count = MessageQuery::new(&self.reader, account, &split.unexpired).count().await?;
        let mut offline = StoredQuery { limit: SCAN_PAGE_SIZE, backwards: false, ..split.older_offline };
        loop {
            let page = MessageQuery::new(&self.reader, account, &offline).fetch_page().await?;
            count += page.iter().filter(|message| message.archived).count() as u64;
            if page.len() < SCAN_PAGE_SIZE as usize {
                return Ok(count);
            }
            offline.after = page.last().map(|message| message.id);
        }
    }

    /// A page of those offline messages that are also archived.
    async fn archived_offline_page(
        &self,
        account: &BareJid,
        mut query: StoredQuery,
    ) -> Result<Vec<StoredMessage>, StoreError> {
        let limit = query.limit as usize;
        let mut found = Vec::new();
        while found.len() < limit {
            let mut page = MessageQuery::new(&self.reader, account, &query).fetch_page().await?;
            let is_last = page.len() < query.limit as usize;
            if query.backwards {
                page.reverse();
                query.before = page.last().map(|message| message.id);
            } else {
                query.after = page.last().map(|message| message.id);
            }
            found.extend(page.into_iter().filter(|message| message.archived));
            if is_last {
                break;
            }
            // Unarchived messages may have left the page short, so scan on in larger steps.
            query.limit = query.limit.max(SCAN_PAGE_SIZE);
        }
        found.truncate(limit);
        found.sort_unstable_by_key(|message| message.id);
        Ok(found)
    }

    /// Like [`Store::log_page`](vesta_engine::Store::log_page), for exports and searches. Prefers a replica.
    ///
    /// # Errors
    /// The primary is unavailable.
    pub async fn scan_messages(&self, owner: &BareJid, query: &StoredQuery) -> Result<Vec<StoredMessage>, StoreError> {
        Box::pin(self.unexpired_page(&self.reader.prefer_replica(), owner, query)).await
    }

    /// Deletes expired messages by row, without waiting until their partition is dropped.
    pub fn enable_exact_retention(&self) {
        self.cutoffs.is_exact.store(true, Ordering::Relaxed);
    }
}
