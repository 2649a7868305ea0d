//! The events that the engine passes to hook handlers.

use std::sync::Arc;

use bytes::Bytes;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Element, Envelope, IqType, Jid, StanzaError, StanzaType};

use super::hooks::Scope;
use crate::data::ports::Sessions;
use crate::data::session::{Activity, Session};

/// A message from a session's client: [`Context::session`](super::hooks::Context::session).
#[derive(Debug)]
pub struct OutboundMessage {
    /// The stanza. `from` is the session's full JID and `to` is always set. A handler may change it (`Arc::make_mut`),
    /// except for `from`.
    pub stanza: Arc<Envelope>,
    /// Whether the message is stored in the sender's archive. Set by the archiving module.
    pub archived: bool,
}

/// A message from the account has been routed, and archived if it qualifies.
#[derive(Debug)]
pub struct MessageSent {
    /// The stanza, as the account's other resources may see it.
    pub stanza: Arc<Envelope>,
}

/// A message for the account.
#[derive(Debug)]
pub struct InboundMessage {
    /// The stanza. A handler may change it (`Arc::make_mut`), except for the addresses.
    pub stanza: Arc<Envelope>,
    /// Whether the message is stored in the account's archive. Set by the archiving module. An archived message is
    /// durable before it is delivered.
    pub archived: bool,
}

/// A message has been delivered to sessions of the account, or is pending for them.
#[derive(Debug)]
pub struct MessageDelivered {
    /// The stanza as the sessions receive it.
    pub stanza: Arc<Envelope>,
    /// The sessions that have received the message or may still receive it.
    pub targets: Sessions,
}

/// A `chat` or `normal` message that no resource accepts.
#[derive(Debug)]
pub struct UndeliverableMessage {
    /// The stanza. A handler may change it (`Arc::make_mut`), except for the addresses.
    pub stanza: Arc<Envelope>,
    /// Whether the account exists. If it does not, a handler stores nothing but must return the same result, to prevent
    /// account enumeration (T14).
    pub account_exists: bool,
    /// Whether the message is stored as an offline message. The engine delivers it once a client accepts messages.
    pub waits: bool,
}

/// A stanza of any kind between the account and somebody else.
#[derive(Debug)]
#[non_exhaustive]
pub struct Contact {
    /// The stanza. A handler may change it (`Arc::make_mut`), except for the addresses.
    pub stanza: Arc<Envelope>,
}

/// Available presence from a session's client.
#[derive(Debug)]
pub struct OutboundPresence {
    /// The stanza. Its content may be changed.
    pub stanza: Arc<Envelope>,
}

/// A subscription request from one of the account's clients.
#[derive(Debug)]
pub struct OutboundSubscription {
    /// The stanza.
    pub stanza: Arc<Envelope>,
}

/// A subscription stanza for the account.
#[derive(Debug)]
pub struct InboundSubscription {
    /// The stanza.
    pub stanza: Arc<Envelope>,
}

/// A message between module handlers in two local accounts or service entities, such as rooms. No client sees it. It is
/// a state update, and may be repeated.
#[derive(Clone, Debug)]
pub struct Signal {
    /// The signal's name, which selects the handler.
    pub name: &'static str,
    /// The account or service entity, such as a room, that sends the signal.
    pub from: BareJid,
    /// The subject of the signal, as defined by the sending module.
    pub topic: Box<str>,
    /// The payload as XML. May be empty.
    pub body: Bytes,
}

/// A session has broadcast available presence.
#[derive(Debug)]
pub struct SessionAvailable {
    /// The session's current state.
    pub session: Arc<Session>,
    /// The session's previous priority; `None` if it was unavailable.
    pub previous_priority: Option<i8>,
}

impl SessionAvailable {
    /// Whether this is the session's initial presence (RFC 6121 §4.2).
    pub fn is_initial(&self) -> bool {
        self.previous_priority.is_none()
    }

    /// Whether the session has just started to accept messages to the bare JID. Offline messages are delivered at this
    /// point (RFC 6121 §8.5.2.2.1, XEP-0160 §3).
    pub fn starts_accepting_messages(&self) -> bool {
        let accepts = |priority: Option<i8>| priority.is_some_and(|priority| priority >= 0);
        accepts(self.session.priority()) && !accepts(self.previous_priority)
    }
}

/// An available session has become unavailable.
#[derive(Debug)]
pub struct SessionUnavailable {
    /// The session's state while it was available.
    pub session: Arc<Session>,
    /// The unavailable presence as broadcast. It has no children if the server generated it.
    pub stanza: Arc<Envelope>,
}

/// A session has ended.
#[derive(Debug)]
pub struct SessionEnded {
    /// The session's last state. It is no longer among the account's sessions.
    pub session: Arc<Session>,
}

/// A session was detached or resumed, or its client became inactive or active.
#[derive(Debug)]
pub struct SessionActivity {
    /// The session's current state.
    pub session: Arc<Session>,
    /// The session's new activity state.
    pub activity: Activity,
}

/// A timer set with [`Context::call_after`](super::hooks::Context::call_after) has expired.
#[derive(Debug)]
pub struct Timer;

/// The outcome of [`Context::request`](super::hooks::Context::request).
#[derive(Debug)]
pub struct IqResponse {
    /// The result or error. `None` after the timeout.
    pub stanza: Option<Arc<Envelope>>,
}

/// The context's account has been created.
#[derive(Debug)]
pub struct AccountCreated;

/// The context's account has been removed.
#[derive(Debug)]
pub struct AccountRemoved;

/// The account's earlier logins, or those of one device, are revoked
/// ([`Hooks::access_revoked`](super::hooks::Hooks::access_revoked)).
#[derive(Debug)]
#[non_exhaustive]
pub struct AccessRevoked {
    /// The id of the revoked device. `None` if all earlier logins are revoked, because the account's credential
    /// generation has risen.
    pub device: Option<String>,
}

/// An account has been removed, and a roster item or other stored grant of access still names it
/// ([`Hooks::grantee_removed`](super::hooks::Hooks::grantee_removed)).
#[derive(Debug)]
#[non_exhaustive]
pub struct GranteeRemoved {
    /// The account that was removed.
    pub account: BareJid,
}

/// An IQ request (type `get` or `set`).
#[derive(Clone, Copy, Debug)]
pub struct IqRequest<'a> {
    /// The stanza.
    pub stanza: &'a Envelope,
    /// The requester, usually a full JID.
    pub from: &'a Jid,
    /// The request's addressee: the server, the sender's own account or another account.
    pub scope: Scope,
}

impl IqRequest<'_> {
    /// Whether the request is a `set` rather than a `get`.
    pub fn is_set(&self) -> bool {
        self.stanza.kind == StanzaType::Iq(IqType::Set)
    }

    /// Parses the payload into an element tree.
    ///
    /// # Errors
    /// `bad-request` if the payload is missing or cannot be parsed.
    pub fn payload(&self) -> Result<Element, StanzaError> {
        match self.stanza.payload_element() {
            Ok(Some(payload)) => Ok(payload),
            Ok(None) | Err(_) => Err(StanzaError::new(Condition::BadRequest)),
        }
    }
}
