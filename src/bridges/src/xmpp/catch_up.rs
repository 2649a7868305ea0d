//! Reads the messages that a room has got while the bridge was not in it.
//!
//! The bridge reads the room's archive before it rejoins. The history of the rejoin then covers the last moments, and
//! is all that a room without an archive offers.
//!
//! From the time before its process started, the bridge relays only retractions. People could see that it had left, so
//! what they wrote then was not meant for the other network.

use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use vesta_client::Error;
use vesta_xmpp::payload::archive::{ArchiveResult, Fin, Query};
use vesta_xmpp::payload::date_time::DateTime;
use vesta_xmpp::payload::rsm;
use vesta_xmpp::payload::stanza_id::StanzaId;
use vesta_xmpp::{BareJid, Element, IqType, ns};

use super::rooms::Room;
use super::{Post, XmppHandle, new_id};
use crate::recent::BoundedMap;
use crate::status::now_ms;

const PAGE_SIZE: u32 = 100;
const PAGES_MAX: usize = 100;
const PAGE_TIMEOUT: Duration = Duration::from_secs(15);
/// The missed messages are read from this long before the last one that has arrived.
const OVERLAP_MS: u64 = 10_000;

/// Which of a room's messages the bridge has got.
pub(super) struct Progress {
    /// The time from which messages may be missing, in milliseconds since 1970. `None` before the first join.
    pub(super) since_ms: Option<u64>,
    /// The hashes of recent messages.
    seen_messages: BoundedMap<u64, ()>,
    hasher: RandomState,
    /// It is secret, because a room passes on some of its occupants' content under its own address.
    query_id: String,
    /// The time from which retractions have yet to be read, and the id of that query.
    retractions_since_ms: Option<u64>,
    retractions_query_id: String,
}

impl Progress {
    pub(super) fn new() -> Self {
        Self {
            since_ms: None,
            seen_messages: BoundedMap::default(),
            hasher: RandomState::new(),
            query_id: new_id(),
            retractions_since_ms: None,
            retractions_query_id: new_id(),
        }
    }

    /// Records a message, and returns whether it is new.
    pub(super) fn record_message(&mut self, from: &str, post: &Post) -> bool {
        self.since_ms = self.since_ms.max(Some(now_ms().saturating_sub(OVERLAP_MS)));
        self.seen_messages.insert(self.hasher.hash_one((from, &post.stanza_id, &post.text)), ())
    }

    /// If `message` is a result of the bridge's query, returns the nickname and the message as they would have arrived.
    pub(super) fn read_result(&self, room: &BareJid, message: &Element) -> Option<(String, Element)> {
        let result = ArchiveResult::parse(message.child(ns::ARCHIVE, "result")?).ok()?;
        let stanza = &result.forwarded.stanza;
        let from = stanza.from.as_ref().filter(|from| from.bare_str() == room.as_str())?;
        let mut archived = stanza.to_element().ok()?;
        // The rejoin brings the current subject.
        let is_subject =
            archived.child(ns::CLIENT, "subject").is_some() && archived.child(ns::CLIENT, "body").is_none();
        let query_id = result.query_id.as_ref()?;
        let is_wanted = if *query_id == self.retractions_query_id {
            Post::parse(&archived, room).retracted_id.is_some()
        } else {
            *query_id == self.query_id && !is_subject
        };
        if !is_wanted {
            return None;
        }
        if StanzaId::from_stanza(&archived, room.as_str()).is_none() {
            archived.push(Element::new(ns::STANZA_ID, "stanza-id").with("by", room.as_str()).with("id", &result.id));
        }
        Some((from.resource().unwrap_or_default().into(), archived))
    }
}

impl XmppHandle {
    /// Relays the missed messages from the room's archive. Does nothing before the first join, or while in the room.
    pub(super) async fn catch_up(&self, room: &BareJid) -> Result<(), Error> {
        if self.own_nick(room).is_some() {
            return Ok(());
        }
        let (since_ms, query_id) = self.with_room(room, |it| (it.progress.since_ms, it.progress.query_id.clone()))?;
        let Some(since_ms) = since_ms else { return Ok(()) };
        let started_ms = now_ms();
        let start = Some(DateTime::from_unix_ms(since_ms));
        let outcome = self.read_archive(room, Query { query_id: Some(query_id), start, ..Query::default() }).await;
        let complete_until_ms = if outcome.is_ok() { started_ms.saturating_sub(OVERLAP_MS) } else { 0 };
        self.with_room(room, |it| it.progress.since_ms = Some(since_ms.max(complete_until_ms)))?;
        outcome
    }

    /// Has the bridge relay the room's retractions since this time, once it is in the room.
    pub(crate) fn request_retractions(&self, address: &BareJid, since_ms: u64) {
        if let Some(room) = self.state.lock().rooms.get_mut(address) {
            room.progress.retractions_since_ms = Some(since_ms.saturating_sub(OVERLAP_MS));
        }
    }

    /// Reads the requested retractions from the room's archive. After an outage, the next call tries again.
    pub(super) async fn relay_missed_retractions(&self, room: &BareJid) {
        if self.own_nick(room).is_none() {
            return;
        }
        let take_request = |it: &mut Room| {
            let since_ms = it.progress.retractions_since_ms.take()?;
            // A retraction may bring its author back on the other network, although the author has since left.
            it.must_list_occupants = true;
            Some((since_ms, it.progress.retractions_query_id.clone()))
        };
        let Ok(Some((since_ms, query_id))) = self.with_room(room, take_request) else { return };
        let start = Some(DateTime::from_unix_ms(since_ms));
        let query = Query { query_id: Some(query_id), start, ..Query::default() };
        let Err(error) = self.read_archive(room, query).await else { return };
        if self.own_nick(room).is_none() {
            return self.request_retractions(room, since_ms);
        }
        let text = format!("retractions may be missing, because the room's archive cannot be read: {error}");
        self.status.record_error(self.links_of_room(room).next(), &text);
    }

    /// Requests all pages. Their messages arrive at the handler of incoming messages.
    async fn read_archive(&self, room: &BareJid, mut query: Query) -> Result<(), Error> {
        let mut position = rsm::Position::First;
        for _ in 0..PAGES_MAX {
            query.page = Some(rsm::Request { max: Some(PAGE_SIZE), position });
            let payload = query.to_element();
            let request = tokio::time::timeout(PAGE_TIMEOUT, self.request(IqType::Set, room.clone().into(), &payload));
            let answer = request.await.map_err(|_| Error::TimedOut("the room's archive"))??;
            let fin = answer.and_then(|it| Fin::parse(&it).ok());
            let fin = fin.ok_or_else(|| Error::Malformed("the archive's answer".into()))?;
            match fin.page.last {
                Some(last) if !fin.complete => position = rsm::Position::After(last),
                _ => return Ok(()),
            }
        }
        Err(Error::TimedOut("the end of the room's archive"))
    }
}
