//! Fetches the room messages missed during a disconnection from the room's archive, page by page. Live messages are buffered until it has
//! finished. It does no I/O.

use std::collections::VecDeque;

use vesta_xmpp::payload::archive::{ArchiveResult, Fin, Query};
use vesta_xmpp::payload::rsm::{Position, Request};
use vesta_xmpp::{BareJid, Envelope, IqType, StanzaError, StanzaType, ns};

use super::tracking::Heard;
use crate::random;

/// The page size, in messages.
const PAGE: u32 = 100;
/// The maximum number of buffered live messages. On overflow the oldest is dropped, because the archive has it.
const HELD_MAX: usize = 1024;

/// The state of one room's catch-up.
#[derive(Default)]
pub(super) struct Missed {
    /// The id of the outstanding archive query.
    question: Option<String>,
    page: Vec<ArchiveResult>,
    held: VecDeque<Heard>,
}

/// One page of archived messages.
pub(super) struct Page {
    /// The messages, oldest first.
    pub(super) heard: Vec<Heard>,
    /// Whether this is the last page.
    pub(super) is_last: bool,
}

impl Missed {
    /// Builds a query for the page after the message `after`, unless a query is outstanding.
    pub(super) fn ask(&mut self, room: &BareJid, after: &str) -> Option<Envelope> {
        if self.question.is_some() {
            return None;
        }
        let id = random::id();
        let page = Request { max: Some(PAGE), position: Position::After(after.to_owned()) };
        let query = Query { query_id: Some(id.clone()), page: Some(page), ..Query::default() };
        let question = Envelope::iq(IqType::Set, &id, Some(&query.to_element())).with_to(room.clone());
        self.question = Some(id);
        Some(question)
    }

    /// Buffers a live message that arrived after rejoining.
    pub(super) fn hold(&mut self, heard: Heard) {
        if self.held.len() == HELD_MAX {
            self.held.pop_front();
        }
        self.held.push_back(heard);
    }

    /// Collects a result if it belongs to the requested page, and returns whether it did.
    pub(super) fn collects(&mut self, result: &ArchiveResult) -> bool {
        let is_ours = result.query_id.is_some() && result.query_id == self.question && self.page.len() < PAGE as usize;
        if is_ours {
            self.page.push(result.clone());
        }
        is_ours
    }

    /// Whether `answer` is the response to the outstanding query.
    pub(super) fn is_answered_by(&self, answer: &Envelope) -> bool {
        self.question.is_some() && self.question.as_deref() == answer.id.as_deref()
    }

    /// Completes the query and returns its page.
    ///
    /// # Errors
    /// The archive cannot be read any further.
    pub(super) fn take(&mut self, answer: &Envelope) -> Result<Page, StanzaError> {
        self.question = None;
        let results = std::mem::take(&mut self.page);
        let element = answer.payload_element().ok().flatten();
        if answer.kind != StanzaType::Iq(IqType::Result) {
            let error =
                answer.to_element().ok().and_then(|it| it.child(ns::CLIENT, "error").map(StanzaError::from_element));
            return Err(error.unwrap_or_else(|| vesta_xmpp::stanza_error::Condition::UndefinedCondition.into()));
        }
        let is_complete = element.and_then(|fin| Fin::parse(&fin).ok()).is_none_or(|fin| fin.complete);
        let is_read = |held: &Heard| results.iter().any(|result| Some(&result.id) == held.id.as_ref());
        self.held.retain(|held| !is_read(held));
        let is_last = is_complete || results.is_empty();
        Ok(Page { heard: results.into_iter().filter_map(Heard::archived).collect(), is_last })
    }

    /// Returns the buffered live messages.
    pub(super) fn into_held(self) -> impl Iterator<Item = Heard> {
        self.held.into_iter()
    }
}
