//! Typed events, for [`Events::recv`]. Later releases may add variants and fields to them.

use vesta_xmpp::payload::carbon::Direction;
use vesta_xmpp::payload::roster::Item;
use vesta_xmpp::{BareJid, Envelope, FullJid, Jid, StanzaError};

use crate::message::Message;
use crate::{Error, Event, Events, IqRequest, MucEvent, Presence};

/// An incoming stanza or a change in the connection's state.
#[derive(Debug)]
#[non_exhaustive]
pub enum ClientEvent {
    /// A message that does not come from a joined room's chat.
    Message(Box<Message>),
    /// Another program's [automatic answer](Message::automatic_reply). Answering it could start an endless loop.
    AutomaticAnswer(Box<Message>),
    /// A sent message could not be delivered.
    #[non_exhaustive]
    MessageError {
        /// The error.
        error: StanzaError,
        /// The error stanza. It has the sent message's id, and comes from that message's recipient.
        stanza: Envelope,
    },
    /// A carbon whose message [`Message::parse`] does not accept, such as an error.
    #[non_exhaustive]
    OtherCarbon {
        /// Whether the message was sent or received.
        direction: Direction,
        /// The copied message.
        stanza: Envelope,
    },
    /// A message without a sender, or an error message without a valid `<error/>`.
    OtherMessage(Envelope),
    /// Another resource of the account has sent or received a message
    /// ([`Client::enable_carbons`](crate::Client::enable_carbons)).
    #[non_exhaustive]
    Carbon {
        /// Whether the message was sent or received.
        direction: Direction,
        /// The message. Its `delayed_at` is the carbon's timestamp, if the server gave one.
        message: Box<Message>,
    },
    /// A delivery receipt (XEP-0184) arrived. The application must check that `from` is the message's recipient.
    #[non_exhaustive]
    Delivered {
        /// The message's id.
        id: String,
        /// The receipt's sender.
        from: Jid,
    },
    /// A presence that does not come from a joined room.
    Presence(Box<Presence>),
    /// An event in a joined room ([`Client::join`](crate::Client::join)).
    #[non_exhaustive]
    Room {
        /// The room.
        room: BareJid,
        /// The room's event.
        event: MucEvent,
    },
    /// An IQ request arrived. If it is dropped unanswered, the client replies with `service-unavailable`.
    Request(IqRequest),
    /// The roster has changed (RFC 6121 §2.1.6).
    #[non_exhaustive]
    RosterPush {
        /// The new roster version, if the server supports versioning.
        version: Option<String>,
        /// The updated item. The subscription `remove` means that it was deleted.
        item: Item,
    },
    /// The server has acknowledged a sent message or presence (XEP-0198).
    Acknowledged(Envelope),
    /// The connection is lost, and the client is reconnecting.
    Disconnected(Error),
    /// The client has reconnected and resumed its session. Nothing is lost.
    Resumed,
    /// The client has reconnected with a new session, and has restored its presence and its rooms. The application must
    /// fetch the roster, enable carbons and read the archive again.
    #[non_exhaustive]
    NewSession {
        /// The address that the server has bound.
        jid: FullJid,
        /// The previous session's unacknowledged messages and presence, in order. They may or may not have arrived.
        unacknowledged: Vec<Envelope>,
        /// Unacknowledged messages that the client has already resent because of
        /// [`StreamManagementConfig::resend`](crate::Management::resend).
        resent: Vec<Envelope>,
    },
    /// The last event. The client has failed, or was closed with stanzas still unacknowledged.
    #[non_exhaustive]
    Ended {
        /// The error that ended the connection.
        reason: Error,
        /// The unacknowledged messages and presence, in order. They may or may not have arrived.
        unacknowledged: Vec<Envelope>,
    },
}

impl ClientEvent {
    /// Classifies an incoming message stanza.
    fn from_message(stanza: Envelope) -> Self {
        match Message::parse(&stanza) {
            Some(message) if message.is_automatic => Self::AutomaticAnswer(message.into()),
            Some(message) => Self::Message(message.into()),
            None => match crate::stanza::error(&stanza) {
                Some(error) => Self::MessageError { error, stanza },
                None => Self::OtherMessage(stanza),
            },
        }
    }
}

impl From<Event> for ClientEvent {
    fn from(event: Event) -> Self {
        match event {
            Event::Message(stanza) => Self::from_message(stanza),
            Event::Carbon { direction, message: stanza, stamp } => match Message::parse(&stanza) {
                Some(message) => {
                    let delayed_at = stamp.or(message.delayed_at);
                    Self::Carbon { direction, message: Message { delayed_at, ..message }.into() }
                }
                None => Self::OtherCarbon { direction, stanza },
            },
            Event::Delivered { id, from } => Self::Delivered { id, from },
            Event::Presence(stanza) => Self::Presence(Presence::new(stanza).into()),
            Event::Room { room, event } => Self::Room { event: MucEvent::new(event), room },
            Event::Request(request) => Self::Request(request),
            Event::RosterPush { version, item } => Self::RosterPush { version, item },
            Event::Acknowledged(stanza) => Self::Acknowledged(stanza),
            Event::Disconnected(error) => Self::Disconnected(error),
            Event::Resumed => Self::Resumed,
            Event::NewSession { jid, unacknowledged, resent } => Self::NewSession { jid, unacknowledged, resent },
            Event::Ended { reason, unacknowledged } => Self::Ended { reason, unacknowledged },
        }
    }
}

impl Events {
    /// Returns the next event, or `None` once the client has ended. Cancel safe.
    pub async fn recv(&mut self) -> Option<ClientEvent> {
        self.next().await.map(ClientEvent::from)
    }
}
