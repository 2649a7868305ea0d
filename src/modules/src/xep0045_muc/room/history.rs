//! The discussion history that a room sends to joining users (XEP-0045 §7.2.13 to §7.2.15).
//!
//! The room keeps its newest messages in memory. The same list serves retransmissions: a message is *in flight* while
//! it may not have reached every occupant, and a new shard leader sends those messages again.

use std::collections::VecDeque;
use std::sync::Arc;

use vesta_engine::Timestamp;
use vesta_engine::account_id::AccountId;
use vesta_engine::feed::set_direct_previous_id;
use vesta_engine::message_store::StoredId;
use vesta_engine::store::retention_cutoff;
use vesta_xmpp::hash::digest128;
use vesta_xmpp::payload::date_time::DateTime;
use vesta_xmpp::payload::delay::Delay;
use vesta_xmpp::payload::muc::join::HistoryRequest;
use vesta_xmpp::{BareJid, Element, Envelope, Flags, ns};

use super::Room;
use super::authors::UnarchivedAuthor;
use super::config::HISTORY_MESSAGES_MAX;
use crate::xep0045_muc::messages::sets_subject;
use crate::xep0045_muc::requests::HistoryItem;

/// How long a message may be in flight to the occupants, in milliseconds. It is much longer than the sender waits for
/// delivery.
const IN_FLIGHT_WINDOW_MS: u64 = 30_000;
/// A message's age is the sum of the time gaps between the messages since. This caps each gap, in milliseconds, so that
/// a clock jump does not make recent messages look old.
const MESSAGE_GAP_CAP_MS: u64 = 5_000;
/// The number of messages for a user who sends no history request.
const DEFAULT_STANZA_COUNT: usize = 20;

/// The maximum total size in bytes of the messages in memory. They must fit into a joining user's outbound queue.
const HISTORY_BYTES_MAX: usize = 1 << 20;

/// The newest messages, oldest first.
#[derive(Debug, Default)]
pub(super) struct History(VecDeque<Entry>);

#[derive(Debug)]
struct Entry {
    /// When the message was sent.
    at: Timestamp,
    message: Arc<Envelope>,
    author: Option<AccountId>,
}

impl Entry {
    /// Whether the message is in the archive. One that is not has the id 0.
    fn is_archived(&self) -> bool {
        self.message.stored_id() > 0
    }

    /// The message as administrators see it. `None` if it has no body.
    fn to_history_item(&self) -> Option<HistoryItem> {
        let id = removal_id(self.at, &self.message);
        let message = self.message.to_element().ok()?;
        let from = message.attribute("from").map(str::to_owned);
        let body = message.child(ns::CLIENT, "body")?.text();
        let author = self.author.as_ref().map(|it| it.as_str().to_owned());
        Some(HistoryItem { id: Some(id), time: Some(self.at.0), author, from, body })
    }
}

impl History {
    /// Appends a message, and drops the oldest ones that would exceed the limits on count and size.
    pub(super) fn push(&mut self, message: Arc<Envelope>, at: Timestamp, author: Option<AccountId>) {
        let mut bytes: usize =
            self.0.iter().map(|it| it.message.content_size()).sum::<usize>() + message.content_size();
        while self.0.len() == HISTORY_MESSAGES_MAX || bytes > HISTORY_BYTES_MAX {
            let Some(oldest) = self.0.pop_front() else { break };
            bytes -= oldest.message.content_size();
        }
        self.0.push_back(Entry { at, message, author });
    }

    pub(super) fn size_bytes(&self) -> usize {
        self.0.iter().map(|it| size_of::<Envelope>() + it.message.content.len()).sum()
    }

    /// Drops the messages for which `is_erased` holds.
    pub(super) fn erase(&mut self, mut is_erased: impl FnMut(&Envelope) -> bool) {
        self.0.retain(|it| !is_erased(&it.message));
    }

    /// Replaces the message that has the same archive id as `message`.
    pub(super) fn replace(&mut self, message: Envelope) {
        if let Some(entry) = self.0.iter_mut().find(|it| it.message.stored_id() == message.stored_id()) {
            entry.message = Arc::new(message);
        }
    }

    /// The newest message for which `is_wanted` holds.
    pub(super) fn newest(&self, is_wanted: impl Fn(&Envelope) -> bool) -> Option<Arc<Envelope>> {
        self.0.iter().map(|it| &it.message).rfind(|it| is_wanted(it)).cloned()
    }

    /// The messages that exist only in memory, oldest first.
    pub(super) fn unarchived(&self) -> impl DoubleEndedIterator<Item = Element> {
        self.0.iter().filter(|it| !it.is_archived()).filter_map(|it| it.message.to_element().ok())
    }

    pub(super) fn find_by_removal_id(&self, id: &str) -> Option<Arc<Envelope>> {
        self.0.iter().find(|it| removal_id(it.at, &it.message) == id).map(|it| it.message.clone())
    }

    /// Retransmissions of the archived messages that may not have reached every occupant yet, oldest first.
    pub(super) fn in_flight_messages(&self) -> impl Iterator<Item = Envelope> {
        let first_in_flight = self.0.len().saturating_sub(self.in_flight_count());
        let archived = self.0.iter().skip(first_in_flight).filter(|it| it.is_archived());
        archived.scan(None, |last_id: &mut Option<u64>, entry| {
            // Each retransmission names the id of the one before it, by which a recipient detects a gap. The first
            // names the id just below its own.
            let id = entry.message.stored_id();
            let previous_id = last_id.unwrap_or(id - 1);
            *last_id = Some(id);
            let mut message = Envelope::clone(&entry.message);
            set_direct_previous_id(&mut message, StoredId(previous_id));
            // With this flag, sessions that already have the message are skipped.
            message.flags.set(Flags::MAYBE_DELIVERED);
            Some(message)
        })
    }

    /// How many of the newest messages may be in flight: the newest one, and those that are at most
    /// `IN_FLIGHT_WINDOW_MS` older.
    fn in_flight_count(&self) -> usize {
        let mut newest_first = self.0.iter().rev();
        let Some(mut later) = newest_first.next() else { return 0 };
        let mut count = 1;
        let mut age_ms = 0;
        for entry in newest_first {
            let gap_ms = later.at.0.saturating_sub(entry.at.0);
            age_ms += gap_ms.min(MESSAGE_GAP_CAP_MS);
            if age_ms > IN_FLIGHT_WINDOW_MS {
                break;
            }
            count += 1;
            later = entry;
        }
        count
    }

    /// At most `limit` messages that match `request`, oldest first, each stamped with its original time.
    fn select(
        &self,
        request: &HistoryRequest,
        limit: u32,
        room: &BareJid,
        expired_before: Timestamp,
        now: Timestamp,
    ) -> Vec<Envelope> {
        // XEP-0045 §7.2.14: a client that gives a time wants all messages since then.
        let default_count =
            if *request == HistoryRequest::default() { DEFAULT_STANZA_COUNT } else { HISTORY_MESSAGES_MAX };
        let limit = request.max_stanzas.map_or(default_count, |wanted| wanted as usize).min(limit as usize);
        let earliest_by_age_ms = request.seconds.map(|seconds| now.0.saturating_sub(seconds.saturating_mul(1_000)));
        let earliest_by_date_ms = request.since.map(|since| u64::try_from(since.0).unwrap_or(0));
        let earliest_ms = earliest_by_age_ms.max(earliest_by_date_ms).unwrap_or(0).max(expired_before.0);
        let mut characters_left = request.max_characters;
        let mut selected = Vec::new();
        // A joining user receives the subject separately.
        let stored = self.0.iter().rev().filter(|it| !sets_subject(&it.message));
        for Entry { at, message, .. } in stored.take(limit).take_while(|it| it.at.0 >= earliest_ms) {
            let message = with_delay(message, room, *at);
            // XEP-0045 §7.2.14: the limit counts the characters of whole stanzas, not only of their bodies.
            if let Some(left) = &mut characters_left {
                let mut written = Vec::new();
                message.write_standalone(&mut written);
                match left.checked_sub(written.len() as u64) {
                    Some(rest) => *left = rest,
                    None => break,
                }
            }
            selected.push(message);
        }
        selected.reverse();
        selected
    }
}

impl Room {
    /// Messages before this time have expired by the room's or the domain's retention.
    pub(crate) fn expired_before(&self, now: Timestamp) -> Timestamp {
        retention_cutoff(self.config.retention_days, now).max(retention_cutoff(self.domain_retention_days, now))
    }

    /// The unexpired messages that a joining user has asked for.
    pub(super) fn requested_history(&self, request: &HistoryRequest, now: Timestamp) -> Vec<Envelope> {
        self.history.select(request, self.config.history_messages_max, &self.jid, self.expired_before(now), now)
    }

    /// Records that the history has an unarchived message of this account, so that an erasure finds the room.
    pub(super) fn add_unarchived_author(&mut self, id: &AccountId) {
        if self.unarchived_authors.iter().any(|it| it.id == *id) {
            return;
        }
        // The list is pruned only once it is twice as long as a full history, so that most messages cause no scan.
        if self.unarchived_authors.len() >= 2 * HISTORY_MESSAGES_MAX {
            self.unarchived_authors
                .retain(|it| self.history.0.iter().any(|entry| entry.author.as_ref() == Some(&it.id)));
        }
        self.unarchived_authors.push(UnarchivedAuthor::new(id.clone(), self.jid.clone()));
    }

    /// Drops the history, except for the messages that were archived after `newest`.
    pub(crate) fn clear_history(&mut self, newest: StoredId) {
        self.history.erase(|message| message.stored_id() <= newest.0);
    }

    /// The messages with a body that a joining user can get, newest first.
    pub(crate) fn join_history(&self, now: Timestamp) -> Vec<HistoryItem> {
        let cutoff = self.expired_before(now);
        let messages = self.history.0.iter().rev().filter(|it| it.at >= cutoff && !sets_subject(&it.message));
        messages.take(self.config.history_messages_max as usize).filter_map(Entry::to_history_item).collect()
    }
}

/// The id by which administrators name a message: its id in the archive. An unarchived message, whose id is 0, is named
/// by its time and a digest of its content.
fn removal_id(at: Timestamp, message: &Envelope) -> String {
    match message.stored_id() {
        0 => format!("{}-{:x}", at.0, digest128(&[&message.content]) as u32),
        id => id.to_string(),
    }
}

/// A copy of `message` with a delay stamp (XEP-0203). It loses its stored id and its deduplication key, so that it is
/// not skipped as a duplicate of the original.
pub(super) fn with_delay(message: &Envelope, room: &BareJid, at: Timestamp) -> Envelope {
    let mut message = Envelope { logged: 0, postmark: Default::default(), ..message.clone() };
    if !has_room_delay(&message, room) {
        let delay = Delay { from: Some(room.clone().into()), stamp: DateTime::from_unix_ms(at.0), reason: None };
        message.append(&delay.to_element());
    }
    message
}

/// Whether the message already has a delay stamp from the room. See [`with_imported_delay`].
fn has_room_delay(message: &Envelope, room: &BareJid) -> bool {
    let is_of_room = |delay: Delay| delay.from.is_some_and(|from| from.as_str() == room.as_str());
    let has_stamp = |message: Element| message.children().filter_map(|it| Delay::parse(it).ok()).any(is_of_room);
    message.flags.has(Flags::DELAY) && message.to_element().is_ok_and(has_stamp)
}

/// XEP-0045 §7.9: a message that an owner imports from a one-to-one chat keeps the time of its delay stamp. The stamp
/// is rewritten to come from the room, because clients look for the room's stamp.
pub(super) fn with_imported_delay(message: Envelope, room: &BareJid) -> Envelope {
    let restamped = || {
        let delay = Delay::parse(message.to_element().ok()?.child(ns::DELAY, "delay")?).ok()?;
        let mut message = message.clone();
        message.remove_children(|namespace, name| (namespace, name) == (ns::DELAY, "delay")).ok()?;
        message.append(&Delay { from: Some(room.clone().into()), ..delay }.to_element());
        message.flags.set(Flags::DELAY);
        Some(message)
    };
    restamped().unwrap_or(message)
}

#[cfg(test)]
mod tests {
    use vesta_xmpp::{MessageType, StanzaType};

    use super::*;

    fn selected_ids(request: HistoryRequest) -> Vec<String> {
        let mut history = History::default();
        for second in 1..=60_u64 {
            let mut message = Envelope::new(StanzaType::Message(MessageType::Groupchat));
            message.id = Some(second.to_string().into());
            history.push(Arc::new(message), Timestamp(second * 1_000), None);
        }
        let room = BareJid::parse("coven@rooms.example.com").expect("a JID");
        let wanted = history.select(&request, 50, &room, Timestamp(0), Timestamp(60_000));
        wanted.iter().map(|message| message.id.as_deref().unwrap_or_default().to_owned()).collect()
    }

    #[test]
    fn join_history_returns_newest_messages_within_all_limits() {
        let none = HistoryRequest::default();
        assert_eq!(selected_ids(none.clone()).len(), DEFAULT_STANZA_COUNT);
        assert_eq!(selected_ids(none.clone()).last().map(String::as_str), Some("60"));
        assert_eq!(selected_ids(HistoryRequest { max_stanzas: Some(2), ..none.clone() }), ["59", "60"]);
        assert_eq!(
            selected_ids(HistoryRequest { max_stanzas: Some(1_000), ..none.clone() }).len(),
            50,
            "capped by the room's limit"
        );
        assert_eq!(selected_ids(HistoryRequest { seconds: Some(2), ..none.clone() }), ["58", "59", "60"]);
        let since = DateTime::parse("1970-01-01T00:00:59Z");
        assert_eq!(selected_ids(HistoryRequest { since, ..none.clone() }), ["59", "60"]);
        let message = "<message xmlns='jabber:client' id='60' type='groupchat'></message>".len() as u64;
        assert!(
            selected_ids(HistoryRequest { max_characters: Some(message), ..none.clone() }).is_empty(),
            "the delay stamp counts towards the limit"
        );
        assert_eq!(selected_ids(HistoryRequest { max_characters: Some(3 * message), ..none }), ["60"]);
        assert!(selected_ids(HistoryRequest::NONE).is_empty());
    }
    #[test]
    fn recent_messages_count_as_in_flight_despite_clock_jumps() {
        let in_flight = |times: &[u64]| {
            let mut history = History::default();
            for (second, logged) in times.iter().zip(1..) {
                let stored = Envelope::new(StanzaType::Message(MessageType::Groupchat));
                history.push(Arc::new(Envelope { logged, ..stored }), Timestamp(second * 1_000), None);
            }
            history.in_flight_messages().map(|message| message.stored_id()).collect::<Vec<_>>()
        };
        assert_eq!(in_flight(&[]), [0; 0]);
        assert_eq!(in_flight(&[100, 104, 108, 112, 116, 120, 124, 128, 132, 136]), [3, 4, 5, 6, 7, 8, 9, 10]);
        assert_eq!(in_flight(&[100, 101, 3_700, 3_701]), [1, 2, 3, 4], "set forward by an hour");
        assert_eq!(in_flight(&[3_700, 3_701, 100, 101]), [1, 2, 3, 4], "set back by an hour");
    }
}
