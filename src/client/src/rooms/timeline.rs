//! Reports each message of one room once and in order, or else reports a gap. It does no I/O.
//!
//! The timeline keeps a *position* in the room's archive. After a rejoin it *catches up*: it reads the archive from
//! that position, and holds back live messages until it has finished. Without a position it can only ask for the room's
//! history, which may be incomplete, so it reports a gap as well.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;
use vesta_xmpp::payload::archive::{ArchiveResult, Fin, Query};
use vesta_xmpp::payload::muc::join::HistoryRequest;
use vesta_xmpp::payload::rsm;
use vesta_xmpp::stanza_error::{Condition, ErrorType};
use vesta_xmpp::{BareJid, Envelope, Flags, IqType, StanzaError};

use super::RoomEvent;
use super::output::{Output, RoomMessage};
use crate::recent::RecentKeys;
use crate::{random, stanza};

const PAGE_SIZE: u32 = 100;
/// When more live messages are held back, the oldest is dropped. The archive has it, or a gap is reported.
const HELD_MESSAGES_MAX: usize = 1024;
/// A query fails after this long without a result or a final response.
pub(super) const QUERY_TIMEOUT: Duration = Duration::from_secs(25);
/// A query is repeated this long after a temporary error.
pub(super) const RETRY_PAUSE: Duration = Duration::from_secs(3);

/// Where in the archive the messages begin that the application has not got.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Position {
    Unknown,
    /// The archive was empty.
    Start,
    After(String),
}

/// An outstanding query. It is for a page of missed messages while messages are held back, and otherwise for the
/// archive's last message.
struct PendingQuery {
    id: String,
    page: rsm::Request,
    results: Vec<ArchiveResult>,
    deadline: Instant,
    /// Set after a temporary error.
    retry_at: Option<Instant>,
}

pub(super) struct Timeline {
    room: BareJid,
    position: Position,
    query: Option<PendingQuery>,
    /// The live messages that wait for earlier ones. `None` while no message is missing.
    held: Option<VecDeque<RoomMessage>>,
    /// Whether the history of the first join has arrived. Servers stamp later messages too, as after a resumption.
    has_first_history_ended: bool,
    reported: RecentKeys,
    /// When the last message was reported, or the room was first joined.
    last_reported_at: Instant,
}

impl Timeline {
    pub(super) fn new(room: BareJid, now: Instant) -> Self {
        Self {
            room,
            position: Position::Unknown,
            query: None,
            held: None,
            has_first_history_ended: false,
            reported: RecentKeys::default(),
            last_reported_at: now,
        }
    }

    /// The client is no longer in the room, so messages may be missing from here on.
    pub(super) fn interrupt(&mut self) {
        self.query = None;
        self.has_first_history_ended = true;
        self.held.get_or_insert_default();
    }

    /// The history to request at a rejoin.
    pub(super) fn history_request(&self, now: Instant) -> HistoryRequest {
        if self.position != Position::Unknown {
            return HistoryRequest::NONE;
        }
        let seconds = (now - self.last_reported_at).as_secs() + 1;
        HistoryRequest { seconds: Some(seconds), ..HistoryRequest::default() }
    }

    /// Begins the catch-up. `is_new_room` says that the rejoin has created the room, whose old archive is then gone.
    pub(super) fn on_rejoined(&mut self, is_new_room: bool, now: Instant, outputs: &mut Vec<Output>) {
        if is_new_room {
            let error = StanzaError::new(Condition::ItemNotFound).with_text("The room was created again.");
            self.report_gap(error, now, outputs);
        } else if self.position == Position::Unknown {
            let error = StanzaError::new(Condition::FeatureNotImplemented)
                .with_text("The room has no archive, or its archive has never answered.");
            self.report_gap(error, now, outputs);
        } else {
            self.request_next_page(now, outputs);
        }
    }

    pub(super) fn on_live_message(&mut self, mut message: RoomMessage, now: Instant, outputs: &mut Vec<Output>) {
        if let Some(held) = &mut self.held {
            if held.len() == HELD_MESSAGES_MAX {
                held.pop_front();
            }
            held.push_back(message);
            return;
        }
        // The subject ends a join, so the history has arrived.
        if message.subject.is_some() {
            self.has_first_history_ended = true;
            if self.position == Position::Unknown && self.query.is_none() {
                let page = rsm::Request { max: Some(1), position: rsm::Position::Last };
                self.send_query(page, now + QUERY_TIMEOUT, outputs);
            }
        }
        message.origin.is_after_join = self.has_first_history_ended;
        self.report(message, now, outputs);
    }

    /// Takes a result if it belongs to the outstanding query, and returns it otherwise.
    pub(super) fn collect(&mut self, result: ArchiveResult, now: Instant) -> Option<ArchiveResult> {
        match &mut self.query {
            Some(query) if result.query_id.as_ref() == Some(&query.id) && query.results.len() < PAGE_SIZE as usize => {
                query.results.push(result);
                query.deadline = now + QUERY_TIMEOUT;
                None
            }
            _ => Some(result),
        }
    }

    /// Handles the response to the outstanding query. Returns `false` for any other response.
    pub(super) fn on_response(&mut self, response: &Envelope, now: Instant, outputs: &mut Vec<Output>) -> bool {
        let Some(query) = self.query.take_if(|query| response.id.as_deref() == Some(&query.id)) else { return false };
        let fin = read_fin(response);
        if fin.as_ref().is_err_and(is_temporary) && now + RETRY_PAUSE < query.deadline {
            self.query = Some(PendingQuery { retry_at: Some(now + RETRY_PAUSE), ..query });
        } else if self.held.is_some() {
            match fin {
                Ok(fin) => self.report_page(query.results, fin, now, outputs),
                Err(error) => self.report_gap(error, now, outputs),
            }
        } else if let Ok(fin) = fin
            && self.position == Position::Unknown
        {
            self.position = last_id(&query.results, fin).map_or(Position::Start, Position::After);
        }
        true
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.query.as_ref().map(|query| query.retry_at.unwrap_or(query.deadline))
    }

    /// Gives the outstanding query more time, because the client could not have read its response.
    pub(super) fn postpone(&mut self, now: Instant) {
        if let Some(query) = &mut self.query {
            query.deadline = now + QUERY_TIMEOUT;
        }
    }

    pub(super) fn on_timer(&mut self, now: Instant, outputs: &mut Vec<Output>) {
        if let Some(failed) = self.query.take_if(|query| query.retry_at.is_some_and(|time| time <= now)) {
            self.send_query(failed.page, failed.deadline, outputs);
        }
        let has_timed_out = self.query.take_if(|query| query.deadline <= now).is_some();
        if has_timed_out && self.held.is_some() {
            let error = StanzaError::new(Condition::RemoteServerTimeout).with_text("The archive has not answered.");
            self.report_gap(error, now, outputs);
        }
    }

    fn request_next_page(&mut self, now: Instant, outputs: &mut Vec<Output>) {
        let position = match &self.position {
            Position::After(id) => rsm::Position::After(id.clone()),
            Position::Start | Position::Unknown => rsm::Position::First,
        };
        self.send_query(rsm::Request { max: Some(PAGE_SIZE), position }, now + QUERY_TIMEOUT, outputs);
    }

    fn send_query(&mut self, page: rsm::Request, deadline: Instant, outputs: &mut Vec<Output>) {
        let id = random::id();
        let query = Query { query_id: Some(id.clone()), page: Some(page.clone()), ..Query::default() };
        let iq = Envelope::iq(IqType::Set, &id, Some(&query.to_element())).with_to(self.room.clone());
        outputs.push(Output::Send(iq));
        self.query = Some(PendingQuery { id, page, results: Vec::new(), deadline, retry_at: None });
    }

    fn report_page(&mut self, results: Vec<ArchiveResult>, fin: Fin, now: Instant, outputs: &mut Vec<Output>) {
        let previous = self.position.clone();
        let is_complete = fin.complete;
        let end = last_id(&results, fin).map(Position::After);
        if let Some(held) = &mut self.held {
            held.retain(|message| !results.iter().any(|result| Some(&result.id) == message.archive_id.as_ref()));
        }
        for result in results {
            if let Some(message) = RoomMessage::from_archive(result, &self.room) {
                self.report(message, now, outputs);
            }
        }
        // The page may end with a message that the client could not read.
        self.position = end.unwrap_or_else(|| previous.clone());
        if is_complete || self.position == previous {
            self.release_held(now, outputs);
        } else {
            self.request_next_page(now, outputs);
        }
    }

    fn report_gap(&mut self, error: StanzaError, now: Instant, outputs: &mut Vec<Output>) {
        tracing::warn!(room = %self.room, reason = %error, "messages of a room may be missing");
        let since = match &self.position {
            Position::After(id) => id.clone(),
            Position::Start | Position::Unknown => String::new(),
        };
        if !is_temporary(&error) {
            self.position = Position::Unknown;
        }
        outputs.push(Output::Event(RoomEvent::Missed { since, error }));
        self.release_held(now, outputs);
    }

    fn release_held(&mut self, now: Instant, outputs: &mut Vec<Output>) {
        for message in self.held.take().unwrap_or_default() {
            self.on_live_message(message, now, outputs);
        }
    }

    /// Reports a message, unless it has been reported.
    fn report(&mut self, message: RoomMessage, now: Instant, outputs: &mut Vec<Output>) {
        // A room repeats its subject at each join, perhaps with its old id.
        if message.subject.is_none() {
            if !self.is_new(&message) {
                return;
            }
            self.last_reported_at = now;
            if let Some(id) = &message.archive_id {
                self.position = Position::After(id.clone());
            } else if self.position == Position::Start && message.stanza.flags.has(Flags::BODY) {
                // The archive was empty because the room does not use it.
                self.position = Position::Unknown;
            }
        }
        outputs.push(Output::Message(Box::new(message)));
    }

    fn is_new(&mut self, message: &RoomMessage) -> bool {
        if let Some(id) = &message.archive_id {
            return self.reported.insert(id);
        }
        let has_new_content = self.reported.insert((message.nick(), &message.stanza.id, stanza::body(&message.stanza)));
        // An occupant may repeat itself, so only the history can have duplicates.
        has_new_content || message.delayed_at.is_none()
    }
}

fn is_temporary(error: &StanzaError) -> bool {
    error.kind == ErrorType::Wait || error.condition == Condition::InternalServerError
}

fn read_fin(response: &Envelope) -> Result<Fin, StanzaError> {
    if response.kind.is_error() {
        return Err(stanza::error(response).unwrap_or_else(|| Condition::UndefinedCondition.into()));
    }
    let fin = response.payload_element().ok().flatten().and_then(|element| Fin::parse(&element).ok());
    fin.ok_or_else(|| StanzaError::new(Condition::UndefinedCondition).with_text("The archive's response is malformed."))
}

fn last_id(results: &[ArchiveResult], fin: Fin) -> Option<String> {
    fin.page.last.or_else(|| results.last().map(|result| result.id.clone()))
}
