//! Dispatches incoming stanzas to events, automatic replies and waiting requests.

use vesta_xmpp::payload::roster::Roster;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Envelope, IqType, Jid, StanzaError, StanzaType, ns};

use super::Session;
use crate::Error;
use crate::event::{Event, IqRequest};
use crate::extension::lock;
use crate::rooms::Told;

impl Session<'_> {
    /// Reports a stanza as an event, answers it, or passes it to the request that awaits it.
    pub(super) fn dispatch(&mut self, stanza: Envelope) -> Result<(), Error> {
        if !matches!(stanza.kind, StanzaType::Iq(_)) {
            let is_own = |from: &Jid| from.as_str() == self.own.as_str() || self.connection.rooms.is_own(from);
            self.connection.registry.observe(&stanza, stanza.from.as_ref().is_some_and(is_own));
        }
        match stanza.kind {
            StanzaType::Message(_) => return self.message(stanza),
            StanzaType::Presence(_) => match self.connection.rooms.presence(&stanza) {
                Some((room, event)) => {
                    self.tell(Event::Room { room: room.clone(), event });
                    return self.ask_what_was_missed(&room);
                }
                None => self.tell(Event::Presence(stanza)),
            },
            StanzaType::Iq(IqType::Result | IqType::Error) => match self.connection.rooms.answered(&stanza) {
                Some((room, told)) => {
                    self.tell_of_rooms(told);
                    return self.ask_what_was_missed(&room);
                }
                None => self.connection.pending.resolve(stanza, &self.own),
            },
            StanzaType::Iq(IqType::Get | IqType::Set) => return self.asked(stanza),
        }
        Ok(())
    }

    fn ask_what_was_missed(&mut self, room: &BareJid) -> Result<(), Error> {
        self.connection.rooms.asks(room).map_or(Ok(()), |question| self.send(question))
    }

    pub(super) fn tell_of_rooms(&mut self, told: impl IntoIterator<Item = Told>) {
        told.into_iter().for_each(|(room, event)| self.tell(Event::Room { room, event }));
    }

    pub(super) fn tell(&mut self, event: Event) {
        self.connection.undelivered.push_back(event);
    }

    fn asked(&mut self, request: Envelope) -> Result<(), Error> {
        let is = |namespace: &str| request.payload.as_ref().is_some_and(|it| *it.namespace == *namespace);
        match request.kind {
            StanzaType::Iq(IqType::Get) if is(ns::PING) => self.send(request.result(None)),
            StanzaType::Iq(IqType::Set) if is(ns::ROSTER) => self.roster_push(&request),
            StanzaType::Iq(IqType::Get)
                if is(ns::DISCO_INFO)
                    && let Some(answer) = self.own_info(&request) =>
            {
                self.send(answer)
            }
            _ => match self.connection.answers.clone().try_reserve_owned() {
                Ok(permit) => {
                    if let Some(request) = self.connection.registry.offer(IqRequest::new(request, permit)) {
                        self.tell(Event::Request(request));
                    }
                    Ok(())
                }
                Err(_) => self.refuse(&request, &StanzaError::new(Condition::ResourceConstraint)),
            },
        }
    }

    fn own_info(&self, request: &Envelope) -> Option<Envelope> {
        lock(&self.connection.registry.discovery).answer(request)
    }

    fn refuse(&mut self, request: &Envelope, error: &StanzaError) -> Result<(), Error> {
        request.error(error).map_or(Ok(()), |answer| self.send(answer))
    }

    /// Handles a roster push. RFC 6121 §2.1.6: a push from anyone but the client's own account is ignored, so the roster cannot be forged
    /// (threat T23).
    fn roster_push(&mut self, push: &Envelope) -> Result<(), Error> {
        if push.from.as_ref().is_some_and(|from| from.as_str() != self.own.bare_str()) {
            tracing::debug!(from = ?push.from, "a forged roster push");
            return Ok(());
        }
        let roster = push.payload_element().ok().flatten().and_then(|query| Roster::parse(&query).ok());
        match roster.map(|roster| (roster.version, <[_; 1]>::try_from(roster.items))) {
            Some((version, Ok([item]))) => {
                self.tell(Event::RosterPush { version, item });
                self.send(push.result(None))
            }
            _ => self.refuse(push, &StanzaError::new(Condition::BadRequest)),
        }
    }
}
