//! Searches archives from the newest message backwards, with a bounded number of queries.
//!
//! A `Scan` reads in one of three ways:
//!
//! - `merge` reads each archive separately. It suits a small number of archives.
//! - `search_newest` reads the newest messages of all domains together, and skips those of other domains.
//! - `search_index` asks the full-text index, if there is one and the search has text.
//!
//! Each returns `None` if it has searched all messages. If it stops early, it returns the lowest id that it has
//! covered.

use std::collections::{BTreeMap, BinaryHeap};

use vesta_engine::Store;
use vesta_engine::account_id::AccountId;
use vesta_engine::message_store::{StoredId, StoredQuery};
use vesta_management::list::fold;
use vesta_modules::xep0045_muc::administration::authors::indexed_authors;
use vesta_modules::xep0045_muc::administration::senders::by_occupant_id;
use vesta_xmpp::BareJid;

use super::{Message, Selection, message_row, rooms};
use crate::command_registry::{AccountUse, Call};
use crate::error::{ErrorKind, Result};

const BATCH_SIZE: u32 = 100;
/// The number of queries after which `merge` stops, unless it needs more to read each archive twice.
const BATCHES_MAX: u64 = 1_000;
/// Each search of a domain's full-text index takes several statements, so there are fewer and larger ones.
const INDEX_BATCH_SIZE: u32 = 500;
const INDEX_BATCHES_MAX: u64 = 20;
/// Up to this many archives are read one by one. For more, the search goes through the newest messages of all domains.
const SEPARATE_ARCHIVES_MAX: u64 = 500;
/// With more archives than this, a search of a small domain also begins with the newest messages of all domains.
const FEW_ARCHIVES_MAX: u64 = 20;
/// The search of the newest messages stops after the batch in which it reaches this many matches.
const NEWEST_MATCHES_MAX: usize = 1_000;
/// `newest_messages` starts at a pair of a message id and an owner number. With this number, it starts below the id.
const NO_OWNER: i64 = 0;

/// Whether a message's body or subject contains each of `words`, which the caller has normalized with `fold`.
fn has_words(message: &Message, words: &str) -> bool {
    let body = fold(&format!("{} {}", message.body, message.subject.as_deref().unwrap_or_default()));
    words.split_whitespace().all(|word| body.contains(word))
}

/// One search. It passes each matching message to the callback `found`. Once the callback has enough matches, it
/// returns the id of the oldest one that it keeps, and the scan may stop below that id.
pub(super) struct Scan<'a, F> {
    call: &'a Call,
    query: StoredQuery,
    text: &'a str,
    found: F,
    /// The last result of `found`: messages with lower ids are not needed.
    needed_from: Option<StoredId>,
    /// The account ids of the selected sender. `None` if the search is for all senders.
    sender_ids: Option<Vec<AccountId>>,
    /// The sender's account ids, by room and then by occupant id (XEP-0421).
    occupants: BTreeMap<String, BTreeMap<String, AccountId>>,
}

impl<'a, F: FnMut(Message) -> Option<StoredId>> Scan<'a, F> {
    pub(super) fn new(call: &'a Call, query: StoredQuery, text: &'a str, found: F) -> Self {
        Self { call, query, text: text.trim(), found, needed_from: None, sender_ids: None, occupants: BTreeMap::new() }
    }

    /// Searches the archive of `owner`, or else the whole domain. If the scan stops early, it returns an id: all
    /// messages with that id or a higher one were searched.
    pub(super) async fn run(mut self, selection: &Selection, owner: Option<BareJid>) -> Result<Option<StoredId>> {
        let mut domains = rooms::services(&self.call.to_module_call(), selection.domain.as_str())?;
        // A search by sender covers only the room services. Any other search also covers the domain's accounts.
        match &selection.sender {
            Some(sender) => {
                let only_being_erased = false;
                self.sender_ids = Some(self.call.store.ids_of_name(&sender.to_bare(), only_being_erased).await?);
            }
            None => domains.push(selection.domain.0.clone()),
        }
        if let Some(owner) = owner {
            let archives = selection.archives(self.call, owner).await?;
            let (_, before) = self.bounds();
            let unread = archives.iter().map(|it| (before, it.to_string())).collect();
            return self.merge(unread).await;
        }
        let domains = Vec::from_iter(domains.iter().map(|it| it.as_str()));
        match self.rooms_of_sender(selection, &domains).await? {
            Some(unread) if unread.len() as u64 <= SEPARATE_ARCHIVES_MAX => self.merge(unread).await,
            _ => self.search_domains(&domains).await,
        }
    }

    /// The rooms in which the selected sender has written, for [`Scan::merge`]. `None` without a sender, or while the
    /// index from authors to rooms is incomplete.
    async fn rooms_of_sender(
        &mut self,
        selection: &Selection,
        domains: &[&str],
    ) -> Result<Option<BinaryHeap<(StoredId, String)>>> {
        let (Some(sender), Some(ids)) = (&selection.sender, &self.sender_ids) else { return Ok(None) };
        let store = &*self.call.store;
        let (_, before) = self.bounds();
        let Some(authors) = indexed_authors(store, ids).await? else { return Ok(None) };
        let archives = vesta_management::Database::message_holders(store, &sender.to_bare(), &authors).await?;
        let Some(archives) = archives else { return Ok(None) };
        let mut unread = BinaryHeap::new();
        for (room, message_ids) in archives {
            if domains.contains(&room.domain()) {
                let above_newest = StoredId(message_ids.end().0.saturating_add(1));
                unread.push((before.min(above_newest), room.to_string()));
            }
        }
        Ok(Some(unread))
    }

    /// Whether the caller may read this archive. A search of a whole domain names no account, so the command's
    /// authorization has not asked.
    async fn may_read(&self, archive: &str) -> Result<bool> {
        let owner =
            BareJid::from_prepared(archive).map_err(|error| ErrorKind::Unavailable.because(error.to_string()))?;
        match self.call.check_account_use(&self.call.caller, &owner, AccountUse::ReadContent).await {
            Ok(()) => Ok(true),
            Err(error) if error.kind == ErrorKind::Forbidden => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Passes a message to `found`, unless the caller may not read it, or the search is for another sender. Returns
    /// whether it passed the message.
    async fn report(&mut self, mut message: Message) -> Result<bool> {
        if !self.may_read(&message.archive).await? {
            return Ok(false);
        }
        if let Some(ids) = &self.sender_ids {
            if !super::is_local_occupant(self.call.router.engine().routes(), &message.from) {
                return Ok(false);
            }
            // A message without a recorded author is attributed by its occupant id. The sender's occupant ids are
            // loaded once per room.
            if message.author.is_none()
                && !self.occupants.contains_key(&message.archive)
                && let Ok(room) = BareJid::parse(&message.archive)
            {
                self.occupants.insert(message.archive.clone(), by_occupant_id(&*self.call.store, &room, ids).await?);
            }
            let by_occupant = || self.occupants.get(&message.archive)?.get(message.occupant_id.as_ref()?).cloned();
            message.author = message.author.or_else(by_occupant).filter(|it| ids.contains(it));
            if message.author.is_none() {
                return Ok(false);
            }
        }
        self.needed_from = (self.found)(message);
        Ok(true)
    }

    /// Whether a search that has come down to `id` has passed every message that `found` needs.
    fn has_enough_at(&self, id: StoredId) -> bool {
        self.needed_from.is_some_and(|needed| id < needed)
    }

    fn uses_index(&self) -> bool {
        !self.text.is_empty() && self.call.store.has_search_index()
    }

    /// The exclusive lower and upper bounds of the ids that remain to be searched.
    fn bounds(&self) -> (StoredId, StoredId) {
        (self.query.after.unwrap_or_default(), self.query.before.unwrap_or(StoredId(u64::MAX)))
    }

    /// Searches all archives of these domains. Without an index, the number of archives decides how.
    async fn search_domains(mut self, domains: &[&str]) -> Result<Option<StoredId>> {
        if self.uses_index() {
            return self.search_index(domains).await;
        }
        let mut archive_count = 0;
        for domain in domains {
            let (accounts, _locked) = self.call.store.count_users(domain).await?;
            archive_count += accounts;
        }
        if archive_count > SEPARATE_ARCHIVES_MAX {
            return self.search_newest(domains).await;
        }
        if archive_count > FEW_ARCHIVES_MAX {
            let has_searched_all = self.search_while_dense(domains).await?;
            if has_searched_all {
                return Ok(None);
            }
        }
        let (after, before) = self.bounds();
        let archives = self.call.store.recent_archives(domains, after, before, BATCHES_MAX + 1).await?;
        let unread = archives.into_iter().map(|(owner, newest)| (StoredId(newest.0 + 1), owner)).collect();
        self.merge(unread).await
    }

    /// Reads several archives in batches, newest messages first. `unread` has each archive with the id below which it
    /// is unread. The next batch comes from the archive with the highest such id.
    async fn merge(mut self, mut unread: BinaryHeap<(StoredId, String)>) -> Result<Option<StoredId>> {
        // With an index, the store selects the matches, so no words remain to be checked here.
        let words = if self.uses_index() { String::new() } else { fold(self.text) };
        let batch_limit = BATCHES_MAX.max(2 * unread.len() as u64);
        for _ in 0..batch_limit {
            let Some((before, archive)) = unread.pop() else { break };
            if self.needed_from.is_some_and(|needed| before <= needed) {
                return Ok(Some(before));
            }
            let owner = BareJid::parse(&archive).map_err(|error| ErrorKind::Unavailable.because(error.to_string()))?;
            self.query.before = Some(before);
            self.query.ids = None;
            self.query.limit = BATCH_SIZE;
            if self.uses_index() {
                self.query.ids = self.call.store.log_search(&owner, self.text, &self.query).await?;
            }
            let batch = self.call.store.scan_messages(&owner, &self.query).await?;
            for stored in &batch {
                let message = message_row(&archive, stored.id, &stored.stanza);
                if has_words(&message, &words) {
                    self.report(message).await?;
                }
            }
            if batch.len() == BATCH_SIZE as usize {
                let oldest_id = batch[0].id;
                unread.push((oldest_id, archive));
            }
        }
        Ok(unread.pop().map(|(before, _)| before))
    }

    /// Searches the newest messages of all archives while that takes fewer queries than reading each archive, and
    /// lowers the query's upper bound accordingly. Returns whether it has searched all messages.
    async fn search_while_dense(&mut self, domains: &[&str]) -> Result<bool> {
        let words = fold(self.text);
        for _ in 0..INDEX_BATCHES_MAX {
            let (after, before) = self.bounds();
            let (mut hits, next) =
                self.call.store.newest_messages(domains, after, (before, NO_OWNER), INDEX_BATCH_SIZE).await?;
            // The batch may end among several messages that have the id of `next`. They are left to the next query,
            // which reads all of them, so that none is reported twice.
            hits.retain(|hit| next.is_none_or(|(id, _)| hit.id > id));
            for hit in &hits {
                let message = message_row(&hit.owner, hit.id, &hit.stanza);
                if has_words(&message, &words) {
                    self.report(message).await?;
                }
            }
            let Some((id, _)) = next else { return Ok(true) };
            self.query.before = Some(StoredId(id.0 + 1));
            // Few of the messages belong to these domains, so reading their archives separately is now cheaper.
            let is_sparse = hits.len() < BATCH_SIZE as usize;
            if is_sparse || self.has_enough_at(id) {
                break;
            }
        }
        Ok(false)
    }

    /// Goes through the newest messages of all archives, until it reaches the limit of matches or of batches.
    async fn search_newest(mut self, domains: &[&str]) -> Result<Option<StoredId>> {
        let (after, before) = self.bounds();
        let words = fold(self.text);
        let mut start = (before, NO_OWNER);
        let mut matches = 0;
        for batch in 1.. {
            let (hits, next) = self.call.store.newest_messages(domains, after, start, INDEX_BATCH_SIZE).await?;
            for hit in hits {
                let message = message_row(&hit.owner, hit.id, &hit.stanza);
                if !has_words(&message, &words) {
                    continue;
                }
                let is_reported = self.report(message).await?;
                if is_reported {
                    matches += 1;
                }
            }
            let Some(next) = next else { return Ok(None) };
            start = next;
            let (next_id, _) = next;
            // A caller continues a stopped search from a time in milliseconds. If this search stopped within its first
            // millisecond, the next one would repeat it.
            let has_advanced = next_id.arrival_time().0 + 1 < before.arrival_time().0;
            let is_at_limit = matches >= NEWEST_MATCHES_MAX || batch >= INDEX_BATCHES_MAX;
            if self.has_enough_at(next_id) || (is_at_limit && has_advanced) {
                break;
            }
        }
        let (StoredId(unsearched_id), _) = start;
        Ok(Some(StoredId(unsearched_id + 1)))
    }

    /// Searches the full-text index, for at most `INDEX_BATCHES_MAX` batches.
    async fn search_index(mut self, domains: &[&str]) -> Result<Option<StoredId>> {
        let (after, mut before) = self.bounds();
        let mut owner = String::new();
        for _ in 0..INDEX_BATCHES_MAX {
            let hits =
                self.call.store.search_domains(domains, self.text, after, (before, &owner), INDEX_BATCH_SIZE).await?;
            let is_last = hits.len() < INDEX_BATCH_SIZE as usize;
            for hit in hits {
                self.report(message_row(&hit.owner, hit.id, &hit.stanza)).await?;
                before = hit.id;
                owner = hit.owner;
            }
            if is_last {
                return Ok(None);
            }
            // The index returns the newest matches first, so `found` needs none of the remaining ones.
            if self.needed_from.is_some() {
                break;
            }
        }
        Ok(Some(before))
    }
}
