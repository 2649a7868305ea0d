//! Dispatches incoming stanzas to events, automatic replies and waiting requests.

use vesta_xmpp::payload::roster::Roster;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Envelope, IqType, Jid, StanzaError, StanzaType, ns};

use super::Session;
use crate::Error;
use crate::event::{Event, IqRequest};
use crate::extension::lock;
use crate::rooms::AddressedEvent;

impl Session<'_> {
    /// Reports a stanza as an event, answers it, or passes it to the request that awaits it.
    pub(super) fn dispatch(&mut self, stanza: Envelope) -> Result<(), Error> {
        if !matches!(stanza.kind, StanzaType::Iq(_)) {
            let is_own =
                |from: &Jid| from.as_str() == self.own_jid.as_str() || self.connection.rooms.is_own_occupant_jid(from);
            self.connection.registry.notify_observers(&stanza, stanza.from.as_ref().is_some_and(is_own));
        }
        match stanza.kind {
            StanzaType::Message(_) => return self.on_message(stanza),
            StanzaType::Presence(_) => match self.connection.rooms.on_presence(&stanza) {
                Some((room, event)) => {
                    self.emit(Event::Room { room: room.clone(), event });
                    return self.query_missed_messages(&room);
                }
                None => self.emit(Event::Presence(stanza)),
            },
            StanzaType::Iq(IqType::Result | IqType::Error) => {
                match self.connection.rooms.on_archive_response(&stanza) {
                    Some((room, events)) => {
                        self.emit_room_events(events);
                        return self.query_missed_messages(&room);
                    }
                    None => self.connection.pending_requests.resolve(stanza, &self.own_jid),
                }
            }
            StanzaType::Iq(IqType::Get | IqType::Set) => return self.on_iq_request(stanza),
        }
        Ok(())
    }

    fn query_missed_messages(&mut self, room: &BareJid) -> Result<(), Error> {
        self.connection.rooms.next_archive_query(room).map_or(Ok(()), |query| self.send(query))
    }

    pub(super) fn emit_room_events(&mut self, events: impl IntoIterator<Item = AddressedEvent>) {
        for (room, event) in events {
            self.emit(Event::Room { room, event });
        }
    }

    pub(super) fn emit(&mut self, event: Event) {
        self.connection.buffered_events.push_back(event);
    }

    fn on_iq_request(&mut self, request: Envelope) -> Result<(), Error> {
        let has_namespace = |namespace: &str| request.payload.as_ref().is_some_and(|it| *it.namespace == *namespace);
        match request.kind {
            StanzaType::Iq(IqType::Get) if has_namespace(ns::PING) => self.send(request.result(None)),
            StanzaType::Iq(IqType::Set) if has_namespace(ns::ROSTER) => self.on_roster_push(&request),
            StanzaType::Iq(IqType::Get)
                if has_namespace(ns::DISCO_INFO)
                    && let Some(answer) = self.disco_info_response(&request) =>
            {
                self.send(answer)
            }
            // Each request reserves a place for its answer, which limits the number of unanswered requests.
            _ => match self.connection.answers_tx.clone().try_reserve_owned() {
                Ok(permit) => {
                    if let Some(request) = self.connection.registry.dispatch_request(IqRequest::new(request, permit)) {
                        self.emit(Event::Request(request));
                    }
                    Ok(())
                }
                Err(_) => self.refuse(&request, &StanzaError::new(Condition::ResourceConstraint)),
            },
        }
    }

    fn disco_info_response(&self, request: &Envelope) -> Option<Envelope> {
        lock(&self.connection.registry.discovery).answer_info_request(request)
    }

    fn refuse(&mut self, request: &Envelope, error: &StanzaError) -> Result<(), Error> {
        request.error(error).map_or(Ok(()), |answer| self.send(answer))
    }

    /// Handles a roster push. RFC 6121 §2.1.6: a push from anyone but the client's own account is ignored, so the
    /// roster cannot be forged (threat T23).
    fn on_roster_push(&mut self, push: &Envelope) -> Result<(), Error> {
        if push.from.as_ref().is_some_and(|from| from.as_str() != self.own_jid.bare_str()) {
            tracing::debug!(from = ?push.from, "ignoring a forged roster push");
            return Ok(());
        }
        let roster = push.payload_element().ok().flatten().and_then(|query| Roster::parse(&query).ok());
        // A valid push has exactly one item.
        match roster.map(|roster| (roster.version, <[_; 1]>::try_from(roster.items))) {
            Some((version, Ok([item]))) => {
                self.emit(Event::RosterPush { version, item });
                self.send(push.result(None))
            }
            _ => self.refuse(push, &StanzaError::new(Condition::BadRequest)),
        }
    }
}
