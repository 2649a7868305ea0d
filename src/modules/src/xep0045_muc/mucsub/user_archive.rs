//! Answers a user's archive query from the user's own store and from those of the subscribed rooms
//! (`modules.mucsub.in_user_archive`).
//!
//! A room's message keeps the room's archive id. Results are ordered by time, and then by store, because two stores can
//! assign the same id.

use async_trait::async_trait;
use vesta_engine::archive_ids::ArchiveIds;
use vesta_engine::hooks::Context;
use vesta_engine::message_store::{StoredId, StoredMessage, StoredQuery};
use vesta_xmpp::payload::archive::{Fin, Query};
use vesta_xmpp::payload::rsm::{self, Position};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Envelope, Jid, StanzaError};

use super::USER_ARCHIVE_FEATURE;
use super::room_store::SubscribedRoom;
use crate::xep0313_archive::pages::{
    PAGE_BYTES_MAX, QueryExtension, Results, first_id_after, last_id_before, parse_stored, result_message,
    unfiltered_query,
};

/// A message's place in the merged archive. Places are ordered by id, and then by store.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    id: StoredId,
    /// The index of a room in `MergedArchive::rooms`. The user's own store has the index after the last room.
    store: usize,
}

impl Place {
    /// The exclusive lower bound for the messages of `store` that come after this place. In a later store, a message
    /// with the same id does.
    fn lower_bound_in(self, store: usize) -> StoredId {
        if store > self.store { StoredId(self.id.0.saturating_sub(1)) } else { self.id }
    }

    /// The exclusive upper bound for the messages of `store` that come before this place. In an earlier store, a
    /// message with the same id does.
    fn upper_bound_in(self, store: usize) -> StoredId {
        if store < self.store { StoredId(self.id.0.saturating_add(1)) } else { self.id }
    }
}

/// A message, with the index of the store that it was read from.
struct Entry {
    store: usize,
    message: StoredMessage,
}

impl Entry {
    fn place(&self) -> Place {
        Place { id: self.message.id, store: self.store }
    }
}

/// The lower of two upper bounds, of which `None` is no bound.
fn tighter_upper_bound<T: Ord>(one: Option<T>, other: Option<T>) -> Option<T> {
    one.into_iter().chain(other).min()
}

/// How many of the first `limit` entries fit into a page. At least one always does.
fn count_fitting(entries: &[Entry], limit: usize) -> usize {
    let mut bytes = 0;
    let mut count: usize = 0;
    for entry in entries.iter().take(limit) {
        bytes += entry.message.stanza.len();
        if bytes > PAGE_BYTES_MAX {
            break;
        }
        count += 1;
    }
    count.max(1)
}

/// A user's archive together with the subscribed rooms.
struct MergedArchive {
    rooms: Vec<SubscribedRoom>,
    ids: ArchiveIds,
}

/// Takes over the archive queries of a user who subscribes to rooms. All other queries get `None`, which leaves them to
/// the archive module.
pub(crate) struct SubscribedRooms;

#[async_trait]
impl QueryExtension for SubscribedRooms {
    async fn run_query(
        &self,
        context: &Context<'_>,
        query: &Query,
        limit: u32,
    ) -> Result<Option<Results>, StanzaError> {
        let is_range = query.ids.is_empty() && query.node.is_none() && query.unknown_fields.is_empty();
        if !is_range || !context.hooks.account.features().any(|it| it == USER_ARCHIVE_FEATURE) {
            return Ok(None);
        }
        let rooms = SubscribedRoom::load_all(context).await?;
        let ids = context.load_archive_ids().await?;
        if rooms.is_empty() {
            return Ok(None);
        }
        MergedArchive { rooms, ids }.run_query(context, query, limit).await.map(Some)
    }
}

impl MergedArchive {
    /// Answers a query with one page of at most `limit` messages. A limit of 0 asks only for their number.
    async fn run_query(mut self, context: &Context<'_>, query: &Query, limit: u32) -> Result<Results, StanzaError> {
        let queries = self.store_queries(context, query, limit)?;
        if limit == 0 {
            return self.count_matches(context, &queries).await;
        }
        let (entries, complete) = self.read_page(context, queries, limit as usize).await?;
        // A room's retention is read only if the page has a message from it.
        for (index, room) in self.rooms.iter_mut().enumerate() {
            if entries.iter().any(|entry| entry.store == index) {
                room.skip_expired(context).await?;
            }
        }
        let mut results = Vec::new();
        for entry in &entries {
            let Some(stanza) = self.stanza_for_user(context, entry) else { continue };
            results.push(result_message(context, &entry.message, query, self.archive_id(context, entry), stanza));
        }
        if query.flip_page {
            results.reverse();
        }
        let page = rsm::Page {
            first: entries.first().map(|entry| self.archive_id(context, entry)),
            last: entries.last().map(|entry| self.archive_id(context, entry)),
            ..rsm::Page::default()
        };
        Ok((results, Fin { complete, unstable: false, page }))
    }

    /// A response without messages that has the number of matches in all stores.
    async fn count_matches(
        &self,
        context: &Context<'_>,
        queries: &[(usize, StoredQuery)],
    ) -> Result<Results, StanzaError> {
        let mut count = 0;
        for (store, query) in queries {
            count += context.store().log_count(self.owner(context, *store), query).await?;
        }
        let page = rsm::Page { count: Some(count.try_into().unwrap_or(u32::MAX)), ..rsm::Page::default() };
        Ok((Vec::new(), Fin { complete: count == 0, unstable: false, page }))
    }

    /// An entry's stanza as the user gets it. `None` if the entry is corrupt, or is a room's message that the user may
    /// not get.
    fn stanza_for_user(&self, context: &Context<'_>, entry: &Entry) -> Option<Envelope> {
        let Some(room) = self.rooms.get(entry.store) else { return parse_stored(context, &entry.message, self.ids) };
        let wrapped = room.wrap(context, self.ids, &entry.message)?;
        Some(wrapped.wrapper.with_to(context.account.jid.clone()))
    }

    /// The id under which clients see an entry.
    fn archive_id(&self, context: &Context<'_>, entry: &Entry) -> String {
        match self.rooms.get(entry.store) {
            Some(room) => self.ids.format(&room.jid, entry.message.id),
            None => context.format_archive_id(self.ids, entry.message.id),
        }
    }

    /// The room or the account that has the store with this index.
    fn owner<'a>(&'a self, context: &'a Context<'_>, store: usize) -> &'a BareJid {
        self.rooms.get(store).map_or(&context.account.jid, |room| &room.jid)
    }

    /// The place of the message with this archive id, if one is given. Fails if the id belongs to none of the stores.
    fn locate(&self, context: &Context<'_>, archive_id: Option<&String>) -> Result<Option<Place>, StanzaError> {
        let Some(text) = archive_id else { return Ok(None) };
        if let Some(id) = context.parse_archive_id(self.ids, text) {
            return Ok(Some(Place { id, store: self.rooms.len() }));
        }
        for (store, room) in self.rooms.iter().enumerate() {
            if let Some(id) = self.ids.parse(&room.jid, text) {
                return Ok(Some(Place { id, store }));
            }
        }
        Err(Condition::ItemNotFound.into())
    }

    /// The query for each store that can have results. It reads one extra message, whose absence shows that the page is
    /// the last.
    fn store_queries(
        &self,
        context: &Context<'_>,
        query: &Query,
        limit: u32,
    ) -> Result<Vec<(usize, StoredQuery)>, StanzaError> {
        let (page_after, page_before, backwards) = match query.page.as_ref().map(|page| &page.position) {
            None | Some(Position::First) => (None, None, false),
            Some(Position::After(id)) => (Some(id), None, false),
            Some(Position::Last) => (None, None, true),
            Some(Position::Before(id)) => (None, Some(id), true),
            Some(Position::Index(_)) => return Err(Condition::FeatureNotImplemented.into()),
        };
        // Both the paging and the query's form can name a message as a bound. The tighter bound applies.
        let after_place = self.locate(context, page_after)?.max(self.locate(context, query.after_id.as_ref())?);
        let before_place =
            tighter_upper_bound(self.locate(context, page_before)?, self.locate(context, query.before_id.as_ref())?);
        let store_query = |store: usize, since: Option<StoredId>, peer: Option<Jid>| {
            let after_id = after_place.map(|place| place.lower_bound_in(store));
            let before_id = before_place.map(|place| place.upper_bound_in(store));
            let after = after_id.max(since).max(query.start.and_then(last_id_before));
            let before = tighter_upper_bound(before_id, query.end.and_then(first_id_after));
            (store, StoredQuery { peer, after, before, limit: limit + 1, backwards, ..unfiltered_query() })
        };
        let rooms =
            self.rooms.iter().enumerate().filter(|(_, room)| query.with.as_ref().is_none_or(|with| *with == *room.jid));
        let own = store_query(self.rooms.len(), None, query.with.clone());
        Ok(rooms.map(|(store, room)| store_query(store, Some(room.since), None)).chain([own]).collect())
    }

    /// The page's entries in chronological order, and whether it is the last page.
    async fn read_page(
        &self,
        context: &Context<'_>,
        queries: Vec<(usize, StoredQuery)>,
        limit: usize,
    ) -> Result<(Vec<Entry>, bool), StanzaError> {
        // The best matches so far, in the direction of the query. One more than `limit` shows that the page is not the
        // last.
        let mut page: Vec<Entry> = Vec::new();
        for (store, mut query) in queries {
            // Once the page is full, only messages that would displace one of its own are read.
            if let Some(last) = page.get(limit).map(Entry::place) {
                if query.backwards {
                    // This store comes after those that were read, so its message with the same id counts as newer.
                    query.after = query.after.max(Some(StoredId(last.id.0.saturating_sub(1))));
                } else {
                    query.before = tighter_upper_bound(query.before, Some(last.id));
                }
            }
            let found = context.store().log_page(self.owner(context, store), &query).await?;
            page.extend(found.into_iter().map(|message| Entry { store, message }));
            page.sort_by_key(Entry::place);
            if query.backwards {
                page.reverse();
            }
            page.truncate(limit + 1);
        }
        let length = count_fitting(&page, limit);
        let complete = length >= page.len();
        page.truncate(length);
        page.sort_by_key(Entry::place);
        Ok((page, complete))
    }
}
