//! The events that a client reports to the application.

use tokio::sync::mpsc;
use vesta_xmpp::payload::carbon::Direction;
use vesta_xmpp::payload::date_time::DateTime;
use vesta_xmpp::payload::roster::Item;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Element, Envelope, FullJid, Jid, StanzaError};

use crate::{Error, RoomEvent};

/// An unparsed incoming stanza or a change in the connection's state. This enum cannot grow, so new programs should use
/// [`ClientEvent`](crate::ClientEvent).
#[derive(Debug)]
pub enum Event {
    /// A message of any type arrived.
    Message(Envelope),
    /// Another resource of the account has sent or received a message
    /// ([`Client::enable_carbons`](crate::Client::enable_carbons)). Only carbons from the client's own account are
    /// reported.
    Carbon {
        /// Whether the message was sent or received.
        direction: Direction,
        /// The message.
        message: Envelope,
        /// The message's timestamp, if the server gave one.
        stamp: Option<DateTime>,
    },
    /// A delivery receipt (XEP-0184) arrived for a sent message. The application must check that `from` is the
    /// message's recipient.
    Delivered {
        /// The message's id.
        id: String,
        /// The receipt's sender.
        from: Jid,
    },
    /// A presence of any type arrived.
    Presence(Envelope),
    /// An event in a joined room ([`Client::join`](crate::Client::join)).
    Room {
        /// The room.
        room: BareJid,
        /// The room's event.
        event: RoomEvent,
    },
    /// An IQ request arrived. If it is dropped unanswered, the client replies with `service-unavailable` (RFC
    /// 6120 §8.4).
    Request(IqRequest),
    /// The roster has changed (RFC 6121 §2.1.6). Only pushes from the client's own account are reported, and the client
    /// has already acknowledged them.
    RosterPush {
        /// The new roster version, if the server supports versioning.
        version: Option<String>,
        /// The updated item. The subscription `remove` means that it was deleted.
        item: Item,
    },
    /// The server has acknowledged a sent message or presence (XEP-0198) and is now responsible for it. A server with
    /// Vesta's delivery guarantee has made a message durable by then.
    Acknowledged(Envelope),
    /// The connection is lost, and the client is reconnecting.
    Disconnected(Error),
    /// The client has reconnected and resumed its session. Nothing is lost: unacknowledged stanzas are retransmitted.
    Resumed,
    /// The client has reconnected with a new session, and has restored its presence and its rooms. The application must
    /// request the roster and enable carbons again, and can fetch missed messages from the archive.
    NewSession {
        /// The address that the server has bound.
        jid: FullJid,
        /// Messages and presence that were unacknowledged when the previous session was lost, in order. They may or may
        /// not have arrived. A message that is resent unchanged keeps its origin-id.
        unacknowledged: Vec<Envelope>,
        /// Unacknowledged messages that the client has already resent because of
        /// [`StreamManagementConfig::resend`](crate::Management::resend).
        resent: Vec<Envelope>,
    },
    /// The last event. The client has ended without [`Client::close`](crate::Client::close), or was closed with stanzas
    /// still unacknowledged.
    Ended {
        /// The error that ended the connection.
        reason: Error,
        /// The unacknowledged messages and presence, in order. They may or may not have arrived.
        unacknowledged: Vec<Envelope>,
    },
}

/// An incoming IQ of type `get` or `set` that needs a response.
#[derive(Debug)]
pub struct IqRequest {
    stanza: Envelope,
    /// A reserved place in the channel of answers, so that answering never waits. `None` once the request is answered.
    answer_permit: Option<mpsc::OwnedPermit<Box<Envelope>>>,
}

impl IqRequest {
    pub(crate) fn new(stanza: Envelope, answer: mpsc::OwnedPermit<Box<Envelope>>) -> Self {
        Self { stanza, answer_permit: Some(answer) }
    }

    /// The stanza.
    pub fn stanza(&self) -> &Envelope {
        &self.stanza
    }

    /// Whether the request's payload has this namespace and name.
    pub fn has_payload(&self, namespace: &str, name: &str) -> bool {
        self.stanza.payload.as_ref().is_some_and(|it| *it.namespace == *namespace && *it.name == *name)
    }

    /// The request's payload, parsed into an element.
    pub fn payload(&self) -> Option<Element> {
        self.stanza.payload_element().ok().flatten()
    }

    /// Answers with a result.
    pub fn answer(mut self, payload: Option<&Element>) {
        let result = self.stanza.result(payload);
        self.send(Some(result));
    }

    /// Answers with an error.
    pub fn refuse(mut self, error: &StanzaError) {
        let error = self.stanza.error(error);
        self.send(error);
    }

    /// Sends the answer. Only the first call has an effect, so dropping an answered request sends no error.
    fn send(&mut self, answer: Option<Envelope>) {
        if let (Some(permit), Some(answer)) = (self.answer_permit.take(), answer) {
            permit.send(Box::new(answer));
        }
    }
}

impl Drop for IqRequest {
    fn drop(&mut self) {
        let error = self.stanza.error(&StanzaError::new(Condition::ServiceUnavailable));
        self.send(error);
    }
}

/// A client's events, in order. Dropping this ends the client.
pub struct Events(pub(crate) mpsc::Receiver<Box<Event>>);

impl Events {
    /// Like [`Events::recv`], but leaves stanzas unparsed.
    pub async fn next(&mut self) -> Option<Event> {
        self.0.recv().await.map(|event| *event)
    }

    /// Drops all events until the client ends, for a program that only sends or only uses subscriptions.
    pub async fn discard(mut self) {
        while self.next().await.is_some() {}
    }

    /// Like [`Events::discard`], but returns the reason why the client has ended.
    pub async fn until_ended(mut self) -> Error {
        while let Some(event) = self.next().await {
            if let Event::Ended { reason, .. } = event {
                return reason;
            }
        }
        Error::Closed
    }
}

impl futures_util::Stream for Events {
    type Item = Event;

    fn poll_next(
        mut self: std::pin::Pin<&mut Self>,
        context: &mut std::task::Context<'_>,
    ) -> std::task::Poll<Option<Event>> {
        self.0.poll_recv(context).map(|event| event.map(|event| *event))
    }
}
