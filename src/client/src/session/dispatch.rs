//! Dispatches incoming stanzas to events, automatic replies and waiting requests.

use tokio::time::Instant;
use vesta_xmpp::payload::roster::Roster;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Envelope, IqType, StanzaError, StanzaType, ns};

use super::Session;
use crate::Error;
use crate::contacts::LiveRoster;
use crate::event::{Event, IqRequest};
use crate::extension::{Origin, lock};
use crate::rooms::{Output, Rooms};

impl Session<'_> {
    /// Reports a stanza as an event, answers it, or passes it to the request that awaits it.
    pub(super) fn dispatch(&mut self, stanza: Envelope) -> Result<(), Error> {
        match stanza.kind {
            StanzaType::Message(_) => self.dispatch_message(stanza),
            StanzaType::Presence(_) => self.on_presence(stanza),
            StanzaType::Iq(IqType::Result | IqType::Error) => self.on_iq_response(stanza),
            StanzaType::Iq(IqType::Get | IqType::Set) => self.on_iq_request(stanza),
        }
    }

    /// Subscriptions see a room's message only when the room reports it, which is once and in order.
    fn dispatch_message(&mut self, message: Envelope) -> Result<(), Error> {
        let is_rooms = self.update_rooms(|rooms, now| rooms.on_message(&message, now))?;
        if is_rooms {
            return Ok(());
        }
        self.notify_observers(&message);
        self.on_message(message)
    }

    fn notify_observers(&self, stanza: &Envelope) {
        let mut origin = Origin::default();
        if let Some(from) = &stanza.from {
            let rooms = lock(&self.connection.registry.rooms);
            origin.is_own = from.as_str() == self.own_jid.as_str() || rooms.is_own_occupant_jid(from);
            origin.real_sender = rooms.real_sender(from);
        }
        self.connection.registry.notify_observers(stanza, &origin);
    }

    fn on_presence(&mut self, presence: Envelope) -> Result<(), Error> {
        let is_rooms = self.update_rooms(|rooms, now| rooms.on_presence(&presence, now))?;
        self.notify_observers(&presence);
        if !is_rooms {
            self.update_contacts(|roster| roster.on_presence(&presence))?;
            self.emit(Event::Presence(presence));
        }
        Ok(())
    }

    /// Passes a response to the room, the live roster or the caller that awaits it.
    fn on_iq_response(&mut self, response: Envelope) -> Result<(), Error> {
        let is_rooms = self.update_rooms(|rooms, now| rooms.on_response(&response, now))?;
        let is_taken = is_rooms || self.update_contacts(|roster| roster.on_response(&response))? == Some(true);
        if !is_taken {
            self.connection.pending_requests.resolve(response, &self.own_jid);
        }
        Ok(())
    }

    /// Runs one step of the rooms, and carries out its outputs.
    pub(super) fn update_rooms<T>(&mut self, step: impl FnOnce(&mut Rooms, Instant) -> T) -> Result<T, Error> {
        let mut rooms = lock(&self.connection.registry.rooms);
        let result = step(&mut rooms, Instant::now());
        let outputs = rooms.take_outputs();
        self.room_deadline = rooms.deadline();
        drop(rooms);
        for (room, output) in outputs {
            match output {
                Output::Send(stanza) => self.send(stanza)?,
                Output::Event(event) => self.emit(Event::Room { room, event }),
                Output::Message(message) => {
                    self.connection.registry.notify_observers(&message.stanza, &message.origin);
                    self.emit(Event::Room { room, event: message.into_event() });
                }
            }
        }
        Ok(result)
    }

    /// Runs one step of the live roster, if there is one, and sends its stanzas.
    pub(super) fn update_contacts<T>(&mut self, step: impl FnOnce(&mut LiveRoster) -> T) -> Result<Option<T>, Error> {
        let mut contacts = lock(&self.connection.registry.contacts);
        let Some(roster) = contacts.as_mut() else { return Ok(None) };
        let result = step(roster);
        let stanzas = roster.take_outgoing();
        drop(contacts);
        for stanza in stanzas {
            self.send(stanza)?;
        }
        Ok(Some(result))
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
        self.update_contacts(|roster| roster.on_push(item.clone()))?;
        self.emit(Event::RosterPush { version: roster.version, item });
        self.send(push.result(None))
    }
}
