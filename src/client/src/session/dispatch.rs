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
            StanzaType::Message(_) => self.on_message(stanza),
            StanzaType::Presence(_) => self.on_presence(stanza),
            StanzaType::Iq(IqType::Result | IqType::Error) => self.on_iq_response(stanza),
            StanzaType::Iq(IqType::Get | IqType::Set) => self.on_iq_request(stanza),
        }
    }

    /// Reports a presence. If it completes a rejoin, this also starts the room's catch-up.
    fn on_presence(&mut self, presence: Envelope) -> Result<(), Error> {
        let Some((room, event)) = self.connection.rooms.on_presence(&presence) else {
            self.emit(Event::Presence(presence));
            return Ok(());
        };
        self.emit(Event::Room { room: room.clone(), event });
        self.query_missed_messages(&room)
    }

    /// Passes a response to the room's catch-up that awaits it, or else to the waiting caller.
    fn on_iq_response(&mut self, response: Envelope) -> Result<(), Error> {
        let Some((room, events)) = self.connection.rooms.on_archive_response(&response) else {
            self.connection.pending_requests.resolve(response, &self.own_jid);
            return Ok(());
        };
        self.emit_room_events(events);
        self.query_missed_messages(&room)
    }

    /// Requests the next page of the room's archive, if the room is catching up and no query is outstanding.
    fn query_missed_messages(&mut self, room: &BareJid) -> Result<(), Error> {
        let Some(query) = self.connection.rooms.next_archive_query(room) else { return Ok(()) };
        self.send(query)
    }

    pub(super) fn emit_room_events(&mut self, events: impl IntoIterator<Item = AddressedEvent>) {
        for (room, event) in events {
            self.emit(Event::Room { room, event });
        }
    }

    pub(super) fn emit(&mut self, event: Event) {
        self.connection.buffered_events.push_back(event);
    }

    /// Answers the requests that the library handles itself, and passes all others to the application.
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
            _ => self.pass_request_to_application(request),
        }
    }

    /// Offers a request to the subscriptions, and reports it as an event if none of them takes it.
    fn pass_request_to_application(&mut self, request: Envelope) -> Result<(), Error> {
        // Each request reserves a place for its answer, which limits the number of unanswered requests.
        let Ok(permit) = self.connection.answers_tx.clone().try_reserve_owned() else {
            return self.refuse(&request, &StanzaError::new(Condition::ResourceConstraint));
        };
        let unclaimed = self.connection.registry.dispatch_request(IqRequest::new(request, permit));
        if let Some(request) = unclaimed {
            self.emit(Event::Request(request));
        }
        Ok(())
    }

    fn disco_info_response(&self, request: &Envelope) -> Option<Envelope> {
        lock(&self.connection.registry.discovery).answer_info_request(request)
    }

    fn refuse(&mut self, request: &Envelope, error: &StanzaError) -> Result<(), Error> {
        let Some(answer) = request.error(error) else { return Ok(()) };
        self.send(answer)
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
        let Some(mut roster) = roster.filter(|it| it.items.len() == 1) else {
            return self.refuse(push, &StanzaError::new(Condition::BadRequest));
        };
        let item = roster.items.remove(0);
        self.emit(Event::RosterPush { version: roster.version, item });
        self.send(push.result(None))
    }
}
