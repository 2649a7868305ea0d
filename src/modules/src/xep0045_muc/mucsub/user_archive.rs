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
use vesta_xmpp::{BareJid, Jid, StanzaError};

use super::USER_ARCHIVE_FEATURE;
use super::room_store::SubscribedRoom;
use crate::xep0313_archive::pages::{
    PAGE_BYTES_MAX, QueryExtension, Results, first_id_after, last_id_before, parse_stored, result_message,
    unfiltered_query,
};

/// A message's place in the merged archive: its id, and the index of its store. The user's own store comes after the
/// rooms.
type Place = (StoredId, usize);

/// A user's archive together with the subscribed rooms.
struct MergedArchive {
    rooms: Vec<SubscribedRoom>,
    ids: ArchiveIds,
}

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
    async fn run_query(mut self, context: &Context<'_>, query: &Query, limit: u32) -> Result<Results, StanzaError> {
        let queries = self.store_queries(context, query, limit)?;
        if limit == 0 {
            let mut count = 0;
            for (store, query) in &queries {
                count += context.store().log_count(self.owner(context, *store), query).await?;
            }
            let page = rsm::Page { count: Some(count.try_into().unwrap_or(u32::MAX)), ..rsm::Page::default() };
            return Ok((Vec::new(), Fin { complete: count == 0, unstable: false, page }));
        }
        let (messages, complete) = self.read_page(context, queries, limit as usize).await?;
        for (index, room) in self.rooms.iter_mut().enumerate() {
            if messages.iter().any(|(store, _)| *store == index) {
                room.skip_expired(context).await?;
            }
        }
        let archive_id = |(store, message): &(usize, StoredMessage)| match self.rooms.get(*store) {
            Some(room) => self.ids.format(&room.jid, message.id),
            None => context.format_archive_id(self.ids, message.id),
        };
        let mut results = Vec::from_iter(messages.iter().filter_map(|entry @ (store, message)| {
            let stanza = match self.rooms.get(*store) {
                Some(room) => room.wrap(context, self.ids, message)?.wrapper.with_to(context.account.jid.clone()),
                None => parse_stored(context, message, self.ids)?,
            };
            Some(result_message(context, message, query, archive_id(entry), stanza))
        }));
        if query.flip_page {
            results.reverse();
        }
        let page = rsm::Page {
            first: messages.first().map(archive_id),
            last: messages.last().map(archive_id),
            ..rsm::Page::default()
        };
        Ok((results, Fin { complete, unstable: false, page }))
    }

    fn owner<'a>(&'a self, context: &'a Context<'_>, store: usize) -> &'a BareJid {
        self.rooms.get(store).map_or(&context.account.jid, |room| &room.jid)
    }

    fn locate(&self, context: &Context<'_>, archive_id: Option<&String>) -> Result<Option<Place>, StanzaError> {
        let Some(text) = archive_id else { return Ok(None) };
        let own = context.parse_archive_id(self.ids, text).map(|id| (id, self.rooms.len()));
        let in_room =
            || self.rooms.iter().zip(0..).find_map(|(room, store)| Some((self.ids.parse(&room.jid, text)?, store)));
        Ok(Some(own.or_else(in_room).ok_or(Condition::ItemNotFound)?))
    }

    /// The query for each store that can have results. It reads one extra message, whose absence shows that the page is
    /// the last.
    fn store_queries(
        &self,
        context: &Context<'_>,
        query: &Query,
        limit: u32,
    ) -> Result<Vec<(usize, StoredQuery)>, StanzaError> {
        let (after, before, backwards) = match query.page.as_ref().map(|page| &page.position) {
            None | Some(Position::First) => (None, None, false),
            Some(Position::After(id)) => (Some(id), None, false),
            Some(Position::Last) => (None, None, true),
            Some(Position::Before(id)) => (None, Some(id), true),
            Some(Position::Index(_)) => return Err(Condition::FeatureNotImplemented.into()),
        };
        let after = self.locate(context, after)?.max(self.locate(context, query.after_id.as_ref())?);
        let before =
            self.locate(context, before)?.into_iter().chain(self.locate(context, query.before_id.as_ref())?).min();
        let store_query = |store: usize, since: Option<StoredId>, peer: Option<Jid>| {
            // Equal ids are ordered by store. So a later store includes the id of `after`, and an earlier one that of
            // `before`.
            let after = after.map(|(id, other)| StoredId(id.0.saturating_sub((store > other).into())));
            let before = before.map(|(id, other)| StoredId(id.0.saturating_add((store < other).into())));
            let after = after.max(since).max(query.start.and_then(last_id_before));
            let before = before.into_iter().chain(query.end.and_then(first_id_after)).min();
            (store, StoredQuery { peer, after, before, limit: limit + 1, backwards, ..unfiltered_query() })
        };
        let rooms =
            self.rooms.iter().enumerate().filter(|(_, room)| query.with.as_ref().is_none_or(|with| *with == *room.jid));
        let own = store_query(self.rooms.len(), None, query.with.clone());
        Ok(rooms.map(|(store, room)| store_query(store, Some(room.since), None)).chain([own]).collect())
    }

    /// The page's messages with their stores in chronological order, and whether it is the last page.
    async fn read_page(
        &self,
        context: &Context<'_>,
        queries: Vec<(usize, StoredQuery)>,
        limit: usize,
    ) -> Result<(Vec<(usize, StoredMessage)>, bool), StanzaError> {
        let place = |(store, message): &(usize, StoredMessage)| (message.id, *store);
        let mut page: Vec<(usize, StoredMessage)> = Vec::new();
        for (store, mut query) in queries {
            // Once the page is full, only messages that would displace one of its own are read.
            match page.get(limit).map(|(_, last)| last.id) {
                Some(last) if query.backwards => {
                    query.after = query.after.max(Some(StoredId(last.0.saturating_sub(1))))
                }
                Some(last) => query.before = query.before.into_iter().chain([last]).min(),
                None => {}
            }
            let found = context.store().log_page(self.owner(context, store), &query).await?;
            page.extend(found.into_iter().map(|message| (store, message)));
            page.sort_by_key(place);
            if query.backwards {
                page.reverse();
            }
            page.truncate(limit + 1);
        }
        let mut bytes = 0;
        let fitting = page.iter().take(limit).take_while(|(_, message)| {
            bytes += message.stanza.len();
            bytes <= PAGE_BYTES_MAX
        });
        let length = fitting.count().max(1);
        let complete = length >= page.len();
        page.truncate(length);
        page.sort_by_key(place);
        Ok((page, complete))
    }
}
