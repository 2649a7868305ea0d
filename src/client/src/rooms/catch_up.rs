//! Fetches the room messages missed during a disconnection from the room's archive, page by page. Live messages are
//! buffered until the catch-up has finished. This module does no I/O.

use std::collections::VecDeque;

use vesta_xmpp::payload::archive::{ArchiveResult, Fin, Query};
use vesta_xmpp::payload::rsm::{Position, Request};
use vesta_xmpp::{BareJid, Envelope, IqType, StanzaError, StanzaType, ns};

use super::tracking::RoomMessage;
use crate::random;

/// The page size, in messages.
const PAGE_SIZE: u32 = 100;
/// The maximum number of buffered live messages. On overflow the oldest is dropped, because the archive has it.
const BUFFERED_MESSAGES_MAX: usize = 1024;

/// The state of one room's catch-up.
#[derive(Default)]
pub(super) struct CatchUp {
    /// The id of the outstanding archive query.
    query_id: Option<String>,
    /// The results that the outstanding query has brought so far.
    page: Vec<ArchiveResult>,
    /// The live messages that have arrived since the rejoin.
    buffered_messages: VecDeque<RoomMessage>,
}

/// One page of archived messages.
pub(super) struct Page {
    /// The messages, oldest first.
    pub(super) messages: Vec<RoomMessage>,
    /// Whether this is the last page.
    pub(super) is_last: bool,
}

impl CatchUp {
    /// Builds a query for the page after the message `after`, unless a query is outstanding.
    pub(super) fn next_query(&mut self, room: &BareJid, after: &str) -> Option<Envelope> {
        if self.query_id.is_some() {
            return None;
        }
        let id = random::id();
        let page = Request { max: Some(PAGE_SIZE), position: Position::After(after.to_owned()) };
        let query = Query { query_id: Some(id.clone()), page: Some(page), ..Query::default() };
        let iq = Envelope::iq(IqType::Set, &id, Some(&query.to_element())).with_to(room.clone());
        self.query_id = Some(id);
        Some(iq)
    }

    /// Buffers a live message that arrived after rejoining.
    pub(super) fn buffer(&mut self, message: RoomMessage) {
        if self.buffered_messages.len() == BUFFERED_MESSAGES_MAX {
            self.buffered_messages.pop_front();
        }
        self.buffered_messages.push_back(message);
    }

    /// Collects a result if it belongs to the requested page, and returns whether it did.
    pub(super) fn try_collect(&mut self, result: &ArchiveResult) -> bool {
        let is_ours =
            result.query_id.is_some() && result.query_id == self.query_id && self.page.len() < PAGE_SIZE as usize;
        if is_ours {
            self.page.push(result.clone());
        }
        is_ours
    }

    /// Whether `answer` is the response to the outstanding query.
    pub(super) fn is_answered_by(&self, answer: &Envelope) -> bool {
        self.query_id.is_some() && self.query_id.as_deref() == answer.id.as_deref()
    }

    /// Completes the query and returns its page.
    ///
    /// # Errors
    /// The archive cannot be read any further.
    pub(super) fn complete_query(&mut self, answer: &Envelope) -> Result<Page, StanzaError> {
        self.query_id = None;
        let results = std::mem::take(&mut self.page);
        let element = answer.payload_element().ok().flatten();
        if answer.kind != StanzaType::Iq(IqType::Result) {
            let error =
                answer.to_element().ok().and_then(|it| it.child(ns::CLIENT, "error").map(StanzaError::from_element));
            return Err(error.unwrap_or_else(|| vesta_xmpp::stanza_error::Condition::UndefinedCondition.into()));
        }
        // A response without a valid `<fin/>` ends the catch-up too.
        let is_complete = element.and_then(|fin| Fin::parse(&fin).ok()).is_none_or(|fin| fin.complete);
        // A message that has arrived live and is also in this page must be reported only once.
        let is_in_page = |buffered: &RoomMessage| results.iter().any(|result| Some(&result.id) == buffered.id.as_ref());
        self.buffered_messages.retain(|buffered| !is_in_page(buffered));
        let is_last = is_complete || results.is_empty();
        Ok(Page { messages: results.into_iter().filter_map(RoomMessage::from_archive).collect(), is_last })
    }

    /// Returns the buffered live messages.
    pub(super) fn into_buffered(self) -> impl Iterator<Item = RoomMessage> {
        self.buffered_messages.into_iter()
    }
}
